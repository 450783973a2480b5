//! The company in which compose services have begun to write some data. When an old release comes back,
//! this tells those that it has shared its data with from one that has taken the data over since.

use std::collections::BTreeSet;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::decide::plan::ServiceKey;
use crate::state::storage::dir::StateDir;
use crate::state::storage::file::{FileFormat, StateFile, if_found};
use crate::state::storage::locks::ServiceLock;
use renew_base::problem::Problem;
use renew_base::sys::disk::files::Files;

const FOLDER: &str = "arrivals";

/// The most entries of one service. Real stacks have fewer writable mounts.
const ENTRIES_MAX: usize = 200;

/// A compose service that has got a mount which was new to it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Arrival {
    pub key: ServiceKey,
    /// The hash of the volume or the path as messages name it. The name itself may contain a secret.
    pub data_sha256: String,
    /// The compose services that shared that data then.
    pub beside: BTreeSet<ServiceKey>,
}

#[derive(Default, Serialize, Deserialize)]
pub struct File {
    format: FileFormat<1>,
    /// The newest first.
    entries: Vec<Arrival>,
    #[serde(skip)]
    is_damaged: bool,
}

impl StateFile for File {
    fn recover(path: &Path, cause: &serde_json::Error) -> File {
        log::warn!("{} is broken: {cause}", path.display());
        File { is_damaged: true, ..File::default() }
    }
}

/// Loads the entries of all services, present and former; `None` if some of them cannot be read.
pub fn load(state: &StateDir) -> Option<Vec<Arrival>> {
    let paths = if_found(Files::OWN.list(&state.root().join(FOLDER))).ok()?.unwrap_or_default();
    let mut all = Vec::new();
    for path in paths.iter().filter(|path| path.extension().is_some_and(|it| it == "json")) {
        let file = File::load(path).ok()?.unwrap_or_default();
        if file.is_damaged {
            return None;
        }
        all.extend(file.entries);
    }
    Some(all)
}

/// Adds entries of a service, in place of those for the same compose service and data. Writes nothing if
/// there are none.
///
/// # Errors
/// Fails if the file is too new, or cannot be replaced.
pub fn add(state: &StateDir, lock: &ServiceLock, new: Vec<Arrival>) -> Result<(), Problem> {
    if new.is_empty() {
        return Ok(());
    }
    let path = state.file_of(FOLDER, lock.service());
    let mut file = File::load(&path)?.unwrap_or_default();
    for arrival in new {
        file.entries.retain(|old| old.key != arrival.key || old.data_sha256 != arrival.data_sha256);
        file.entries.insert(0, arrival);
    }
    file.entries.truncate(ENTRIES_MAX);
    // If the folder cannot be made, the write says why.
    let _ = Files::OWN.create_private_dirs(&state.root().join(FOLDER));
    file.save(&path)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::File;

    #[test]
    fn the_first_format_opens_whole() {
        let golden = include_str!("../../../../tests/golden/arrivals-v1.json");
        let file: File = serde_json::from_str(golden).unwrap();
        assert_eq!(json!(file), serde_json::from_str::<Value>(golden).unwrap());
    }
}
