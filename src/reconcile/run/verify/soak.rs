//! The soak: the containers that a run has created or started must stay up for `verify.soak`.
//!
//! A new `web` may look good at first and crash five seconds later. So once all containers of the
//! change have their first verdict, the good ones are watched together, and a failure replaces that
//! verdict. This module also discards failures that an outage of the engine has caused.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::failure;
use crate::apply::restart::watching;
use crate::observe::engine_outage::is_unreachable;
use crate::run::applied::Applied;
use crate::run::comparison::Comparison;
use crate::run::plan::Plan;
use crate::run::scope::{LockedRecord, RunScope};
use crate::verify::subject::{Subject, Watched};
use crate::verify::{Verdict, Watch};
use renew_base::problem::{Cause, Problem, Trouble};
use renew_clients::wait::{Halt, Resumable};
use renew_core::decide::plan::{Action, Lifetime, ServiceKey};
use renew_core::state::Record;
use renew_stacks::model::storage::data::written_by;

/// The watch of a change whose containers have been verified.
pub struct Soak {
    /// A second poll of the containers that crashed when they were first verified. A container that
    /// was started after them may have brought what they need.
    second_poll: Watch,
    /// The watch of the good containers, once it has begun.
    watch: Option<Watch>,
    /// Their watch while a site keeps the run waiting.
    later_watch: Option<Watch>,
    /// True if the run only repairs containers, so that no rollback and no lease slot depend on the
    /// watch. The soak then ends early when another container dies.
    yields_to_fault: bool,
}

impl Soak {
    /// Prepares to watch the containers that were created or started.
    pub fn new(scope: RunScope<'_>, plan: &Plan, record: &Record, applied: &Applied) -> Soak {
        // Choose who gets a second chance. If the new `web` has crashed for lack of `db`, and `db`
        // was created later and is good, `web` may have recovered by now.
        let mut crashed = Vec::new();
        for (key, problem) in applied.failed() {
            let first_created =
                plan.observation.containers_of(&key).filter_map(|c| c.created).min();
            let has_later_neighbour = plan.observation.containers.iter().any(|other| {
                other.created > first_created
                    && !other.belongs_to(&key)
                    && applied.is_good(&other.key())
            });
            let is_unverified_change = plan.observation.unverified.contains(&key);
            if problem.cause == Cause::Restarting && has_later_neighbour && is_unverified_change {
                let subject = subject(scope, plan, applied, &key);
                let is_one_shot = subject.lifetime == Lifetime::OneShot;
                // As `EarlierRun`, it does not get its whole timeout once more.
                crashed.extend(
                    (!is_one_shot).then_some(Subject { origin: Watched::EarlierRun, ..subject }),
                );
            }
        }
        let yields_to_fault = !scope.is_rollback()
            && scope.service.lease.is_none()
            && started(plan, applied).iter().all(|key| record.service(key).is_some())
            && Comparison::new(plan, record).changed(applied).is_empty();
        let second_poll = Watch::new(scope.cx.clients, crashed);
        Soak { second_poll, watch: None, later_watch: None, yields_to_fault }
    }

    /// Watches until a whole `verify.soak` has passed without a restart.
    pub fn advance(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        record: &Record,
        applied: &mut Applied,
    ) -> Resumable<()> {
        let (clients, time) = (scope.cx.clients, scope.service.verify.soak);
        // Before the soak begins: finish the second poll, and note who is good at this point.
        if self.watch.is_none() {
            watching(clients, &mut self.second_poll, |watch| watch.verify(clients))?;
            applied.verdicts.extend(self.second_poll.verdicts());
            let good = applied.verdicts.keys().filter(|key| applied.is_good(key));
            applied.verified = good.cloned().collect();
            if all_go_back(scope, plan, record, applied)? {
                return Ok(());
            }
        }
        // Begin the soak, or continue it after a wait. With a soak of zero nothing is watched.
        let watch = self.watch.get_or_insert_with(|| {
            let watched = started(plan, applied).into_iter().filter(|_| !time.is_zero());
            Watch::new(clients, watched.map(|key| subject(scope, plan, applied, &key)).collect())
        });
        match watching(clients, watch, |watch| watch.soak(clients, time)) {
            // Another container has just died, and its healing must not wait for this soak.
            Err(Halt::Wait(_)) if self.yields_to_fault && clients.fault.load(Ordering::SeqCst) => {}
            result => result?,
        }
        applied.verdicts.extend(watch.verdicts());
        Ok(())
    }

    /// Polls the containers once more after the soak. Returns true if one is no longer good.
    ///
    /// A version that answers 503 while it starts may crash later. Its probation cannot begin while
    /// the run waits for its site, so the run has to notice that itself.
    pub fn fails_later(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        applied: &mut Applied,
    ) -> Resumable<bool> {
        let clients = scope.cx.clients;
        let watch = self.later_watch.get_or_insert_with(|| {
            let watched = started(plan, applied).into_iter();
            Watch::new(clients, watched.map(|key| subject(scope, plan, applied, &key)).collect())
        });
        match watching(clients, watch, |watch| watch.soak(clients, Duration::ZERO)) {
            Err(Halt::Wait(_)) => return Ok(false),
            result => result?,
        }
        applied.verdicts.extend(watch.verdicts());
        Ok(watch.verdicts().any(|(_, verdict)| verdict != Verdict::Good))
    }
}

/// Returns true if the soak can be skipped, because all that it would watch is rolled back anyway
/// with a failed compose service, which is down in the meantime.
///
/// A container with data must be healthy or idle first. Otherwise `at_work` would take the work of
/// its start for a migration.
fn all_go_back(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    applied: &Applied,
) -> Result<bool, Problem> {
    let watched = started(plan, applied);
    if watched.is_empty() || applied.failed().is_empty() {
        return Ok(false);
    }
    let clients = scope.cx.clients;
    for container in watched.iter().flat_map(|key| plan.observation.containers_of(key)) {
        if !written_by(container).is_empty()
            && !scope.cx.facts.was_idle(&container.id)
            && !clients.engine()?.inspect(&container.id)?.is_some_and(|seen| seen.is_healthy())
        {
            return Ok(false);
        }
    }
    let failure = failure::find(scope, plan, record, applied)?.failure;
    Ok(failure.is_some_and(|failure| watched.is_subset(&failure.companions)))
}

/// The good compose services whose containers were created or started, and still run.
fn started(plan: &Plan, applied: &Applied) -> BTreeSet<ServiceKey> {
    // A container that was only started again is watched too, since it may crash as before. One
    // that only `restarts` to rejoin the namespaces of another is not.
    let started =
        applied.tried.iter().filter(|it| it.makes() || it.starts_again() && !it.restarts());
    // The changes that no run has verified yet count too, such as those of a killed run.
    let started = started.filter(|it| !it.schedules());
    let all = started.map(Action::key).chain(plan.observation.unverified.iter().cloned());
    all.filter(|key| applied.is_good(key) && !plan.observation.is_completed(key)).collect()
}

/// Passes the `result` of applying and watching on, unless the engine went away meanwhile. A
/// failure during an outage is no evidence against a change. The attempts, the record's entries for
/// the begun changes, are then marked as excused: the outage does not count as an interruption, and
/// the next run verifies them.
///
/// # Errors
/// Fails with the error of `result`, or else with the outage.
pub fn rule_out_outage(
    scope: RunScope<'_>,
    record: &mut LockedRecord<'_>,
    applied: &mut Applied,
    result: Result<(), Problem>,
) -> Result<(), Problem> {
    // Without this watch, the run has applied nothing that an outage could have spoilt.
    let Some(outage_watch) = applied.outage_watch.take() else { return result };
    let outage = match &result {
        Ok(()) if applied.failed().is_empty() => None,
        Err(problem) if problem.trouble == Trouble::Interrupted => None,
        // Asking a silent engine once more would only take longer.
        Err(problem) if is_unreachable(problem) => Some(problem.clone()),
        Ok(()) | Err(_) => outage_watch.outage(scope.cx.clients),
    };
    let Some(outage) = outage else { return result };
    for attempt in record.attempts.values_mut().flat_map(BTreeMap::values_mut) {
        attempt.excused |= !attempt.ended;
    }
    if let Err(problem) = record.store() {
        log::warn!("{}: {problem}", scope.name());
    }
    result.and(Err(outage))
}

/// Describes a compose service for the watch: its containers, its time limits, and the ports on
/// which it has to listen.
fn subject(scope: RunScope<'_>, plan: &Plan, applied: &Applied, key: &ServiceKey) -> Subject {
    let declared = plan.target.effective().service(key);
    let timeout = scope.service.verify.timeout;
    Subject {
        setting: applied.initial_state.setting(key, timeout, &scope.cx.state, &scope.cx.facts),
        origin: if applied.action(key).is_some() { Watched::ThisRun } else { Watched::EarlierRun },
        timeout,
        soak: scope.service.verify.soak,
        lifetime: declared.map_or(Lifetime::Lasting, |declared| declared.lifetime),
        has_zero_replicas: declared.is_some_and(|declared| declared.replicas == 0),
        is_awaited: false,
        ports: applied.initial_state.ports_of(key),
        alone_since: None,
        containers: plan
            .observation
            .containers_of(key)
            .map(|container| container.id.clone())
            .collect(),
        ran_before: applied.ran_before.clone(),
    }
}
