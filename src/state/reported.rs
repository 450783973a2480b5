//! What trouble a sync that nobody watched has told of, so that the next one need not. One small file, there
//! only while something is wrong; written only when something is said, or is over.

use std::collections::BTreeMap;
use std::io;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use super::{StateDir, not_written};
use crate::problem::Problem;
use crate::sys;
use crate::sys::files::Files;
use crate::sys::fs::read_own;

/// The format this renew writes.
const FORMAT: u32 = 1;

/// Trouble that was told.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Said {
    /// Its stable key.
    pub reason: String,
    /// What was so, without what passes.
    pub gist: String,
    /// The same, as it was told.
    pub message: String,
    /// The commit that was undone for it, if one was.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undone: Option<String>,
    /// Since when.
    pub since: DateTime<Utc>,
    /// When it was told last.
    pub told: DateTime<Utc>,
}

/// All of it: by service, or by key behind a `~` where it is about the pass as a whole.
pub type AllSaid = BTreeMap<String, Said>;

#[derive(Debug, Default, Serialize, Deserialize)]
struct File {
    format: u32,
    #[serde(default)]
    said: AllSaid,
}

impl StateDir {
    /// What was told. What cannot be read is told again.
    #[must_use]
    pub fn said(&self) -> AllSaid {
        let text = read_own(&self.root().join("said.json")).unwrap_or_default();
        serde_json::from_slice::<File>(&text).unwrap_or_default().said
    }

    /// Takes down what was told.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn store_said(&self, said: AllSaid) -> Result<(), Problem> {
        let path = self.root().join("said.json");
        if said.is_empty() {
            return match Files::OWN.remove(&path) {
                Err(cause) if cause.kind() != io::ErrorKind::NotFound => {
                    Err(not_written(&path, &cause))
                }
                Ok(()) | Err(_) => Ok(()),
            };
        }
        let mut text =
            serde_json::to_vec_pretty(&File { format: FORMAT, said }).unwrap_or_default();
        text.push(b'\n');
        sys::fs::replace(&path, &text).map_err(|cause| not_written(&path, &cause))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use chrono::DateTime;

    use super::{AllSaid, Said};
    use crate::state::StateDir;

    const GOLDEN: &str = include_str!("../../tests/golden/said-v1.json");

    #[test]
    fn what_was_told_is_remembered_in_the_first_format() {
        let dir = tempfile::tempdir().unwrap();
        let (state, file) = (StateDir::at(dir.path()), dir.path().join("said.json"));
        assert!(state.said().is_empty());
        let said = Said {
            reason: "exited".to_owned(),
            gist: "web exited".to_owned(),
            message: "web exited".to_owned(),
            undone: Some("abc".to_owned()),
            since: DateTime::UNIX_EPOCH,
            told: DateTime::UNIX_EPOCH,
        };
        let all = AllSaid::from([("shop".to_owned(), said)]);
        state.store_said(all.clone()).unwrap();
        assert_eq!(fs::read_to_string(&file).unwrap(), GOLDEN);
        assert_eq!(state.said(), all);
        state.store_said(AllSaid::new()).unwrap();
        assert!(!file.exists());
    }
}
