//! Finds the ports and Unix sockets on which a container listens, from `/proc`. Makes no
//! connection.
//!
//! `verify.ports` requires a new version to listen where the old one did, so each port must be put
//! down to the right container. That is hard if a network namespace is shared, as with
//! `network_mode: "service:vpn"`: all containers in it show the same sockets. There `vpn` is called
//! the *provider*, the containers that have joined it are *clients*, and all are *siblings*.

use std::path::{Path, PathBuf};

use renew_base::problem::Problem;
use renew_base::sys::net::ports::InnerPorts;
use renew_base::sys::net::ports::inside::{Holds, OpenSockets, Socket, sockets, tcp_ports};
use renew_base::sys::net::ports::peers::socket_paths;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, ContainerMount, Inspected, State};
use renew_core::state::Listened;
use renew_core::state::containers::health_baseline::Endpoints;

/// One poll of the ports of a container.
#[derive(Default)]
pub struct Sight {
    pub listened: Listened,
    /// The ports that may be the container's own, but cannot be required of its next version. A VPN
    /// must not wait for the port of a client that starts after it, and nobody knows who else
    /// listens in the host's network.
    pub uncertain: InnerPorts,
}

/// Finds the ports of a running container. Returns `None` if renew cannot see its sockets.
pub fn poll(clients: &Clients<'_>, container: &Inspected) -> Result<Option<Sight>, Problem> {
    let Some(open) = sockets(container.id.as_str(), container.pid) else { return Ok(None) };
    let mut sight = Sight::default();
    let is_on_host = container.network_mode == "host";
    let is_client = provider_of(container).is_some();
    // A container that holds all sockets itself spares the search for siblings among those of the host.
    let own = if open.is_empty() {
        OpenSockets::default()
    } else {
        OpenSockets::of(container.id.as_str())
    };
    let holds_all = open.iter().all(|socket| own.holds(socket) == Holds::Yes);
    let siblings = if holds_all { Vec::new() } else { siblings(clients, container)? };
    if !is_on_host && siblings.is_empty() {
        sight.listened.own = open.iter().map(Socket::port).collect();
        return Ok(Some(sight));
    }
    // The namespace is shared, so find out who holds each socket. `Holds::Perhaps` means that renew
    // cannot tell, which is always so for the other users of the host's network.
    let others = Vec::from_iter(siblings.iter().map(|it| (it, OpenSockets::of(it.id.as_str()))));
    for socket in &open {
        let strongest = others.iter().map(|(_, theirs)| theirs.holds(socket)).max();
        let by_others = if is_on_host { Holds::Perhaps } else { strongest.unwrap_or(Holds::No) };
        let ports = match (own.holds(socket), by_others) {
            (Holds::No, _) | (Holds::Perhaps, Holds::Yes) => continue,
            (Holds::Yes, _) | (Holds::Perhaps, Holds::No) => &mut sight.listened.own,
            // The port is this client's or a sibling's. Those siblings are noted, so that the port
            // is not required while one of them is down.
            (Holds::Perhaps, Holds::Perhaps) if is_client => {
                let rivals = others.iter().filter(|(_, theirs)| theirs.holds(socket) != Holds::No);
                sight.listened.siblings.extend(rivals.map(|(sibling, _)| sibling.name.clone()));
                &mut sight.listened.shared
            }
            (Holds::Perhaps, Holds::Perhaps) => &mut sight.uncertain,
        };
        ports.insert(socket.port());
    }
    Ok(Some(sight))
}

/// The other containers that run in the network namespace of a container, from any stack.
pub fn siblings(clients: &Clients<'_>, of: &Inspected) -> Result<Vec<Container>, Problem> {
    let engine = clients.engine()?;
    let provider = provider_of(of).unwrap_or(of.id.as_str());
    let mut found = Vec::new();
    for other in engine.running_containers()? {
        // A client has no networks of its own, so only such containers need an inspection.
        let is_inside = other.id.as_str() == provider
            || other.networks.is_empty()
                && engine.inspect(&other.id)?.is_some_and(|it| provider_of(&it) == Some(provider));
        if is_inside && other.id != of.id && other.state != State::Restarting {
            found.push(other);
        }
    }
    Ok(found)
}

/// The id of the container whose network this one has joined.
pub fn provider_of(container: &Inspected) -> Option<&str> {
    container.network_mode.strip_prefix("container:")
}

/// The mounts in which a container has a Unix socket.
pub fn socket_mounts(container: &Inspected) -> Vec<&ContainerMount> {
    let paths = socket_paths(container.id.as_str(), container.pid).unwrap_or_default();
    let mounts = container.mounts.iter().filter(|mount| {
        let folder = without_var(Path::new(&mount.destination));
        paths.iter().any(|path| without_var(path).starts_with(&folder))
    });
    mounts.collect()
}

/// The ways in which others can call a container. `None` if renew cannot see it.
pub fn endpoints(container: &Inspected) -> Option<Endpoints> {
    /// The first of the ports that the kernel assigns, anew at each start (`ip_local_port_range`).
    const CHOSEN_MIN: u16 = 32_768;
    let mut ports = tcp_ports(container.id.as_str(), container.pid)?;
    // The network of the host has the ports of everybody.
    let is_alone = container.network_mode != "host";
    ports.retain(|port| is_alone && *port < CHOSEN_MIN || container.exposed_ports.contains(port));
    let sockets = socket_mounts(container).into_iter().map(|it| it.destination.clone());
    Some(Endpoints { ports, sockets: sockets.collect() })
}

/// Drops a leading `/var`, since `/var/run` is a link to `/run` in nearly every image.
pub fn without_var(path: &Path) -> PathBuf {
    Path::new("/").join(path.strip_prefix("/var").unwrap_or(path))
}
