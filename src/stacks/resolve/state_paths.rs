//! The paths by which a stack may reach the state from the working tree.

use std::path::{Path, PathBuf};

use renew_base::sys::disk::fs::real;
use renew_clients::git::Git;
use renew_core::config::state_place::{self, StatePlace};

/// The path by which the working tree reaches the state, which no export may have.
pub(super) fn state_in_tree(git: &Git<'_>, state_dir: &Path) -> PathBuf {
    link_to_state(git, state_dir).unwrap_or_else(|| state_dir.to_owned())
}

/// `.renew` in the working tree, if it leads to the state, or would once a run has restored it.
pub(super) fn link_to_state(git: &Git<'_>, state_dir: &Path) -> Option<PathBuf> {
    let dir = git.top().join(git.base());
    let link = dir.join(state_place::LINK);
    let is_default = StatePlace::of(&dir).is_named_after_tree(state_dir);
    (is_default || real(&link) == real(state_dir)).then_some(link)
}
