//! Finds the evidence that a neighbour has come up since its last start. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, TimeDelta, Utc};

use super::meter::Meter;
use crate::decide::verdict::activity::Work;
use crate::decide::verdict::excuse::{PORTLESS_START, Readiness, Relation};
use crate::docker::engine::{ContainerId, Inspected};
use crate::problem::Problem;
use crate::reconcile::clients::Clients;
use crate::reconcile::observe::listeners;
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
    /// The bystanders that have had their first look.
    bystanders: BTreeSet<Start>,
    /// The measurements of resumed containers, each with the time at which it may end.
    meters: BTreeMap<Start, (Meter, DateTime<Utc>)>,
}

impl Recollection {
    /// The first evidence since a start, given the `present` one.
    pub fn earliest(&mut self, start: Start, present: Readiness) -> Readiness {
        match present {
            Readiness::Healthy(_)
            | Readiness::Listening(_)
            | Readiness::NeverSeenDown(_)
            | Readiness::Resumed(_) => *self.first.entry(start).or_insert(present),
            Readiness::Unknown | Readiness::Portless => present,
        }
    }

    /// The same for a bystander without data.
    pub fn of_bystander(&mut self, start: Start, present: Readiness) -> Readiness {
        let is_first_look = self.bystanders.insert(start.clone());
        let present = match present {
            Readiness::Listening(at) if is_first_look => Readiness::NeverSeenDown(at),
            other => other,
        };
        self.earliest(start, present)
    }

    /// The same for a container that renew has only stopped and started.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn of_resumed(
        &mut self,
        clients: &Clients<'_>,
        seen: &Inspected,
        since: DateTime<Utc>,
        relation: Relation,
    ) -> Result<Readiness, Problem> {
        let (start, present) = ((seen.id.clone(), since), of(seen, since, clients.clock.now()));
        let is_to_measure = match (present, relation) {
            _ if seen.health.is_some() => false,
            (Readiness::Portless, Relation::Bystander) => {
                return Ok(Readiness::Resumed(since + PORTLESS_START));
            }
            (Readiness::Listening(_), _) => relation != Relation::Bystander,
            // A worker never opens the port that its image exposes for the application.
            (_, Relation::Bystander) => true,
            _ if seen.network_mode == "host" => {
                listeners::look(clients, seen)?.is_some_and(|it| !it.listened.own.is_empty())
            }
            _ => false,
        };
        if is_to_measure {
            self.once_idle(clients, start)
        } else {
            Ok(self.earliest(start, present))
        }
    }

    /// A database listens while it loads, so a container is measured from one look to a later one until it
    /// is found idle.
    fn once_idle(&mut self, clients: &Clients<'_>, start: Start) -> Result<Readiness, Problem> {
        if let Some(known) = self.first.get(&start) {
            return Ok(*known);
        }
        let now = clients.clock.now();
        if let Some((_, end)) = self.meters.get(&start).filter(|(_, end)| now < *end) {
            return Ok(Readiness::Resumed(*end));
        }
        if let Some((meter, end)) = self.meters.remove(&start)
            && meter.finish(clients)? == Work::Idle
        {
            return Ok(self.earliest(start, Readiness::Resumed(end)));
        }
        let meter = Meter::start(clients, &start.0)?;
        self.meters.extend(meter.map(|meter| (start, (meter, now + RESUMED_AFTER))));
        Ok(Readiness::Resumed(now + RESUMED_AFTER))
    }
}

#[cfg(test)]
mod tests {
    use super::Readiness::{Listening, NeverSeenDown, Unknown};
    use super::{ContainerId, DateTime, Recollection, TimeDelta};

    #[test]
    fn a_bystander_that_was_seen_without_its_port_is_a_full_excuse() {
        let at = |seconds| DateTime::UNIX_EPOCH + TimeDelta::seconds(seconds);
        let start = (ContainerId("a".to_owned()), at(0));
        for (first, expected) in
            [(Listening(at(1)), NeverSeenDown(at(1))), (Unknown, Listening(at(2)))]
        {
            let mut looks = Recollection::default();
            looks.of_bystander(start.clone(), first);
            assert_eq!(looks.of_bystander(start.clone(), Listening(at(2))), expected);
        }
    }
}
