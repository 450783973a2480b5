//! Finds the *extra networks* of a container: those that somebody has joined it to by hand.
//!
//! After `docker network connect proxy web`, the next update would cut `web` off from `proxy`,
//! since compose knows nothing of that network. So renew notes such networks before it replaces a
//! container, and joins the successor to them. This file says for each whether that is possible,
//! and words the warnings for the user. Changes nothing.

use std::collections::BTreeSet;
use std::net::IpAddr;

use serde_json::{Value, json};

use super::networks::asked_for;
use renew_base::problem::{Cause, Problem};
use renew_clients::docker::engine::{Container, Endpoints, Engine, NetworkInspected};
use renew_core::state::Record;
use renew_core::state::record::extra_network::{ExtraNetwork, Heir};
use renew_stacks::stack::{Stacks, declared};

/// The places of the fixed addresses in the settings of an endpoint.
const ADDRESSES: [&str; 2] = ["/IPAMConfig/IPv4Address", "/IPAMConfig/IPv6Address"];

/// Lists the networks of a container that neither compose nor its release has given it. Makes no
/// request if it has only those of the release.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn find(
    engine: &Engine,
    record: &Record,
    container: &Container,
) -> Result<Vec<ExtraNetwork>, Problem> {
    let release = record.service(&container.key());
    let released =
        release.map(|it| asked_for(&it.definition, &container.project)).unwrap_or_default();
    let mut others = BTreeSet::new();
    for network in &container.networks {
        if !released.iter().any(|name| network.is_called(name)) {
            others.insert(network.name.as_str());
        }
    }
    if others.iter().all(|name| matches!(*name, "host" | "none")) {
        return Ok(Vec::new());
    }
    // `first` is the network in which the container was created. `added` has those that somebody
    // other than compose has added.
    let Endpoints { first, mut added } = Endpoints::read(engine, container)?;
    added.retain(|name, _| others.contains(name.as_str()));
    let extras = added.into_iter().map(|(name, settings)| ExtraNetwork {
        key: container.key(),
        replica: container.number,
        name,
        settings,
        container: container.id.0.clone(),
        beside: first.clone(),
        heir: Heir::Successor,
    });
    Ok(extras.collect())
}

/// What becomes of an extra network when its container is replaced.
#[derive(Debug, PartialEq)]
pub enum Fate {
    /// renew joins the successor to it.
    Joined,
    /// renew joins the successor, but without this fixed address, which the network no longer
    /// offers.
    JoinedWithout(IpAddr),
    /// Compose joins it, with the settings of git.
    Declared,
    /// The definition has another `network_mode`.
    OtherMode,
    /// The service's `contained` setting, which limits what its containers may use, forbids it.
    Forbidden,
    /// The engine no longer has it.
    Gone,
}

impl Fate {
    /// The fate of a network under the definitions of `stacks`.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn of(extra: &ExtraNetwork, stacks: &Stacks, engine: &Engine) -> Result<Fate, Problem> {
        if let Some(fate) = Fate::by_git(extra, stacks) {
            return Ok(fate);
        }
        if stacks.contained.as_ref().is_some_and(|limits| !limits.may_join(&extra.name)) {
            return Ok(Fate::Forbidden);
        }
        let Some(network) = engine.network(&extra.name)? else { return Ok(Fate::Gone) };
        for address in fixed_addresses(extra) {
            if !offers(engine, &network, address, extra)? {
                return Ok(Fate::JoinedWithout(address));
            }
        }
        Ok(Fate::Joined)
    }

    /// The fate of a network, if the definition alone decides it. A container that has always had
    /// `network_mode: bridge` can be in further networks, and keeps them.
    pub fn by_git(extra: &ExtraNetwork, stacks: &Stacks) -> Option<Fate> {
        let (stack, service) = declared(&stacks.list, &extra.key)?;
        let networks = asked_for(&stack.model().definition(service), &extra.key.project);
        if networks.contains(&extra.name) {
            return Some(Fate::Declared);
        }
        // A `network_mode` that does not ask for the network in which the old container was created
        // is a change of mode.
        let has_mode = service.network_mode().is_some();
        (has_mode && !networks.contains(&extra.beside)).then_some(Fate::OtherMode)
    }

    /// The settings with which renew joins the network, if it does.
    pub fn settings(&self, extra: &ExtraNetwork) -> Option<Value> {
        let mut settings = extra.settings.clone();
        match self {
            Fate::Joined => {}
            Fate::JoinedWithout(_) => drop(settings.as_object_mut()?.remove("IPAMConfig")),
            Fate::Declared | Fate::OtherMode | Fate::Forbidden | Fate::Gone => return None,
        }
        Some(settings)
    }

    /// Describes what the successor loses, if anything.
    pub fn loss(&self, extra: &ExtraNetwork) -> Option<Problem> {
        let network = format!("the network {}", extra.name);
        let (lost, why) = match self {
            Fate::Joined | Fate::Declared => return None,
            Fate::JoinedWithout(address) => (
                format!("its address {address} in {network}"),
                "it is taken, or outside the subnet",
            ),
            Fate::OtherMode => (network, "git sets network_mode"),
            Fate::Forbidden => (network, "`contained` does not allow it"),
            Fate::Gone => (network, "it does not exist any more"),
        };
        Some(loss(extra, &lost, why))
    }
}

/// The warning that a successor has `lost` a network or an address.
pub fn loss(extra: &ExtraNetwork, lost: &str, why: &str) -> Problem {
    let message = format!("{} loses {lost}, which was joined by hand: {why}", extra.key.service);
    Problem::setup(Cause::NotConnected, message, "if it is needed, declare it in the compose file")
}

/// Advises to declare each extra network of the containers of `stacks`.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn advice(engine: &Engine, record: &Record, stacks: &Stacks) -> Result<Vec<Problem>, Problem> {
    let mut extras = Vec::new();
    for project in stacks.projects() {
        for container in engine.containers(&project)? {
            extras.extend(find(engine, record, &container)?);
        }
    }
    let mut warnings = Vec::new();
    for extra in extras.iter().filter(|it| declared(&stacks.list, &it.key).is_some()) {
        let ExtraNetwork { key, name, .. } = extra;
        let fate = Fate::of(extra, stacks, engine)?;
        let keeper = if fate == Fate::Joined { "compose by hand" } else { "the next update" };
        let warning = Problem::setup(
            Cause::NetworkForeign,
            format!(
                "{} was joined to the network {name} by hand, and {keeper} may drop that",
                key.service
            ),
            format!(
                "declare it: add `{name}: {}` to the `networks` of {}, and `{name}: {{external: true}}` to those \
                 of the file; add `default: {{}}` too if it has none yet",
                as_declared(extra),
                key.service
            ),
        );
        if fate != Fate::Declared && !warnings.contains(&warning) {
            warnings.push(warning);
        }
    }
    Ok(warnings)
}

/// The aliases and addresses of an extra network, under the keys of a compose file.
fn as_declared(extra: &ExtraNetwork) -> Value {
    let mut keys = json!({});
    if extra.settings["Aliases"][0].is_string() {
        keys["aliases"] = extra.settings["Aliases"].clone();
    }
    for address in fixed_addresses(extra) {
        let key = if address.is_ipv4() { "ipv4_address" } else { "ipv6_address" };
        keys[key] = json!(address);
    }
    keys
}

/// The addresses that were chosen for the container.
pub fn fixed_addresses(extra: &ExtraNetwork) -> impl Iterator<Item = IpAddr> {
    ADDRESSES.iter().filter_map(|place| extra.settings.pointer(place)?.as_str()?.parse().ok())
}

/// Returns true if a container is the replica that has had an extra network.
pub fn is_for(extra: &ExtraNetwork, container: &Container) -> bool {
    container.belongs_to(&extra.key) && container.number == extra.replica
}

/// Returns true if `address` lies in a subnet of the network, and no other container has it.
/// Otherwise the engine would refuse to start the successor.
fn offers(
    engine: &Engine,
    network: &NetworkInspected,
    address: IpAddr,
    extra: &ExtraNetwork,
) -> Result<bool, Problem> {
    for other in engine.running_containers()?.iter().filter(|it| !is_for(extra, it)) {
        if other.networks.iter().any(|it| it.id == network.id && it.addresses.contains(&address)) {
            return Ok(false);
        }
    }
    Ok(network.pools.iter().any(|pool| pool.subnet.is_none_or(|it| it.contains(address))))
}
