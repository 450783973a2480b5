//! Recognises a working tree that is clean and up to date, if possible without a git process.
//!
//! Most passes find nothing to do, and should be cheap. So when the tree has arrived at a commit,
//! renew stores a fingerprint: a hash of the metadata of all that `git status` compares. As long as
//! the fingerprint is the same, later passes need not run `git status`.

use renew_base::sys::time::clock::Clock;
use renew_clients::git;
use renew_clients::git::worktree::{fingerprint, status};
use renew_clients::git::{Commit, Git, TreePosition};
use renew_core::config::Config;
use renew_core::state::StateDir;
use renew_core::state::repository::clean_tree::CleanTree;
use renew_core::state::repository::{clean_tree, commits, written_files};

/// Returns the position of the working tree if it is clean and at the commit that the last pass has
/// stored, and otherwise `None`. The proof is an unchanged fingerprint (see [`remember`]), or else
/// `git status`.
pub fn position(config: &Config, state: &StateDir, git: &Git<'_>) -> Option<TreePosition> {
    let (remote, branch) = (&config.repo.remote, &config.repo.branch);
    // Read the state first. `git status` is of no use without a stored head, or if a container has
    // written a tracked file, which keeps the tree from being clean.
    let (id, tree) = commits::head(state).filter(|_| written_files::load(state).is_empty())?;
    let head = Commit { id, tree };
    let is_untouched = clean_tree::load(state, &head.id).is_some_and(|clean| {
        fingerprint::take(git, remote, branch, &head, &clean.paths) == clean.fingerprint
    });
    let is_clean = is_untouched
        || !status::is_far_from(git, &head.id)
            && status::settled_commit(git, remote, branch)? == head.id;
    is_clean.then(|| at(head, branch))
}

/// Stores the fingerprint of a tree that has arrived at `commit`. That happens once for each
/// commit, so that a pass with nothing to do writes nothing.
pub fn remember(
    config: &Config,
    state: &StateDir,
    git: &Git<'_>,
    commit: &Commit,
    clock: &dyn Clock,
) {
    let (remote, branch) = (&config.repo.remote, &config.repo.branch);
    if git.distrust().is_some() || clean_tree::load(state, &commit.id).is_some() {
        return;
    }
    // With no paths, the fingerprint covers only git's own files, such as the index and the refs.
    let own_files = fingerprint::take(git, remote, branch, commit, &[]);
    // There is no list for a tree that is unfit for a fingerprint, such as a large one.
    let Some(paths) = fingerprint::paths(git) else { return };
    let taken = fingerprint::take(git, remote, branch, commit, &paths);
    // File times are coarse, so a write right after the fingerprint may not change it. Git sees a
    // write during this pause in the check below, and a later write changes the fingerprint.
    clock.sleep(fingerprint::RESOLUTION);
    let is_clean = git::worktree::position::read(git, remote, branch) == Ok(at(commit.clone(), branch))
        && git::worktree::differences::list(git, commit).is_ok_and(|moves| moves.is_empty())
        // If git's own files have changed meanwhile, `paths` may come from another index.
        && fingerprint::take(git, remote, branch, commit, &[]) == own_files;
    let clean = CleanTree { commit: commit.id.clone(), paths, fingerprint: taken };
    if is_clean && let Err(problem) = clean_tree::save(state, &clean) {
        log::debug!("{problem}");
    }
}

/// The position of a tree in which `branch` and its remote branch are both at `head`.
fn at(head: Commit, branch: &str) -> TreePosition {
    let branch = format!("refs/heads/{branch}");
    TreePosition { upstream: Some(head.clone()), head, before: None, branch }
}
