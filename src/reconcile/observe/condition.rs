//! Finds the state of a container for the planner, with what the engine's list does not show.
//!
//! "Exited (0)" may mean that a migration has succeeded, or that somebody ran `docker stop web`.
//! Whether renew starts the container again depends on which it was. The answer comes from the
//! engine's events, or from the record (the service's state file) once those are gone. The engine
//! is asked only where the answer matters.

use std::collections::BTreeMap;

use chrono::{DateTime, TimeDelta, Utc};

use super::engine_outage::is_up_since;
use crate::context::pass_facts::PassFacts;
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, ContainerId, Ending, Inspected, State, ending};
use renew_clients::docker::temporary_name::is_temporary;
use renew_core::decide::plan::{ContainerFact, ContainerState, Desired, Heal, StopTool};
use renew_core::state::record::stops::Stop;
use renew_core::state::{LeftDown, Record, ServiceRecord, StoredKey};

/// The longest time between the exit of a container and the engine's stop event.
const STOP_EVENT_DELAY: TimeDelta = TimeDelta::seconds(1);

/// The exit code after KILL.
pub const KILLED: i64 = 137;
/// The exit code after TERM.
pub const TERMINATED: i64 = 143;
/// The exit code that the engine gives a container whose end it did not see, as after a power cut.
pub const ORPHANED: i64 = 255;

/// The exit times of containers that were stopped on purpose, by id. They go into the record,
/// because the engine keeps only 256 events and loses them when it restarts.
type Stops = BTreeMap<String, DateTime<Utc>>;

/// The findings about exited containers that go into the record.
#[derive(Default)]
pub(super) struct Notes {
    pub stopped: Stops,
    /// The containers that renew leaves down: a tool has stopped them, or they are completed
    /// one-shots that somebody ran again without success.
    pub left_down: Vec<LeftDown>,
}

impl Notes {
    /// Notes the exits behind the `stops` of a person, and enters them into the `facts`.
    pub fn add_stops(
        &mut self,
        clients: &Clients<'_>,
        stops: &[Stop],
        facts: &mut [ContainerFact],
    ) -> Result<(), Problem> {
        for fact in
            facts.iter_mut().filter(|it| stops.iter().any(|stop| stop.containers.contains(&it.id)))
        {
            if let ContainerState::Exited(code) | ContainerState::Stopped(code) = fact.state {
                fact.state = ContainerState::Stopped(code);
                let seen = clients.engine()?.inspect(&ContainerId(fact.id.clone()))?;
                self.stopped.extend(seen.and_then(|it| Some((it.id.0, it.finished_at?))));
            }
        }
        Ok(())
    }
}

/// Returns the state of a container, and adds to `notes`. A container with compose's temporary name
/// is a half-made replacement and counts as absent.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn state_of(
    clients: &Clients<'_>,
    facts: &PassFacts,
    desired: &Desired,
    container: &Container,
    record: &Record,
    notes: &mut Notes,
) -> Result<ContainerState, Problem> {
    let exited = match container.state {
        _ if is_temporary(&container.name) => None,
        State::Running | State::Restarting => return Ok(ContainerState::Running),
        State::Paused => return Ok(ContainerState::Paused),
        State::Exited => clients.engine()?.inspect(&container.id)?,
        _ => None,
    };
    let Some(exited) = exited else { return Ok(ContainerState::Absent) };
    // The container may have been started since the list was made. Its exit code is then 0, which
    // is no success.
    match exited.state {
        State::Running | State::Restarting => return Ok(ContainerState::Running),
        State::Paused => return Ok(ContainerState::Paused),
        _ => {}
    }
    let (key, id, code) = (container.key(), &exited.id.0, exited.exit_code);
    // An attempt is the record's note of a begun change, and `before` lists the containers that it
    // replaces. One that has neither ended nor been begun by this run was interrupted.
    let attempt = record.attempt(&key).filter(|attempt| attempt.before.contains(id));
    if attempt.is_some_and(|attempt| !attempt.ended && !attempt.begun_now)
        || record.data.stopped.contains(&key)
    {
        // An interrupted run was about to replace the container, or to start it after a snapshot.
        // So its stop is renew's own.
        facts.add_own_stop(id);
    }
    let stop = exited.finished_at.map(|at| (id.clone(), at));
    if let Some(tool) = suspended_by(clients, facts, &exited, &record.stopped_by_hand)? {
        notes.stopped.extend(stop);
        notes.left_down.extend(left_down(&key.service, &exited, Some(tool)));
        return Ok(ContainerState::Suspended(tool));
    }
    // A one-shot that has completed stays completed. If its container shows a failure, somebody
    // else has run it again.
    let declared = desired.service(&key);
    if declared.is_some_and(|service| service.lifetime.may_end())
        && record.service(&key).is_some_and(|release| has_completed(release, id))
    {
        if code == 0 {
            return Ok(ContainerState::Exited(0));
        }
        notes.left_down.extend(left_down(&key.service, &exited, None));
        return Ok(ContainerState::Rerun(code));
    }
    let heal = declared.map_or(Heal::All, |service| service.policy.heal);
    // Ask whether it was stopped on purpose only if that matters. It does for code 0, which is the
    // success of a one-shot and also a server's answer to `docker stop`. For other codes it does
    // only if `heal` lets containers rest. With `heal` unwritten, `stops` has the last word.
    let matters = code == 0 || heal.lets_rest();
    if !matters || !was_stopped_on_purpose(clients, &exited, &record.stopped_by_hand)? {
        return Ok(ContainerState::Exited(code));
    }
    if heal.lets_rest() {
        notes.stopped.extend(stop);
    }
    Ok(ContainerState::Stopped(code))
}

/// Returns true if an earlier run saw this container complete. `first_seen` is set only if the
/// present run has written the entry.
fn has_completed(past: &ServiceRecord, id: &str) -> bool {
    past.completed && past.first_seen.is_none() && past.containers.contains(id)
}

/// The record's entry for an exited container.
pub(super) fn left_down(
    name: &str,
    exited: &Inspected,
    tool: Option<StopTool>,
) -> Option<LeftDown> {
    Some(LeftDown {
        compose_service: name.to_owned(),
        stopped_by: tool.map(StoredKey::Known),
        exit_code: exited.exit_code,
        since: exited.finished_at?,
    })
}

/// The tool, such as docker-volume-backup, that is expected to start a stopped container again.
/// There is one if the container has that tool's label, and somebody other than renew stopped it on
/// purpose.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn suspended_by(
    clients: &Clients<'_>,
    facts: &PassFacts,
    inspected: &Inspected,
    recorded: &Stops,
) -> Result<Option<StopTool>, Problem> {
    let Some(tool) = StopTool::of(&inspected.labels) else { return Ok(None) };
    if inspected.state != State::Exited || facts.is_own_stop(&inspected.id.0) {
        return Ok(None);
    }
    Ok(was_stopped_on_purpose(clients, inspected, recorded)?.then_some(tool))
}

/// Returns true if an exited container was stopped on purpose. The `recorded` stops and the
/// engine's events decide if they still know of the exit. Otherwise the answer is inferred from the
/// container's restart policy, exit code and labels.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn was_stopped_on_purpose(
    clients: &Clients<'_>,
    inspected: &Inspected,
    recorded: &Stops,
) -> Result<bool, Problem> {
    let looks_suspended =
        |it: &Inspected| has_code_of_stop(it) && StopTool::of(&it.labels).is_some();
    is_stop(clients, inspected, recorded, looks_suspended)
}

/// The same. An exit of which nothing else is known counts if it `looks_stopped`.
pub(super) fn is_stop(
    clients: &Clients<'_>,
    inspected: &Inspected,
    recorded: &Stops,
    looks_stopped: impl Fn(&Inspected) -> bool,
) -> Result<bool, Problem> {
    let (Some(started), Some(finished)) = (inspected.started_at, inspected.finished_at) else {
        return Ok(false);
    };
    // A failed start also ends the restart policy, and so would look like a stop below.
    if !inspected.error.is_empty() {
        return Ok(false);
    }
    if recorded.get(&inspected.id.0) == Some(&finished) {
        return Ok(true);
    }
    let (engine, now) = (clients.engine()?, clients.clock.now());
    let mut end = ending(engine, &inspected.id, started, now)?;
    if end == Ending::Signalled && (finished..finished + STOP_EVENT_DELAY).contains(&now) {
        // The stop event may be yet to come. Asked for events up to a future time, the engine
        // answers once that time has come.
        end = ending(engine, &inspected.id, started, finished + STOP_EVENT_DELAY)?;
    }
    // `oom_killed` alone is no proof, since it is also set if the kernel once killed a child
    // process.
    let lacked_memory = inspected.oom_killed && inspected.exit_code == KILLED;
    match end {
        Ending::Stopped => Ok(true),
        Ending::Signalled | Ending::ByItself => Ok(false),
        Ending::Forgotten if lacked_memory || inspected.state != State::Exited => Ok(false),
        // The restart policy would have restarted a container that ended by itself.
        Ending::Forgotten if inspected.is_due_for_restart() => Ok(true),
        // An engine that shuts down stops containers too, and nobody starts those again.
        Ending::Forgotten if looks_stopped(inspected) => is_up_since(engine, finished, now),
        Ending::Forgotten => Ok(false),
    }
}

/// Returns true if a container has the exit code of a stop. Code 0 counts only for a server, since
/// it is also the success of a one-shot.
pub(super) fn has_code_of_stop(exited: &Inspected) -> bool {
    [KILLED, TERMINATED].contains(&exited.exit_code) && !exited.oom_killed
        || exited.exit_code == 0 && is_server(exited)
}

/// Returns true if a container has a health check or ports, and so is taken to be no one-shot.
pub(super) fn is_server(seen: &Inspected) -> bool {
    seen.healthcheck.is_some() || !seen.ports.is_empty()
}
