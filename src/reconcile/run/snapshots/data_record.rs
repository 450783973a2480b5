//! Keeps the snapshots in a service's record (its state file) in step with its runs.
//!
//! A snapshot is `Fresh` while its change is being judged, and only then may a failure lead renew
//! to restore it by itself. Afterwards it is `Kept` for a restore by hand, until it expires with
//! its release. A run may be killed at any point, so each run first finishes a restore that has
//! begun, and reviews a snapshot that is still fresh. At its end a run lets old snapshots expire.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::data_rollback::Change;
use super::{activity, data_rollback};
use crate::report::{STEP_LOG, ServiceReport};
use crate::run::applied::Applied;
use crate::run::plan::Plan;
use crate::run::scope::{LockedRecord, RunScope};
use crate::snapshots::members::new_containers;
use crate::snapshots::places::contexts_with_copies;
use crate::snapshots::{announce_deletion, delete_unused, postgres, quota, restore};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::container;
use renew_base::sys::disk::folders;
use renew_base::sys::disk::fs::free_bytes;
use renew_clients::connections::tracker::Doing;
use renew_clients::docker::own_container::require_exchange;
use renew_core::decide::answers::Phase;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Action, ServiceKey, Step};
use renew_core::state::{CopyStage, DataCopy, DataRecord, Record, Release, releases};

/// Deletes unused snapshots, and finishes a restore that has begun.
///
/// # Errors
/// Fails if the restore does. No container may be created then.
pub fn resume(scope: RunScope<'_>, record: &mut LockedRecord<'_>) -> Result<(), Problem> {
    if delete_unused(&mut record.data)
        && let Err(problem) = record.store()
    {
        log::debug!("{problem}");
    }
    // The change of a killed run must not be judged while renew could not restore its snapshot, as
    // when renew's own container no longer mounts the folder.
    record.data.at(CopyStage::Fresh).try_for_each(|copy| require_exchange(&copy.place))?;
    if record.data.at(CopyStage::Restoring).next().is_none() {
        return Ok(());
    }
    // A restore was cut off. Do not take it up if renew has been asked to stop.
    if !scope.cx.clients.stop.may_change() {
        return Err(Problem::interrupted());
    }
    // From now on this run asks the engine itself, and uses no answer shared with other runs.
    scope.cx.clients.round.end_engine_poll();
    log::info!(target: STEP_LOG, "{}: restore the data (from its snapshot)", scope.name());
    scope.cx.clients.show(Doing::new(Phase::Restoring, "the data"));
    restore::finish(scope.cx.clients, scope.name(), record)?;
    record.store()
}

/// Decides whether renew may still restore the fresh snapshot of a killed run by itself. If users
/// may have written data since, the snapshot is kept only for a restore by hand. If no change or
/// rollback has begun, it is given up.
pub fn review(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &mut LockedRecord<'_>,
) -> Result<(), Problem> {
    if record.data.at(CopyStage::Fresh).next().is_none() {
        return Ok(());
    }
    // An attempt is a change that has begun, and an order is a rollback that a person has
    // requested. Without either, the snapshot is not needed. It stays fresh only if a new version
    // has containers, and neither that version nor anybody else can have written users' data.
    let stage = if record.attempts.is_empty() && record.order.is_none() {
        CopyStage::Unused
    } else if new_containers(record, &plan.observation).next().is_none()
        || has_other_writer(scope, plan, record)?
    {
        CopyStage::Kept
    } else {
        return Ok(());
    };
    record.data.advance(CopyStage::Fresh, stage);
    record.store()
}

/// Goes on watching the data of a fresh snapshot, and returns true if it would not be restored if every
/// unfinished change failed now. After a reboot the old containers may have run again and taken writes. Only
/// those containers show that, so it is asked before they are replaced.
fn has_other_writer(scope: RunScope<'_>, plan: &Plan, record: &Record) -> Result<bool, Problem> {
    let fresh = Vec::from_iter(record.data.at(CopyStage::Fresh));
    let ties = plan.members(scope)?.ties(&fresh.iter().map(|it| it.place.clone()).collect())?;
    if activity::observe(scope, record, &ties, &fresh)?.is_none() {
        return Ok(true);
    }
    let keys = plan.actions.iter().map(Action::key);
    let changed = Keys::from_iter(keys.filter(|key| record.attempt(key).is_some()));
    let change = Change { changed: &changed, failed: &changed };
    let rollback = data_rollback::find(scope, plan, record, &change, &changed)?;
    Ok(rollback.is_some_and(|it| it.why_data_stays.is_some()))
}

/// Turns the fresh snapshot of this run into a kept one in the `new` record. Of the compose
/// services that were taken down for a snapshot or a restore, the record keeps only those that
/// renew still has to start.
pub fn settle(scope: RunScope<'_>, plan: &Plan, applied: &Applied, new: &mut Record) {
    // It is still down, and has an action that would deal with it but has got no verdict.
    let awaits_start = |key: &ServiceKey| {
        let mut actions = applied.tried.iter().chain(&plan.actions);
        !applied.verdicts.contains_key(key)
            && !plan.is_running(key)
            && actions.any(|action| action.belongs_to(key) && action.step != Step::Nothing)
    };
    // The compose services that were stopped or removed for a snapshot or a restore.
    let DataRecord { stopped, removed, .. } = &new.data;
    // A migration that went back with the data has to run with the next change, whatever `heal`
    // says.
    let is_undone = |key: &&ServiceKey| {
        new.service(key).is_some_and(|recorded| recorded.completed)
            && plan.observation.containers_of(key).next().is_none()
    };
    let undone: Vec<ServiceKey> = stopped.union(removed).filter(is_undone).cloned().collect();
    new.data.stopped.retain(awaits_start);
    new.data.stopped.extend(undone);
    new.data.removed.retain(awaits_start);
    new.data.advance(CopyStage::Fresh, CopyStage::Kept);
    // The change is over, so no client is kept down for it and no restore is kept in reserve.
    new.data.held.clear();
    new.data.last_resort.clear();
    // These are the conditions of a restore that is `due`, and are dropped if none is.
    if new.data.due.is_empty() {
        new.data.silences.clear();
        new.data.activity.clear();
    }
    // Note the build contexts that contain a folder of snapshots.
    let stacks = &plan.target.stacks.list;
    new.data.contexts = contexts_with_copies(scope.service, stacks, &new.data, scope.cx.git);
}

/// Makes the snapshots that were kept as a last resort due for a restore. This is for an explicit
/// `on_failure: "rollback"` whose old version has failed on the present data. Returns false if
/// there is no such snapshot, or only a person may restore it.
pub fn use_last_resort(record: &mut Record) -> bool {
    let chosen = std::mem::take(&mut record.data.last_resort);
    let copies = record.data.copies.iter().filter(|copy| chosen.contains_key(&copy.path));
    if chosen.is_empty() || postgres::loses_unlogged_tables(copies) {
        record.data.due.clear();
        return false;
    }
    record.data.due = chosen;
    record.data.held.clear();
    true
}

/// Marks the snapshots that are no longer wanted for deletion in the `new` record, and returns a
/// note on each.
pub fn expire(
    scope: RunScope<'_>,
    plan: &Plan,
    before_run: &Record,
    n_earlier_releases: usize,
    new: &mut Record,
) -> Vec<String> {
    // No snapshot expires while an order of `renew rollback` is open, because the order may restore
    // it.
    if new.order.is_some()
        || new.data.at(CopyStage::Kept).count() + new.images.for_snapshots.len() == 0
    {
        return Vec::new();
    }
    let (earlier, current) = (releases::load(&scope.cx.state, scope.name()), new.release);
    // A snapshot is kept as long as its release is. After that it is a "spare", and the newest
    // spare may stay for a week if its disk has room. Without a new release, no snapshot changes
    // sides.
    let needed =
        new.data.copies.iter().filter(|it| it.is_live && quota::is_needed(new, it, scope.now()));
    let needed = BTreeSet::from_iter(needed.map(|copy| copy.path.clone()));
    let is_kept = |copy: &DataCopy| match current == before_run.release {
        _ if copy.release == current || needed.contains(&copy.path) => true,
        true => !copy.is_spare,
        false => {
            earlier.iter().rev().take(n_earlier_releases).any(|release| release.id == copy.release)
        }
    };
    // If a pull has failed for lack of space, snapshots on the disk of the images make room.
    let is_disk_low = plan.vetoes.error().is_some_and(|error| error.cause == Cause::DiskLow);
    let full_device =
        is_disk_low.then(|| folders::device(&scope.cx.clients.info()?.image_folder())).flatten();
    // A disk that renew's own container cannot see is assumed to have room.
    let has_room = |copy: &DataCopy| {
        !container::sees(&copy.path)
            || free_bytes(&copy.path).is_ok_and(|free| free >= scope.cx.config.disk_floor_bytes)
                && folders::device(&copy.path) != full_device
    };
    let expired = new.data.expire(is_kept, has_room, scope.now());
    let mut notes =
        Vec::from_iter(expired.iter().map(|it| announce_deletion(scope.cx, scope.name(), it)));
    notes.extend(quota::enforce(scope.cx, scope.name(), new, full_device));
    // A spare snapshot is of use only with the images of its release, so those are kept too.
    let spare = earlier.iter().filter(|it| {
        new.data.at(CopyStage::Kept).any(|copy| copy.is_spare && copy.release == it.id)
    });
    let images = spare.flat_map(Release::services).map(|(_, recorded)| recorded.image_id.clone());
    new.images.for_snapshots = images.filter(|id| !id.is_empty()).collect();
    notes
}

/// Deletes snapshots to make room for a new one. All other copies of the same moment go with those
/// in the folders, since half of a snapshot is of no use.
pub fn delete_for_room(
    scope: RunScope<'_>,
    record: &mut LockedRecord<'_>,
    copy_folders: &BTreeSet<PathBuf>,
    report: &mut ServiceReport,
) -> Result<(), Problem> {
    // A live snapshot that is under way counts as unused too.
    if copy_folders.is_empty() {
        return Ok(());
    }
    let mut rest = record.clone();
    let named = || record.data.copies.iter().filter(|copy| copy_folders.contains(&copy.path));
    for copy in rest.data.copies.iter_mut().filter(|copy| named().any(|it| it.is_beside(copy))) {
        report.notes.push(announce_deletion(scope.cx, scope.name(), copy));
        copy.stage = CopyStage::Unused;
    }
    // The record is stored first, so that a half deleted folder never passes for a snapshot.
    record.replace(rest)?;
    delete_unused(&mut record.data);
    Ok(())
}
