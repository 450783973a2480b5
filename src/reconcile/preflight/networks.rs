//! Checks the networks and volumes of a new container before the old one stops. An external network
//! or volume must exist, or be created in time by another stack (its provider). Compose must be
//! able to create the other networks: their names and subnets have to be free.

use super::lookup::{Candidate, Preflight};
use super::providers;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::net::http::Cidr;
use renew_clients::docker::engine::{AddressPool, NetworkInspected};
use renew_core::decide::plan::{Resource, Step};
use renew_stacks::model::variables::plain;
use renew_stacks::model::views::{AddressBlock, NetworkView, ServiceView};

/// The label with a network's key in the compose file.
const NAME: &str = "com.docker.compose.network";
/// The label with a network's project.
const PROJECT: &str = "com.docker.compose.project";

/// Reports the first network that is not available.
pub(super) fn check(
    preflight: &Preflight<'_>,
    candidate: &Candidate<'_>,
) -> Result<Option<Problem>, Problem> {
    // A swarm node sees a network of the swarm only after its first use on that node.
    let may_come = || preflight.clients.info().is_some_and(|info| info.in_a_swarm);
    if let Some(name) = named_in_mode(candidate.declared)
        && preflight.network(&name)?.is_none()
        && !may_come()
    {
        return Ok(absent(preflight, candidate, &Resource::Network(name)));
    }
    for key in candidate.declared.network_keys() {
        let definition = candidate.model().network(&key);
        let name = candidate.model().network_name(&key);
        let found = preflight.network(&name)?;
        // An external network has to exist. Any other may exist only if compose made it for this
        // key, unless compose is new enough to use such a network as it is.
        let problem = match (definition.is_external(), found) {
            (true, None) if may_come() => None,
            (true, None) => absent(preflight, candidate, &Resource::Network(name.clone())),
            (true, Some(_)) => None,
            (false, Some(found))
                if !is_own(found, &key) && !candidate.stack.uses_foreign_networks() =>
            {
                Some(foreign(candidate, found))
            }
            // The network is kept, or recreated after the checks of `changed_networks`.
            (false, Some(_)) => None,
            (false, None) => check_subnet(preflight, candidate.name(), &name, definition)?,
        };
        if problem.is_some() {
            return Ok(problem);
        }
    }
    Ok(None)
}

/// Reports the first external volume that is missing.
pub(super) fn check_volumes(
    preflight: &Preflight<'_>,
    candidate: &Candidate<'_>,
) -> Result<Option<Problem>, Problem> {
    for name in candidate.model().external_volumes(candidate.declared) {
        if !preflight.clients.engine()?.has_volume(&name)? {
            return Ok(absent(preflight, candidate, &Resource::Volume(name)));
        }
    }
    Ok(None)
}

/// Reports a missing external network or volume, unless its provider creates it in time.
fn absent(
    preflight: &Preflight<'_>,
    candidate: &Candidate<'_>,
    resource: &Resource,
) -> Option<Problem> {
    let needs = format!("{} needs the external {resource}", candidate.name());
    let cause = if resource.is_network() { Cause::NetworkMissing } else { Cause::VolumeMissing };
    // Advise creating it by hand only if no stack creates it, since it would be in that stack's
    // way.
    let Some(provider) = providers::find(preflight, resource) else {
        let resolution = create_by_hand(resource);
        return Some(Problem::engine(cause, format!("{needs}, which does not exist"), resolution));
    };
    let message = format!("{needs}, which {} has yet to create", provider.name);
    (!provider.is_in_time).then(|| Problem::engine(cause, message, provider.resolution()))
}

/// The resolution for a missing external `network` or `volume` that no stack creates.
pub fn create_by_hand(resource: &Resource) -> String {
    let restore = if resource.is_network() { "" } else { ", or bring back the one with the data" };
    format!("`docker {} create {}`{restore}", resource.kind(), resource.name())
}

/// Reports another network that occupies the subnet of a new `network`, which a compose service
/// needs.
pub(super) fn check_subnet(
    preflight: &Preflight<'_>,
    compose_service: &str,
    network: &str,
    definition: NetworkView<'_>,
) -> Result<Option<Problem>, Problem> {
    let Some((subnet, holder)) = holder_of_subnet(preflight, network, definition)? else {
        return Ok(None);
    };
    let message = format!(
        "{compose_service} needs the network {network} with the subnet {subnet}, which {} has",
        describe_network(holder)
    );
    let resolution = format!(
        "declare another `subnet:`, or `docker network rm {}` if nobody needs it",
        holder.name
    );
    Ok(Some(Problem::engine(Cause::SubnetTaken, message, resolution)))
}

/// Finds another network that occupies a subnet of `definition` and keeps it. The host's routes do
/// not matter: the engine checks them only when it chooses a subnet itself (moby
/// `libnetwork/ipam`).
fn holder_of_subnet<'p>(
    preflight: &'p Preflight<'_>,
    own_network: &str,
    definition: NetworkView<'_>,
) -> Result<Option<(Cidr, &'p NetworkInspected)>, Problem> {
    // Other drivers have address spaces of their own.

    if !definition.has_default_ipam() || definition.driver() == Some("overlay") {
        return Ok(None);
    }
    for subnet in subnets(definition) {
        for network in preflight.networks()?.iter().filter(|network| network.has_shared_pools) {
            let mut occupied = network.pools.iter().filter_map(|pool| pool.subnet);
            if network.name != own_network
                && occupied.any(|other| other.overlaps(&subnet))
                && !will_free(preflight, network, &subnet)
            {
                return Ok(Some((subnet, network)));
            }
        }
    }
    Ok(None)
}

/// Lists the names of the networks that occupy subnets of the candidate's new networks.
pub(super) fn holders_of_subnets(
    preflight: &Preflight<'_>,
    candidate: &Candidate<'_>,
) -> Result<Vec<String>, Problem> {
    let mut holders = Vec::new();
    for key in candidate.declared.network_keys() {
        let definition = candidate.model().network(&key);
        let name = candidate.model().network_name(&key);
        if !definition.is_external()
            && !preflight.networks()?.iter().any(|network| network.name == name)
        {
            let holder = holder_of_subnet(preflight, &name, definition)?;
            holders.extend(holder.map(|(_, holder)| holder.name.clone()));
        }
    }
    Ok(holders)
}

/// Returns true if this run frees the subnet before it creates containers: the network is
/// recreated with other subnets, or removed with its renamed project.
fn will_free(preflight: &Preflight<'_>, network: &NetworkInspected, subnet: &Cidr) -> bool {
    let (Some(project), Some(key)) = (network.labels.get(PROJECT), network.labels.get(NAME)) else {
        return false;
    };
    let mut actions = preflight.actions.iter().filter(|action| action.project == *project);
    let removes = actions.clone().any(|action| action.step == Step::Remove);
    if removes && preflight.stacks.had_another_name(project) {
        return true;
    }
    for stack in preflight.stacks.list.iter().filter(|stack| stack.project() == project) {
        let definition = stack.model().network(key);
        if definition.is_declared() {
            let subnets = subnets(definition);
            // Without a declared subnet, the engine might choose the same one again.
            let keeps = subnets.is_empty() || subnets.iter().any(|other| other.overlaps(subnet));
            // The network is recreated only if the run creates a container of its project.
            return !keeps && actions.any(|action| action.makes());
        }
    }
    false
}

/// Returns the network that `network_mode` names, unless its value is a keyword or a reference.
pub fn named_in_mode(declared: ServiceView<'_>) -> Option<String> {
    let mode = declared.network_mode().map(plain)?;
    let has_meaning = ["", "default", "bridge", "host", "none"].contains(&&*mode);
    (!has_meaning && !mode.contains(':')).then_some(mode)
}

/// Lists the address pools of a network definition.
pub(super) fn pools(definition: NetworkView<'_>) -> Vec<AddressPool> {
    let is_bridge = definition.driver().is_none_or(|driver| driver == "bridge");
    let mut pools = Vec::new();
    for AddressBlock { subnet, range, gateway, auxiliary } in definition.address_blocks() {
        pools.push(AddressPool::declared(
            &subnet,
            &range,
            &gateway,
            auxiliary.into_iter(),
            is_bridge,
        ));
    }
    pools
}

/// Lists the subnets of a network definition.
fn subnets(definition: NetworkView<'_>) -> Vec<Cidr> {
    pools(definition).iter().filter_map(|pool| pool.subnet).collect()
}

/// Returns true if compose created the network for this key of a compose file.
pub fn is_own(found: &NetworkInspected, key: &str) -> bool {
    found.labels.get(NAME).is_some_and(|name| name == key)
}

/// Returns true if compose created the network for this project.
pub fn belongs_to(network: &NetworkInspected, project: &str) -> bool {
    network.labels.get(PROJECT).is_some_and(|label| label == project)
}

fn foreign(candidate: &Candidate<'_>, found: &NetworkInspected) -> Problem {
    let (name, network) = (candidate.name(), &found.name);
    let (origin, resolution) = match (found.labels.get(PROJECT), found.labels.get(NAME)) {
        // The project has changed the key of the network.
        (Some(project), Some(key)) if *project == candidate.key.project => (
            format!("as {key} of the same project"),
            format!("call it {key} in the compose file, or give the new one another `name:`"),
        ),
        (project, _) => (
            project.map_or_else(
                || "and was not made by compose".to_owned(),
                |other| format!("and was made by project {other}"),
            ),
            format!(
                "`docker network rm {network}` if nobody needs it, or declare it `external: true`"
            ),
        ),
    };
    let message = format!("{name} needs the network {network}, which exists {origin}");
    Problem::engine(Cause::NetworkForeign, message, resolution)
}

fn describe_network(network: &NetworkInspected) -> String {
    let project = network.labels.get(PROJECT).map(|project| format!(" of project {project}"));
    format!("the network {}{}", network.name, project.unwrap_or_default())
}
