//! Decides whether a cached model (compose's resolved output) is still valid for the commit to
//! deploy.
//!
//! A model is valid while nothing that the stack read or looked for has changed. The paths of the
//! commit among those inputs are the model's input set. When a new commit arrives, the input sets
//! of all stacks are compared with its tree once, and one file keeps the result. So a commit to
//! `wiki` costs `shop` no compose process and no write.

use std::collections::BTreeSet;
use std::sync::Arc;

use chrono::{DateTime, Utc};

use super::Resolver;
use super::env_file::Env;
use super::input_set::{env_names, hash};
use super::spec::StackSpec;
use renew_base::problem::Problem;
use renew_base::sys::disk::lock::Lock;
use renew_clients::git;
use renew_core::state::cache::input_set;
use renew_core::state::cache::input_set::Unchanged;
use renew_core::state::{Resolved, StateDir};

/// Saves reading the mounted files again that an `earlier` result for the stack has read. The key
/// shows that the same files were checked out. A folder keeps its id without its submodules.
pub fn reuse_mounts(resolver: &Resolver<'_>, earlier: &Resolved, spec: &StackSpec, env: &Env) {
    if !resolver.git.follows_submodules() && earlier.key == resolver.key(spec, env) {
        let small = earlier.sources.iter().filter(|(path, _)| !earlier.large.contains(*path));
        resolver.memory.without_pointers.borrow_mut().extend(small.map(|(_, id)| id.clone()));
    }
}

/// Returns true if resolving the stack again would give the `cached` result.
pub fn is_current(
    resolver: &Resolver<'_>,
    cached: &Resolved,
    spec: &StackSpec,
    env: &Env,
    now: DateTime<Utc>,
) -> bool {
    let input_set = &cached.input_set;
    // `is_valid` checks the settings, the model's age and its untracked files. `env_names` is set
    // if the stack's files are unknown, and notices an env file that appears on the host. The last
    // condition checks the files of the commit.
    cached.is_valid(&resolver.key(spec, env), now)
        && cached.commit.as_ref().is_none_or(|id| *id == resolver.revision.commit.id)
        && input_set.env_names.as_ref().is_none_or(|names| *names == env_names(resolver.git, spec))
        && (input_set.tree == resolver.revision.commit.tree
            || unchanged(resolver, None).contains(&input_set.sha256))
}

/// Returns the hashes of the input sets that were taken in other trees and are unchanged in the
/// resolver's commit. If the caller holds the repository lock, the hashes are stored, so that later
/// passes need not list the tree.
pub fn unchanged(resolver: &Resolver<'_>, repository_lock: Option<&Lock>) -> Arc<BTreeSet<String>> {
    Arc::clone(resolver.memory.unchanged.get_or_init(|| {
        let state = StateDir::at(&resolver.state_dir);
        let known = input_set::load_unchanged(&state, &resolver.revision.commit.tree);
        let found = known.map_or_else(|| compare_all(resolver, &state, repository_lock), Ok);
        let found = found.inspect_err(|problem| log::debug!("{problem}"));
        Arc::new(found.map(|unchanged| unchanged.input_sets).unwrap_or_default())
    }))
}

/// Compares the stored input sets of all stacks with the resolver's commit.
fn compare_all(
    resolver: &Resolver<'_>,
    state: &StateDir,
    repository_lock: Option<&Lock>,
) -> Result<Unchanged, Problem> {
    let (git, tree) = (resolver.git, &resolver.revision.commit.tree);
    if let Some(problem) = git.distrust() {
        return Err(problem.clone());
    }
    let mut unchanged = Unchanged { tree: tree.clone(), input_sets: BTreeSet::new() };
    let mut earlier = input_set::all(state).filter(|one| one.tree != *tree).peekable();
    if earlier.peek().is_some() {
        let listing = resolver.revision.listing.clone();
        let listing = listing.map_or_else(|| git::objects::tree::shared(git, tree), Ok)?;
        // If a submodule is unavailable, no input set counts as unchanged. The hash could miss the
        // loss, because a mounted folder with that submodule in it keeps its object id.
        for one in earlier.filter(|_| listing.is_whole()) {
            if hash(git, &one, tree, &listing) == one.sha256 {
                unchanged.input_sets.insert(one.sha256);
            }
        }
    }
    if let Some(lock) = repository_lock
        && let Err(problem) = input_set::save_unchanged(state, lock, &unchanged)
    {
        log::debug!("{problem}");
    }
    Ok(unchanged)
}
