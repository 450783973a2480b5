//! Starts the containers of an action that compose does not start: stopped ones, and new ones that
//! have to wait for a `pre_start` hook.

use std::collections::BTreeSet;

use chrono::{DateTime, Utc};

use super::batch::containers_of;
use super::launch::{Launched, Launcher, Version};
use super::work::{Apply, StackWork};
use crate::decide::plan::Action;
use crate::docker::compose::Launch;
use crate::docker::engine::{Container, ContainerId, Outgoing, State, signal_times};
use crate::problem::Problem;
use crate::reconcile::observe::hooks::{is_disturbed_by, still_running};
use crate::reconcile::wait::Resumable;

/// Starts or restarts the containers that an action names.
///
/// # Errors
/// As [`Launcher::launch`].
pub(super) fn existing(work: &StackWork<'_>, action: &Action) -> Resumable<Launched> {
    let launch = match action.restarts() {
        true => Launch::Restart(work.stack.model().longest_stop(&[&action.compose_service])),
        false => Launch::Start,
    };
    let ids = action.containers.iter().map(|id| ContainerId(id.clone()));
    all(ids.map(|id| launcher(work).advance(&id, launch)))
}

/// Starts the containers that compose has created for the compose service `name`. `is_new` tells
/// them from old ones that are replaced later.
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
    all(down.iter().map(|it| launcher(work).with_hooks(&it.id, Launch::Start, &version)))
}

/// Starts those of the `old` containers that a compose has stopped `since` that time, and has not lived
/// to replace. The engine may still be waiting for one of them to exit.
///
/// # Errors
/// When the engine does not answer.
pub(super) fn old_again(
    work: &StackWork<'_>,
    old: &[Container],
    since: DateTime<Utc>,
) -> Result<(), Problem> {
    let clients = work.apply.clients;
    let signalled = signal_times(clients.engine()?, since, clients.clock.now())?;
    for old in old.iter().filter(|old| old.state == State::Running) {
        let launch = match clients.engine()?.inspect(&old.id)?.map(|seen| seen.state) {
            Some(State::Exited) => Launch::Start,
            Some(_) if signalled.contains_key(&old.id) => {
                Launch::Restart(work.apply.stop_grace(&old.key()))
            }
            Some(_) | None => continue,
        };
        match launcher(work).launch(old, launch) {
            Ok(()) => log::info!("started the old container {} again", old.name),
            Err(problem) => log::warn!("cannot start {} again: {problem}", old.name),
        }
    }
    Ok(())
}

/// The reason why an action has to wait for one of the `running` hooks, if it has to.
pub(super) fn held_up(
    work: &StackWork<'_>,
    running: &[Container],
    action: &Action,
) -> Option<String> {
    let hook = running.iter().find(|hook| {
        let needs = work.apply.outset.dependencies.get(&hook.key());
        is_disturbed_by(hook, needs.unwrap_or(&BTreeSet::new()), action)
    })?;
    Some(still_running(&hook.name))
}

/// Makes the launches up to the first that is not done.
fn all(mut launches: impl Iterator<Item = Resumable<Launched>>) -> Resumable<Launched> {
    launches.find(|it| !matches!(it, Ok(Launched::Done))).unwrap_or(Ok(Launched::Done))
}

fn launcher<'w>(work: &StackWork<'w>) -> Launcher<'w> {
    let Apply { clients, service, stacks, observation, state, .. } = *work.apply;
    Launcher { clients, service, stacks, observation, state }
}
