//! Lists and inspects containers, and makes the changes that compose does not. Only the container
//! of a job is removed with its anonymous volumes.

pub(super) mod archive;
pub(super) mod exec;
pub(super) mod helper;
pub(super) mod hooks;
pub(super) mod idle;
pub mod logs;
pub(super) mod outgoing;
pub(super) mod shown;
pub(super) mod stats;
pub(super) mod written;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::json;

use super::client::Engine;
use super::error::EngineError;
use super::types::{Container, ContainerId, HealthStatus, Inspected, State};
use super::wire;
use hooks::{HOOK, is_hook};
use outgoing::Outgoing;
use renew_base::problem::foreign::engine::{StatusText, as_healthy, as_starting};
use renew_base::sys::container::{self, HELPER};
use renew_base::sys::net::http::{Method, escape};
use renew_base::sys::net::ports::Port;

/// Set on every container of a compose project.
pub(super) const PROJECT: &str = "com.docker.compose.project";
/// `True` on containers of `compose run`.
pub(super) const ONE_OFF: &str = "com.docker.compose.oneoff";

/// All containers of the host, running or not.
pub struct HostContainers {
    /// Those of compose services, sorted by project.
    pub of_services: Vec<Container>,
    pub others: Vec<Container>,
}

impl Container {
    /// Returns false for a container of `compose run` or of a hook.
    pub fn is_of_a_service(&self) -> bool {
        is_of_a_service(&self.labels)
    }

    /// Returns false for a container of `compose run`, a marked hook, and the helper that updates renew.
    pub fn is_lasting(&self) -> bool {
        !is_one_off(&self.labels) && [HOOK, HELPER].iter().all(|it| !self.labels.contains_key(*it))
    }
}

impl Engine {
    /// All containers of a compose project, running or not, without those of `compose run` and of
    /// lifecycle hooks, and without those that renew has renamed for their successors.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn containers(&self, project: &str) -> Result<Vec<Container>, EngineError> {
        let mut containers = self.containers_with_outgoing(project)?;
        containers.retain(|container| Outgoing::of(container).is_none());
        Ok(containers)
    }

    /// Like [`Engine::containers`], with those that were renamed.
    pub fn containers_with_outgoing(&self, project: &str) -> Result<Vec<Container>, EngineError> {
        self.list(&format!("{PROJECT}={project}"), is_of_a_service)
    }

    /// The containers of a compose project that look like those of `pre_start` hooks.
    pub fn hooks(&self, project: &str) -> Result<Vec<Container>, EngineError> {
        self.list(&format!("{PROJECT}={project}"), is_hook)
    }

    /// The containers whose project directory is this `folder`.
    pub fn made_in(&self, folder: &Path) -> Result<Vec<Container>, EngineError> {
        let folder = PathBuf::from_iter(folder.components());
        self.list(&format!("{PROJECT}.working_dir={}", folder.display()), is_of_a_service)
    }

    /// The containers of all compose projects of the host in one request, sorted by project. Includes
    /// those that were renamed.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn all_compose_containers(&self) -> Result<Vec<Container>, EngineError> {
        self.list(PROJECT, is_of_a_service)
    }

    /// The same and all other containers of the host, still in one request.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn host_containers(&self) -> Result<HostContainers, EngineError> {
        let (mut of_services, mut others) = (Vec::new(), Vec::new());
        for listed in self.read::<Vec<wire::Listed>>("/containers/json?all=1")? {
            if listed.labels.contains_key(PROJECT) && is_of_a_service(&listed.labels) {
                of_services.push(Container::from(listed));
            } else {
                others.push(Container::from(listed));
            }
        }
        of_services.sort_by(|a, b| sort_key(a).cmp(&sort_key(b)));
        Ok(HostContainers { of_services: self.completed(of_services)?, others })
    }

    /// All containers of the host that [last](Container::is_lasting), running or not.
    pub fn lasting_containers(&self) -> Result<Vec<Container>, EngineError> {
        let listed: Vec<wire::Listed> = self.read("/containers/json?all=1")?;
        let lasting = listed.into_iter().map(Container::from).filter(Container::is_lasting);
        self.without_false_alarms(lasting.collect())
    }

    /// All containers of the host, of any kind, running or not.
    pub fn every_container(&self) -> Result<Vec<Container>, EngineError> {
        let listed: Vec<wire::Listed> = self.read("/containers/json?all=1")?;
        Ok(listed.into_iter().map(Container::from).collect())
    }

    /// The same, sorted by project, and with what a mere listing gets wrong put right.
    pub fn whole_host(&self) -> Result<Vec<Container>, EngineError> {
        let mut containers = self.every_container()?;
        containers.sort_by(|a, b| sort_key(a).cmp(&sort_key(b)));
        self.completed(containers)
    }

    /// The containers of any kind, running or not, that were made from one of these images, and perhaps others.
    pub fn made_from(&self, images: &BTreeSet<String>) -> Result<Vec<Container>, EngineError> {
        self.with_any("ancestor", images)
    }

    /// The containers of any kind, running or not, in one of these networks, and perhaps others.
    pub fn in_networks(&self, names: &BTreeSet<String>) -> Result<Vec<Container>, EngineError> {
        self.completed(self.with_any("network", names)?)
    }

    /// Those of these containers that still exist, and perhaps others.
    pub fn with_ids(&self, ids: &BTreeSet<String>) -> Result<Vec<Container>, EngineError> {
        self.completed(self.with_any("id", ids)?)
    }

    /// The containers of any kind, running or not, of a compose project.
    pub fn all_of(&self, project: &str) -> Result<Vec<Container>, EngineError> {
        self.list(&format!("{PROJECT}={project}"), |_| true)
    }

    /// All running containers of the host, of compose projects or not, with their ports.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn running_containers(&self) -> Result<Vec<Container>, EngineError> {
        let listed: Vec<wire::Listed> = self.read("/containers/json")?;
        self.completed(listed.into_iter().map(Container::from).collect())
    }

    /// The running containers that may publish one of these ports. On a host with many containers, that is
    /// much quicker than a list of all.
    pub fn publishing(&self, ports: &[Port]) -> Result<Vec<Container>, EngineError> {
        let names = ports.iter().map(|port| format!("{}/{}", port.number, port.protocol.name()));
        let mut found = Vec::new();
        for filters in
            [json!({ "publish": Vec::from_iter(names) }), json!({ "status": ["restarting"] })]
        {
            let path = format!("/containers/json?filters={}", escape(&filters.to_string()));
            match self.read::<Vec<wire::Listed>>(&path) {
                // Podman lacks the filter.
                Err(EngineError::Refused { .. }) => return self.running_containers(),
                listed => found.extend(listed?.into_iter().map(Container::from)),
            }
        }
        self.completed(found)
    }

    /// The running containers in the host's network.
    pub fn on_host_network(&self) -> Result<Vec<Container>, EngineError> {
        let filters = escape(&json!({ "network": ["host"] }).to_string());
        match self.read::<Vec<wire::Listed>>(&format!("/containers/json?filters={filters}")) {
            Err(EngineError::Refused { .. }) => self.running_containers(),
            listed => Ok(listed?.into_iter().map(Container::from).collect()),
        }
    }

    /// The containers of compose services that have a label of this name.
    pub fn labelled(&self, label: &str) -> Result<Vec<Container>, EngineError> {
        self.list(label, |labels| labels.contains_key(PROJECT) && is_of_a_service(labels))
    }

    /// The containers of any kind, running or not, that mount one of these volumes or paths of the host.
    /// Podman finds only the volumes, so the caller has to know the engine before it asks for a path.
    pub fn mounting(&self, sources: &BTreeSet<String>) -> Result<Vec<Container>, EngineError> {
        self.with_any("volume", sources)
    }

    /// The containers that pass a `filter` with one of these `values`, or all if the engine lacks it.
    fn with_any(
        &self,
        filter: &str,
        values: &BTreeSet<String>,
    ) -> Result<Vec<Container>, EngineError> {
        if values.is_empty() {
            return Ok(Vec::new());
        }
        let filters = escape(&json!({ filter: values }).to_string());
        match self.read::<Vec<wire::Listed>>(&format!("/containers/json?all=1&filters={filters}")) {
            Err(EngineError::Refused { .. }) => self.every_container(),
            listed => Ok(listed?.into_iter().map(Container::from).collect()),
        }
    }

    /// Gives a container the name of the image with which it was created. A list has only its id once that
    /// name has passed to another image.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn with_image_name(&self, mut container: Container) -> Result<Container, EngineError> {
        if container.image_ref.starts_with("sha256:")
            && let Some(seen) = self.inspect(&container.id)?
        {
            container.image_ref = seen.image_ref;
        }
        Ok(container)
    }

    /// Fills in the ports of restarting containers. A listing omits them, but they will be bound
    /// again in a moment and so are not free. Also corrects the health of a container that was frozen.
    fn completed(&self, mut listed: Vec<Container>) -> Result<Vec<Container>, EngineError> {
        for container in listed.iter_mut().filter(|container| container.state == State::Restarting)
        {
            container.ports =
                self.inspect(&container.id)?.map(|seen| seen.ports).unwrap_or_default();
        }
        self.without_false_alarms(listed)
    }

    /// Only an inspection tells a container whose check fails from one that was merely frozen.
    fn without_false_alarms(
        &self,
        mut listed: Vec<Container>,
    ) -> Result<Vec<Container>, EngineError> {
        for container in listed.iter_mut().filter(|it| StatusText::Unhealthy.is_in(&it.status)) {
            match self.inspect(&container.id)?.and_then(|seen| seen.health) {
                Some(HealthStatus::Healthy) => container.status = as_healthy(&container.status),
                Some(HealthStatus::Starting) => container.status = as_starting(&container.status),
                Some(HealthStatus::Unhealthy | HealthStatus::Unknown(_)) | None => {}
            }
        }
        Ok(listed)
    }

    fn list(
        &self,
        label: &str,
        is_wanted: fn(&BTreeMap<String, String>) -> bool,
    ) -> Result<Vec<Container>, EngineError> {
        let filters = json!({ "label": [label] }).to_string();
        let path = format!("/containers/json?all=1&filters={}", escape(&filters));
        let listed: Vec<wire::Listed> = self.read(&path)?;
        let mut containers: Vec<Container> =
            listed.into_iter().filter(|one| is_wanted(&one.labels)).map(Container::from).collect();
        containers.sort_by(|a, b| sort_key(a).cmp(&sort_key(b)));
        self.completed(containers)
    }

    /// Inspects a container by id or name. Returns `None` if it does not exist.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn inspect(&self, id: &ContainerId) -> Result<Option<Inspected>, EngineError> {
        let path = format!("/containers/{}/json", escape(id.as_str()));
        Ok(self.read_optional::<wire::Inspected>(&path)?.map(Inspected::from))
    }

    /// Has the engine describe the container that renew runs in, unless there is none or that is known.
    pub fn learn_own_container(&self) -> Result<(), EngineError> {
        container::learn(|id| {
            Ok(self
                .read_optional::<wire::Inspected>(&format!("/containers/{id}/json"))?
                .map(Into::into))
        })
    }

    /// Starts a container; one that runs is left as it is.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn start(&self, id: &ContainerId) -> Result<(), EngineError> {
        self.post(id, "start", Duration::ZERO)
    }

    /// Stops a container: its stop signal, then KILL after `grace`. One that is not running is left
    /// as it is.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn stop(&self, id: &ContainerId, grace: Duration) -> Result<(), EngineError> {
        self.post(id, &format!("stop?t={}", grace.as_secs()), grace)
    }

    /// Stops a container as [`Engine::stop`] does, and starts it. It rejoins shared namespaces by
    /// container id, and stays stopped if such a container is gone.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn restart(&self, id: &ContainerId, grace: Duration) -> Result<(), EngineError> {
        self.post(id, &format!("restart?t={}", grace.as_secs()), grace)
    }

    /// Like [`Engine::restart`] with the grace period that the container was created with. Waits for at
    /// most `patience`.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn restart_with_own_grace(
        &self,
        id: &ContainerId,
        patience: Duration,
    ) -> Result<(), EngineError> {
        self.post(id, "restart", patience)
    }

    /// Removes a container that is not running, but not its volumes.
    ///
    /// # Errors
    /// See [`EngineError`]; a running one is a conflict.
    pub fn remove(&self, id: &ContainerId) -> Result<(), EngineError> {
        self.delete(id, "v=false&force=false")
    }

    /// Removes a container that is not running with its anonymous volumes, as `compose run --rm` does.
    ///
    /// # Errors
    /// As [`Engine::remove`].
    pub fn remove_one_off(&self, id: &ContainerId) -> Result<(), EngineError> {
        self.delete(id, "v=true&force=false")
    }

    /// Kills a container if it runs and removes it, but not its volumes.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn remove_by_force(&self, id: &ContainerId) -> Result<(), EngineError> {
        self.delete(id, "v=false&force=true")
    }

    /// Gives a container the restart policy with this name and this limit of tries.
    pub fn set_restart_policy(
        &self,
        id: &ContainerId,
        name: &str,
        tries: u64,
    ) -> Result<(), EngineError> {
        let path = format!("/containers/{}/update", escape(id.as_str()));
        refuse_own(id, &path)?;
        let policy = json!({ "RestartPolicy": { "Name": name, "MaximumRetryCount": tries } });
        self.post_json(&path, &policy).map(drop)
    }

    /// Gives a container another name.
    ///
    /// # Errors
    /// See [`EngineError`]; a name in use is a conflict.
    pub fn rename(&self, id: &ContainerId, name: &str) -> Result<(), EngineError> {
        self.post(id, &format!("rename?name={}", escape(name)), Duration::ZERO)
    }

    /// Sends a signal, as in `HUP`, to the first process of a container.
    ///
    /// # Errors
    /// See [`EngineError`]; one that is not running is a conflict.
    pub fn kill(&self, id: &ContainerId, signal: &str) -> Result<(), EngineError> {
        self.post(id, &format!("kill?signal={}", escape(signal)), Duration::ZERO)
    }

    fn post(&self, id: &ContainerId, what: &str, extra: Duration) -> Result<(), EngineError> {
        let path = format!("/containers/{}/{what}", escape(id.as_str()));
        refuse_own(id, &path)?;
        self.change(Method::Post, &path, extra)
    }

    fn delete(&self, id: &ContainerId, query: &str) -> Result<(), EngineError> {
        let path = format!("/containers/{}?{query}", escape(id.as_str()));
        refuse_own(id, &path)?;
        self.change(Method::Delete, &path, Duration::ZERO)
    }
}

/// Whatever a run has planned, renew must not end in the middle of it.
fn refuse_own(id: &ContainerId, path: &str) -> Result<(), EngineError> {
    if container::id() != Some(id.as_str()) {
        return Ok(());
    }
    let message = "renew runs in this container, and never changes it".to_owned();
    Err(EngineError::Refused { path: path.to_owned(), status: 403, message })
}

fn sort_key(container: &Container) -> impl Ord {
    (&container.project, &container.compose_service, container.number, &container.name)
}

pub(super) fn is_of_a_service(labels: &BTreeMap<String, String>) -> bool {
    !is_one_off(labels) && !is_hook(labels)
}

impl Container {
    /// Returns true for a container of `compose run`.
    pub fn is_one_off(&self) -> bool {
        is_one_off(&self.labels)
    }
}

pub(super) fn is_one_off(labels: &BTreeMap<String, String>) -> bool {
    labels.get(ONE_OFF).is_some_and(|v| v.eq_ignore_ascii_case("true"))
}
