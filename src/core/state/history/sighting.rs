//! The containers of a service as a run that failed left them. The record cannot tell: it describes
//! the last release, whether or not that runs.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::decide::plan::ServiceKey;

/// The containers of a service at the end of a run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sighting {
    /// True if there is a release, all of it ran, and nothing stood in its place or was down.
    #[serde(default)]
    pub release_runs: bool,
    /// Compose services that should have run, and had no running container.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub down: BTreeSet<ServiceKey>,
    /// The images of containers that the release does not have.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub images: Vec<SeenImage>,
}

/// The image of a container that a failed change left.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeenImage {
    /// Its compose service.
    pub service: ServiceKey,
    /// The reference that the container was created from.
    pub declared: String,
    /// The id of the image.
    pub id: String,
}
