//! Finds the evidence that a neighbour of a failing container has come up. Changes nothing.
//!
//! While `db` is still starting, it excuses the crashes of a new `web`, so renew has to know when
//! that ends. This file reads the neighbour's health check and ports, from which
//! `decide::verdict::readiness` chooses a proof, and remembers when a watch first saw that proof.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};

use super::idleness::Idleness;
use super::listing::Listing;
use crate::context::pass_facts::PassFacts;
use crate::observe::listeners::{self, provider_of};
use renew_base::problem::Problem;
use renew_base::sys::net::ports::inside::tcp_ports;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{ContainerId, Inspected};
use renew_core::decide::verdict::readiness::{Check, Ports, Proof, Readiness};
use renew_core::state::containers::health_baseline::Endpoints;

/// A container with the time of its start.
pub(super) type Start = (ContainerId, DateTime<Utc>);

/// What the health check of a container has shown since its start at `since`.
pub(super) fn check(seen: &Inspected, since: DateTime<Utc>) -> Check {
    let passed = seen.passes.iter().find(|at| **at > since).filter(|_| seen.is_healthy());
    match passed {
        _ if seen.health.is_none() => Check::None,
        Some(at) => Check::Passed(*at),
        None if seen.probes.iter().any(|probe| probe.start > since) => Check::Failing,
        None => Check::Pending,
    }
}

/// The ports of a container, compared with those that its compose service is `known` to have had.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn ports(
    clients: &Clients<'_>,
    seen: &Inspected,
    known: Option<&Endpoints>,
) -> Result<Ports, Problem> {
    let Some(open) = tcp_ports(seen.id.as_str(), seen.pid) else { return Ok(Ports::Unknown) };
    let listens = match seen.network_mode == "host" {
        true => listeners::poll(clients, seen)?.is_some_and(|it| !it.listened.own.is_empty()),
        false => !open.is_empty(),
    };
    // In a shared network it may serve on the loopback address, which renew does not note.
    let is_alone = seen.network_mode != "host" && provider_of(seen).is_none();
    // `None` means that no port is to be expected, and `Unknown` that one may still open.
    Ok(match known {
        Some(known) if !known.ports.is_subset(&open) => Ports::Lacking,
        _ if listens => Ports::Open,
        // A worker never opens the port that its image exposes for the application.
        Some(_) if is_alone => Ports::None,
        _ if seen.exposed_ports.is_empty() => Ports::None,
        _ => Ports::Unknown,
    })
}

/// The evidence from the earlier polls of a watch. It has to be kept here, because the engine
/// remembers only five health checks, and nothing records when a port was opened.
#[derive(Default)]
pub(super) struct ReadinessHistory {
    first: BTreeMap<Start, Readiness>,
    /// The neighbours that have had their first poll.
    seen: BTreeSet<Start>,
    pub idleness: Idleness,
    pub listing: Option<Listing>,
}

impl ReadinessHistory {
    /// The earliest evidence that a neighbour has come up since its `start`, given the `proof` of
    /// the present poll. If that proof is idleness, `group` finds the containers to measure, or
    /// returns `None` if it cannot see them all.
    ///
    /// # Errors
    /// As `group`.
    pub fn readiness(
        &mut self,
        start: Start,
        proof: Proof,
        now: DateTime<Utc>,
        group: impl FnOnce() -> Result<Option<BTreeSet<ContainerId>>, Problem>,
    ) -> Result<Readiness, Problem> {
        let is_first_poll = self.seen.insert(start.clone());
        let present = match (proof, self.first.get(&start)) {
            (Proof::Missing, _) => return Ok(Readiness::Unknown),
            (_, Some(first)) => return Ok(*first),
            // A port that is open at the first poll has most likely been open all along.
            (Proof::Port, None) if is_first_poll => Readiness::Probable(now),
            (Proof::Port | Proof::Health(_), None) => proof.at_once(now),
            (Proof::Idleness, None) => match group()?.and_then(|it| self.idleness.shown_by(it)) {
                Some(at) => Readiness::Probable(at),
                // It is still being measured. A time in the far future says "not yet".
                None => return Ok(Readiness::Probable(DateTime::<Utc>::MAX_UTC)),
            },
        };
        self.first.insert(start, present);
        Ok(present)
    }
}

/// Watches databases until they take clients.
#[derive(Default)]
pub struct DatabaseWatch(Idleness);

impl DatabaseWatch {
    /// Returns true if all `databases` are ready. One without a health check has to listen and to
    /// have been idle for some seconds, since a database listens while it loads.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn poll(
        &mut self,
        clients: &Clients<'_>,
        facts: &PassFacts,
        databases: &[Inspected],
    ) -> Result<bool, Problem> {
        self.0.read(clients, facts)?;
        let mut are_ready = true;
        for seen in databases {
            are_ready &= match seen.health {
                Some(_) => seen.is_healthy(),
                None => {
                    ports(clients, seen, None)? == Ports::Open
                        && self.0.shown_by([seen.id.clone()].into()).is_some()
                }
            };
        }
        self.0.measure_on(clients)?;
        Ok(are_ready)
    }
}

#[cfg(test)]
mod tests {
    use chrono::TimeDelta;

    use super::Readiness::{Probable, Proven};
    use super::{ContainerId, DateTime, Proof, ReadinessHistory};

    #[test]
    fn a_neighbour_that_was_seen_without_its_port_is_a_full_excuse() {
        let at = |seconds| DateTime::UNIX_EPOCH + TimeDelta::seconds(seconds);
        let start = (ContainerId("a".to_owned()), at(0));
        for (first, expected) in [(Proof::Port, Probable(at(1))), (Proof::Missing, Proven(at(2)))] {
            let mut polls = ReadinessHistory::default();
            let mut poll =
                |proof, time| polls.readiness(start.clone(), proof, at(time), || Ok(None));
            poll(first, 1).unwrap();
            assert_eq!(poll(Proof::Port, 2), Ok(expected));
        }
    }
}
