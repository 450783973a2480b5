//! The step of a run that commits to going back, after the checks have shown that the old release
//! can be created.
//!
//! An order is a pending `renew rollback` or `renew restore`, which so far has changed the record
//! (the service's state file) only in memory; see `ordered`. This step stores it as begun. If a
//! snapshot is to be restored, for an order or after a failed change, it also stops the owners of
//! the data (the compose services that mount it writable) and their clients, and exchanges the data
//! with the snapshot. The record is stored first, so the run after a kill finishes the exchange.

use super::{extra_networks, ordered};
use crate::apply::vacate;
use crate::moved_data::moves;
use crate::report::ServiceReport;
use crate::run::admit::way_back::{RestorePlan, due};
use crate::run::applied::{Applied, DataStop};
use crate::run::plan::Plan;
use crate::run::scope::{LockedRecord, RunScope};
use crate::run::snapshots::data_record;
use crate::snapshots::members::{Members, is_of_release};
use crate::snapshots::places::Places;
use crate::snapshots::{candidates, git_repositories, postgres};
use renew_base::problem::Problem;
use renew_clients::docker::engine::{Container, State};
use renew_core::state::repository::commits;
use renew_core::state::{CopyStage, OrderStage, Record, SecretValues};
use renew_stacks::model::storage::data::{mounted_by, written_at, written_by};
use renew_stacks::source::target::position;

/// The note on the restore of a live snapshot that has unlogged tables.
const UNLOGGED_TABLES: &str = "PostgreSQL empties its unlogged tables when it recovers from this \
    snapshot; their rows are in the data that is set aside";

/// Stores a pending order as begun, if it restores no data.
pub fn without_data(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &mut LockedRecord<'_>,
    notes: &mut Vec<String>,
) -> Result<(), Problem> {
    // No order and no restore is pending.
    if !record.awaits_way_back() {
        return Ok(());
    }
    notes.extend(begin_change(scope, record)?);
    ordered::begin(scope, plan, record, Record::clone(record))
}

/// Adds a note for each volume and folder that only the version being rolled back mounts. The
/// rollback leaves that data as it is, so the next version would find, say, a half finished import
/// there.
pub fn note_new_data(scope: RunScope<'_>, plan: &Plan, record: &Record, notes: &mut Vec<String>) {
    if !scope.is_rollback() && !record.awaits_way_back() {
        return;
    }
    // A container goes if it is not of the release, and an order or a quarantine undoes its
    // version.
    let (staying, going): (Vec<_>, Vec<_>) = plan.observation.containers.iter().partition(|it| {
        let is_undone = record.order.is_some() || record.last_quarantine(&it.key()).is_some();
        is_of_release(record, it) || !is_undone
    });
    let mut old_data = Vec::from_iter(staying.into_iter().flat_map(mounted_by));
    old_data
        .extend(record.services().flat_map(|(_, it)| written_at(&it.definition)).map(|(_, it)| it));
    let mut new = Places::new();
    for container in going {
        for data in written_by(container) {
            new.entry(data).or_default().insert(container.key());
        }
    }
    // Leave out what the old version has too, anonymous volumes, and paths that the host uses.
    new.retain(|data, keys| {
        candidates::unfit(data, keys).is_none() && !old_data.iter().any(|it| it.contains(data))
    });
    // An error is ignored here, because a note must not fail a rollback.
    for data in candidates::only_data(scope.cx, new.clone()).unwrap_or(new).keys() {
        let note = format!(
            "{data} is not taken back: the next version that mounts it finds what is there"
        );
        if !notes.contains(&note) {
            notes.push(note);
        }
    }
}

/// Handles a rollback that has failed its checks. An order stays open for a later run, and an
/// automatic rollback goes on without restoring data.
pub fn call_off(record: &mut Record) {
    match record.is_rehearsal() {
        true => *record = record.before_order(OrderStage::Open),
        false => record.data.due.clear(),
    }
}

/// Stores what is about to happen, stops clients and owners, and exchanges the data.
pub fn with_data(
    restore_plan: RestorePlan,
    scope: RunScope<'_>,
    plan: &Plan,
    record: &mut LockedRecord<'_>,
    applied: &mut Applied,
    report: &mut ServiceReport,
) -> Result<(), Problem> {
    let cx = scope.cx;
    report.notes.extend(begin_change(scope, record)?);
    let mut networks = record.extra_networks.clone();
    extra_networks::remember(scope, plan, restore_plan.removed.clone(), &mut networks)?;
    // A caller may come until the last container has stopped. So a restore that nobody has asked for is
    // stored as begun only afterwards.
    if let Some(check) = &restore_plan.late_check {
        let mut stopping = record.clone();
        stopping.data.stopped.extend(restore_plan.stopping.iter().map(Container::key));
        record.replace(stopping)?;
        stop(&restore_plan, scope, record, applied, report)?;
        if let Some(why) = check.after_stop(scope, plan, record, &restore_plan.ties)? {
            report.notes.push(format!("the data stays: {why}"));
            call_off(record);
            return record.store();
        }
    }
    // The restored data may contain the git server of this very repository. The tip of the branch
    // is noted, so that later runs notice if the restore has set the branch back.
    if git_repositories::may_be_restored(record, cx.clients.clock)
        && let Some(tip) = position(cx.config, cx.git).ok().and_then(|it| it.upstream)
    {
        commits::note_restore(&cx.state, &tip.id, scope.name())?;
    }
    if postgres::loses_unlogged_tables(due(record)) {
        report.notes.push(UNLOGGED_TABLES.to_owned());
    }
    let mut new_record = record.clone();
    enter_copies(&restore_plan, &plan.members(scope)?, &mut new_record);
    enter_containers(&restore_plan, plan, &mut new_record);
    new_record.extra_networks = networks;
    ordered::begin(scope, plan, record, new_record)?;

    if restore_plan.late_check.is_none() {
        stop(&restore_plan, scope, record, applied, report)?;
    }
    // This exchanges the data with the snapshot, by the same path as in the run after a kill.
    data_record::resume(scope, record)?;
    Ok(())
}

/// Stops the clients and owners. The owners that run the release get extra time, and a container that has
/// to be killed gives a warning.
fn stop(
    RestorePlan { ties, places, stopping, .. }: &RestorePlan,
    scope: RunScope<'_>,
    record: &mut Record,
    applied: &mut Applied,
    report: &mut ServiceReport,
) -> Result<(), Problem> {
    let of_release =
        stopping.iter().filter(|it| is_of_release(record, it)).map(Container::key).collect();
    let kills = vacate::stop(scope.cx, record, stopping, &(&ties.owners(places) & &of_release))?;
    kills.into_iter().for_each(|it| report.warn(it));
    applied.stopped_for_data = Some(DataStop { ties: ties.clone(), containers: stopping.clone() });
    Ok(())
}

/// Marks the point from which a request to stop renew does not cancel the change, and fails if
/// there is such a request already. Returns notes on mounts that leave data behind.
fn begin_change(scope: RunScope<'_>, record: &Record) -> Result<Vec<String>, Problem> {
    let notes = moves::left_behind(&record.before_order(OrderStage::Open), record);
    if scope.cx.clients.stop.may_change() { Ok(notes) } else { Err(Problem::interrupted()) }
}

/// Marks the snapshots that are due as being restored.
fn enter_copies(
    RestorePlan { ties, .. }: &RestorePlan,
    members: &Members<'_>,
    record: &mut Record,
) {
    let before = record.before_order(OrderStage::Open);
    let chosen = std::mem::take(&mut record.data.due);
    // A `Fresh` snapshot is restored if the present change fails, and a `Kept` one only on request.
    record.data.advance(CopyStage::Fresh, CopyStage::Kept);
    // A live snapshot goes back without the parts that the data still has, and those alone are of no use.
    let going_back = Vec::from_iter(
        record.data.copies.iter().filter(|it| chosen.contains_key(&it.path)).cloned(),
    );
    for copy in
        record.data.copies.iter_mut().filter(|it| it.is_live && !chosen.contains_key(&it.path))
    {
        if going_back.iter().any(|it| it.is_beside(copy) && it.writers == copy.writers) {
            copy.stage = CopyStage::Unused;
        }
    }
    // Only an order knows the release that has used the present data. After a failure, the record has
    // been set back already.
    let secrets = match record.order_stage() {
        Some(OrderStage::Rehearsed(_) | OrderStage::Begun(_)) => SecretValues::of(&before.projects),
        Some(OrderStage::Open | OrderStage::Undoing { .. }) | None => SecretValues::default(),
    };
    for copy in record.data.copies.iter_mut().filter(|copy| chosen.contains_key(&copy.path)) {
        // After the exchange, the folder of the snapshot holds the present data, which the present
        // images wrote.
        let users = ties.group_of(&ties.owners(&[copy.place.clone()].into())).members;
        copy.writers = members.writers(&users, &before);
        copy.secrets.clone_from(&secrets);
        copy.inode = chosen.get(&copy.path).copied();
        (copy.stage, copy.is_spare) = (CopyStage::Restoring, false);
    }
}

/// Notes the compose services that stop or lose their containers, so that they come back after a
/// kill.
fn enter_containers(restore_plan: &RestorePlan, plan: &Plan, record: &mut Record) {
    let RestorePlan { tied, removed, stopping, .. } = restore_plan;
    // A container that a person had stopped comes back only if `heal` says so.
    let was_stopped_before =
        |it: &Container| it.state == State::Exited && is_of_release(record, it);
    let all = plan.observation.containers.iter();
    let returning =
        all.filter(|it| removed.contains(&it.key()) && !was_stopped_before(it)).chain(stopping);
    let returning = Vec::from_iter(returning.map(Container::key));
    record.data.stopped.extend(returning);
    record.data.removed.extend(removed.clone());
    // The containers of these attempts are about to go, so no later run has to verify them.
    for key in removed {
        record.attempts.get_mut(&key.project).and_then(|all| all.remove(&key.service));
    }
    record.attempts.retain(|_, all| !all.is_empty());
    // renew may return to a failed version if the old one fails too (`forward`). That is ruled out
    // for the owners and clients, because it would migrate the restored data without a snapshot.
    for key in tied {
        let entries =
            record.quarantine.get_mut(&key.project).and_then(|all| all.get_mut(&key.service));
        entries.into_iter().flatten().filter(|it| it.holds()).for_each(|it| it.forward = None);
    }
}
