//! The steps with which a sync and a preview both begin, up to the first plan. They change no container,
//! and store something only if the run has the lock.

use std::sync::Arc;

use super::admit::handover::PredictRun;
use super::admit::succession;
use super::applied::Applied;
use super::change::ordered;
use super::finish::summary;
use super::plan::Plan;
use super::rollback::probation;
use super::scope::RunScope;
use super::targets::{Target, consent, inherited, settled, started_by_hand};
use crate::decide::plan::{Action, Gist, ServiceKey};
use crate::problem::Problem;
use crate::reconcile::observe::Observation;
use crate::reconcile::observe::health::checks;
use crate::reconcile::report::ServiceReport;
use crate::stacks::resolve::kept_output;
use crate::state::Record;
use crate::wait::Resumable;

/// A run that has its first plan.
pub struct Opening {
    pub plan: Plan,
    pub applied: Applied,
    pub report: ServiceReport,
}

/// Brings the record up to date with what has happened since the last run, and plans from there.
pub fn open(
    scope: RunScope<'_>,
    record: &mut Record,
    predict_run: PredictRun,
) -> Resumable<Opening> {
    succession::review(scope, record, predict_run)?;
    ordered::rehearse(scope, record)?;
    let skipped_rollbacks = probation::review(scope, record)?;
    let earlier_settings = record.settings.latest.clone();
    let earlier_request = record.pending.consent.request.clone();

    let mut opening = draft(scope, record)?;
    let Plan { target, observation, actions, .. } = &opening.plan;
    let service = Arc::clone(&target.service);
    if consent::review(scope.with(&service), (target, observation), actions, record) {
        opening = draft(scope, record)?;
    }
    opening.applied =
        Applied { skipped_rollbacks, earlier_settings, earlier_request, ..opening.applied };

    let scope = scope.with(&service);
    review_checks(scope, &mut opening.plan, record)?;
    opening.plan.ask_gate(scope)?;
    Ok(opening)
}

/// Resolves, observes and plans.
fn draft(scope: RunScope<'_>, record: &mut Record) -> Resumable<Opening> {
    let mut observed_target = ObservedTarget::take(scope, record)?;
    if !scope.is_inner()
        && observed_target.hangs_on_secrets(record)
        && kept_output::discard(scope.name(), &scope.cx.resolver, scope.cx.clients)
    {
        observed_target = ObservedTarget::take(scope, record)?;
    }
    if !scope.is_inner()
        && adopt_changes_by_hand(
            scope,
            &observed_target.target,
            &observed_target.observation,
            record,
        )?
    {
        // What has waited for those versions need not wait any longer.
        observed_target = ObservedTarget::take(scope, record)?;
    }
    let ObservedTarget { target, observation, report } = observed_target;
    let service = Arc::clone(&target.service);
    let scope = scope.with(&service);
    let mut applied = Applied::new(&observation, record);
    if !scope.is_inner() {
        let inherited = inherited::actions(&target, record, &observation).into_iter();
        (applied.by_hand, applied.resumed) =
            inherited.partition(|it| it.gist == Gist::StartedByHand);
    }

    let plan = Plan::draft(scope, target, observation, record);
    Ok(Opening { plan, applied, report })
}

/// Enters what the health checks show, before any container is replaced.
fn review_checks(scope: RunScope<'_>, plan: &mut Plan, record: &mut Record) -> Result<(), Problem> {
    let Plan { observation, actions, .. } = plan;
    let is_replaced = |key: &ServiceKey| actions.iter().any(|it| it.belongs_to(key) && it.makes());
    let checks = checks::review(scope.cx.clients, record, &observation.containers, is_replaced)?;
    observation.record.pending.baseline.checks.clone_from(&checks);
    record.pending.baseline.checks = checks;
    Ok(())
}

/// A target, with what runs in its place.
struct ObservedTarget {
    target: Target,
    observation: Observation,
    report: ServiceReport,
}

impl ObservedTarget {
    fn take(scope: RunScope<'_>, record: &mut Record) -> Resumable<ObservedTarget> {
        let mut target = Target::resolve(scope, record)?;
        let service = Arc::clone(&target.service);
        let scope = scope.with(&service);
        let report = summary::begin(scope, &target, record);
        let observation = settled::observe(scope, &mut target, record)?;
        Ok(ObservedTarget { target, observation, report })
    }

    /// Returns true if output that the daemon may have kept would give containers other values than they
    /// have, or would decide about an approval.
    fn hangs_on_secrets(&self, record: &Record) -> bool {
        let ObservedTarget { target, observation, .. } = self;
        if target.service.env_check_every.is_zero() {
            return false;
        }
        let gets_other_values = |action: &Action| {
            let key = action.key();
            let had = observation.record.service(&key).map(|past| &past.env_sha256);
            let is_rotated = had != target.desired.service(&key).map(|declared| &declared.env);
            action.makes()
                && target.follows_git(&key)
                && (is_rotated || action.gist == Gist::RecreatedOutside)
        };
        observation.record.approvals != record.approvals
            || target.actions(observation).iter().any(gets_other_values)
    }
}

/// Enters an attempt for each version that somebody has started by hand. Returns true if there is one.
fn adopt_changes_by_hand(
    scope: RunScope<'_>,
    target: &Target,
    observation: &Observation,
    record: &mut Record,
) -> Result<bool, Problem> {
    let started = started_by_hand::find(scope.cx.clients, target, observation)?;
    for key in &started {
        let attempt = started_by_hand::attempt(target, observation, key, &target.unmoved(scope)?);
        let of_project = record.attempts.entry(key.project.clone()).or_default();
        of_project.extend(attempt.map(|attempt| (key.service.clone(), attempt)));
    }
    Ok(!started.is_empty())
}
