//! Polls the containers once more before a run stores its record. Changes no container.
//!
//! Verification covers only what the run has changed. This module finds the other containers that
//! fail, such as a `db` in a crash loop. It also updates the health baseline in the record: which
//! health checks have passed, and how often containers have exited. Later verdicts compare a new
//! version with that baseline.

use std::collections::BTreeSet;

use chrono::TimeDelta;

use crate::observe::health::crash_loop::{exits, has_just_started, looping};
use crate::observe::health::waived_checks;
use crate::report::ServiceReport;
use crate::run::applied::Applied;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::verify::Verdict;
use crate::verify::coverage::waived_check;
use crate::verify::failure::{lack_of_memory, restarting, unhealthy};
use renew_base::problem::foreign::engine::StatusText;
use renew_base::problem::{Cause, Problem};
use renew_clients::docker::engine::Container;
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::verdict::RESTARTS_MAX;
use renew_core::state::Record;
use renew_core::state::containers::health_baseline::HealthBaseline;

/// Adds verdicts for failing containers that this run did not touch.
///
/// A compose service that the record does not have yet gets no verdict, since a bad one would keep
/// it from being recorded as it runs. The first problem of such a compose service is returned.
pub fn find_failing(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &mut Record,
    applied: &mut Applied,
) -> Result<Option<Problem>, Problem> {
    let Plan { target, observation, .. } = plan;
    let (baseline, soak) = (&mut record.health_baseline, scope.service.verify.soak);
    let loops = looping(scope.cx.clients, &observation.containers, soak, baseline)?;
    let mut unrecorded = None;
    for container in &observation.containers {
        let key = container.key();
        // Skip what has its verdict already, and orphans.
        if applied.verdicts.contains_key(&key) || target.effective().service(&key).is_none() {
            continue;
        }
        let is_young =
            |other: &ServiceKey| observation.containers_of(other).any(Container::is_young);
        if let Some((problem, why)) = kept_failure(scope, container, &mut record.health_baseline)? {
            applied.skipped_rollbacks.insert(key.clone(), why);
            applied.verdicts.insert(key, Verdict::Bad(problem));
        } else if loops.iter().all(|it| it.id != container.id) {
            continue;
        } else if record.service(&key).is_none() {
            unrecorded.get_or_insert(crashing(scope, container));
        } else if target.dependencies_of(&key).iter().any(is_young) {
            // A dependency has been up for less than two minutes, and may not be ready yet.
            applied.verdicts.insert(key, Verdict::Starting);
        } else {
            applied.verdicts.insert(key, Verdict::Bad(crashing(scope, container)));
        }
    }
    Ok(unrecorded)
}

/// The problem of a container in a crash loop. Its exit code is known only between two starts, and
/// is left out to keep the message the same from run to run.
fn crashing(scope: RunScope<'_>, container: &Container) -> Problem {
    let mut problem = restarting(&container.compose_service, &container.name, 0);
    problem.message += lack_of_memory(scope.cx.clients, &container.id);
    problem
}

/// Returns the problem of a container that has failed its probation and was not rolled back, with
/// the reason why it stays. The container is good again once it is healthy, and has gone without a
/// crash for as long as a probation lasts.
fn kept_failure(
    scope: RunScope<'_>,
    container: &Container,
    baseline: &mut HealthBaseline,
) -> Result<Option<(Problem, String)>, Problem> {
    let id = &container.id.0;
    let Some(why) = baseline.failed.get(id).cloned() else { return Ok(None) };
    update_exits(scope, container, baseline)?;
    let length = TimeDelta::from_std(scope.service.verify.probation).unwrap_or(TimeDelta::MAX);
    let since = scope.now().checked_sub_signed(length).unwrap_or_default();
    // It still fails if it has restarted `RESTARTS_MAX` times since its soak (the watch right after
    // its start), and has crashed within the length of a probation.
    let log = baseline.exits.get(id).filter(|log| log.restarts >= log.before_soak + RESTARTS_MAX);
    if log.is_some_and(|log| log.failures_after(since) > 0) {
        return Ok(Some((crashing(scope, container), why)));
    }
    // Or if it is unhealthy, provided that its health check has ever passed.
    if StatusText::Unhealthy.is_in(&container.status)
        && baseline.checks.passed.contains(&container.key())
    {
        return Ok(Some((unhealthy(&container.compose_service, &container.name), why)));
    }
    baseline.failed.remove(id);
    Ok(None)
}

/// Updates the log of a container's exits, unless the search for crash loops has just done so.
fn update_exits(
    scope: RunScope<'_>,
    container: &Container,
    baseline: &mut HealthBaseline,
) -> Result<(), Problem> {
    let clients = scope.cx.clients;
    if !has_just_started(container)
        && let Some(seen) = clients.engine()?.inspect(&container.id)?
        && seen.restart_count > 0
    {
        let log = exits(clients, &seen, baseline.exits.get(&seen.id.0).cloned())?;
        baseline.exits.insert(seen.id.0, log);
    }
    Ok(())
}

/// Enters the checks and exits of this run's containers into the health baseline. Warns of each
/// health check that verification has ignored because it has never passed.
pub fn note(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &mut Record,
    applied: &Applied,
    report: &mut ServiceReport,
) -> Result<(), Problem> {
    let (clients, containers) = (scope.cx.clients, &plan.observation.containers);
    let verified = Vec::from_iter(
        containers.iter().filter(|it| applied.verified.contains(&it.key())).cloned(),
    );
    // Update the lists of health checks that have passed, and of those that never have.
    record.health_baseline.checks = waived_checks::review(clients, record, &verified, |_| false)?;
    let declared = plan.target.desired.services().map(|(key, _)| key);
    let services = declared.chain(record.services().map(|(key, _)| key)).collect();
    let baseline = &mut record.health_baseline;
    for container in &verified {
        update_exits(scope, container, baseline)?;
        if let Some(log) = baseline.exits.get_mut(&container.id.0) {
            // The restarts so far belong to its start, and must not count against it later.
            (log.before_soak, log.until) = (log.restarts, scope.now());
        }
        let warning =
            waived_check(clients, &applied.initial_state.checks, container)?.map(|check| {
                let message =
                    format!("{check}, so {} was verified without it", container.compose_service);
                Problem::setup(Cause::Unchecked, message, "repair the check, or take it out")
            });
        if let Some(warning) = warning.filter(|it| !report.warnings.contains(it)) {
            report.warn(warning);
        }
    }
    // Remember the stalled containers, which never came up but were too busy to be rolled back, so
    // that later runs do not roll them back either.
    for key in applied.stalled.keys() {
        baseline.stalled.extend(plan.observation.ids_of(key));
    }
    // Forget the compose services and containers that are gone.
    let existing: BTreeSet<String> = containers.iter().map(|it| it.id.0.clone()).collect();
    baseline.retain(&services, &existing);
    Ok(())
}
