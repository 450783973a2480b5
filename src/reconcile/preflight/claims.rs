//! What only one container of a host can have at a time: who has it, and who wants it. Changes nothing.

use std::fmt;
use std::net::IpAddr;

use serde_json::Value;

use crate::docker::engine::Container;
use crate::reconcile::model::addresses::{Address, fixed};
use crate::reconcile::model::data::{Data, writes, written_by};
use crate::reconcile::model::ports::wanted;
use crate::reconcile::model::variables::plain;
use crate::reconcile::model::{Model, referred};
use crate::sys::ports::Port;

/// Something that only one container can have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Claim {
    /// A port of this host.
    Port(Port),
    /// A name that was chosen for it.
    Name(String),
    /// An address in a network, which has this name.
    Address(String, Address),
    /// What it writes. Several may write the same if that is meant; but nobody takes over what another one
    /// that is to give it up still writes.
    Data(Data),
}

impl Claim {
    /// Whether a container has it.
    #[must_use]
    pub fn is_of(&self, container: &Container) -> bool {
        match self {
            Claim::Port(port) => container.ports.iter().any(|theirs| theirs.overlaps(port)),
            Claim::Name(name) => container.name == *name,
            Claim::Address(network, address) => {
                let mut ends = container.networks.iter().filter(|end| end.is_called(network));
                ends.any(|end| address.is_of(end))
            }
            Claim::Data(data) => container.mounts.iter().any(|mount| data.is_written_by(mount)),
        }
    }

    /// Whether it is data, and one of these containers writes it.
    #[must_use]
    pub fn is_shared_by<'c>(&self, mut containers: impl Iterator<Item = &'c Container>) -> bool {
        self.is_data() && containers.any(|container| self.is_of(container))
    }

    /// Whether others may have it at the same time.
    #[must_use]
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

/// All that a container has of this kind and another service might want: not a name that compose gave it,
/// nor an address that the engine did, or one in a network of its own project.
#[must_use]
pub fn held(container: &Container) -> Vec<Claim> {
    let Container { name, project, compose_service, networks, ports, .. } = container;
    let chosen = !name.starts_with(&format!("{project}-{compose_service}-"));
    let name = chosen.then(|| Claim::Name(name.clone()));
    let shared = networks.iter().filter(|end| !end.name.starts_with(&format!("{project}_")));
    let addresses = shared.flat_map(|end| {
        let of = |address: &IpAddr| Claim::Address(end.name.clone(), Address::Ip(*address));
        end.chosen.iter().map(of)
    });
    let ports = ports.iter().copied().map(Claim::Port);
    let data = written_by(container).into_iter().map(Claim::Data);
    name.into_iter().chain(ports).chain(addresses).chain(data).collect()
}

/// All that one that is `declared` so needs for itself. Of a range of ports that is longer than it has
/// containers it needs some, whichever: these are left out.
#[must_use]
pub fn needed(model: Model<'_>, declared: &Value) -> Vec<Claim> {
    let n_all = usize::try_from(model.replicas(declared)).unwrap_or(usize::MAX);
    let ports = wanted(declared).into_iter().filter(|choices| choices.len() <= n_all.max(1));
    with_ports(model, declared, ports)
}

fn with_ports(
    model: Model<'_>,
    declared: &Value,
    ports: impl Iterator<Item = Vec<Port>>,
) -> Vec<Claim> {
    let name = declared["container_name"].as_str().map(plain).map(Claim::Name);
    let ports = ports.flatten().map(Claim::Port);
    let addresses = fixed(model, declared).into_iter();
    let addresses = addresses.map(|(network, _, address)| Claim::Address(network, address));
    let data = writes(model, declared).into_iter().map(Claim::Data);
    name.into_iter().chain(ports).chain(addresses).chain(data).collect()
}

/// What a container has that one that is `declared` so may want, all ports of a range among it. Nothing
/// changes hands of what its `own` containers write already, beside the other one.
#[must_use]
pub fn claimed<'c>(
    other: &Container,
    own: impl Iterator<Item = &'c Container> + Clone,
    (model, declared): (Model<'_>, &Value),
) -> Vec<Claim> {
    let shares = |claim: &Claim| claim.is_shared_by(own.clone());
    let all = with_ports(model, declared, wanted(declared).into_iter());
    all.into_iter().filter(|claim| claim.is_of(other) && !shares(claim)).collect()
}

/// Whether what is `declared` so goes on having that.
#[must_use]
pub fn keeps(model: Model<'_>, declared: &Value, claim: &Claim) -> bool {
    match claim {
        Claim::Port(port) => wanted(declared).iter().flatten().any(|own| own.overlaps(port)),
        Claim::Name(name) => declared["container_name"].as_str().map(plain).as_ref() == Some(name),
        Claim::Address(network, address) => {
            let own = fixed(model, declared);
            own.iter().any(|(one, _, own)| one == network && own == address)
        }
        // Of what it shares with a whole container, that one is asked.
        Claim::Data(data) => {
            let borrows = declared["volumes_from"].as_array().is_some_and(|all| !all.is_empty());
            borrows || writes(model, declared).contains(data)
        }
    }
}

/// Whether what is `declared` so may be given that by the engine, without asking for it: an address of a
/// network that it is in.
#[must_use]
pub fn may_get(model: Model<'_>, declared: &Value, claim: &Claim) -> bool {
    let Claim::Address(network, address) = claim else { return false };
    let own = fixed(model, declared);
    let chooses = own.iter().any(|(one, _, own)| one == network && own.replaces(address));
    let networks = referred(&declared["networks"]);
    networks.iter().any(|one| model.real_name("networks", one) == *network) && !chooses
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{Claim, keeps, may_get};
    use crate::reconcile::model::Model;
    use crate::reconcile::model::addresses::Address;

    #[test]
    fn who_lets_go_of_an_address() {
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
            let found = match (keeps(model, &declared, &claim), may_get(model, &declared, &claim)) {
                (true, false) => "keeps it",
                (false, true) => "may get it",
                (false, false) => "",
                (true, true) => "both",
            };
            assert_eq!(found, expected, "{declared}");
        }
    }
}
