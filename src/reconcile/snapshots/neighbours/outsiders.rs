//! Finds the callers of a container that are not among its known neighbours, such as a script on
//! the host that queries `db`. Such an *outsider* may have written data since the snapshot, which
//! speaks against an automatic restore. Changes nothing.
//!
//! An unknown address need not be an outsider. A container that crashes at once has lost its
//! address before the next poll, and the engine keeps no note of it. So each start in the service
//! that renew has missed accounts for one unknown address of its network.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::{Neighbourhood, folders_with_sockets};
use renew_base::problem::Problem;
use renew_clients::docker::engine::{AddressPool, Container, ContainerId, Visit};
use renew_core::decide::snapshots::writers::{Contact, Outsider, WriteSource};

impl Neighbourhood<'_> {
    /// Returns the strongest sign of an outsider that may have called `container`, or `Never` if
    /// there can have been none. Its *provider* is the container whose network namespace it uses,
    /// normally itself.
    pub fn outsider(&self, container: &Container) -> Result<Outsider, Problem> {
        let provider = self.provider(self.containers.get(&container.id).unwrap_or(container))?;
        if is_in(provider, "host") {
            return Ok(Outsider::Unknown);
        }
        if let Some(caller) = self.unknown_peer(container, provider)? {
            return Ok(caller);
        }
        let is_reachable = !is_in(provider, "none");
        // A visitor is a foreign container that has come and gone between two polls.
        let visitor = self.traffic.visits.iter().find(|visit| {
            let id = &visit.container;
            let is_known =
                self.containers.contains_key(id) || self.traffic.running.contains_key(id);
            is_reachable && is_in(provider, &visit.network) && !is_known && !self.is_own(visit)
        });
        if let Some(visit) = visitor {
            return Ok(Outsider::Visitor(visit.name.clone()));
        }
        if let Some(seen) = self.inspect(container)?
            && self.traffic.has_all_peers(&seen)
            && provider.addresses().all(|it| it.is_ipv4())
        {
            // The list of peers is complete, but a call to a Unix socket from the host leaves no
            // trace in it.
            let has_socket = !folders_with_sockets(&seen).is_empty();
            return Ok(if has_socket { Outsider::Unknown } else { Outsider::Never });
        }
        // The list of peers may be incomplete. A container that has run in the host's network could
        // have called without being seen.
        for other in self.containers.values().filter(|it| is_reachable && is_in(it, "host")) {
            if self.has_run(other)? {
                return Ok(Outsider::OnHost(other.name.clone()));
            }
        }
        Ok(Outsider::Unknown)
    }

    /// Describes the caller that has an `address`.
    pub fn caller_at(&self, address: IpAddr) -> Result<WriteSource, Problem> {
        let mut known = self.traffic.addresses.iter().filter(|(_, all)| all.contains(&address));
        // An address that has passed from one container to another names neither.
        if let (Some((id, _)), None) = (known.next(), known.next())
            && let Some(container) = self.containers.get(id)
        {
            return Ok(WriteSource::Neighbour(container.name.clone(), Contact::Seen));
        }
        let networks = self.engine.networks()?;
        let mut pools = networks.iter().flat_map(|network| &network.pools);
        Ok(WriteSource::Outsider(match pools.any(|pool| pool.reserved.contains(&address)) {
            true => Outsider::Gateway(address),
            false => Outsider::Address(address),
        }))
    }

    /// Finds a peer of a container that nothing in the networks of its `provider` accounts for.
    fn unknown_peer(
        &self,
        container: &Container,
        provider: &Container,
    ) -> Result<Option<Outsider>, Problem> {
        let mut unknown: BTreeSet<IpAddr> = self.traffic.peers(&container.id).collect();
        unknown.retain(|peer| self.traffic.addresses.values().all(|known| !known.contains(peer)));
        if unknown.is_empty() {
            return Ok(None);
        }
        for network in self.engine.networks()?.iter().filter(|it| is_in(provider, &it.name)) {
            for pool in &network.pools {
                // No container gets a reserved address, such as the gateway, from which the host
                // calls.
                if let Some(gateway) = pool.reserved.iter().find(|it| unknown.contains(it)) {
                    return Ok(Some(Outsider::Gateway(*gateway)));
                }
                // The unknown addresses of a pool are explained if as many starts were missed
                // there. One from before the snapshot is that of a container which has gone.
                let inside = within(pool, &unknown);
                let new =
                    inside.iter().filter(|it| !self.traffic.is_earlier_peer(&container.id, it));
                if new.count() <= self.missed_starts(&network.name, pool)? {
                    unknown = &unknown - &inside;
                }
            }
        }
        Ok(unknown.first().copied().map(Outsider::Address))
    }

    /// The most addresses of a `pool` that the containers and hooks of the service can have had
    /// unseen.
    fn missed_starts(&self, network: &str, pool: &AddressPool) -> Result<usize, Problem> {
        let mut starts: BTreeMap<ContainerId, usize> = BTreeMap::new();
        for visit in
            self.traffic.visits.iter().filter(|it| it.network == network && self.is_own(it))
        {
            *starts.entry(visit.container.clone()).or_default() += 1;
        }
        // The engine may have dropped the events of some starts, so its restart counts are used
        // too.
        for container in self.engine.every_container()? {
            if self.key_of(&container).is_some()
                && is_in(&container, network)
                && let Some(seen) = self.inspect(&container)?
                && seen.started_at > Some(self.traffic.since)
            {
                let restarts = usize::try_from(seen.restart_count).unwrap_or_default();
                let n_starts = starts.entry(container.id).or_default();
                *n_starts = (restarts + 1).max(*n_starts);
            }
        }
        // A start whose address was seen at a poll is not a missed one.
        let n_seen = |id| self.traffic.addresses.get(id).map_or(0, |all| within(pool, all).len());
        Ok(starts.iter().map(|(id, count)| count.saturating_sub(n_seen(id))).sum())
    }

    fn is_own(&self, visit: &Visit) -> bool {
        visit.key.as_ref().is_some_and(|key| self.own.contains(key))
    }
}

fn is_in(container: &Container, network: &str) -> bool {
    container.networks.iter().any(|it| it.is_called(network))
}

fn within(pool: &AddressPool, addresses: &BTreeSet<IpAddr>) -> BTreeSet<IpAddr> {
    addresses
        .iter()
        .copied()
        .filter(|it| pool.subnet.is_some_and(|net| net.contains(*it)))
        .collect()
}
