//! The last versions of compose services that have left git. Their data stays on the host, so these
//! files outlast the records: a new compose service on that data is compared with them.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::decide::plan::ServiceKey;
use crate::state::record::projects::ServiceRecord;
use crate::state::storage::dir::StateDir;
use crate::state::storage::file::{FileFormat, StateFile, if_found, read};
use crate::state::storage::locks::ServiceLock;
use renew_base::problem::Problem;
use renew_base::sys::disk::files::Files;

const FOLDER: &str = "departed";

/// The most entries of one service. Real stacks have fewer compose services.
const ENTRIES_MAX: usize = 100;

/// A compose service that has left.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Departed {
    /// The service that had it.
    pub service: String,
    pub key: ServiceKey,
    pub last: ServiceRecord,
}

#[derive(Default, Serialize, Deserialize)]
struct File {
    format: FileFormat<1>,
    /// The newest first.
    entries: Vec<Departed>,
}

impl StateFile for File {}

/// Loads the entries of all services, present and former; `None` if some cannot be read.
pub fn load(state: &StateDir) -> Option<Vec<Departed>> {
    let mut entries = Vec::new();
    let paths = if_found(Files::OWN.list(&folder(state))).ok()?.unwrap_or_default();
    for path in paths.iter().filter(|path| path.extension().is_some_and(|it| it == "json")) {
        let file: File = serde_json::from_slice(&read(path).ok()??).ok()?;
        entries.extend(file.entries);
    }
    Some(entries)
}

/// Adds compose services that leave the record of a service. Writes nothing if there are none.
///
/// # Errors
/// Fails if the file is too new, or cannot be replaced.
pub fn add<'r>(
    state: &StateDir,
    lock: &ServiceLock,
    leaving: impl Iterator<Item = (ServiceKey, &'r ServiceRecord)>,
) -> Result<(), Problem> {
    let mut leaving = leaving.peekable();
    if leaving.peek().is_none() {
        return Ok(());
    }
    let path = state.file_of(FOLDER, lock.service());
    let mut file = File::load(&path)?.unwrap_or_default();
    for (key, past) in leaving {
        file.entries.retain(|entry| entry.key != key);
        let service = lock.service().to_owned();
        file.entries.insert(0, Departed { service, key, last: image_and_mounts(past) });
    }
    file.entries.truncate(ENTRIES_MAX);
    // If the folder cannot be made, the write says why.
    let _ = Files::OWN.create_private_dirs(&folder(state));
    file.save(&path)
}

fn folder(state: &StateDir) -> PathBuf {
    state.root().join(FOLDER)
}

/// Leaves out the rest, which may have secrets.
fn image_and_mounts(past: &ServiceRecord) -> ServiceRecord {
    let mut definition = json!({ "service": { "volumes": past.definition["service"]["volumes"] } });
    for (key, volume) in past.definition["volumes"].as_object().into_iter().flatten() {
        definition["volumes"][key]["name"] = volume["name"].clone();
    }
    ServiceRecord {
        image: past.image.clone(),
        image_id: past.image_id.clone(),
        image_digests: past.image_digests.clone(),
        definition,
        ..ServiceRecord::default()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::File;

    #[test]
    fn the_first_format_opens_whole() {
        let golden = include_str!("../../../../tests/golden/departed-v1.json");
        let file: File = serde_json::from_str(golden).unwrap();
        assert_eq!(json!(file), serde_json::from_str::<Value>(golden).unwrap());
    }
}
