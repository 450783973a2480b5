//! The list of local work that renew saved before it moved the working tree. The references in the
//! repository hold the work; if this file is lost, the next run lists them again.

use std::path::PathBuf;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use crate::state::storage::dir::StateDir;
use crate::state::storage::file::StateFile;
use renew_base::problem::Problem;
use renew_base::sys;
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::lock::Lock;
use renew_base::text::sanitize::shell_word;

/// Room for some 200,000 packed references.
const REFS_BYTES_MAX: u64 = 16 << 20;

const NAME: &str = "put-aside.json";

/// Local work that was saved under one reference.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedWorkEntry {
    /// The reference that keeps it.
    pub reference: String,
    /// Time at which it was saved.
    pub at: DateTime<Utc>,
    /// The working tree.
    pub tree: PathBuf,
    /// The git directory.
    pub repository: PathBuf,
    /// Files that were edited.
    #[serde(default)]
    pub edited: Vec<String>,
    /// Compose services that mount one of them.
    #[serde(default)]
    pub mounted_by: Vec<String>,
    /// Commits that the branch does not have.
    #[serde(default)]
    pub commits: Vec<String>,
    /// True if the reference was found without an entry. Then `at` is the time of that, and
    /// `commits` may be incomplete.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub relisted: bool,
    /// The folder with copies of the edited files that were closed to other users. The reference lacks
    /// their edits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closed_files: Option<PathBuf>,
}

impl SavedWorkEntry {
    /// The command that shows it.
    pub fn show_command(&self) -> String {
        let (tree, name) = (self.tree.display(), &self.reference);
        let in_git = match self.edited.is_empty() {
            true => format!("git -C {tree} log -p --max-count=5 {name}"),
            // The first parent is what was checked out.
            false => format!("git -C {tree} diff {name}^ {name}"),
        };
        match &self.closed_files {
            Some(folder) => format!("{in_git}; grep -r ^ {}", shell_word(folder)),
            None => in_git,
        }
    }

    /// Deletes its copies of closed files.
    pub fn delete_copies(&self, state: &StateDir) {
        // The stored path may be one from before the state has moved.
        let name = self.closed_files.as_ref().and_then(|folder| folder.file_name());
        if let Some(name) = name {
            let _ = Files::OWN.remove_all(&state.closed_work().join(name));
        }
    }

    /// Returns true if the reference still exists. Operators delete it when they are done with it.
    pub fn exists(&self) -> bool {
        // A reftable is binary and is not searched.
        if self.repository.join(&self.reference).exists()
            || self.repository.join("reftable").exists()
        {
            return true;
        }
        let text =
            sys::disk::fs::read_bounded(&self.repository.join("packed-refs"), REFS_BYTES_MAX);
        let text = String::from_utf8_lossy(text.as_deref().unwrap_or_default());
        text.lines().any(|line| line.split(' ').nth(1) == Some(&self.reference))
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct File {
    format: u32,
    #[serde(default)]
    put_aside: Vec<SavedWorkEntry>,
}

impl StateFile for File {
    const FORMAT_MAX: u32 = u32::MAX;

    fn is_needed(&self) -> bool {
        !self.put_aside.is_empty()
    }
}

/// Loads the list, oldest first; empty if the file cannot be read.
pub fn load(state: &StateDir) -> Vec<SavedWorkEntry> {
    File::load_or_default(&state.root().join(NAME)).put_aside
}

/// Stores the list.
///
/// # Errors
/// Fails if the file cannot be written.
pub fn save(state: &StateDir, _repository: &Lock, all: Vec<SavedWorkEntry>) -> Result<(), Problem> {
    File { format: File::FORMAT, put_aside: all }.save(&state.root().join(NAME))
}

#[cfg(test)]
mod tests {
    use super::File;

    const GOLDEN: &str = include_str!("../../../../tests/golden/put-aside-v1.json");

    #[test]
    fn the_first_format_is_read_for_ever() {
        let file: File = serde_json::from_str(GOLDEN).unwrap();
        let one = &file.put_aside[0];
        assert_eq!(one.edited, ["conf/web.conf"]);
        assert_eq!(
            one.show_command(),
            format!("git -C /opt/shop diff {0}^ {0}", "refs/renew/saved/20261121T030042-829Z")
        );
        assert_eq!(serde_json::to_string_pretty(&file).unwrap() + "\n", GOLDEN, "and written so");
    }

    #[test]
    fn an_entry_with_closed_files_is_read_for_ever() {
        let golden = include_str!("../../../../tests/golden/put-aside-v1-closed.json");
        let file: File = serde_json::from_str(golden).unwrap();
        let command = file.put_aside[0].show_command();
        assert!(command.ends_with("; grep -r ^ /var/lib/renew/saved/20261121T030042-829Z"));
        assert_eq!(serde_json::to_string_pretty(&file).unwrap() + "\n", golden, "and written so");
    }
}
