//! The journal of the lease slots that this host may hold. A file exists from before a slot is
//! requested until it is known to be free.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use super::history::StoredProblem;
use super::storage::dir::{StateDir, service_name};
use super::storage::file::{FileFormat, StateFile, is_zero};
use renew_base::problem::Problem;

const FOLDER: &str = "leases";

/// The slots of one service.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Journal {
    /// The version of this format.
    pub format: FileFormat<1>,
    /// The slots, the newest last. There are several only after a change of the configuration.
    pub slots: Vec<SlotEntry>,
    /// The things that were changed under the slot, such as `project/service`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub changes: BTreeSet<String>,
    /// The failure because of which the slot is kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept: Option<String>,
    /// The reason why the last release failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unreleased: Option<StoredProblem>,
    /// True if the file was damaged, so that the configured slot may be held.
    #[serde(skip)]
    pub is_damaged: bool,
}

/// One slot, with all that is needed to release it without a configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotEntry {
    /// `lease.url`, with its credentials. Never shown.
    pub url: String,
    /// The same without credentials.
    pub server: String,
    /// The group.
    pub group: String,
    /// The id under which the slot was requested.
    pub id: String,
    /// Timeout of one request.
    pub timeout_s: u64,
    /// The authorities to trust.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<PathBuf>,
    /// The client certificate and its key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_files: Option<(PathBuf, PathBuf)>,
    /// Time of the first request.
    pub since: DateTime<Utc>,
    /// True once the server has said yes. Until then the slot may or may not be held.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub granted: bool,
}

impl SlotEntry {
    /// Returns true if both have the same group and id. Their addresses may differ and still lead
    /// to one server.
    pub fn has_holder_of(&self, other: &SlotEntry) -> bool {
        self.group == other.group && self.id == other.id
    }
}

impl Journal {
    /// Returns true if no slot can be held.
    pub fn is_empty(&self) -> bool {
        self.slots.is_empty() && !self.is_damaged
    }
}

impl StateFile for Journal {
    fn recover(path: &Path, cause: &serde_json::Error) -> Self {
        log::debug!("{} is broken: {cause}", path.display());
        Journal { is_damaged: true, ..Journal::default() }
    }

    fn is_needed(&self) -> bool {
        !self.slots.is_empty()
    }
}

/// The journal file of a service.
pub fn path(state: &StateDir, name: &str) -> PathBuf {
    state.file_of(FOLDER, name)
}

/// Reads the journal of a service.
///
/// # Errors
/// Fails if the file is unreadable or too new.
pub fn load(state: &StateDir, name: &str) -> Result<Journal, Problem> {
    Ok(Journal::load(&path(state, name))?.unwrap_or_default())
}

/// Writes the journal of a service, or removes it if it has no slot. The caller holds the lock of
/// the service.
///
/// # Errors
/// Fails if the file cannot be replaced.
pub fn save(state: &StateDir, name: &str, journal: &Journal) -> Result<(), Problem> {
    journal.save(&path(state, name))
}

/// Lists the services that have a journal, also those that left the configuration.
pub fn names(state: &StateDir) -> BTreeSet<String> {
    let files = fs::read_dir(state.root().join(FOLDER)).into_iter().flatten().flatten();
    files.filter_map(|file| service_name(&file)).collect()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{Journal, StateFile};
    use crate::state::storage::file::render;

    const GOLDEN: &[u8] = include_bytes!("../../../tests/golden/lease-journal-v1.json");

    #[test]
    fn the_first_format_is_pinned_and_a_damaged_file_is_not_empty() {
        assert_eq!(render(&Journal::parse(GOLDEN, Path::new("golden")).unwrap()), GOLDEN);
        assert!(!Journal::parse(&GOLDEN[..40], Path::new("golden")).unwrap().is_empty());
    }
}
