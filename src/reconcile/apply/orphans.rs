//! Stops an orphan (a container whose compose service has left git) that is kept for its anonymous
//! volumes, and readies it for a new start if the compose service returns. A revert would not find
//! those volumes again if the container were removed.
//!
//! The engine starts a stopped container with the host if its restart policy is `always` or
//! `on-failure`. So an orphan loses its policy, and gets the declared one when it returns. Its
//! entry in the state directory is written before the stop and the change of policy, and says when
//! both are done, so the run after a kill does the rest.

use std::time::Duration;

use super::work::StackWork;
use renew_base::problem::Problem;
use renew_clients::docker::engine::{Container, ContainerId, Engine, EngineError, RestartPolicy};
use renew_core::decide::plan::Action;
use renew_core::state::StateDir;
use renew_core::state::containers::stopped_orphans;
use renew_core::state::containers::stopped_orphans::Stage;
use renew_stacks::model::views::ServiceView;

/// Stops a container of a `project` for good, and keeps it.
pub(super) fn stop(
    engine: &Engine,
    state: &StateDir,
    project: &str,
    id: &ContainerId,
    grace: Duration,
) -> Result<(), Problem> {
    stopped_orphans::save(state, project, &id.0, Stage::Changing)?;
    match engine.stop(id, grace) {
        Err(EngineError::Refused { status: 404, .. }) => return Ok(()),
        stopped => stopped?,
    }
    let Some(seen) = engine.inspect(id)? else { return Ok(()) };
    let updated = match seen.restart_policy {
        RestartPolicy::No => Ok(()),
        _ => engine.set_restart_policy(id, "no", 0),
    };
    let stage = match updated {
        Ok(()) => Stage::Stopped,
        // Podman can change a restart policy only from 5.1 on.
        Err(refusal @ EngineError::Refused { .. }) => {
            log::debug!("{} keeps its restart policy: {refusal}", seen.name);
            Stage::StoppedWithPolicy
        }
        Err(error) => return Err(error.into()),
    };
    stopped_orphans::save(state, project, &id.0, stage)
}

/// Readies the stopped orphans of a compose service that is declared again. Returns false if there
/// are none, or if new containers have to take their volumes over.
pub(super) fn ready_to_start(work: &StackWork<'_>, action: &Action) -> Result<bool, Problem> {
    let (key, observation) = (action.key(), work.apply.observation);
    let containers = Vec::from_iter(observation.containers_of(&key));
    let Some(definition) = work.stack.model().service(&key.service) else { return Ok(false) };
    // All containers must be orphans that renew has stopped, and must still fit the definition.
    if containers.is_empty()
        || !containers.iter().all(|it| observation.stopped_orphans.is_down(it))
        || !are_as_declared(work, action, &containers)?
    {
        return Ok(false);
    }
    for Container { id, project, .. } in containers {
        stopped_orphans::save(work.apply.state, project, &id.0, Stage::Changing)?;
        match restore_policy(work.apply.clients.engine()?, id, definition) {
            Err(EngineError::Refused { .. }) => return Ok(false),
            restored => restored?,
        }
    }
    Ok(true)
}

/// Gives a container that has no restart policy the one of its `definition`.
///
/// # Errors
/// When the engine refuses or does not answer.
pub fn restore_policy(
    engine: &Engine,
    id: &ContainerId,
    definition: ServiceView<'_>,
) -> Result<(), EngineError> {
    let (name, tries) = definition.restart_policy();
    let has_none = engine.inspect(id)?.is_some_and(|it| it.restart_policy == RestartPolicy::No);
    if has_none && name != "no" { engine.set_restart_policy(id, &name, tries) } else { Ok(()) }
}

/// Returns true if the `containers` are what compose would create now, and can simply be started. A
/// container refers to its networks and to the containers that it shares something with by their
/// ids. So its networks must be the very same, and it must have no such link to another container.
fn are_as_declared(
    work: &StackWork<'_>,
    action: &Action,
    containers: &[&Container],
) -> Result<bool, Problem> {
    let (key, observation) = (action.key(), work.apply.observation);
    let past = observation.record.service(&key).or(observation.record.orphan(&key));
    let Some((past, declared)) = past.zip(work.services.get(&key.service)) else {
        return Ok(false);
    };
    let image = observation.observed.image_of(&key, &declared.image);
    let is_same = past.definition_sha256 == declared.definition
        && past.files == declared.files
        && past.env_sha256 == declared.env
        && past.containers == observation.ids_of(&key)
        && past.replicas == declared.replicas
        && image.is_some_and(|image| containers.iter().all(|it| image.is(&it.image_id.0)));
    if !is_same || !declared.ties.is_empty() || work.is_created_together(&key.service) {
        return Ok(false);
    }
    for joined in containers.iter().flat_map(|container| &container.networks) {
        let network = work.apply.clients.engine()?.network(&joined.name)?;
        if network.is_none_or(|network| network.id != joined.id) {
            return Ok(false);
        }
    }
    Ok(true)
}
