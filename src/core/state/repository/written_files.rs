//! The tracked files that have been written in a writable mount. The list protects such a file while no
//! release mounts it, as when its compose service is on the way to another stack.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::state::storage::dir::StateDir;
use crate::state::storage::file::StateFile;
use renew_base::problem::Problem;
use renew_base::sys::disk::lock::Lock;

const NAME: &str = "written-files.json";

/// The services that could write each file, by its path in the repository.
pub type WrittenFiles = BTreeMap<String, BTreeSet<String>>;

#[derive(Debug, Default, Serialize, Deserialize)]
struct List {
    format: u32,
    #[serde(default)]
    written: WrittenFiles,
}

impl StateFile for List {
    const IS_CACHED: bool = true;

    fn is_needed(&self) -> bool {
        !self.written.is_empty()
    }
}

/// Loads the list.
pub fn load(state: &StateDir) -> WrittenFiles {
    List::load_or_default(&state.root().join(NAME)).written
}

/// Stores the list.
pub fn save(state: &StateDir, _repository: &Lock, written: WrittenFiles) -> Result<(), Problem> {
    List { format: List::FORMAT, written }.save(&state.root().join(NAME))
}

#[cfg(test)]
mod tests {
    use super::{List, StateFile};
    use crate::state::storage::file::render;

    #[test]
    fn the_first_format_is_read_and_written() {
        let golden = include_bytes!("../../../../tests/golden/written-files-v1.json");
        let list = List::parse(golden, "golden".as_ref()).unwrap();
        assert!(list.written["proxy/acme.json"].contains("proxy"));
        assert_eq!(render(&list), golden);
    }
}
