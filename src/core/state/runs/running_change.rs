//! The progress of the change that a run is making, for other processes to show. It counts only while the
//! process that wrote it lives, so it is never synced to the disk. Other runs read it to keep out of the
//! way of a change, and lose nothing but that if it is missing.

use std::collections::BTreeSet;
use std::path::PathBuf;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use crate::decide::answers::Phase;
use crate::decide::plan::ServiceKey;
use crate::state::storage::dir::StateDir;
use crate::state::storage::file;
use crate::state::storage::stored_key::StoredKey;
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::in_place;
use renew_base::sys::process::child_record::ChildRecord;

/// The beginning of the name of the file. No service can have it.
const PREFIX: &str = "change@";

/// A change that has not ended.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RunningChange {
    pub by: ChildRecord,
    /// The tree of the commit that the run deploys.
    pub tree: String,
    /// The compose services that it changes, and does not merely heal.
    pub changing: BTreeSet<ServiceKey>,
    /// Its steps so far, the present one last.
    pub steps: Vec<ChangeStep>,
    /// How far the present step is.
    pub detail: String,
    /// The time at which the present step ends at the latest.
    pub until: Option<DateTime<Utc>>,
    /// Its part among the proxy and the apps, from the moment at which it may begin until its verdict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub turn: Option<ProxyTurn>,
}

/// How a change of nothing but pulled images bears on sites.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ProxyTurn {
    /// True if it changes a stack whose sites are checked.
    pub has_sites: bool,
    /// The other services whose proxy or login it changes.
    pub serves: BTreeSet<String>,
}

impl ProxyTurn {
    /// Returns true if it changes the proxy in front of the `other` change, which is of that `service`.
    pub fn is_in_front_of(&self, service: &str, other: &ProxyTurn) -> bool {
        other.has_sites && self.serves.contains(service)
    }
}

/// One step of a deployment.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ChangeStep {
    /// `building`, `pulling`, `checking`, `running`, `copying`, `restoring`, `starting`, `verifying`,
    /// `watching` or `removing`.
    pub step: StoredKey<Phase>,
    /// The compose services, the image or the script.
    pub subject: String,
    /// True if it undoes a change that has failed.
    pub rollback: bool,
    /// Its beginning.
    pub since: DateTime<Utc>,
}

impl ChangeStep {
    /// Names it, as in "verifying web".
    pub fn words(&self) -> String {
        let lead = if self.rollback { "rolling back, " } else { "" };
        format!("{lead}{} {}", self.step, self.subject)
    }
}

impl RunningChange {
    /// The change of a service, if a living process makes one.
    pub fn of(state: &StateDir, service: &str) -> Option<RunningChange> {
        RunningChange::last_posted(state, service).filter(|change| change.by.is_alive())
    }

    /// The change of a service, also if its run was killed.
    pub fn last_posted(state: &StateDir, service: &str) -> Option<RunningChange> {
        // The file is overwritten in place, so a reader may rarely meet parts of two versions.
        for _ in 0..3 {
            let text = file::read(&path(state, service)).ok()??;
            if let Ok(change) = serde_json::from_slice(&text) {
                return Some(change);
            }
        }
        None
    }

    /// All changes that are being made, with the names of their services.
    pub fn all(state: &StateDir) -> Vec<(String, RunningChange)> {
        let files = Files::OWN.list(&state.running("")).unwrap_or_default();
        let names =
            files.iter().filter_map(|path| path.file_name()?.to_str()?.strip_prefix(PREFIX));
        names.filter_map(|name| Some((name.to_owned(), RunningChange::of(state, name)?))).collect()
    }

    /// Writes it. A failure is only logged.
    pub fn post(&self, state: &StateDir, service: &str) {
        let text = serde_json::to_vec(self).unwrap_or_default();
        if let Err(cause) = in_place::jot(&path(state, service), text) {
            log::debug!("{service}: cannot note the progress: {cause}");
        }
    }

    /// Removes the file, if there is one.
    pub fn clear(state: &StateDir, service: &str) {
        let path = path(state, service);
        if path.exists() {
            ChildRecord::clear(&path);
        }
    }

    /// Returns true once it has come to containers or data.
    pub fn has_begun(&self) -> bool {
        use Phase::{Copying, Removing, Restoring, Starting};
        let mut steps = self.steps.iter().map(|it| &it.step);
        !self.changing.is_empty()
            && steps
                .any(|it| matches!(it, StoredKey::Known(Copying | Restoring | Starting | Removing)))
    }

    /// Says what it is doing, as in "verifying web: 9 restarts, waiting for redis, 40 s left".
    pub fn line(&self, now: DateTime<Utc>) -> String {
        let step = self.steps.last().map(ChangeStep::words).unwrap_or_default();
        let mut parts = Vec::from_iter((!self.detail.is_empty()).then(|| self.detail.clone()));
        if let Some(seconds @ 1..) = self.until.map(|until| (until - now).num_seconds()) {
            parts.push(format!("{seconds} s left"));
        }
        if parts.is_empty() { step } else { format!("{step}: {}", parts.join(", ")) }
    }
}

fn path(state: &StateDir, service: &str) -> PathBuf {
    state.running(&format!("{PREFIX}{service}"))
}
