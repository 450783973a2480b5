//! Reads the exits of containers that restart, and finds those in a crash loop. Changes nothing.
//!
//! A `worker` that docker restarts after each crash is "running" in most listings. The engine
//! counts the restarts, but forgets an exit code at the next start and its events soon after. So
//! this file builds an `ExitLog` from the count and the remaining events, and the health baseline
//! (the part of the record on how containers have behaved) carries that log from one run to the
//! next.

use std::time::Duration;

use chrono::{DateTime, Utc};

use crate::clients::Clients;
use crate::decide::verdict::exits::{Ending, ExitLog, Phase, SeenExit};
use crate::docker::engine::{Container, Inspected, State, past_runs};
use crate::problem::Problem;
use crate::problem::foreign::engine::StatusText;
use crate::reconcile::observe::condition::TERMINATED;
use crate::reconcile::observe::engine_outage::{SETTLING, is_up_since};
use crate::state::containers::health_baseline::HealthBaseline;

/// The default of `verify.soak`, for a container that may belong to any service or to none.
pub const USUAL_SOAK: Duration = Duration::from_secs(10);

/// The containers in a crash loop. Inspects only those that the list shows as just started, and
/// notes their exits in the `baseline`.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn looping<'c>(
    clients: &Clients<'_>,
    containers: &'c [Container],
    soak: Duration,
    baseline: &mut HealthBaseline,
) -> Result<Vec<&'c Container>, Problem> {
    let (mut found, now) = (Vec::new(), clients.clock.now());
    for container in containers.iter().filter(|c| has_just_started(c)) {
        let Some(seen) = clients.engine()?.inspect(&container.id)? else { continue };
        let known = baseline.exits.get(&seen.id.0);
        let mut log = exits(clients, &seen, known.cloned())?;
        // Exits that nobody saw count as planned if the old version exited that often by design.
        log.assume(baseline.habit(&container.key()));
        if is_loop(&log, &seen, soak, now) {
            found.push(container);
        }
        // `rests` means that the last exit was planned. A worker that keeps exiting by design is
        // not worth a write of the record in each run.
        let is_as_before = log.rests(soak) && known.is_some_and(|known| known.rests(soak));
        if seen.restart_count > 0 && !is_as_before {
            baseline.exits.insert(seen.id.0, log);
        }
    }
    // After a start of the engine, containers may restart until their dependencies are up.
    if !found.is_empty() && !is_up_since(clients.engine()?, now - SETTLING, now)? {
        found.clear();
    }
    Ok(found)
}

/// Returns true if the list shows a container as restarting, or as up for less than a minute.
pub fn has_just_started(container: &Container) -> bool {
    match container.state {
        State::Restarting => true,
        // docker/go-units `HumanDuration`: "Less than a second" up to "59 seconds".
        State::Running => StatusText::UpUnderOneMinute.is_in(&container.status),
        _ => false,
    }
}

/// Returns true if the container with this `log` is in a crash loop.
pub fn is_loop(log: &ExitLog, seen: &Inspected, soak: Duration, now: DateTime<Utc>) -> bool {
    let phase = match seen.started_at.zip(seen.finished_at).filter(|_| seen.has_process()) {
        Some((started, ended)) => Phase::Up { uptime: now - started, delay: started - ended },
        None => Phase::Down,
    };
    log.is_loop(phase, soak, now)
}

/// Brings the `known` exit log of a container up to date. Without such a log, the exits that the
/// engine has forgotten may be of any age, and are left out. Asks the engine only if the container
/// has restarted since the log was made. Here a *run* lasts from one start to the next exit.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn exits(
    clients: &Clients<'_>,
    seen: &Inspected,
    known: Option<ExitLog>,
) -> Result<ExitLog, Problem> {
    let is_known = known.is_some();
    let mut log = known.unwrap_or_else(|| ExitLog::since(seen.created.unwrap_or_default(), 0));
    if seen.restart_count < log.restarts {
        // A start by hand has reset the count.
        (log.restarts, log.before_soak) = (0, 0);
    }
    let new_restarts = seen.restart_count - log.restarts;
    // A restart by hand does not raise the count. It shows as an exit after the end of the log.
    let has_news =
        new_restarts > 0 || is_known && seen.finished_at > Some(log.until) && seen.has_process();
    let times = seen.started_at.zip(seen.finished_at).filter(|_| has_news);
    let Some((started, ended)) = times else { return Ok(log) };

    // Read the runs that the log lacks from the engine's events. Only those that ended by
    // themselves are exits; the others were stopped on purpose.
    let mut runs = past_runs(clients.engine()?, &seen.id, started.min(clients.clock.now()))?;
    runs.retain(|run| run.ended > log.until && run.started.is_none_or(|at| at >= log.began));
    let (stopped, self_ended): (Vec<_>, Vec<_>) = runs.into_iter().partition(|run| run.was_stopped);
    let mut remembered = Vec::from_iter(self_ended.iter().map(|run| SeenExit {
        began: run.started,
        at: run.ended,
        ending: run.exit_code.map_or(Ending::Unseen, ending_by),
    }));
    // While a container waits for its restart, the inspection still has its exit code.
    if seen.state == State::Restarting {
        let ending = ending_by(seen.exit_code);
        remembered.push(SeenExit { began: Some(started), at: ended, ending });
    }
    // The restart count decides how many exits are new. The events supply the details of the latest
    // ones, and the rest are entered as `lost`.
    let older =
        remembered.len().saturating_sub(usize::try_from(new_restarts).unwrap_or(usize::MAX));
    // After a stop by hand all remembered exits are kept, since the count lacks those before it.
    let remembered = &remembered[if stopped.is_empty() { older } else { 0 }..];
    let lost = new_restarts.saturating_sub((remembered.len() + stopped.len()) as u64);
    log.extend(lost, remembered, ended);
    if !is_known {
        log.keep_last(remembered.len());
    }
    let began = started.max(ended);
    Ok(ExitLog { restarts: seen.restart_count, began, until: began, ..log })
}

/// A program that TERM has ended, as by `timeout`, has not failed.
fn ending_by(exit_code: i64) -> Ending {
    if [0, TERMINATED].contains(&exit_code) { Ending::Clean } else { Ending::Failed }
}
