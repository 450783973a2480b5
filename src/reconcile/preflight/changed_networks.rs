//! Checks if a network whose definition has changed can be recreated. Changes nothing.
//!
//! Docker cannot give an existing network another subnet, say, so the network has to be removed and
//! created anew. That fails if a container stays attached, or if another network has the subnet,
//! and it has to be known before the first container stops. A change and its rollback pass the same
//! checks.

use std::collections::BTreeMap;

use super::claims::addresses;
use super::lookup::{Blocked, Preflight};
use super::networks::{belongs_to, check_subnet};
use renew_base::problem::{Cause, Problem};
use renew_clients::docker::engine::{Container, NetworkInspected};
use renew_core::decide::plan::{
    DesiredStack, Refusal, RefusalKind, Resource, Step, changed_topology,
};
use renew_core::state::Record;
use renew_stacks::stack::Stack;

/// The containers that are replaced or removed, by compose service.
pub type Leaving<'a> = BTreeMap<&'a str, Vec<&'a Container>>;

/// A network whose definition is not the recorded one.
pub struct ChangedNetwork {
    /// Its `topology` names the network, as `network KEY`.
    pub refusal: Refusal,
    /// The compose services on it that get new containers.
    pub services_to_create: Vec<String>,
    /// True if one of them gets the definition of its current release, and not git's.
    pub returns_to_release: bool,
    pub recreation: Recreation,
}

/// What it takes to give a network its new definition.
pub enum Recreation {
    WithoutRemoval,
    AfterRemoval(NetworkInspected),
    /// The network cannot be removed, or could not be created again.
    Impossible(NetworkInspected, Problem),
}

/// Lists the networks whose definition is not the recorded one, each with its engine name.
pub fn find_changed<'s>(stack: &'s DesiredStack, record: &Record) -> Vec<(Refusal, &'s String)> {
    let changed = changed_topology(stack, &record.memory()).into_iter();
    let networks = changed.filter(|refusal| refusal.kind == RefusalKind::Network);
    networks
        .filter_map(|it| stack.real_names.get(it.topology.as_ref()?).map(|real| (it, real)))
        .collect()
}

/// Examines the changed networks of a stack; none unless the actions create one of its containers.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn examine(
    preflight: &Preflight<'_>,
    stack: &Stack,
    desired: &DesiredStack,
    record: &Record,
) -> Result<Vec<ChangedNetwork>, Problem> {
    let candidates =
        Vec::from_iter(preflight.candidates().filter(|it| desired.service(&it.key).is_some()));
    let Some(first) = candidates.first() else { return Ok(Vec::new()) };
    let leaving = leaving_containers(preflight, stack, desired);
    let mut all = Vec::new();
    for (refusal, engine_name) in find_changed(desired, record) {
        let mut services_to_create =
            Vec::from_iter(candidates.iter().map(|it| it.name().to_owned()));
        services_to_create.retain(|name| refusal.is_about_any(&desired.services[name].networks));
        let returns_to_release =
            services_to_create.iter().any(|name| stack.kept_at_release.contains(name));
        // Nothing has to be removed if the network does not exist. The same holds for a network of
        // another project, if compose is new enough to use such a network as it is.
        let found = preflight.clients.engine()?.network(engine_name)?;
        let own =
            found.filter(|it| belongs_to(it, &desired.project) || !stack.uses_foreign_networks());
        let Some(network) = own else {
            all.push(ChangedNetwork {
                refusal,
                services_to_create,
                returns_to_release,
                recreation: Recreation::WithoutRemoval,
            });
            continue;
        };
        let name = services_to_create.first().map_or(first.name(), String::as_str);
        let definition = stack.model().network(key_of(&refusal));
        // The network has to be removable, and its new subnet free. A rollback needs neither if the
        // change has moved the containers to another network, and has left this one alone.
        let recreation = match check_removable(&network, &desired.project, &leaving) {
            Some(_) if returns_to_release && was_left_behind(&network, &leaving) => {
                Recreation::WithoutRemoval
            }
            Some(problem) => Recreation::Impossible(network, problem),
            None => match check_subnet(preflight, name, engine_name, definition)? {
                Some(problem) => Recreation::Impossible(network, problem),
                None => Recreation::AfterRemoval(network),
            },
        };
        all.push(ChangedNetwork { refusal, services_to_create, returns_to_release, recreation });
    }
    Ok(all)
}

/// The key of a changed network in the compose file.
pub fn key_of(refusal: &Refusal) -> &str {
    refusal.topology.as_ref().map_or("", Resource::name)
}

/// Finds the compose services that need a fixed address outside the subnets of a `network` that
/// cannot be recreated.
pub fn blocked_by_fixed_address(
    preflight: &Preflight<'_>,
    network: &NetworkInspected,
    why_impossible: &Problem,
) -> Blocked {
    let mut blocked = Blocked::new();
    for candidate in preflight.candidates() {
        if let Some(address) = addresses::outside(&candidate, network) {
            let message = format!(
                "{} stays as it is, since it needs the address {address}, and {}",
                candidate.name(),
                why_impossible.message
            );
            blocked.insert(candidate.key, why_impossible.clone().with_message(message));
        }
    }
    blocked
}

/// Lists the containers of a stack's project that the actions replace, remove in a return to the
/// release, or stop for good.
pub fn leaving_containers<'a>(
    preflight: &Preflight<'a>,
    stack: &Stack,
    desired: &DesiredStack,
) -> Leaving<'a> {
    let mut leaving = Leaving::new();
    for action in preflight.actions.iter().filter(|action| action.project == desired.project) {
        let key = action.key();
        let is_replaced = action.makes() && desired.service(&key).is_some();
        let is_undone =
            action.step == Step::Remove && !stack.kept_at_release.is_empty() || action.only_stops();
        let own = preflight.observation.containers.iter().filter(|it| it.belongs_to(&key));
        if is_replaced || is_undone {
            let own = own.filter(|it| is_replaced || action.containers.contains(&it.id.0));
            leaving.insert(&action.compose_service, own.collect());
        }
    }
    leaving
}

/// Returns true if a container is attached to a network. Both sides are asked, because a network
/// does not list a container between two of its restarts.
pub fn is_in(container: &Container, network: &NetworkInspected) -> bool {
    network.containers.contains_key(&container.id)
        || container.networks.iter().any(|it| it.name == network.name)
}

/// Returns true if none of the leaving containers is in `network`. They have then moved to a
/// network of another name, so that this one has not changed.
fn was_left_behind(network: &NetworkInspected, leaving: &Leaving<'_>) -> bool {
    let mut containers = leaving.values().flatten().peekable();
    containers.peek().is_some() && containers.all(|container| !is_in(container, network))
}

/// Checks that a network belongs to the project, and that all containers in it are being replaced.
fn check_removable(
    network: &NetworkInspected,
    project: &str,
    leaving: &Leaving<'_>,
) -> Option<Problem> {
    let mut others = Vec::new();
    for (id, name) in &network.containers {
        if !leaving.values().flatten().any(|container| container.id == *id) {
            others.push(name.as_str());
        }
    }
    let of_project = belongs_to(network, project);
    if others.is_empty() && of_project {
        return None;
    }
    let (why, advice) = if of_project {
        let why = format!("{} would not be recreated with it", others.join(", "));
        (why, "stop or disconnect that, and sync again".to_owned())
    } else {
        let why = format!("it was not made for project {project}");
        (why, format!("look at `docker network inspect {}`", network.name))
    };
    Some(Problem::engine(
        Cause::NetworkInUse,
        format!("network {} cannot be recreated: {why}", network.name),
        format!("{advice}; nothing was stopped"),
    ))
}
