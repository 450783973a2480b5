//! Finds the containers of this host at which a site can be asked, and asks them.
//!
//! A site's name comes from a commit, so it never decides where a request goes. The address is
//! always one at which a running container publishes the port, or listens in the host's network.
//! For the ports 443 and 80 that may be any container, which is then called the *proxy*. Any other
//! port has to belong to the site's own stack.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use chrono::{DateTime, Utc};

use super::named::StackSite;
use crate::clients::Clients;
use crate::decide::plan::{ServiceKey, StopTool};
use crate::decide::sites::{HTTP_PORT, HTTPS_PORT, Origin, Pace, Precedent, Reply};
use crate::docker::engine::{Container, State};
use crate::health::ask_site;
use crate::problem::Problem;
use crate::state::sites::{Debt, LastReply};
use crate::sys::net::ports::inside::{Holds, OpenSockets, host_sockets};
use crate::sys::net::ports::{Port, Protocol};

/// One poll of the containers of the host.
pub struct Proxies {
    /// All containers, running or not.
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

/// What came of asking a site.
#[derive(Clone, Copy)]
pub struct Asked<'a> {
    pub reply: Reply,
    /// Where the reply came from.
    pub endpoint: Option<ProxyEndpoint<'a>>,
    /// The status of the reply, if that is an answer.
    pub status: Option<u16>,
}

impl Asked<'_> {
    pub fn port(&self) -> Option<u16> {
        self.endpoint.map(|endpoint| endpoint.origin.port())
    }

    /// Sets the `pace` of the next request, at this monotonic time. A first 429 is never an answer. A
    /// second one has to pass for one, and then true is returned.
    pub fn mind(&mut self, pace: &mut Pace, now: Duration) -> bool {
        let is_unchecked = pace.hear(self.reply, now);
        if let Reply::Status(status) = self.reply
            && self.reply.is_rate_limited()
        {
            self.status = is_unchecked.then_some(status);
        }
        is_unchecked
    }

    /// The entry for this reply, which has come `at` this time.
    pub fn entry(&self, at: DateTime<Utc>) -> LastReply {
        LastReply { at, words: self.reply.to_string(), answered_on: self.status.and(self.port()) }
    }
}

impl Proxies {
    /// Finds the containers that have the ports of these `sites`.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn find<'s>(
        clients: &Clients<'_>,
        sites: impl Iterator<Item = &'s StackSite>,
    ) -> Result<Proxies, Problem> {
        Proxies::on(clients, &sites.flat_map(|it| it.site.origins()).map(Origin::port).collect())
    }

    /// Finds the containers that have port 443 or 80.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn on_usual_ports(clients: &Clients<'_>) -> Result<Proxies, Problem> {
        Proxies::on(clients, &[HTTPS_PORT, HTTP_PORT].into())
    }

    fn on(clients: &Clients<'_>, ports: &BTreeSet<u16>) -> Result<Proxies, Problem> {
        let containers = clients.engine()?.lasting_containers()?;
        let running = || containers.iter().enumerate().filter(|(_, it)| it.state == State::Running);
        let mut held: Vec<(usize, Port)> = Vec::new();
        for (index, container) in running() {
            let is_wanted = |it: &&Port| it.protocol == Protocol::Tcp && ports.contains(&it.number);
            held.extend(container.ports.iter().filter(is_wanted).map(|port| (index, *port)));
        }
        // Any other listener on these ports counts if a container in the host's network has it.
        let mut others = host_sockets(ports);
        others.retain(|socket| !held.iter().any(|(_, port)| port.overlaps(&socket.host_port())));
        let on_host = running().filter(|(_, it)| !others.is_empty() && is_on_host(it));
        let on_host = Vec::from_iter(on_host.map(|(at, it)| (at, OpenSockets::of(it.id.as_str()))));
        for socket in &others {
            let holders = on_host.iter().map(|(index, open)| (open.holds(socket), *index));
            let holder = holders.max().filter(|(holds, _)| *holds != Holds::No);
            held.extend(holder.map(|(_, index)| (index, socket.host_port())));
        }
        let mut entrances = Vec::from_iter(held.iter().map(|(at, port)| (*at, address_of(port))));
        // One address of a container is enough for each port. IPv4 sorts first.
        entrances.sort_by_key(|(index, address)| (*index, address.port(), address.ip()));
        entrances.dedup_by_key(|(index, address)| (*index, address.port()));
        Ok(Proxies { containers, entrances })
    }

    /// The containers that have one of the ports.
    pub fn listeners(&self) -> impl Iterator<Item = &Container> {
        self.entrances.iter().map(|(index, _)| &self.containers[*index])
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

    /// Like [`Proxies::endpoints_for`], for a site with a `debt`. If the proxy that has answered is
    /// gone, only one that takes its place counts: at its address, or in a network of the site.
    pub fn endpoints_for_debt(&self, named: &StackSite, debt: &Debt) -> Vec<ProxyEndpoint<'_>> {
        let mut endpoints = self.endpoints_for(named, Some(&debt.proxy));
        endpoints.retain(|endpoint| {
            endpoint.proxy.belongs_to(&debt.proxy)
                || debt.address.is_none_or(|address| address == endpoint.address.ip())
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

/// Asks a site at these `endpoints` until it answers, and returns the reply that says most.
pub fn ask_by<'a>(
    endpoints: Vec<ProxyEndpoint<'a>>,
    named: &StackSite,
    precedent: Precedent,
    timeout: Duration,
) -> Asked<'a> {
    let mut best = Asked { reply: Reply::NoProxy, endpoint: None, status: None };
    for endpoint in endpoints {
        let reply = ask_site(&named.site, endpoint.origin, endpoint.address, timeout);
        // If https has a route that fails, a redirect from port 80 leads only there.
        let fails_on_https = best.reply.is_failure() && best.port() == Some(HTTPS_PORT);
        let is_detour = fails_on_https && matches!(reply, Reply::Redirect(..));
        let is_detour = is_detour && endpoint.origin.port() != HTTPS_PORT;
        let status = reply.answer(endpoint.origin, precedent).filter(|_| !is_detour);
        let asked = Asked { reply, endpoint: Some(endpoint), status };
        if status.is_some() || reply.is_rate_limited() {
            return asked;
        }
        if reply.weight() > best.reply.weight() {
            best = asked;
        }
    }
    best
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
