//! The lease of a run: takes a slot before a container stops, and gives it back once the change is
//! good. A slot that is kept after a failure stops the other hosts. Changes no container.

use std::collections::BTreeSet;

use super::applied::Applied;
use super::comparison::Comparison;
use super::plan::Plan;
use super::scope::{LockedRecord, RunScope};
use super::waits;
use crate::decide::plan::{Action, Reason, ServiceKey, Step, Wait};
use crate::lease::{Slot, TURN_MAX};
use crate::problem::{Cause, Problem, Trouble};
use crate::reconcile::preflight::quorum_gate::stops;
use crate::reconcile::report::ServiceReport;
use crate::reconcile::source::target::short;
use crate::reconcile::verify::Verdict;
use crate::state::leases::{self, Journal};
use crate::state::{History, Record};

/// The state of the changes that were made under a slot.
enum Progress {
    /// They are verified, or no longer wanted.
    Done,
    /// One is unfinished or unverified.
    Open,
    /// The change of this compose service failed, and its target is still the same.
    Failed(ServiceKey),
}

/// Takes the slot if the plan needs it. If it is refused, cuts the plan down to healing the current
/// release, and notes the refusal in `applied`.
///
/// # Errors
/// Fails if renew is asked to stop, or the engine does not answer.
pub(super) fn take(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &LockedRecord<'_>,
    applied: &mut Applied,
    report: &mut ServiceReport,
) -> Result<(), Problem> {
    if scope.service.lease.is_none() || scope.is_rollback {
        return Ok(());
    }
    let mut acting = plan.remaining(&applied.tried);
    acting.retain(|action| action.step != Step::Nothing && plan.image_problem(action).is_none());
    if !acting.iter().any(|action| needs_slot(plan, record, action)) {
        return Ok(());
    }
    let Err(mut refusal) = slot(scope).take() else { return Ok(()) };
    // A plan that is stuck anyway needs somebody, whoever has the slot.
    let is_stuck = plan.actions.iter().any(|action| action.reason.needs_operator());
    if refusal.trouble == Trouble::Pending && (is_stuck || has_lasted(scope, &refusal)) {
        refusal.trouble = Trouble::Refused;
    }
    if refusal.cause != Cause::LeaseTaken && plan.gate(scope).is_down(&acting, &plan.observation)? {
        report.notes.push(format!("down here, so changed without a slot: {}", refusal.message));
    } else if only_heal(scope, plan, record, &applied.tried, &refusal)? {
        applied.lease_refusal = Some(refusal);
    }
    Ok(())
}

/// Returns true if this very refusal has been the answer for a whole turn. A FleetLock server does
/// not say since when its slots are taken.
fn has_lasted(scope: RunScope<'_>, refusal: &Problem) -> bool {
    let history = History::read_status(&scope.cx.state, scope.name()).unwrap_or_default();
    history.last.is_some_and(|last| {
        let was_reported = last.error.is_some_and(|error| error.message == refusal.message);
        let has_waited = last.waits.iter().any(|wait| wait.detail.contains(&refusal.message));
        was_reported || has_waited && scope.cx.clients.clock.now() - last.since >= TURN_MAX
    })
}

/// Notes the `actions` whose results decide if the slot is given back. Call it just before they are
/// applied, so that an action which was blocked or objected to cannot keep the slot.
///
/// # Errors
/// Fails if the journal cannot be read or written.
pub(super) fn cover(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    actions: &[Action],
) -> Result<(), Problem> {
    if scope.service.lease.is_none() || scope.is_rollback {
        return Ok(());
    }
    let mut changes = BTreeSet::new();
    for action in actions.iter().filter(|action| concerns_fleet(plan, record, action)) {
        // Healing under a quarantine must not bring back a brake that an operator has lifted.
        if !has_failed(plan, action) || begins_undo(plan, record, action) {
            changes.insert(journal_key(&action.key()));
        }
    }
    if changes.is_empty() { Ok(()) } else { slot(scope).cover(changes) }
}

/// Gives the slot back, unless a change made under it is open or has failed. Also finds the slot of
/// a run that was killed. Asks no server if the journal is empty.
pub(super) fn settle(
    scope: RunScope<'_>,
    plan: &Plan,
    applied: &Applied,
    report: &mut ServiceReport,
) {
    // The server has just been asked, and the next run asks it again.
    if applied.lease_refusal.is_some() {
        return;
    }
    if let Err(problem) = try_settle(scope, plan, applied) {
        report.notes.push(format!("the lease slot may still be held: {problem}"));
    }
}

fn try_settle(scope: RunScope<'_>, plan: &Plan, applied: &Applied) -> Result<(), Problem> {
    let journal = leases::load(&scope.cx.state, scope.name())?;
    if journal.is_empty() {
        return Ok(());
    }
    if scope.service.lease.is_none() {
        return slot(scope).release();
    }
    // The stored record has the results of this run and of its rollback.
    let record = scope.cx.state.record(scope.name())?;
    match progress(scope, plan, &record, applied, &journal) {
        Progress::Done => slot(scope).release(),
        Progress::Failed(key) if journal.kept.is_none() || is_new_try(plan, applied, &key) => {
            let commit = short(&scope.cx.target.id);
            let why = format!("the change of {} failed at commit {commit}", key.service);
            slot(scope).keep(&why, Some(journal_key(&key)))
        }
        Progress::Failed(_) | Progress::Open => Ok(()),
    }
}

/// Returns true unless an action only starts a container of the current release.
pub(super) fn concerns_fleet(plan: &Plan, record: &Record, action: &Action) -> bool {
    needs_slot(plan, record, action) || Comparison::new(plan, record).is_change(action)
}

/// Returns true if an action stops a container, or changes the version of a compose service that is
/// down: a new version may have failed on another host, and one that failed here must stop there.
fn needs_slot(plan: &Plan, record: &Record, action: &Action) -> bool {
    let key = action.key();
    stops(action, &plan.observation)
        || begins_undo(plan, record, action)
        || action.makes()
            && record.service(&key).is_some()
            && !plan.is_running(&key)
            && Comparison::new(plan, record).is_change(action)
}

/// Returns true for the first try to roll back a change that failed after its run, in probation.
fn begins_undo(plan: &Plan, record: &Record, action: &Action) -> bool {
    plan.undoes(action) && record.attempt(&action.key()).is_none()
}

/// Returns true if the compose service of an action stays on the current release after a failure.
fn has_failed(plan: &Plan, action: &Action) -> bool {
    plan.target.waits().get(&action.key()).is_some_and(Wait::follows_failure)
}

/// Plans again as if a window were closed, and refuses what would still stop a working container.
/// Returns true if anything was left out.
pub(super) fn only_heal(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &Record,
    tried: &[Action],
    refusal: &Problem,
) -> Result<bool, Problem> {
    let comparison = Comparison::new(plan, record);
    let mut left_out = plan.remaining(tried).iter().any(|action| comparison.is_change(action));
    plan.target.defer(scope, record, "this host gets a lease slot")?;
    plan.observe_again(scope, record)?;
    let mut actions = plan.decide(scope)?;
    let is_down = plan.gate(scope).is_down(&actions, &plan.observation)?;
    // Undoing a failed change never waits, and takes its dependents along.
    let undoes = actions.iter().any(|action| plan.undoes(action));
    for action in &mut actions {
        let key = action.key();
        let wanted = plan.actions.iter().find(|a| a.belongs_to(&key) && a.step != Step::Nothing);
        let was_deferred = wanted.is_some() && action.reason == Reason::Deferred;
        if let Some(done) = tried.iter().find(|done| done.belongs_to(&key)) {
            action.clone_from(done);
        } else if was_deferred || !is_down && !undoes && stops(action, &plan.observation) {
            let wanted = wanted.unwrap_or(action).wanted();
            action.detail = format!("{}: {}; {wanted}", refusal.cause, refusal.message);
            (action.step, action.reason, action.pull) = (Step::Nothing, Reason::Refused, false);
            left_out = true;
        }
    }
    plan.actions = actions;
    Ok(left_out)
}

/// Judges the compose services that were changed under the slot; all of them if that is unknown.
fn progress(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    applied: &Applied,
    journal: &Journal,
) -> Progress {
    let Plan { target, observation, .. } = plan;
    let images = Some(&observation.observed.images);
    let waits = waits::from_record(scope, record, &target.stacks, &target.desired, images);
    let failed = waits::of_failed(scope, record, &target.stacks, &target.desired, images);
    let mut keys: BTreeSet<ServiceKey> = plan.actions.iter().map(Action::key).collect();
    keys.retain(|key| journal.is_damaged || journal.changes.contains(&journal_key(key)));
    let mut progress = Progress::Done;
    for key in keys {
        let (verdict, wait) = (applied.verdicts.get(&key), waits.get(&key));
        if matches!(verdict, Some(Verdict::Bad(_)))
            || matches!(wait, Some(Wait::Quarantine(_) | Wait::Retry(_)))
        {
            return Progress::Failed(key);
        }
        // Whatever keeps the target from being tried hides its failure, and mends nothing.
        let hides_failure = record.hold.is_some()
            || applied.blocked.contains_key(&key)
            || is_put_off(plan, &key) && failed.contains_key(&key)
            || target.stacks.fallen_back.is_some();
        if journal.kept.is_some() && hides_failure
            || wait.is_some_and(Wait::follows_failure)
            || record.attempt(&key).is_some()
            || !applied.is_good(&key) && is_unwell(plan, record, &key)
        {
            progress = Progress::Open;
        }
    }
    progress
}

/// Returns true if a window or the gate holds the change of a compose service back.
fn is_put_off(plan: &Plan, key: &ServiceKey) -> bool {
    let mut own = plan.actions.iter().filter(|action| action.belongs_to(key));
    own.any(|action| matches!(action.reason, Reason::Deferred | Reason::Refused))
}

/// Returns true if a compose service is not healthy, or neither runs nor has done its work.
fn is_unwell(plan: &Plan, record: &Record, key: &ServiceKey) -> bool {
    let should_run = plan.target.effective().service(key).is_some_and(|it| it.replicas > 0)
        && !plan.observation.is_completed(key)
        && !record.service(key).is_some_and(|recorded| recorded.completed);
    plan.observation.lacks_health(key) || should_run && !plan.is_running(key)
}

/// Returns true if this run tried the target of a compose service, and not only healed it.
fn is_new_try(plan: &Plan, applied: &Applied, key: &ServiceKey) -> bool {
    applied.action(key).is_some_and(Action::makes) && plan.target.follows_git(key)
}

fn journal_key(key: &ServiceKey) -> String {
    format!("{}/{}", key.project, key.service)
}

fn slot(scope: RunScope<'_>) -> Slot<'_> {
    scope.cx.clients.slot(scope.cx.config, &scope.cx.state, scope.name())
}
