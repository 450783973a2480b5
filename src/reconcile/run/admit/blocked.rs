//! Works out which actions of a plan are blocked, and with which explanation in the report.
//!
//! The checks only veto single actions, but an action is also blocked if it needs a vetoed one, or
//! a mounted file that may not be updated yet. If the one-shot `migrate` has a veto, `web`, which
//! waits for it, cannot change either. The rules are in `preflight::obstacles`; this module applies
//! them to the plan of a run. It changes no container.

use std::collections::BTreeSet;

use crate::preflight::Blocked;
use crate::preflight::handover_sequence::new_data;
use crate::preflight::obstacles::{Obstacles, possible};
use crate::preflight::vetoes::Extent;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use renew_base::problem::{Cause, Problem};
use renew_core::decide::plan::{Action, Gist, Reason, ServiceKey, Step};
use renew_stacks::source::unmoved::Unmoved;
use renew_stacks::stack::declared;

/// Collects all obstacles to a plan.
pub fn obstacles<'a>(plan: &'a Plan, unmoved: &'a Unmoved) -> Obstacles<'a> {
    let (Plan { vetoes, target, .. }, record) = (plan, &plan.observation.record);
    let (desired, depends_on) = (target.effective(), target.stacks.depends_on());
    let (contested, waits) = (&target.contested, Some(target.waits()));
    Obstacles { vetoes, unmoved, contested, desired, record, depends_on, waits, heirs: heirs(plan) }
}

/// Lists the heirs, each with its orphan. An orphan is a container that git no longer declares. If
/// the plan removes it, a new container that begins to write its data is its heir.
fn heirs(Plan { target, observation, actions, .. }: &Plan) -> Vec<(ServiceKey, ServiceKey)> {
    let removals =
        actions.iter().filter(|it| (it.step, it.reason) == (Step::Remove, Reason::Orphan));
    let (orphans, mut heirs) = (BTreeSet::from_iter(removals.map(Action::key)), Vec::new());
    for heir in actions.iter().filter(|it| it.makes() && !orphans.is_empty()).map(Action::key) {
        let Some((stack, definition)) = declared(&target.effective_stacks().list, &heir) else {
            continue;
        };
        let writers =
            new_data(&heir, stack, definition, observation).into_iter().map(|(key, _)| key);
        heirs.extend(writers.filter(|key| orphans.contains(key)).map(|key| (heir.clone(), key)));
    }
    heirs
}

/// Predicts the files that still differ from the commit after the step that updates the working
/// tree. That is none, unless a veto keeps the files from moving.
pub fn expected_unmoved(scope: RunScope<'_>, plan: &Plan) -> Result<Unmoved, Problem> {
    if plan.vetoes.files_may_move() { Ok(Unmoved::default()) } else { plan.target.unmoved(scope) }
}

/// Predicts the actions that are possible once the files have moved.
pub fn expected(
    scope: RunScope<'_>,
    plan: &Plan,
    tried: &[Action],
) -> Result<Vec<Action>, Problem> {
    let (unmoved, observed) = (expected_unmoved(scope, plan)?, &plan.observation.observed);
    Ok(possible(&plan.actions, &obstacles(plan, &unmoved), tried, observed, |_| true))
}

/// Like [`find`], but lists nothing if all stops or all changes are vetoed. The error of that veto
/// explains every blocked action already.
pub fn to_report(plan: &Plan, unmoved: &Unmoved, tried: &[Action]) -> Blocked {
    let is_whole = plan.vetoes.cover(&Extent::Stops) || plan.vetoes.cover(&Extent::Changes);
    if is_whole { Blocked::new() } else { find(plan, &obstacles(plan, unmoved), tried) }
}

/// Lists the compose services whose action was not `tried` and is not possible, with the obstacle.
pub fn find(plan: &Plan, obstacles: &Obstacles<'_>, tried: &[Action]) -> Blocked {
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
pub fn mark(actions: &mut [Action], blocked: &Blocked) {
    for action in actions {
        if let Some(problem) = blocked.get(&action.key()) {
            // The output of a build follows on further lines, for which a table has no room.
            let headline = problem.message.lines().next();
            let why = headline.filter(|_| problem.cause == Cause::BuildFailed);
            let why = format!("{}: {}", problem.cause, why.unwrap_or(&problem.message));
            renew_core::decide::plan::blocked(action, &why);
            action.gist = Gist::Obstacle(problem.cause.to_string());
        }
    }
}

/// The obstacle of an action itself, or else a note that it waits for something else.
fn obstacle_of(plan: &Plan, obstacles: &Obstacles<'_>, action: &Action) -> Problem {
    if let Some(problem) = plan.vetoes.about(action) {
        return problem.clone();
    }
    let awaited = if obstacles.waits_for_files(action) {
        "files that cannot be updated yet"
    } else {
        "another change that is blocked"
    };
    let message = format!("{} waits for {awaited}", action.compose_service);
    Problem::engine(Cause::NotReached, message, "the next run checks again")
}
