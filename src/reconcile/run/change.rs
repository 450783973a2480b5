//! The apply step of a run: stores the attempt, removes networks that are to be recreated, and
//! carries out the actions.

use std::thread;

use super::applied::Applied;
use super::comparison::Comparison;
use super::plan::Plan;
use super::scope::{LockedRecord, RunScope};
use super::todo::Todo;
use super::{evidence, release};
use crate::decide::plan::{Action, Sequence, ServiceKey};
use crate::problem::Problem;
use crate::reconcile::apply::{Apply, Tree};
use crate::reconcile::images::retain::{self, Retainers};
use crate::reconcile::observe::engine_outage::OutageWatch;
use crate::reconcile::record::attempt;
use crate::reconcile::report::ServiceReport;
use crate::reconcile::verify::Verdicts;

/// Notes how the service's URL and the engine are before a change, so that a later failure can be
/// judged. Returns no watch if there is nothing to apply or verify.
///
/// # Errors
/// Fails if renew is asked to stop, or the engine does not answer.
pub(super) fn prepare(
    scope: RunScope<'_>,
    plan: &Plan<'_>,
    todo: &Todo<'_>,
) -> Result<Option<OutageWatch>, Problem> {
    if todo.actions.iter().any(Action::makes) {
        plan.gate.listen_before()?;
    }
    if todo.actions.is_empty() && plan.observation.unproven.is_empty() {
        return Ok(None);
    }
    OutageWatch::start(scope.cx.clients).map(Some)
}

/// Carries out actions and observes the result. If the attempt cannot be stored first, it only
/// starts stopped containers.
///
/// # Errors
/// Fails if renew is asked to stop, or the engine does not answer.
pub(super) fn apply(
    scope: RunScope<'_>,
    plan: &mut Plan<'_>,
    record: &mut LockedRecord<'_>,
    mut todo: Todo<'_>,
    applied: &mut Applied,
    report: &mut ServiceReport,
) -> Result<(), Problem> {
    let outgoing = store_attempt(scope, plan, record, &mut todo, report);
    if todo.actions.is_empty() && plan.observation.unproven.is_empty() {
        return Ok(());
    }
    // The files that moved may have brought secrets.
    plan.target.effective_stacks().keep_secret(scope.top(), scope.top());
    if !scope.cx.clients.stop.may_change() {
        return Err(Problem::interrupted());
    }
    if !scope.is_rollback {
        evidence::collect_from_leaving(scope, plan, &todo.actions, applied);
    }
    let engine = scope.cx.clients.engine()?;
    // Images are retained while compose starts: until it removes a container, that container
    // protects its image.
    let (postponed, not_retained) = thread::scope(|threads| {
        let retain = || retain::create(engine, &outgoing);
        let thread = thread::Builder::new().spawn_scoped(threads, retain).map_err(|_| retain());
        if let Err(problem) = remove_networks(scope, plan, record, &todo) {
            todo.actions.retain(|action| !action.makes());
            report.add_error(Some(problem));
        }
        let postponed = run_waves(scope, plan, &todo, &mut applied.verdicts);
        let not_retained = match thread {
            Ok(thread) => thread.join().unwrap_or_else(|_| outgoing.keys().cloned().collect()),
            Err(without_thread) => without_thread,
        };
        (postponed, not_retained)
    });
    record.images.retained.retain(|id, _| !not_retained.contains(id));
    let postponed = postponed?;
    for action in todo.actions {
        if postponed.contains(&action.key()) {
            applied.postponed.push(action);
        } else {
            applied.tried.push(action);
        }
    }
    plan.observe_again(scope, record)
}

/// Stores the attempt and the release to go back to, and returns the images to retain. Cuts `todo`
/// down to plain starts if either cannot be stored.
fn store_attempt(
    scope: RunScope<'_>,
    plan: &Plan<'_>,
    record: &mut LockedRecord<'_>,
    todo: &mut Todo<'_>,
    report: &mut ServiceReport,
) -> Retainers {
    let Plan { target, observation, .. } = plan;
    let (stacks, desired) = (target.effective_stacks(), target.effective());
    let mut begun =
        attempt::begin(record, &todo.actions, stacks, desired, observation, todo.unmoved);
    let mut outgoing = Retainers::new();
    if !scope.is_rollback {
        let comparison = Comparison::new(plan, record);
        let changes = todo.actions.iter().filter(|action| comparison.is_change(action));
        outgoing = retain::outgoing(record, changes, observation);
    }
    begun.images.retained.extend(outgoing.clone());
    let stored = record.replace(begun);
    if let Err(problem) = stored.and_then(|()| release::archive(scope, plan, record, &todo.actions))
    {
        todo.actions.retain(Action::starts_again);
        report.add_error(Some(problem));
    }
    outgoing
}

/// Removes the networks that are to be recreated, from the engine and from the record.
fn remove_networks(
    scope: RunScope<'_>,
    plan: &mut Plan<'_>,
    record: &mut LockedRecord<'_>,
    todo: &Todo<'_>,
) -> Result<(), Problem> {
    let removed = applier(scope, plan, todo).release(&todo.actions)?;
    if removed.is_empty() {
        return Ok(());
    }
    for (project, name) in removed {
        for projects in [&mut record.projects, &mut plan.observation.record.projects] {
            if let Some(recorded) = projects.get_mut(&project) {
                recorded.topology.remove(&name);
            }
        }
    }
    record.store()
}

/// Carries out the actions in waves. Returns the compose services that are left for a later run.
fn run_waves(
    scope: RunScope<'_>,
    plan: &Plan<'_>,
    todo: &Todo<'_>,
    verdicts: &mut Verdicts,
) -> Result<Vec<ServiceKey>, Problem> {
    let mut apply = applier(scope, plan, todo);
    if apply.tree == Tree::Mixed && todo.unmoved.0.is_empty() && plan.target.fallback.is_none() {
        apply.tree = Tree::Follows;
    }
    if todo.actions.iter().any(|action| plan.target.restores(&action.key())) {
        apply.sequence = Sequence::Backward;
    }
    apply.run(&todo.actions, verdicts)
}

fn applier<'a>(scope: RunScope<'a>, plan: &'a Plan<'_>, todo: &Todo<'a>) -> Apply<'a> {
    Apply {
        clients: scope.cx.clients,
        service: scope.service,
        stacks: plan.target.effective_stacks(),
        desired: plan.target.effective(),
        observation: &plan.observation,
        state: &scope.cx.state,
        git: scope.cx.git,
        top: scope.top().to_path_buf(),
        sequence: Sequence::Forward,
        tree: if scope.cx.trusts_tree() { Tree::Mixed } else { Tree::Barred },
        turns: todo.turns,
    }
}
