//! The steps with which a sync and a preview (`renew plan`) both begin, up to the first plan. They
//! change no container, and store something only if the run has the lock.
//!
//! The *record*, which is the state file of the service, may be out of date when a run begins.
//! Suppose that the last run deployed a new `web`, which has crashed since. A plan from the record
//! as it is would only restart the bad version. So `open` works in this order:
//!
//! - It first takes in whatever can change the release to plan from: a replaced stack that has to
//!   run again because its successor failed, a pending `renew rollback`, and a failure on probation
//!   (the minutes after a change in which it is still rolled back).
//! - It drafts a plan: it resolves the stacks, observes the containers and asks the planner.
//! - Some facts show only in a draft, and make that draft stale: cached secrets that are about to
//!   matter, a version that somebody has started by hand, and a commit that accepts a refused
//!   change. After each of them the work is repeated once.
//! - It notes what the health checks show while the old containers still exist, as the baseline
//!   against which the new ones are judged.
//! - It asks the quorum gate (whether enough peers are healthy for a container to stop) last, so
//!   that the peers are asked only about the final draft.

use std::sync::Arc;

use super::admit::handover::PredictRun;
use super::admit::succession;
use super::applied::Applied;
use super::change::ordered;
use super::finish::summary;
use super::plan::Plan;
use super::rollback::probation;
use super::scope::RunScope;
use super::targets::{Target, consent, inherited, settled, stale_copies, started_by_hand};
use crate::observe::Observation;
use crate::observe::health::waived_checks;
use crate::report::ServiceReport;
use renew_base::problem::Problem;
use renew_clients::wait::Resumable;
use renew_core::decide::plan::{Action, Gist, ServiceKey};
use renew_core::state::Record;
use renew_stacks::resolve::kept_output;

/// A run that has its first plan.
pub struct Opening {
    /// The actions, and the facts behind them.
    pub plan: Plan,
    /// What becomes of the actions. So far it has only what the run takes over from earlier ones.
    pub applied: Applied,
    /// The output for the user, as far as it is known.
    pub report: ServiceReport,
}

/// Brings the record up to date with what has happened since the last run, and plans from there.
pub fn open(
    scope: RunScope<'_>,
    record: &mut Record,
    predict_run: PredictRun,
) -> Resumable<Opening> {
    // Decide whether a stack that has made way for a successor has to run again.
    succession::review(scope, record, predict_run)?;
    // If `renew rollback` has ordered an earlier release, plan from that one. This is not stored
    // yet.
    ordered::rehearse(scope, record)?;
    // Set the record back if the last change has failed on probation. The result lists the failures
    // that are not rolled back, with the reasons.
    let skipped_rollbacks = probation::review(scope, record)?;
    // The steps below overwrite two things in the record, so their earlier values are saved here:
    // the `x-renew` settings of the compose files, and the refused changes that await consent.
    let earlier_settings = record.settings.latest.clone();
    let earlier_request = record.consent.request.clone();

    // A rollback starts the old containers on purpose, and may have to go forward again.
    if !scope.is_rollback() {
        stale_copies::end_consents(scope, record)?;
    }
    let mut opening = draft(scope, record)?;
    let Plan { target, observation, actions, .. } = &opening.plan;
    let service = Arc::clone(&target.service);
    // If the commit accepts a change that the draft has refused, or no longer does, draft again.
    // `with` switches to the settings of the target, which include those of its compose files.
    if consent::review(scope.with(&service), target, observation, actions, record) {
        opening = draft(scope, record)?;
    }
    opening.applied =
        Applied { skipped_rollbacks, earlier_settings, earlier_request, ..opening.applied };

    let scope = scope.with(&service);
    stale_copies::note(scope, &opening.plan.target, &opening.plan.observation, record)?;
    review_checks(scope, &mut opening.plan, record)?;
    opening.plan.ask_gate(scope)?;
    Ok(opening)
}

/// Resolves, observes and plans, without asking the gate. An inner run (a rollback, or healing
/// during a build) leaves secrets and changes by hand to the run that started it.
fn draft(scope: RunScope<'_>, record: &mut Record) -> Resumable<Opening> {
    // The *target* is the state to reach. If it was made from cached secrets that are about to
    // matter, discard the cache and make it again.
    let mut observed_target = ObservedTarget::take(scope, record)?;
    if !scope.is_inner()
        && observed_target.needs_fresh_secrets(record)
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
        // Those versions run already, so the changes that waited for them need not wait any longer.
        // The waits are part of the target, which is therefore made again.
        observed_target = ObservedTarget::take(scope, record)?;
    }
    let ObservedTarget { target, observation, report } = observed_target;
    let service = Arc::clone(&target.service);
    let scope = scope.with(&service);
    let mut applied = Applied::new(&observation, record);
    if !scope.is_inner() {
        // Unverified changes whose containers exist already are judged by this run. Some were made
        // by hand, and the others by an earlier run.
        let inherited = inherited::actions(&target, record, &observation).into_iter();
        (applied.by_hand, applied.resumed) =
            inherited.partition(|it| it.gist == Gist::StartedByHand);
    }

    let plan = Plan::draft(scope, target, observation, record);
    Ok(Opening { plan, applied, report })
}

/// Enters into the record which health checks pass and which fail, before any container is
/// replaced. A check that was failing already need not count against the new version. The
/// observation has its own copy of the record, which gets the same entries.
fn review_checks(scope: RunScope<'_>, plan: &mut Plan, record: &mut Record) -> Result<(), Problem> {
    let Plan { observation, actions, .. } = plan;
    let is_replaced = |key: &ServiceKey| actions.iter().any(|it| it.belongs_to(key) && it.makes());
    let checks =
        waived_checks::review(scope.cx.clients, record, &observation.containers, is_replaced)?;
    observation.record.health_baseline.checks.clone_from(&checks);
    record.health_baseline.checks = checks;
    Ok(())
}

/// The state to reach, the containers and images that exist, and the report begun for them.
struct ObservedTarget {
    target: Target,
    observation: Observation,
    report: ServiceReport,
}

impl ObservedTarget {
    /// Resolves the stacks of the commit, and then observes their containers and images.
    fn take(scope: RunScope<'_>, record: &mut Record) -> Resumable<ObservedTarget> {
        let mut target = Target::resolve(scope, record)?;
        let service = Arc::clone(&target.service);
        let scope = scope.with(&service);
        let mut report = summary::begin(scope, &target, record);
        let observation = settled::observe(scope, &mut target, record)?;
        report.baseline.changed_by_hand = summary::changed_by_hand(&observation);
        report.baseline.same_as_registry = summary::same_as_registry(&observation);
        Ok(ObservedTarget { target, observation, report })
    }

    /// Returns true if the run must not rely on cached secrets.
    ///
    /// With `env_check_every`, the daemon reuses the output of `env_command`, which may be out of
    /// date. That is good enough to find that nothing has changed. Fresh output is needed before
    /// new containers get other values than the present ones have, and before the state of
    /// approvals changes.
    fn needs_fresh_secrets(&self, record: &Record) -> bool {
        let ObservedTarget { target, observation, .. } = self;
        if target.service.env_check_every.is_zero() {
            return false;
        }
        // True if an action creates containers from git's version, and either the hash of the
        // variables differs from the recorded one, or somebody else has recreated the present
        // containers, whose values are therefore unknown.
        let gets_other_values = |action: &Action| {
            let key = action.key();
            let old_hash = observation.record.service(&key).map(|recorded| &recorded.env_sha256);
            let is_rotated = old_hash != target.desired.service(&key).map(|new| &new.env);
            action.makes()
                && target.follows_git(&key)
                && (is_rotated || action.gist == Gist::RecreatedOutside)
        };
        // Observing enters changes of the approvals into its own copy of the record.
        observation.record.approvals != record.approvals
            || target.actions(observation).iter().any(gets_other_values)
    }
}

/// Enters an attempt (the note of a change that is not verified yet) for each version that somebody
/// has started by hand, so that this run verifies it. Returns true if there is any.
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
