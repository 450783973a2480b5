//! Finds the containers that could have called a compose service since a snapshot. Changes nothing.
//!
//! After a failed change, renew restores data by itself only if no user can have written to it. So
//! it checks the *owners*, which mount the data writable, and their *clients*. If a tunnel has run
//! in the network of `db`, for example, the tunnel is a *neighbour* that may have passed on a
//! request. This file lists the neighbours, each with what `traffic` knows about the contact.
//! `decide::snapshots::writers` draws the conclusion.

mod outsiders;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::net::IpAddr;

use super::members::has_run;
use super::traffic::{Traffic, keep_networks};
use crate::observe::listeners::{provider_of, socket_mounts};
use renew_base::problem::Problem;
use renew_clients::docker::engine::{Container, ContainerId, Engine, Inspected};
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::snapshots::writers::{Contact, Neighbour};
use renew_stacks::model::storage::data::{Data, mounted_by, written};

/// The containers of the host, as far as a run knows of them.
pub struct Neighbourhood<'a> {
    engine: &'a Engine,
    traffic: &'a Traffic,
    /// The compose services of the service.
    own: &'a Keys,
    containers: BTreeMap<ContainerId, Container>,
    /// The answers of the engine so far; `None` for a container that is gone.
    inspected: RefCell<BTreeMap<ContainerId, Option<Inspected>>>,
}

impl<'a> Neighbourhood<'a> {
    /// Lists the containers that exist, and those that `traffic` has seen but that may be gone.
    ///
    /// # Errors
    /// Fails, as each method does, if the engine does not answer.
    pub fn of(engine: &'a Engine, traffic: &'a Traffic, own: &'a Keys) -> Result<Self, Problem> {
        let mut containers = traffic.running.clone();
        for mut container in engine.lasting_containers()? {
            keep_networks(containers.get(&container.id), &mut container);
            containers.insert(container.id.clone(), container);
        }
        // renew's own container is no neighbour: it only requests `health.local_url`.
        containers.retain(|_, container| !container.is_renew());
        Ok(Neighbourhood { engine, traffic, own, containers, inspected: RefCell::default() })
    }

    /// The compose services of the service that have run since the snapshot, apart from the given
    /// `members`.
    pub fn beside(&self, members: &Keys) -> Result<Keys, Problem> {
        let mut found = Keys::new();
        for container in self.containers.values() {
            if let Some(key) = self.key_of(container).filter(|key| !members.contains(key))
                && self.has_run(container)?
            {
                found.insert(key);
            }
        }
        Ok(found)
    }

    /// The other containers that have run since the snapshot and share a network, a network
    /// namespace or a Unix socket with `container`. Its own replicas are left out.
    pub fn around(&self, container: &Container) -> Result<Vec<Neighbour>, Problem> {
        let (inspected, mut found) = (self.inspect(container)?, Vec::new());
        let provider = self.provider(container)?;
        let sockets = inspected.as_ref().map(folders_with_sockets).unwrap_or_default();
        for other in self.containers.values() {
            let key = self.key_of(other);
            if key.as_ref().is_some_and(|key| container.belongs_to(key)) {
                continue;
            }
            let other_provider = self.provider(other)?;
            let mounts = if sockets.is_empty() { Vec::new() } else { mounted_by(other) };
            let shares_socket = mounts.iter().any(|it| sockets.iter().any(|own| it.overlaps(own)));
            // Calls over loopback or a Unix socket cannot be observed, so such a contact is
            // `Direct`. In a common network, the observed traffic decides.
            let contact = if other_provider.id == provider.id || shares_socket {
                Contact::Direct
            } else if let Some(addresses) = addresses_beside(other_provider, provider) {
                self.contact(inspected.as_ref(), other_provider, &addresses)?
            } else {
                continue;
            };
            if self.has_run(other)? {
                found.push(Neighbour { name: other.name.clone(), key, contact });
            }
        }
        Ok(found)
    }

    /// Returns true if an old version that has run on after the snapshot is seen to have served nobody.
    pub fn is_silent(&self, container: &Container) -> Result<bool, Problem> {
        let seen = self.inspect(container)?;
        Ok(seen
            .is_some_and(|it| self.traffic.is_silent(&it) && folders_with_sockets(&it).is_empty()))
    }

    /// The contact between a `watched` container and the network namespace of a `provider`.
    fn contact(
        &self,
        watched: Option<&Inspected>,
        provider: &Container,
        addresses: &[IpAddr],
    ) -> Result<Contact, Problem> {
        let (Some(watched), Some(other)) = (watched, self.inspect(provider)?) else {
            return Ok(Contact::Unknown);
        };
        let contact = self.traffic.contact(watched, &other, addresses);
        // If other containers share the network namespace of the provider, as behind a VPN
        // container, the address does not tell which of them has talked.
        for sidecar in self.containers.values().filter(|it| it.id != provider.id) {
            if contact == Contact::Seen && self.provider(sidecar)?.id == provider.id {
                return Ok(Contact::Unknown);
            }
        }
        Ok(contact)
    }

    /// The key of a container of this service. A container of `compose run` gets none and counts as
    /// foreign, since it may do anything.
    fn key_of(&self, container: &Container) -> Option<ServiceKey> {
        Some(container.key()).filter(|key| self.own.contains(key) && !container.is_one_off())
    }

    /// Returns true if a container has run since the snapshot, or is gone and so may have.
    fn has_run(&self, container: &Container) -> Result<bool, Problem> {
        Ok(self.traffic.running.contains_key(&container.id)
            || self.inspect(container)?.is_none_or(|seen| has_run(&seen, self.traffic.since)))
    }

    /// The container whose network namespace `container` uses. That is `container` itself, unless
    /// its `network_mode` names another.
    fn provider<'c>(&'c self, container: &'c Container) -> Result<&'c Container, Problem> {
        let seen = if container.networks.is_empty() { self.inspect(container)? } else { None };
        let id = seen.as_ref().and_then(provider_of).map(|id| ContainerId(id.to_owned()));
        Ok(id.and_then(|id| self.containers.get(&id)).unwrap_or(container))
    }

    fn inspect(&self, container: &Container) -> Result<Option<Inspected>, Problem> {
        Ok(match self.inspected.borrow_mut().entry(container.id.clone()) {
            Entry::Occupied(known) => known.get().clone(),
            Entry::Vacant(unknown) => unknown.insert(self.engine.inspect(&container.id)?).clone(),
        })
    }
}

/// The addresses of a container in the networks that it shares with an `other`; `None` if there are
/// no such.
fn addresses_beside(container: &Container, other: &Container) -> Option<Vec<IpAddr>> {
    let mut shared = container.networks.clone();
    shared.retain(|network| {
        network.name != "none" && other.networks.iter().any(|it| it.name == network.name)
    });
    (!shared.is_empty()).then(|| shared.into_iter().flat_map(|it| it.addresses).collect())
}

/// The mounts in which a container has a Unix socket.
pub fn folders_with_sockets(container: &Inspected) -> Vec<Data> {
    socket_mounts(container).into_iter().filter_map(written).collect()
}
