//! Reads the exits of containers that restart, and finds those in a crash loop. Changes nothing.
//!
//! A `worker` that docker restarts after each crash is "running" in most listings. The engine
//! counts the restarts, but forgets an exit code at the next start and its events soon after. So
//! this file builds an `ExitLog` from the count and the remaining events, and the health baseline
//! (the part of the record on how containers have behaved) carries that log from one run to the
//! next.

use std::time::Duration;

use chrono::{DateTime, Utc};

use crate::observe::condition::TERMINATED;
use crate::observe::engine_outage::{SETTLING, is_up_since};
use renew_base::problem::Problem;
use renew_base::problem::foreign::engine::StatusText;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, Inspected, State, past_runs};
use renew_core::decide::verdict::exits::{Ending, ExitLog, Phase, SeenExit};
use renew_core::state::containers::health_baseline::HealthBaseline;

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
        let Some(inspected) = clients.engine()?.inspect(&container.id)? else { continue };
        let known = baseline.exits.get(&inspected.id.0);
        let mut log = exits(clients, &inspected, known.cloned())?;
        // Exits that nobody saw count as planned if the old version exited that often by design.
        log.assume(baseline.habit(&container.key()));
        if is_loop(&log, &inspected, soak, now) {
            found.push(container);
        }
        // A worker that keeps exiting by design is not worth a write of the record in each run.
        let is_as_before =
            log.has_planned_exit(soak) && known.is_some_and(|known| known.has_planned_exit(soak));
        if inspected.restart_count > 0 && !is_as_before {
            baseline.exits.insert(inspected.id.0, log);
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
pub fn is_loop(log: &ExitLog, inspected: &Inspected, soak: Duration, now: DateTime<Utc>) -> bool {
    let phase =
        match inspected.started_at.zip(inspected.finished_at).filter(|_| inspected.has_process()) {
            Some((started, ended)) => Phase::Up { uptime: now - started, delay: started - ended },
            None => Phase::Down,
        };
    log.is_loop(phase, soak, now)
}

/// Brings the exit log of a container up to date with its inspection, or begins a log. Asks the
/// engine only if the container has restarted since the log was made.
///
/// Here a *run* lasts from one start of the container to its next exit. Besides the exits, a log
/// says where it ends: `restarts` is the engine's restart count at that point, `began` is the start
/// of the first run whose exit it lacks, and `until` is a time at which that run had not ended.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn exits(
    clients: &Clients<'_>,
    inspected: &Inspected,
    known_log: Option<ExitLog>,
) -> Result<ExitLog, Problem> {
    let is_known = known_log.is_some();
    let mut log =
        known_log.unwrap_or_else(|| ExitLog::since(inspected.created.unwrap_or_default(), 0));
    if inspected.restart_count < log.restarts {
        // A start by hand has reset the engine's count, so the log counts from zero too. So does
        // `before_soak`: the restarts up to the end of the soak (the watch right after a
        // deployment), which later checks subtract so as not to blame a container for its start.
        (log.restarts, log.before_soak) = (0, 0);
    }
    let new_restarts = inspected.restart_count - log.restarts;
    // A restart by hand does not raise the count. It shows as an exit after the end of the log.
    let has_news = new_restarts > 0
        || is_known && inspected.finished_at > Some(log.until) && inspected.has_process();
    let times = inspected.started_at.zip(inspected.finished_at).filter(|_| has_news);
    let Some((last_start, last_exit)) = times else { return Ok(log) };

    // Read the runs before the last start from the engine's events, and keep those that come after
    // the end of the log. Only those that ended by themselves are exits; the others were stopped on
    // purpose.
    let mut runs =
        past_runs(clients.engine()?, &inspected.id, last_start.min(clients.clock.now()))?;
    runs.retain(|run| run.ended > log.until && run.started.is_none_or(|at| at >= log.began));
    let (stopped, self_ended): (Vec<_>, Vec<_>) = runs.into_iter().partition(|run| run.was_stopped);
    let mut described_exits = Vec::from_iter(self_ended.iter().map(|run| SeenExit {
        began: run.started,
        at: run.ended,
        ending: run.exit_code.map_or(Ending::Unseen, ending_by),
    }));
    // While a container waits for its restart, the inspection still has its exit code.
    if inspected.state == State::Restarting {
        let ending = ending_by(inspected.exit_code);
        described_exits.push(SeenExit { began: Some(last_start), at: last_exit, ending });
    }
    // The described exits are in order, oldest first. But it is the restart count that says how
    // many exits are new, and the two numbers may differ.
    //
    // With 3 described exits and 2 new restarts, the oldest exit is surplus and is skipped. After a
    // stop by hand none is skipped, since the count was reset and lacks the exits before the stop.
    let surplus =
        described_exits.len().saturating_sub(usize::try_from(new_restarts).unwrap_or(usize::MAX));
    let new_exits = &described_exits[if stopped.is_empty() { surplus } else { 0 }..];
    // With 2 described exits and 5 new restarts, the engine has forgotten 3 exits. A stopped run is
    // taken to explain one restart too. `extend` enters the forgotten exits first, at estimated
    // times that it spreads evenly from the end of the log.
    let forgotten = new_restarts.saturating_sub((new_exits.len() + stopped.len()) as u64);
    log.extend(forgotten, new_exits, last_exit);
    // A new log reaches back to the creation of the container, so its forgotten exits may be a
    // minute or a month old. Drop them again, so that guessed times cannot suggest a crash loop.
    if !is_known {
        log.keep_last(new_exits.len());
    }
    // The log now ends where the next run to be logged begins: at the last start if the container
    // is up, and no earlier than the last exit if it waits for its restart. That run may end at any
    // moment, so `until` gets the same time, and the next call picks up every exit after it.
    let began = last_start.max(last_exit);
    Ok(ExitLog { restarts: inspected.restart_count, began, until: began, ..log })
}

/// A program that TERM has ended, as by `timeout`, has not failed.
fn ending_by(exit_code: i64) -> Ending {
    if [0, TERMINATED].contains(&exit_code) { Ending::Clean } else { Ending::Failed }
}
