//! Selects the actions of a plan that can be carried out now, and explains the others. Changes no
//! container.

use std::collections::BTreeSet;

use super::applied::Applied;
use super::checks::Checks;
use super::files::Moved;
use super::plan::Plan;
use super::scope::RunScope;
use super::scripts::Scripts;
use super::snapshot_need;
use crate::decide::plan::{Action, ServiceKey, Step};
use crate::problem::{Cause, Problem};
use crate::reconcile::preflight::Blocked;
use crate::reconcile::preflight::handover_order::Turn;
use crate::reconcile::preflight::obstacles::{Obstacles, possible};
use crate::reconcile::preflight::overlap::Orders;
use crate::reconcile::preflight::quorum_gate::stops;
use crate::reconcile::report::ServiceReport;
use crate::reconcile::source::unmoved::Unmoved;

/// Actions that are ready to be applied.
#[derive(Default)]
pub(super) struct Todo {
    /// The actions.
    pub actions: Vec<Action>,
    /// Files that are not as the target has them.
    pub unmoved: Unmoved,
    /// The handovers between the actions.
    pub turns: Vec<Turn>,
    /// The orders of the actions; none until the apply begins.
    pub orders: Orders,
}

impl Todo {
    /// Selects the actions that have no obstacle now that the files have moved. Enters the others
    /// into `applied` and the report.
    pub fn select(
        plan: &Plan,
        checks: &Checks,
        moved: &Moved,
        applied: &mut Applied,
        report: &mut ServiceReport,
    ) -> Todo {
        let obstacles = checks.obstacles(plan, &moved.unmoved);
        // Neither an objection nor a failed move keeps a container down.
        let is_allowed = |action: &Action| {
            let agreed = applied.objection.is_none() || !stops(action, &plan.observation);
            agreed && (moved.problem.is_none() || action.step == Step::Start)
        };
        let observed = &plan.observation.observed;
        let mut actions = possible(&plan.actions, &obstacles, &applied.tried, observed, is_allowed);
        snapshot_need::restarts(&mut actions, &applied.stopped);
        // Otherwise the error of the run explains them all.
        if moved.problem.is_none() && applied.objection.is_none() {
            applied.blocked = find_blocked(plan, &obstacles, &applied.tried);
        }
        for action in &plan.actions {
            if (action.makes() || action.step == Step::Signal) && obstacles.waits_for_files(action)
            {
                let name = &action.compose_service;
                report.notes.push(format!("{name} waits for files that cannot be updated yet"));
            }
        }
        report.error = moved.problem.clone().or(report.error.take());
        applied.unmoved.clone_from(&moved.unmoved);
        let (unmoved, turns) = (moved.unmoved.clone(), checks.turns.clone());
        Todo { actions, unmoved, turns, ..Todo::default() }
    }
}

/// Predicts the actions that are possible once the files have moved.
///
/// # Errors
/// Fails if git cannot compare the files.
pub(super) fn expected(
    scope: RunScope<'_>,
    plan: &Plan,
    checks: &Checks,
    applied: &Applied,
) -> Result<Vec<Action>, Problem> {
    let unmoved = checks.expected_unmoved(scope, &plan.target)?;
    let obstacles = checks.obstacles(plan, &unmoved);
    Ok(possible(&plan.actions, &obstacles, &applied.tried, &plan.observation.observed, |_| true))
}

/// Runs `pre_script` if a running container would stop in order to follow git. Enters its
/// answer into `applied`.
///
/// # Errors
/// Fails if renew is asked to stop, or git cannot compare the files.
pub(super) fn ask_pre_script(
    scope: RunScope<'_>,
    plan: &Plan,
    checks: &Checks,
    applied: &mut Applied,
) -> Result<(), Problem> {
    let Plan { target, observation, .. } = plan;
    let actions = expected(scope, plan, checks, applied)?;
    let stops_any = actions.iter().any(|a| !target.restores(&a.key()) && stops(a, observation))
        || !plan.snapshot.is_first_start && !snapshot_need::due(scope, plan, &actions).is_empty();
    if scope.is_rollback || !stops_any {
        return Ok(());
    }
    run_pre_script(scope, plan, &actions, applied)
}

/// Runs `pre_script` for `actions`, once in a run.
///
/// # Errors
/// Fails if renew is asked to stop.
pub(super) fn run_pre_script(
    scope: RunScope<'_>,
    plan: &Plan,
    actions: &[Action],
    applied: &mut Applied,
) -> Result<(), Problem> {
    if applied.script_agreed || applied.objection.is_some() {
        return Ok(());
    }
    let Plan { target, observation, .. } = plan;
    let scripts = Scripts::new(scope.cx, scope.service, &applied.previous_commit);
    applied.objection = scripts.before(&target.stacks, actions, &observation.observed)?;
    applied.script_agreed = applied.objection.is_none() && scope.service.pre_script.is_some();
    Ok(())
}

/// Lists the compose services whose action was not `tried` and is not possible, with the obstacle.
pub(super) fn find_blocked(plan: &Plan, obstacles: &Obstacles<'_>, tried: &[Action]) -> Blocked {
    let able = possible(&plan.actions, obstacles, tried, &plan.observation.observed, |_| true);
    let able: BTreeSet<ServiceKey> = able.iter().chain(tried).map(Action::key).collect();
    let mut blocked = Blocked::new();
    for action in &plan.actions {
        if action.step != Step::Nothing && !able.contains(&action.key()) {
            blocked.insert(action.key(), obstacle_of(plan, obstacles, action));
        }
    }
    blocked
}

/// Rewrites the actions of `blocked` compose services so that the report shows their obstacles.
pub(super) fn mark_blocked(actions: &mut [Action], blocked: &Blocked) {
    for action in actions {
        if let Some(problem) = blocked.get(&action.key()) {
            // The output of a build follows on further lines, for which a table has no room.
            let headline = problem.message.lines().next();
            let why = headline.filter(|_| problem.cause == Cause::BuildFailed);
            let why = format!("{}: {}", problem.cause, why.unwrap_or(&problem.message));
            crate::decide::plan::blocked(action, &why);
        }
    }
}

/// The obstacle of an action itself, or else a note that it waits for something else.
fn obstacle_of(plan: &Plan, obstacles: &Obstacles<'_>, action: &Action) -> Problem {
    let key = action.key();
    let own =
        [plan.image_problem(action), obstacles.blocked.get(&key), obstacles.delayed.get(&key)];
    if let Some(problem) = own.into_iter().flatten().next() {
        return problem.clone();
    }
    let awaited = if obstacles.waits_for_files(action) {
        "files that cannot be updated yet"
    } else {
        "another change that is blocked"
    };
    let message = format!("{} waits for {awaited}", key.service);
    Problem::engine(Cause::NotReached, message, "the next run checks again")
}
