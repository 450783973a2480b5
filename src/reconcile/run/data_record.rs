//! Keeps the copies of a service's data in step with its runs: finishes what a run before has
//! ordered, and lets snapshots go with their releases.

use super::applied::Applied;
use super::plan::Plan;
use super::scope::{LockedRecord, RunScope};
use crate::decide::plan::{ServiceKey, Step};
use crate::problem::Problem;
use crate::reconcile::data::unattended::{has_served, new_containers};
use crate::reconcile::data::{delete_unused, restore};
use crate::reconcile::report::{Outcome, STEP_LOG, ServiceReport};
use crate::state::{CopyStage, DataCopy, DataRecord, Record, releases};

/// Deletes unused copies, and carries out a restore that the record orders.
///
/// # Errors
/// Fails if the restore does. No container may be created then.
pub(super) fn resume(scope: RunScope<'_>, record: &mut LockedRecord<'_>) -> Result<(), Problem> {
    if delete_unused(&mut record.data)
        && let Err(problem) = record.store()
    {
        log::debug!("{problem}");
    }
    if record.data.at(CopyStage::Restoring).next().is_none() {
        return Ok(());
    }
    // The order may not have reached the disk, and a kill must find it there.
    record.store()?;
    if !scope.cx.clients.stop.may_change() {
        return Err(Problem::interrupted());
    }
    scope.cx.clients.round.end_engine_look();
    log::info!(target: STEP_LOG, "{}: restore the data (from its snapshot)", scope.name());
    restore::finish(scope.cx.clients, scope.name(), record)?;
    record.store()
}

/// Decides if the snapshot of a killed run may still be restored by itself.
///
/// # Errors
/// Fails if the engine does not answer, or the record cannot be stored.
pub(super) fn review(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &mut LockedRecord<'_>,
) -> Result<(), Problem> {
    let Some(taken) = record.data.at(CopyStage::Fresh).map(|copy| copy.taken).next() else {
        return Ok(());
    };
    let Plan { target, observation, .. } = plan;
    let stage = if record.attempts.is_empty() {
        CopyStage::Unused
    } else if new_containers(record, observation).next().is_none()
        || has_served(scope.cx.clients, &target.stacks, (record, observation), taken)?
    {
        CopyStage::Kept
    } else {
        return Ok(());
    };
    record.data.advance(CopyStage::Fresh, stage);
    record.store()
}

/// Ends the run's claim on its snapshot in the `new` record, and forgets the stops that are over.
pub(super) fn settle(plan: &Plan, applied: &Applied, new: &mut Record) {
    let is_owed = |key: &ServiceKey| {
        let mut actions = applied.tried.iter().chain(&plan.actions);
        !applied.verdicts.contains_key(key)
            && !plan.is_running(key)
            && actions.any(|action| action.belongs_to(key) && action.step != Step::Nothing)
    };
    let DataRecord { stopped, removed, .. } = &new.data;
    // A migration that went back with the data has to run with the next change, whatever `heal` says.
    let is_undone = |key: &&ServiceKey| {
        new.service(key).is_some_and(|past| past.completed)
            && plan.observation.containers_of(key).next().is_none()
    };
    let undone: Vec<ServiceKey> = stopped.union(removed).filter(is_undone).cloned().collect();
    new.data.stopped.retain(is_owed);
    new.data.stopped.extend(undone);
    new.data.removed.retain(is_owed);
    new.data.advance(CopyStage::Fresh, CopyStage::Kept);
}

/// Deletes the snapshots of the releases that are gone from a `stored` record.
///
/// # Errors
/// Fails if the record cannot be stored.
pub(super) fn expire(
    scope: RunScope<'_>,
    old: &LockedRecord<'_>,
    stored: &Record,
) -> Result<(), Problem> {
    let is_as_before = (stored.release, &stored.data) == (old.release, &old.data);
    if stored.data.copies.is_empty() || is_as_before && old.data.at(CopyStage::Unused).count() == 0
    {
        return Ok(());
    }
    let (state, mut record) = (&scope.cx.state, stored.clone());
    let earlier = releases::load(state, scope.name());
    record.data.expire(|id| id == stored.release || earlier.iter().any(|release| release.id == id));
    // A half deleted copy must not pass for a snapshot.
    state.store(old.lock, &record)?;
    delete_unused(&mut record.data);
    state.store(old.lock, &record)
}

/// Says in the report of a rollback what became of the data.
pub(super) fn report(
    scope: RunScope<'_>,
    record: &Record,
    end: &Result<Outcome, Problem>,
    report: &mut ServiceReport,
) {
    let (name, data) = (scope.name(), &record.data);
    if scope.is_inner() || data.copies.is_empty() {
        return;
    }
    let newest = data.copies.iter().filter_map(DataCopy::set_aside_at).max();
    if let Some(until) = newest.filter(|_| !data.removed.is_empty()) {
        report.set_aside =
            data.at(CopyStage::SetAside(until)).map(|copy| copy.describe(name)).collect();
        report.notes.extend(report.set_aside.clone());
    } else if matches!(end, Ok(Outcome::RolledBack)) && !data.snapshot_of(record.release).is_empty()
    {
        report.notes.push(format!(
            "the data stays as it is; `renew rollback {name} --with-data` restores its snapshot"
        ));
    }
}
