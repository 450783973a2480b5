//! Observes who talks to the *owners* of some data (the compose services that mount it writable)
//! and to their clients after a snapshot. If a change fails, this can show that nobody has used
//! `db` meanwhile, so that a restore loses nothing. Makes no connection and changes nothing.
//!
//! The ARP table of a container lists each address with which it has exchanged a packet. The kernel
//! drops old entries, so a run polls that table throughout. The result is never stored: after a kill
//! of renew there is a gap, and a table with a gap cannot show that two containers never talked. An
//! owner that has run through a live snapshot also has entries from before it, which tell no age. They
//! count as contacts, unless nothing has that address any more.
//!
//! The table is `/proc/PID/net/arp`. A missing entry also proves nothing after either of the two
//! containers has restarted, for IPv6, or for an owner that takes UDP. renew cannot read the table
//! from a container without `pid: host`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use chrono::{DateTime, Utc};

use renew_base::problem::Problem;
use renew_base::sys::net::ports::inside::{listening, listening_on_udp};
use renew_base::sys::net::ports::{InnerPorts, Protocol, peers};
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{
    Container, ContainerId, Engine, Inspected, State, Visit, starts,
};
use renew_core::decide::needs::Keys;
use renew_core::decide::snapshots::writers::Contact;

/// The time between two polls of a run that waits.
const INTERVAL: Duration = Duration::from_secs(5);
/// The longest time without a poll in which no entry can have come and gone. The kernel keeps one
/// for 60 s.
pub const GAP_MAX: Duration = Duration::from_secs(50);
/// The first port that the kernel hands out to clients (ip(7), `ip_local_port_range`).
const EPHEMERAL_PORTS: u16 = 32768;

/// What a run has seen since a snapshot.
#[derive(Default)]
pub struct Traffic {
    /// The time of the snapshot.
    pub since: DateTime<Utc>,
    /// The compose services whose tables are read.
    watched: Keys,
    /// The monotonic time of the last poll.
    polled_at: Option<Duration>,
    /// The time before which the neighbours were last listed.
    listed_at: Option<DateTime<Utc>>,
    /// The containers of the host that were seen running. Some may be gone again.
    pub running: BTreeMap<ContainerId, Container>,
    /// All addresses that each of them was seen to have.
    pub addresses: BTreeMap<ContainerId, BTreeSet<IpAddr>>,
    /// The starts that the engine has told of, also between two polls.
    pub visits: BTreeSet<Visit>,
    /// True if another run has taken the snapshot, so that this run has missed part of the traffic.
    is_late: bool,
    tables: BTreeMap<ContainerId, Table>,
    /// For each old version that has run on after the snapshot, the packets that it had sent before.
    packets_sent: BTreeMap<ContainerId, u64>,
}

/// The containers that a poll lists.
#[derive(Clone, Copy)]
enum Reach {
    /// Those that can have talked to a watched one, so that a good change costs the same on any host.
    Nearby,
    /// All that run.
    Host,
}

/// The peers of one container.
struct Table {
    addresses: BTreeSet<IpAddr>,
    /// Those that may be from before the snapshot.
    earlier: BTreeSet<IpAddr>,
    /// The monotonic time at which it was last read.
    read_at: Duration,
    /// True if a peer may be missing from `addresses`.
    has_gap: bool,
}

impl Traffic {
    /// Begins to watch some compose services, without a poll yet.
    pub fn of(watched: Keys, since: DateTime<Utc>) -> Traffic {
        Traffic { since, watched, ..Traffic::default() }
    }

    /// Like `of`, for a run that has not watched from the snapshot on.
    pub fn late(watched: Keys, since: DateTime<Utc>) -> Traffic {
        Traffic { is_late: true, ..Traffic::of(watched, since) }
    }

    /// Watches these compose services too.
    pub fn watch(&mut self, keys: Keys) {
        self.watched.extend(keys);
        self.listed_at = None;
    }

    /// Notes how many packets a container has sent by the snapshot.
    pub fn count_packets(&mut self, seen: &Inspected) {
        let sent = peers::packets_sent(seen.id.as_str(), seen.pid);
        self.packets_sent.extend(sent.map(|sent| (seen.id.clone(), sent)));
    }

    /// Returns true if a container has sent no packet since they were counted. It has then neither
    /// answered nor called anybody over the network.
    pub fn is_silent(&self, seen: &Inspected) -> bool {
        self.packets_sent.get(&seen.id).is_some_and(|before| {
            self.has_run_without_restart(seen)
                && !takes_datagrams(seen)
                && peers::packets_sent(seen.id.as_str(), seen.pid) == Some(*before)
        })
    }

    /// Polls if the interval has passed. A poll that fails leaves a gap.
    pub fn poll_if_due(&mut self, clients: &Clients<'_>) {
        let is_due = self.polled_at.is_none_or(|at| clients.clock.monotonic() - at >= INTERVAL);
        if is_due
            && !self.watched.is_empty()
            && let Err(problem) = self.poll_within(clients, Reach::Nearby)
        {
            log::debug!("cannot see who talks to the data: {problem}");
        }
    }

    /// Notes the containers that run, and reads the tables.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn poll(&mut self, clients: &Clients<'_>) -> Result<(), Problem> {
        self.poll_within(clients, Reach::Host)
    }

    fn poll_within(&mut self, clients: &Clients<'_>, reach: Reach) -> Result<(), Problem> {
        self.polled_at = Some(clients.clock.monotonic());
        let (engine, now) = (clients.engine()?, clients.clock.now());
        let listed = match reach {
            Reach::Nearby => self.nearby(engine, now)?,
            Reach::Host => engine.running_containers()?,
        };
        self.listed_at = Some(now);
        for mut container in listed {
            if self.watched.contains(&container.key())
                && let Some(seen) = engine.inspect(&container.id)?
            {
                self.read_table(clients, &seen);
            }
            keep_networks(self.running.get(&container.id), &mut container);
            self.addresses.entry(container.id.clone()).or_default().extend(container.addresses());
            self.running.insert(container.id.clone(), container);
        }
        self.visits.extend(starts(engine, self.since, clients.clock.now())?.visits);
        Ok(())
    }

    /// The running containers of the watched projects, and those that have started since the last poll, since
    /// they may have joined the network of a watched one. The first poll adds all that share a network with
    /// the projects or the host. Those keep their addresses until they start again.
    fn nearby(&self, engine: &Engine, now: DateTime<Utc>) -> Result<Vec<Container>, Problem> {
        let mut found = Vec::new();
        for project in BTreeSet::from_iter(self.watched.iter().map(|it| &it.project)) {
            found.extend(engine.all_of(project)?);
        }
        let is_new = |id: &ContainerId| found.iter().all(|own| own.id != *id);
        let started = starts(engine, self.since, now)?.containers.into_iter();
        let started = started.filter(|(at, id)| Some(*at) >= self.listed_at && is_new(id));
        let mut others = engine.with_ids(&started.map(|(_, id)| id.0).collect())?;
        if self.listed_at.is_none() {
            let networks = found.iter().flat_map(|it| &it.networks).map(|it| it.name.as_str());
            let networks = networks.filter(|it| *it != "none").chain(["host"]).map(str::to_owned);
            others.extend(engine.in_networks(&networks.collect())?);
        }
        others.retain(|it| is_new(&it.id));
        found.extend(others);
        found.retain(|it| matches!(it.state, State::Running | State::Paused | State::Restarting));
        Ok(found)
    }

    /// Adds the present peers of a container to its table, and notes if some may have been missed.
    fn read_table(&mut self, clients: &Clients<'_>, seen: &Inspected) {
        let Some(addresses) = peers::addresses(seen.id.as_str(), seen.pid) else { return };
        let now = clients.clock.monotonic();
        // If the first reading comes `GAP_MAX` after the snapshot and the start, entries may have expired.
        let table = self.tables.entry(seen.id.clone()).or_insert_with(|| {
            let unwatched = seen.started_at.map(|at| clients.clock.now() - at.max(self.since));
            let has_gap = unwatched.and_then(|it| it.to_std().ok()).is_none_or(|it| it > GAP_MAX);
            let has_run_through = seen.started_at < Some(self.since);
            let earlier = if has_run_through { addresses.clone() } else { BTreeSet::new() };
            Table { addresses: BTreeSet::new(), earlier, read_at: now, has_gap }
        });
        table.has_gap |= takes_datagrams(seen) || now - table.read_at > GAP_MAX;
        table.addresses.extend(addresses);
        table.addresses.extend(peers::connected_by_ipv6(seen.id.as_str(), seen.pid));
        table.read_at = now;
    }

    /// The contact, up to the last poll, between a `watched` container and an `other` one that has
    /// these `addresses` in their common networks.
    pub fn contact(&self, watched: &Inspected, other: &Inspected, addresses: &[IpAddr]) -> Contact {
        if self.is_silent(other) {
            return Contact::Never;
        }
        if !self.has_run_without_restart(other) {
            return Contact::Unknown;
        }
        if self.peers(&watched.id).any(|peer| addresses.contains(&peer)) {
            return Contact::Seen;
        }
        // Only a complete table shows that the two have never talked, and ARP covers only IPv4.
        let is_whole = !self.is_late && self.has_all_peers(watched);
        let has_only_ipv4 = !addresses.is_empty() && addresses.iter().all(IpAddr::is_ipv4);
        if is_whole && has_only_ipv4 { Contact::Never } else { Contact::Unknown }
    }

    /// The addresses with which a watched container was seen to talk.
    pub fn peers(&self, id: &ContainerId) -> impl Iterator<Item = IpAddr> {
        self.tables.get(id).into_iter().flat_map(|table| table.addresses.iter().copied())
    }

    /// Returns true if a watched container may have talked to a `peer` only before the snapshot.
    pub fn is_earlier_peer(&self, id: &ContainerId, peer: &IpAddr) -> bool {
        self.tables.get(id).is_some_and(|table| table.earlier.contains(peer))
    }

    /// Returns true if the table of a watched container has every IPv4 address that it has talked
    /// to, up to the last poll.
    pub fn has_all_peers(&self, watched: &Inspected) -> bool {
        let is_whole = |table: &Table| Some(table.read_at) >= self.polled_at && !table.has_gap;
        self.tables.get(&watched.id).is_some_and(is_whole) && self.has_run_without_restart(watched)
    }

    /// Returns true if a container runs and has not stopped since the snapshot. A restart empties
    /// its table, and may give it a new address.
    fn has_run_without_restart(&self, container: &Inspected) -> bool {
        container.has_process() && container.finished_at <= Some(self.since)
    }
}

/// Adds the networks that a container has left since an `earlier` observation, because it could
/// reach the containers there until it left.
pub fn keep_networks(earlier: Option<&Container>, container: &mut Container) {
    for network in earlier.into_iter().flat_map(|it| &it.networks) {
        if container.networks.iter().all(|now| now.name != network.name) {
            container.networks.push(network.clone());
        }
    }
}

/// Returns false only if a container has completed, or is seen to listen on no port.
pub fn may_listen(container: &Inspected) -> bool {
    let open = listening(container.id.as_str(), container.pid);
    !container.has_succeeded() && open.is_none_or(|open| !without_clients(open).is_empty())
}

/// Returns true if a container listens on UDP. Only an answer leaves a trace, and a datagram needs none.
pub fn takes_datagrams(container: &Inspected) -> bool {
    let open = listening_on_udp(container.id.as_str(), container.pid);
    open.is_some_and(|open| !without_clients(open).is_empty())
}

/// Leaves out the UDP sockets on ephemeral ports, which a program opens for its own requests.
fn without_clients(mut open: InnerPorts) -> InnerPorts {
    open.retain(|(number, protocol)| *protocol == Protocol::Tcp || *number < EPHEMERAL_PORTS);
    open
}
