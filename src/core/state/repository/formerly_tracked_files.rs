//! The files that git has left to the host. If the list is lost, they are untracked files like any other.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::state::storage::dir::StateDir;
use crate::state::storage::file::StateFile;
use renew_base::problem::Problem;
use renew_base::sys::disk::lock::Lock;

const NAME: &str = "ceded-files.json";

/// The formerly tracked files by their path in the repository.
pub type FormerlyTrackedFiles = BTreeMap<String, FormerlyTrackedFile>;

/// A file that a commit has removed, and that is ignored or has been written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerlyTrackedFile {
    /// The services that used it then.
    #[serde(default)]
    pub services: BTreeSet<String>,
    /// A commit with the host's content, if an earlier renew has replaced that by git's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saved_in: Option<String>,
    /// The id of the version that git had put there, if the file was written in a writable mount.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub written_over: Option<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct List {
    format: u32,
    #[serde(default, rename = "ceded")]
    formerly_tracked: FormerlyTrackedFiles,
}

impl StateFile for List {
    const IS_CACHED: bool = true;

    fn is_needed(&self) -> bool {
        !self.formerly_tracked.is_empty()
    }
}

/// Loads the list.
pub fn load(state: &StateDir) -> FormerlyTrackedFiles {
    List::load_or_default(&state.root().join(NAME)).formerly_tracked
}

/// Stores the list.
pub fn save(
    state: &StateDir,
    _repository: &Lock,
    formerly_tracked: FormerlyTrackedFiles,
) -> Result<(), Problem> {
    List { format: List::FORMAT, formerly_tracked }.save(&state.root().join(NAME))
}

#[cfg(test)]
mod tests {
    use super::{List, StateFile};
    use crate::state::storage::file::render;

    #[test]
    fn the_first_format_is_read_and_written() {
        let golden = include_bytes!("../../../../tests/golden/ceded-files-v1.json");
        let list = List::parse(golden, "golden".as_ref()).unwrap();
        assert!(list.formerly_tracked["shop/.env"].services.contains("shop"));
        assert_eq!(render(&list), golden);
        let golden = include_bytes!("../../../../tests/golden/ceded-files-v1-written.json");
        assert_eq!(render(&List::parse(golden, "golden".as_ref()).unwrap()), golden);
    }
}
