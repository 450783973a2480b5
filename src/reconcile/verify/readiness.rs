//! Finds the evidence that a neighbour has come up since its last start. Changes nothing.

use std::collections::BTreeMap;

use chrono::{DateTime, TimeDelta, Utc};

use super::meter::Meter;
use crate::decide::verdict::activity::Work;
use crate::decide::verdict::excuse::Readiness;
use crate::docker::engine::{ContainerId, Inspected};
use crate::problem::Problem;
use crate::reconcile::clients::Clients;
use crate::sys::ports::inside::listens;

/// The time for which a container that renew has only stopped and started must listen and idle.
const RESUMED_AFTER: TimeDelta = TimeDelta::seconds(5);

/// A container with the time of its start.
pub(super) type Start = (ContainerId, DateTime<Utc>);

/// The evidence of one look at a container which runs `since` that time.
pub(super) fn of(seen: &Inspected, since: DateTime<Utc>, now: DateTime<Utc>) -> Readiness {
    if seen.health.is_some() {
        let first = seen.passes.iter().find(|at| **at > since).filter(|_| seen.is_healthy());
        first.map_or(Readiness::Unknown, |at| Readiness::Healthy(*at))
    } else if seen.network_mode != "host" && listens(seen.id.as_str(), seen.pid) {
        Readiness::Listening(now)
    } else if seen.exposed_ports.is_empty() {
        Readiness::Portless
    } else {
        Readiness::Unknown
    }
}

/// The evidence of the earlier looks of a watch. The engine remembers only five health checks, and nobody
/// the time at which a port was opened.
#[derive(Default)]
pub(super) struct Recollection {
    first: BTreeMap<Start, Readiness>,
    /// The measurements of resumed containers, each with the time at which it may end.
    meters: BTreeMap<Start, (Meter, DateTime<Utc>)>,
}

impl Recollection {
    /// The first evidence since a start, given the `present` one.
    pub fn earliest(&mut self, start: Start, present: Readiness) -> Readiness {
        match present {
            Readiness::Healthy(_) | Readiness::Listening(_) | Readiness::Resumed(_) => {
                *self.first.entry(start).or_insert(present)
            }
            Readiness::Unknown | Readiness::Portless => present,
        }
    }

    /// The evidence for a container that listens again after renew has stopped it. A database listens
    /// while it loads, so the container is measured from one look to a later one until it is found idle.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn of_resumed(
        &mut self,
        clients: &Clients<'_>,
        start: Start,
    ) -> Result<Readiness, Problem> {
        if let Some(known) = self.first.get(&start) {
            return Ok(*known);
        }
        let now = clients.clock.now();
        if let Some((_, end)) = self.meters.get(&start).filter(|(_, end)| now < *end) {
            return Ok(Readiness::Resumed(*end));
        }
        let mut readiness = Readiness::Resumed(now + RESUMED_AFTER);
        if let Some((meter, end)) = self.meters.remove(&start) {
            if meter.finish(clients)? == Work::Idle {
                return Ok(self.earliest(start, Readiness::Resumed(end)));
            }
            readiness = Readiness::Unknown;
        }
        let meter = Meter::start(clients, &start.0)?;
        self.meters.extend(meter.map(|meter| (start, (meter, now + RESUMED_AFTER))));
        Ok(readiness)
    }
}
