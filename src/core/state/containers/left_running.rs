//! The containers of services that left the configuration. The file exists only while there are
//! any.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use crate::state::storage::dir::StateDir;
use crate::state::storage::file::StateFile;
use renew_base::problem::Problem;
use renew_base::sys::disk::lock::Lock;

const NAME: &str = "left-running.json";

/// The remains of one service.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct LeftRunning {
    /// The time at which a pass found the service gone.
    pub since: DateTime<Utc>,
    /// The compose services that have containers, by project.
    pub projects: BTreeMap<String, BTreeSet<String>>,
    /// The paths of the repository that they mount.
    pub mounted: BTreeSet<String>,
    /// The decrypted files in the state directory that they may mount.
    #[serde(rename = "opened", default, skip_serializing_if = "BTreeSet::is_empty")]
    pub decrypted_files: BTreeSet<PathBuf>,
    /// Says what is left, and why.
    pub message: String,
    /// The command that removes it.
    pub resolution: String,
}

#[derive(Default, Serialize, Deserialize)]
struct File {
    format: u32,
    #[serde(default)]
    services: BTreeMap<String, LeftRunning>,
}

impl StateFile for File {
    const IS_CACHED: bool = true;

    fn is_needed(&self) -> bool {
        !self.services.is_empty()
    }
}

/// Loads the remains by the former name of their service.
pub fn load(state: &StateDir) -> BTreeMap<String, LeftRunning> {
    File::load_or_default(&state.root().join(NAME)).services
}

/// Stores the remains of a service, or that there are none.
///
/// # Errors
/// Fails if the file is too new, or cannot be replaced.
pub fn set(
    state: &StateDir,
    _repository: &Lock,
    service: &str,
    remains: Option<LeftRunning>,
) -> Result<(), Problem> {
    let path = state.root().join(NAME);
    let mut services = File::load(&path)?.unwrap_or_default().services;
    services.remove(service);
    services.extend(remains.map(|remains| (service.to_owned(), remains)));
    File { format: File::FORMAT, services }.save(&path)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{File, StateFile};

    #[test]
    fn the_first_format_is_read_for_ever() {
        let golden = include_bytes!("../../../../tests/golden/left-running-v1.json");
        let file = File::parse(golden, Path::new("golden")).unwrap();
        assert!(file.services["wiki"].mounted.contains("apps/wiki/site.conf"));
        assert_eq!(crate::state::storage::file::render(&file), golden);
    }
}
