//! Takes a mounted file back for all services when one of them has failed with it. Changes no
//! container.
//!
//! Suppose that `shop` and `wiki` both mount `nginx.conf`, and `shop` fails with its new version.
//! The working tree has the file only once, so the rollback of `shop` takes it back for `wiki` too.
//! While it resolves its target, `wiki` reads that from the quarantine (the list of failed
//! versions) of `shop`. It then leaves the old file in place, and returns to its earlier release if
//! it had already changed with the new one.

use std::collections::BTreeSet;

use crate::run::scope::RunScope;
use crate::run::skipped_rollback::hindrance;
use renew_base::problem::{Cause, Problem};
use renew_core::decide::effective_version::{SharedFile, WaitList, Waiter, Why};
use renew_core::decide::plan::{Changes, Desired, DesiredService, ServiceKey};
use renew_core::state::{Forward, Quarantine, Record, ServiceRecord, releases};
use renew_stacks::source::path_owners::{FailedFile, failed_files, overlaps};
use renew_stacks::stack::Stacks;

/// Adds waits for the files with which another service has failed, and for the compose services
/// that mount them. Sets those that have already changed with such a file back to their earlier
/// release, and stores that record unless the run is a preview.
///
/// # Errors
/// Fails if git cannot compare the files, or the record cannot be stored.
pub fn review(
    scope: RunScope<'_>,
    stacks: &Stacks,
    desired: &Desired,
    record: &mut Record,
    waiting: &mut WaitList,
) -> Result<(), Problem> {
    let worktree = &scope.cx.worktree;
    let failed = worktree.ownership().failed_for_others(scope.name());
    for file in failed.iter().filter(|file| overlaps(&stacks.paths(), &file.path)) {
        // Take the files at or below the failed path that the working tree does not have in their
        // new version. They only wait while git still has the content that failed.
        let mut paths = worktree.unmoved(scope.name(), stacks.paths())?.0;
        paths.retain(|path| overlaps(&BTreeSet::from([file.path.clone()]), path));
        if paths.is_empty() || !is_same(scope, &file.failed_commit, &scope.cx.target.id, &paths)? {
            continue;
        }
        for stack in &desired.stacks {
            for (name, service) in &stack.services {
                let key = ServiceKey::new(&stack.project, name);
                let mounted = service.files.keys().cloned().collect();
                let its_paths: BTreeSet<String> =
                    paths.iter().filter(|path| overlaps(&mounted, path)).cloned().collect();
                if its_paths.is_empty() {
                    continue;
                }
                match wait_of(scope, record, &key, service, file, &its_paths)? {
                    Some(why) => waiting.add(Waiter::ComposeService(key), why),
                    // This compose service needs the new content, so these files may move.
                    None => paths = &paths - &its_paths,
                }
            }
        }
        for path in paths {
            waiting.add(Waiter::File(path), Why::SharedFile(named(file)));
        }
    }
    Ok(())
}

/// Decides why a compose service waits that mounts these `paths` of a failed `file`. If it has
/// already changed with the failed content, the record is set back to an earlier release, so that
/// the run rolls it back.
///
/// Returns `None` if it has gone back once and failed with the old content too, so that it is
/// returning to the new one.
fn wait_of(
    scope: RunScope<'_>,
    record: &mut Record,
    key: &ServiceKey,
    declared: &DesiredService,
    file: &FailedFile,
    paths: &BTreeSet<String>,
) -> Result<Option<Why>, Problem> {
    // With `stays`, running containers are left alone. With `goes_back`, every container that is
    // not of the recorded release is replaced.
    let stays = Why::SharedFile(named(file));
    let goes_back = Why::FailedFile(named(file));
    let Some(current) = record.service(key).cloned() else { return Ok(Some(stays)) };
    // `Forward::Taken` means that its rollback has failed, so the new version is deployed again.
    let went_forward = record.last_quarantine(key).is_some_and(|entry| {
        entry.forward == Some(Forward::Taken) && entry.target.files == declared.files
    });
    // Its release does not have the failed content, so it only has to be kept on that release.
    if !is_same(scope, current.files_commit(&record.commit), &file.failed_commit, paths)? {
        return Ok((!went_forward).then_some(goes_back));
    }
    // It runs with the failed content, but may not go back: it has tried that already, renew only
    // observes it, a person holds it on this release, or there is a hindrance such as the setting
    // `on_failure: "keep"`.
    if went_forward
        || declared.policy.changes == Changes::Observed
        || record.hold.is_some()
        || hindrance(scope, record, key, None).is_some()
    {
        return Ok(Some(stays));
    }
    // Look for the newest release with the content to which the failed service has gone back.
    for release in releases::load(&scope.cx.state, scope.name()).iter().rev() {
        let Some(earlier) = release.service(key) else { continue };
        let commit = earlier.files_commit(&release.commit).to_owned();
        if is_same(scope, &commit, &file.good_commit, paths)? {
            // Quarantine the current version as one that only went back `with` the failed compose
            // service. It may return if the old version fails (`Forward::Possible`).
            let entry = Quarantine {
                with: Some(file.key.clone()),
                forward: Some(Forward::Possible),
                ..Quarantine::new(
                    current,
                    &file.failed_commit,
                    scope.now(),
                    &Cause::Quarantined,
                    &goes_back.to_string(),
                )
            };
            // List no container as belonging to the old version, so that all are replaced. One that
            // has reloaded the files after a signal keeps what it has read.
            let containers = BTreeSet::new();
            record.set_back(
                key,
                Some(&ServiceRecord { commit, containers, ..earlier.clone() }),
                entry,
            );
            record.return_to(release);
            if let Some(lock) = scope.lock {
                scope.cx.state.store(lock, record)?;
            }
            return Ok(Some(goes_back));
        }
    }
    Ok(Some(stays))
}

/// The part of a failed file that the reason for a wait shows to people.
fn named(FailedFile { service, key, path, .. }: &FailedFile) -> SharedFile {
    SharedFile {
        service: service.clone(),
        compose_service: key.service.clone(),
        path: path.clone(),
    }
}

/// Returns true if two commits agree in `paths`. A commit that is gone agrees with none.
pub(super) fn is_same(
    scope: RunScope<'_>,
    one: &str,
    other: &str,
    paths: &BTreeSet<String>,
) -> Result<bool, Problem> {
    if one == other {
        return Ok(true);
    }
    let git = scope.cx.git;
    match git.differ_in(one, other, paths) {
        Err(_) if git.commit(one)?.is_none() || git.commit(other)?.is_none() => Ok(false),
        differ => Ok(!differ?),
    }
}

/// Queues another run for the services that use a file with which this service has just failed, or
/// with which it works again.
pub fn tell_others(scope: RunScope<'_>, record: &Record) {
    if record.quarantine.is_empty() {
        return;
    }
    let files = failed_files(scope.name(), record);
    for other in scope.cx.worktree.set_failed_files(scope.name(), files) {
        scope.cx.queue.run_again(scope.name(), &other);
    }
}
