//! What a run has asked of the helper that updates renew's container, and what that has printed.

use std::path::PathBuf;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use crate::state::storage::dir::StateDir;
use crate::state::storage::file::{self, FileFormat, StateFile};
use renew_base::problem::Problem;

/// The last request. It is stored before its helper is created, and stays until a run of the service
/// finds no work for another one.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct HelperRequest {
    pub format: FileFormat<1>,
    /// The service that has renew's own stack.
    pub service: String,
    /// The name of the helper.
    pub container: String,
    /// A hash of the work.
    pub work: String,
    /// The number of helpers that were started for this work.
    pub tries: u32,
    /// The start of the last of them.
    pub at: DateTime<Utc>,
    #[serde(rename = "haste")]
    pub skipped_delays: SkippedDelays,
    /// True if the helper has made its runs, which have reported their own errors.
    pub is_answered: bool,
}

/// The delays that the next run of the helper skips, as the run that has asked for it did.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SkippedDelays {
    #[default]
    None,
    /// A person has typed the command.
    #[serde(rename = "asked")]
    BackOff,
    /// The command had `--now`, which also takes images of any age.
    #[serde(rename = "now")]
    BackOffAndWindows,
}

impl StateFile for HelperRequest {}

impl HelperRequest {
    /// Reads the request. Without the file, the name of the helper still prevents a second one.
    pub fn stored(state: &StateDir) -> Option<HelperRequest> {
        HelperRequest::load(&path(state)).ok().flatten()
    }

    pub fn store(&self, state: &StateDir) -> Result<(), Problem> {
        self.save(&path(state))
    }

    pub fn forget(state: &StateDir) -> Result<(), Problem> {
        file::remove(&path(state))
    }
}

fn path(state: &StateDir) -> PathBuf {
    state.root().join("helper.json")
}

/// The file with the output of the last helper.
pub fn log_path(state: &StateDir) -> PathBuf {
    state.root().join("helper.log")
}

pub fn store_log(state: &StateDir, output: &str) -> Result<(), Problem> {
    file::write(&log_path(state), output.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_stored_in_the_first_format() {
        let dir = tempfile::tempdir().unwrap();
        let state = StateDir::at(dir.path());
        let request = HelperRequest {
            service: "renew".to_owned(),
            container: "renew-helper".to_owned(),
            work: "0f".to_owned(),
            tries: 2,
            skipped_delays: SkippedDelays::BackOffAndWindows,
            ..HelperRequest::default()
        };
        request.store(&state).unwrap();
        let golden = include_str!("../../../../tests/golden/helper-v1.json");
        assert_eq!(std::fs::read_to_string(path(&state)).unwrap(), golden);
        assert_eq!(HelperRequest::stored(&state), Some(request));
    }
}
