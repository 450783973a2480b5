//! Measures how long a change has kept a compose service down, for the history.
//!
//! The times are noted from the containers right before and after they change, and added up when
//! the run ends. The engine's events cannot tell afterwards: it keeps few, and health checks push
//! them out. Only a compose service with exactly one container gets a figure.

use std::collections::{BTreeMap, BTreeSet};

use crate::observe::Observation;
use crate::report::Outage;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, ContainerId, Inspected, State};
use renew_core::decide::plan::{Action, Gist, ServiceKey, Step};

type Outages = BTreeMap<ServiceKey, Outage>;

/// Begins an entry in `outages` for each compose service that `actions` are about to start or
/// recreate, except in a rollback. Its container must have exited, or have run well so far
/// (`is_well`). One that runs but fails has been down for an unknown time, and so gets no figure.
pub fn before(
    clients: &Clients<'_>,
    observation: &Observation,
    actions: &[Action],
    is_well: impl Fn(&ServiceKey) -> bool,
    outages: &mut Outages,
) {
    for action in actions
        .iter()
        .filter(|it| matches!(it.step, Step::Start | Step::Recreate) && it.gist != Gist::WentBack)
    {
        let key = action.key();
        // Measure neither completed one-shots, nor containers of a change that is not verified yet.
        let is_long_running = observation.record.service(&key).is_some_and(|it| !it.completed)
            && !observation.unverified.contains(&key);
        let Some(old) = only(clients, &observation.containers, &key).filter(|_| is_long_running)
        else {
            continue;
        };
        if old.state == State::Exited || old.state == State::Running && is_well(&key) {
            // For a container that still runs, `after` finds out when the outage began.
            let down_since = old.finished_at.filter(|_| old.state == State::Exited);
            outages.entry(key).or_insert(Outage {
                down_since,
                old_started_at: old.started_at,
                up_again_at: None,
            });
        }
    }
}

/// Completes the `outages` right after the change, before a rollback can remove the new containers:
/// it notes when each outage began, and when a container first started again.
pub fn after(
    clients: &Clients<'_>,
    observation: &Observation,
    ran_before_change: &BTreeSet<ContainerId>,
    outages: &mut Outages,
) {
    for (key, outage) in outages.iter_mut().filter(|(_, it)| it.up_again_at.is_none()) {
        let Some(now) = only(clients, &observation.containers, key)
            .filter(|it| it.started_at != outage.old_started_at)
        else {
            continue;
        };
        // If the same container was restarted, the outage began when it stopped. Otherwise it began
        // with the creation of the new one, since compose stops the old container right after that.
        outage.down_since = outage.down_since.or(if ran_before_change.contains(&now.id) {
            now.finished_at
        } else {
            now.created
        });
        outage.up_again_at = now.started_at;
    }
}

/// Returns the milliseconds from the beginning of the outage to the start of the container that
/// runs now. If the change `has_failed`, that is the container of the rollback, and the time of the
/// failed one counts as down. Returns `None` if the time cannot be told.
pub(super) fn total(
    clients: &Clients<'_>,
    containers: &[Container],
    key: &ServiceKey,
    outage: &Outage,
    has_failed: bool,
) -> Option<u64> {
    let started =
        only(clients, containers, key).filter(|it| it.state == State::Running)?.started_at;
    // After a good change, the present start must be the first one since the outage began, or else
    // a container has served for an unknown time in between. After a failed change it must be a
    // later one, or else the failed container is still in place and the outage is not over.
    let end = started.filter(|_| has_failed != (started == outage.up_again_at))?;
    u64::try_from((end - outage.down_since?).num_milliseconds()).ok()
}

/// Inspects the container of a compose service; `None` unless it has exactly one.
fn only(clients: &Clients<'_>, containers: &[Container], key: &ServiceKey) -> Option<Inspected> {
    let [one] = Vec::from_iter(containers.iter().filter(|it| it.belongs_to(key)))[..] else {
        return None;
    };
    clients.engine().ok()?.inspect(&one.id).ok()?
}
