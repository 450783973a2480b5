//! What a plan is made from: desired, remembered, observed. Plain values without behaviour.

use std::collections::{BTreeMap, BTreeSet};

use super::key::ServiceKey;
use super::mounts::{Mount, Mounts};
use super::policy::{Changes, Policy};
use super::sharing::{Join, Tie};

/// What git declares, resolved by compose.
#[derive(Debug, Clone, Default)]
pub struct Desired {
    /// The name of the service in the configuration, for what a person is told to do.
    pub service: String,
    /// Directories that containers of the configuration's stacks may belong to.
    pub directories: BTreeSet<String>,
    /// The stacks in the order of the configuration.
    pub stacks: Vec<DesiredStack>,
    /// Per project every compose service name that any stack of this configuration defines,
    /// inactive profiles included: whatever runs beside these is an orphan.
    pub known_services: BTreeMap<String, BTreeSet<String>>,
    /// What is done about orphans.
    pub orphans: Orphans,
    /// When changes may be made of what no compose service stands behind.
    pub changes: Changes,
    /// Compose projects that go by another name now.
    pub renamed: Vec<Renamed>,
}

/// A compose project of the release in force that git has under another name now. To docker these are two
/// projects that know nothing of each other.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Renamed {
    /// The name in force.
    pub from: String,
    /// The name that git gives it.
    pub to: String,
    /// The compose services in force that go with the old name.
    pub services: BTreeSet<String>,
}

impl Renamed {
    /// The same for exactly this and for nothing else, as a person accepts it.
    #[must_use]
    pub fn fingerprint(&self) -> String {
        format!("project_renamed {} -> {}", self.from, self.to)
    }

    /// Whether a compose service goes with the old name.
    #[must_use]
    pub fn leaves(&self, key: &ServiceKey) -> bool {
        self.from == key.project && self.services.contains(&key.service)
    }
}

impl Desired {
    /// Takes in what others declare in the same projects, or why that is not known.
    pub fn learn(&mut self, others: &Result<BTreeMap<String, BTreeSet<String>>, String>) {
        match others {
            Ok(others) => {
                for (project, names) in others {
                    if let Some(known) = self.known_services.get_mut(project) {
                        known.extend(names.iter().cloned());
                    }
                }
            }
            Err(why) => self.orphans = Orphans::Doubt(why.clone()),
        }
    }

    /// One compose service.
    #[must_use]
    pub fn service(&self, key: &ServiceKey) -> Option<&DesiredService> {
        self.stacks.iter().find_map(|stack| stack.service(key))
    }
}

/// What is done about containers that no stack of the configuration declares.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Orphans {
    /// They are reported.
    #[default]
    Keep,
    /// They are removed.
    Remove,
    /// They are reported: for this reason it is not certain that nobody declares them.
    Doubt(String),
}

/// One stack: what one compose invocation sees.
#[derive(Debug, Clone, Default)]
pub struct DesiredStack {
    /// The compose project it belongs to.
    pub project: String,
    /// Its active compose services.
    pub services: BTreeMap<String, DesiredService>,
    /// SHA-256 per top-level network and volume, keyed `network NAME` and `volume NAME`.
    pub topology: BTreeMap<String, String>,
    /// The engine's names of the same.
    pub real_names: BTreeMap<String, String>,
    /// What it takes from others by the engine's names, as `network NAME` and `volume NAME`.
    pub takes: BTreeSet<String>,
    /// What it makes, likewise.
    pub makes: BTreeSet<String>,
    /// The directory that its containers belong to.
    pub directory: String,
}

impl DesiredStack {
    /// The compose service `key`, if this stack declares it.
    #[must_use]
    pub fn service(&self, key: &ServiceKey) -> Option<&DesiredService> {
        self.services.get(&key.service).filter(|_| self.project == key.project)
    }
}

/// One compose service as it should run.
#[derive(Debug, Clone)]
pub struct DesiredService {
    /// The image reference as declared, or compose's own name for one that is built.
    pub image: String,
    /// Whether the compose file has a `build:` section for it.
    pub build: bool,
    /// How many containers.
    pub replicas: u32,
    /// SHA-256 of the definition, see `reconcile::model`.
    pub definition: String,
    /// Git object id per mounted path inside the repository.
    pub files: BTreeMap<String, String>,
    /// SHA-256 of the secret env file that its stack was resolved with.
    pub env: Option<String>,
    /// What is mounted where.
    pub mounts: Mounts,
    /// The networks it is in, keyed as [`DesiredStack::topology`].
    pub networks: BTreeSet<String>,
    /// Whether it is meant to end.
    pub lifetime: Lifetime,
    /// What may be acted on, how and when.
    pub policy: Policy,
    /// The name of its container, if it is not compose's own.
    pub container_name: Option<String>,
    /// What it takes from other containers.
    pub ties: Vec<Tie>,
}

/// Whether a compose service is meant to run on or to end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lifetime {
    /// Runs until stopped.
    Lasting,
    /// Runs once; exit 0 is its success.
    OneShot,
}

/// What renew recorded when it last applied or adopted.
#[derive(Debug, Clone, Default)]
pub struct Memory {
    /// By compose project.
    pub projects: BTreeMap<String, ProjectMemory>,
    /// Fingerprints of what a person accepted, see [`super::Danger`].
    pub accepted: BTreeSet<String>,
}

impl Memory {
    /// The recorded state of one compose service.
    #[must_use]
    pub fn service(&self, key: &ServiceKey) -> Option<&ServiceMemory> {
        self.projects.get(&key.project)?.services.get(&key.service)
    }

    /// Whether some of it was seen in this run for the first time: then nobody knows what is new.
    #[must_use]
    pub fn is_first_sight(&self) -> bool {
        let mut services = self.projects.values().flat_map(|past| past.services.values());
        services.any(|one| one.first_seen.is_some())
    }
}

/// What is remembered of one compose project.
#[derive(Debug, Clone, Default)]
pub struct ProjectMemory {
    /// As [`DesiredStack::topology`].
    pub topology: BTreeMap<String, String>,
    /// By compose service.
    pub services: BTreeMap<String, ServiceMemory>,
}

/// What is remembered of one compose service.
#[derive(Debug, Clone, Default)]
pub struct ServiceMemory {
    /// As [`DesiredService::definition`].
    pub definition: String,
    /// As [`DesiredService::files`].
    pub files: BTreeMap<String, String>,
    /// As [`DesiredService::env`], when its containers were made or first seen.
    pub env: Option<String>,
    /// How many containers were declared.
    pub replicas: u32,
    /// Whether it was a one-shot that had done its work.
    pub completed: bool,
    /// How its containers were made, if not as git declares: words that go on after "made".
    pub unlike: String,
    /// That it is seen for the first time, with what is to be said of that.
    pub first_seen: Option<String>,
    /// Human words for what differs between the remembered and the desired definition.
    pub difference: String,
}

/// What the engine and the registries say.
#[derive(Debug, Clone, Default)]
pub struct Observed {
    /// All containers of the projects, one-off ones excluded.
    pub containers: Vec<ContainerFact>,
    /// By image reference as declared.
    pub images: BTreeMap<String, ImageFact>,
    /// Ids of the running containers whose health check fails, where that is acted on.
    pub unhealthy: BTreeSet<String>,
    /// Changes of ours that were begun and are not known to be good: project and compose service.
    pub begun: BTreeSet<ServiceKey>,
}

impl Observed {
    /// The containers of one compose service.
    pub fn containers_of(&self, key: &ServiceKey) -> impl Iterator<Item = &ContainerFact> {
        self.containers.iter().filter(|container| container.belongs_to(key))
    }
}

/// One container.
#[derive(Debug, Clone)]
pub struct ContainerFact {
    /// The engine's id.
    pub id: String,
    /// Its compose project.
    pub project: String,
    /// Its compose service.
    pub compose_service: String,
    /// What it is doing.
    pub state: ContainerState,
    /// The image it was made from.
    pub image_id: String,
    /// Whether it is known to be made from the remembered definition.
    pub definition: Definition,
    /// Its writable mounts that may hold data nobody else has.
    pub mounts: Vec<Mount>,
    /// The directory it belongs to, without symbolic links.
    pub working_dir: Option<String>,
    /// What it shares with other containers.
    pub joins: Vec<Join>,
    /// The networks that it was made to be in and is not in any more, by the engine's names.
    pub lost_networks: Vec<String>,
}

impl ContainerFact {
    /// The key of its compose service.
    #[must_use]
    pub fn key(&self) -> ServiceKey {
        ServiceKey::new(&self.project, &self.compose_service)
    }

    /// Returns true if its compose service is `key`.
    #[must_use]
    pub fn belongs_to(&self, key: &ServiceKey) -> bool {
        self.project == key.project && self.compose_service == key.service
    }
}

/// What a container is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ContainerState {
    /// Runs, or is being restarted by the engine.
    Running,
    /// Frozen by `docker pause`.
    Paused,
    /// Ended by itself with this exit code.
    Exited(i64),
    /// Ended with this exit code after somebody stopped it.
    Stopped(i64),
    /// Made but never started, half removed, or dead: as good as not there.
    Absent,
}

/// Where a container's definition comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Definition {
    /// The container renew made or adopted, or one whose label says the same definition.
    Known,
    /// Made by somebody else from what is declared now.
    Declared,
    /// Made by somebody else from another definition.
    Foreign,
}

/// What an image reference means now.
#[derive(Debug, Clone, Default)]
pub struct ImageFact {
    /// The id of the local image it names, if there is one.
    pub local_id: Option<String>,
    /// Other ids under which containers run that very image. With docker's containerd store an id
    /// is that of a choice by platform, and another one as soon as any platform's image is.
    pub aliases: BTreeSet<String>,
    /// The registries' names of that image: `NAME@DIGEST`.
    pub digests: BTreeSet<String>,
    /// How the registry compares.
    pub registry: Registry,
    /// The digest behind the reference, as the registry said.
    pub meant: Option<String>,
    /// Paths that get a volume of their own unless something is mounted there, if anybody asked.
    pub volumes: Option<BTreeSet<String>>,
}

/// What the registry says of a moving tag, compared with the local image.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Registry {
    /// Not asked: pinned by digest, built here, or `image_check: local`.
    #[default]
    NotAsked,
    /// The local image is what the tag means.
    Same,
    /// The tag means another image than the local one.
    Newer,
    /// Could not be learned, and why. Never drift.
    Unknown(String),
}
