//! Finds the writable mounts of services that have no record (state file) yet, before a pass
//! updates any file. Changes nothing.
//!
//! A tracked file that a container has written, such as a `config.yml` in a writable mount, is kept
//! instead of being reset to git's version. But a stack that renew first meets while it is down has
//! no containers to show its mounts. Its own run would find them too late, since the branch and the
//! paths that no service uses move first.

use std::collections::BTreeSet;

use crate::stacks::model::Model;
use crate::stacks::model::storage::mounts::writable;
use crate::stacks::source::worktree::Worktree;
use crate::stacks::stack::working_tree::in_working_tree;

/// Lets compose read the checked-out stacks of the services without a record, and notes their
/// writable mounts. That is needed only if the working tree has an edit outside the known mounts.
/// Where commits must be signed, compose reads nothing of the working tree.
pub fn learn_mounts(worktree: &Worktree<'_>) {
    let Worktree { clients, config, state, .. } = worktree;
    if config.repo.allowed_signers.is_some() || !worktree.diff().has_edit_outside_mounts() {
        return;
    }
    for service in config.here().filter(|service| !state.has_record(service.name.as_str())) {
        // A stack that does not resolve is reported later, by the run of its service.
        for stack in in_working_tree(clients, config, service).unwrap_or_default() {
            let sources = writable(Model::new(&stack.model));
            worktree.diff().learn_mounts(service.name.as_str(), sources, BTreeSet::new());
        }
    }
}
