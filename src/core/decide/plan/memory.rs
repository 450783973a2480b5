//! What the planner knows of the release.

use std::collections::{BTreeMap, BTreeSet};

use super::key::ServiceKey;
use super::mounts::MountSource;
use super::resource::Resource;

/// The state that renew recorded when it last applied or adopted.
#[derive(Debug, Clone, Default)]
pub struct Memory {
    /// By compose project.
    pub projects: BTreeMap<String, ProjectMemory>,
    /// Fingerprints of the refusals that an operator accepted, see [`super::Refusal`].
    pub accepted: BTreeSet<String>,
}

impl Memory {
    /// The recorded state of one compose service.
    pub fn service(&self, key: &ServiceKey) -> Option<&ServiceMemory> {
        self.projects.get(&key.project)?.services.get(&key.service)
    }

    /// Returns true if this run takes over any compose service, and so cannot tell which are new.
    pub fn is_takeover(&self) -> bool {
        let mut services = self.projects.values().flat_map(|past| past.services.values());
        services.any(|one| one.first_seen.is_some())
    }
}

/// The recorded state of one compose project.
#[derive(Debug, Clone, Default)]
pub struct ProjectMemory {
    /// As [`DesiredStack::topology`](super::DesiredStack::topology).
    pub topology: BTreeMap<Resource, String>,
    /// By compose service.
    pub services: BTreeMap<String, ServiceMemory>,
}

/// The recorded state of one compose service.
#[derive(Debug, Clone, Default)]
pub struct ServiceMemory {
    /// True if it runs on a schedule.
    pub is_job: bool,
    /// As [`DesiredService::image`](super::DesiredService::image).
    pub image: String,
    /// The id of its image; empty if that is not known.
    pub image_id: String,
    /// As [`DesiredService::definition`](super::DesiredService::definition).
    pub definition: String,
    /// As [`DesiredService::files`](super::DesiredService::files).
    pub files: BTreeMap<String, String>,
    /// As [`DesiredService::env`](super::DesiredService::env), when its containers were made or first seen.
    pub env: Option<String>,
    /// The number of containers that were declared.
    pub replicas: u32,
    /// True for a one-shot that has completed.
    pub completed: bool,
    /// The origin of containers that differ from git, as a phrase to follow "made". Else empty.
    pub unlike: String,
    /// The directory that its containers belonged to, if that was none of the configuration's.
    pub elsewhere: Option<String>,
    /// The host paths that such containers mounted, by their path in the container.
    pub binds_elsewhere: BTreeMap<String, String>,
    /// The sources that its containers mounted in place of the declared ones, by their path in the container.
    pub mounted_otherwise: BTreeMap<String, MountSource>,
    /// The sources with data that its definition has, likewise. Empty while git has the same definition.
    pub data_mounts: BTreeMap<String, MountSource>,
    /// The encrypted files whose plain text has changed since.
    pub rotated_files: Vec<String>,
    /// A note for the plan, set only in the run that takes the compose service over.
    pub first_seen: Option<String>,
    /// A description of the difference between the recorded and the desired definition.
    pub difference: String,
}
