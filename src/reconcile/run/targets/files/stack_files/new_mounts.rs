//! Finds the new mounted files that have to move into the working tree together with their compose
//! file, although the change that mounts them waits. If the compose file named a missing
//! `./nginx.conf`, `docker compose up` by hand would make an empty folder in its place.

use std::collections::BTreeSet;
use std::path::Path;

use crate::run::scope::RunScope;
use renew_core::state::Record;
use renew_stacks::model::Model;
use renew_stacks::model::views::ServiceView;
use renew_stacks::source::path_owners::overlaps;
use renew_stacks::source::unmoved::Unmoved;
use renew_stacks::stack::Stack;

/// The tracked paths that a stack mounts, and that no container and no other service uses yet.
pub fn of(
    scope: RunScope<'_>,
    stack: &Stack,
    record: &Record,
    unmoved: &Unmoved,
) -> BTreeSet<String> {
    // Without a release (a verified deployment in the state file), it is unknown what runs on these
    // files, as after a rename.
    if !record.is_release() {
        return BTreeSet::new();
    }
    let in_use = mounted_now(scope.top(), record);
    let ownership = scope.cx.worktree.ownership();
    // A mount is shared if another service uses it, or a file below it that has yet to move.
    let is_shared = |mount: &String| {
        let below = unmoved.0.iter().filter(|path| Path::new(path).starts_with(mount));
        below.chain([mount]).any(|path| !ownership.others(scope.name(), path).is_empty())
    };
    let mut mounts = stack.model().all_mounted(scope.top());
    // `sources` has the mounted paths that git tracks.
    mounts.retain(|path| stack.resolved.sources.contains_key(path));
    let (staying, mut new): (BTreeSet<_>, BTreeSet<_>) =
        mounts.into_iter().partition(|path| overlaps(&in_use, path) || is_shared(path));
    // A folder that stays is restored as a whole, so a new path that overlaps it cannot move.
    new.retain(|path| !overlaps(&staying, path));
    new
}

/// The paths that existing containers may mount, be they in git or not: those of the release, of
/// compose services that git has dropped (`left`), and of unfinished changes (`attempts`).
fn mounted_now(top: &Path, record: &Record) -> BTreeSet<String> {
    let projects = record.projects.values().chain(record.orphans.values());
    let attempts = record.attempts.values().flatten().map(|(_, attempt)| &attempt.goal);
    let versions = projects.flat_map(|project| project.services.values()).chain(attempts);
    versions
        .flat_map(|it| Model::new(&it.definition).mounted(ServiceView::recorded(it), top))
        .collect()
}
