//! Renames old containers for `update_order: "start_first"`, and gives them their names back in a
//! rollback.
//!
//! Compose stops the old container before it starts the new one. To let both run side by side (an
//! overlap), renew renames `shop-web-1` to `shop-web-1_old_ID` and hides it from compose, which
//! then creates a new `shop-web-1`. The renamed container is called outgoing, and keeps serving.
//! `overlap` removes it once its successor is good.
//!
//! An outgoing container is `Serving` as long as it may get its name back. It is `Draining` once a
//! proxy is to drop it, and is never used again then.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::remove;
use super::work::{Apply, StackWork};
use crate::observe::Observation;
use crate::report::{Order, STEP_LOG};
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, ContainerId, Outgoing, State, usual_name};
use renew_core::decide::plan::{Action, ServiceKey, Step};

/// Prepares for the new containers of an action: renames the present ones, unless outgoing
/// containers of an earlier try still serve. If the action stops first, removes such outgoing
/// containers instead.
///
/// # Errors
/// When the engine refuses or does not answer.
pub(super) fn make_way(apply: &Apply<'_>, action: &Action) -> Result<(), Problem> {
    let (key, observation) = (action.key(), apply.observation);
    if apply.orders.get(&key) != Some(&Order::StartFirst) {
        return discard(apply, action, observation.outgoing_of(&key));
    }
    let is_worth_keeping = observation.containers_of(&key).any(Container::is_working);
    if action.step == Step::Recreate && is_worth_keeping && !observation.is_still_served(&key) {
        let mut old: Vec<&Container> = observation.containers_of(&key).collect();
        old.sort_by_key(|container| Reverse(container.created));
        for container in old {
            apply.clients.engine()?.rename(&container.id, &Outgoing::Serving.name(container))?;
        }
    }
    Ok(())
}

/// Returns true if the containers that were renamed are the very ones that a rollback would create.
pub(super) fn can_put_back(work: &StackWork<'_>, key: &ServiceKey) -> bool {
    let observation = work.apply.observation;
    let Some(past) = observation.record.service(key) else { return false };
    // A container is of the release if the record has its id, or its image and compose's hash of
    // its definition.
    let is_recorded = |old: &Container| {
        past.containers.contains(&old.id.0)
            || past.image_id == old.image_id.0
                && old.config_hash.as_ref().is_some_and(|hash| past.labels.contains(hash))
    };
    observation.is_still_served(key)
        && work.stack.kept_at_release.contains(&key.service)
        && serving(observation.outgoing_of(key)).into_iter().all(is_recorded)
}

/// Carries out a rollback by giving the outgoing containers their names back. A new container that
/// is healthy may be taking requests, so it is only renamed here, and is drained later.
///
/// # Errors
/// When the engine refuses or does not answer.
pub(super) fn put_back(apply: &Apply<'_>, action: &Action) -> Result<(), Problem> {
    let (key, engine) = (action.key(), apply.clients.engine()?);
    let (working, failed): (Vec<&Container>, Vec<&Container>) =
        apply.observation.containers_of(&key).partition(|new| new.is_working());
    discard(apply, action, failed)?;
    for new in working {
        engine.rename(&new.id, &Outgoing::Draining.name(new))?;
    }
    for old in serving(apply.observation.outgoing_of(&key)) {
        let name = usual_name(old);
        log::info!(target: STEP_LOG, "{}: keep the old {name} (it never stopped)", apply.service.name);
        engine.rename(&old.id, name)?;
        if old.state != State::Running {
            engine.start(&old.id)?;
        }
    }
    Ok(())
}

/// Gives their names back to containers that were renamed for successors which were never created.
/// If a rename fails, the next run tries again.
pub fn restore_names(clients: &Clients<'_>, observation: &Observation) {
    for old in serving(observation.containers.iter()) {
        let name = usual_name(old);
        match clients.engine().and_then(|engine| Ok(engine.rename(&old.id, name)?)) {
            Ok(()) => log::info!("{} is called {name} again", old.name),
            Err(problem) => log::warn!("cannot call {} {name} again: {problem}", old.name),
        }
    }
}

/// Lists the containers of the stack's project that compose must not see.
///
/// # Errors
/// When the engine does not answer.
pub(super) fn hidden(work: &StackWork<'_>) -> Result<BTreeSet<ContainerId>, Problem> {
    let Apply { clients, orders, observation, .. } = work.apply;
    if orders.is_empty() && observation.outgoing.is_empty() {
        return Ok(BTreeSet::new());
    }
    let all = clients.engine()?.containers_with_outgoing(work.stack.project())?.into_iter();
    Ok(all.filter(|it| Outgoing::of(it).is_some()).map(|it| it.id).collect())
}

/// Selects the containers that may get their names back, oldest first.
fn serving<'c>(containers: impl Iterator<Item = &'c Container>) -> Vec<&'c Container> {
    let mut old: Vec<_> =
        containers.filter(|it| Outgoing::of(it) == Some(Outgoing::Serving)).collect();
    old.sort_by_key(|container| container.created);
    old
}

/// Stops and removes these `containers` of the action's compose service.
fn discard<'c>(
    apply: &Apply<'_>,
    action: &Action,
    containers: impl IntoIterator<Item = &'c Container>,
) -> Result<(), Problem> {
    let containers = containers.into_iter().map(|container| container.id.0.clone()).collect();
    remove::remove(apply, &Action { containers, ..action.clone() })
}
