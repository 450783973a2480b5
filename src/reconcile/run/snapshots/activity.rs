//! Keeps the logs of what has happened to data since its snapshot, and finds the writers in them.
//!
//! A run watches from the snapshot on, and stores the log in the record (the service's state file) whenever a
//! new container has ended. After a kill, the next run continues that log. So a run that has watched and a run
//! that comes later judge by the same facts.

use std::collections::BTreeSet;
use std::path::PathBuf;

use chrono::{DateTime, Utc};

use super::since_snapshot::with_neighbourhood;
use crate::run::plan::Plan;
use crate::run::scope::{LockedRecord, RunScope};
use crate::snapshots::activity::ActivityWatch;
use renew_base::problem::Problem;
use renew_base::sys::disk::mirror::changes_after;
use renew_core::decide::needs::Keys;
use renew_core::decide::served::{ActivityLog, Parties};
use renew_core::decide::snapshots::writers::{Outsider, Stays, WriteSource, Writer};
use renew_core::decide::snapshots::{DataGroup, DataTies};
use renew_core::state::{CopyStage, DataCopy, Record};

/// Begins to watch a `group` whose snapshot has the time `since`.
pub fn begin(scope: RunScope<'_>, plan: &Plan, group: &DataGroup, since: DateTime<Utc>) {
    // A first start has no release to roll back to.
    if let Some(watches) = scope.activity.filter(|_| !plan.snapshot.is_first_start)
        && let Ok(engine) = scope.cx.clients.engine()
    {
        watches.borrow_mut().push(ActivityWatch::begin(engine, group, since));
    }
}

/// Stores the logs if they have news. Without them, the run after a kill only restores less.
pub fn store(scope: RunScope<'_>, record: &mut LockedRecord<'_>) {
    let has_news =
        scope.activity.is_some_and(|all| all.borrow().iter().any(ActivityWatch::has_news));
    if has_news && record.data.at(CopyStage::Fresh).next().is_some() {
        record.data.activity = logs(scope);
        if let Err(problem) = record.store() {
            log::debug!("{problem}");
        }
    }
}

/// The logs of this run up to now, without those that have a gap.
pub fn logs(scope: RunScope<'_>) -> Vec<ActivityLog> {
    let Some(watches) = scope.activity else { return Vec::new() };
    watches.borrow().iter().filter_map(ActivityWatch::log).collect()
}

/// The data that was copied at one time, with all that has happened to it.
pub struct Watched {
    group: DataGroup,
    /// The folders among those of the group that are restored.
    places: BTreeSet<PathBuf>,
    log: ActivityLog,
}

/// Returns the log of each time at which some of the `copies` were taken; `None` if one has a gap.
///
/// # Errors
/// Fails if there is no engine.
pub fn observe(
    scope: RunScope<'_>,
    record: &Record,
    ties: &DataTies,
    copies: &[&DataCopy],
) -> Result<Option<Vec<Watched>>, Problem> {
    let (mut without_run, mut all) = (Vec::new(), Vec::new());
    let mut of_run = scope.activity.map(|watches| watches.borrow_mut());
    let watches = of_run.as_deref_mut().unwrap_or(&mut without_run);
    for since in BTreeSet::from_iter(copies.iter().map(|copy| copy.taken)) {
        let taken_then = copies.iter().filter(|copy| copy.taken == since);
        let places = BTreeSet::from_iter(taken_then.map(|copy| copy.place.clone()));
        let group = ties.group_of(&ties.owners(&places));
        if watches.iter().all(|watch| watch.since != since) {
            let stored = record.data.activity.iter().find(|log| log.since == since).cloned();
            let log = stored.unwrap_or_else(|| ActivityLog::new(since, group.members.clone()));
            watches.push(ActivityWatch::resume(scope.cx.clients.engine()?, &group, log));
        }
        let log = watches.iter().find(|watch| watch.since == since).and_then(ActivityWatch::log);
        match log.filter(|log| log.members.is_superset(&group.members)) {
            Some(log) => all.push(Watched { group, places, log }),
            None => return Ok(None),
        }
    }
    Ok(Some(all))
}

/// Finds a sign that the failed `change` has served users, or that somebody else has written the data.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn other_writer(
    scope: RunScope<'_>,
    plan: &Plan,
    ties: &DataTies,
    change: &Keys,
    watched: Option<&[Watched]>,
) -> Result<Option<Stays>, Problem> {
    let Some(watched) = watched else { return Ok(Some(Stays::Unwatched)) };
    for Watched { group, places, log } in watched {
        let data = ties.called_owners(change, places);
        let parties = Parties { members: group.members.clone(), change: change.clone(), data };
        if let Some(writer) = log.writer(&parties) {
            return Ok(Some(Stays::Writer(with_name(scope, plan, log, writer)?)));
        }
        for place in places {
            let mut writers = &parties.change | &parties.data;
            writers = &writers & &ties.owners(&[place.clone()].into());
            let Ok(changes) = changes_after(place, log.since) else {
                return Ok(Some(Stays::Unwatched));
            };
            // A later change may be that of a run which the log does not have yet.
            let mut changes = changes.into_iter().filter(|(_, time)| *time <= log.until);
            if let Some((file, _)) = changes.find(|(_, time)| !log.has_run_at(&writers, *time)) {
                return Ok(Some(Stays::ChangedFile(file)));
            }
        }
    }
    Ok(None)
}

/// Returns true if others have called an owner or a client between two observations.
pub fn has_new_caller(earlier: &[Watched], later: &[Watched]) -> bool {
    let mut pairs = earlier.iter().zip(later);
    pairs.any(|(earlier, later)| later.log.has_new_caller(&earlier.log, &later.group.members))
}

/// Replaces the address of a caller by the container or the gateway that has it.
fn with_name(
    scope: RunScope<'_>,
    plan: &Plan,
    log: &ActivityLog,
    writer: Writer,
) -> Result<Writer, Problem> {
    let WriteSource::Outsider(Outsider::Address(address)) = writer.source else {
        return Ok(writer);
    };
    let source = with_neighbourhood(scope, plan, log.since, |host| host.caller_at(address))?;
    Ok(Writer { source, ..writer })
}
