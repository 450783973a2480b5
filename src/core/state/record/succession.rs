//! A stack that has left git and made way for new ones. It stays recorded until those have proved good.

use serde::{Deserialize, Serialize};

use super::projects::Projects;

use crate::decide::plan::ServiceKey;

/// The handover from a stack that leaves.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Succession {
    /// The compose services that come back if a successor fails.
    pub projects: Projects,
    /// The commit that they came with.
    pub commit: String,
    /// The number of their release.
    pub release: u64,
    pub successors: Vec<Successor>,
    /// The service for whose failure the release runs again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stands_in_for: Option<String>,
}

/// A new compose service that takes a port, a name, an address or data.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Successor {
    /// The service that has it.
    pub service: String,
    pub key: ServiceKey,
    /// True if it takes data, which it may migrate.
    pub takes_data: bool,
}
