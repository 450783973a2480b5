//! Removes networks whose changed definition or name was accepted, or whose project was renamed or
//! taken down. Volumes are never touched.

use std::collections::{BTreeMap, BTreeSet};

use super::work::{Apply, StackWork};
use crate::decide::plan::{
    Action, DangerKind, Desired, DesiredStack, ServiceKey, changed_topology,
};
use crate::decide::waves::waves;
use crate::docker::engine::{Container, NetworkInspected};
use crate::problem::foreign::engine::is_network_gone;
use crate::problem::{Cause, Problem};
use crate::reconcile::clients::Clients;
use crate::reconcile::preflight::is_own;
use crate::reconcile::stack::Stack;
use crate::state::Record;

/// The label in which compose records the project of a network.
const PROJECT: &str = "com.docker.compose.project";

/// Lists the networks whose definition changed, each by its key in the record and its engine name.
fn changed_networks<'s>(stack: &'s DesiredStack, record: &Record) -> Vec<(String, &'s str)> {
    let mut changed = Vec::new();
    for danger in changed_topology(stack, &record.memory()) {
        if danger.kind == DangerKind::Network
            && let Some(real) = stack.real_names.get(&danger.topology)
        {
            changed.push((danger.topology, real.as_str()));
        }
    }
    changed
}

/// Returns true if the networks or volumes of a project are about to change.
pub fn changes(desired: &Desired, record: &Record, project: &str) -> bool {
    let mut stacks = desired.stacks.iter().filter(|stack| stack.project == project);
    stacks.any(|stack| !changed_topology(stack, &record.memory()).is_empty())
}

impl Apply<'_> {
    /// Removes the networks whose definition changed, so that compose recreates them. Depending on
    /// its version, compose itself ignores the change, or gets stuck without the whole stack. The
    /// containers in them are stopped but kept: their replacements take over the anonymous volumes.
    ///
    /// Returns the networks that are gone, with their projects.
    ///
    /// # Errors
    /// When another container is in such a network (then nothing was stopped), or the engine
    /// refuses.
    pub fn release(&self, todo: &[Action]) -> Result<BTreeSet<(String, String)>, Problem> {
        let mut gone = BTreeSet::new();
        for (stack, desired) in self.stacks.list.iter().zip(&self.desired.stacks) {
            let mut acting: BTreeSet<ServiceKey> =
                todo.iter().filter(|action| action.makes()).map(Action::key).collect();
            acting.retain(|key| desired.service(key).is_some());
            if acting.is_empty() {
                continue;
            }
            let mut leaving: BTreeMap<&str, Vec<&Container>> = BTreeMap::new();
            for key in &acting {
                leaving.insert(&key.service, self.observation.containers_of(key).collect());
            }
            let mut networks = Vec::new();
            for (name, real) in changed_networks(desired, &self.observation.record) {
                if let Some(network) = self.clients.engine()?.network(real)?
                    && (belongs_to(&network, &desired.project) || !stack.uses_foreign_networks())
                {
                    check_removable(&network, &desired.project, &leaving)?;
                    networks.push(network);
                }
                gone.insert((desired.project.clone(), name));
            }
            let names = leaving.keys().map(|name| (*name).to_owned()).collect();
            let order = waves(&names, &stack.model().depends_on());
            for name in order.iter().rev().flatten() {
                let grace = stack.model().longest_stop(&[name]);
                for container in leaving.get(name.as_str()).into_iter().flatten() {
                    if networks.iter().any(|network| network.containers.contains_key(&container.id))
                    {
                        self.clients.own_stops.borrow_mut().insert(container.id.0.clone());
                        self.clients.engine()?.stop(&container.id, grace)?;
                    }
                }
            }
            for network in networks {
                let service = self.service.name.as_str();
                log::info!("{service}: removing network {} to recreate it", network.name);
                self.clients.engine()?.remove_network(&network.id)?;
            }
        }
        Ok(gone)
    }
}

/// Lists the networks that containers of a stack are in, and for whose key it declares another name.
/// Compose 5 would remove them in the first `up`, while the containers of later waves still use them.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn renamed(apply: &Apply<'_>, stack: &Stack) -> Result<Vec<NetworkInspected>, Problem> {
    let model = stack.model();
    let declared: BTreeSet<String> =
        model.section("networks").map(|(key, _)| model.real_name("networks", key)).collect();
    let own = apply.observation.containers.iter().filter(|it| it.project == stack.project());
    let mut joined = own.flat_map(|container| &container.networks);
    if stack.compose_is_before((5, 0)) || joined.all(|it| declared.contains(&it.name)) {
        return Ok(Vec::new());
    }
    let mut networks = apply.clients.engine()?.networks()?;
    networks.retain(|network| {
        belongs_to(network, stack.project())
            && !declared.contains(&network.name)
            && model
                .section("networks")
                .any(|(key, it)| it["external"] != true && is_own(network, key))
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

/// Removes those `networks` that no container is in. A stopped one could not start without its own.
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

/// Checks that a network belongs to the project, and that all containers in it are being replaced.
fn check_removable(
    network: &NetworkInspected,
    project: &str,
    leaving: &BTreeMap<&str, Vec<&Container>>,
) -> Result<(), Problem> {
    let mut others = Vec::new();
    for (id, name) in &network.containers {
        if !leaving.values().flatten().any(|container| container.id == *id) {
            others.push(name.as_str());
        }
    }
    let of_project = belongs_to(network, project);
    if others.is_empty() && of_project {
        return Ok(());
    }
    let why = if of_project {
        format!("{} would not be recreated with it", others.join(", "))
    } else {
        format!("it was not made for project {project}")
    };
    Err(Problem::engine(
        Cause::NetworkInUse,
        format!("network {} cannot be recreated: {why}", network.name),
        format!("look at `docker network inspect {}`; nothing was stopped", network.name),
    ))
}

fn belongs_to(network: &NetworkInspected, project: &str) -> bool {
    network.labels.get(PROJECT).is_some_and(|label| label == project)
}
