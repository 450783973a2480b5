//! Makes hosts take turns at a change, so that they do not all go down or get a bad version at
//! once.
//!
//! A service with a `lease` needs a slot from etcd or a FleetLock server before a container stops.
//! Without a slot the run only heals: it keeps its last deployed version (the current release) up,
//! and asks again at the next run. A host whose change fails keeps its slot, which stops the others
//! from following. This is a check of the admit step, and changes no container.

use std::collections::BTreeSet;

use crate::preflight::quorum_gate::stops;
use crate::preflight::vetoes::{Extent, Source};
use crate::report::Outcome;
use crate::run::check::Check;
use crate::run::comparison::Comparison;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_clients::lease::{Slot, SlotForecast, TURN_MAX};
use renew_core::config::LeaseUrl;
use renew_core::decide::effective_version::{Waiter, Why};
use renew_core::decide::plan::{Action, Gist, Reason, ServiceKey, Step};
use renew_core::state::StoredKey::Known;
use renew_core::state::{History, Record};

/// Takes the slot if the plan needs it. Without it, the plan is cut down to healing the current
/// release.
pub fn take(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &Record,
    tried: &[Action],
    notes: &mut Vec<String>,
) -> Result<(), Problem> {
    // A run that was refused a slot does not ask again for a later plan.
    if let Some(earlier) = refusal(plan).cloned() {
        return only_heal(scope, plan, record, tried, &earlier).map(drop);
    }
    let Some(acting) = under_slot(plan, record, tried) else { return Ok(()) };
    let Err(mut problem) = slot(scope).take() else { return Ok(()) };
    // Waiting for a turn is normal, and reported as pending. It is reported as a refusal if it has
    // lasted too long, or if a change also waits for `renew accept`, since this host's turn would
    // not help then.
    let is_stuck = plan.actions.iter().any(|action| action.reason.needs_operator());
    if problem.trouble == Trouble::Pending && (is_stuck || has_waited_long(scope)) {
        problem.trouble = Trouble::Refused;
    }
    // If the server cannot be asked, and nothing that works would stop here, the change goes ahead
    // without a slot. A slot that another host holds is always respected.
    if problem.cause != Cause::LeaseTaken && plan.gate(scope).is_down(&acting, &plan.observation)? {
        notes.push(format!("down here, so changed without a slot: {}", problem.message));
    } else if only_heal(scope, plan, record, tried, &problem)? {
        let source = if problem.trouble == Trouble::Pending { Source::Turn } else { Source::Lease };
        plan.vetoes.add(source, Extent::LeftOut, problem);
    }
    Ok(())
}

/// Predicts [`take`] for a preview. The plan is not cut down if the slot is taken, because the same
/// push may first reach the host that holds the slot, and free it.
pub fn foresee(scope: RunScope<'_>, plan: &Plan, record: &Record) -> Result<SlotForecast, Problem> {
    let acting = under_slot(plan, record, &[]);
    let mut forecast = slot(scope).foresee(acting.is_some())?;
    // A service that is down changes without a slot if the server cannot be asked.
    if let (Some(acting), Some(_), None) = (acting, &forecast.refusal, &forecast.held_by)
        && plan.gate(scope).is_down(&acting, &plan.observation)?
    {
        (forecast.is_needed, forecast.refusal) = (false, None);
    }
    Ok(forecast)
}

/// Returns the untried actions whose images are available, or `None` if none needs a slot.
fn under_slot(plan: &Plan, record: &Record, tried: &[Action]) -> Option<Vec<Action>> {
    let mut acting = plan.remaining(tried);
    acting.retain(|action| action.step != Step::Nothing && plan.image_problem(action).is_none());
    acting.iter().any(|action| needs_slot(plan, record, action)).then_some(acting)
}

/// Returns the problem with which this run was refused a slot, if it was. The run then only heals.
pub fn refusal(plan: &Plan) -> Option<&Problem> {
    plan.vetoes.of(Source::Lease).or(plan.vetoes.of(Source::Turn))
}

/// Returns true if a FleetLock server has had no slot for a whole turn. Unlike etcd, it does not
/// say since when its slots are taken.
fn has_waited_long(scope: RunScope<'_>) -> bool {
    let is_fleetlock =
        scope.service.lease.iter().any(|it| matches!(it.url, LeaseUrl::FleetLock(_)));
    let history = History::read_status(&scope.cx.state, scope.name()).unwrap_or_default();
    history.last.filter(|_| is_fleetlock).is_some_and(|last| {
        // The last run waited for a turn if its actions were refused but its result was not. A
        // refusal for too few healthy peers, or to protect data, shows in the result too.
        let waits = last.result != Known(Outcome::Refused)
            && last.waits.iter().any(|wait| wait.reason == Known(Reason::Refused));
        // The wait is long if the last run reported it as an error already, or if it has lasted
        // `TURN_MAX`.
        last.error.is_some_and(|error| Cause::from_key(&error.reason) == Cause::LeaseTaken)
            || waits && scope.now() - last.since >= TURN_MAX
    })
}

/// Notes the `actions` in the slot's journal. Their results decide if the slot is given back. Call
/// it just before they are applied. An action that was blocked, or to which `pre_script` has
/// objected, then cannot keep the slot.
///
/// # Errors
/// Fails if the journal cannot be read or written.
pub fn cover(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    actions: &[Action],
) -> Result<(), Problem> {
    if scope.service.lease.is_none() || !Check::Lease.applies_to(scope.kind) {
        return Ok(());
    }
    let mut changes = BTreeSet::new();
    for action in actions.iter().filter(|action| concerns_fleet(plan, record, action)) {
        // Healing a compose service whose change has failed is not noted. It would keep the slot
        // again after `renew unlock` has freed it.
        if !has_failed(plan, action) || begins_undo(plan, record, action) {
            changes.insert(journal_key(&action.key()));
        }
    }
    if changes.is_empty() { Ok(()) } else { slot(scope).cover(changes) }
}

/// Returns true unless an action only starts a container of the current release.
pub fn concerns_fleet(plan: &Plan, record: &Record, action: &Action) -> bool {
    needs_slot(plan, record, action) || Comparison::new(plan, record).is_change(action)
}

/// Returns true if an action needs a slot, which it does in three cases:
///
/// - It stops a container.
/// - It begins a rollback.
/// - It gives a new version to a compose service that was deployed before and is down. That version
///   may have failed on another host.
fn needs_slot(plan: &Plan, record: &Record, action: &Action) -> bool {
    let key = action.key();
    stops(action, &plan.observation)
        || begins_undo(plan, record, action)
        || action.makes()
            && record.service(&key).is_some()
            && !plan.is_running(&key)
            && Comparison::new(plan, record).is_change(action)
}

/// Returns true for the first try to roll back a change that failed in probation, the time after
/// its run in which it is still watched. The record has no attempt (a change in progress) then.
fn begins_undo(plan: &Plan, record: &Record, action: &Action) -> bool {
    plan.undoes(action) && record.attempt(&action.key()).is_none()
}

/// Returns true if the compose service of an action stays on the current release after a failure.
fn has_failed(plan: &Plan, action: &Action) -> bool {
    plan.target.waits().of(&action.key()).is_some_and(Why::is_failure)
}

/// Plans again with all changes deferred, as outside a deploy window, and refuses the actions that
/// would still stop a working container. Returns true if anything was left out.
fn only_heal(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &Record,
    tried: &[Action],
    refusal: &Problem,
) -> Result<bool, Problem> {
    let comparison = Comparison::new(plan, record);
    let mut left_out = plan.remaining(tried).iter().any(|action| comparison.is_change(action));
    // `wait` puts the new plan into `plan.actions`, and returns the old actions.
    let old_actions = plan.wait(scope, record, &[], [Waiter::All], &Why::LeaseSlot)?;
    let mut actions = plan.actions.clone();
    let is_down = plan.gate(scope).is_down(&actions, &plan.observation)?;
    // Undoing a failed change never waits, and takes its dependents along.
    let undoes = actions.iter().any(|action| plan.undoes(action));
    // An action that was tried already stays as it was. Each change that has lost its step, or that
    // still stops a working container, is shown as refused with the lease's problem.
    for action in &mut actions {
        let key = action.key();
        let wanted = old_actions.iter().find(|a| a.belongs_to(&key) && a.step != Step::Nothing);
        let was_deferred = wanted.is_some() && action.reason == Reason::Deferred;
        if let Some(done) = tried.iter().find(|done| done.belongs_to(&key)) {
            action.clone_from(done);
        } else if was_deferred || !is_down && !undoes && stops(action, &plan.observation) {
            let wanted = wanted.unwrap_or(action).wanted();
            action.detail = format!("{}: {}; {wanted}", refusal.cause, refusal.message);
            action.gist = Gist::Obstacle(refusal.cause.to_string());
            (action.step, action.reason, action.pull) = (Step::Nothing, Reason::Refused, false);
            left_out = true;
        }
    }
    plan.actions = actions;
    Ok(left_out)
}

/// The name of a compose service in the slot's journal.
pub fn journal_key(key: &ServiceKey) -> String {
    format!("{}/{}", key.project, key.service)
}

pub fn slot(scope: RunScope<'_>) -> Slot<'_> {
    scope.cx.clients.slot(scope.cx.config, &scope.cx.state, scope.name())
}
