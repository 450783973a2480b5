//! What has selected the compose services that run, so that a later run can tell who has dropped one.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::decide::plan::ServiceKey;

/// The inputs of the latest target that still ran every compose service of the release.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Selection {
    /// The compose services to which it gave containers.
    pub services: BTreeSet<ServiceKey>,
    /// A commit that has its files.
    pub commit: String,
    /// SHA-256 of all that compose has resolved it from.
    pub inputs: String,
    /// The profiles that renew.json enabled.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub profiles: BTreeSet<String>,
    /// The compose files and variable files that renew.json listed.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub listed_files: BTreeSet<PathBuf>,
    /// A hash of each file outside git that compose has read.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub host_files: BTreeMap<PathBuf, String>,
    /// SHA-256 of the secret env file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub env_sha256: Option<String>,
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use serde_json::Value;

    use crate::state::Record;

    #[test]
    fn the_selection_and_the_verified_ports_are_read_whole() {
        let golden = include_bytes!("../../../../tests/golden/service-record-v1-selection.json");
        let record = Record::parse(golden, Path::new("golden")).unwrap();
        assert_eq!(record.selection.as_ref().unwrap().host_files.len(), 1);
        let listened = record.projects["shop"].services["web"].listened.as_ref().unwrap();
        assert_eq!(Vec::from_iter(listened.late().iter().map(|(number, _)| *number)), [8201]);
        let json = |text: &[u8]| serde_json::from_slice::<Value>(text).unwrap();
        assert_eq!(json(&record.render()), json(golden));
    }
}
