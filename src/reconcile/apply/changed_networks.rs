//! Removes networks whose definition changes, so that compose recreates them. Depending on its version,
//! compose itself ignores the change, or gets stuck without the whole stack.
//!
//! The way forward needs consent, and fails if a network is in use. The way back to a release needs none, and
//! must not fail: a network that others still use then stays as it is.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::networks::belongs_to;
use super::work::{Apply, StackWork};
use crate::decide::plan::{
    Action, Danger, DangerKind, Desired, DesiredStack, Step, changed_topology,
};
use crate::decide::waves::waves;
use crate::docker::engine::{Container, NetworkInspected};
use crate::problem::{Cause, Problem};
use crate::reconcile::stack::Stack;
use crate::state::Record;

/// The containers that are replaced or removed, by compose service.
type Leaving<'a> = BTreeMap<&'a str, Vec<&'a Container>>;

/// Lists the networks whose definition is not the recorded one, each with its engine name.
fn find<'s>(stack: &'s DesiredStack, record: &Record) -> Vec<(Danger, &'s String)> {
    let changed = changed_topology(stack, &record.memory()).into_iter();
    let networks = changed.filter(|danger| danger.kind == DangerKind::Network);
    networks.filter_map(|it| stack.real_names.get(&it.topology).map(|real| (it, real))).collect()
}

/// Returns true if the networks or volumes of a project are about to change.
pub fn changes(desired: &Desired, record: &Record, project: &str) -> bool {
    let mut stacks = desired.stacks.iter().filter(|stack| stack.project == project);
    stacks.any(|stack| !changed_topology(stack, &record.memory()).is_empty())
}

impl Apply<'_> {
    /// Removes the changed networks of one stack, and returns their keys in the `record`.
    ///
    /// # Errors
    /// When another container is in the way of an accepted change (then nothing was stopped), or the engine
    /// refuses.
    pub fn release(
        &self,
        (stack, desired): (&Stack, &DesiredStack),
        todo: &[Action],
        record: &Record,
        notes: &mut Vec<String>,
    ) -> Result<Vec<String>, Problem> {
        let (mut keys, mut networks) = (Vec::new(), Vec::new());
        if !todo.iter().any(|action| action.makes() && desired.service(&action.key()).is_some()) {
            return Ok(keys);
        }
        let leaving = self.leaving(stack, desired, todo);
        let observed = find(desired, &self.observation.record);
        for (danger, real) in find(desired, record) {
            let is_gone = observed.iter().all(|(it, _)| it.topology != danger.topology);
            let goes_back = desired.services.iter().any(|(name, service)| {
                stack.recorded.contains(name)
                    && leaving.contains_key(name.as_str())
                    && service.networks.contains(&danger.topology)
            });
            let is_accepted = self.observation.record.accepted.contains(&danger.fingerprint);
            if !(is_gone || goes_back || is_accepted) {
                continue;
            }
            if let Some(network) = self.clients.engine()?.network(real)?
                && (belongs_to(&network, &desired.project) || !stack.uses_foreign_networks())
            {
                match check_removable(&network, &desired.project, &leaving) {
                    Ok(()) => networks.push(network),
                    Err(problem) if !goes_back => return Err(problem),
                    Err(_) if was_left_behind(&network, &leaving) => {}
                    Err(problem) => {
                        notes.push(format!("{}; so it is not taken back", problem.message));
                        continue;
                    }
                }
            }
            keys.push(danger.topology);
        }
        self.remove_networks(stack, &networks, &leaving)?;
        Ok(keys)
    }

    fn leaving<'a>(
        &'a self,
        stack: &Stack,
        desired: &DesiredStack,
        todo: &'a [Action],
    ) -> Leaving<'a> {
        let mut leaving = Leaving::new();
        for action in todo.iter().filter(|action| action.project == desired.project) {
            let key = action.key();
            let is_replaced = action.makes() && desired.service(&key).is_some();
            let is_undone = action.step == Step::Remove && !stack.recorded.is_empty();
            let own = self.observation.containers.iter().filter(|it| it.belongs_to(&key));
            if is_replaced || is_undone {
                let own = own.filter(|it| is_replaced || action.containers.contains(&it.id.0));
                leaving.insert(&action.compose_service, own.collect());
            }
        }
        leaving
    }

    /// The containers in the `networks` are stopped but kept: their replacements take over the anonymous volumes.
    fn remove_networks(
        &self,
        stack: &Stack,
        networks: &[NetworkInspected],
        leaving: &Leaving<'_>,
    ) -> Result<(), Problem> {
        let names = leaving.keys().map(|name| (*name).to_owned()).collect();
        let order = waves(&names, &stack.model().depends_on());
        for name in order.iter().rev().flatten() {
            let grace = stack.model().longest_stop(&[name]);
            for container in leaving.get(name.as_str()).into_iter().flatten() {
                if networks.iter().any(|network| is_in(container, network)) {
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
        Ok(())
    }
}

/// Makes each changed network that stays external in a `model`, so that compose does not recreate it.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn shield(work: &StackWork<'_>, model: &mut Value) -> Result<(), Problem> {
    let Apply { clients, desired, observation, .. } = *work.apply;
    for (_, real) in find(&desired.stacks[work.index], &observation.record) {
        let networks = model.get_mut("networks").and_then(Value::as_object_mut);
        for (key, network) in networks.into_iter().flatten() {
            if work.stack.model().real_name("networks", key) == *real
                && clients.engine()?.network(real)?.is_some()
            {
                *network = json!({ "name": real.replace('$', "$$"), "external": true });
            }
        }
    }
    Ok(())
}

/// A network does not list a container between two of its restarts.
fn is_in(container: &Container, network: &NetworkInspected) -> bool {
    network.containers.contains_key(&container.id)
        || container.networks.iter().any(|it| it.name == network.name)
}

/// Returns true if the containers have moved to a network of another name, so that this one has not changed.
fn was_left_behind(network: &NetworkInspected, leaving: &Leaving<'_>) -> bool {
    let mut containers = leaving.values().flatten().peekable();
    containers.peek().is_some() && containers.all(|container| !is_in(container, network))
}

/// Checks that a network belongs to the project, and that all containers in it are being replaced.
fn check_removable(
    network: &NetworkInspected,
    project: &str,
    leaving: &Leaving<'_>,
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
