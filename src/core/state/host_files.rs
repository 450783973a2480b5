//! What the tracked files in a compose service's writable mounts held when one of its versions was
//! replaced. A rollback to that version brings the files of `git_wins` back from here, and names the
//! others that were written since.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::decide::plan::ServiceKey;
use crate::state::storage::dir::StateDir;
use crate::state::storage::file::{FileFormat, StateFile, is_zero};
use crate::state::{ServiceLock, ServiceRecord};
use renew_base::problem::Problem;
use renew_base::sys::disk::files::Files;
use renew_base::sys::sha256::sha256;

pub(super) const FOLDER: &str = "host-files";

/// The replaced versions of the compose services of one service.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct HostFiles {
    format: FileFormat<1>,
    pub replaced: Vec<ReplacedVersion>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ReplacedVersion {
    pub key: ServiceKey,
    /// A hash of its image, its definition and git's versions of its files.
    version: String,
    /// The time at which its change began.
    pub at: DateTime<Utc>,
    /// The files that had been written by then.
    pub written: BTreeSet<String>,
    /// The files of `git_wins`, in base64.
    contents: BTreeMap<String, String>,
    /// True once a rollback has brought those back. What is written afterwards has to stay.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub is_restored: bool,
}

impl StateFile for HostFiles {
    fn recover(path: &Path, cause: &serde_json::Error) -> HostFiles {
        log::warn!("{} is broken ({cause}): no rollback brings its files back", path.display());
        HostFiles::default()
    }

    fn is_needed(&self) -> bool {
        !self.replaced.is_empty()
    }
}

impl HostFiles {
    /// # Errors
    /// Fails if the file is unreadable or too new.
    pub fn of(state: &StateDir, service: &str) -> Result<HostFiles, Problem> {
        Ok(HostFiles::load(&state.file_of(FOLDER, service))?.unwrap_or_default())
    }

    /// # Errors
    /// Fails if the file cannot be replaced.
    pub fn store(&self, state: &StateDir, lock: &ServiceLock) -> Result<(), Problem> {
        // If the folder cannot be made, the write says why.
        let _ = Files::OWN.create_private_dirs(&state.root().join(FOLDER));
        self.save(&state.file_of(FOLDER, lock.service()))
    }

    /// The entry for one `version` of a compose service.
    pub fn find(
        &mut self,
        key: &ServiceKey,
        version: &ServiceRecord,
    ) -> Option<&mut ReplacedVersion> {
        self.replaced.iter_mut().find(|it| it.key == *key && it.is(version))
    }
}

impl ReplacedVersion {
    pub fn new(key: ServiceKey, version: &ServiceRecord, at: DateTime<Utc>) -> ReplacedVersion {
        let (written, contents, is_restored) = Default::default();
        ReplacedVersion { key, version: hash_of(version), at, written, contents, is_restored }
    }

    pub fn is(&self, version: &ServiceRecord) -> bool {
        self.version == hash_of(version)
    }

    pub fn add_content(&mut self, path: &str, content: &[u8]) {
        self.contents.insert(path.to_owned(), STANDARD.encode(content));
    }

    /// The files whose content it has.
    pub fn paths(&self) -> impl Iterator<Item = &String> {
        self.contents.keys()
    }

    pub fn content(&self, path: &str) -> Option<Vec<u8>> {
        STANDARD.decode(self.contents.get(path)?).ok()
    }
}

fn hash_of(version: &ServiceRecord) -> String {
    sha256(&json!([version.image_id, version.definition_sha256, version.files]).to_string())
}

#[cfg(test)]
mod tests {
    use super::{HostFiles, StateFile};
    use crate::state::storage::file::render;

    #[test]
    fn the_first_format_opens_whole() {
        let golden = include_bytes!("../../../tests/golden/host-files-v1.json");
        let files = HostFiles::parse(golden, "f".as_ref()).unwrap();
        assert_eq!(files.replaced[0].content("dns/conf/app.yaml").unwrap(), b"schema: 1\n");
        assert_eq!(render(&files), golden);
    }
}
