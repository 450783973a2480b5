//! Tells a container in a crash loop from one that has recovered. Changes nothing.

use chrono::{DateTime, TimeDelta, Utc};

use super::engine_outage::{SETTLING, is_up_since};
use crate::decide::verdict::RESTARTS_MAX;
use crate::docker::engine::{
    Container, Engine, EventKind, Inspected, State, first_event_time, project_events,
};
use crate::problem::Problem;
use crate::problem::foreign::engine::StatusText;
use crate::reconcile::clients::Clients;

/// A container in a crash loop exits more than once in this time, because docker waits at most a
/// minute between restarts.
const LOOP_PERIOD: TimeDelta = TimeDelta::minutes(5);
/// The uptime after which a container has recovered, however long its runs were before.
const RECOVERED_AFTER: TimeDelta = TimeDelta::minutes(2);

/// The containers in a crash loop. Inspects only those that the list shows as just started.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn looping<'c>(
    clients: &Clients<'_>,
    containers: &'c [Container],
) -> Result<Vec<&'c Container>, Problem> {
    let (mut found, now) = (Vec::new(), clients.clock.now());
    for container in containers.iter().filter(|c| has_just_started(c)) {
        if let Some(inspected) = clients.engine()?.inspect(&container.id)?
            && crashes(clients.engine()?, container, &inspected, now)?.is_some()
        {
            found.push(container);
        }
    }
    // After a start of the engine, containers may restart until their dependencies are up.
    if !found.is_empty() && !is_up_since(clients.engine()?, now - SETTLING, now)? {
        found.clear();
    }
    Ok(found)
}

fn has_just_started(container: &Container) -> bool {
    match container.state {
        State::Restarting => true,
        // docker/go-units `HumanDuration`: "Less than a second" up to "59 seconds".
        State::Running => StatusText::UpUnderOneMinute.is_in(&container.status),
        _ => false,
    }
}

/// Returns `Some` if a container is in a crash loop, with those times of its last exits that the
/// engine remembers. One that has outlived its previous run by far has recovered.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn crashes(
    engine: &Engine,
    container: &Container,
    inspected: &Inspected,
    now: DateTime<Utc>,
) -> Result<Option<Vec<DateTime<Utc>>>, Problem> {
    let (Some(created), Some(started)) = (inspected.created, inspected.started_at) else {
        return Ok(None);
    };
    let is_running = inspected.state == State::Running;
    if inspected.restart_count < RESTARTS_MAX || is_running && now - started > RECOVERED_AFTER {
        return Ok(None);
    }
    let since = now - LOOP_PERIOD;
    let (mut exits, mut last_start, mut last_run) = (Vec::new(), None, None);
    for event in project_events(engine, &container.project, since.max(created), now)? {
        match event.kind {
            _ if event.container != container.id => {}
            EventKind::Started => last_start = Some(event.at),
            EventKind::Died => {
                exits.push(event.at);
                last_run = last_start.map(|start| event.at - start);
            }
        }
    }
    // The restart count alone is also high for a container that restarts every night.
    if exits.len() < 2 && first_event_time(engine, now)?.is_some_and(|first| first <= since) {
        return Ok(None);
    }
    let restarts = i32::try_from(inspected.restart_count).unwrap_or(i32::MAX);
    let last_run = last_run.unwrap_or((started - created) / restarts);
    let has_recovered = is_running && now - started > last_run * 2 + TimeDelta::seconds(1);
    Ok((!has_recovered).then_some(exits))
}
