//! Commits of the repository that renew remembers: the first head, the last head with its tree id,
//! and the last commit that passed the configured rules.

use std::path::Path;

use chrono::{DateTime, Utc};

use crate::state::storage::dir::StateDir;
use crate::state::storage::file;
use renew_base::problem::Problem;
use renew_base::sys::disk::lock::Lock;

/// Cannot collide with a cached stack, whose name has dots.
const HEAD: &str = "cache/head";
const FIRST_HEAD: &str = "first-head";
const ACCEPTED: &str = "accepted";
const RESTORED: &str = "restored";

/// Returns the commit that was last checked out, and its tree id. The pair may be lost, but is
/// never wrong.
pub fn head(state: &StateDir) -> Option<(String, String)> {
    let line = read_line(&state.root().join(HEAD))?;
    let (commit, tree) = line.split_once(' ')?;
    let is_complete = commit.len() == tree.len() && commit.len() >= 40;
    is_complete.then(|| (commit.to_owned(), tree.to_owned()))
}

/// Returns the commit that was checked out when renew first ran. Containers without a record may
/// have been created from it.
pub fn first_head(state: &StateDir) -> Option<String> {
    read_line(&state.root().join(FIRST_HEAD)).filter(|id| id.len() >= 40)
}

/// The time at which renew first ran.
pub fn first_run(state: &StateDir) -> Option<DateTime<Utc>> {
    state.root().join(FIRST_HEAD).metadata().and_then(|meta| meta.modified()).ok().map(Into::into)
}

/// Stores the new head if it changed, and `first_head` if there is none yet.
///
/// # Errors
/// Fails if a file cannot be replaced.
pub fn save_head(
    state: &StateDir,
    _repository: &Lock,
    first_head: &str,
    commit: &str,
    tree: &str,
) -> Result<(), Problem> {
    let path = state.root().join(FIRST_HEAD);
    if !path.exists() {
        file::write(&path, format!("{first_head}\n").as_bytes())?;
    }
    if head(state).is_some_and(|(id, tree_id)| id == commit && tree_id == tree) {
        return Ok(());
    }
    file::write(&state.root().join(HEAD), format!("{commit} {tree}\n").as_bytes())
}

/// Returns the last commit that passed `repo.allowed_signers` and `repo.fast_forward_only`. The
/// checkout proves nothing: a person or a new clone may have made it.
pub fn accepted(state: &StateDir) -> Option<String> {
    read_line(&state.root().join(ACCEPTED)).filter(|id| id.len() >= 40)
}

/// Stores the accepted commit if it changed.
///
/// # Errors
/// Fails if the file cannot be replaced.
pub fn save_accepted(state: &StateDir, _repository: &Lock, commit: &str) -> Result<(), Problem> {
    if accepted(state).as_deref() == Some(commit) {
        return Ok(());
    }
    file::write(&state.root().join(ACCEPTED), format!("{commit}\n").as_bytes())
}

/// Returns the tip of the branch at the last restore of data, and the service of that data. The
/// repository itself may have been part of it.
pub fn restored(state: &StateDir) -> Option<(String, String)> {
    let line = read_line(&state.root().join(RESTORED))?;
    line.split_once(' ').map(|(commit, service)| (commit.to_owned(), service.to_owned()))
}

/// Stores the tip of the branch before a restore. An earlier one stays: the branch has not passed it.
///
/// # Errors
/// Fails if the file cannot be written.
pub fn note_restore(state: &StateDir, tip: &str, service: &str) -> Result<(), Problem> {
    let tip = restored(state).map_or(tip.to_owned(), |(earlier, _)| earlier);
    file::write(&state.root().join(RESTORED), format!("{tip} {service}\n").as_bytes())
}

/// Lets the branch move back again.
///
/// # Errors
/// Fails if the file cannot be removed.
pub fn forget_restore(state: &StateDir) -> Result<(), Problem> {
    file::remove(&state.root().join(RESTORED))
}

fn read_line(path: &Path) -> Option<String> {
    let text = String::from_utf8(file::read_cached(path).ok()??).ok()?;
    text.strip_suffix('\n').map(str::to_owned)
}
