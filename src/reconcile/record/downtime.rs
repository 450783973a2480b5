//! Measures how long a change has kept a compose service down, for the history.
//!
//! The times are noted from the containers right before and after they change, and added up when
//! the run ends. The engine's events cannot tell afterwards: it keeps few, and health checks push
//! them out. Only a compose service with exactly one container gets a figure.

use std::collections::{BTreeMap, BTreeSet};

use crate::clients::Clients;
use crate::decide::plan::{Action, Gist, ServiceKey, Step};
use crate::docker::engine::{Container, ContainerId, Inspected, State};
use crate::reconcile::observe::Observation;
use crate::reconcile::report::Outage;

type Outages = BTreeMap<ServiceKey, Outage>;

/// Inspects the old containers, right before `actions` change them. A container that was failing
/// already has been down for an unknown time, and so gets no figure.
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
        let lasts = observation.record.service(&key).is_some_and(|it| !it.completed)
            && !observation.unproven.contains(&key);
        let Some(old) = only(clients, &observation.containers, &key).filter(|_| lasts) else {
            continue;
        };
        if old.state == State::Exited || old.state == State::Running && is_well(&key) {
            let since = old.finished_at.filter(|_| old.state == State::Exited);
            outages.entry(key).or_insert(Outage {
                since,
                old_start: old.started_at,
                first_start: None,
            });
        }
    }
}

/// Inspects the containers after the change, before a rollback can remove them.
pub fn after(
    clients: &Clients<'_>,
    observation: &Observation,
    ran_before: &BTreeSet<ContainerId>,
    outages: &mut Outages,
) {
    for (key, outage) in outages.iter_mut().filter(|(_, it)| it.first_start.is_none()) {
        let Some(now) = only(clients, &observation.containers, key)
            .filter(|it| it.started_at != outage.old_start)
        else {
            continue;
        };
        // Compose stops the old container as soon as it has created the new one.
        outage.since = outage.since.or(if ran_before.contains(&now.id) {
            now.finished_at
        } else {
            now.created
        });
        outage.first_start = now.started_at;
    }
}

/// Returns the milliseconds from the beginning of the outage to the start of the container that the
/// run leaves. If the change `has_failed`, that is the container of the rollback, and the time of
/// the failed one counts as down. Any other container in between has served for some of the time,
/// so there is no figure then.
pub(super) fn total(
    clients: &Clients<'_>,
    containers: &[Container],
    (key, outage): (&ServiceKey, &Outage),
    has_failed: bool,
) -> Option<u64> {
    let started =
        only(clients, containers, key).filter(|it| it.state == State::Running)?.started_at;
    let end = started.filter(|_| has_failed != (started == outage.first_start))?;
    u64::try_from((end - outage.since?).num_milliseconds()).ok()
}

/// The container of a compose service that has exactly one.
fn only(clients: &Clients<'_>, containers: &[Container], key: &ServiceKey) -> Option<Inspected> {
    let [one] = Vec::from_iter(containers.iter().filter(|it| it.belongs_to(key)))[..] else {
        return None;
    };
    clients.engine().ok()?.inspect(&one.id).ok()?
}
