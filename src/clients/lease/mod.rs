//! Slots that limit how many hosts change at once, kept by etcd or by a FleetLock server. renew is
//! only a client. This layer knows no run and no container.
//!
//! A slot never expires, because a host that died in a change must stop the others. So every
//! request is journalled first, and the entry stays until the slot is known to be free.

pub mod etcd;
pub mod fleetlock;
mod forecast;
pub mod refusal;
mod server;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::path::Path;

pub use forecast::SlotForecast;
use refusal::SlotError;
pub use refusal::TURN_MAX;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::fs::{real, text_or_empty};
use renew_base::sys::env;
use renew_base::sys::exec::Cancel;
use renew_base::sys::sha256::sha256;
use renew_base::sys::time::clock::Clock;
use renew_core::config::Lease;
use renew_core::state::StateDir;
use renew_core::state::history::StoredProblem;
use renew_core::state::leases::{self, Journal, SlotEntry};
use server::SlotServer;

/// See machine-id(5).
const MACHINE_ID: &str = "/etc/machine-id";
/// Number of hex digits in a derived id: as many as the ids of Zincati have.
const ID_DIGITS: usize = 32;

/// The slot of one service on this host. The caller of a method that changes something holds the
/// lock of that service.
#[derive(Clone, Copy)]
pub struct Slot<'a> {
    /// The state directory, which has the journal.
    pub state: &'a StateDir,
    /// The path that stands for that directory in the id of a holder.
    pub state_name: &'a Path,
    /// The name of the service.
    pub name: &'a str,
    /// The configured lease. Without one, a slot of the journal can still be released.
    pub lease: Option<&'a Lease>,
    /// The clock.
    pub clock: &'a dyn Clock,
    /// Set when renew is asked to stop: no request is repeated after that.
    pub cancel: &'a Cancel,
}

impl Slot<'_> {
    /// Takes the slot, or confirms that this host still has it. Does not wait for a free one.
    ///
    /// # Errors
    /// Fails if all slots are taken, the server cannot be asked, or the journal cannot be written.
    pub fn take(&self) -> Result<(), Problem> {
        let Some(lease) = self.lease else { return Ok(()) };
        let mut entry = self.entry(lease);
        let mut journal = self.journal()?;
        // A slot under a former id could be the very one that is needed now.
        journal.slots.retain(|old| old.has_holder_of(&entry) || self.free(old).is_err());
        let earlier = position(&journal, &entry).map(|index| journal.slots.remove(index));
        if let Some(earlier) = &earlier {
            (entry.since, entry.granted) = (earlier.since, earlier.granted);
        }
        journal.slots.push(entry.clone());
        self.save(&journal)?;

        let answer = self.server(&entry).and_then(|server| server.take(lease.slots));
        journal.slots.pop();
        match &answer {
            Ok(()) => {
                journal.slots.push(SlotEntry { granted: true, ..entry.clone() });
                journal.unreleased = None;
            }
            Err(SlotError::Full(_)) => {}
            Err(SlotError::Rejected(_) | SlotError::Unreachable(_)) if earlier.is_none() => {}
            Err(SlotError::Rejected(_) | SlotError::Unreachable(_) | SlotError::Uncertain(_)) => {
                journal.slots.push(entry.clone());
            }
        }
        self.save(&journal)?;
        answer.map_err(|error| error.problem(self.name, &entry))
    }

    /// Notes the `changes` that are about to be made, if this host has the slot. Asks no server.
    ///
    /// # Errors
    /// Fails if the journal cannot be read or written.
    pub fn cover(&self, mut changes: BTreeSet<String>) -> Result<(), Problem> {
        let mut journal = self.journal()?;
        let is_held = journal.unreleased.is_none() && journal.slots.iter().any(|slot| slot.granted);
        if !is_held || changes.is_subset(&journal.changes) {
            return Ok(());
        }
        journal.changes.append(&mut changes);
        self.save(&journal)
    }

    /// Notes `why` the slot stays taken: in the journal and, for the other hosts, in etcd. The `failed`
    /// change is noted again, since a damaged journal has lost it.
    ///
    /// # Errors
    /// Fails if the journal cannot be read or written. The slot stays taken in any case.
    pub fn keep(&self, why: &str, failed: Option<String>) -> Result<(), Problem> {
        let mut journal = self.journal()?;
        if let Some(entry) = journal.slots.last()
            && let Err(error) = self.server(entry).and_then(|server| server.annotate(why))
        {
            log::debug!("{}", error.problem(self.name, entry));
        }
        journal.kept = Some(why.to_owned());
        journal.changes.extend(failed);
        self.save(&journal)
    }

    /// Gives back every slot of the journal. Sends no request if there is none.
    ///
    /// # Errors
    /// Fails if a server cannot be asked. Its slot then stays in the journal.
    pub fn release(&self) -> Result<(), Problem> {
        let before = self.journal()?;
        let (mut after, mut failure) = (Journal::default(), None);
        for entry in &before.slots {
            if let Err(problem) = self.free(entry) {
                after.slots.push(entry.clone());
                after.unreleased = Some(StoredProblem::from(&problem));
                failure = Some(problem);
            }
        }
        if after != before {
            self.save(&after)?;
        }
        failure.map_or(Ok(()), Err)
    }

    /// Forgets the requests that a former address never answered, after one more try to withdraw
    /// them. Only an operator can know that the address was a mistake.
    ///
    /// # Errors
    /// Fails if the journal cannot be read or written.
    pub fn forget_unanswered(&self) -> Result<(), Problem> {
        let mut journal = self.journal()?;
        let configured = self.lease.map(|lease| server::shown(&lease.url));
        let is_moot =
            |old: &mut SlotEntry| !old.granted && Some(&old.server) != configured.as_ref();
        for old in journal.slots.extract_if(.., is_moot) {
            if let Err(problem) = self.free(&old) {
                log::warn!("{}; this request is forgotten", problem.message);
            }
        }
        self.save(&journal)
    }

    /// Frees the slot of the holder `id`, by default of this host, whatever the journal says.
    /// Returns false if the holder is known to have had none.
    ///
    /// # Errors
    /// Fails if no lease is configured, or the server cannot be asked.
    pub fn evict(&self, id: Option<&str>) -> Result<bool, Problem> {
        let own = self.entry(self.configured()?);
        self.free(&SlotEntry { id: id.unwrap_or(&own.id).to_owned(), ..own })
    }

    /// Checks that a slot could be requested, without taking one. Returns a description.
    ///
    /// # Errors
    /// Fails if the server cannot be asked, or etcd shows that all slots are taken.
    pub fn probe(&self) -> Result<String, Problem> {
        let lease = self.configured()?;
        let entry = self.entry(lease);
        let answer = self.server(&entry).and_then(|server| server.probe(lease.slots));
        answer.map_err(|error| error.problem(self.name, &entry))?;
        Ok(format!("{} answers; group {}, id {}", entry.server, entry.group, entry.id))
    }

    fn configured(&self) -> Result<&Lease, Problem> {
        self.lease.ok_or_else(|| {
            let message = format!("{} has no lease", self.name);
            Problem::setup(Cause::LeaseMisconfigured, message, "name a service that sets lease.url")
        })
    }

    /// Reads the journal. The configured slot gets the present credentials and certificates.
    fn journal(&self) -> Result<Journal, Problem> {
        let mut journal = leases::load(self.state, self.name)?;
        if let Some(lease) = self.lease.filter(|_| !journal.is_empty()) {
            let entry = self.entry(lease);
            if let Some(index) = position(&journal, &entry) {
                let stored = &mut journal.slots[index];
                *stored = SlotEntry { since: stored.since, granted: stored.granted, ..entry };
            } else if journal.is_damaged {
                journal.slots.push(entry);
            }
        }
        Ok(journal)
    }

    fn save(&self, journal: &Journal) -> Result<(), Problem> {
        leases::save(self.state, self.name, journal)
    }

    fn free(&self, entry: &SlotEntry) -> Result<bool, Problem> {
        let answer = self.server(entry).and_then(|server| server.release());
        answer.map_err(|error| error.problem(self.name, entry))
    }

    fn server<'s>(&'s self, entry: &'s SlotEntry) -> Result<SlotServer<'s>, SlotError> {
        SlotServer::new(entry, self.clock, self.cancel)
    }

    fn entry(&self, lease: &Lease) -> SlotEntry {
        let id = lease.id.clone().unwrap_or_else(|| {
            let machine = text_or_empty(Path::new(MACHINE_ID), 64);
            let state = match (self.state_name.parent(), self.state_name.file_name()) {
                // The id outlasts the move of the state, so renew's own link is not followed.
                (Some(tree), Some(link)) if self.state_name != self.state.root() => {
                    real(tree).join(link)
                }
                _ => real(self.state_name),
            };
            derived_id(machine.trim(), &env::hostname(), &state, self.name)
        });
        SlotEntry {
            url: lease.url.as_str().to_owned(),
            server: server::shown(&lease.url),
            group: lease.group.clone(),
            id,
            timeout_s: lease.timeout.as_secs(),
            ca_file: lease.ca_file.clone(),
            client_files: lease.client_files.clone(),
            since: self.clock.now(),
            granted: false,
        }
    }
}

fn position(journal: &Journal, entry: &SlotEntry) -> Option<usize> {
    journal.slots.iter().position(|old| old.has_holder_of(entry) && old.server == entry.server)
}

/// Derives the id of a holder without revealing the machine id. Holders with one id share a slot,
/// so the host name tells cloned machines apart, and the state directory instances on one machine.
fn derived_id(machine: &str, host: &str, state: &Path, name: &str) -> String {
    let mut id = sha256(&format!("renew lease\n{machine}\n{host}\n{}\n{name}", state.display()));
    id.truncate(ID_DIGITS);
    id
}
