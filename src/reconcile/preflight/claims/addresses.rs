//! Checks that each fixed address of a new container (`ipv4_address`, say) lies in its network and
//! is free, so that the old container is not removed for one that cannot start. The address of a
//! container that is being replaced counts as free.

use std::net::IpAddr;

use super::Claim;
use crate::preflight::lookup::{Candidate, Preflight, describe_container};
use crate::preflight::networks::pools;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::net::http::Cidr;
use renew_clients::docker::engine::NetworkInspected;
use renew_core::decide::plan::Step;
use renew_stacks::model::network::addresses::{Address, fixed};

/// Reports the first fixed address that is not available.
pub(in crate::preflight) fn check(
    preflight: &Preflight<'_>,
    candidate: &Candidate<'_>,
) -> Result<Option<Problem>, Problem> {
    for (network, key, address) in fixed(candidate.model(), candidate.declared) {
        let claim = Claim::Address(network.clone(), address.clone());
        let holders = preflight.running()?.iter().filter(|other| claim.is_of(other));
        // An address that a running container of the candidate has is known to be valid.
        if let Address::Ip(ip) = &address
            && !holders.clone().any(|holder| candidate.owns(&holder.labels))
            && let Some(problem) = check_range(preflight, candidate, &network, &key, *ip)?
        {
            return Ok(Some(problem));
        }
        for other in holders {
            // A container frees the address if it is the candidate's own and is replaced. Any other
            // has to go, or be replaced by one without the address.
            let is_freed = match candidate.owns(&other.labels) {
                true => candidate.action.step == Step::Recreate,
                false => {
                    preflight.is_leaving(&other.id) || preflight.gives_up(&other.labels, &claim)
                }
            };
            if !is_freed {
                let owner = describe_container(&other.id, &other.labels);
                let holder = format!("{} ({owner})", other.name);
                return Ok(Some(taken(candidate.name(), &network, &address.to_string(), &holder)));
            }
        }
    }
    Ok(None)
}

/// Finds a fixed address in an existing `network` that none of its subnets has.
pub(in crate::preflight) fn outside(
    candidate: &Candidate<'_>,
    network: &NetworkInspected,
) -> Option<IpAddr> {
    let has = |ip| network.pools.iter().filter_map(|pool| pool.subnet).any(|it| it.contains(ip));
    let mut all = fixed(candidate.model(), candidate.declared).into_iter();
    all.find_map(|(name, _, address)| match address {
        Address::Ip(ip) if name == network.name && !has(ip) => Some(ip),
        _ => None,
    })
}

/// Reports an address that lies outside its network, or that the network reserves.
fn check_range(
    preflight: &Preflight<'_>,
    candidate: &Candidate<'_>,
    network: &str,
    key: &str,
    address: IpAddr,
) -> Result<Option<Problem>, Problem> {
    let name = candidate.name();
    let found = preflight.network(network)?;
    let definition = candidate.model().network(key);
    let declared = pools(definition);
    // The reserved addresses are those of the existing network, or else the declared ones.
    let pools = found.map_or(&declared, |found| &found.pools);
    // Without a declared subnet the engine chooses one, and allows no fixed address in it.
    let subnets = if definition.is_external() { pools } else { &declared };
    let subnets: Vec<Cidr> = subnets.iter().filter_map(|pool| pool.subnet).collect();
    if pools.iter().any(|pool| pool.reserved.contains(&address)) {
        return Ok(Some(taken(name, network, &address.to_string(), "the network itself")));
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

fn taken(name: &str, network: &str, address: &str, holder: &str) -> Problem {
    Problem::engine(
        Cause::AddressTaken,
        format!("{name} needs the address {address} in the network {network}, which {holder} has"),
        "stop the current holder, or give one of them another address in the compose file",
    )
}
