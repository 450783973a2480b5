//! Asks the engine what containers mount, where no record can tell: a service has never run, or a person
//! is working on it. Changes nothing.
//!
//! Somebody may have run `docker compose up` in the folder of such a service. Under the daemon each
//! service has a pass of its own, and each pass needs the answer for all of them. So the passes share
//! one list of the host's containers, and ask folder by folder only when an effect depends on it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, ContainerMount};

/// The services to ask about. An error of the engine is ignored, since it fails their runs.
pub(super) struct HandStarted<'a> {
    clients: &'a Clients<'a>,
    top: &'a Path,
    services_by_folder: BTreeMap<PathBuf, Vec<&'a str>>,
}

impl<'a> HandStarted<'a> {
    pub fn new(clients: &'a Clients<'a>, top: &'a Path) -> HandStarted<'a> {
        HandStarted { clients, top, services_by_folder: BTreeMap::new() }
    }

    /// Adds a service with the folders of its compose files.
    pub fn add(&mut self, service: &'a str, folders: &BTreeSet<String>) {
        for folder in folders {
            self.services_by_folder.entry(self.top.join(folder)).or_default().push(service);
        }
    }

    /// Each service with each mount of its containers, by the shared list if there is one.
    pub fn recent_mounts(&self) -> Vec<(&'a str, ContainerMount)> {
        if self.services_by_folder.is_empty() {
            return Vec::new();
        }
        let Some(poll) = self.clients.round.earlier_poll(self.clients.clock) else {
            return self.present_mounts();
        };
        let containers = self.clients.engine().and_then(|engine| poll.all_containers(engine));
        self.mounts_of(containers.unwrap_or_default())
    }

    /// The same by the engine's answers of this moment.
    pub fn present_mounts(&self) -> Vec<(&'a str, ContainerMount)> {
        let made_in = |folder: &PathBuf| self.clients.engine().ok()?.made_in(folder).ok();
        let containers = self.services_by_folder.keys().filter_map(made_in).flatten();
        self.mounts_of(&Vec::from_iter(containers))
    }

    fn mounts_of(&self, containers: &[Container]) -> Vec<(&'a str, ContainerMount)> {
        let mut mounts = Vec::new();
        for container in containers {
            let Some(folder) = &container.working_dir else { continue };
            for service in self.services_by_folder.get(Path::new(folder)).into_iter().flatten() {
                mounts.extend(container.mounts.iter().map(|mount| (*service, mount.clone())));
            }
        }
        mounts
    }
}
