//! Finds the containers of this host at which a site can be asked.
//!
//! A site's name comes from a commit, so it never decides where a request goes. The address is
//! always one at which a running container publishes the port, or listens in the host's network.
//! For the ports 443 and 80 that may be any container, which is then called the *proxy*. Any other
//! port has to belong to the site's own stack.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::named::StackSite;
use renew_base::problem::Problem;
use renew_base::sys::net::ports::inside::{Holds, OpenSockets, host_sockets};
use renew_base::sys::net::ports::{Port, Protocol};
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, State};
use renew_core::decide::plan::{ServiceKey, StopTool};
use renew_core::decide::sites::{HTTP_PORT, HTTPS_PORT, Origin};
use renew_core::state::sites::Answer;

/// The most projects that are listed one by one. For more, one list of the whole host is cheaper.
const PROJECTS_MAX: usize = 8;

/// One poll of the containers around some sites.
pub struct Proxies {
    /// At least those that have the ports, and all of the projects that were asked for.
    pub containers: Vec<Container>,
    /// The addresses that take requests, each with the index of its container.
    entrances: Vec<(usize, SocketAddr)>,
}

/// One place at which a site can be asked.
#[derive(Clone, Copy)]
pub struct ProxyEndpoint<'a> {
    pub proxy: &'a Container,
    pub origin: Origin,
    pub address: SocketAddr,
}

impl Proxies {
    /// Finds the containers that have the ports of these `sites`, those of their stacks, and those of
    /// the stacks of some `further` compose services.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn find<'s>(
        clients: &Clients<'_>,
        sites: impl Iterator<Item = &'s StackSite>,
        further: impl IntoIterator<Item = ServiceKey>,
    ) -> Result<Proxies, Problem> {
        let (engine, sites) = (clients.engine()?, Vec::from_iter(sites));
        let ports = ports_of(sites.iter().copied());
        let mut projects = BTreeSet::from_iter(further.into_iter().map(|key| key.project));
        projects.extend(sites.iter().map(|it| it.project.clone()));
        if projects.len() > PROJECTS_MAX {
            return Ok(Proxies::among(engine.lasting_containers()?, &ports));
        }
        let tcp = |number: &u16| Port { address: None, number: *number, protocol: Protocol::Tcp };
        let mut containers = engine.publishing(&Vec::from_iter(ports.iter().map(tcp)))?;
        containers.extend(engine.on_host_network()?);
        containers.retain(|it| it.is_of_a_service() && !projects.contains(&it.project));
        for project in &projects {
            containers.extend(engine.containers_with_outgoing(project)?);
        }
        Ok(Proxies::among(containers, &ports))
    }

    /// The same with all containers of the host.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn of_host<'s>(
        clients: &Clients<'_>,
        sites: impl Iterator<Item = &'s StackSite>,
    ) -> Result<Proxies, Problem> {
        let ports = &ports_of(sites) | &[HTTPS_PORT, HTTP_PORT].into();
        Ok(Proxies::among(clients.engine()?.lasting_containers()?, &ports))
    }

    fn among(containers: Vec<Container>, ports: &BTreeSet<u16>) -> Proxies {
        let running = || containers.iter().enumerate().filter(|(_, it)| it.state == State::Running);
        let mut held: Vec<(usize, Port)> = Vec::new();
        for (index, container) in running() {
            let is_wanted = |it: &&Port| it.protocol == Protocol::Tcp && ports.contains(&it.number);
            held.extend(container.ports.iter().filter(is_wanted).map(|port| (index, *port)));
        }
        // Any other listener on these ports counts if a container in the host's network has it.
        let has_any = running().any(|(_, it)| is_on_host(it));
        let mut others = if has_any { host_sockets(ports) } else { Vec::new() };
        others.retain(|socket| !held.iter().any(|(_, port)| port.overlaps(&socket.host_port())));
        let on_host = running().filter(|(_, it)| !others.is_empty() && is_on_host(it));
        let on_host = Vec::from_iter(on_host.map(|(at, it)| (at, OpenSockets::of(it.id.as_str()))));
        for socket in &others {
            let holders = on_host.iter().map(|(index, open)| (open.holds(socket), *index));
            let holder = holders.max().filter(|(holds, _)| *holds != Holds::No);
            held.extend(holder.map(|(_, index)| (index, socket.host_port())));
        }
        let mut entrances = Vec::from_iter(held.iter().map(|(at, port)| (*at, address_of(port))));
        // IPv4 sorts first, and IPv6 counts only where a container has no other address for a port.
        entrances.sort_by_key(|(index, address)| (*index, address.port(), address.ip()));
        entrances.dedup_by(|(index, next), (earlier, address)| {
            index == earlier && next.port() == address.port() && (next == address || next.is_ipv6())
        });
        Proxies { containers, entrances }
    }

    /// The containers that have one of the ports.
    pub fn listeners(&self) -> impl Iterator<Item = &Container> {
        self.entrances.iter().map(|(index, _)| &self.containers[*index])
    }

    /// The addresses of the host at which a compose service has one of them.
    pub fn addresses_of(&self, proxy: &ServiceKey) -> BTreeSet<IpAddr> {
        let own = self.entrances.iter().filter(|(at, _)| self.containers[*at].belongs_to(proxy));
        own.map(|(_, address)| address.ip()).collect()
    }

    /// Lists where a site is asked, in that order.
    ///
    /// A host may have several proxies on several addresses, and one that does not know the site
    /// may have a page for any name. So if there are proxies that can reach the site's containers
    /// directly, or one that has answered for it before, only those are asked.
    pub fn endpoints_for(
        &self,
        named: &StackSite,
        answered_by: Option<&ServiceKey>,
    ) -> Vec<ProxyEndpoint<'_>> {
        let mut endpoints = Vec::new();
        for origin in named.site.origins() {
            for (index, address) in self.entrances.iter().filter(|it| it.1.port() == origin.port())
            {
                let container = &self.containers[*index];
                if origin.is_of_proxy() || container.project == named.project {
                    endpoints.push(ProxyEndpoint { proxy: container, origin, address: *address });
                }
            }
        }
        let is_near = |proxy: &Container| {
            answered_by.is_some_and(|key| proxy.belongs_to(key))
                || self.shares_network(named, proxy)
        };
        // The proxy that has answered counts even if it is stopped: no other can stand in for it.
        let is_known = answered_by.is_some_and(|key| self.containers_of(key).next().is_some());
        if is_known || endpoints.iter().any(|endpoint| is_near(endpoint.proxy)) {
            endpoints.retain(|endpoint| {
                is_near(endpoint.proxy) || answered_by.is_none() && is_on_host(endpoint.proxy)
            });
        }
        endpoints
    }

    /// Like [`Proxies::endpoints_for`], for a site that may have given an `answer`. If that proxy is
    /// gone, only one that takes its place counts: at its address, or in a network of the site.
    pub fn endpoints_after(
        &self,
        named: &StackSite,
        answer: Option<&Answer>,
    ) -> Vec<ProxyEndpoint<'_>> {
        let proxy = answer.and_then(|it| it.proxy.as_ref());
        let mut endpoints = self.endpoints_for(named, proxy);
        let (Some(answer), Some(proxy)) = (answer, proxy) else { return endpoints };
        endpoints.retain(|endpoint| {
            endpoint.proxy.belongs_to(proxy)
                || answer.places().any(|it| it.address.is_none_or(|it| it == endpoint.address.ip()))
                || self.shares_network(named, endpoint.proxy)
        });
        endpoints
    }

    /// Returns true if a `proxy` is in a network with a container that may serve a site.
    pub fn shares_network(&self, named: &StackSite, proxy: &Container) -> bool {
        let mut networks = self.servers_of(named).flat_map(|server| &server.networks);
        networks.any(|own| proxy.networks.iter().any(|network| network.name == own.name))
    }

    /// Returns true if a site must not be asked, because none of its containers runs, or a request
    /// could wake one that sleeps. Sablier does that, also for the database behind a running server.
    pub fn is_at_rest(&self, named: &StackSite) -> bool {
        let sleeps =
            |it: &Container| is_at_rest(it) && StopTool::of(&it.labels) == Some(StopTool::Sablier);
        self.servers_of(named).all(is_at_rest)
            || self.containers.iter().any(|it| it.project == named.project && sleeps(it))
    }

    /// The containers that may serve a site.
    pub fn servers_of<'a>(&'a self, named: &'a StackSite) -> impl Iterator<Item = &'a Container> {
        named.servers.iter().flat_map(|key| self.containers_of(key))
    }

    /// The containers of a compose service, running or not.
    pub fn containers_of<'a>(
        &'a self,
        key: &ServiceKey,
    ) -> impl Iterator<Item = &'a Container> + use<'a> {
        let key = key.clone();
        self.containers.iter().filter(move |container| container.belongs_to(&key))
    }
}

fn ports_of<'s>(sites: impl Iterator<Item = &'s StackSite>) -> BTreeSet<u16> {
    sites.flat_map(|it| it.site.origins()).map(Origin::port).collect()
}

/// Returns true if a container neither runs nor is about to.
pub fn is_at_rest(container: &Container) -> bool {
    !matches!(container.state, State::Running | State::Restarting)
}

/// Returns true if a container is in the host's network.
pub fn is_on_host(container: &Container) -> bool {
    container.networks.iter().any(|network| network.name == "host")
}

/// The address at which this host reaches a port of its own. A program that listens on all
/// addresses of IPv6 mostly takes IPv4 too, but it need not.
fn address_of(port: &Port) -> SocketAddr {
    let address = match port.address {
        Some(address) if !address.is_unspecified() => address,
        Some(IpAddr::V6(_)) => Ipv6Addr::LOCALHOST.into(),
        Some(IpAddr::V4(_)) | None => Ipv4Addr::LOCALHOST.into(),
    };
    SocketAddr::new(address, port.number)
}
