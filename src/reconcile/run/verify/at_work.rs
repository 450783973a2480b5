//! The last check before a rollback: measures whether a container is at work on its data. Changes
//! no container.
//!
//! Suppose that the new `web` is still unhealthy at its timeout because it is migrating `db`. A
//! rollback in the middle of that could ruin the data. So renew measures the processor and disk use
//! of both for some seconds. If either is busy, that excuses `web`: it is left running, and a later
//! run judges it. If it does not come up, it counts as stalled, and a person has to decide.
//!
//! A late container without data has nothing to ruin, but may be compiling its assets, which the old
//! version would have to do again. It is spared for ten minutes at most, and only while one lasting
//! process works. Then it goes back.

use std::collections::BTreeMap;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};

use super::failure::Failure;
use super::sites::SiteCheck;
use crate::observe::health::waived_checks::{hide_waived_check, name_of};
use crate::run::applied::Applied;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::run::ties::{self, demands_rollback, holds_data};
use crate::verify::failure::misrouted;
use crate::verify::meter::Meter;
use crate::verify::neighbours::around;
use crate::verify::{Verdict, poll_again};
use renew_base::problem::{Cause, Problem, look_at_logs};
use renew_clients::connections::tracker::Doing;
use renew_clients::docker::engine::{Container, Inspected};
use renew_clients::wait::{PAUSE_MAX, Resumable};
use renew_core::decide::answers::Phase;
use renew_core::decide::needs::DECLARED;
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::snapshots::Method;
use renew_core::decide::verdict::activity::Work;
use renew_core::decide::verdict::symptom::Symptom;
use renew_core::state::Record;
use renew_stacks::stack::declared;

/// The time for which a container that failed by its timeout is measured. A migration has pauses.
const WINDOW: Duration = Duration::from_secs(10);
/// The shortest measurement. It also applies to containers that have not failed, and would only go
/// back with another.
const WINDOW_MIN: Duration = Duration::from_secs(3);
/// How long after its timeout a container may stay busy before it counts as stalled.
const PATIENCE: TimeDelta = TimeDelta::minutes(30);
/// How long after its timeout a container without data may stay busy before it goes back.
const PATIENCE_WITHOUT_DATA: TimeDelta = TimeDelta::minutes(10);

/// The reason given for not rolling a stalled change back.
const STALLED: &str = "it or its database was found at work: it may be crashing under a supervisor, or migrating data";

/// The measurement of the containers whose work a rollback would cut off.
pub struct WorkCheck {
    /// The meters, each with the compose service that it speaks for and the name of its container.
    meters: Vec<(ServiceKey, String, Meter)>,
    /// The late containers without data. After `WINDOW_MIN`, only those with lasting work are left.
    starting: Vec<(Container, Meter)>,
    /// The containers whose health check has not passed in time.
    overdue: Vec<Container>,
    /// The monotonic and the wall time at which the measurement began.
    began: (Duration, DateTime<Utc>),
    /// How long the measurement lasts at least.
    window: Duration,
    /// The sites whose silence has failed the change.
    sites: SiteCheck,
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
        sites: SiteCheck,
    ) -> Result<WorkCheck, Problem> {
        let clients = scope.cx.clients;
        let (mut meters, mut overdue, mut window) = (Vec::new(), Vec::new(), WINDOW_MIN);
        let mut starting = Vec::new();
        for (key, verdict) in &applied.verdicts {
            // Late means that it runs but was not ready in time: the URL stayed silent, or its
            // health check or port never came up. One in `verified` was ready before its soak.
            let is_late = matches!(verdict, Verdict::Bad(problem) if problem.cause == Cause::LocalUrl
                || [Cause::Unhealthy, Cause::NotListening].contains(&problem.cause) && !applied.verified.contains(key));
            // It is good itself, and would only go back with a failed one. If its `on_failure` asks
            // for a rollback explicitly, it is not spared.
            let goes_along = failure.is_some_and(|failure| failure.companions.contains(key))
                && applied.verified.contains(key)
                && !demands_rollback(scope, key);
            // A migration may be cut off if its data is restored from a snapshot anyway. But a late
            // one may be good, so that takes a written `snapshot`.
            let may_be_cut_off = failure.is_some_and(|it| it.back_with_data.contains(key))
                && (!is_late || scope.service.takes_snapshots(Method::Stopped));
            let is_at_risk = (is_late || goes_along) && !may_be_cut_off;
            // Only a change that is under way is measured: the record has an attempt for it, which
            // has not `ended` in an earlier failure.
            let Some(attempt) = record.attempt(key).filter(|_| is_at_risk) else { continue };
            for container in plan.observation.containers_of(key).filter(|_| !attempt.ended) {
                let Some(seen) = clients.engine()?.inspect(&container.id)? else { continue };
                // A container is not migrating if it is down, is ready by its health check, or has
                // only got a wrong label.
                if !seen.has_process()
                    || seen.is_healthy() && applied.verified.contains(key)
                    || applied.initial_state.ports_of(key).is_misrouted(&seen)
                {
                    continue;
                }
                // Measure the container if it has data of its own, and for a late one also the
                // databases that it uses.
                let own = Some(container).filter(|own| holds_data(scope, own, &attempt.goal.files));
                let mut writers: Vec<Container> = own.into_iter().cloned().collect();
                if is_late
                    && own.is_none()
                    && !has_outlasted(scope, plan, key, &seen, PATIENCE_WITHOUT_DATA)
                {
                    starting
                        .extend(Meter::start(clients, &seen.id)?.map(|it| (container.clone(), it)));
                }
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
        Ok(WorkCheck { meters, starting, overdue, began, window, sites })
    }

    /// Waits for the end of the measurement. The compose services that are at work, or have come up
    /// meanwhile, get the verdict `Undecided`, which keeps them from being rolled back.
    pub fn advance(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        applied: &mut Applied,
    ) -> Resumable<()> {
        let clients = scope.cx.clients;
        let elapsed = clients.clock.monotonic() - self.began.0;
        self.poll_meters(scope, elapsed)?;
        if self.meters.is_empty() && self.starting.is_empty() {
            return Ok(());
        }
        let (mut is_over, mut undecided) = (elapsed >= self.window, BTreeMap::new());
        // Look at the overdue containers again. One that has come up after all is spared, and the
        // others are still late.
        let mut late = Vec::new();
        for container in &self.overdue {
            let seen = clients.engine()?.inspect(&container.id).map_err(Problem::from)?;
            let Some(mut seen) = seen else { continue };
            // Ignore a health check that was failing before the change too.
            hide_waived_check(&applied.initial_state.checks, &container.key(), &mut seen);
            is_over &= self.has_fresh_health(&seen, elapsed);
            if has_come_up(scope, applied, &container.key(), &seen)
                || is_over
                    && is_blamed_for_url(applied, &container.key())
                    && answers_now(scope, plan, applied, &mut self.sites)?
            {
                undecided.insert(container.key(), "it came up only after its timeout".to_owned());
            } else {
                late.push((container.key(), seen));
            }
        }
        if !is_over {
            clients.show(Doing::new(Phase::Verifying, "whether the new containers are at work"));
            return Err(poll_again(clients, PAUSE_MAX));
        }
        // The measurement is over. Decide for each compose service whether its work spares it.
        for (key, (work, mut why)) in self.busiest(scope)? {
            let seen = late.iter().find(|(late, _)| *late == key).map(|(_, seen)| seen);
            let problem = seen.map(|seen| lack(scope, applied, &key, seen)).transpose()?.flatten();
            match seen.zip(problem) {
                // It stays in place, but a person is called.
                Some((seen, problem)) if is_stalled(scope, plan, &key, seen, work) => {
                    why = STALLED.to_owned();
                    applied.stalled.insert(key.clone(), problem);
                }
                // Nothing would be cut off, so the verdict stays as it is.
                _ if work == Work::Idle => continue,
                Some((_, problem)) => why = format!("{why} ({})", problem.message),
                // It has come up meanwhile, and keeps that reason.
                None if undecided.contains_key(&key) => continue,
                None => {}
            }
            undecided.insert(key, why);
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

    /// Keeps the meters up to date. A container without data is dropped as soon as no process of it has
    /// worked throughout, so that its rollback hardly waits. Otherwise it gets the whole `WINDOW`.
    fn poll_meters(&mut self, scope: RunScope<'_>, elapsed: Duration) -> Result<(), Problem> {
        let clients = scope.cx.clients;
        for (.., meter) in &mut self.meters {
            meter.poll(clients)?;
        }
        for (container, mut meter) in std::mem::take(&mut self.starting) {
            if elapsed < WINDOW_MIN {
                meter.poll(clients)?;
            } else if meter.work(clients)? != Work::Lasting {
                continue;
            } else if self.overdue.iter().all(|it| it.id != container.id) {
                self.window = WINDOW;
                self.overdue.push(container.clone());
            }
            self.starting.push((container, meter));
        }
        Ok(())
    }

    /// Ends the measurement. Returns for each compose service the highest level of work (idle,
    /// short-lived, lasting) among its meters, with a sentence on the container that does it.
    fn busiest(
        &mut self,
        scope: RunScope<'_>,
    ) -> Result<BTreeMap<ServiceKey, (Work, String)>, Problem> {
        let mut busiest: BTreeMap<ServiceKey, (Work, String)> = BTreeMap::new();
        for (key, name, mut meter) in self.meters.drain(..) {
            let work = meter.work(scope.cx.clients)?;
            if busiest.get(&key).is_none_or(|(most, _)| work > *most) {
                busiest
                    .insert(key, (work, format!("{name} is at work, and may be migrating data")));
            }
        }
        for (container, _) in self.starting.drain(..) {
            if busiest.get(&container.key()).is_none_or(|(most, _)| *most == Work::Idle) {
                let why = format!("{} is at work, and may still be starting", container.name);
                busiest.insert(container.key(), (Work::Lasting, why));
            }
        }
        Ok(busiest)
    }

    /// Returns true if a health check has run during the measurement, or is overdue, or if there is
    /// none to wait for. An older result may be from just before a migration ended.
    fn has_fresh_health(&self, seen: &Inspected, elapsed: Duration) -> bool {
        let Some(check) = seen.healthcheck.as_ref().filter(|_| seen.has_process()) else {
            return true;
        };
        seen.probes.iter().any(|probe| probe.start > self.began.1)
            || elapsed > check.interval.saturating_add(check.timeout.saturating_mul(2))
    }
}

/// Returns a problem that names the port, health check or URL which a late container still lacks.
/// The problem in its verdict advises a longer timeout, which is no help for a container that is
/// left running anyway.
fn lack(
    scope: RunScope<'_>,
    applied: &Applied,
    key: &ServiceKey,
    seen: &Inspected,
) -> Result<Option<Problem>, Problem> {
    let Some(Verdict::Bad(verdict)) = applied.verdicts.get(key) else { return Ok(None) };
    let ports = applied.initial_state.ports_of(key);
    let port = ports.first_missing(scope.cx.clients, seen)?;
    let name = &key.service;
    let message = match (&verdict.cause, port, &seen.healthcheck) {
        (Cause::NotListening, Some(port), _) if ports.is_rerouted(seen, port) => {
            misrouted(name, port)
        }
        (Cause::NotListening, Some(port), _) => {
            format!("{name} does not listen on port {port} as it did before")
        }
        (Cause::Unhealthy, _, Some(check)) => {
            format!("{name} {}: {}", Symptom::FailsItsCheck, name_of(check))
        }
        _ => verdict.message.clone(),
    };
    let resolution = look_at_logs(&seen.name);
    Ok(Some(Problem::engine(verdict.cause.clone(), message, resolution)))
}

/// Returns true if a late container counts as stalled, so that a person has to look at it. That is
/// so if only short-lived processes do its `work`, as under a supervisor that restarts a crashing
/// program, or if the work has gone on for `PATIENCE` beyond the timeout.
///
/// A container stays stalled. Once a person has been called, a pause in the work neither takes the
/// alarm back nor causes a rollback.
fn is_stalled(
    scope: RunScope<'_>,
    plan: &Plan,
    key: &ServiceKey,
    seen: &Inspected,
    work: Work,
) -> bool {
    work == Work::ShortLived
        || work == Work::Lasting && has_outlasted(scope, plan, key, seen, PATIENCE)
        || plan.observation.record.health_baseline.stalled.contains(&seen.id.0)
}

/// Returns true if the change of a container has begun longer ago than its timeout and `patience`.
fn has_outlasted(
    scope: RunScope<'_>,
    plan: &Plan,
    key: &ServiceKey,
    seen: &Inspected,
    patience: TimeDelta,
) -> bool {
    let began = plan.observation.record.attempt(key).and_then(|it| it.began);
    let changed_at = began.into_iter().chain(seen.created).min();
    changed_at.is_some_and(|at| at + patience + scope.service.verify.timeout <= scope.now())
}

/// Returns true if a container that was late now passes its health check, and listens.
fn has_come_up(scope: RunScope<'_>, applied: &Applied, key: &ServiceKey, seen: &Inspected) -> bool {
    let lacked_port = matches!(applied.verdicts.get(key), Some(Verdict::Bad(it)) if it.cause == Cause::NotListening);
    // Without a health check, only a missing port can have come right.
    let is_well =
        seen.is_healthy() && seen.failed_probes == 0 || lacked_port && seen.health.is_none();
    let ports = applied.initial_state.ports_of(key);
    is_well && seen.has_process() && ports.first_missing(scope.cx.clients, seen) == Ok(None)
}

/// Returns true if the `sites` that have failed the change answer now, or else `health.local_url`.
fn answers_now(
    scope: RunScope<'_>,
    plan: &Plan,
    applied: &mut Applied,
    sites: &mut SiteCheck,
) -> Result<bool, Problem> {
    match sites.answer_after_all(scope, plan, applied)? {
        Some(answers) => Ok(answers),
        None => plan.gate(scope).answers(),
    }
}

fn is_blamed_for_url(applied: &Applied, key: &ServiceKey) -> bool {
    let verdict = applied.verdicts.get(key);
    matches!(verdict, Some(Verdict::Bad(problem)) if problem.cause == Cause::LocalUrl)
}

/// Returns the containers with data that a compose service depends on or names in its definition. A
/// migration that it runs may show as their work and not as its own.
fn databases(
    scope: RunScope<'_>,
    plan: &Plan,
    key: &ServiceKey,
    container: &Inspected,
) -> Result<Vec<Container>, Problem> {
    let needed = plan.target.graph().dependencies_of(key, DECLARED);
    let definition = declared(&plan.target.effective_stacks().list, key).map(|(_, value)| value);
    let others = around(&scope.cx.clients.engine()?.lasting_containers()?, container, key);
    ties::databases(scope, definition.unwrap_or_default(), &needed, others)
}
