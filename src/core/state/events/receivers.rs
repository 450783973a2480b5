//! The things that a receiver of notices holds open because renew said so: alerts, and the statuses
//! of commits. A file exists while there are any, and once the receiver has worked. No run decides by it.

use std::collections::BTreeMap;
use std::path::PathBuf;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use crate::decide::answers::CommitResult;
use crate::state::storage::dir::StateDir;
use crate::state::storage::file::{FileFormat, StateFile, not_written};
use crate::state::storage::stored_key::StoredKey;
use renew_base::problem::Problem;
use renew_base::sys::disk::files::Files;

const FOLDER: &str = "receivers";

/// The open things of one receiver. Each is stored before it is sent, since an answer may get lost.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReceiverState {
    format: FileFormat<1>,
    pub alerts: Vec<Alert>,
    /// The pending statuses that no commit's verdict will end, the newest last.
    pub pending: Vec<PendingStatus>,
    /// The status of the host on the newest commit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<SentStatus>,
    /// The statuses of single services on that commit.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub services: BTreeMap<String, SentStatus>,
    /// The statuses on earlier commits, for as long as their verdicts may change.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<EarlierStatus>,
    /// True once it has taken a message over HTTP, so that its address is known to be right.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_worked: bool,
}

/// The status of a commit that was last sent, or is being sent.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SentStatus {
    /// The name of the status.
    pub context: String,
    pub commit: String,
    pub result: StoredKey<CommitResult>,
    pub text: String,
    /// True once the forge has taken it.
    pub is_confirmed: bool,
    /// The time at which the forge has refused it, as for a revoked token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused_at: Option<DateTime<Utc>>,
}

/// A status on a commit that is not the newest.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct EarlierStatus {
    /// Empty for the status of the host.
    pub service: String,
    #[serde(flatten)]
    pub sent: SentStatus,
}

/// The identity of an alert.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlertId {
    pub host: String,
    pub instance: Option<String>,
    pub service: String,
    pub reason: String,
}

/// An alert that fires, or whose end the receiver has not confirmed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Alert {
    #[serde(flatten)]
    pub id: AlertId,
    /// The beginning of the problem.
    pub since: DateTime<Utc>,
    /// The time of the event that it repeats.
    pub at: DateTime<Utc>,
    pub severity: String,
    pub summary: String,
    pub description: String,
    pub stage: AlertStage,
}

/// The progress of an alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AlertStage {
    /// The receiver may not have it.
    Raised,
    /// The receiver has taken it.
    Confirmed,
    /// Its problem ended at this time.
    Ended(DateTime<Utc>),
}

/// A commit that a forge shows as pending.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingStatus {
    /// The name of the status.
    pub context: String,
    pub commit: String,
    /// Empty for a status of the whole host, which a later commit has overtaken.
    pub service: String,
}

impl StateFile for ReceiverState {
    fn is_needed(&self) -> bool {
        !self.alerts.is_empty()
            || !self.pending.is_empty()
            || self.host.is_some()
            || !self.earlier.is_empty()
            || self.has_worked
    }
}

/// Loads the state of the receiver with this `key`. An unreadable file counts as empty.
pub fn load(state: &StateDir, key: &str) -> ReceiverState {
    ReceiverState::load_or_default(&path(state, key))
}

/// Stores it.
pub fn save(state: &StateDir, key: &str, receiver: &ReceiverState) -> Result<(), Problem> {
    state.check()?;
    // The load fails for a newer format, which is never overwritten.
    let path = path(state, key);
    if ReceiverState::load(&path)?.unwrap_or_default() == *receiver {
        return Ok(());
    }
    if !state.root().join(FOLDER).exists() {
        // Only the folder is made: a late notice must not bring a removed state directory back.
        state
            .root()
            .metadata()
            .and_then(|_| Files::OWN.create_private_dirs(&state.root().join(FOLDER)))
            .map_err(|cause| not_written(&path, &cause))?;
    }
    receiver.save(&path)
}

fn path(state: &StateDir, key: &str) -> PathBuf {
    state.root().join(FOLDER).join(format!("{key}.json"))
}

#[cfg(test)]
mod tests {
    use super::{ReceiverState, StateFile};
    use crate::state::storage::file::render;

    #[test]
    fn the_format_is_pinned() {
        for text in [
            &include_bytes!("../../../../tests/golden/receiver-v1.json")[..],
            include_bytes!("../../../../tests/golden/receiver-v1-host.json"),
            include_bytes!("../../../../tests/golden/receiver-v1-services.json"),
            include_bytes!("../../../../tests/golden/receiver-v1-worked.json"),
            include_bytes!("../../../../tests/golden/receiver-v1-earlier.json"),
        ] {
            assert_eq!(render(&ReceiverState::parse(text, "f".as_ref()).unwrap()), text);
        }
    }
}
