//! The engine's objects as renew uses them, independent of the wire format.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::ops::Range;
use std::path::{Path, PathBuf};

use chrono::{DateTime, Utc};

use crate::docker::digest::Digest;
use renew_base::problem::foreign::engine::StatusText;
use renew_base::sys::net::http::Cidr;
use renew_base::sys::net::ports::Port;
use renew_core::decide::plan::ServiceKey;

mod health;
mod id;
mod network;
mod platform;

pub use health::{HealthStatus, Healthcheck};
pub use id::{ContainerId, ImageId};
pub use network::{AddressPool, Network, NetworkInspected};
pub use platform::Platform;

/// The engine and its host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Info {
    /// The folder that holds volumes, and the images of the classic store.
    pub root_dir: String,
    /// The keeper of the images.
    pub store: ImageStore,
    /// The registries that need no trusted certificate.
    pub insecure_registries: InsecureRegistries,
    /// The URLs of the mirrors of docker.io, in the order in which the engine tries them.
    pub mirrors: Vec<String>,
    /// The platform that images must be built for.
    pub platform: Platform,
    /// The name of the host.
    pub name: String,
    /// The version of the engine.
    pub version: String,
    /// True if podman serves docker's API.
    pub is_podman: bool,
    /// True if the engine runs as an ordinary user.
    pub is_rootless: bool,
    /// True on a swarm node. Some networks of a swarm are known to other nodes only.
    pub in_a_swarm: bool,
    /// The names of the container runtimes.
    pub runtimes: BTreeSet<String>,
    /// True if the container device interface (CDI) is enabled.
    pub has_cdi: bool,
    /// The names of the CDI devices, if the engine reports them (API 1.50).
    pub cdi_devices: Option<BTreeSet<String>>,
}

impl Info {
    /// Returns true if the engine uses the containerd image store.
    pub fn containerd_store(&self) -> bool {
        self.store != ImageStore::Classic
    }
}

/// The keeper of an engine's images.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ImageStore {
    /// The engine itself.
    Classic,
    /// The containerd at `socket`, which is empty before API 1.46.
    Containerd { socket: String },
}

/// The registries that the engine is configured to trust without a certificate.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InsecureRegistries {
    /// By `host:port`.
    pub needs_certificate: BTreeMap<String, bool>,
    /// Address blocks of insecure registries.
    pub blocks: Vec<Cidr>,
}

impl InsecureRegistries {
    /// Returns true if the engine accepts an unverified certificate or plain http from this
    /// registry (`host` or `host:port`). As in docker, that always holds for loopback. Names are
    /// not resolved: a name whose address lies in a listed block must be listed itself.
    pub fn contains(&self, registry: &str) -> bool {
        if let Some(secure) = self.needs_certificate.get(registry) {
            return !*secure;
        }
        let host = match registry.strip_prefix('[') {
            Some(v6) => v6.split(']').next().unwrap_or(v6),
            None => registry.split(':').next().unwrap_or(registry),
        };
        if host == "localhost" {
            return true;
        }
        host.parse::<IpAddr>().is_ok_and(|address| {
            address.is_loopback() || self.blocks.iter().any(|block: &Cidr| block.contains(address))
        })
    }
}

/// The lifecycle state of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum State {
    /// Made, never started.
    Created,
    /// Running.
    Running,
    /// Frozen.
    Paused,
    /// Between two starts of the restart policy.
    Restarting,
    /// Being removed.
    Removing,
    /// Ended, or stopped.
    Exited,
    /// Half removed.
    Dead,
    /// A value that this version of renew does not know.
    Unknown(String),
}

/// A container of a compose project, as the engine lists it.
#[derive(Debug, Clone)]
pub struct Container {
    /// Its id.
    pub id: ContainerId,
    /// Its name, without the leading slash.
    pub name: String,
    /// The compose project.
    pub project: String,
    /// The compose service.
    pub compose_service: String,
    /// The replica number, from 1.
    pub number: Option<u32>,
    /// The lifecycle state.
    pub state: State,
    /// The state as text, such as `Up 2 hours (healthy)`. Not a stable format.
    pub status: String,
    /// The image it was made from.
    pub image_id: ImageId,
    /// The name of that image at creation, or its id once the name points to another image.
    pub image_ref: String,
    /// The platform's manifest. Only with the containerd store and API 1.48.
    pub image_manifest_digest: Option<Digest>,
    /// compose's own hash of the service's configuration.
    pub config_hash: Option<String>,
    /// The project directory of the compose call that created it.
    pub working_dir: Option<String>,
    /// The files of that call, separated by commas.
    pub config_files: Option<String>,
    /// The time of creation.
    pub created: Option<DateTime<Utc>>,
    /// All labels.
    pub labels: BTreeMap<String, String>,
    /// The mounts.
    pub mounts: Vec<ContainerMount>,
    /// The networks it is in.
    pub networks: Vec<Network>,
    /// The host ports that it publishes while it is running or restarting.
    pub ports: Vec<Port>,
}

impl Container {
    /// Returns true if compose has labelled it with a dependency on this compose service.
    pub fn depends_on(&self, compose_service: &str) -> bool {
        let label = self.labels.get("com.docker.compose.depends_on").map_or("", String::as_str);
        label.split(',').any(|entry| entry.split(':').next() == Some(compose_service))
    }

    /// The key of its compose service.
    pub fn key(&self) -> ServiceKey {
        ServiceKey::new(&self.project, &self.compose_service)
    }

    /// Returns true if its compose service is `key`.
    pub fn belongs_to(&self, key: &ServiceKey) -> bool {
        self.project == key.project && self.compose_service == key.service
    }

    /// Returns true if it was made from renew's image, and has the socket without which renew cannot run.
    pub fn is_renew(&self) -> bool {
        self.labels.get("org.opencontainers.image.title").is_some_and(|title| title == "renew")
            && self.mounts.iter().any(|mount| mount.destination.ends_with(".sock"))
    }

    /// Its addresses in all its networks.
    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.networks.iter().flat_map(|network| network.addresses.iter().copied())
    }

    /// The compose files that it was created from.
    pub fn compose_files(&self) -> Vec<PathBuf> {
        self.paths_in(self.config_files.as_ref())
    }

    /// The version of the compose that created it; empty for a build without one.
    pub fn compose_version(&self) -> &str {
        self.labels.get("com.docker.compose.version").map_or("", String::as_str)
    }

    /// The env files that compose was given.
    pub fn env_files(&self) -> Vec<PathBuf> {
        self.paths_in(self.labels.get("com.docker.compose.project.environment_file"))
    }

    /// Splits a label into paths. Those of compose 1 are relative to the project directory.
    fn paths_in(&self, label: Option<&String>) -> Vec<PathBuf> {
        let folder = Path::new(self.working_dir.as_deref().unwrap_or("/"));
        let names = label.into_iter().flat_map(|label| label.split_terminator(','));
        names.map(|name| folder.join(name)).collect()
    }

    /// Finds a bind mount that contains the real path `path` of the host.
    pub fn mount_around(&self, path: &Path) -> Option<&ContainerMount> {
        let mut binds = self.mounts.iter().filter(|mount| mount.kind == "bind");
        binds.find(|mount| {
            path.starts_with(renew_base::sys::disk::fs::real(Path::new(&mount.source)))
        })
    }

    /// Returns true if it runs, and has passed its health check if it has one.
    pub fn is_working(&self) -> bool {
        self.state == State::Running
            && !StatusText::Unhealthy.is_in(&self.status)
            && !StatusText::HealthStarting.is_in(&self.status)
    }

    /// Returns true if the status text shows an uptime below two minutes (docker/go-units
    /// `HumanDuration`: from "Less than a second" over "59 seconds" to "About a minute").
    pub fn is_young(&self) -> bool {
        StatusText::UpUnderTwoMinutes.is_in(&self.status)
    }
}

/// A mount of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerMount {
    /// `bind`, `volume`, `tmpfs`, …
    pub kind: String,
    /// The name of the volume; empty for others.
    pub name: String,
    /// The path on the host.
    pub source: String,
    /// The path in the container.
    pub destination: String,
    /// False for a read-only mount.
    pub writable: bool,
}

/// A volume that is a path of the host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BoundVolume {
    /// Its name in the engine.
    pub name: String,
    /// The compose project that created it.
    pub project: String,
    /// The path. The engine follows its links whenever it mounts the volume.
    pub device: PathBuf,
}

/// A container as `docker inspect` shows it.
#[derive(Debug, Clone)]
pub struct Inspected {
    /// Its id.
    pub id: ContainerId,
    /// Its name, without the leading slash.
    pub name: String,
    /// The image it was made from.
    pub image_id: ImageId,
    /// The name of that image.
    pub image_ref: String,
    /// The lifecycle state.
    pub state: State,
    /// The host's id of its first process; 0 while it is not running.
    pub pid: i32,
    /// The last exit code; 0 if it never exited.
    pub exit_code: i64,
    /// True if the kernel killed it for lack of memory.
    pub oom_killed: bool,
    /// The error of a failed start; otherwise empty.
    pub error: String,
    /// The time of creation.
    pub created: Option<DateTime<Utc>>,
    /// The time of the last start.
    pub started_at: Option<DateTime<Utc>>,
    /// The time of the last exit.
    pub finished_at: Option<DateTime<Utc>>,
    /// Starts by the restart policy since the container was made or started by hand.
    pub restart_count: u64,
    /// The state of its health check, if it has one.
    pub health: Option<HealthStatus>,
    /// The settings of its health check, if it has one.
    pub healthcheck: Option<Healthcheck>,
    /// The times of its last health checks.
    pub probes: Vec<Range<DateTime<Utc>>>,
    /// The number of its last health checks that failed in a row.
    pub failed_probes: u32,
    /// True if one of its last health checks has passed.
    pub has_passed_probe: bool,
    /// The restart policy.
    pub restart_policy: RestartPolicy,
    /// Its environment.
    pub env: Environment,
    /// All labels.
    pub labels: BTreeMap<String, String>,
    /// The mounts.
    pub mounts: Vec<ContainerMount>,
    /// The networks it is in.
    pub networks: Vec<Network>,
    /// The host ports that it is configured to publish. A range is listed in full, although the
    /// container takes only one port of it.
    pub ports: Vec<Port>,
    /// The network mode, such as `container:<id>`.
    pub network_mode: String,
    /// The IPC namespace mode.
    pub ipc_mode: String,
    /// The PID namespace mode.
    pub pid_mode: String,
    /// The containers whose volumes it mounts, as `<id or name>` or `<id or name>:ro`.
    pub volumes_from: Vec<String>,
    /// Its further names in its networks.
    pub aliases: Vec<String>,
    /// The TCP ports that it or its image declares, published or not.
    pub exposed_ports: Vec<u16>,
    /// The arguments of its program. Like variables, they may hold secrets.
    pub arguments: Environment,
    /// The times at which those of its last health checks ended that passed.
    pub passes: Vec<DateTime<Utc>>,
    /// The `SHELL` of its image; empty for the usual one.
    pub shell: Vec<String>,
    /// The ids of the commands that run in it, or did so lately.
    pub exec_ids: Vec<String>,
}

impl Inspected {
    /// Returns true if a command line, with its words joined by blanks, is that of its health check
    /// (moby `daemon/health.go`).
    pub fn is_health_check(&self, command: &str) -> bool {
        let Some((kind, words)) = self.healthcheck.as_ref().and_then(|it| it.command.split_first())
        else {
            return false;
        };
        let shell = match kind.as_str() {
            "CMD-SHELL" if self.shell.is_empty() => "/bin/sh -c".to_owned(),
            "CMD-SHELL" => self.shell.join(" "),
            _ => String::new(),
        };
        format!("{shell} {}", words.join(" ")).trim() == command.trim()
    }

    /// Returns true if the container's process exists: running or paused, not awaiting a restart.
    pub fn has_process(&self) -> bool {
        matches!(self.state, State::Running | State::Paused)
    }

    /// The time at which an unhealthy container became so. The engine keeps only the last five checks, and
    /// earlier ones are taken to have followed each other as closely as the closest of those.
    pub fn unhealthy_since(&self) -> Option<DateTime<Utc>> {
        let check = self.healthcheck.as_ref().filter(|_| self.is_unhealthy())?;
        let further = self.failed_probes.saturating_sub(check.retries) as usize;
        let ends = Vec::from_iter(self.probes.iter().rev().map(|probe| probe.end));
        if let Some(end) = ends.get(further) {
            return Some(*end);
        }
        let gap =
            ends.array_windows().map(|&[later, earlier]| later - earlier).min().unwrap_or_default();
        let forgotten = i32::try_from(further + 1 - ends.len()).ok()?;
        ends.last()?.checked_sub_signed(gap.checked_mul(forgotten)?)
    }

    /// Returns true if the container exited with code 0.
    pub fn has_succeeded(&self) -> bool {
        self.state == State::Exited && self.exit_code == 0
    }

    /// Returns true if the restart policy covers the last exit (moby `restartmanager`,
    /// `ShouldRestart`). The engine suspends the policy for a container that was stopped.
    pub fn is_due_for_restart(&self) -> bool {
        match self.restart_policy {
            RestartPolicy::Always | RestartPolicy::UnlessStopped => true,
            RestartPolicy::OnFailure(max) => {
                self.exit_code != 0 && (max == 0 || self.restart_count < max)
            }
            RestartPolicy::No | RestartPolicy::Unknown(_) => false,
        }
    }

    /// Returns true if the container has a health check that passes.
    pub fn is_healthy(&self) -> bool {
        self.health == Some(HealthStatus::Healthy)
    }

    /// Returns true if the container has a health check that fails.
    pub fn is_unhealthy(&self) -> bool {
        self.health == Some(HealthStatus::Unhealthy)
    }
}

/// The environment of a container as `NAME=value`. Its `Debug` form hides it: it holds secrets.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Environment(pub Vec<String>);

impl fmt::Debug for Environment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} variables", self.0.len())
    }
}

/// The engine's reaction to the exit of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RestartPolicy {
    /// The container stays down.
    No,
    /// It is started again, also when the engine starts.
    Always,
    /// It is started again unless a person stopped it.
    UnlessStopped,
    /// It is started again after a failure, at most this often; 0 is without end.
    OnFailure(u64),
    /// A value that this version of renew does not know.
    Unknown(String),
}

/// A local image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Image {
    /// Its id.
    pub id: ImageId,
    /// Its names with tags.
    pub repo_tags: Vec<String>,
    /// Its names with registry digests, as in `nginx@sha256:…`. Empty for an image that was built
    /// here, except with the containerd store.
    pub repo_digests: Vec<String>,
    /// Bytes on disk.
    pub size: u64,
    /// The digests of its layers. Set by an inspection, not by a listing.
    pub layers: Vec<String>,
    /// Its build time; a reproducible build has none. Set by an inspection, not by a listing.
    pub created: Option<DateTime<Utc>>,
    /// The processor. Set by an inspection, not by a listing.
    pub architecture: Option<String>,
    /// Paths that get an anonymous volume unless something is mounted there. Set by an inspection,
    /// not by a listing.
    pub volumes: BTreeSet<String>,
    /// The ports of its `EXPOSE`, as in `80/tcp`. Set by an inspection, not by a listing.
    pub exposed_ports: BTreeSet<String>,
    /// The labels, which its containers inherit. Set by an inspection, not by a listing.
    pub labels: BTreeMap<String, String>,
    /// Its variables that may name a version, as `NAME=VALUE`. Set by an inspection, not by a listing.
    pub versions: Vec<String>,
    /// The health check that its containers inherit. Set by an inspection, not by a listing.
    pub healthcheck: Option<Healthcheck>,
}

impl Image {
    /// The digest of an image in the containerd store, which is also its id. That store lists it
    /// among the `repo_digests` even if no registry has ever had the image.
    pub fn unproven_digest(&self) -> Option<Digest> {
        let is_listed = self.repo_digests.iter().any(|name| name.ends_with(self.id.as_str()));
        Digest::parse(self.id.as_str()).filter(|_| is_listed)
    }
}

/// The repository of the tags by which renew keeps images. No registry has it.
pub const SECOND_TAGS: &str = "renew-kept";

/// The repository of the tags that say what an image was built from. No registry has it.
pub const BUILD_MARKS: &str = "renew-source";

/// The repository of the private names of pulled images that wait for their tag.
pub const WAITING_TAGS: &str = "renew-waiting";
