//! Decides if anybody but a failed change may have written to data since its snapshot. The promise:
//! renew restores data by itself only if it can show that no working container served users.
//!
//! So the question is asked the other way round. Each owner and client that ran and did not fail is taken
//! to have served, and each container beside it to have called it, until there is a reason to think
//! otherwise. There are two such reasons. The better one is sight: the kernel lists those with whom a
//! container has exchanged packets. Where that list has a gap, the ties in the compose file are left.
//! A container that has only failed a check may work well, and nothing but sight clears it.
//!
//! The ties clear two kinds of container, if these call no owner or client that works. The first is
//! a helper such as a cache: the owners or clients call it, and it has no published port or other
//! way in from outside. The second calls an owner or client that has failed or has not run, as a
//! tunnel in front of a crashed `web` does.

use core::net::IpAddr;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::{DataTies, Keys, Reach, Role, closure};
use crate::decide::plan::ServiceKey;

/// What has run since a snapshot.
#[derive(Debug, Default)]
pub struct SinceSnapshot {
    /// The members of its group that have run, and in which version.
    pub ran: BTreeMap<ServiceKey, Ran>,
    /// The members that have not run.
    pub down: Keys,
    /// The containers that could reach each member that has not failed.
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
    /// Its new image has not failed, and is not known to be without a port.
    Server,
    /// Its new image has not failed, and listens on no port.
    Worker,
    /// Its new version has only failed a check, and still runs and listens.
    Listening,
    /// Its new version ran and failed in any other way.
    Failed,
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

/// The evidence that rules an [`Outsider`] out.
#[derive(Clone, Copy)]
pub enum Proof {
    NoSign,
    Sight,
}

impl Proof {
    pub const ALL: [Proof; 2] = [Proof::NoSign, Proof::Sight];

    /// Its name among [`Silences`], which no container can have.
    pub fn name(self) -> &'static str {
        match self {
            Proof::NoSign => "(no sign of others)",
            Proof::Sight => "(no others)",
        }
    }

    pub fn rules_out(self, outsider: &Outsider) -> bool {
        matches!((self, outsider), (_, Outsider::Never) | (Proof::NoSign, Outsider::Unknown))
    }
}

/// The name among [`Silences`] for an old version that must send no packet at all.
pub const NO_PACKET: &str = "(no packet)";

/// Members, each with the name of a container that is no writer only as long as the two do not talk, or
/// with that of a [`Proof`] which has to last.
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
}

impl fmt::Display for Writer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = &self.key.service;
        match &self.source {
            WriteSource::Itself => write!(f, "{name} runs beside the change, and can write"),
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
    /// This compose service has failed only by a port.
    Served(ServiceKey),
    Writer(Writer),
    /// It has all files of its live snapshot as they were, and further ones.
    OnlyAdditions,
    /// It is as its live snapshot has it.
    Untouched,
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
            Stays::Served(key) => {
                write!(f, "{} lacks only a port, and may have served on another", key.service)
            }
            Stays::Writer(writer) => writer.fmt(f),
            Stays::OnlyAdditions => f.write_str("files were only added"),
            Stays::Untouched => f.write_str("nothing has changed it"),
        }
    }
}

impl DataTies {
    /// Shows that only a failed change could write. Returns the silences on which that rests.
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
        let mut silences = Silences::new();
        for (key, how) in &since.ran {
            let writer = |source| Writer { key: key.clone(), source };
            for neighbour in since.neighbours.get(key).into_iter().flatten() {
                if !self.must_be_cleared(key, *how, neighbour, since) {
                    continue;
                }
                let other = neighbour.key.as_ref().filter(|_| *how != Ran::Listening);
                let is_excused = other.is_some_and(|it| self.is_excused(it, since));
                let is_called = other.is_some_and(|it| self.needs(key).contains(it));
                match neighbour.contact {
                    Contact::Never | Contact::Unknown if is_excused => {}
                    Contact::Seen if is_excused && is_called && !self.is_owner(key) => {}
                    Contact::Never if self.is_owner(key) || *how == Ran::Listening => {
                        silences.insert((key.clone(), neighbour.name.clone()));
                    }
                    contact => {
                        return Err(writer(WriteSource::Neighbour(
                            neighbour.name.clone(),
                            contact,
                        )));
                    }
                }
            }
            if let Some((proof, outsider)) =
                self.owed_proof(key, *how).zip(since.outsiders.get(key))
            {
                if !proof.rules_out(outsider) {
                    return Err(writer(WriteSource::Outsider(outsider.clone())));
                }
                silences.insert((key.clone(), proof.name().to_owned()));
            }
        }
        Ok(silences)
    }

    /// The proof that no outsider has called a member; `None` if such a call could write nothing.
    fn owed_proof(&self, key: &ServiceKey, how: Ran) -> Option<Proof> {
        match how {
            Ran::Listening => Some(Proof::Sight),
            Ran::Server => Some(Proof::NoSign),
            Ran::Unchanged | Ran::Old => self.is_owner(key).then_some(Proof::NoSign),
            Ran::Worker | Ran::Failed => None,
        }
    }

    /// Finds a source of writes through a member that the compose file shows.
    fn declared_source(
        &self,
        key: &ServiceKey,
        how: Ran,
        since: &SinceSnapshot,
    ) -> Option<WriteSource> {
        let outside_source =
            || self.reach(key).map(WriteSource::Reach).or_else(|| self.caller(key, how, since));
        let works = |other: &ServiceKey| since.works(other);
        let writes_by_itself = match how {
            Ran::Failed | Ran::Listening => return None,
            Ran::Worker => return self.reach(key).map(WriteSource::Reach),
            Ran::Server => return outside_source(),
            _ if self.owners_of(key).iter().any(works) => true,
            // All that it has written went through what failed.
            _ if !self.is_owner(key) => return None,
            Ran::Old => true,
            Ran::Unchanged => self.has_role(key, Role::Job),
        };
        outside_source().or(writes_by_itself.then_some(WriteSource::Itself))
    }

    /// Finds a compose service that works and calls a member. For an unchanged member, the other members
    /// are left out: each of them is asked about by itself.
    fn caller(&self, key: &ServiceKey, how: Ran, since: &SinceSnapshot) -> Option<WriteSource> {
        let mut members = Keys::from_iter(since.ran.keys().cloned());
        members.retain(|other| {
            how == Ran::Server && since.works(other) && !self.has_role(other, Role::Job)
        });
        let mut callers = since.beside.iter().chain(&members);
        let caller = callers.find(|other| self.calls(other).contains(key))?;
        Some(WriteSource::Caller(caller.service.clone()))
    }

    /// Returns true if a `neighbour` of a member counts as a writer until it is cleared.
    fn must_be_cleared(
        &self,
        key: &ServiceKey,
        how: Ran,
        neighbour: &Neighbour,
        since: &SinceSnapshot,
    ) -> bool {
        let of_neighbour = neighbour.key.as_ref().and_then(|other| since.ran.get(other));
        let is_new = matches!(of_neighbour, Some(Ran::Server | Ran::Worker));
        if matches!(of_neighbour, Some(Ran::Failed | Ran::Listening)) {
            return false;
        }
        match how {
            Ran::Failed => false,
            Ran::Listening => neighbour.key.as_ref().is_none_or(|other| {
                let is_migration = is_new && self.has_role(other, Role::Job);
                !is_migration && !self.only_answers(other, key)
            }),
            _ if is_new => false,
            Ran::Server => true,
            // It may listen on the loopback address or on a socket.
            Ran::Worker => neighbour.contact == Contact::Direct && of_neighbour.is_none(),
            Ran::Unchanged | Ran::Old => self.is_owner(key),
        }
    }

    /// Returns true if packets between an `owner` and a `client` are no calls of that client.
    fn only_answers(&self, owner: &ServiceKey, client: &ServiceKey) -> bool {
        self.owners_of(client).contains(owner)
            && !self.calls(owner).contains(client)
            && !self.has_role(owner, Role::Proxy)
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
        self.ran.get(key).is_some_and(|how| !matches!(how, Ran::Failed | Ran::Listening))
    }
}
