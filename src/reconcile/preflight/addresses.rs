//! Addresses that a compose file fixes: they have to lie in the network, and nobody else may have them. What
//! the containers have that it replaces is free by then.

use std::fmt;
use std::net::IpAddr;

use serde_json::Value;

use super::networks::pools;
use super::{Candidate, Claim, Preflight, plain, who};
use crate::decide::plan::{Action, Step};
use crate::docker::engine::{Container, Network};
use crate::problem::{Cause, Problem};
use crate::reconcile::model::{Model, referred};
use crate::sys::http::Cidr;

/// An address that a container is to have in a network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Address {
    /// Of the network's.
    Ip(IpAddr),
    /// Of its interface.
    Mac(String),
}

impl Address {
    /// Whether an interface has it.
    #[must_use]
    pub fn is_of(&self, end: &Network) -> bool {
        match self {
            Address::Ip(address) => end.addresses.contains(address),
            Address::Mac(address) => end.mac.eq_ignore_ascii_case(address),
        }
    }

    /// Whether both cannot be had by one interface.
    #[must_use]
    pub fn replaces(&self, other: &Address) -> bool {
        match (self, other) {
            (Address::Ip(one), Address::Ip(other)) => one.is_ipv4() == other.is_ipv4(),
            (Address::Mac(_), Address::Mac(_)) => true,
            _ => false,
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Address::Ip(address) => address.fmt(f),
            Address::Mac(address) => f.write_str(address),
        }
    }
}

impl Preflight<'_> {
    /// What the engine said when it did not start a container, with who is in the way if that can be seen:
    /// after a reboot the first to come up may have taken what is another's.
    #[must_use]
    pub fn explain(&self, action: &Action, refused: Problem) -> Problem {
        let key = action.key();
        let Some((stack, declared)) = self.declared(&key) else { return refused };
        let candidate = Candidate { action, key, stack, declared };
        let found = match refused.cause {
            Cause::AddressTaken => self.address(&candidate),
            Cause::PortTaken => self.port(&candidate),
            _ => Ok(None),
        };
        found.ok().flatten().unwrap_or(refused)
    }

    /// The first fixed address that cannot be had.
    pub(super) fn address(&self, candidate: &Candidate<'_>) -> Result<Option<Problem>, Problem> {
        for (network, key, address) in fixed(candidate.model(), candidate.declared) {
            let found = match &address {
                Address::Ip(ip) if !self.has_already(candidate, &network, &address)? => {
                    self.place(candidate, (&network, &key), *ip)?
                }
                Address::Ip(_) | Address::Mac(_) => None,
            };
            let found = match found {
                None => self.holder(candidate, &network, &address)?,
                found => found,
            };
            if found.is_some() {
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// Whether a container that it replaces shows that the address can be had.
    fn has_already(
        &self,
        candidate: &Candidate<'_>,
        network: &str,
        address: &Address,
    ) -> Result<bool, Problem> {
        let mut own = self.running()?.iter().filter(|other| candidate.owns(&other.labels));
        Ok(own.any(|own| own.networks.iter().any(|e| e.is_called(network) && address.is_of(e))))
    }

    /// That an address lies outside of its network, or that the network itself has it.
    fn place(
        &self,
        candidate: &Candidate<'_>,
        (network, key): (&str, &str),
        address: IpAddr,
    ) -> Result<Option<Problem>, Problem> {
        let name = candidate.name();
        let found = self.networks()?.iter().find(|one| one.name == network || one.id == network);
        let definition = candidate.model().top("networks", key);
        let declared = pools(definition);
        let pools = found.map_or(&declared, |found| &found.pools);
        // Where compose names no subnet the engine chooses one, and gives no address out of it on demand.
        let subnets = if definition["external"] == true { pools } else { &declared };
        let subnets: Vec<Cidr> = subnets.iter().filter_map(|pool| pool.subnet).collect();
        if pools.iter().any(|pool| pool.reserved.contains(&address)) {
            return Ok(Some(taken(name, network, &address.to_string(), "the network itself has")));
        }
        let outside = !subnets.iter().any(|subnet| subnet.contains(address));
        Ok(outside.then(|| {
            let subnets: Vec<String> = subnets.iter().map(ToString::to_string).collect();
            let has = match subnets.is_empty() {
                true => "names no `subnet:`".to_owned(),
                false => format!("has {}", subnets.join(", ")),
            };
            Problem::engine(
                Cause::AddressOutside,
                format!("{name} needs the address {address} in the network {network}, which {has}"),
                "give it an address of the network, or the network a `subnet:` that has it",
            )
        }))
    }

    /// Who has an address and keeps it.
    fn holder(
        &self,
        candidate: &Candidate<'_>,
        network: &str,
        address: &Address,
    ) -> Result<Option<Problem>, Problem> {
        let claim = Claim::Address(network.to_owned(), address.clone());
        let mut holders = self.running()?.iter().filter(|other| claim.is_of(other));
        let stays = holders.find(|other| !self.lets_go_of(candidate, other, &claim));
        Ok(stays.map(|other| {
            let who = format!("{} ({}) has", other.name, who(other.id.short(), &other.labels));
            taken(candidate.name(), network, &address.to_string(), &who)
        }))
    }

    /// Whether a container will have given an address up when this one is made: it is replaced by it, or
    /// in this run by one that is to have another; or it is removed.
    fn lets_go_of(&self, candidate: &Candidate<'_>, other: &Container, claim: &Claim) -> bool {
        if candidate.owns(&other.labels) {
            return candidate.action.step == Step::Recreate;
        }
        self.goes(&other.id) || self.gives_up(&other.labels, claim)
    }
}

/// Whether a compose service is to have an address of its own choice: then it is started before others.
#[must_use]
pub fn fixes_an_address(model: Model<'_>, name: &str) -> bool {
    model.service(name).is_some_and(|declared| !fixed(model, declared).is_empty())
}

/// The addresses that a compose service fixes: in which network, by its name and its key, and which.
pub(super) fn fixed(model: Model<'_>, declared: &Value) -> Vec<(String, String, Address)> {
    let text = |value: &Value| value.as_str().map(plain).filter(|text| !text.is_empty());
    let mut all = Vec::new();
    // The one of the service is for its first network: that of the highest priority, then by name.
    let networks = referred(&declared["networks"]);
    let priority = |key: &&String| declared["networks"][*key]["priority"].as_i64().unwrap_or(0);
    let first = networks.iter().rev().max_by_key(priority);
    if let (Some(key), Some(mac)) = (first, text(&declared["mac_address"])) {
        all.push((model.real_name("networks", key), key.clone(), Address::Mac(mac)));
    }
    for key in networks {
        let end = &declared["networks"][&key];
        let ip = |field: &str| text(&end[field])?.parse().ok().map(Address::Ip);
        let mac = text(&end["mac_address"]).map(Address::Mac);
        let name = model.real_name("networks", &key);
        let of_end = [ip("ipv4_address"), ip("ipv6_address"), mac];
        all.extend(of_end.into_iter().flatten().map(|one| (name.clone(), key.clone(), one)));
    }
    all
}

fn taken(name: &str, network: &str, address: &str, who: &str) -> Problem {
    Problem::engine(
        Cause::AddressTaken,
        format!("{name} needs the address {address} in the network {network}, which {who}"),
        "stop what has it, or fix another address for one of them in the compose file",
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::fixed;
    use crate::reconcile::model::Model;

    #[test]
    fn what_a_compose_file_fixes() {
        let whole = json!({
            "name": "p",
            "networks": {"default": {"name": "p_default"}, "back": {"name": "b", "external": true}},
        });
        for (networks, expected) in [
            (json!({"default": null}), ""),
            (json!({"default": {"aliases": ["x"], "ipv4_address": ""}}), ""),
            (json!({"default": {"ipv4_address": "10.0.0.2"}}), "p_default 10.0.0.2"),
            (
                json!({"back": {"ipv4_address": "10.0.0.2", "ipv6_address": "fd00::0:2"}}),
                "b 10.0.0.2, b fd00::2",
            ),
            (json!({"back": {"mac_address": "02:42:ac:11:00:02"}}), "b 02:42:ac:11:00:02"),
        ] {
            let declared = json!({"networks": networks, "mac_address": ""});
            let found = fixed(Model::new(&whole), &declared).into_iter();
            let found: Vec<String> =
                found.map(|(name, _, one)| format!("{name} {}", one)).collect();
            assert_eq!(found.join(", "), expected, "{declared}");
        }
    }
}
