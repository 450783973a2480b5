//! Queries on a model, which is a stack as `docker compose config --format json` prints it: merged,
//! and with its variables filled in.
//!
//! The planner and the checks learn from these queries what git declares. The central one is the
//! definition of a compose service: its own keys plus the networks, volumes, configs and secrets
//! that it refers to. A changed definition means that the container has to be recreated. In this
//! module and below, "service" means a compose service.
//!
//! Other crates read a model through the [`views`], and change a copy of it with [`edit`].
//!
//! The methods of [`Model`] read no disk. Submodules that do say so in their first lines.

pub mod build;
pub mod build_file;
pub mod complete;
pub mod dollars;
pub mod edit;
pub mod hooks;
pub mod likeness;
pub mod merge;
pub mod overlap;
pub mod privileges;
pub mod providers;
pub mod spelling;
pub mod values;
pub mod variables;
pub mod views;

mod narrow;
pub mod network;
pub mod parse;
pub mod sharing;
pub mod storage;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use serde_json::{Map, Value, json};

use renew_base::maps::IntoMap;
use renew_base::sys::container;
use renew_base::sys::disk::path::normal;
use renew_base::sys::sha256::sha256;
use renew_core::config::stack_settings::KEY;
use renew_core::decide::plan::{
    DesiredService, Lifetime, Parent, Policy, Resource, ServiceKey, is_name_of,
};
use renew_core::decide::waves::{Condition, Dependencies};
use renew_core::state::ServiceRecord;
use variables::plain;
use views::{FileView, MountKind, NetworkView, ServiceView, VolumeView};

pub use views::STOP_GRACE;
pub(crate) use views::referred;

/// Keys of a service that are not part of its definition. The image is compared separately; the
/// rest do not affect a container (docker/compose `pkg/compose/hash.go` omits them too).
pub const NOT_DEFINITION: &[&str] =
    &["image", "build", "pull_policy", "depends_on", "profiles", "scale", "develop"];

/// The top-level sections whose entries are part of the definition of a service that refers to
/// them.
pub const SECTIONS: [&str; 5] = ["networks", "volumes", "configs", "secrets", "models"];

/// A resolved model of one stack.
#[derive(Debug, Clone, Copy)]
pub struct Model<'m>(&'m Value);

impl<'m> Model<'m> {
    /// Wraps what `compose config --format json` printed.
    pub fn new(value: &'m Value) -> Model<'m> {
        Model(value)
    }

    /// The compose project that compose chose.
    pub fn project(&self) -> &'m str {
        self.0["name"].as_str().unwrap_or_default()
    }

    /// Returns true if the container that renew runs in belongs to it. The container name counts too,
    /// because a NAS may have given the project another name than git has.
    pub fn runs_renew(&self) -> bool {
        container::own().is_some_and(|own| {
            own.project() == Some(self.project())
                || self.services().any(|(_, it)| it.container_name() == Some(&own.name))
        })
    }

    /// The active compose services, and the jobs.
    pub fn services(&self) -> impl Iterator<Item = (&'m String, ServiceView<'m>)> + use<'m> {
        self.section("services").map(|(name, keys)| (name, ServiceView::new(keys)))
    }

    /// The same without the jobs, which have no container between their runs.
    pub fn without_jobs(&self) -> impl Iterator<Item = (&'m String, ServiceView<'m>)> + use<'m> {
        self.services().filter(|(_, service)| !service.is_job())
    }

    /// The entries of a top-level section, by name.
    pub(crate) fn section(
        self,
        name: &str,
    ) -> impl Iterator<Item = (&'m String, &'m Value)> + use<'m> {
        self.0[name].as_object().into_iter().flatten()
    }

    /// The engine's name of a top-level network (`networks`) or volume (`volumes`).
    pub(crate) fn real_name(&self, section: &str, name: &str) -> String {
        let declared = self.0[section][name]["name"].as_str();
        let declared = declared.map(plain);
        declared.unwrap_or_else(|| format!("{}_{name}", self.project()))
    }

    /// Maps the keys of [`Model::topology`] to the engine's names.
    pub fn real_names(&self) -> BTreeMap<Resource, String> {
        self.created()
            .map(|(key, _)| {
                let name = self.engine_name(&key);
                (key, name)
            })
            .collect()
    }

    /// The engine's names of the networks that a service is in, external ones included.
    pub fn networks_of(&self, service: &str) -> Vec<String> {
        let names = self.service(service).unwrap_or_default().network_keys();
        names.into_iter().map(|name| self.network_name(&name)).collect()
    }

    /// One active compose service.
    pub fn service(&self, name: &str) -> Option<ServiceView<'m>> {
        self.0["services"].get(name).map(ServiceView::new)
    }

    /// The settings that the stack gives renew, which `renew_core::config::stack_settings` reads.
    pub fn settings(&self) -> &'m Value {
        &self.0[KEY]
    }

    /// The names under compose's own top-level `jobs`. It labels their containers like those of a service.
    pub fn compose_jobs(&self) -> impl Iterator<Item = &'m String> + use<'m> {
        self.0["jobs"].as_object().into_iter().flat_map(|jobs| jobs.keys())
    }

    /// The top-level definition of a network, volume, config or secret.
    pub(crate) fn top(&self, section: &str, name: &str) -> &'m Value {
        &self.0[section][name]
    }

    /// SHA-256 of each top-level network and volume that is not external, by its key.
    pub fn topology(&self) -> BTreeMap<Resource, String> {
        self.created().map(|(key, entry)| (key, sha256(&entry.to_string()))).collect()
    }

    /// The top-level networks and volumes that are not external, by their keys.
    fn created(&self) -> impl Iterator<Item = (Resource, &'m Value)> + use<'m> {
        let networks = self.networks().filter(|(_, it)| !it.is_external());
        let volumes = self.volumes().filter(|(_, it)| !it.is_external());
        let networks = networks.map(|(key, it)| (Resource::Network(key.clone()), it.0));
        networks.chain(volumes.map(|(key, it)| (Resource::Volume(key.clone()), it.0)))
    }

    fn engine_name(&self, key: &Resource) -> String {
        if key.is_volume() { self.volume_name(key.name()) } else { self.network_name(key.name()) }
    }

    /// The top-level networks, by their keys.
    pub fn networks(self) -> impl Iterator<Item = (&'m String, NetworkView<'m>)> {
        self.section("networks").map(|(key, entry)| (key, NetworkView(entry)))
    }

    pub fn network(self, key: &str) -> NetworkView<'m> {
        NetworkView(self.top("networks", key))
    }

    /// The engine's name of a top-level network.
    pub fn network_name(self, key: &str) -> String {
        self.real_name("networks", key)
    }

    /// The engine's names of the external networks that a compose service joins.
    pub fn external_networks(self, service: ServiceView<'_>) -> Vec<String> {
        let keys = service.network_keys().into_iter();
        keys.filter(|key| self.network(key).is_external())
            .map(|key| self.network_name(&key))
            .collect()
    }

    /// The top-level volumes, by their keys.
    pub fn volumes(self) -> impl Iterator<Item = (&'m String, VolumeView<'m>)> {
        self.section("volumes").map(|(key, entry)| (key, VolumeView::new(entry)))
    }

    pub fn volume(self, key: &str) -> VolumeView<'m> {
        VolumeView::new(self.top("volumes", key))
    }

    /// The engine's name of a top-level volume.
    pub fn volume_name(self, key: &str) -> String {
        self.real_name("volumes", key)
    }

    /// The engine's names of the external volumes that a compose service mounts.
    pub fn external_volumes(self, service: ServiceView<'_>) -> Vec<String> {
        let keys = service.volume_keys().into_iter();
        keys.filter(|key| self.volume(key).is_external())
            .map(|key| self.volume_name(&key))
            .collect()
    }

    /// The top-level secrets.
    pub fn secrets(self) -> impl Iterator<Item = FileView<'m>> {
        self.section("secrets").map(|(_, entry)| FileView(entry))
    }

    /// The configs and then the secrets that a compose service gets.
    pub fn files_of(self, service: ServiceView<'_>) -> Vec<FileView<'m>> {
        let mut files = Vec::new();
        for section in ["configs", "secrets"] {
            let keys = referred(&service.0[section]);
            files.extend(keys.iter().map(|key| FileView(self.top(section, key))));
        }
        files
    }

    /// The dependencies of each service. For `network_mode: service:vpn` and the like, compose adds
    /// `vpn` to `depends_on` itself. It does not for `container:NAME`, so the service that owns
    /// such a container is added here.
    pub fn depends_on(&self) -> Dependencies {
        let mut all = Dependencies::new();
        for (name, service) in self.services() {
            let dependencies = all.entry(name.clone()).or_default();
            for tie in sharing::ties(service) {
                if let Parent::Container(container) = tie.parent
                    && let Some(owner) = self.container_owner(&container)
                {
                    dependencies.insert(owner.clone(), Condition::Started);
                }
            }
            // A declared condition replaces an implied one.
            for (other, options) in service.0["depends_on"].as_object().into_iter().flatten() {
                let condition = match options["condition"].as_str() {
                    Some("service_healthy") => Condition::Healthy,
                    Some("service_completed_successfully") => Condition::Completed,
                    _ => Condition::Started,
                };
                dependencies.insert(other.clone(), condition);
            }
        }
        all
    }

    /// The profiles of the active services.
    pub fn profiles(&self) -> Vec<String> {
        let named = self.without_jobs().flat_map(|(_, service)| service.0["profiles"].as_array());
        let named = named.flatten().filter_map(Value::as_str).map(str::to_owned);
        named.collect::<BTreeSet<String>>().into_iter().collect()
    }

    /// Finds the service of this stack that a container name belongs to.
    pub fn container_owner(&self, container: &str) -> Option<&'m String> {
        let (name, _) = self.services().find(|(name, service)| {
            is_name_of(container, &ServiceKey::new(self.project(), name), service.container_name())
        })?;
        Some(name)
    }

    /// Describes one service for the planner. Symbolic links in bind sources are left for the
    /// caller to resolve.
    pub fn desired(
        &self,
        name: &str,
        service: ServiceView<'_>,
        policy: Policy,
        oids_by_path: &BTreeMap<String, String>,
        top: &Path,
    ) -> DesiredService {
        let mounted = self.mounted(service, top);
        DesiredService {
            image: self.image(name, service),
            build: build::Section::of(service).is_some(),
            replicas: service.replicas(),
            definition: self.definition_hash(service),
            files: mounted
                .into_iter()
                .filter_map(|path| oids_by_path.get(&path).map(|oid| (path.clone(), oid.clone())))
                .into_map(),
            env: None,
            mounts: self.mounts(service),
            networks: service.network_keys().into_iter().map(Resource::Network).collect(),
            lifetime: self.lifetime(name, service),
            policy,
            container_name: service.container_name().map(str::to_owned),
            // Each run of a job joins the containers that are there at its time.
            ties: if service.is_job() { Vec::new() } else { sharing::ties(service) },
        }
    }

    /// The image reference of a service, or compose's own name for one that is built without any.
    pub fn image(&self, name: &str, service: ServiceView<'_>) -> String {
        let declared = service.image().map(str::to_owned);
        declared.unwrap_or_else(|| format!("{}-{name}", self.project()))
    }

    /// The references that compose needs to start a service, besides [`Model::image`]: the images
    /// of its `pre_start` hooks and of its mounts.
    pub fn helper_images(&self, name: &str, service: ServiceView<'_>) -> BTreeSet<String> {
        let of_hooks = service.pre_start().iter().filter_map(|hook| hook["image"].as_str());
        let mounted = self.mounted_images(service).into_iter();
        // A source that differs from its image names a service, whose image is built and not
        // pulled.
        let pulled = mounted.filter(|(source, image)| source == image).map(|(source, _)| source);
        let own = self.image(name, service);
        of_hooks.chain(pulled).filter(|image| *image != own).map(str::to_owned).collect()
    }

    /// The references of the images that a service mounts, by their sources. A source may name a
    /// service, and then means the image that is built for it.
    pub fn mounted_images<'s>(&self, service: ServiceView<'s>) -> BTreeMap<&'s str, String> {
        let mut images = BTreeMap::new();
        for mount in service.mounts() {
            if let Some(source) = mount.source().filter(|_| mount.kind() == MountKind::Image) {
                let built = self.service(source).filter(|it| build::Section::of(*it).is_some());
                images.insert(source, built.map_or(source.to_owned(), |it| self.image(source, it)));
            }
        }
        images
    }

    /// The definition of a service with everything it refers to, keys in order.
    pub fn definition(&self, service: ServiceView<'_>) -> Value {
        let mut own = service.0.as_object().cloned().unwrap_or_default();
        // Of the `x-` keys only renew's count: the ids of the mounted images, and the timing of a job.
        own.retain(|key, _| {
            !NOT_DEFINITION.contains(&key.as_str()) && !key.starts_with("x-")
                || [ServiceRecord::MOUNTED_IMAGES, ServiceRecord::JOB].contains(&key.as_str())
        });
        if let Some(deploy) = own.get_mut("deploy").and_then(Value::as_object_mut) {
            deploy.remove("replicas");
        }
        let mut whole = Map::from_iter([("service".to_owned(), Value::Object(own))]);
        for section in SECTIONS {
            let mut refers = Map::new();
            for name in referred(&service.0[section]) {
                if let Some(definition) = self.0[section].get(&name) {
                    refers.insert(name, definition.clone());
                }
            }
            if !refers.is_empty() {
                whole.insert(section.to_owned(), Value::Object(refers));
            }
        }
        Value::Object(whole)
    }

    /// SHA-256 of [`Model::definition`].
    pub fn definition_hash(&self, service: ServiceView<'_>) -> String {
        sha256(&self.definition(service).to_string())
    }

    /// Paths inside the repository that any service mounts, or takes a config or secret from.
    pub fn all_mounted(&self, top: &Path) -> BTreeSet<String> {
        self.services().flat_map(|(_, service)| self.mounted(service, top)).collect()
    }

    /// Paths inside the repository that one service mounts, or takes a config or secret from.
    pub fn mounted(&self, service: ServiceView<'_>, top: &Path) -> BTreeSet<String> {
        self.host_sources(service).iter().filter_map(|path| inside(path, top)).collect()
    }

    /// Tells a one-shot, which does a job and exits, from a service that keeps running. One with a health
    /// check or ports is taken to keep running, although a written `restart: "no"` lets it end.
    pub fn lifetime(&self, name: &str, service: ServiceView<'_>) -> Lifetime {
        let disabled = service.0["healthcheck"]["disable"] == json!(true);
        let has_check = service.0["healthcheck"].is_object() && !disabled;

        match self.stated_lifetime(name, service) {
            Some(Lifetime::Either) | None if !has_check && !service.has_ports() => {
                Lifetime::OneShot
            }
            stated => stated.unwrap_or(Lifetime::Lasting),
        }
    }

    /// The lifetime that the files state, by a restart policy or by another service that waits for
    /// the completion of this one.
    pub fn stated_lifetime(&self, name: &str, service: ServiceView<'_>) -> Option<Lifetime> {
        let policy = service.0["deploy"]["restart_policy"]["condition"].as_str();
        match policy.or_else(|| service.0["restart"].as_str()) {
            _ if service.is_job() => Some(Lifetime::Scheduled),
            _ if self.is_awaited(name) => Some(Lifetime::OneShot),
            Some("no" | "none") => Some(Lifetime::Either),
            Some("always" | "unless-stopped" | "any") => Some(Lifetime::Lasting),
            _ => None,
        }
    }

    /// Returns true if another service waits for the completion of this one.
    pub fn is_awaited(&self, name: &str) -> bool {
        self.services().any(|(_, other)| {
            other.0["depends_on"][name]["condition"] == "service_completed_successfully"
        })
    }

    /// The longest `stop_grace_period` of the named services. The compose specification sets the
    /// default of 10 s.
    pub fn longest_stop(&self, names: &[&str]) -> Duration {
        let named = self.services().filter(|(name, _)| names.contains(&name.as_str()));
        named.map(|(_, service)| service.stop_grace()).max().unwrap_or(STOP_GRACE)
    }
}

/// Lists the keys that differ between two definitions. Never shows their values.
pub fn difference(before: &Value, after: &Value) -> String {
    let mut keys = BTreeSet::new();
    differing(before, after, &mut Vec::new(), &mut keys);
    let shown = keys.iter().take(5).cloned().collect::<Vec<_>>().join(", ");
    match keys.len() {
        0..=5 => shown,
        n => format!("{shown} and {} more", n - 5),
    }
}

/// Lists the keys that differ between two versions of a network.
pub fn network_difference(before: NetworkView<'_>, after: NetworkView<'_>) -> String {
    difference(before.0, after.0)
}

/// Collects the dotted paths at which two values differ, down to a depth of three keys.
fn differing(before: &Value, after: &Value, path: &mut Vec<String>, keys: &mut BTreeSet<String>) {
    match (before, after) {
        _ if before == after => {}
        (Value::Object(old), Value::Object(new)) if path.len() < 3 => {
            let names: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
            for name in names {
                path.push(name.clone());
                let [a, b] = [old.get(name), new.get(name)].map(|v| v.unwrap_or(&Value::Null));
                differing(a, b, path, keys);
                path.pop();
            }
        }
        _ => {
            let shown = path.iter().skip_while(|part| *part == "service");
            keys.insert(shown.cloned().collect::<Vec<_>>().join("."));
        }
    }
}

/// The repository path of an absolute path, if it lies inside.
pub fn inside(path: &str, top: &Path) -> Option<String> {
    let plain = normal(Path::new(path));
    let inside = plain.strip_prefix(top).ok()?.to_str()?;
    (!inside.is_empty()).then(|| inside.to_owned())
}

#[cfg(test)]
mod tests;
