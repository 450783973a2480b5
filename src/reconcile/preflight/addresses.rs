//! Addresses that a compose file fixes: they have to lie in the network, and nobody else may have them. What
//! the containers have that it replaces is free by then.

use std::net::IpAddr;

use super::networks::pools;
use super::{Candidate, Claim, Preflight, who};
use crate::decide::plan::{Action, Step};
use crate::docker::engine::Container;
use crate::problem::{Cause, Problem};
use crate::reconcile::model::addresses::{Address, fixed};
use crate::sys::http::Cidr;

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

fn taken(name: &str, network: &str, address: &str, who: &str) -> Problem {
    Problem::engine(
        Cause::AddressTaken,
        format!("{name} needs the address {address} in the network {network}, which {who}"),
        "stop what has it, or fix another address for one of them in the compose file",
    )
}
