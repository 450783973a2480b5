//! Validates the paths of a commit before any is used, since a commit is untrusted input.
//!
//! Listing the tree refuses paths that git would not create. In addition, the state directory may
//! lie inside the working tree, and a commit must not be able to overwrite it.

use std::path::Path;
use std::sync::Arc;

use renew_base::problem::{Cause, Problem};
use renew_clients::git::{self, Commit, EntryKind, Git, Listing};
use renew_core::config::Config;
use renew_core::state::StateDir;
use renew_core::state::repository::commits;

/// The paths of a commit, if validation had to list them.
pub type CheckedListing = Option<Arc<Listing>>;

/// Checks all paths of a commit before any is used. Returns `None` if an earlier pass checked it.
///
/// # Errors
/// Fails if the tree is refused or git fails.
pub fn check_commit(
    config: &Config,
    state: &StateDir,
    git: &Git<'_>,
    wanted: &Commit,
) -> Result<CheckedListing, Problem> {
    if commits::head(state).is_some_and(|(id, tree)| id == wanted.id && tree == wanted.tree) {
        return Ok(None);
    }
    let listing = git::objects::tree::shared(git, &wanted.tree)?;
    refuse_state(config.state_name(), git.top(), &listing)?;
    Ok(Some(listing))
}

/// Returns the check for a first clone, whose working tree does not exist yet.
pub fn clone_check(config: &Config) -> impl Fn(&Listing) -> Result<(), Problem> + '_ {
    let dir = &config.repo.dir;
    let top = std::fs::canonicalize(dir).unwrap_or_else(|_| dir.clone());
    move |listing| refuse_state(config.state_name(), &top, listing)
}

/// Refuses a commit that contains renew's state directory, or replaces one of its parent folders
/// with something else.
///
/// # Errors
/// `state_in_commit`.
pub fn refuse_state(state_dir: &Path, top: &Path, listing: &Listing) -> Result<(), Problem> {
    // Resolve links in the parent only, since the state directory itself may not exist yet.
    let real = state_dir.parent().and_then(|above| std::fs::canonicalize(above).ok());
    let real = real.zip(state_dir.file_name()).map(|(above, name)| above.join(name));
    let real = real.as_deref().unwrap_or(state_dir);
    // No commit can reach a state directory outside the working tree.
    let Ok(below) = real.strip_prefix(top) else { return Ok(()) };
    // For a state directory `var/state`, the commit may have `var` only as a folder, and may not
    // have `var/state` at all.
    let in_the_way = below.ancestors().find(|above| {
        let entry = above.to_str().and_then(|above| listing.entry(above));
        entry.is_some_and(|entry| *above == below || entry.kind != EntryKind::Folder)
    });
    let Some(path) = in_the_way else { return Ok(()) };
    let path = path.display();
    Err(Problem::setup(
        Cause::StateInCommit,
        format!("the target is refused: it has {path}, where renew keeps its state"),
        format!("take it out of the repository (`git rm -r --cached {path}`) and push that"),
    ))
}
