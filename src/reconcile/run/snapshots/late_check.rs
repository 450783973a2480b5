//! Checks that a restore which renew has decided on still removes no write of anybody else. Changes nothing.
//!
//! Between the verdict on a change and the exchange of its data, the failed version or its database may get a
//! first caller. So the conditions of the verdict, which the record has as `silences`, are checked once before
//! the containers stop, and what the counts of their connections show once more afterwards.

use std::collections::BTreeSet;

use chrono::{DateTime, Utc};

use super::activity::{self, Watched};
use super::data_rollback::was_paused;
use super::since_snapshot::with_neighbourhood;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use renew_base::problem::Problem;
use renew_core::decide::needs::Keys;
use renew_core::decide::snapshots::DataTies;
use renew_core::decide::snapshots::writers::{
    Contact, NO_OUTSIDER, NO_PACKET, NO_SERVICE, Stays, WriteSource, Writer,
};
use renew_core::state::Record;

/// The state of the data before the containers stop for a restore.
pub struct LateCheck {
    /// The compose services of the failed change.
    change: Keys,
    /// `None` if there is a gap.
    before: Option<Vec<Watched>>,
}

impl LateCheck {
    /// Returns `None` if the restore that is due has no conditions, because a person has asked for it by a
    /// command or by `on_failure`.
    ///
    /// # Errors
    /// Fails, as each function here does, if the engine does not answer.
    pub fn begin(
        scope: RunScope<'_>,
        record: &Record,
        ties: &DataTies,
    ) -> Result<Option<LateCheck>, Problem> {
        let change = silent(record, |name| name == NO_SERVICE);
        if record.order.is_some() || change.is_empty() {
            return Ok(None);
        }
        Ok(Some(LateCheck { change, before: observe(scope, record, ties)? }))
    }

    /// Finds a reason that has come up since the verdict to leave the data as it is.
    pub fn before_stop(
        &self,
        scope: RunScope<'_>,
        plan: &Plan,
        ties: &DataTies,
    ) -> Result<Option<Stays>, Problem> {
        activity::other_writer(scope, plan, ties, &self.change, self.before.as_deref())
    }

    /// The same, once nothing runs on the data any more.
    pub fn after_stop(
        &self,
        scope: RunScope<'_>,
        plan: &Plan,
        record: &Record,
        ties: &DataTies,
    ) -> Result<Option<Stays>, Problem> {
        let after = observe(scope, record, ties)?;
        let writer = activity::other_writer(scope, plan, ties, &self.change, after.as_deref())?;
        let logs = self.before.as_deref().zip(after.as_deref());
        let has_new_caller = logs.is_some_and(|(then, now)| activity::has_new_caller(then, now));
        Ok(writer.or(has_new_caller.then_some(Stays::LateCall)))
    }
}

/// Finds a pause of the service since its snapshot, or a call to a container that has not failed.
pub fn broken_silence(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    snapshot_at: DateTime<Utc>,
) -> Result<Option<Stays>, Problem> {
    if was_paused(scope, snapshot_at)? {
        return Ok(Some(Stays::Paused));
    }
    let members = silent(record, |name| name != NO_SERVICE);
    if members.is_empty() {
        return Ok(None);
    }
    with_neighbourhood(scope, plan, snapshot_at, |host| {
        for container in members.iter().flat_map(|key| plan.observation.containers_of(key)) {
            let key = container.key();
            let silences = record.data.silences.iter().filter(|(member, _)| *member == key);
            let names = BTreeSet::from_iter(silences.map(|(_, name)| name.as_str()));
            let writer = |source| Ok(Some(Stays::Writer(Writer { key: key.clone(), source })));
            if names.contains(NO_PACKET) && !host.is_silent(container)? {
                return writer(WriteSource::Itself);
            }
            for neighbour in host.around(container)? {
                if neighbour.contact != Contact::Never && names.contains(neighbour.name.as_str()) {
                    return writer(WriteSource::Neighbour(neighbour.name, neighbour.contact));
                }
            }
            let outsider = host.outsider(container)?;
            if names.contains(NO_OUTSIDER) && outsider.has_left_sign() {
                return writer(WriteSource::Outsider(outsider));
            }
        }
        Ok(None)
    })
}

/// The compose services that have a silence whose name `is_wanted`.
fn silent(record: &Record, is_wanted: fn(&str) -> bool) -> Keys {
    let silences = record.data.silences.iter().filter(|(_, name)| is_wanted(name));
    silences.map(|(key, _)| key.clone()).collect()
}

fn observe(
    scope: RunScope<'_>,
    record: &Record,
    ties: &DataTies,
) -> Result<Option<Vec<Watched>>, Problem> {
    let due = record.data.copies.iter().filter(|copy| record.data.due.contains_key(&copy.path));
    activity::observe(scope, record, ties, &Vec::from_iter(due))
}
