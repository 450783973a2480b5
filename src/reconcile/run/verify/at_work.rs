//! The last look before a rollback: a container that is visibly at work on its data may be in the
//! middle of a migration, and is left running. Changes no container.

use std::collections::BTreeMap;
use std::time::Duration;

use chrono::{DateTime, Utc};

use super::failure::Failure;
use crate::decide::plan::ServiceKey;
use crate::docker::engine::{Container, Inspected};
use crate::problem::{Cause, Problem};
use crate::reconcile::model::hosts::calls;
use crate::reconcile::run::applied::Applied;
use crate::reconcile::run::plan::Plan;
use crate::reconcile::run::scope::RunScope;
use crate::reconcile::run::ties::{demands_rollback, holds_data};
use crate::reconcile::stack::declared;
use crate::reconcile::verify::meter::Meter;
use crate::reconcile::verify::neighbours::around;
use crate::reconcile::verify::{Verdict, look_again};
use crate::reconcile::wait::{PAUSE_MAX, Resumable};
use crate::state::Record;

/// The time for which a container that failed by its timeout is measured. A migration has pauses.
const WINDOW: Duration = Duration::from_secs(10);
/// The least such time, and that for containers which would only go back with another.
const WINDOW_MIN: Duration = Duration::from_secs(3);

/// The measurement of the containers whose work a rollback would cut off.
pub struct WorkCheck {
    /// The meters, each with the compose service that it speaks for and the name of its container.
    meters: Vec<(ServiceKey, String, Meter)>,
    /// The containers whose health check has not passed in time.
    overdue: Vec<Container>,
    /// The monotonic and the wall time at which the measurement began.
    began: (Duration, DateTime<Utc>),
    window: Duration,
}

impl WorkCheck {
    /// Begins to measure the compose services that failed by their timeout, with their databases.
    /// Also those that would go back with a `failure`, unless a health check shows them ready.
    pub fn start(
        scope: RunScope<'_>,
        plan: &Plan,
        record: &Record,
        applied: &Applied,
        failure: Option<&Failure>,
    ) -> Result<WorkCheck, Problem> {
        let clients = scope.cx.clients;
        let (mut meters, mut overdue, mut window) = (Vec::new(), Vec::new(), WINDOW_MIN);
        for (key, verdict) in &applied.verdicts {
            let is_late = matches!(verdict, Verdict::Bad(problem) if problem.cause == Cause::LocalUrl
                || [Cause::Unhealthy, Cause::NotListening].contains(&problem.cause) && !applied.verified.contains(key));
            let goes_along = failure.is_some_and(|failure| failure.companions.contains(key))
                && applied.verified.contains(key)
                && !demands_rollback(scope, key);
            // A migration may be cut off if its data is restored from a snapshot anyway.
            let is_at_risk =
                (is_late || goes_along) && !failure.is_some_and(|it| it.with_data.contains(key));
            let Some(attempt) = record.attempt(key).filter(|_| is_at_risk) else { continue };
            for container in plan.observation.containers_of(key).filter(|_| !attempt.ended) {
                let Some(seen) = clients.engine()?.inspect(&container.id)? else { continue };
                if !seen.has_process() || seen.is_healthy() && applied.verified.contains(key) {
                    continue;
                }
                let own = Some(container).filter(|own| holds_data(scope, own, &attempt.goal.files));
                let mut writers: Vec<Container> = own.into_iter().cloned().collect();
                if is_late {
                    writers.extend(databases(scope, plan, key, &seen)?);
                }
                if is_late && !writers.is_empty() {
                    window = scope.service.verify.timeout.clamp(WINDOW_MIN, WINDOW);
                    overdue.push(container.clone());
                }
                for Container { id, name, .. } in writers {
                    meters.extend(Meter::start(clients, &id)?.map(|it| (key.clone(), name, it)));
                }
            }
        }
        let began = (clients.clock.monotonic(), clients.clock.now());
        Ok(WorkCheck { meters, overdue, began, window })
    }

    /// Waits for the end of the measurement. The compose services that are at work, or have come
    /// up meanwhile, are undecided from then on.
    pub fn advance(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        applied: &mut Applied,
    ) -> Resumable<()> {
        if self.meters.is_empty() {
            return Ok(());
        }
        let clients = scope.cx.clients;
        for (.., meter) in &mut self.meters {
            meter.look(clients)?;
        }
        let elapsed = clients.clock.monotonic() - self.began.0;
        let (mut is_over, mut undecided) = (elapsed >= self.window, BTreeMap::new());
        for container in &self.overdue {
            let seen = clients.engine()?.inspect(&container.id).map_err(Problem::from)?;
            let Some(seen) = seen else { continue };
            is_over &= self.has_fresh_health(&seen, elapsed);
            if has_come_up(scope, applied, &container.key(), &seen)
                || is_over
                    && is_blamed_for_url(applied, &container.key())
                    && plan.gate(scope).answers()?
            {
                undecided.insert(container.key(), "it came up only after its timeout".to_owned());
            }
        }
        if !is_over {
            return Err(look_again(clients, PAUSE_MAX));
        }
        for (key, name, meter) in self.meters.drain(..) {
            if !undecided.contains_key(&key) && meter.finish(clients)? {
                undecided.insert(key, format!("{name} is at work, and may be migrating data"));
            }
        }
        // If the URL is silent because one container is migrating, no other is to blame for that.
        let of_url = undecided.iter().find(|(key, _)| is_blamed_for_url(applied, key));
        if let Some(why) = of_url.map(|(_, why)| why.clone()) {
            let blamed = applied.verdicts.keys().filter(|key| is_blamed_for_url(applied, key));
            undecided.extend(blamed.map(|key| (key.clone(), why.clone())));
        }
        for (key, why) in undecided {
            applied.verdicts.insert(key, Verdict::Undecided(why));
        }
        Ok(())
    }

    /// Returns true if a health check has run during the measurement, or is overdue. An older result
    /// may be from just before a migration ended.
    fn has_fresh_health(&self, seen: &Inspected, elapsed: Duration) -> bool {
        let Some(check) = seen.healthcheck.as_ref().filter(|_| seen.has_process()) else {
            return true;
        };
        seen.probes.iter().any(|probe| probe.start > self.began.1)
            || elapsed > check.interval.saturating_add(check.timeout.saturating_mul(2))
    }
}

/// Returns true if a container that was late now passes its health check, and listens.
fn has_come_up(scope: RunScope<'_>, applied: &Applied, key: &ServiceKey, seen: &Inspected) -> bool {
    let was_deaf = matches!(applied.verdicts.get(key), Some(Verdict::Bad(it)) if it.cause == Cause::NotListening);
    let is_well = seen.is_healthy() && seen.failed_probes == 0 || was_deaf && seen.health.is_none();
    let ports = applied.outset.ports_of(key);
    is_well && seen.has_process() && ports.first_missing(scope.cx.clients, seen) == Ok(None)
}

fn is_blamed_for_url(applied: &Applied, key: &ServiceKey) -> bool {
    let verdict = applied.verdicts.get(key);
    matches!(verdict, Some(Verdict::Bad(problem)) if problem.cause == Cause::LocalUrl)
}

/// The neighbours with data that a compose service depends on or names.
fn databases(
    scope: RunScope<'_>,
    plan: &Plan,
    key: &ServiceKey,
    container: &Inspected,
) -> Result<Vec<Container>, Problem> {
    let needed = plan.target.dependencies_of(key);
    let definition = declared(&plan.target.effective_stacks().list, key).map(|(_, value)| value);
    let mut found = around(scope.cx.clients, container, key)?;
    found.retain(|other| {
        (needed.contains(&other.key()) || definition.is_some_and(|own| calls(own, other)))
            && holds_data(scope, other, &BTreeMap::new())
    });
    Ok(found)
}
