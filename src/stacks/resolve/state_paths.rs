//! The paths by which a stack may reach the state from the working tree.

use std::path::PathBuf;

use super::Resolver;
use crate::config::state_place::{self, StatePlace};
use crate::sys::disk::fs::real;

/// The path by which the working tree reaches the state, which no export may have.
pub(super) fn state_in_tree(resolver: &Resolver<'_>) -> PathBuf {
    link_to_state(resolver).unwrap_or_else(|| resolver.state_dir.clone())
}

/// `.renew` in the working tree, if it leads to the state, or would once a run has restored it.
pub(super) fn link_to_state(resolver: &Resolver<'_>) -> Option<PathBuf> {
    let dir = resolver.git.top().join(resolver.git.base());
    let link = dir.join(state_place::LINK);
    let is_default = StatePlace::of(&dir).is_named_after_tree(&resolver.state_dir);
    (is_default || real(&link) == real(&resolver.state_dir)).then_some(link)
}
