//! Which local work gave way to git, and where it is kept: for those who ask later. The references in the
//! repository are the truth; a lost file costs only that `status` does not name them.

use std::io;
use std::path::PathBuf;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use super::{StateDir, not_written};
use crate::problem::Problem;
use crate::sys;
use crate::sys::files::Files;
use crate::sys::fs::read_own;
use crate::sys::lock::Lock;

/// Room for some 200,000 packed references.
const REFS_BYTES_MAX: u64 = 16 << 20;

/// The format this renew writes.
const FORMAT: u32 = 1;

/// Local work that was put aside in one go.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutAside {
    /// The reference that keeps it.
    pub reference: String,
    /// When that was.
    pub at: DateTime<Utc>,
    /// The working tree.
    pub tree: PathBuf,
    /// The repository's own directory.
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
}

impl PutAside {
    /// The command that shows it.
    #[must_use]
    pub fn seen_with(&self) -> String {
        let (tree, name) = (self.tree.display(), &self.reference);
        match self.edited.is_empty() {
            true => format!("git -C {tree} log -p --max-count=5 {name}"),
            // The first parent is what was checked out.
            false => format!("git -C {tree} diff {name}^ {name}"),
        }
    }

    /// Whether the reference is still there: whoever has what he wanted deletes it.
    #[must_use]
    pub fn is_there(&self) -> bool {
        let packed = || {
            let text = sys::fs::read_bounded(&self.repository.join("packed-refs"), REFS_BYTES_MAX);
            let text = String::from_utf8_lossy(text.as_deref().unwrap_or_default());
            text.lines().any(|line| line.split(' ').nth(1) == Some(&self.reference))
        };
        // A reftable is no text to read here.
        self.repository.join(&self.reference).exists()
            || self.repository.join("reftable").exists()
            || packed()
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct File {
    format: u32,
    #[serde(default)]
    put_aside: Vec<PutAside>,
}

impl StateDir {
    fn put_aside_path(&self) -> PathBuf {
        self.root().join("put-aside.json")
    }

    /// What was put aside, the oldest first. What cannot be read is not known any more.
    #[must_use]
    pub fn put_aside(&self) -> Vec<PutAside> {
        let text = read_own(&self.put_aside_path()).unwrap_or_default();
        serde_json::from_slice::<File>(&text).unwrap_or_default().put_aside
    }

    /// Takes down what is put aside. Whoever holds the lock of the repository writes it.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn store_put_aside(&self, _held: &Lock, all: Vec<PutAside>) -> Result<(), Problem> {
        let path = self.put_aside_path();
        let written = match all.is_empty() {
            true => Files::OWN.remove(&path).or_else(|cause| match cause.kind() {
                io::ErrorKind::NotFound => Ok(()),
                _ => Err(cause),
            }),
            false => {
                let file = File { format: FORMAT, put_aside: all };
                let mut text = serde_json::to_vec_pretty(&file).unwrap_or_default();
                text.push(b'\n');
                sys::fs::replace(&path, &text)
            }
        };
        written.map_err(|cause| not_written(&path, &cause))
    }
}

#[cfg(test)]
mod tests {
    use super::File;

    const GOLDEN: &str = include_str!("../../tests/golden/put-aside-v1.json");

    #[test]
    fn the_first_format_is_read_for_ever() {
        let file: File = serde_json::from_str(GOLDEN).unwrap();
        let one = &file.put_aside[0];
        assert_eq!(one.edited, ["conf/web.conf"]);
        assert_eq!(
            one.seen_with(),
            format!("git -C /opt/shop diff {0}^ {0}", "refs/renew/saved/20261121T030042-829Z")
        );
        assert_eq!(serde_json::to_string_pretty(&file).unwrap() + "\n", GOLDEN, "and written so");
    }
}
