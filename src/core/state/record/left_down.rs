//! The containers that a run left down whatever `heal` says, as records store them.

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use crate::decide::plan::StopTool;
use crate::state::storage::stored_key::StoredKey;

/// A container that a tool has stopped, or a one-shot that failed for somebody else.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeftDown {
    /// Its compose service.
    pub compose_service: String,
    /// The tool that stopped it, `docker-volume-backup` or `sablier`; `None` for a one-shot.
    #[serde(default)]
    pub stopped_by: Option<StoredKey<StopTool>>,
    /// Its exit code.
    pub exit_code: i64,
    /// The time of its exit.
    pub since: DateTime<Utc>,
}

impl LeftDown {
    /// Describes it in a sentence.
    pub fn describe(&self) -> String {
        let LeftDown { compose_service: name, exit_code, .. } = self;
        match &self.stopped_by {
            Some(StoredKey::Known(StopTool::Sablier)) => {
                format!("{name} sleeps until sablier wakes it")
            }
            Some(tool) => format!("{name} is stopped until {tool} starts it"),
            None => format!(
                "{name} had completed, was started again by somebody else, and exited with code \
                 {exit_code}; renew does not repeat it"
            ),
        }
    }
}
