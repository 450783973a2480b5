//! The second half of verifying: good containers must stay good for a while, and the service's own
//! URL must answer. Changes no container.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::applied::Applied;
use super::comparison::Comparison;
use super::plan::Plan;
use super::scope::{LockedRecord, RunScope};
use crate::decide::plan::{Action, Lifetime, ServiceKey};
use crate::docker::engine::Container;
use crate::problem::{Cause, Problem, Trouble};
use crate::reconcile::observe::condition::looping;
use crate::reconcile::observe::engine_outage::is_unreachable;
use crate::reconcile::preflight::quorum_gate::OwnUrl;
use crate::reconcile::verify::{Subject, Verdict, Verdicts, Watch, restarting};
use crate::reconcile::wait::Resumable;
use crate::state::Record;

/// The watch of a change whose containers have been verified.
pub(super) struct Soak {
    /// The compose services that are watched.
    watched: Vec<ServiceKey>,
    /// Those among them that have new containers.
    created: BTreeSet<ServiceKey>,
    watch: Watch,
    /// True if the run only heals, so that no rollback and no lease slot depend on the watch.
    yields_to_fault: bool,
    /// The monotonic time since which `health.local_url` is asked.
    asking_since: Option<Duration>,
}

impl Soak {
    /// Begins to watch the containers that were created or started.
    pub fn new(scope: RunScope<'_>, plan: &Plan, record: &Record, applied: &Applied) -> Soak {
        let mut created: BTreeSet<ServiceKey> = plan.observation.unproven.iter().cloned().collect();
        created.extend(applied.tried.iter().filter(|action| action.makes()).map(Action::key));
        let mut watched: Vec<ServiceKey> = created.iter().cloned().collect();
        // A container that had ended may end again.
        for action in &applied.tried {
            if action.starts_again() && !action.restarts() && !created.contains(&action.key()) {
                watched.push(action.key());
            }
        }
        watched.retain(|key| applied.is_good(key) && !plan.observation.is_completed(key));
        created.retain(|key| watched.contains(key));
        let subjects = watched.iter().map(|key| subject(plan, applied, key)).collect();
        let yields_to_fault = !scope.is_rollback
            && scope.service.lease.is_none()
            && watched.iter().all(|key| record.service(key).is_some())
            && Comparison::new(plan, record).changed(applied).is_empty();
        let watch = Watch::new(scope.cx.clients, subjects);
        Soak { watched, created, watch, yields_to_fault, asking_since: None }
    }

    /// Watches for `verify.soak`, then asks `health.local_url`. The silence of a URL that never
    /// answered proves nothing.
    ///
    /// # Errors
    /// Fails if renew is asked to stop, or the engine does not answer.
    pub fn advance(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        applied: &mut Applied,
    ) -> Resumable<()> {
        let Soak { watched, created, watch, yields_to_fault, asking_since } = self;
        let (clients, verify) = (scope.cx.clients, scope.service.verify);
        if asking_since.is_none() && !watched.is_empty() && !verify.soak.is_zero() {
            // Another container waits for the next run.
            let is_cut_short = *yields_to_fault && clients.fault.load(Ordering::SeqCst);
            watch.soak(clients, if is_cut_short { Duration::ZERO } else { verify.soak })?;
            let verdicts = watch.verdicts().map(|(_, verdict)| verdict);
            applied.verdicts.extend(watched.iter().cloned().zip(verdicts));
        }
        let since = *asking_since.get_or_insert(clients.clock.monotonic());
        if !created.is_empty()
            && created.iter().all(|key| applied.is_good(key))
            && let OwnUrl::Silent(message) = plan.gate(scope).own_url(since, verify.timeout)?
        {
            let resolution = "look at the logs of the service";
            let bad = Verdict::Bad(Problem::engine(Cause::LocalUrl, message, resolution));
            applied.verdicts.extend(created.iter().map(|key| (key.clone(), bad.clone())));
        }
        Ok(())
    }
}

/// Passes the `result` of applying and watching on, unless the engine went away meanwhile. A
/// failure during an outage is no evidence: the attempts are excused, and the next run verifies
/// them.
///
/// # Errors
/// Fails with the error of `result`, or else with the outage.
pub(super) fn rule_out_outage(
    scope: RunScope<'_>,
    record: &mut LockedRecord<'_>,
    applied: &mut Applied,
    result: Result<(), Problem>,
) -> Result<(), Problem> {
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

/// Adds verdicts for containers in a crash loop that this run did not touch. A compose service
/// without a record gets none, so that it is recorded as it runs; the first such problem is
/// returned.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn find_crash_loops(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    verdicts: &mut Verdicts,
) -> Result<Option<Problem>, Problem> {
    let Plan { target, observation, .. } = plan;
    let mut unrecorded = None;
    for container in looping(scope.cx.clients, &observation.containers)? {
        let key = container.key();
        if verdicts.contains_key(&key) || target.effective().service(&key).is_none() {
            continue;
        }
        // The exit code is only known between two starts. It is left out to keep the message
        // stable.
        let problem = restarting(&key.service, &container.name, 0);
        let has_just_started =
            |other: &ServiceKey| observation.containers_of(other).any(Container::is_young);
        if record.service(&key).is_none() {
            unrecorded.get_or_insert(problem);
        } else if target.dependencies_of(&key).iter().any(has_just_started) {
            verdicts.insert(key, Verdict::Starting);
        } else {
            verdicts.insert(key, Verdict::Bad(problem));
        }
    }
    Ok(unrecorded)
}

fn subject(plan: &Plan, applied: &Applied, key: &ServiceKey) -> Subject {
    let declared = plan.target.effective().service(key);
    Subject {
        name: key.service.clone(),
        lifetime: declared.map_or(Lifetime::Lasting, |declared| declared.lifetime),
        is_none: declared.is_some_and(|declared| declared.replicas == 0),
        must_end: false,
        containers: plan
            .observation
            .containers_of(key)
            .map(|container| container.id.clone())
            .collect(),
        ran_before: applied.ran_before.clone(),
    }
}
