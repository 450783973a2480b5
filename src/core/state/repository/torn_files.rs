//! The containers that have started on a file which a power cut had torn. They are noted before the
//! file is repaired, since nothing shows it afterwards. The file exists only while there are any.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use crate::state::storage::dir::StateDir;
use crate::state::storage::file::StateFile;
use renew_base::problem::Problem;
use renew_base::sys::disk::lock::Lock;

const NAME: &str = "torn-files.json";

/// A torn file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TornFile {
    /// Its path in the repository.
    pub path: String,
    /// Its modification time, which tells it from a later damage.
    pub written: DateTime<Utc>,
    /// The ids of the containers that have started on it.
    pub containers: BTreeSet<String>,
}

impl TornFile {
    /// Describes the file at `path` of the working tree `top`, as yet without containers.
    pub fn at(top: &Path, path: &str) -> Option<TornFile> {
        let written = top.join(path).symlink_metadata().and_then(|meta| meta.modified()).ok()?;
        Some(TornFile { path: path.to_owned(), written: written.into(), containers: [].into() })
    }

    /// Returns true until it is repaired.
    pub fn is_in(&self, top: &Path) -> bool {
        TornFile::at(top, &self.path).is_some_and(|now| now.written == self.written)
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct File {
    format: u32,
    #[serde(default)]
    files: Vec<TornFile>,
}

impl StateFile for File {
    fn is_needed(&self) -> bool {
        !self.files.is_empty()
    }
}

/// Loads the torn files.
pub fn load(state: &StateDir) -> Vec<TornFile> {
    File::load_or_default(&state.root().join(NAME)).files
}

/// Loads their paths by the id of each container.
pub fn by_container(state: &StateDir) -> BTreeMap<String, BTreeSet<String>> {
    let mut paths: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for TornFile { path, containers, .. } in load(state) {
        for id in containers {
            paths.entry(id).or_default().insert(path.clone());
        }
    }
    paths
}

/// Stores the torn files.
///
/// # Errors
/// Fails if the file cannot be written.
pub fn save(state: &StateDir, _repository: &Lock, files: Vec<TornFile>) -> Result<(), Problem> {
    File { format: File::FORMAT, files }.save(&state.root().join(NAME))
}

#[cfg(test)]
mod tests {
    use super::{File, StateFile};
    use crate::state::storage::file::render;

    #[test]
    fn the_first_format_is_read_and_written() {
        let golden = include_bytes!("../../../../tests/golden/torn-files-v1.json");
        let file = File::parse(golden, "golden".as_ref()).unwrap();
        assert_eq!((&*file.files[0].path, file.files[0].containers.len()), ("conf/app.conf", 1));
        assert_eq!(render(&file), golden);
    }
}
