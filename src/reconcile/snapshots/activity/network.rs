//! Reads the traffic of one run of a container from the kernel. Makes no connection.

use std::net::IpAddr;

use chrono::{DateTime, TimeDelta, Utc};

use crate::observe::listeners::provider_of;
use crate::snapshots::neighbours::folders_with_sockets;
use crate::snapshots::traffic::{GAP_MAX, takes_datagrams};
use renew_base::sys::net::ports::connections::{ConnectionCounter, Connections};
use renew_base::sys::net::ports::peers;
use renew_clients::docker::engine::Inspected;
use renew_core::decide::served::{ContainerRun, Sight};

/// The network of a container that runs, or has just ended.
pub struct NetworkProbe {
    container: Inspected,
    counter: ConnectionCounter,
    /// The connections that the run has already, or that are from before the watch.
    counted: Connections,
    /// The time of the last reading, or of the start.
    read_at: DateTime<Utc>,
    /// True if it has begun during the watch. Only such a run can be cleared.
    is_new: bool,
}

impl NetworkProbe {
    /// Begins to read the `run` that a `container` is in. Returns `None`, and limits the sight of the run,
    /// if the container has ended, cannot be seen, or has no network of its own.
    pub fn open(
        container: &Inspected,
        run: &mut ContainerRun,
        watched_from: DateTime<Utc>,
    ) -> Option<NetworkProbe> {
        if let Some(provider) = provider_of(container) {
            run.limit_sight(Sight::Inside(provider.to_owned()));
            return None;
        }
        run.addresses.extend(container.networks.iter().flat_map(|it| &it.addresses));
        let is_new = run.started >= watched_from;
        let probe = NetworkProbe::of(container, run.started, is_new);
        if probe.is_none() || !is_new {
            run.limit_sight(Sight::Partial);
        } else if run.addresses.iter().any(IpAddr::is_ipv6) {
            // The kernel lists only the peers by IPv4.
            run.limit_sight(Sight::Connections);
        }
        probe
    }

    fn of(container: &Inspected, started: DateTime<Utc>, is_new: bool) -> Option<NetworkProbe> {
        if container.network_mode == "host" || !container.has_process() {
            return None;
        }
        let mut counter = ConnectionCounter::open(container.id.as_str(), container.pid)?;
        let counted = if is_new { Connections::default() } else { counter.read()? };
        Some(NetworkProbe {
            container: container.clone(),
            counter,
            counted,
            read_at: started,
            is_new,
        })
    }

    /// Adds to the `run` what has happened since the last reading.
    pub fn read(&mut self, run: &mut ContainerRun, now: DateTime<Utc>) {
        let Some(total) = self.counter.read() else { return run.limit_sight(Sight::Partial) };
        let before = std::mem::replace(&mut self.counted, total);
        run.accepted += total.accepted - before.accepted;
        run.opened += total.opened - before.opened;
        if !self.is_new {
            return;
        }
        // The peers are read after the counts, so that each counted connection has its peer. Their list
        // goes with the container, and so lacks those of its last moments.
        match peers::addresses(self.container.id.as_str(), self.container.pid) {
            Some(addresses) => run.peers.extend(addresses),
            None if total != before => run.limit_sight(Sight::Connections),
            None => {}
        }
        if TimeDelta::from_std(GAP_MAX).is_ok_and(|limit| now - self.read_at > limit) {
            run.limit_sight(Sight::Partial);
        }
        self.read_at = now;
        if takes_datagrams(&self.container) || !folders_with_sockets(&self.container).is_empty() {
            run.limit_sight(Sight::Untraceable);
        }
    }
}
