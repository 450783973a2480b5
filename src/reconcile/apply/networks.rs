//! Removes networks that nothing will use again: git has given the network another name, or its
//! project was renamed or taken down. A network that still has a container stays. Volumes are never
//! touched.
//!
//! `changed_networks` handles a network that keeps its name and gets another definition.

use std::collections::BTreeSet;

use super::work::{Apply, StackWork};
use crate::preflight::{belongs_to, is_own};
use renew_base::problem::Problem;
use renew_base::problem::foreign::engine::is_network_gone;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::NetworkInspected;
use renew_core::decide::plan::Action;
use renew_stacks::stack::Stack;

/// Lists the old networks of a stack whose key in the compose file has another `name` by now. They
/// are hidden from compose, because compose 5 would remove them in the first `up`, while the
/// containers of later waves still use them.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn renamed(apply: &Apply<'_>, stack: &Stack) -> Result<Vec<NetworkInspected>, Problem> {
    let model = stack.model();
    let declared: BTreeSet<String> =
        model.networks().map(|(key, _)| model.network_name(key)).collect();
    let own = apply.observation.containers.iter().filter(|it| it.project == stack.project());
    let mut joined = own.flat_map(|container| &container.networks);
    // An older compose leaves such networks alone. And none has been renamed if the containers are
    // in declared networks only.
    if stack.compose_is_before((5, 0)) || joined.all(|it| declared.contains(&it.name)) {
        return Ok(Vec::new());
    }
    let mut networks = apply.clients.engine()?.networks()?;
    networks.retain(|network| {
        belongs_to(network, stack.project())
            && !declared.contains(&network.name)
            && model.networks().any(|(key, it)| !it.is_external() && is_own(network, key))
    });
    Ok(networks)
}

/// Removes the networks that the `actions` have left behind under a former name, as compose would.
pub(super) fn remove_renamed(apply: &Apply<'_>, actions: &[Action]) {
    for stack in &apply.stacks.list {
        if actions.iter().any(|action| action.makes() && action.project == stack.project())
            && let Err(problem) =
                renamed(apply, stack).and_then(|old| remove_empty(apply.clients, &old))
        {
            log::debug!("a network of {} stays: {problem}", stack.project());
        }
    }
}

/// Removes the networks of renamed projects that have no containers left, because the new project
/// may need the same subnets. A network that is in use stays.
pub(super) fn remove_after_rename(apply: &Apply<'_>, removed: &[&Action]) {
    let projects: BTreeSet<&String> = removed.iter().map(|action| &action.project).collect();
    for project in projects.into_iter().filter(|project| apply.stacks.had_another_name(project)) {
        if let Err(problem) = remove_unused(apply.clients, project) {
            log::debug!("a network of {project} stays: {problem}");
        }
    }
}

/// Removes the networks of a project that has no containers left.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn remove_unused(clients: &Clients<'_>, project: &str) -> Result<(), Problem> {
    let engine = clients.engine()?;
    if !engine.containers_with_outgoing(project)?.is_empty() {
        return Ok(());
    }
    let mut networks = engine.networks()?;
    networks.retain(|network| belongs_to(network, project));
    remove_empty(clients, &networks)
}

/// Removes those `networks` that no container is in. Stopped containers count, because they could
/// not start without their network.
fn remove_empty(clients: &Clients<'_>, networks: &[NetworkInspected]) -> Result<(), Problem> {
    let engine = clients.engine()?;
    for network in networks {
        if engine
            .lasting_containers()?
            .iter()
            .flat_map(|it| &it.networks)
            .any(|it| it.name == network.name)
        {
            log::info!("network {} stays: it is in use", network.name);
        } else if let Err(error) = engine.remove_network(&network.id) {
            log::info!("network {} stays: {error}", network.name);
        }
    }
    Ok(())
}

/// Returns true if a start failed because the network is gone, and recreating the container would
/// change nothing else. `docker network prune` removes networks with only stopped containers.
pub(super) fn lost_its_network(work: &StackWork<'_>, action: &Action, failure: &Problem) -> bool {
    let past = work.apply.observation.record.service(&action.key());
    let declared = work.services.get(&action.compose_service);
    let same = past.zip(declared).is_some_and(|(past, declared)| {
        past.definition_sha256 == declared.definition && past.files == declared.files
    });
    same && is_network_gone(&failure.message)
}
