//! Approval by a commit. Instead of approving a waiting change on the host, a person can list the
//! ID of its request under `approved` in a stack's `x-renew`. This module says whether that counts,
//! and which file to suggest for the line. Changes nothing.

use std::path::Path;

use crate::run::targets::listed_ids::file_of;
use crate::run::targets::versions::{Change, Versions};
use renew_base::problem::{Cause, Problem};
use renew_core::config::ByCommit;
use renew_stacks::stack::declared;

/// Returns true if a commit may approve these changes. It may if only the stack's own `x-renew`
/// asks for approval, since whoever can push could drop that setting as well. If renew.json asks,
/// it takes `approval_by_commit`.
pub fn is_allowed(at: &Versions<'_>, asking: &[Change<'_>]) -> bool {
    // `configured` is the entry of renew.json alone. Without its `reads_stacks`, `x-renew` is
    // ignored altogether.
    let host = at.scope.configured;
    let host_asks = |change: &Change<'_>| {
        at.needs_approval(&Change { approval: change.setting_in(host), ..change.clone() })
    };
    host.host_settings.reads_stacks
        && (host.approval_by_commit == ByCommit::RefusalsAndApprovals
            || !asking.iter().any(host_asks))
}

/// The warning for an ID that a commit lists although it may not approve that change.
pub fn not_allowed(id: &str) -> Problem {
    Problem::setup(
        Cause::NoEffect,
        format!("x-renew.approved has {id}, but the `approval` of renew.json asks for that change"),
        "approve it on the host, or set \"approval_by_commit\": true there",
    )
}

/// The file in which a person is to list the ID. Returns `None` if a container mounts that file or
/// an image is built from it, since the new line would then alter the very change that it approves.
pub fn file_for(at: &Versions<'_>, first: &Change<'_>) -> Option<String> {
    let of_change = declared(&at.stacks.list, &first.action.key()).map(|(stack, _)| stack);
    let file = file_of(of_change.or(at.stacks.list.first())?, at.scope)?;
    let mounted =
        at.desired.stacks.iter().flat_map(|it| it.services.values()).flat_map(|it| it.files.keys());
    // A recipe lists the paths of the repository from which an image is built.
    let recipes = at.stacks.list.iter().flat_map(|stack| stack.resolved.recipes.values());
    let mut sources = mounted.chain(recipes.flat_map(|recipe| recipe.paths.values()));
    (!sources.any(|path| Path::new(&file).starts_with(path))).then_some(file)
}
