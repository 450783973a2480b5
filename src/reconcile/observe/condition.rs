//! Conditions that the container list does not show: stopped by hand, unhealthy, restart loop.
//! Asks the engine only where the answer matters.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, TimeDelta, Utc};

use super::engine_outage::{SETTLING, is_up_since};
use crate::decide::plan::{ContainerState, Desired, Heal, ServiceKey};
use crate::docker::engine::{
    Container, Engine, EventKind, Inspected, State, first_event_time, has_stop_event,
    project_events,
};
use crate::problem::Problem;
use crate::problem::foreign::engine::StatusText;
use crate::reconcile::clients::Clients;

/// The restart count from which a container may be in a restart loop.
pub const RESTARTS_MAX: u64 = 3;

/// A container in a restart loop exits more than once in this time, because docker waits at most
/// a minute between restarts.
const LOOP_PERIOD: TimeDelta = TimeDelta::minutes(5);

/// The longest time between the exit of a container and the engine's stop event.
const STOP_EVENT_DELAY: TimeDelta = TimeDelta::seconds(5);

/// Tracks the containers that were stopped by hand.
pub struct Stopped<'a> {
    clients: &'a Clients<'a>,
    desired: &'a Desired,
    known: &'a BTreeMap<String, DateTime<Utc>>,
    /// The exit time of each stopped container, by id. It goes into the record, because the engine
    /// keeps only 256 events and loses them when it restarts.
    pub found: BTreeMap<String, DateTime<Utc>>,
}

impl<'a> Stopped<'a> {
    /// Starts from the stops that are `known` from the record.
    #[must_use]
    pub fn new(
        clients: &'a Clients<'a>,
        desired: &'a Desired,
        known: &'a BTreeMap<String, DateTime<Utc>>,
    ) -> Self {
        Stopped { clients, desired, known, found: BTreeMap::new() }
    }

    /// Distinguishes a stopped container from one that exited by itself.
    ///
    /// Code 0 is the success of a one-shot and also a server's answer to `docker stop`, so the
    /// engine's events decide. For other codes they are read only if the heal policy depends on
    /// them. Without a stop event the container counts as exited.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn exit_state(
        &mut self,
        container: &Container,
        inspected: &Inspected,
    ) -> Result<ContainerState, Problem> {
        let code = inspected.exit_code;
        let declared = self.desired.service(&container.key());
        let heal = declared.map_or(Heal::All, |service| service.policy.heal);
        let matters = code == 0 || heal != Heal::All;
        let (true, Some(finished)) = (matters, inspected.finished_at) else {
            return Ok(ContainerState::Exited(code));
        };
        if !was_stopped(self.clients, inspected, self.known)? {
            return Ok(ContainerState::Exited(code));
        }
        if heal != Heal::All {
            self.found.insert(inspected.id.0.clone(), finished);
        }
        Ok(ContainerState::Stopped(code))
    }
}

/// Returns true if an exited container was stopped by hand, according to the `recorded` stops or
/// to the events that the engine still has.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn was_stopped(
    clients: &Clients<'_>,
    inspected: &Inspected,
    recorded: &BTreeMap<String, DateTime<Utc>>,
) -> Result<bool, Problem> {
    let Some(finished) = inspected.finished_at else { return Ok(false) };
    if recorded.get(&inspected.id.0) == Some(&finished) {
        return Ok(true);
    }
    let Some(started) = inspected.started_at else { return Ok(false) };
    // The engine would block until a time in the future has come.
    let until = (finished + STOP_EVENT_DELAY).min(clients.clock.now());
    Ok(has_stop_event(clients.engine()?, &inspected.id, started, until)?)
}

/// The ids of running, unhealthy containers whose policy acts on that. Unverified changes are left
/// out: they are watched already, and recreating them again would not help.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn unhealthy(
    clients: &Clients<'_>,
    desired: &Desired,
    containers: &[Container],
    unproven: &BTreeSet<ServiceKey>,
) -> Result<BTreeSet<String>, Problem> {
    let mut ids = BTreeSet::new();
    for container in containers.iter().filter(|c| c.state == State::Running) {
        let key = container.key();
        let acts =
            desired.service(&key).is_some_and(|service| service.policy.recreate_on.unhealthy);
        // The status text is a free hint; the inspection decides.
        if !acts || unproven.contains(&key) || !StatusText::Unhealthy.is_in(&container.status) {
            continue;
        }
        if clients.engine()?.inspect(&container.id)?.as_ref().is_some_and(Inspected::is_unhealthy) {
            ids.insert(container.id.0.clone());
        }
    }
    Ok(ids)
}

/// The containers in a restart loop. Inspects only those that the list shows as just started.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn looping<'c>(
    clients: &Clients<'_>,
    containers: &'c [Container],
) -> Result<Vec<&'c Container>, Problem> {
    let mut found = Vec::new();
    for container in containers.iter().filter(|c| has_just_started(c)) {
        let inspected = clients.engine()?.inspect(&container.id)?;
        if inspected.is_some_and(|inspected| inspected.restart_count >= RESTARTS_MAX) {
            found.push(container);
        }
    }
    // After a start of the engine, containers may restart until their dependencies are up.
    let now = clients.clock.now();
    if !found.is_empty() && !is_up_since(clients.engine()?, now - SETTLING, now)? {
        found.clear();
    }
    let mut loops = Vec::new();
    for container in found {
        if container.state == State::Restarting || ends_often(clients.engine()?, container, now)? {
            loops.push(container);
        }
    }
    Ok(loops)
}

fn has_just_started(container: &Container) -> bool {
    match container.state {
        State::Restarting => true,
        // docker/go-units `HumanDuration`: "Less than a second" up to "59 seconds".
        State::Running => StatusText::UpUnderOneMinute.is_in(&container.status),
        _ => false,
    }
}

/// Returns true if a container exited more than once in [`LOOP_PERIOD`], or the events do not reach
/// back that far. The restart count alone is also high for a container that restarts every night.
fn ends_often(engine: &Engine, container: &Container, now: DateTime<Utc>) -> Result<bool, Problem> {
    let since = now - LOOP_PERIOD;
    let events = project_events(engine, &container.project, since, now)?.into_iter();
    let ends = events.filter(|event| {
        event.kind == EventKind::Died && event.compose_service == container.compose_service
    });
    Ok(ends.count() > 1 || first_event_time(engine, now)?.is_none_or(|first| first > since))
}
