//! Judges what a change may have done while no run watched it. Changes nothing.
//!
//! Suppose that renew takes a snapshot, starts a new `web` and is killed. The next run finds the
//! change unfinished. If `web` has been crashing all along, the snapshot may still be restored
//! automatically. If it may have served users, a restore would take their writes away, so the
//! snapshot is kept for a person to decide. The evidence is what the engine remembers of starts,
//! exits and health checks.

use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};

use super::members::is_of_release;
use crate::observe::Observation;
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, Inspected, State};
use renew_core::decide::plan::Lifetime;
use renew_core::decide::served::{Checks, Life};
use renew_core::decide::waves::Condition;
use renew_core::state::Record;
use renew_stacks::stack::{Stacks, declared};

/// The longest span of writes that a restore sets aside by itself after a kill.
pub const UNATTENDED_MAX: TimeDelta = TimeDelta::minutes(15);

/// The number of health checks that the engine remembers (moby `maxLogEntries`).
const PROBES_KEPT: usize = 5;
/// The time that the engine takes to run a health check, beyond that of the check itself.
const PROBE_OVERHEAD: Duration = Duration::from_millis(300);

/// The containers that an unfinished change (an *attempt*) has made for another version than the
/// release, the last version that was verified. They may have changed data.
///
/// A container that is created but not started counts once the old one is gone: its hook may have
/// run, and the engine finishes a start although the run that asked for it was killed.
pub fn new_containers<'o>(
    record: &'o Record,
    observation: &'o Observation,
) -> impl Iterator<Item = &'o Container> {
    observation.containers.iter().filter(|container| {
        let key = container.key();
        record.attempt(&key).is_some_and(|attempt| {
            // An attempt that only recreates the released version brings nothing new.
            let is_release = record.service(&key).is_some_and(|past| {
                past.image_id == container.image_id.0
                    && past.definition_sha256 == attempt.goal.definition_sha256
            });
            let is_replaced = !observation.containers_of(&key).any(|it| is_of_release(record, it));
            // `before` has the containers from the start of the attempt. They are old, unless an
            // earlier try was interrupted (`cut_off`) and has left one that is not of the release.
            (container.state != State::Created || is_replaced)
                && (!attempt.before.contains(&container.id.0)
                    || attempt.cut_off > 0 && !is_of_release(record, container))
                && !is_release
        })
    })
}

/// Returns true if users may have written through the new version. Once the snapshot is older than
/// `UNATTENDED_MAX`, any working container of the service counts.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn has_served(
    clients: &Clients<'_>,
    stacks: &Stacks,
    record: &Record,
    observation: &Observation,
    snapshot_at: DateTime<Utc>,
) -> Result<bool, Problem> {
    let now = clients.clock.now();
    for container in new_containers(record, observation) {
        if !is_one_shot(stacks, container)
            && let Some(seen) = clients.engine()?.inspect(&container.id)?
            && life(&seen, now).is_some_and(|life| life.may_have_served())
        {
            return Ok(true);
        }
    }
    let is_recent = (snapshot_at..snapshot_at + UNATTENDED_MAX).contains(&now);
    Ok(!is_recent && observation.containers.iter().any(Container::is_working))
}

/// Returns true for a container that does a job and exits. A container that still runs counts only
/// if others wait for its completion, because a server may lack every sign of being a server.
fn is_one_shot(stacks: &Stacks, container: &Container) -> bool {
    let Some((stack, definition)) = declared(&stacks.list, &container.key()) else { return false };
    let (model, name) = (stack.model(), &container.compose_service);
    model.depends_on().values().any(|on| on.get(name) == Some(&Condition::Completed))
        || container.state == State::Exited && model.lifetime(name, definition) == Lifetime::OneShot
}

/// Sums up the starts and health checks of a container; `None` if it has never started.
fn life(seen: &Inspected, now: DateTime<Utc>) -> Option<Life> {
    let started = seen.started_at?;
    let ended = seen.finished_at.filter(|_| !seen.has_process()).unwrap_or(now);
    let [before, last_run] =
        [started - seen.created?, ended - started].map(|it| it.to_std().unwrap_or_default());
    Some(Life { before, last_run, restarts: seen.restart_count, checks: checks(seen, last_run) })
}

/// Infers from the few results that the engine keeps whether the health check has ever passed.
fn checks(seen: &Inspected, last_run: Duration) -> Checks {
    let Some(check) = &seen.healthcheck else { return Checks::Unknown };
    let longest =
        seen.probes.iter().filter_map(|probe| (probe.end - probe.start).to_std().ok()).max();
    // A run that is longer than the start period and the present series of failures may have had a
    // passed check that the engine has forgotten.
    let per_probe = check.interval + longest.unwrap_or_default() + PROBE_OVERHEAD;
    let longest_failing_run =
        check.start_period + per_probe.saturating_mul(seen.failed_probes.saturating_add(1));
    if seen.has_passed_probe {
        Checks::Passed
    } else if seen.probes.len() < PROBES_KEPT {
        Checks::AlwaysFailed
    } else if seen.failed_probes == 0
        || (check.start_period..=longest_failing_run).contains(&last_run)
    {
        // In the start period failures count only after a pass.
        Checks::FailedSinceStart
    } else {
        Checks::Unknown
    }
}
