//! Decides if a container that has not failed may have written to data since its snapshot. `decide::served`
//! asks the same of those that have. The promise: an automatic restore removes no confirmed write.
//!
//! So the question is asked the other way round. An updated container that works is a writer. Each other owner
//! and client that ran is taken to have served, and each container beside it to have called it, until there is
//! a reason to think otherwise. There are two such reasons. The better one is sight: the kernel lists those
//! with whom a container has exchanged packets. Where that list has a gap, the ties in the compose file are left.
//!
//! The ties clear two kinds of container, if these call no owner or client that works. The first is
//! a helper such as a cache: the owners or clients call it, and it has no published port or other
//! way in from outside. The second calls an owner or client that has failed or has not run, as a
//! tunnel in front of a crashed `web` does.

use core::net::IpAddr;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;

use super::{DataTies, Keys, Reach, Role, closure};
use crate::decide::plan::ServiceKey;

/// What has run since a snapshot.
#[derive(Debug, Default)]
pub struct SinceSnapshot {
    /// The members of its group that have run, and in which version.
    pub ran: BTreeMap<ServiceKey, Ran>,
    /// The members that have not run.
    pub down: Keys,
    /// The containers that could reach each member that is no part of the failed change.
    pub neighbours: BTreeMap<ServiceKey, Vec<Neighbour>>,
    /// What is known of their other callers.
    pub outsiders: BTreeMap<ServiceKey, Outsider>,
    /// The other compose services of the service that have run.
    pub beside: Keys,
}

/// The version in which a compose service has run since a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ran {
    /// It has kept its image.
    Unchanged,
    /// It was to change, and its old version ran.
    Old,
    /// Its new image has not failed.
    Updated,
    /// Its new version has failed, or is a one-shot that another member waits for.
    FailedChange,
}

/// A container that has run where it could reach a compose service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Neighbour {
    /// The name of the container.
    pub name: String,
    /// Its compose service, if that is one of this service.
    pub key: Option<ServiceKey>,
    pub contact: Contact,
}

/// What is known of the traffic between two containers, from the least harmful on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Contact {
    /// They have exchanged no packet.
    Never,
    Unknown,
    /// They have exchanged some, in either direction.
    Seen,
    /// They share a network namespace or a Unix socket, where nothing can be seen.
    Direct,
}

/// What is known of the callers of a container that are no neighbours, from the least harmful on.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outsider {
    /// There was none.
    Never,
    /// There is neither sight nor a sign of one.
    Unknown,
    /// There is no sight, and a container of this name has run in the host's network.
    OnHost(String),
    /// A container of this name has come and gone between two polls.
    Visitor(String),
    /// It has exchanged packets with this address, which no known container has had.
    Address(IpAddr),
    /// The same, and the address is that of the host.
    Gateway(IpAddr),
}

impl Outsider {
    /// Returns true if something points to such a caller.
    pub fn has_left_sign(&self) -> bool {
        *self > Outsider::Unknown
    }
}

/// The name among [`Silences`] for an owner that no [`Outsider`] must call. No container can have it.
pub const NO_OUTSIDER: &str = "(no sign of others)";
/// The same for an old version that must send no packet at all.
pub const NO_PACKET: &str = "(no packet)";
/// The same for a part of the failed change, which must serve nobody.
pub const NO_SERVICE: &str = "(no others)";

/// Members, each with the name of a container that is no writer only as long as the two do not talk, or
/// with one of the names above.
pub type Silences = BTreeSet<(ServiceKey, String)>;

/// A compose service through which others could write since a snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Writer {
    pub key: ServiceKey,
    pub source: WriteSource,
}

/// The way in which writes may have come through a compose service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WriteSource {
    /// It may have written by itself.
    Itself,
    Reach(Reach),
    /// This compose service calls it.
    Caller(String),
    /// A container of this name ran beside it.
    Neighbour(String, Contact),
    Outsider(Outsider),
    /// It has a new version that works.
    Update,
    /// A command that is not its health check was run in it.
    Exec,
    /// A container of this name has started, and could write the data.
    Job(String),
    /// It has run for a time for which renew has no evidence.
    Unwatched,
    /// It has listened where a call leaves no trace.
    Untraceable,
    /// It has accepted a connection from somebody unknown.
    Accepted,
    /// It has made a connection that did not lead to the data.
    Opened,
}

impl fmt::Display for Writer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = &self.key.service;
        match &self.source {
            WriteSource::Itself => write!(f, "{name} runs beside the change, and can write"),
            WriteSource::Update => write!(f, "{name} was updated too, and may have written"),
            WriteSource::Exec => write!(f, "somebody has run a command in {name}"),
            WriteSource::Job(job) => write!(f, "{job} has run, and could write to it"),
            WriteSource::Unwatched => {
                write!(f, "renew has not watched {name} all the time, so it may have served users")
            }
            WriteSource::Untraceable => {
                write!(
                    f,
                    "{name} has listened on UDP or on a shared socket, where calls leave no trace"
                )
            }
            WriteSource::Accepted => write!(f, "{name} has accepted a connection"),
            WriteSource::Opened => write!(f, "{name} has called something other than its data"),
            WriteSource::Reach(Reach::Port) => {
                write!(f, "others can write through the published port of {name}")
            }
            WriteSource::Reach(Reach::HostNetwork) => {
                write!(f, "others can write to {name} in the host's network")
            }
            WriteSource::Reach(Reach::Network(network)) => {
                write!(f, "others can write to {name} in the network {network}")
            }
            WriteSource::Reach(Reach::Labels) => {
                write!(f, "others can write to {name} through the proxy that reads its labels")
            }
            WriteSource::Caller(other) | WriteSource::Neighbour(other, Contact::Direct) => {
                write!(f, "others can write to {name} through {other}")
            }
            WriteSource::Neighbour(other, Contact::Seen) => {
                write!(f, "{other} has talked to {name}")
            }
            WriteSource::Neighbour(other, Contact::Unknown | Contact::Never) => {
                write!(f, "{other} runs in a network of {name}, and may have called it")
            }
            WriteSource::Outsider(Outsider::Never | Outsider::Unknown) => {
                write!(f, "{name} has listened, and renew cannot see who has called it")
            }
            WriteSource::Outsider(Outsider::OnHost(other)) => {
                write!(f, "{other} runs in the host's network, and may have called {name}")
            }
            WriteSource::Outsider(Outsider::Visitor(other)) => {
                write!(f, "{other} ran in a network of {name}, and may have called it")
            }
            WriteSource::Outsider(Outsider::Address(address)) => {
                write!(f, "an unknown caller at {address} has talked to {name}")
            }
            WriteSource::Outsider(Outsider::Gateway(address)) => {
                write!(f, "somebody has talked to {name} through the gateway {address}")
            }
        }
    }
}

/// A reason why data does not go back by itself.
#[derive(Debug, Clone)]
pub enum Stays {
    /// `snapshot: true` has left out a part of it.
    Partial,
    /// `snapshot: true` has copied all of it, but it belongs with something else.
    Tied(OutsideTie),
    /// A person may have repaired it.
    Paused,
    /// A person has stopped this compose service, and may be working on the data.
    Stopped(ServiceKey),
    /// A restore would replace this container, which has a database outside every mount.
    Unmounted(String),
    Writer(Writer),
    /// renew has no evidence for a part of the time since the snapshot.
    Unwatched,
    /// This file was changed while neither the failed change nor its database ran.
    ChangedFile(PathBuf),
    /// Somebody has called an owner or a client while they stopped for the restore.
    LateCall,
    /// It has all files of its live snapshot as they were, and further ones.
    OnlyAdditions,
    /// It is as its live snapshot has it.
    Untouched,
    /// An unchanged owner has changed files in one place, and only new files in another.
    Inseparable,
    /// Its live snapshot has unlogged tables of PostgreSQL.
    UnloggedTables,
}

/// Something that would be out of step with some data if that went back.
#[derive(Debug, Clone)]
pub enum OutsideTie {
    /// A variable of a compose service names a database. Its value may be secret.
    Database { key: ServiceKey, variable: String },
    /// A container of another service mounts the data.
    Mount { container: String, data: String },
}

impl fmt::Display for OutsideTie {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            OutsideTie::Database { key, variable } => {
                write!(f, "{variable} of {} names a database outside the snapshot", key.service)
            }
            OutsideTie::Mount { container, data } => write!(f, "{container} mounts {data} too"),
        }
    }
}

impl fmt::Display for Stays {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Stays::Partial => f.write_str("the snapshot has only a part of it"),
            Stays::Tied(tie) => tie.fmt(f),
            Stays::Paused => f.write_str("the service was paused during the change"),
            Stays::Stopped(key) => write!(f, "{} was stopped on purpose", key.service),
            Stays::Unmounted(name) => {
                write!(
                    f,
                    "a restore would delete the database that {name} keeps outside every mount"
                )
            }
            Stays::Unwatched => f.write_str("renew has not watched it all the time"),
            Stays::ChangedFile(file) => {
                write!(f, "{} was changed while the failed version did not run", file.display())
            }
            Stays::LateCall => f.write_str("somebody has called while the containers stopped"),
            Stays::Writer(writer) => writer.fmt(f),
            Stays::OnlyAdditions => f.write_str("files were only added"),
            Stays::Untouched => f.write_str("nothing has changed it"),
            Stays::Inseparable => {
                f.write_str("renew cannot tell whether the new files belong to the changed ones")
            }
            Stays::UnloggedTables => {
                f.write_str("a restore would empty PostgreSQL's unlogged tables")
            }
        }
    }
}

impl DataTies {
    /// Shows that only the failed change could write. Returns the silences on which that rests.
    ///
    /// # Errors
    /// Fails with the first source of other writes.
    pub fn rule_out_writers(&self, since: &SinceSnapshot) -> Result<Silences, Writer> {
        // These come first, because a person can find them in the compose file.
        for (key, how) in &since.ran {
            if let Some(source) = self.declared_source(key, *how, since) {
                return Err(Writer { key: key.clone(), source });
            }
        }
        // The clients that are left can write only through the failed change.
        let mut silences = Silences::new();
        for key in since.ran.keys().filter(|key| since.works(key) && self.is_owner(key)) {
            let writer = |source| Writer { key: key.clone(), source };
            for Neighbour { name, key: other, contact } in
                since.neighbours.get(key).into_iter().flatten()
            {
                if other.as_ref().and_then(|it| since.ran.get(it)) == Some(&Ran::FailedChange) {
                    continue;
                }
                let is_excused = other.as_ref().is_some_and(|it| self.is_excused(it, since));
                match contact {
                    Contact::Never | Contact::Unknown if is_excused => {}
                    Contact::Never => silences.extend([(key.clone(), name.clone())]),
                    Contact::Unknown | Contact::Seen | Contact::Direct => {
                        return Err(writer(WriteSource::Neighbour(name.clone(), *contact)));
                    }
                }
            }
            if let Some(outsider) = since.outsiders.get(key) {
                if outsider.has_left_sign() {
                    return Err(writer(WriteSource::Outsider(outsider.clone())));
                }
                silences.insert((key.clone(), NO_OUTSIDER.to_owned()));
            }
        }
        Ok(silences)
    }

    /// The owners of some `places` that a `change` calls, and that do not call it. Packets between the two
    /// bring no writes from elsewhere.
    pub fn called_owners(&self, change: &Keys, places: &BTreeSet<PathBuf>) -> Keys {
        let called = Keys::from_iter(change.iter().flat_map(|key| self.needs(key)));
        let mut owners = &self.owners(places) & &called;
        owners
            .retain(|key| self.calls(key).is_disjoint(change) && !self.has_role(key, Role::Proxy));
        owners
    }

    /// Finds a source of writes through a member that the compose file shows.
    fn declared_source(
        &self,
        key: &ServiceKey,
        how: Ran,
        since: &SinceSnapshot,
    ) -> Option<WriteSource> {
        let own_writes = match how {
            Ran::FailedChange => return None,
            Ran::Updated => Some(WriteSource::Update),
            _ if self.owners_of(key).iter().any(|it| since.works(it)) => Some(WriteSource::Itself),
            // All that it has written went through what failed.
            _ if !self.is_owner(key) => return None,
            Ran::Old => Some(WriteSource::Itself),
            Ran::Unchanged => self.has_role(key, Role::Job).then_some(WriteSource::Itself),
        };
        // The other members are left out: each of them is asked about by itself.
        let caller = since.beside.iter().find(|other| self.calls(other).contains(key));
        let caller = caller.map(|other| WriteSource::Caller(other.service.clone()));
        self.reach(key).map(WriteSource::Reach).or(caller).or(own_writes)
    }

    /// Returns true if the ties of a compose service say that it brings no writes: it calls no member that
    /// works, and either calls one that does not, or is there for the members to call. One that others can
    /// reach may be a proxy for which a member merely waits.
    fn is_excused(&self, key: &ServiceKey, since: &SinceSnapshot) -> bool {
        let is_member = |key: &ServiceKey| since.ran.contains_key(key) || since.down.contains(key);
        let mut called = closure(self.calls(key), |next| match is_member(next) {
            true => Keys::new(),
            false => self.calls(next),
        });
        called.retain(|other| other != key && is_member(other));
        let mut members = since.ran.keys().chain(&since.down);
        let serves_members = self.reach(key).is_none()
            && members.any(|member| member != key && self.needs(member).contains(key));
        !called.iter().any(|member| since.works(member)) && (serves_members || !called.is_empty())
    }
}

impl SinceSnapshot {
    /// Returns true if a member has run, and has not failed.
    fn works(&self, key: &ServiceKey) -> bool {
        self.ran.get(key).is_some_and(|how| *how != Ran::FailedChange)
    }
}
