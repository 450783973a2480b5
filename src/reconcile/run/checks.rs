//! The preflight step of a run: finds the obstacles to a plan. A sync and a preview share it, so
//! both report the same. Changes no container.

use std::collections::BTreeSet;

use super::plan::Plan;
use super::scope::RunScope;
use super::target::Target;
use super::{backoff, denied, orders, snapshot_need};
use crate::decide::plan::{Action, DangerKind, Memory, Reason, ServiceKey, Step, dangers};
use crate::docker::engine::ContainerId;
use crate::problem::{Cause, Problem};
use crate::reconcile::apply::order::blocked_by_unhealthy;
use crate::reconcile::preflight::accepted::refuses;
use crate::reconcile::preflight::exposure::not_accepted;
use crate::reconcile::preflight::handover_order::{self, Turn};
use crate::reconcile::preflight::obstacles::Obstacles;
use crate::reconcile::preflight::{Blocked, Preflight, values};
use crate::reconcile::report::ServiceReport;
use crate::reconcile::source::unmoved::Unmoved;
use crate::reconcile::source::worktree::Moving;
use crate::reconcile::stack::Stack;
use crate::reconcile::stack::containment::not_allowed;
use crate::state::Record;

/// The findings of the preflight.
#[derive(Default)]
pub(super) struct Checks {
    /// Compose services that are known to fail if they are created now.
    pub impossible: Blocked,
    /// Compose services that are in back-off, or that keep something for one that waits.
    pub delayed: Blocked,
    /// The handovers within the plan.
    pub turns: Vec<Turn>,
    /// True if the gate or the data guard refuses a part of the plan.
    pub refused: bool,
    /// The files that belong to compose services which follow git.
    pub moving: Moving,
    /// True if those files may move: there are some, and nothing has failed or is refused.
    pub may_move: bool,
}

impl Checks {
    /// Checks the actions that were not `tried` yet, of which some are known to be `impossible`.
    /// Adds the first obstacle and the back-offs to the report.
    pub fn new(
        scope: RunScope<'_>,
        plan: &Plan,
        record: &Record,
        tried: &[Action],
        mut impossible: Blocked,
        report: &mut ServiceReport,
    ) -> Checks {
        let Plan { target, observation, .. } = plan;
        let remaining = plan.remaining(tried);
        let mut blocked: BTreeSet<ServiceKey> = impossible.keys().cloned().collect();
        blocked
            .extend(remaining.iter().filter(|a| plan.image_problem(a).is_some()).map(Action::key));

        let mut delayed = backoff::delayed_services(scope, plan, record, &remaining, &blocked);
        if scope.is_preview() {
            // The pull may bring another image, which is tried at once.
            for action in remaining.iter().filter(|action| action.pull) {
                delayed.remove(&action.key());
            }
        }

        let declared: &[Stack] = if scope.is_rollback { &[] } else { &target.stacks.list };
        let turns = handover_order::turns(
            &target.effective_stacks().list,
            declared,
            observation,
            &remaining,
        );
        let (later, now): (Vec<Turn>, Vec<Turn>) =
            turns.iter().cloned().partition(|turn| turn.taker_waits);
        let waiting_takers = later.iter().map(|turn| turn.taker.clone()).collect();
        delayed.extend(handover_order::unready(&later, &waiting_takers));
        // A rollback restores each side of a handover even if the other side is blocked.
        if !scope.is_rollback {
            blocked.extend(delayed.keys().cloned());
            impossible.extend(handover_order::unready(&now, &blocked));
        }

        report.notes.extend(backoff::notes(scope, record, &plan.not_requested, &delayed));
        if !scope.is_preview() {
            report.add_error(missing_rollback_image(plan));
        }
        report.add_error(plan.blocking_image().or(impossible.values().next()).cloned());
        let refused = refuses(&plan.actions, &target.stacks, &target.desired, observation);
        let moving = target.moving();
        // The files of a stack that leaves go with its containers, not before them.
        let lingers = target.desired.leaving.is_some()
            && plan.actions.iter().any(|action| action.reason == Reason::Deferred);
        let may_move = report.error.is_none() && !refused && !lingers && moving != Moving::Nothing;
        // Such a file alone keeps no other from moving.
        if may_move && !scope.is_rollback {
            report.add_error(denied::first(scope, plan));
        }
        Checks { impossible, delayed, turns, refused, moving, may_move }
    }

    /// Predicts the files that are still unmoved after the move step.
    pub fn expected_unmoved(
        &self,
        scope: RunScope<'_>,
        target: &Target,
    ) -> Result<Unmoved, Problem> {
        if self.may_move { Ok(Unmoved::default()) } else { target.unmoved(scope) }
    }

    /// All obstacles to a plan, given the files that are `unmoved`.
    pub fn obstacles<'a>(&'a self, plan: &'a Plan, unmoved: &'a Unmoved) -> Obstacles<'a> {
        Obstacles {
            failed: &plan.unavailable,
            blocked: &self.impossible,
            delayed: &self.delayed,
            unmoved,
            desired: plan.target.effective(),
            record: &plan.observation.record,
            depends_on: plan.target.stacks.depends_on(),
            restored: Some(plan.target.waits()),
        }
    }
}

/// Finds the `actions` that are known to fail, assuming that the containers `leaving` give way.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn impossible(
    scope: RunScope<'_>,
    plan: &Plan,
    actions: &[Action],
    leaving: &[ContainerId],
) -> Result<Blocked, Problem> {
    let Plan { target, observation, .. } = plan;
    let preflight = Preflight::new(
        scope.cx.clients,
        target.effective_stacks(),
        observation,
        actions,
        scope.top(),
    );
    let mut impossible = preflight.among(scope.cx, scope.name()).given(leaving).blocked()?;
    if !scope.is_rollback {
        let forward: Vec<&Action> = actions.iter().filter(|a| !target.restores(&a.key())).collect();
        impossible.extend(blocked_by_unhealthy(&forward, &target.stacks.depends_on(), observation));
        impossible.extend(denied::blocked(scope, plan, &forward));
    }
    impossible.extend(orders::without_helpers(scope, plan, actions));
    impossible.extend(bad_values(scope, plan, actions)?);
    for (key, problem) in snapshot_need::blocked(scope, plan, actions) {
        impossible.entry(key).or_insert(problem);
    }
    Ok(impossible)
}

/// Finds the `actions` whose containers would get ciphertext, or a blank that is new to them.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn bad_values(
    scope: RunScope<'_>,
    plan: &Plan,
    actions: &[Action],
) -> Result<Blocked, Problem> {
    let Plan { target, observation, .. } = plan;
    let (stacks, desired) = (target.effective_stacks(), target.effective());
    values::blocked(scope.cx.clients, stacks, desired, observation, actions)
}

/// The problem of `actions` that were refused for privileges which are neither allowed nor
/// accepted.
pub(super) fn denied_privileges(
    target: &Target,
    record: &Record,
    actions: &[Action],
) -> Option<Problem> {
    let refused = actions.iter().filter(|action| action.reason == Reason::Refused);
    let refused: Vec<ServiceKey> = refused.map(Action::key).collect();
    not_allowed(&target.desired, refused.iter().cloned())
        .or_else(|| not_accepted(&target.desired, record, &refused))
}

/// Plans to heal from the current release every compose service that is down and cannot be created
/// as git declares it. Adds the first obstacle to the report.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn fall_back_where_down(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &Record,
    tried: &[Action],
    report: &mut ServiceReport,
) -> Result<(), Problem> {
    let mut down = plan.remaining(tried);
    down.retain(|action| {
        is_down_and_wanted(plan, record, action) || is_refused_elsewhere(record, action)
    });
    if down.is_empty() || scope.is_rollback {
        return Ok(());
    }
    let impossible = impossible(scope, plan, &down, &[])?;
    for action in &down {
        let key = action.key();
        let denied = denied_privileges(&plan.target, record, std::slice::from_ref(action));
        let obstacles = [plan.image_problem(action), impossible.get(&key), denied.as_ref()];
        let obstacle = obstacles.into_iter().flatten().next().cloned();
        if obstacle.is_some()
            || is_refused_its_image(plan, action)
            || is_refused_elsewhere(record, action)
        {
            report.add_error(obstacle);
            plan.target.down_and_blocked.insert(key);
        }
    }
    if plan.target.down_and_blocked.is_empty() {
        return Ok(());
    }
    plan.target.choose_fallback(scope, record, Some(&plan.observation.observed.images))?;
    plan.observe_again(scope, record)?;
    let mut healed = BTreeSet::new();
    for fresh in plan.decide(scope)? {
        let key = fresh.key();
        if fresh.step != Step::Nothing
            && !fresh.pull
            && plan.target.down_and_blocked.contains(&key)
            && let Some(planned) = plan.actions.iter_mut().find(|action| action.belongs_to(&key))
        {
            *planned = fresh;
            healed.insert(key);
        }
    }
    // The others have nothing to fall back to: a one-shot is done, or the old image is gone.
    plan.target.down_and_blocked = healed;
    plan.target.choose_fallback(scope, record, Some(&plan.observation.observed.images))
}

/// Returns true if git wants new containers for a recorded compose service that is down.
fn is_down_and_wanted(plan: &Plan, record: &Record, action: &Action) -> bool {
    let key = action.key();
    let is_wanted = action.makes()
        || is_refused_its_image(plan, action)
        || denied_privileges(&plan.target, record, std::slice::from_ref(action)).is_some();
    is_wanted
        && record.service(&key).is_some()
        && plan.target.follows_git(&key)
        && !plan.is_running(&key)
}

/// Returns true if an action is refused for a compose service of another directory. The data guard
/// lets git create nothing for it, so only the current release can heal it.
pub(super) fn is_refused_elsewhere(record: &Record, action: &Action) -> bool {
    action.reason == Reason::Refused
        && record.service(&action.key()).is_some_and(|past| past.elsewhere.is_some())
}

/// Returns true if the data guard refuses an action because the new image has moved its `VOLUME`.
fn is_refused_its_image(plan: &Plan, action: &Action) -> bool {
    let Plan { target, observation, .. } = plan;
    action.reason == Reason::Refused
        && dangers(&target.desired, &Memory::default(), &observation.observed).iter().any(
            |danger| {
                danger.kind == DangerKind::VolumeMoved
                    && danger.project == action.project
                    && danger.services.contains(&action.compose_service)
            },
        )
}

/// The problem of a compose service that cannot be rolled back because its old image is
/// unavailable.
pub(super) fn missing_rollback_image(plan: &Plan) -> Option<Problem> {
    plan.actions.iter().filter(|action| plan.target.restores(&action.key())).find_map(|action| {
        let problem = plan.unavailable.get(action.image.declared.as_ref()?)?;
        let name = &action.compose_service;
        let message = format!("{name} cannot go back to the version before: {}", problem.message);
        Some(Problem::engine(Cause::RollbackImpossible, message, problem.resolution.clone()))
    })
}
