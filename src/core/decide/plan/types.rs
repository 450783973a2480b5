//! The inputs of the planner: desired and observed state. Plain values.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono::{DateTime, Utc};

use super::key::ServiceKey;
use super::leaving::Leaving;
use super::mounts::{Mount, MountSource, Mounts};
use super::policy::{Changes, Lifetime, Orphans, Policy, Tenure};
use super::sharing::{Join, Tie};
use super::stop_tool::StopTool;
use super::unmounted::UnmountedData;
use crate::decide::plan::Resource;
use crate::decide::version::VersionChange;

/// The state that git declares, resolved by compose.
#[derive(Debug, Clone, Default)]
pub struct Desired {
    /// The name of the service in the configuration, used in messages.
    pub service: String,
    /// Directories that containers of the configuration's stacks may belong to.
    pub directories: Arc<BTreeSet<String>>,
    /// The stacks in the order of the configuration.
    pub stacks: Vec<DesiredStack>,
    /// Per project, the names of all compose services that any stack of this configuration defines,
    /// inactive profiles included. Any other container of the project is an orphan.
    pub known_services: BTreeMap<String, BTreeSet<String>>,
    /// The compose services of renew's own containers whose profile is now off. They are orphans too.
    pub switched_off: BTreeSet<ServiceKey>,
    /// The compose services that only a change on the host has dropped, each with that change in words.
    pub dropped_by_host: BTreeMap<ServiceKey, String>,
    /// The treatment of orphans.
    pub orphans: Orphans,
    /// The permission for changes that belong to no declared compose service.
    pub changes: Changes,
    /// Compose projects that were renamed.
    pub renamed: Vec<Renamed>,
    /// Set if the whole stack is to be taken down. Its `stacks` then have no compose services.
    pub leaving: Option<Leaving>,
    /// The compose projects of the container that renew itself runs in. They are only observed.
    pub own_projects: BTreeSet<String>,
}

/// A compose project of the release that git has renamed. To docker the two names are unrelated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Renamed {
    /// The name in the current release.
    pub from: String,
    /// The name that git gives it.
    pub to: String,
    /// The compose services of the current release that leave the old project.
    pub services: BTreeSet<String>,
}

impl Renamed {
    /// Identifies this rename for `renew accept`.
    pub fn fingerprint(&self) -> String {
        format!("project_renamed {} -> {}", self.from, self.to)
    }

    /// Returns true if the compose service leaves the old project.
    pub fn leaves(&self, key: &ServiceKey) -> bool {
        self.from == key.project && self.services.contains(&key.service)
    }
}

impl Desired {
    /// Adds the compose services that other services declare in the same projects. If these are
    /// unknown, orphans are only reported.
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

    /// Returns true if the containers of a compose service are to go once they are orphans.
    pub fn removes(&self, key: &ServiceKey, observed: &Observed) -> bool {
        let is_own = observed.tenures.get(key) == Some(&Tenure::Own);
        match self.orphans {
            Orphans::Own => is_own,
            Orphans::Remove => is_own || !self.switched_off.contains(key),
            Orphans::Keep | Orphans::Doubt(_) => false,
        }
    }

    /// The key that a compose service had before its project was renamed.
    pub fn former_key(&self, key: &ServiceKey) -> Option<ServiceKey> {
        let mut renames = self.renamed.iter().filter(|renamed| renamed.to == key.project);
        let renamed = renames.find(|renamed| renamed.services.contains(&key.service))?;
        Some(ServiceKey::new(&renamed.from, &key.service))
    }

    /// The compose services of all stacks.
    pub fn services(&self) -> impl Iterator<Item = (ServiceKey, &DesiredService)> {
        self.stacks.iter().flat_map(|stack| {
            let services = stack.services.iter();
            services.map(|(name, service)| (ServiceKey::new(&stack.project, name), service))
        })
    }

    /// One compose service.
    pub fn service(&self, key: &ServiceKey) -> Option<&DesiredService> {
        self.stacks.iter().find_map(|stack| stack.service(key))
    }
}

/// One stack, as one compose invocation sees it.
#[derive(Debug, Clone, Default)]
pub struct DesiredStack {
    /// The compose project it belongs to.
    pub project: String,
    /// Its active compose services.
    pub services: BTreeMap<String, DesiredService>,
    /// SHA-256 per top-level network and volume, by its key in the compose file.
    pub topology: BTreeMap<Resource, String>,
    /// The engine's names of the networks and volumes in `topology`.
    pub real_names: BTreeMap<Resource, String>,
    /// The external networks and volumes it uses, by engine name.
    pub takes: BTreeSet<Resource>,
    /// The networks and volumes it creates, in the form of `takes`.
    pub makes: BTreeSet<Resource>,
    /// The directory that its containers belong to.
    pub directory: String,
    /// The compose services in which an unset variable leaves a mount path or a password blank.
    pub blanks: BTreeMap<String, Blanks>,
    /// The secrets that compose services would newly get as ciphertext.
    pub encrypted_files: Vec<EncryptedSecret>,
}

/// A file of sops that a compose service would newly get as a secret.
#[derive(Debug, Clone)]
pub struct EncryptedSecret {
    /// The compose service.
    pub service: String,
    /// The path of the file in the repository.
    pub file: String,
    /// True if the present containers have plain text at that path.
    pub replaces_plain: bool,
    /// The new compose services that depend on it.
    pub dependents: BTreeSet<String>,
}

/// The unset variables for which the first start of a compose service waits.
#[derive(Debug, Clone, Default)]
pub struct Blanks {
    /// The variables as messages name them.
    pub variables: Vec<String>,
    /// The compose services that depend on it, directly or not.
    pub dependents: BTreeSet<String>,
    /// A sentence on the encrypted file that should have the variables, if there is one.
    pub encrypted_env_advice: Option<String>,
}

impl DesiredStack {
    /// The compose service `key`, if this stack declares it.
    pub fn service(&self, key: &ServiceKey) -> Option<&DesiredService> {
        self.services.get(&key.service).filter(|_| self.project == key.project)
    }
}

/// One compose service as it should run.
#[derive(Debug, Clone)]
pub struct DesiredService {
    /// The image reference as declared, or compose's own name for one that is built.
    pub image: String,
    /// True if the compose file has a `build:` section for it.
    pub build: bool,
    /// The number of containers.
    pub replicas: u32,
    /// SHA-256 of the definition, see `stacks::model`.
    pub definition: String,
    /// Git object id per mounted path inside the repository.
    pub files: BTreeMap<String, String>,
    /// SHA-256 of the secret env file that its stack was resolved with.
    pub env: Option<String>,
    /// The declared mounts.
    pub mounts: Mounts,
    /// The networks it is in, keyed as [`DesiredStack::topology`].
    pub networks: BTreeSet<Resource>,
    /// Long-running or one-shot.
    pub lifetime: Lifetime,
    /// The operator's settings for it.
    pub policy: Policy,
    /// The name of its container, if it is not compose's own.
    pub container_name: Option<String>,
    /// The namespaces, volumes and restarts that tie it to other containers.
    pub ties: Vec<Tie>,
}

/// The state that the engine and the registries report.
#[derive(Debug, Clone, Default)]
pub struct Observed {
    /// All containers of the projects, one-off ones excluded.
    pub containers: Vec<ContainerFact>,
    /// By image reference as declared.
    pub images: BTreeMap<String, ImageFact>,
    /// Ids of the running containers whose health check fails, where that is acted on.
    pub unhealthy: BTreeSet<String>,
    /// The files that a power cut had torn when a container started, by its id.
    pub torn: BTreeMap<String, BTreeSet<String>>,
    /// Compose services with a change that renew began and has not verified. That includes an orphan whose
    /// stop is not complete, and one that was stopped and is declared again.
    pub begun: BTreeSet<ServiceKey>,
    /// Compose services that go back to old containers which have served throughout.
    pub never_stopped: BTreeSet<ServiceKey>,
    /// Compose services that stay down since a person has stopped or removed them, each with those containers.
    pub stopped: BTreeMap<ServiceKey, BTreeSet<String>>,
    /// The databases that would be deleted with their containers.
    pub unmounted: Vec<UnmountedData>,
    /// The projects from another directory that use no file of it.
    pub free_to_move: BTreeSet<String>,
    /// The compose services whose containers are renew's. Somebody else has added any other.
    pub tenures: BTreeMap<ServiceKey, Tenure>,
}

impl Observed {
    /// The containers of one compose service.
    pub fn containers_of(&self, key: &ServiceKey) -> impl Iterator<Item = &ContainerFact> {
        self.containers.iter().filter(|container| container.belongs_to(key))
    }

    /// The containers of one compose service, without those that count as missing.
    pub(super) fn present(&self, key: &ServiceKey) -> Vec<&ContainerFact> {
        self.containers_of(key)
            .filter(|container| container.state != ContainerState::Absent)
            .collect()
    }

    /// Describes the first anonymous volume of a compose service.
    pub fn anonymous_volume(&self, key: &ServiceKey) -> Option<String> {
        describe_anonymous(self.present(key).into_iter())
    }

    /// The same for an orphan. A container that counts as missing may have taken a volume over.
    pub(super) fn volume_to_keep(&self, key: &ServiceKey) -> Option<String> {
        describe_anonymous(self.containers_of(key))
    }

    /// Returns true if a container of the compose service is running.
    pub fn is_running(&self, key: &ServiceKey) -> bool {
        self.containers_of(key).any(|container| container.state == ContainerState::Running)
    }

    /// The tool that keeps a container of the compose service stopped.
    pub fn suspended_by(&self, key: &ServiceKey) -> Option<StopTool> {
        self.containers_of(key).find_map(ContainerFact::suspended_by)
    }

    /// Returns true if a person or a backup has stopped the compose service, and will start it as it is.
    pub fn is_in_maintenance(&self, key: &ServiceKey) -> bool {
        self.stopped.contains_key(key) || self.suspended_by(key) == Some(StopTool::Backup)
    }

    /// Returns true if a container of the compose service is running or paused.
    pub(super) fn is_up(&self, key: &ServiceKey) -> bool {
        self.containers_of(key).any(ContainerFact::is_up)
    }
}

fn describe_anonymous<'c>(containers: impl Iterator<Item = &'c ContainerFact>) -> Option<String> {
    let mut mounts = containers.flat_map(|container| &container.mounts);
    let mount = mounts.find(|it| matches!(it.source, MountSource::Anonymous(_)))?;
    Some(format!("{} is {}, which no new container would get", mount.target, mount.source))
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
    /// Its state.
    pub state: ContainerState,
    /// The image it was made from.
    pub image_id: String,
    /// The origin of its definition.
    pub definition: Definition,
    /// Its writable mounts that may hold the only copy of some data.
    pub mounts: Vec<Mount>,
    /// The directory it belongs to, without symbolic links.
    pub working_dir: Option<String>,
    /// The namespaces and volumes it shares with other containers.
    pub joins: Vec<Join>,
    /// The engine's names of the networks that it was created in and is disconnected from.
    pub lost_networks: Vec<String>,
}

impl ContainerFact {
    /// The key of its compose service.
    pub fn key(&self) -> ServiceKey {
        ServiceKey::new(&self.project, &self.compose_service)
    }

    /// Returns true if its compose service is `key`.
    pub fn belongs_to(&self, key: &ServiceKey) -> bool {
        self.project == key.project && self.compose_service == key.service
    }

    /// The tool that keeps it stopped.
    pub fn suspended_by(&self) -> Option<StopTool> {
        let ContainerState::Suspended(tool) = self.state else { return None };
        Some(tool)
    }

    /// Returns true if it is running or paused.
    pub(super) fn is_up(&self) -> bool {
        matches!(self.state, ContainerState::Running | ContainerState::Paused)
    }
}

/// The state of a container.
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
    /// Created but never started, half removed, or dead. Treated as missing.
    Absent,
    /// Stopped on purpose, and labelled for a tool that starts it again.
    Suspended(StopTool),
    /// A completed one-shot that somebody else started again, and that failed with this exit code.
    Rerun(i64),
}

/// The origin of a container's definition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Definition {
    /// Created or adopted by renew, or labelled with the recorded definition.
    Known,
    /// Created outside renew from the definition that git declares now.
    Declared,
    /// Created outside renew from another definition.
    Foreign,
}

/// The image that a reference resolves to now.
#[derive(Debug, Clone, Default)]
pub struct ImageFact {
    /// The id of the local image it names, if there is one.
    pub local_id: Option<String>,
    /// Other ids under which containers run the same image. With docker's containerd store the id
    /// is that of the multi-platform index, which changes with the image of any platform.
    pub aliases: BTreeSet<String>,
    /// The registries' names of that image: `NAME@DIGEST`.
    pub digests: BTreeSet<String>,
    /// The tags of that image, if it is in the containerd store.
    pub containerd_tags: BTreeSet<String>,
    /// The result of the comparison with the registry.
    pub registry: Registry,
    /// The digest that the registry reported for the reference.
    pub announced_digest: Option<String>,
    /// The `VOLUME` paths of the image; `None` unless they were looked up.
    pub volumes: Option<BTreeSet<String>>,
    /// The `VOLUME` paths of the other images that it is to replace, by compose service.
    pub replaced_volumes: BTreeMap<ServiceKey, BTreeSet<String>>,
    /// The comparison with its sources, if a `build:` section makes it.
    pub build: Option<BuildFact>,
    /// True if the reference names `local_id` only once the apply step has moved the tag.
    pub is_untagged: bool,
    /// The values of [`Policy::platform`] that the local image is not made for.
    pub lacks: BTreeSet<Option<String>>,
    /// True if the local image is that of a quarantined target.
    pub has_failed: bool,
    /// The compose services that keep their present image although the tag has moved.
    pub kept: BTreeMap<ServiceKey, KeptImage>,
    /// The step to the local image from each other one that containers have, by the id of that.
    pub versions: BTreeMap<String, VersionChange>,
}

/// The image that a compose service keeps.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeptImage {
    /// Its id. The tag may name another image on this host, if somebody else has pulled it.
    pub id: String,
    /// The end of that.
    pub until: KeptUntil,
}

/// The event after which a compose service follows its tag again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeptUntil {
    /// The image in the registry is old enough, at this time.
    Aged(DateTime<Utc>),
    /// This run has pulled the image in the registry.
    Pulled,
    /// A later run, since this one cannot ask the registry, pull from it, or deploy the image.
    LaterRun,
}

/// An image with a `build:` section, compared with its sources.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BuildFact {
    /// Hash of the section, the contexts, the Dockerfile and the base images.
    pub key: String,
    /// The image that was built for this key. It may have been removed since.
    pub image_id: Option<String>,
    /// True if this host has no image for this key.
    pub is_due: bool,
    /// The sources that differ from those of the running image, for people.
    pub changes: Vec<String>,
    /// True if there are such sources, and all are base images.
    pub only_bases_changed: bool,
    /// The untracked files that a due build would lack, and that the running image's build could see.
    pub lacks: Option<String>,
}

/// The result of comparing a tag in the registry with the local image.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Registry {
    /// Not asked: pinned by digest, built here, or `image_check: local`.
    #[default]
    NotAsked,
    /// The tag points to the local image.
    Same,
    /// The tag points to another image.
    Newer,
    /// The lookup failed for this reason. Never counts as drift.
    Unknown(String),
}
