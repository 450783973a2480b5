//! The folder of the engine's images, as the engine last named it. Each round looks at the free space there,
//! and asking for it would take longer than the rest of a settled round.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::state::storage::dir::StateDir;
use crate::state::storage::file::{FileFormat, StateFile};

const NAME: &str = "cache/engine-folder";

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct File {
    format: FileFormat<1>,
    folder: Option<PathBuf>,
}

impl StateFile for File {}

/// Returns `None` if it is not known.
pub fn load(state: &StateDir) -> Option<PathBuf> {
    File::load_or_default(&state.root().join(NAME)).folder
}

/// Stores it. A failure is only logged.
pub fn save(state: &StateDir, folder: &Path) {
    let file = File { folder: Some(folder.to_owned()), ..File::default() };
    if let Err(problem) = file.save(&state.root().join(NAME)) {
        log::debug!("{problem}");
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{NAME, StateDir, load, save};

    #[test]
    fn the_folder_is_stored_in_the_first_format() {
        let dir = tempfile::tempdir().unwrap();
        let (state, folder) = (StateDir::at(dir.path()), Path::new("/var/lib/docker"));
        state.prepare().unwrap();
        save(&state, folder);
        let golden = include_str!("../../../../tests/golden/engine-folder-v1.json");
        assert_eq!(std::fs::read_to_string(dir.path().join(NAME)).unwrap(), golden);
        assert_eq!(load(&state).unwrap(), folder);
    }
}
