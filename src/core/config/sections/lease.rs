//! The `lease` object: its validated type and its reading from the document.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::config::read::Reader;
use crate::config::value::lease::LeaseUrl;
use crate::config::value::{ValueError, lease, path};

/// A group of slots that hosts share. A host needs one of them to make a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lease {
    /// The server or cluster that keeps the slots.
    pub url: LeaseUrl,
    /// Group within which slots are counted.
    pub group: String,
    /// Number of slots in etcd. A FleetLock server has its own number.
    pub slots: usize,
    /// The id of this holder, if it is not to be derived from the machine.
    pub id: Option<String>,
    /// Timeout of one request.
    pub timeout: Duration,
    /// PEM file with the authorities to trust in place of the system's.
    pub ca_file: Option<PathBuf>,
    /// PEM files with a client certificate and its key.
    pub client_files: Option<(PathBuf, PathBuf)>,
}

/// Reads the `lease` of an object. The group stays empty if none is configured.
pub fn read(reader: &mut Reader, config_dir: &Path) -> Option<Lease> {
    let url = reader.optional("lease.url", LeaseUrl::parse);
    let group = reader.optional("lease.group", lease::group).unwrap_or_default();
    let id = reader.optional("lease.id", lease::id);
    let slots = usize::try_from(reader.count_or_default("lease.slots")).unwrap_or(1);
    let timeout = reader.duration("lease.timeout");
    let [ca_file, cert_file, key_file] = ["lease.ca_file", "lease.cert_file", "lease.key_file"]
        .map(|key| reader.optional(key, |text| path::on_host(config_dir, text)));
    let whole = reader.find("lease")?;
    if reader.find("lease.url").is_none() {
        reader.sink.warning(whole.node.offset, whole.path, "has no effect without \"url\"");
        return None;
    }
    let url = url?;
    if cert_file.is_some() != key_file.is_some() {
        let error =
            ValueError::new("has half of a client certificate", "set cert_file and key_file");
        reader.sink.error(whole.node.offset, whole.path, error);
    } else if !url.is_encrypted() && (ca_file.is_some() || cert_file.is_some()) {
        let error = ValueError::new("has certificates but no TLS", "use etcds:// or https://");
        reader.sink.error(whole.node.offset, whole.path, error);
    }
    if let (LeaseUrl::FleetLock(_), 2.., Some(found)) = (&url, slots, reader.find("lease.slots")) {
        let message = "has no effect: a FleetLock server has its own number of slots";
        reader.sink.warning(found.node.offset, found.path, message);
    }
    Some(Lease { url, group, slots, id, timeout, ca_file, client_files: cert_file.zip(key_file) })
}

/// The advice for a slot of the lease `name` that is kept after a failure.
pub fn way_forward(name: &str) -> &'static str {
    if name == crate::config::SELF_LEASE { "publish a higher version" } else { "push a fix" }
}
