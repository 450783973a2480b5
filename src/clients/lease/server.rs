//! The connection to the server of a slot, and the choice of its protocol. Stores nothing.

use std::io;
use std::path::Path;
use std::time::Duration;

use super::etcd::Etcd;
use super::fleetlock::FleetLock;
use super::refusal::SlotError;
use crate::health::HealthUrl;
use renew_base::sys::disk::trust;
use renew_base::sys::disk::trust::Owners;
use renew_base::sys::exec::Cancel;
use renew_base::sys::net::http::{Client, SYSTEM_ROOTS, TlsTrust, Via};
use renew_base::sys::time::clock::Clock;
use renew_core::config::LeaseUrl;
use renew_core::state::leases::SlotEntry;

/// No bundle of certificates comes near this.
const PEM_BYTES_MAX: u64 = 4 << 20;

/// A client for one holder in one group.
pub(super) enum SlotServer<'a> {
    Etcd(Etcd<'a>),
    FleetLock(FleetLock<'a>),
}

impl<'a> SlotServer<'a> {
    /// Reads the certificates of `entry`. Sends nothing.
    pub fn new(
        entry: &'a SlotEntry,
        clock: &'a dyn Clock,
        cancel: &'a Cancel,
    ) -> Result<Self, SlotError> {
        let url = LeaseUrl::parse(&entry.url)
            .map_err(|error| SlotError::Rejected(format!("its address {}", error.message)))?;
        let (http, timeout) = (client(&url, entry)?, Duration::from_secs(entry.timeout_s));
        Ok(match url {
            LeaseUrl::FleetLock(base) => {
                let base = HealthUrl::new(base.as_str());
                SlotServer::FleetLock(FleetLock { http, base, timeout, entry })
            }
            LeaseUrl::Etcd { members, .. } => {
                SlotServer::Etcd(Etcd { http, members, timeout, entry, clock, cancel })
            }
        })
    }

    /// Takes one of `slots`. Succeeds too if the holder has one already.
    pub fn take(&self, slots: usize) -> Result<(), SlotError> {
        match self {
            SlotServer::Etcd(etcd) => etcd.take(slots),
            SlotServer::FleetLock(server) => server.take(),
        }
    }

    /// Makes sure that the holder has no slot. Returns false if it is known to have had none.
    pub fn release(&self) -> Result<bool, SlotError> {
        match self {
            SlotServer::Etcd(etcd) => etcd.release(),
            SlotServer::FleetLock(server) => server.release(),
        }
    }

    /// Tells other hosts why the slot is kept. FleetLock has no place for that.
    pub fn annotate(&self, why: &str) -> Result<(), SlotError> {
        match self {
            SlotServer::Etcd(etcd) => etcd.annotate(why),
            SlotServer::FleetLock(_) => Ok(()),
        }
    }

    /// Checks the server without changing anything.
    pub fn probe(&self, slots: usize) -> Result<(), SlotError> {
        match self {
            SlotServer::Etcd(etcd) => etcd.probe(slots),
            SlotServer::FleetLock(server) => server.probe(),
        }
    }
}

/// Returns an address without credentials or query.
pub(super) fn shown(url: &LeaseUrl) -> String {
    HealthUrl::new(url.as_str()).to_string()
}

fn client(url: &LeaseUrl, entry: &SlotEntry) -> Result<Client, SlotError> {
    let trust = match &entry.ca_file {
        Some(path) => TlsTrust::Only(vec![read_pem(path)?]),
        None if url.is_encrypted() => TlsTrust::of(Path::new(SYSTEM_ROOTS)),
        None => TlsTrust::Public,
    };
    Ok(match &entry.client_files {
        Some((chain, key)) => Client::tcp_as(&trust, &read_pem(chain)?, &read_pem(key)?)?,
        None => Client::tcp(&trust, Via::Direct)?,
    })
}

fn read_pem(path: &Path) -> Result<Vec<u8>, SlotError> {
    trust::read(path, Owners::Root, PEM_BYTES_MAX).map_err(|error| {
        SlotError::Rejected(format!("cannot read {}: {}", path.display(), io::Error::from(error)))
    })
}
