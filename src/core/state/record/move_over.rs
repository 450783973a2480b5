//! What renew found in the new folder when a compose service moved over from another directory. A rollback
//! goes by it, since the failed version may have written there by then.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::decide::plan::ServiceKey;

/// The last change that took a compose service away from another directory.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct MoveOver {
    pub key: ServiceKey,
    /// The new places to which nothing had been copied, by the path in the container.
    #[serde(default)]
    pub vacant: BTreeMap<String, VacantPlace>,
    /// The fingerprints under which the other directory was accepted.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub consents: BTreeSet<String>,
}

/// The new place of a mount, at which the old version would not find its files.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct VacantPlace {
    pub path: PathBuf,
    /// A hash of the metadata of what the new version has left there, once the old one is back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remains: Option<String>,
}
