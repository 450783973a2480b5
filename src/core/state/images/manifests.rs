//! The manifests that were downloaded for the size of a pull. Docker Hub counts each download as a
//! pull, and a manifest never changes. Losing the file costs some requests.

use std::path::PathBuf;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::state::storage::dir::StateDir;
use crate::state::storage::file::StateFile;

/// The number of manifests that are kept.
const KEPT_MAX: usize = 64;
/// The size above which a manifest is not kept. One with 127 layers, docker's limit, has 13 kB.
const BYTES_MAX: usize = 16 << 10;

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct File {
    format: u32,
    /// With their keys, the newest first.
    #[serde(default)]
    manifests: Vec<(String, Value)>,
}

impl StateFile for File {}

/// No service can have this name.
fn path(state: &StateDir) -> PathBuf {
    state.root().join("cache").join("manifests~.json")
}

/// Finds the manifest that was kept under a key.
pub fn find<T: DeserializeOwned>(state: &StateDir, key: &str) -> Option<T> {
    let mut all = File::load_or_default(&path(state)).manifests.into_iter();
    serde_json::from_value(all.find(|(known, _)| known == key)?.1).ok()
}

/// Keeps a manifest, as far as that is possible.
pub fn keep(state: &StateDir, key: &str, manifest: &impl Serialize) {
    let value = serde_json::to_value(manifest).ok();
    let Some(value) = value.filter(|value| value.to_string().len() <= BYTES_MAX) else { return };
    let mut manifests = File::load_or_default(&path(state)).manifests;
    manifests.insert(0, (key.to_owned(), value));
    manifests.truncate(KEPT_MAX);
    if let Err(problem) = (File { format: File::FORMAT, manifests }).save(&path(state)) {
        log::debug!("{problem}");
    }
}
