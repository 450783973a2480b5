//! Keeps the copies of data away from the mounts of containers, which may appear at any time.
//!
//! Each run compares the copies of its service with the containers that exist. A run that is about to
//! mount another folder first clears it of the copies of all services. A failure here stops no run: the
//! next one tries again.

use std::collections::BTreeSet;
use std::path::PathBuf;

use crate::run::plan::Plan;
use crate::run::scope::{LockedRecord, RunScope};
use crate::snapshots::holders;
use crate::snapshots::relocation::{is_due, move_readable};
use renew_base::problem::Problem;
use renew_base::secrets::SecretScope;
use renew_clients::docker::mounted_folders::MountedFolders;
use renew_core::state::Record;
use renew_stacks::model::Model;
use renew_stacks::model::views::ServiceView;
use renew_stacks::stack;

/// Moves the copies of the service that an existing container can read. Healing does not wait for that.
pub fn avoid_existing(scope: RunScope<'_>, record: &mut LockedRecord<'_>) {
    if record.data.copies.is_empty() || scope.is_inner() || scope.cx.clients.is_healing() {
        return;
    }
    if let Err(problem) = try_avoid_existing(scope, record) {
        log::warn!("{}: cannot check who can read its copies of data: {problem}", scope.name());
    }
}

fn try_avoid_existing(scope: RunScope<'_>, record: &mut LockedRecord<'_>) -> Result<(), Problem> {
    let (cx, clients) = (scope.cx, scope.cx.clients);
    let (engine, lock) = (clients.engine()?, record.lock);
    // The round's list of containers serves, unless it would take back what a later run has found.
    let earlier = || {
        let poll = clients.round.earlier_poll(clients.clock)?;
        let is_recent = clients.round.requested_at().is_none()
            && Some(poll.began_at) > cx.state.last_written(scope.name());
        is_recent.then_some(poll)
    };
    let poll = clients.round.engine_poll().or_else(earlier).unwrap_or_default();
    let mounted =
        poll.mounted_folders(engine, clients.docker_host(), cx.worktree.ownership().job_mounts())?;
    move_readable(cx, lock, record, mounted)
}

/// Moves the copies of any service that lie below a mount which the plan adds.
pub fn avoid_planned(scope: RunScope<'_>, plan: &Plan, record: &mut LockedRecord<'_>) {
    if let Err(problem) = try_avoid_planned(scope, plan, record) {
        log::warn!("{}: cannot clear its new mounts of copies of data: {problem}", scope.name());
    }
}

fn try_avoid_planned(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &mut LockedRecord<'_>,
) -> Result<(), Problem> {
    let cx = scope.cx;
    let Some(added) = added_mounts(scope, plan, record) else { return Ok(()) };
    let mut others = cx.state.recorded();
    others.retain(|other| {
        other != scope.name()
            && cx.state.has_copies(other)
            && cx.state.record(other).is_ok_and(|record| is_due(&record, &added))
    });
    if others.is_empty() && !is_due(record, &added) {
        return Ok(());
    }
    let containers = cx.clients.engine()?.every_container()?;
    let stacks = &plan.target.effective_stacks().list;
    let mounted = holders::mounts(cx, stacks, &containers)?;
    move_readable(cx, record.lock, record, &mounted)?;
    for other in others {
        // A service that is busy moves its copies in its next run.
        let Ok(lock) = cx.state.lock(&other) else { continue };
        let mut record = cx.state.record(&other)?;
        let _secrets = SecretScope::open();
        record.keep_secret();
        move_readable(cx, &lock, &mut record, &mounted)?;
    }
    Ok(())
}

/// The mounts of the compose services whose action brings one that they lack; `None` if there is none.
fn added_mounts(scope: RunScope<'_>, plan: &Plan, record: &Record) -> Option<MountedFolders> {
    let mut added: Option<MountedFolders> = None;
    for action in plan.actions.iter().filter(|action| action.makes() || action.schedules()) {
        let key = action.key();
        let stacks = &plan.target.effective_stacks().list;
        let Some((stack, declared)) = stack::declared(stacks, &key) else { continue };
        let mounts = plan.observation.containers_of(&key).flat_map(|container| &container.mounts);
        let mut present = BTreeSet::from_iter(mounts.map(|mount| PathBuf::from(&mount.source)));
        if let Some(past) = record.service(&key).filter(|_| declared.is_job()) {
            present.extend(Model::new(&past.definition).mounted_paths(ServiceView::recorded(past)));
        }
        let sources = stack.model().mounted_paths(declared);
        if sources.iter().any(|source| !present.contains(source)) {
            let empty = || MountedFolders::of([], scope.cx.clients.docker_host());
            added.get_or_insert_with(empty).add(&key.service, &sources);
        }
    }
    added
}
