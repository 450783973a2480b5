//! Examines one container for reports such as `renew status` and `renew why`. Changes nothing.
//!
//! The result is its health (such as "down") and the incident behind it (such as "exited with code
//! 1"). Both come from the same finding, so they cannot disagree.

use super::crash_loop::{USUAL_SOAK, exits, has_just_started, is_loop};
use super::waived_checks::runs_unchecked;
use crate::observe::condition::{is_server, left_down, was_stopped_on_purpose};
use renew_base::problem::Problem;
use renew_base::problem::foreign::engine::{StatusText, shows_health, shows_success};
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, Inspected, RestartPolicy, State};
use renew_core::answers::{Incident, IncidentKind};
use renew_core::decide::answers::Health;
use renew_core::decide::plan::{ServiceKey, StopTool};
use renew_core::state::Record;

/// How a container fares.
pub(in crate::observe) struct Examination {
    pub health: Health,
    pub incident: Option<Incident>,
}

/// Says which containers are worth an inspection. The others are judged from the engine's list.
#[derive(Clone, Copy, PartialEq)]
pub enum Depth {
    /// Those that are down, or have just started.
    Present,
    /// All, which also finds the restarts that are over.
    Past,
}

/// The health of a container as far as the engine's list shows it.
pub fn as_listed(record: &Record, container: &Container) -> Health {
    let status = &container.status;
    let has_completed = || {
        let past = record.service(&container.key());
        past.is_some_and(|it| it.completed && it.containers.contains(&container.id.0))
    };
    match container.state {
        State::Running if shows_health(status) => Health::Healthy,
        State::Running if runs_unchecked(record, container) => Health::Running,
        State::Running if StatusText::Unhealthy.is_in(status) => Health::Unhealthy,
        State::Running if StatusText::HealthStarting.is_in(status) => Health::Starting,
        State::Running | State::Restarting => Health::Running,
        State::Exited if shows_success(status) && has_completed() => Health::Finished,
        State::Exited | State::Created | State::Removing | State::Dead => Health::Down,
        State::Paused => Health::Stopped,
        State::Unknown(_) => Health::Unknown,
    }
}

/// Finds the health and the incident of a container. Returns `None` if it is gone by now.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn examine(
    clients: &Clients<'_>,
    record: &Record,
    container: &Container,
    depth: Depth,
) -> Result<Option<Examination>, Problem> {
    let (key, listed) = (container.key(), as_listed(record, container));
    // Inspect the container only if the list is not enough.
    let is_unsteady = listed == Health::Down || has_just_started(container);
    let mut seen = None;
    if is_unsteady || depth == Depth::Past && container.state == State::Running {
        let Some(inspected) = clients.engine()?.inspect(&container.id)? else { return Ok(None) };
        seen = Some(inspected);
    }
    // Find the health and the kind of incident. A container that is up again after an exit has that
    // exit as its incident, unless it is paused or unhealthy.
    let (health, what) = match &seen {
        Some(seen) if seen.state == State::Exited => of_exited(clients, record, &key, seen)?,
        Some(seen) if matches!(seen.state, State::Running | State::Restarting) => {
            let has_exited = seen.state == State::Restarting || seen.restart_count > 0;
            let health = match listed {
                _ if is_unsteady && is_crashing(clients, record, &key, seen)? => Health::Crashing,
                // On a full disk the engine's list stays behind for good.
                Health::Down if seen.state == State::Running => as_inspected(seen),
                _ => listed,
            };
            (health, shown_by(listed).or(has_exited.then(|| exit_of(seen))))
        }
        Some(seen) if seen.state == State::Dead => (listed, Some(exit_of(seen))),
        _ => (listed, shown_by(listed)),
    };
    let incident = what.map(|what| {
        use IncidentKind::{Exited, Stopped, Suspended};
        let is_end = matches!(what, Exited { .. } | Stopped | Suspended(_));
        let at = seen.and_then(|seen| seen.finished_at).filter(|_| is_end);
        Incident { compose_service: key.service, what, at }
    });
    Ok(Some(Examination { health, incident }))
}

fn as_inspected(running: &Inspected) -> Health {
    match running.health {
        None => Health::Running,
        Some(_) if running.is_healthy() => Health::Healthy,
        Some(_) if running.is_unhealthy() => Health::Unhealthy,
        Some(_) => Health::Starting,
    }
}

/// The incident for which the `listed` health is enough.
fn shown_by(listed: Health) -> Option<IncidentKind> {
    let paused = (listed == Health::Stopped).then_some(IncidentKind::Paused);
    paused.or((listed == Health::Unhealthy).then_some(IncidentKind::Unhealthy))
}

fn of_exited(
    clients: &Clients<'_>,
    record: &Record,
    key: &ServiceKey,
    seen: &Inspected,
) -> Result<(Health, Option<IncidentKind>), Problem> {
    // renew itself has taken it down for a snapshot or a restore.
    if record.data.stopped.contains(key) {
        return Ok((Health::Down, Some(IncidentKind::StoppedForData)));
    }
    // If renew was about to replace this container, it still has to start a successor. The compose
    // service then counts as down, not as stopped or finished.
    let is_replaced = record.attempt(key).is_some_and(|it| it.before.contains(&seen.id.0));
    Ok(if was_stopped_on_purpose(clients, seen, &record.stopped_by_hand)? {
        // A label may name a tool, such as docker-volume-backup, that will start it again.
        let tool = StopTool::of(&seen.labels);
        let entry = tool.and_then(|tool| left_down(&key.service, seen, Some(tool)));
        let health = if is_replaced { Health::Down } else { Health::Stopped };
        (health, Some(entry.map_or(IncidentKind::Stopped, IncidentKind::Suspended)))
    } else if is_done(seen) && !is_replaced {
        (Health::Finished, None)
    } else {
        (Health::Down, Some(exit_of(seen)))
    })
}

fn exit_of(seen: &Inspected) -> IncidentKind {
    IncidentKind::Exited {
        code: seen.exit_code,
        oom: seen.oom_killed,
        restarts: seen.restart_count,
        runs: seen.state == State::Running,
    }
}

/// Returns true if an exited container is a one-shot that succeeded.
fn is_done(exited: &Inspected) -> bool {
    let is_lasting = matches!(
        exited.restart_policy,
        RestartPolicy::Always | RestartPolicy::UnlessStopped | RestartPolicy::Unknown(_)
    );
    exited.exit_code == 0 && !is_lasting && !is_server(exited)
}

/// Returns true if a container has just crashed or is in a crash loop. A worker that exits by
/// design and is started again does not count.
fn is_crashing(
    clients: &Clients<'_>,
    record: &Record,
    key: &ServiceKey,
    seen: &Inspected,
) -> Result<bool, Problem> {
    let baseline = &record.health_baseline;
    let mut log = exits(clients, seen, baseline.exits.get(&seen.id.0).cloned())?;
    // Exits that nobody saw count as planned if the old version exited that often by design.
    log.assume(baseline.habit(key));
    let has_just_failed =
        seen.state == State::Restarting && seen.exit_code != 0 && !log.has_planned_exit(USUAL_SOAK);
    Ok(has_just_failed || is_loop(&log, seen, USUAL_SOAK, clients.clock.now()))
}
