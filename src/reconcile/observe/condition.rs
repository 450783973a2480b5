//! How containers stand, beyond what a list of them tells: whether a person stopped one, and whose
//! health check fails. Asks the engine only where the answer matters.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, TimeDelta, Utc};

use super::engine_outage::{SETTLING, is_up_since};
use super::incidents::was_stopped;
use crate::decide::plan::{ContainerState, Desired, DesiredService, Heal, ServiceKey};
use crate::docker::engine::{
    Container, Engine, EventKind, HealthStatus, Inspected, State, first_event_time, project_events,
};
use crate::problem::Problem;
use crate::problem::foreign::engine::StatusText;
use crate::reconcile::clients::Clients;

/// Who was restarted so often by its restart policy is in a loop.
pub const RESTARTS_MAX: u64 = 3;

/// Docker waits for at most a minute before it starts a container again: one in a loop ends more than once
/// in this time.
const LATELY: TimeDelta = TimeDelta::minutes(5);

/// What is known of containers that a person stopped.
pub struct Stopped<'a> {
    host: &'a Clients<'a>,
    desired: &'a Desired,
    known: &'a BTreeMap<String, DateTime<Utc>>,
    /// Those seen now, by id, and when each ended. To be remembered: the engine forgets its events
    /// when it restarts, and after 256 others.
    pub found: BTreeMap<String, DateTime<Utc>>,
}

impl<'a> Stopped<'a> {
    /// Nobody was looked at yet; `known` is what the record says.
    #[must_use]
    pub fn new(
        host: &'a Clients<'a>,
        desired: &'a Desired,
        known: &'a BTreeMap<String, DateTime<Utc>>,
    ) -> Self {
        Stopped { host, desired, known, found: BTreeMap::new() }
    }

    /// How a container ended. Exit 0 is the success of a one-shot, and also how a well-behaved server
    /// answers `docker stop`: only the engine's events tell the two apart. Of other codes they are
    /// asked where it matters who stopped it. What they do not tell counts as ended by itself.
    ///
    /// # Errors
    /// When the engine does not answer.
    pub fn ended(
        &mut self,
        container: &Container,
        inspected: &Inspected,
    ) -> Result<ContainerState, Problem> {
        let code = inspected.exit_code;
        let heal = declared(self.desired, container).map_or(Heal::All, |one| one.policy.heal);
        let matters = code == 0 || heal != Heal::All;
        let (true, Some(finished)) = (matters, inspected.finished_at) else {
            return Ok(ContainerState::Exited(code));
        };
        let id = &inspected.id;
        if self.known.get(&id.0) != Some(&finished) && !was_stopped(self.host, inspected)? {
            return Ok(ContainerState::Exited(code));
        }
        if heal != Heal::All {
            self.found.insert(id.0.clone(), finished);
        }
        Ok(ContainerState::Stopped(code))
    }
}

/// The running containers whose health check fails, of compose services in which that is acted on.
/// One that a change of ours left so is not among them: making it once more would not help, and it is
/// watched already.
///
/// # Errors
/// When the engine does not answer.
pub fn failing(
    host: &Clients<'_>,
    desired: &Desired,
    containers: &[Container],
    unproven: &BTreeSet<ServiceKey>,
) -> Result<BTreeSet<String>, Problem> {
    let mut ids = BTreeSet::new();
    for container in containers.iter().filter(|c| c.state == State::Running) {
        let acts = declared(desired, container).is_some_and(|one| one.policy.on_unhealthy);
        let key = container.key();
        // The words of the list are a hint that costs nothing; the verdict is asked for.
        if !acts || unproven.contains(&key) || !StatusText::Unhealthy.is_in(&container.status) {
            continue;
        }
        let seen = host.engine()?.inspect(&container.id)?;
        let health = seen.and_then(|seen| seen.health).map(|health| health.status);
        if health == Some(HealthStatus::Unhealthy) {
            ids.insert(container.id.0.clone());
        }
    }
    Ok(ids)
}

/// Containers that end and are started again by their restart policy, over and over. The words of the list
/// tell who has just been started; only those are asked about.
///
/// # Errors
/// When the engine does not answer.
pub fn looping<'c>(
    host: &Clients<'_>,
    containers: &'c [Container],
) -> Result<Vec<&'c Container>, Problem> {
    let fresh = |one: &&Container| match one.state {
        State::Restarting => true,
        // docker/go-units `HumanDuration`: "Less than a second" up to "59 seconds".
        State::Running => StatusText::UpUnderOneMinute.is_in(&one.status),
        _ => false,
    };
    let mut found = Vec::new();
    for container in containers.iter().filter(fresh) {
        let seen = host.engine()?.inspect(&container.id)?;
        let again = seen.filter(|seen| seen.restart_count >= RESTARTS_MAX);
        found.extend(again.map(|_| container));
    }
    // An engine that has just started starts all at once, and they have to find each other first.
    let now = host.clock.now();
    if !found.is_empty() && !is_up_since(host.engine()?, now - SETTLING, now)? {
        found.clear();
    }
    let mut loops = Vec::new();
    for container in found {
        if container.state == State::Restarting || ends_often(host.engine()?, container, now)? {
            loops.push(container);
        }
    }
    Ok(loops)
}

/// Whether a container has ended more than once lately: who is restarted every night counts many restarts as
/// well. Where the engine does not remember that long, the count is all there is.
fn ends_often(engine: &Engine, container: &Container, now: DateTime<Utc>) -> Result<bool, Problem> {
    let since = now - LATELY;
    let events = project_events(engine, &container.project, since, now)?.into_iter();
    let ends = events.filter(|event| {
        event.kind == EventKind::Died && event.compose_service == container.compose_service
    });
    Ok(ends.count() > 1 || first_event_time(engine, now)?.is_none_or(|first| first > since))
}

fn declared<'d>(desired: &'d Desired, container: &Container) -> Option<&'d DesiredService> {
    desired.service(&container.key())
}
