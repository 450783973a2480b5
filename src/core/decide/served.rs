//! Decides if a failed version may have served users since a snapshot. Then its data is not restored
//! automatically. It has served unless the log of its runs shows otherwise, however it has failed.
//!
//! A run is cleared in two ways. Either it was over at once, or renew has watched it from its start and
//! has seen no caller, and no peer but the data that is restored.
//!
//! The list of its peers does not tell who has called whom, and a customer who finds the port still
//! closed is in it too. The counts of connections decide then. A container that has accepted none has
//! had no caller. And if the failed versions and their data together have accepted exactly as many as
//! they have opened, none of those has led elsewhere.

#[cfg(test)]
mod tests;

use core::net::IpAddr;
use std::collections::BTreeSet;

use chrono::{DateTime, TimeDelta, Utc};
use serde::{Deserialize, Serialize};

use super::needs::Keys;
use super::plan::ServiceKey;
use super::snapshots::writers::{Contact, Outsider, WriteSource, Writer};

/// A run that ends within this time needs no watching.
const BRIEF: TimeDelta = TimeDelta::milliseconds(500);

/// What the owners and clients of some data have done since its snapshot.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActivityLog {
    /// The time of the snapshot.
    pub since: DateTime<Utc>,
    /// The time up to which the log is complete.
    pub until: DateTime<Utc>,
    /// The owners and clients.
    pub members: Keys,
    pub runs: Vec<ContainerRun>,
    /// The members in which somebody has run a command that is not their health check.
    pub execs: Keys,
    /// The names of other containers that have started, and could write the data.
    pub jobs: BTreeSet<String>,
}

/// The time from one start of a container to its end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContainerRun {
    /// The id of the container.
    pub container: String,
    /// The compose service whose container or hook it is.
    pub key: ServiceKey,
    /// A time just before its program began. The engine notes a start only afterwards.
    pub prepared: DateTime<Utc>,
    pub started: DateTime<Utc>,
    pub ended: Option<DateTime<Utc>>,
    pub sight: Sight,
    /// Its own addresses.
    pub addresses: BTreeSet<IpAddr>,
    /// The addresses with which it has exchanged packets.
    pub peers: BTreeSet<IpAddr>,
    /// The TCP connections that it was seen to accept since the snapshot.
    pub accepted: i64,
    /// Those that it was seen to open.
    pub opened: i64,
}

/// How much renew knows of the traffic of a run, from the most on.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Sight {
    /// The counts of its connections and the list of its peers are complete.
    Peers,
    /// Only the counts are.
    Connections,
    /// It was not watched all the time.
    Partial,
    /// It has used the network of the container with this id.
    Inside(String),
    /// It has listened where a call leaves no trace: on UDP, or on a Unix socket in a mount.
    Untraceable,
}

/// The compose services of a restore.
pub struct Parties {
    /// The owners and clients of the data.
    pub members: Keys,
    /// The failed versions, and the one-shots that they have waited for.
    pub change: Keys,
    /// The owners of restored data that the change calls, and that do not call it.
    pub data: Keys,
}

impl ActivityLog {
    /// An empty log for a snapshot of this time.
    pub fn new(since: DateTime<Utc>, members: Keys) -> ActivityLog {
        ActivityLog { since, until: since, members, ..ActivityLog::default() }
    }

    /// Finds a sign that the change has served users, or that somebody else has used its data.
    pub fn writer(&self, parties: &Parties) -> Option<Writer> {
        if let Some(key) = self.execs.intersection(&parties.members).next() {
            return Some(Writer { key: key.clone(), source: WriteSource::Exec });
        }
        if let Some((job, key)) = self.jobs.first().zip(parties.members.first()) {
            return Some(Writer { key: key.clone(), source: WriteSource::Job(job.clone()) });
        }
        let partners = &parties.change | &parties.data;
        let mut new_runs = self.runs_of(&parties.change).filter(|run| run.started >= self.since);
        new_runs.find_map(|run| {
            Some(Writer { key: run.key.clone(), source: self.service_by(run, &partners)? })
        })
    }

    /// Returns true if one of these compose services ran at a time, and so may have changed a file then.
    pub fn has_run_at(&self, keys: &Keys, time: DateTime<Utc>) -> bool {
        self.runs_of(keys)
            .any(|run| run.prepared <= time && run.ended.is_none_or(|end| time <= end))
    }

    /// Returns true if others have called one of the `members` since an `earlier` state of the log.
    /// A run that was too short to be counted may have made those calls instead.
    pub fn has_new_caller(&self, earlier: &ActivityLog, members: &Keys) -> bool {
        let has_uncounted_run =
            self.runs_of(members).any(|run| run.started > earlier.until && !run.is_counted());
        self.surplus(members) > earlier.surplus(members) && !has_uncounted_run
    }

    /// Finds the way in which a run may have served anybody but its `partners`.
    fn service_by(&self, run: &ContainerRun, partners: &Keys) -> Option<WriteSource> {
        let is_brief = run.ended.is_some_and(|end| end - run.started <= BRIEF);
        match &run.sight {
            Sight::Untraceable => return Some(WriteSource::Untraceable),
            Sight::Inside(provider) => {
                let is_in_partner = self.runs_of(partners).any(|it| it.container == *provider);
                return (!is_brief && !is_in_partner).then_some(WriteSource::Unwatched);
            }
            Sight::Partial if !is_brief => return Some(WriteSource::Unwatched),
            Sight::Partial | Sight::Connections | Sight::Peers => {}
        }
        let stranger = self.stranger(run, partners);
        if run.sight == Sight::Peers && stranger.is_none() {
            return None;
        }
        if run.accepted > 0 {
            return Some(stranger.unwrap_or(WriteSource::Accepted));
        }
        // The connections of a brief run that was missed are counted only where they were accepted.
        let surplus = self.surplus(partners);
        let has_called_only_partners = run.opened <= 0 || surplus == 0 || is_brief && surplus > 0;
        (!has_called_only_partners).then_some(WriteSource::Opened)
    }

    /// Finds a peer of a run that is none of its `partners`.
    fn stranger(&self, run: &ContainerRun, partners: &Keys) -> Option<WriteSource> {
        let inside = Sight::Inside(run.container.clone());
        if let Some(sidecar) =
            self.runs.iter().find(|it| it.sight == inside && !partners.contains(&it.key))
        {
            return Some(WriteSource::Neighbour(sidecar.key.service.clone(), Contact::Direct));
        }
        // The address of a container that has ended goes to the next one.
        let beside = Vec::from_iter(self.runs_of(partners).filter(|it| it.overlaps(run)));
        let mut peers = run.peers.iter();
        let unknown = peers.find(|peer| beside.iter().all(|it| !it.addresses.contains(peer)))?;
        Some(WriteSource::Outsider(Outsider::Address(*unknown)))
    }

    /// The connections that some compose services have accepted, less those that they have opened.
    fn surplus(&self, keys: &Keys) -> i64 {
        self.runs_of(keys).map(|run| run.accepted - run.opened).sum()
    }

    fn runs_of(&self, keys: &Keys) -> impl Iterator<Item = &ContainerRun> {
        self.runs.iter().filter(|run| keys.contains(&run.key))
    }
}

impl ContainerRun {
    /// Notes that renew knows no more than this.
    pub fn limit_sight(&mut self, limit: Sight) {
        self.sight = limit.max(self.sight.clone());
    }

    fn is_counted(&self) -> bool {
        self.sight != Sight::Partial
    }

    fn overlaps(&self, other: &ContainerRun) -> bool {
        self.ended.is_none_or(|end| other.prepared <= end)
            && other.ended.is_none_or(|end| self.prepared <= end)
    }
}
