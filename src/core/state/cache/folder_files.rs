//! What the folders in a service's `compose_files` held when its stacks last resolved, so that a
//! settled run need not ask git. Losing the file costs one listing.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::state::storage::dir::StateDir;
use crate::state::storage::file::{FileFormat, StateFile};
use crate::state::storage::locks::ServiceLock;
use renew_base::problem::Problem;

/// The answers of one commit.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FolderFiles {
    format: FileFormat<1>,
    /// The tree object of the commit.
    pub tree: String,
    /// The paths that were looked for, from the root of the repository; true for a file.
    pub has_file: BTreeMap<String, bool>,
}

impl StateFile for FolderFiles {}

impl FolderFiles {
    pub fn new(tree: String, has_file: BTreeMap<String, bool>) -> FolderFiles {
        FolderFiles { format: FileFormat::default(), tree, has_file }
    }

    /// Loads the answers for a service; none if they are missing or damaged.
    pub fn of(state: &StateDir, service: &str) -> FolderFiles {
        FolderFiles::load_or_default(&state.folder_files_path(service))
    }

    /// Stores the answers.
    pub fn store(&self, state: &StateDir, lock: &ServiceLock) -> Result<(), Problem> {
        self.save(&state.folder_files_path(lock.service()))
    }
}
