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
use crate::docker::temporary_name::is_temporary;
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

/// The exit times of containers that were stopped by hand, by id. They go into the record, because
/// the engine keeps only 256 events and loses them when it restarts.
type Stops = BTreeMap<String, DateTime<Utc>>;

/// Returns the state of a container. One with compose's temporary name is a half-made replacement
/// and counts as absent. A stop on which the heal policy depends is added to `found`.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn state_of(
    clients: &Clients<'_>,
    desired: &Desired,
    container: &Container,
    recorded: &Stops,
    found: &mut Stops,
) -> Result<ContainerState, Problem> {
    let exited = match container.state {
        _ if is_temporary(&container.name) => None,
        State::Running | State::Restarting => return Ok(ContainerState::Running),
        State::Paused => return Ok(ContainerState::Paused),
        State::Exited => clients.engine()?.inspect(&container.id)?,
        _ => None,
    };
    let Some(exited) = exited else { return Ok(ContainerState::Absent) };
    let heal = desired.service(&container.key()).map_or(Heal::All, |service| service.policy.heal);
    // Code 0 is the success of a one-shot and also a server's answer to `docker stop`, so the
    // engine's events decide. For other codes they are read only if the policy depends on them.
    let matters = exited.exit_code == 0 || heal != Heal::All;
    if !matters || !was_stopped(clients, &exited, recorded)? {
        return Ok(ContainerState::Exited(exited.exit_code));
    }
    if heal != Heal::All {
        found.extend(exited.finished_at.map(|at| (exited.id.0, at)));
    }
    Ok(ContainerState::Stopped(exited.exit_code))
}

/// Returns true if an exited container was stopped by hand, according to the `recorded` stops or
/// to the events that the engine still has.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn was_stopped(
    clients: &Clients<'_>,
    inspected: &Inspected,
    recorded: &Stops,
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
