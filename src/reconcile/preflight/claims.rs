//! Defines a claim: a resource that only one container can have at a time, such as host port 443, a
//! container name, a fixed address, or data that it writes.
//!
//! The functions here say which claims a container has, and which ones a definition (the entry of a
//! compose service in the resolved stack) asks for. Comparing the two shows conflicts before a
//! container stops, and handovers, in which a claim passes from one container to another. Changes
//! nothing.

pub(super) mod addresses;
pub(super) mod holders;
pub(super) mod names;
pub(super) mod ports;
pub mod writers;

use std::fmt;

use renew_base::sys::net::ports::Port;
use renew_clients::docker::engine::Container;
use renew_stacks::model::Model;
use renew_stacks::model::network::addresses::{Address, fixed};
use renew_stacks::model::network::ports::wanted;
use renew_stacks::model::storage::data::{Data, reaches, written_by};
use renew_stacks::model::variables::plain;
use renew_stacks::model::views::ServiceView;

/// A resource that only one container can have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Claim {
    /// A port of this host.
    Port(Port),
    /// An explicit container name.
    Name(String),
    /// The name of a network, and an address in it.
    Address(String, Address),
    /// Written data. Containers may share data on purpose, but data that is handed over must not
    /// get its new writer while the old one runs.
    Data(Data),
}

impl Claim {
    /// Returns true if the container has this resource.
    pub fn is_of(&self, container: &Container) -> bool {
        match self {
            Claim::Port(port) => container.ports.iter().any(|theirs| theirs.overlaps(port)),
            Claim::Name(name) => container.name == *name,
            Claim::Address(network, address) => {
                // An end is the container's attachment to one network.
                let mut ends = container.networks.iter().filter(|end| end.is_called(network));
                ends.any(|end| address.is_of(end))
            }
            Claim::Data(data) => container.mounts.iter().any(|mount| data.is_written_by(mount)),
        }
    }

    /// Like [`Claim::is_of`], but the container has to have a port on every address that the claim
    /// asks for. No other container can have the port then.
    pub fn is_exactly_of(&self, container: &Container) -> bool {
        match self {
            Claim::Port(port) => port.is_among(&container.ports),
            Claim::Name(_) | Claim::Address(..) | Claim::Data(_) => self.is_of(container),
        }
    }

    /// Returns true if this is data that one of the containers writes.
    pub fn is_shared_by<'c>(&self, mut containers: impl Iterator<Item = &'c Container>) -> bool {
        self.is_data() && containers.any(|container| self.is_of(container))
    }

    /// Returns true for data, the only claim that containers can share.
    pub fn is_data(&self) -> bool {
        matches!(self, Claim::Data(_))
    }
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Claim::Port(port) => write!(f, "port {}/{}", port.number, port.protocol.name()),
            Claim::Name(name) => write!(f, "the name {name}"),
            Claim::Address(network, address) => write!(f, "the address {address} in {network}"),
            Claim::Data(data) => data.fmt(f),
        }
    }
}

/// Lists the resources of a container that another service might want. Leaves out a name chosen by
/// compose, addresses chosen by the engine, and addresses in the networks of its own project.
pub fn claims_of(container: &Container) -> Vec<Claim> {
    let Container { name, project, compose_service, networks, ports, .. } = container;
    let mut claims = Vec::new();
    if !name.starts_with(&format!("{project}-{compose_service}-")) {
        claims.push(Claim::Name(name.clone()));
    }
    claims.extend(ports.iter().copied().map(Claim::Port));
    for network in networks.iter().filter(|end| !end.name.starts_with(&format!("{project}_"))) {
        for address in &network.chosen {
            claims.push(Claim::Address(network.name.clone(), Address::Ip(*address)));
        }
    }
    claims.extend(written_by(container).into_iter().map(Claim::Data));
    claims
}

/// Lists the resources that a definition needs. Leaves out a port range with more ports than
/// replicas, since no particular port of it is needed.
pub fn needed(model: Model<'_>, declared: ServiceView<'_>) -> Vec<Claim> {
    let n_replicas = usize::try_from(declared.replicas()).unwrap_or(usize::MAX);
    let ports = wanted(declared).into_iter().filter(|choices| choices.len() <= n_replicas.max(1));
    with_ports(model, declared, ports)
}

/// Lists the name, the fixed addresses and the data of a definition, together with these `ports`.
fn with_ports(
    model: Model<'_>,
    declared: ServiceView<'_>,
    ports: impl Iterator<Item = Vec<Port>>,
) -> Vec<Claim> {
    if declared.is_job() {
        return Vec::new();
    }
    let name = declared.container_name().map(plain).map(Claim::Name);
    let ports = ports.flatten().map(Claim::Port);
    let addresses = fixed(model, declared).into_iter();
    let addresses = addresses.map(|(network, _, address)| Claim::Address(network, address));
    let data = reaches(model, declared).into_iter().map(Claim::Data);
    name.into_iter().chain(ports).chain(addresses).chain(data).collect()
}

/// Lists the resources of `other` that a definition may want, including every port of a range.
/// Leaves out data that the definition's `own` containers already share with `other`.
pub fn claimed(
    other: &Container,
    own: &[&Container],
    model: Model<'_>,
    declared: ServiceView<'_>,
) -> Vec<Claim> {
    let mut claims = with_ports(model, declared, wanted(declared).into_iter());
    claims.retain(|claim| !claim.is_shared_by(own.iter().copied()));
    let mut theirs = written_by(other);
    // Data is claimed as `other` mounts it, which may be a folder above or below the wanted one.
    theirs
        .retain(|data| claims.iter().any(|it| matches!(it, Claim::Data(it) if it.overlaps(data))));
    claims.retain(|claim| !claim.is_data() && claim.is_of(other));
    claims.extend(theirs.into_iter().map(Claim::Data));
    claims
}

/// Returns true if a definition still asks for the resource.
pub fn keeps(model: Model<'_>, declared: ServiceView<'_>, claim: &Claim) -> bool {
    match claim {
        Claim::Port(port) => wanted(declared).iter().flatten().any(|own| own.overlaps(port)),
        Claim::Name(name) => declared.container_name().map(plain).as_ref() == Some(name),
        Claim::Address(network, address) => {
            let own = fixed(model, declared);
            own.iter().any(|(name, _, own)| name == network && own == address)
        }
        // With `volumes_from`, the lending container decides about the data.
        Claim::Data(data) => {
            let borrows = declared.borrows_volumes();
            borrows || reaches(model, declared).iter().any(|own| own.contains(data))
        }
    }
}

/// Returns true if the engine may assign the resource unasked: an address in a network that the
/// definition joins without a fixed address.
pub fn may_get(model: Model<'_>, declared: ServiceView<'_>, claim: &Claim) -> bool {
    let Claim::Address(network, address) = claim else { return false };
    let own = fixed(model, declared);
    let chooses = own.iter().any(|(name, _, own)| name == network && own.replaces(address));
    let networks = declared.network_keys();
    networks.iter().any(|key| model.network_name(key) == *network) && !chooses
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{Claim, keeps, may_get};
    use renew_stacks::model::Model;
    use renew_stacks::model::network::addresses::Address;
    use renew_stacks::model::views::ServiceView;

    #[test]
    fn a_released_address_is_detected() {
        let whole = json!({"name": "p", "networks": {"back": {"name": "p_back"}, "other": null}});
        let address = Address::Ip("10.0.0.5".parse().unwrap());
        let claim = Claim::Address("p_back".to_owned(), address);
        let of = |end: Value| json!({"networks": {"back": end}});
        for (declared, expected) in [
            (of(json!({"ipv4_address": "10.0.0.5"})), "keeps it"),
            (of(json!({"ipv4_address": "10.0.0.6"})), ""),
            (of(json!({"ipv6_address": "fd00::6"})), "may get it"),
            (of(json!(null)), "may get it"),
            (json!({"networks": {"other": {"ipv4_address": "10.0.0.5"}}}), ""),
            (json!({"network_mode": "host"}), ""),
        ] {
            let model = Model::new(&whole);
            let found = match (
                keeps(model, ServiceView::new(&declared), &claim),
                may_get(model, ServiceView::new(&declared), &claim),
            ) {
                (true, false) => "keeps it",
                (false, true) => "may get it",
                (false, false) => "",
                (true, true) => "both",
            };
            assert_eq!(found, expected, "{declared}");
        }
    }
}
