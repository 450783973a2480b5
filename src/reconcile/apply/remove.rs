//! Removes orphans (containers whose compose service has left git) and surplus replicas through the
//! engine. Never removes a volume.
//!
//! A removal normally comes last in an apply, so that an orphan can stay if its successor fails. It
//! comes first if the container has something that a new one needs, as when `web` is renamed to
//! `frontend` and keeps its port. The action that needs it is called the taker.

use std::time::Duration;

use super::orphans;
use super::work::Apply;
use crate::preflight::claimed;
use crate::report::STEP_LOG;
use crate::verify::{Verdict, Verdicts};
use renew_base::problem::Problem;
use renew_clients::connections::tracker::Doing;
use renew_clients::docker::engine::{Container, ContainerId, Engine, EngineError};
use renew_core::decide::answers::Phase;
use renew_core::decide::plan::{Action, Reason, Sequence, Step};
use renew_stacks::stack::declared;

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
    // An orphan that is to be stopped and kept comes first if renew has stopped it already, for a
    // network or a snapshot. It is not started again.
    let has_stopped = leaving.containers.iter().any(|id| apply.facts.is_own_stop(id));
    leaving.only_stops() && has_stopped
        || actions.iter().any(|taker| !needed_by(apply, taker, leaving).is_empty())
}

/// The reason why an action has to wait, if a container that was in its way could not be stopped.
pub(super) fn held_up(
    apply: &Apply<'_>,
    taker: &Action,
    actions: &[Action],
) -> Result<Option<String>, Problem> {
    for leaving in actions.iter().filter(|action| action.step == Step::Remove) {
        for container in needed_by(apply, taker, leaving) {
            if apply.clients.engine()?.inspect(&container.id)?.is_some_and(|it| it.has_process()) {
                return Ok(Some(format!("{} is in its way, and still runs", container.name)));
            }
        }
    }
    Ok(None)
}

/// The containers of a removal that have something which the new containers of a `taker` need.
fn needed_by<'a>(apply: &Apply<'a>, taker: &Action, leaving: &Action) -> Vec<&'a Container> {
    let key = taker.key();
    let definition = declared(&apply.stacks.list, &key).filter(|_| taker.makes());
    let Some((stack, declared)) = definition else { return Vec::new() };
    let own: Vec<&Container> = apply.observation.holders_of(&key).collect();
    let all = apply.observation.containers.iter();
    all.filter(|container| leaving.containers.contains(&container.id.0))
        .filter(|container| !claimed(container, &own, stack.model(), declared).is_empty())
        .collect()
}

/// Returns true for an orphan in a project where a compose service is bad or undecided. The orphan
/// may be that compose service under its old name, so it stays until its successor is good. In a
/// rollback (`Backward`), no orphan stays for this reason.
pub(super) fn is_still_needed(leaving: &Action, sequence: Sequence, verdicts: &Verdicts) -> bool {
    leaving.reason == Reason::Orphan
        && sequence == Sequence::Forward
        && verdicts.iter().any(|(key, verdict)| {
            key.project == leaving.project
                && matches!(verdict, Verdict::Bad(_) | Verdict::Undecided(_))
        })
}

/// Stops the containers of one action, and removes them unless they are to be kept.
pub(super) fn remove(apply: &Apply<'_>, action: &Action) -> Result<(), Problem> {
    let name = action.compose_service.as_str();
    let grace = apply.stop_grace(&action.key());
    for id in &action.containers {
        log::info!(
            target: STEP_LOG,
            "{}: {} a container of {name} ({})",
            apply.service.name.as_str(),
            action.verb(),
            action.detail
        );
        apply.clients.show(Doing::new(Phase::Removing, name));
        let (engine, id) = (apply.clients.engine()?, &ContainerId(id.clone()));
        match action.only_stops() {
            true => orphans::stop(engine, apply.state, &action.project, id, grace)?,
            false => stop_and_remove(engine, id, grace)?,
        }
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
