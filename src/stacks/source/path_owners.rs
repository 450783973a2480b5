//! Maps paths of the repository, and compose services, to the services that own them.
//!
//! If `shop` mounts `shop/nginx.conf`, that file may change only in the run of `shop`, together
//! with its containers. A path that no service uses follows the branch at once. A pass builds the
//! map from the records (the state files of the services), and each run adds the paths that its
//! stacks use in the new commit. The map also tells a run what it shares with other services:
//! containers, writable mounts, and files with which another service has failed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::target::config_path;
use super::writable::WritableMounts;
use crate::clients::Clients;
use crate::config::{Config, Service};
use crate::decide::plan::ServiceKey;
use crate::docker::engine::ContainerMount;
use crate::git::{Git, Move};
use crate::maps::IntoMap;
use crate::stacks::model::inside;
use crate::stacks::model::sharing::named_parents;
use crate::state::containers::left_running;
use crate::state::repository::{formerly_tracked_files, written_files};
use crate::state::{Record, StateDir, known_services};
use crate::sys::disk::fs::real;

/// The owners of paths and compose services.
#[derive(Debug, Clone, Default)]
pub struct Ownership {
    /// The used paths by service name. A folder includes everything below it.
    used: BTreeMap<String, BTreeSet<String>>,
    /// The services whose record has each compose service, in configuration order.
    recorded: Arc<BTreeMap<ServiceKey, Vec<String>>>,
    /// The services that have begun to deploy each compose service, and have not verified it.
    begun: Arc<BTreeMap<ServiceKey, Vec<String>>>,
    /// For each compose service that has left git and still has containers, the services that had
    /// it.
    left: Arc<BTreeMap<ServiceKey, Vec<String>>>,
    /// The names of the containers whose namespaces or volumes each service shares.
    parents: Arc<BTreeMap<String, BTreeSet<String>>>,
    /// The mounted files with which each service has failed.
    failed: Arc<BTreeMap<String, Vec<FailedFile>>>,
    /// The configuration file. It always follows the branch, so that a push can fix a broken one.
    config: Option<PathBuf>,
    /// The paths that are mounted by containers of services which have left the configuration.
    /// These paths move only if a present service uses them too.
    kept: BTreeSet<String>,
    /// The paths that containers can write.
    writable: Arc<WritableMounts>,
}

/// A mounted path whose new content was part of a failed change.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct FailedFile {
    /// The service that failed.
    pub service: String,
    /// Its compose service that mounts the path.
    pub key: ServiceKey,
    /// The path.
    pub path: String,
    /// A commit with the content that failed.
    pub failed_commit: String,
    /// A commit with the content that the service went back to.
    pub good_commit: String,
}

/// Lists the mounted paths that differ between the current release of a service and its quarantined
/// (failed) versions.
pub fn failed_files(service: &str, record: &Record) -> Vec<FailedFile> {
    let mut files = Vec::new();
    for (key, good) in record.services() {
        let entry = record.last_quarantine(&key);
        let own = entry.filter(|it| it.is_culprit() && it.until.is_none() && it.holds());
        let Some(entry) = own else { continue };
        for (path, oid) in &entry.target.files {
            if good.files.get(path).is_some_and(|good| good != oid) {
                files.push(FailedFile {
                    service: service.to_owned(),
                    key: key.clone(),
                    path: path.clone(),
                    failed_commit: entry.commit.clone(),
                    good_commit: good.files_commit(&record.commit).to_owned(),
                });
            }
        }
    }
    files
}

impl Ownership {
    /// Reads the owners from the records.
    ///
    /// A service that never ran is assumed to use the folders of its compose files, and what the containers
    /// from there mount. A service that is not meant for this host uses nothing, since no run would ever
    /// move its paths.
    pub fn read(
        clients: &Clients<'_>,
        config: &Config,
        git: &Git<'_>,
        state: &StateDir,
    ) -> Ownership {
        let mut all = Ownership { config: config_path(config, git), ..Ownership::default() };
        all.kept.extend(left_running::load(state).into_values().flat_map(|left| left.mounted));
        let former = known_services::former_with_heirs(
            state,
            &config.path,
            &config.identifying_files(),
            &config.heirs(),
        );
        let (mut writable, mut released) = (WritableMounts::default(), BTreeMap::new());
        for name in former.removed.iter().filter(|name| config.service(name).is_none()) {
            let record = state.record(name).unwrap_or_default();
            writable.add_recorded(name, &record, git.top());
            all.kept.extend(record.services().flat_map(|(_, past)| past.files.keys().cloned()));
        }
        for service in config.here() {
            let name = service.name.as_str();
            let record = state.record(name).unwrap_or_default();
            if !record.quarantine.is_empty() {
                all.set_failed(name, failed_files(name, &record));
            }
            all.add_parents(name, &record);
            // After a rollback, the release mounts files that git may have dropped.
            let mounted = record.services().flat_map(|(_, past)| past.files.keys().cloned());
            let mounted = BTreeSet::from_iter(mounted);
            all.add(name, mounted.clone());
            released.insert(name, mounted);
            writable.add_recorded(name, &record, git.top());
            let Record { mut paths, projects, attempts, left, .. } = record;
            if paths.is_empty() {
                paths = folders(service, git.base());
                let mounts = mounts_from(clients, &paths, git.top());
                paths.extend(mounts.iter().filter_map(|mount| inside(&mount.source, git.top())));
                let sources =
                    mounts.iter().filter(|it| it.writable).map(|it| real(it.source.as_ref()));
                writable.add(name, sources, git.top());
            }
            all.add(name, paths);
            for (project, past) in projects {
                for compose_service in past.services.into_keys() {
                    let key = ServiceKey::new(&project, &compose_service);
                    Arc::make_mut(&mut all.recorded).entry(key).or_default().push(name.to_owned());
                }
            }
            for (project, past) in left {
                for compose_service in past.services.into_keys() {
                    let key = ServiceKey::new(&project, &compose_service);
                    Arc::make_mut(&mut all.left).entry(key).or_default().push(name.to_owned());
                }
            }
            for (project, services) in attempts {
                for compose_service in services.into_keys() {
                    let key = ServiceKey::new(&project, &compose_service);
                    Arc::make_mut(&mut all.begun).entry(key).or_default().push(name.to_owned());
                }
            }
        }
        let mut written = written_files::load(state);
        let formerly_tracked = formerly_tracked_files::load(state)
            .into_iter()
            .filter(|(_, it)| it.written_over.is_some());
        written.extend(formerly_tracked.map(|(path, file)| (path, file.services)));
        writable.add_former(written, |service, path| {
            released.get(service).is_some_and(|mounted| covers(mounted, path))
        });
        Ownership { writable: Arc::new(writable), ..all }
    }

    /// Returns a copy without the paths of other services, for a run that moves nothing.
    #[must_use]
    pub fn narrowed_to(&self, service: &str) -> Ownership {
        let used = [(service.to_owned(), self.paths(service))].into_map();
        let (recorded, failed) = (Arc::clone(&self.recorded), Arc::clone(&self.failed));
        let (begun, config) = (Arc::clone(&self.begun), self.config.clone());
        let (parents, writable) = (Arc::clone(&self.parents), self.writable());
        Ownership {
            used,
            recorded,
            begun,
            left: Arc::clone(&self.left),
            parents,
            failed,
            config,
            kept: BTreeSet::new(),
            writable,
        }
    }

    /// The paths that containers can write.
    pub fn writable(&self) -> Arc<WritableMounts> {
        Arc::clone(&self.writable)
    }

    /// Adds the `sources` of a service's writable mounts, as [`WritableMounts::add`] does.
    pub fn add_writable(&mut self, service: &str, sources: Vec<PathBuf>, top: &Path) {
        // The runs of a round share the list. Copy it only for a new entry, which a service without
        // changes never has.
        for source in sources {
            let path = inside(&source.to_string_lossy(), top);
            if path.is_some_and(|path| !self.writable.writers(&path).contains(service)) {
                Arc::make_mut(&mut self.writable).add(service, [source], top);
            }
        }
    }

    /// Notes the containers whose namespaces or volumes the containers in a `record` share.
    pub fn add_parents(&mut self, service: &str, record: &Record) {
        let begun = record.attempts.values().flat_map(BTreeMap::values).map(|it| &it.goal);
        for version in record.services().map(|(_, past)| past).chain(begun) {
            for parent in named_parents(&version.definition["service"]) {
                Arc::make_mut(&mut self.parents)
                    .entry(service.to_owned())
                    .or_default()
                    .insert(parent);
            }
        }
    }

    /// The names of the containers whose namespaces or volumes a service shares.
    pub fn parents(&self, service: &str) -> BTreeSet<String> {
        self.parents.get(service).cloned().unwrap_or_default()
    }

    /// The services that share a namespace or the volumes of the container with this name.
    pub fn dependents(&self, container: &str) -> Vec<String> {
        let sharing = self.parents.iter().filter(|(_, parents)| parents.contains(container));
        sharing.map(|(service, _)| service.clone()).collect()
    }

    /// The files with which services other than this one have failed.
    pub fn failed_for_others(&self, service: &str) -> Vec<FailedFile> {
        self.failed.values().flatten().filter(|file| file.service != service).cloned().collect()
    }

    /// Returns true if a service has failed with a change of this path.
    pub fn has_failed_with(&self, service: &str, path: &str) -> bool {
        let files = self.failed.get(service).into_iter().flatten();
        overlaps(&files.map(|file| file.path.clone()).collect(), path)
    }

    /// Replaces the failed files of a service. If the list changes, returns the other services that
    /// use a file of the old or the new list.
    pub fn set_failed(&mut self, service: &str, files: Vec<FailedFile>) -> BTreeSet<String> {
        let before = Arc::make_mut(&mut self.failed).insert(service.to_owned(), files.clone());
        let (before, mut others) = (before.unwrap_or_default(), BTreeSet::new());
        for file in before.iter().chain(&files).filter(|_| before != files) {
            let users = self.used.iter().filter(|(_, used)| overlaps(used, &file.path));
            others.extend(users.map(|(name, _)| name.clone()).filter(|name| name != service));
        }
        others
    }

    /// The services whose record has a compose service, in the order of the configuration.
    pub fn recorded_owners(&self, compose_service: &ServiceKey) -> &[String] {
        self.recorded.get(compose_service).map_or(&[], Vec::as_slice)
    }

    /// The services that own the containers of a compose service: [`Ownership::recorded_owners`],
    /// or else the services that have started it for the first time and not yet verified it. An
    /// orphan belongs to the service that had it.
    pub(crate) fn container_owners(&self, compose_service: &ServiceKey) -> &[String] {
        let owners = self.recorded.get(compose_service).or(self.begun.get(compose_service));
        owners.or(self.left.get(compose_service)).map_or(&[], Vec::as_slice)
    }

    /// Adds the paths that a service uses at the target.
    pub fn add(&mut self, service: &str, paths: BTreeSet<String>) {
        self.used.entry(service.to_owned()).or_default().extend(paths);
    }

    /// Returns all paths that a service uses.
    pub fn paths(&self, service: &str) -> BTreeSet<String> {
        self.used.get(service).cloned().unwrap_or_default()
    }

    /// Returns true if a service uses a path.
    pub fn uses(&self, service: &str, path: &str) -> bool {
        self.used.get(service).is_some_and(|used| covers(used, path))
    }

    /// Returns true if a path follows the branch without waiting for a service.
    pub fn is_free(&self, change: &Move) -> bool {
        let path = &change.path;
        self.config.as_deref() == Some(Path::new(path))
            || !self.used.values().chain([&self.kept]).any(|used| covers(used, path))
    }

    /// The other services that use a path.
    pub fn others(&self, service: &str, path: &str) -> Vec<&str> {
        let users = self.used.iter().filter(|(name, used)| *name != service && covers(used, path));
        users.map(|(name, _)| name.as_str()).collect()
    }
}

/// Returns true if `path` is in `used` or lies below one of its entries.
pub fn covers(used: &BTreeSet<String>, path: &str) -> bool {
    used.contains("")
        || Path::new(path).ancestors().any(|part| used.contains(part.to_string_lossy().as_ref()))
}

/// Returns true if a changed path is covered by `used`, or contains one of its entries. The latter
/// is a submodule, which moves as a whole.
pub fn overlaps(used: &BTreeSet<String>, change: &str) -> bool {
    covers(used, change) || used.iter().any(|path| Path::new(path).starts_with(change))
}

fn folders(service: &Service, base: &Path) -> BTreeSet<String> {
    let mut folders = BTreeSet::new();
    for file in service.stacks.iter().flatten() {
        let file = base.join(file);
        folders.insert(file.parent().unwrap_or(Path::new("")).to_string_lossy().into_owned());
    }
    folders
}

/// The mounts of the containers which compose has made in some `folders` of the tree at `top`.
fn mounts_from(
    clients: &Clients<'_>,
    folders: &BTreeSet<String>,
    top: &Path,
) -> Vec<ContainerMount> {
    // An error of the engine can be ignored here, since it fails the runs anyway.
    let made_in = |folder| clients.engine().ok()?.made_in(&top.join(folder)).ok();
    folders.iter().filter_map(made_in).flatten().flat_map(|it| it.mounts).collect()
}
