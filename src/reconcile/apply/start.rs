//! Starts the containers of an action that `compose up` does not start. These are stopped
//! containers, which `up` might recreate, and new containers that have to wait for a `pre_start`
//! hook. A wave calls this module, and `launch` starts each single container.

use super::batch::containers_of;
use super::extra_networks;
use super::launch::{Launched, Version};
use super::work::StackWork;
use crate::observe::hooks::{is_disturbed_by, still_running};
use renew_base::problem::Problem;
use renew_clients::docker::compose::Launch;
use renew_clients::docker::engine::{Container, ContainerId, Outgoing, State};
use renew_clients::wait::Resumable;
use renew_core::decide::needs::Edge;
use renew_core::decide::plan::Action;

/// Starts or restarts the containers that an action names.
///
/// # Errors
/// As [`Launcher::launch`].
pub(super) fn existing(work: &StackWork<'_>, action: &Action) -> Resumable<Launched> {
    let launch = match action.restarts() {
        true => Launch::Restart(work.stack.model().longest_stop(&[&action.compose_service])),
        false => Launch::Start,
    };
    // A run may have been killed after it created a container, and before it joined that to the
    // networks which its predecessor had got by hand.
    extra_networks::join(work, &[&action.compose_service])?;
    let ids = action.containers.iter().map(|id| ContainerId(id.clone()));
    all(ids.map(|id| work.launcher().advance(&id, launch)))
}

/// Starts the containers that compose has just created for a compose service, and not the old ones
/// that are replaced later.
///
/// # Errors
/// As [`Launcher::launch`].
pub(super) fn created(
    work: &StackWork<'_>,
    name: &str,
    is_new: &dyn Fn(&Container) -> bool,
) -> Resumable<Launched> {
    let model = work.stack.model();
    let Some((service, desired)) = model.service(name).zip(work.services.get(name)) else {
        return Ok(Launched::Done);
    };
    let version = Version {
        key: work.key(name),
        definition: model.definition(service),
        files: &desired.files,
        is_replica: &|other| is_new(other) && Outgoing::of(other).is_none(),
    };
    let listed =
        work.apply.clients.engine()?.containers(work.stack.project()).map_err(Problem::from)?;
    let mut down = containers_of(&listed, name);
    down.retain(|it| is_new(it) && matches!(it.state, State::Created | State::Exited));
    all(down.iter().map(|it| work.launcher().with_hooks(&it.id, Launch::Start, &version)))
}

/// The reason why an action has to wait for one of the `running_hooks`, if it has to. That is so if
/// it could run the hook a second time, or would stop something that the hook depends on, such as
/// the database of a migration.
pub(super) fn held_up(
    work: &StackWork<'_>,
    running_hooks: &[Container],
    action: &Action,
) -> Option<String> {
    let hook = running_hooks.iter().find(|hook| {
        let needs =
            work.apply.initial_state.dependencies.dependencies_of(&hook.key(), &[Edge::DependsOn]);
        is_disturbed_by(hook, &needs, action)
    })?;
    Some(still_running(&hook.name))
}

/// Carries out the `launches` in turn, and stops at the first that fails or has to wait.
fn all(mut launches: impl Iterator<Item = Resumable<Launched>>) -> Resumable<Launched> {
    launches.find(|it| !matches!(it, Ok(Launched::Done))).unwrap_or(Ok(Launched::Done))
}
