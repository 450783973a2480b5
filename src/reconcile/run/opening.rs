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
use super::targets::{Target, settled, started_by_hand};
use crate::problem::Problem;
use crate::reconcile::observe::Observation;
use crate::reconcile::report::ServiceReport;
use crate::reconcile::wait::Resumable;
use crate::state::Record;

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
    let withheld = probation::review(scope, record)?;

    let mut target = Target::resolve(scope, record)?;
    let service = Arc::clone(&target.service);
    let scope = scope.with(&service);
    let report = summary::begin(scope, &target, record);

    let mut observation = settled::observe(scope, &mut target, record)?;
    if !scope.is_inner() && adopt_changes_by_hand(scope, &target, &observation, record)? {
        // What has waited for those versions need not wait any longer.
        target = Target::resolve(scope, record)?;
        observation = settled::observe(scope, &mut target, record)?;
    }
    let mut applied = Applied { withheld, ..Applied::new(&observation, record) };
    if !scope.is_inner() {
        applied.by_hand = started_by_hand::actions(record, &observation);
    }

    let mut plan = Plan::draft(scope, target, observation, record);
    plan.ask_gate(scope)?;
    Ok(Opening { plan, applied, report })
}

/// Enters an attempt for each waiting version that somebody has started. Returns true if there is one.
fn adopt_changes_by_hand(
    scope: RunScope<'_>,
    target: &Target,
    observation: &Observation,
    record: &mut Record,
) -> Result<bool, Problem> {
    let started = started_by_hand::find(target, observation);
    for key in started.iter().map(|change| &change.key) {
        let attempt = started_by_hand::attempt(target, observation, key, &target.unmoved(scope)?);
        let of_project = record.attempts.entry(key.project.clone()).or_default();
        of_project.extend(attempt.map(|attempt| (key.service.clone(), attempt)));
    }
    Ok(!started.is_empty())
}
