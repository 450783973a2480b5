//! The containers that renew has stopped and kept for their anonymous volumes. Each has a file of its own,
//! since git may declare its compose service again in any service.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::state::storage::dir::StateDir;
use crate::state::storage::file::{FileFormat, StateFile, remove};
use renew_base::problem::Problem;
use renew_base::sys::disk::files::Files;

const FOLDER: &str = "stopped-orphans";

/// One container. The file is written before anything is done to it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct StoppedOrphan {
    format: FileFormat<1>,
    /// Its compose project.
    pub project: String,
    pub stage: Stage,
}

/// How far renew has come with a container.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// It is being stopped, or started again. It may run or not, with its own restart policy or none.
    #[default]
    Changing,
    /// It was stopped, and has no restart policy.
    Stopped,
    /// It was stopped, but the engine could not take its restart policy away.
    StoppedWithPolicy,
}

impl StateFile for StoppedOrphan {}

/// Loads the entry of a container. One that cannot be read counts as [`Stage::Changing`].
pub fn load(state: &StateDir, id: &str) -> Option<StoppedOrphan> {
    let path = path(state, id);
    path.exists().then(|| StoppedOrphan::load_or_default(&path))
}

/// Lists the ids of the containers of a project that have an entry.
pub fn of_project(state: &StateDir, project: &str) -> Vec<String> {
    let paths = Files::OWN.list(&state.root().join(FOLDER)).unwrap_or_default();
    let ids = paths.iter().filter_map(|path| path.file_name()?.to_str()?.strip_suffix(".json"));
    let own = ids.filter(|id| load(state, id).is_some_and(|entry| entry.project == project));
    own.map(str::to_owned).collect()
}

/// Stores the entry of a container.
///
/// # Errors
/// Fails if the file cannot be written.
pub fn save(state: &StateDir, project: &str, id: &str, stage: Stage) -> Result<(), Problem> {
    // If the folder cannot be made, the write says why.
    let _ = Files::OWN.create_private_dirs(&state.root().join(FOLDER));
    let entry = StoppedOrphan { project: project.to_owned(), stage, ..StoppedOrphan::default() };
    entry.save(&path(state, id))
}

/// Deletes the entry of a container.
///
/// # Errors
/// Fails if the file cannot be removed.
pub fn forget(state: &StateDir, id: &str) -> Result<(), Problem> {
    remove(&path(state, id))
}

fn path(state: &StateDir, id: &str) -> PathBuf {
    state.root().join(FOLDER).join(format!("{id}.json"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::StoppedOrphan;

    #[test]
    fn the_first_format_opens_whole() {
        let golden = include_str!("../../../../tests/golden/stopped-orphan-v1.json");
        let file: StoppedOrphan = serde_json::from_str(golden).unwrap();
        assert_eq!(json!(file), serde_json::from_str::<Value>(golden).unwrap());
    }
}
