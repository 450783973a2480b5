//! Finds the *written files* that a commit would overwrite. A written file is tracked by git, but
//! was changed on the host in a writable mount, like an `acme.json` in which a proxy stores its
//! certificates. It counts as data, so git's new content replaces it only after a person has
//! consented. Changes nothing.

use std::collections::BTreeSet;

use super::stack_files;
use crate::decide::plan::{Danger, DangerKind, ServiceKey};
use crate::reconcile::run::scope::RunScope;
use crate::reconcile::run::targets::Target;
use crate::stacks::source::tree_diff::written::Conflict;
use crate::stacks::source::unmoved::Unmoved;

/// Lists the written files for which git has other content, accepted or not. Nobody is asked about
/// a file that no compose service mounts, or whose users all stay as they are because they were
/// rolled back or are only observed.
pub fn conflicts(scope: RunScope<'_>, target: &Target) -> Vec<Conflict> {
    let stays = |key: &ServiceKey| target.restores(key) || stack_files::is_observed(target, key);
    let mut conflicts = scope.cx.worktree.diff().conflicts(scope.name());
    conflicts.retain(|conflict| !users_of(target, &conflict.path).iter().all(stays));
    conflicts
}

/// The `conflicts` as `Danger`s: refused changes, which `renew accept` or a commit can accept. The
/// `fingerprint` is the key under which that consent is stored.
pub fn dangers(scope: RunScope<'_>, target: &Target) -> Vec<Danger> {
    let mut found = Vec::new();
    for Conflict { path, fingerprint } in conflicts(scope, target) {
        let users = users_of(target, &path);
        found.push(Danger {
            kind: DangerKind::MountMoved,
            project: users.first().map(|key| key.project.clone()).unwrap_or_default(),
            services: users.into_iter().map(|key| key.service).collect(),
            topology: String::new(),
            description: format!(
                "{path} was written on this host, and would be saved and replaced by git's content"
            ),
            way_out: "revert that change, or take the file out of git".to_owned(),
            fingerprint,
        });
    }
    found
}

/// The compose services that mount a file.
fn users_of(target: &Target, path: &str) -> BTreeSet<ServiceKey> {
    // `Unmoved` is only used as a set of paths here, which also matches a mounted parent folder.
    let file = Unmoved([path.to_owned()].into());
    let users = target.desired.services().filter(|(_, declared)| file.touches_any(&declared.files));
    users.map(|(key, _)| key).collect()
}
