//! Finds the writable mounts of services that have no record yet. Changes nothing.
//!
//! A stack that is taken over while it is down has no containers to show them. Its own run would find them
//! too late, since the branch and the paths that no service uses move first.

use std::collections::BTreeSet;

use crate::stacks::model::Model;
use crate::stacks::model::storage::mounts::writable;
use crate::stacks::source::worktree::Worktree;
use crate::stacks::stack::working_tree::in_working_tree;

/// Has compose read such stacks as they are checked out, if that may save a file. Where commits must be
/// signed, compose reads nothing of the working tree.
pub fn learn_mounts(worktree: &Worktree<'_>) {
    let Worktree { clients, config, state, .. } = worktree;
    if config.repo.allowed_signers.is_some() || !worktree.diff().has_edit_outside_mounts() {
        return;
    }
    for service in config.here().filter(|service| !state.has_record(service.name.as_str())) {
        // Its run reports a stack that does not resolve.
        for stack in in_working_tree(clients, config, service).unwrap_or_default() {
            let sources = writable(Model::new(&stack.model));
            worktree.diff().learn_mounts(service.name.as_str(), sources, BTreeSet::new());
        }
    }
}
