//! The fingerprint of the working tree when git last found it clean. Losing it costs one git
//! process in each pass.

use serde::{Deserialize, Serialize};

use crate::state::storage::dir::StateDir;
use crate::state::storage::{checksum, file, read_cache};
use renew_base::problem::Problem;

/// Cannot collide with a cached stack, whose name has dots.
const NAME: &str = "cache/clean-tree";

/// A working tree whose files, index, branch and remote-tracking branch were all at one commit.
#[derive(Debug, Serialize, Deserialize)]
pub struct CleanTree {
    /// The id of the commit.
    pub commit: String,
    /// The tracked files, and their folders with a final slash.
    pub paths: Vec<String>,
    /// SHA-256 of the metadata of these paths and of git's own files.
    pub fingerprint: String,
}

/// Loads the entry, if it is intact and belongs to `commit`.
pub fn load(state: &StateDir, commit: &str) -> Option<CleanTree> {
    let text = read_cache::read(&state.root().join(NAME)).ok()?;
    let clean: CleanTree = serde_json::from_slice(&text).ok()?;
    (clean.commit == commit && checksum::is_intact(&text)).then_some(clean)
}

/// Stores the entry.
///
/// # Errors
/// Fails if the file cannot be replaced.
pub fn save(state: &StateDir, clean: &CleanTree) -> Result<(), Problem> {
    let text = checksum::with_checksum(serde_json::to_vec(clean).unwrap_or_default());
    file::write(&state.root().join(NAME), &text)
}
