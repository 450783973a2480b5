//! Removes orphans and surplus replicas through the engine. Never removes a volume.

use std::time::Duration;

use super::work::Apply;
use crate::decide::answers::Phase;
use crate::decide::plan::{Action, Reason, Sequence};
use crate::docker::engine::{Container, ContainerId, Engine, EngineError};
use crate::problem::Problem;
use crate::reconcile::clients::tracker::Doing;
use crate::reconcile::preflight::claimed;
use crate::reconcile::report::STEP_LOG;
use crate::reconcile::stack::declared;
use crate::reconcile::verify::{Verdict, Verdicts};

/// Removes the containers of the actions. A refusal by the engine becomes a bad verdict.
pub(super) fn remove_all(apply: &Apply<'_>, actions: &[&Action], verdicts: &mut Verdicts) {
    for action in actions {
        if let Err(problem) = remove(apply, action) {
            verdicts.insert(action.key(), Verdict::Bad(problem));
        }
    }
}

/// Returns true if a removal has to come first: its project was renamed, or its containers have a
/// port, a name or data that a new container needs.
pub(super) fn is_in_the_way(apply: &Apply<'_>, leaving: &Action, actions: &[Action]) -> bool {
    if apply.stacks.had_another_name(&leaving.project) {
        return true;
    }
    for taker in actions.iter().filter(|action| action.makes()).map(Action::key) {
        let Some((stack, declared)) = declared(&apply.stacks.list, &taker) else { continue };
        let own: Vec<&Container> = apply.observation.containers_of(&taker).collect();
        for container in &apply.observation.containers {
            if leaving.containers.contains(&container.id.0)
                && !claimed(container, &own, stack.model(), declared).is_empty()
            {
                return true;
            }
        }
    }
    false
}

/// Returns true for an orphan in a project with a failed service. The orphan may be that service
/// under its old name, so it stays until its successor is good.
pub(super) fn is_still_needed(leaving: &Action, sequence: Sequence, verdicts: &Verdicts) -> bool {
    leaving.reason == Reason::Orphan
        && sequence == Sequence::Forward
        && verdicts.iter().any(|(key, verdict)| {
            key.project == leaving.project
                && matches!(verdict, Verdict::Bad(_) | Verdict::Undecided(_))
        })
}

/// Stops and removes the containers of one action.
pub(super) fn remove(apply: &Apply<'_>, action: &Action) -> Result<(), Problem> {
    let name = action.compose_service.as_str();
    let grace = apply.stop_grace(&action.key());
    for id in &action.containers {
        log::info!(
            target: STEP_LOG,
            "{}: remove a container of {name} ({})",
            apply.service.name.as_str(),
            action.detail
        );
        apply.clients.show(Doing::new(Phase::Removing, name));
        stop_and_remove(apply.clients.engine()?, &ContainerId(id.clone()), grace)?;
    }
    Ok(())
}

/// Gives a container `grace` to stop, and removes it.
pub(super) fn stop_and_remove(
    engine: &Engine,
    id: &ContainerId,
    grace: Duration,
) -> Result<(), EngineError> {
    gone_is_fine(engine.stop(id, grace))?;
    gone_is_fine(engine.remove_by_force(id))
}

/// Treats a container that no longer exists as removed.
fn gone_is_fine(done: Result<(), EngineError>) -> Result<(), EngineError> {
    match done {
        Err(EngineError::Refused { status: 404, .. }) => Ok(()),
        other => other,
    }
}
