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

use super::hand_started::HandStarted;
use super::target::{TargetChoice, config_path};
use super::writable::WritableMounts;
use crate::model::sharing::named_parents;
use crate::model::views::ServiceView;
use crate::model::{Model, inside};
use renew_base::maps::IntoMap;
use renew_base::sys::disk::fs::real;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::ContainerMount;
use renew_clients::git::worktree::written;
use renew_clients::git::{Git, Move};
use renew_core::config::{Config, Service};
use renew_core::decide::plan::ServiceKey;
use renew_core::state::containers::left_running;
use renew_core::state::repository::{formerly_tracked_files, written_files};
use renew_core::state::{Record, StateDir, known_services, pause};

/// Says which service owns which path and which compose service.
///
/// A *service* is an entry of renew.json, such as `shop`. A *compose service* is an entry of a
/// compose file, such as `web`, and its `ServiceKey` is its project and its name. Paths are
/// relative to the root of the working tree. The `Arc`s make copies for the runs cheap.
#[derive(Debug, Clone, Default)]
pub struct Ownership {
    /// For each service, the paths that compose reads or containers mount for it. A folder includes
    /// everything below it.
    used_paths: BTreeMap<String, BTreeSet<String>>,
    /// For each compose service, the services whose current release (the deployed version) has it,
    /// in the order of the configuration.
    release_owners: Arc<BTreeMap<ServiceKey, Vec<String>>>,
    /// For each compose service, the services that have begun to change it and have not yet
    /// verified that change.
    attempt_owners: Arc<BTreeMap<ServiceKey, Vec<String>>>,
    /// An orphan is a compose service that git no longer declares and that still has containers.
    orphan_owners: Arc<BTreeMap<ServiceKey, Vec<String>>>,
    /// For each service, the names of the containers whose namespaces or volumes it shares. With
    /// `network_mode: container:vpn`, the container `vpn` is such a *parent*.
    parents: Arc<BTreeMap<String, BTreeSet<String>>>,
    failed_files: Arc<BTreeMap<String, Vec<FailedFile>>>,
    /// This file always follows the branch, so that a push can fix a broken one.
    pub(super) config_file: Option<PathBuf>,
    /// A path that the containers of a removed service mount is checked out only if a configured
    /// service uses it too.
    removed_service_mounts: BTreeSet<String>,
    /// The paths that containers can write.
    writable: Arc<WritableMounts>,
    /// The paths of the host that each job mounts, by its name for people. No container shows them
    /// between its runs.
    job_mounts: Arc<BTreeMap<String, Vec<PathBuf>>>,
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

/// Lists the mounted paths whose new content may have made a change of a service fail.
///
/// If `web` failed with a new `nginx.conf` and was rolled back, the record has two versions of
/// `web`: the good one in the current release, and the failed one in *quarantine*, which keeps it
/// from being deployed again. The result has each path that both mount with different content.
pub fn failed_files(service: &str, record: &Record) -> Vec<FailedFile> {
    let mut files = Vec::new();
    for (key, good) in record.services() {
        let failure = record.last_quarantine(&key);
        // Blame the files only if this compose service failed itself, and was not just rolled back
        // with another (`is_culprit`), if no retry is planned (`until`), and if the failed version
        // was not deployed again after all (`holds`).
        let own_failure = failure.filter(|it| it.is_culprit() && it.until.is_none() && it.holds());
        let Some(failure) = own_failure else { continue };
        for (path, oid) in &failure.target.files {
            if good.files.get(path).is_some_and(|good| good != oid) {
                files.push(FailedFile {
                    service: service.to_owned(),
                    key: key.clone(),
                    path: path.clone(),
                    failed_commit: failure.commit.clone(),
                    good_commit: good.files_commit(&record.commit).to_owned(),
                });
            }
        }
    }
    files
}

impl Ownership {
    /// Builds the map from the records of the services.
    ///
    /// A service that never ran has no paths in its record. It is assumed to use the folders of its
    /// compose files, and whatever is mounted by the containers that compose has made there (see
    /// `hand_started`). Such mounts also count for a paused service, and for every service before an
    /// edit is reset. A service that is not meant for this host uses nothing, since no run would
    /// ever check out its paths.
    pub fn read(
        clients: &Clients<'_>,
        config: &Config,
        git: &Git<'_>,
        state: &StateDir,
        choice: &TargetChoice,
    ) -> Ownership {
        let mut all = Ownership { config_file: config_path(config, git), ..Ownership::default() };
        // Services that were removed from renew.json may still have containers, whose files must
        // not change. `left_running` lists those that an earlier pass has noted.
        all.removed_service_mounts
            .extend(left_running::load(state).into_values().flat_map(|left| left.mounted));
        // Find further removed services by comparing the configuration with the stored list of
        // service names. A service that goes on under a new name (its heir) is not among them.
        let former = known_services::former(
            state,
            &config.path,
            &config.identifying_files(),
            &config.heirs(),
        );
        // The second value collects, for each service, the paths that its current release mounts.
        let (mut writable, mut mounted_by_release) = (WritableMounts::default(), BTreeMap::new());
        for name in former.removed.iter().filter(|name| config.service(name).is_none()) {
            let record = state.record(name).unwrap_or_default();
            writable.add_recorded(name, &record, git.top());
            all.removed_service_mounts
                .extend(record.services().flat_map(|(_, past)| past.files.keys().cloned()));
        }
        // Now add the configured services that are meant for this host.
        let mut hand_started = HandStarted::new(clients, git.top());
        let paused = pause::services(state).ok();
        for service in config.here() {
            let name = service.name.as_str();
            let record = state.record(name).unwrap_or_default();
            if !record.quarantine.is_empty() {
                all.set_failed(name, failed_files(name, &record));
            }
            all.add_parents(name, &record);
            all.add_job_mounts(name, &record);
            // Count all that the current release mounts as used. After a rollback, that may include
            // files which the branch no longer has.
            let mounted = record.services().flat_map(|(_, past)| past.files.keys().cloned());
            let mounted = BTreeSet::from_iter(mounted);
            all.add(name, mounted.clone());
            mounted_by_release.insert(name, mounted);
            writable.add_recorded(name, &record, git.top());
            let Record { mut paths, projects, attempts, orphans, .. } = record;
            if paths.is_empty() {
                paths = folders(service, git.base());
                hand_started.add(name, &paths);
            } else if paused.as_ref().is_none_or(|all| all.iter().any(|it| it == name)) {
                hand_started.add(name, &folders(service, git.base()));
            }
            all.add(name, paths);
            // Enter the service as an owner of its compose services: those of its current release,
            // then its orphans, then those with an unverified change.
            for (project, past) in projects {
                for compose_service in past.services.into_keys() {
                    let key = ServiceKey::new(&project, &compose_service);
                    add_owner(&mut all.release_owners, key, name);
                }
            }
            for (project, past) in orphans {
                for compose_service in past.services.into_keys() {
                    let key = ServiceKey::new(&project, &compose_service);
                    add_owner(&mut all.orphan_owners, key, name);
                }
            }
            for (project, services) in attempts {
                for compose_service in services.into_keys() {
                    let key = ServiceKey::new(&project, &compose_service);
                    add_owner(&mut all.attempt_owners, key, name);
                }
            }
        }
        // A tracked file that a container has written, such as `acme.json`, is data, and must stay
        // protected after its mount is dropped. So count the files that earlier passes have found
        // written as writable, including those that git has removed since (`written_over`). If the
        // writer still mounts the file, the mode of that mount decides instead.
        let mut written = written_files::load(state);
        let formerly_tracked = formerly_tracked_files::load(state)
            .into_iter()
            .filter(|(_, it)| it.written_over.is_some());
        written.extend(formerly_tracked.map(|(path, file)| (path, file.services)));
        writable.add_former(written, |service, path| {
            mounted_by_release.get(service).is_some_and(|mounted| covers(mounted, path))
        });
        all.writable = Arc::new(writable);
        all.add_hand_started(hand_started, config, git, choice);
        all
    }

    fn add_job_mounts(&mut self, service: &str, record: &Record) {
        for (key, past) in record.jobs() {
            let sources = Model::new(&past.definition).mounted_paths(ServiceView::recorded(past));
            let name = format!("the job {} of {service}", key.service);
            Arc::make_mut(&mut self.job_mounts).insert(name, sources);
        }
    }

    /// The paths of the host that each job mounts, by its name for people.
    pub fn job_mounts(&self) -> &BTreeMap<String, Vec<PathBuf>> {
        &self.job_mounts
    }

    /// Adds the mounts of the containers that compose by hand may have made.
    fn add_hand_started<'a>(
        &mut self,
        mut hand_started: HandStarted<'a>,
        config: &'a Config,
        git: &Git<'_>,
        choice: &TargetChoice,
    ) {
        self.add_mounts(hand_started.recent_mounts(), git.top());
        let changes = choice.differences.iter().flat_map(|changes| changes.iter());
        let free = Vec::from_iter(changes.filter(|change| self.is_free(change)));
        // A hotfix may have written such a file, and its pause may be over already.
        let mut edited = free.iter().filter(|it| it.is_touched && written::is_possible(git, it));
        if edited.any(|change| !self.writable.contains(&change.path)) {
            for service in config.here() {
                hand_started.add(service.name.as_str(), &folders(service, git.base()));
            }
        }
        // A path that no service uses is checked out at once, so that takes a fresh look.
        if choice.differences.is_none() || !free.is_empty() {
            self.add_mounts(hand_started.present_mounts(), git.top());
        }
    }

    /// Notes that each service uses the source of its mount.
    fn add_mounts(&mut self, mounts: Vec<(&str, ContainerMount)>, top: &Path) {
        for (service, mount) in mounts {
            self.add(service, BTreeSet::from_iter(inside(&mount.source, top)));
            if mount.writable {
                Arc::make_mut(&mut self.writable).add(service, [real(mount.source.as_ref())], top);
            }
        }
    }

    /// Returns a copy for a run of `service` that checks out no file. It lacks the paths that other
    /// services use, including removed services, and has everything else.
    #[must_use]
    pub fn narrowed_to(&self, service: &str) -> Ownership {
        let used_paths = [(service.to_owned(), self.paths(service))].into_map();
        Ownership {
            used_paths,
            release_owners: Arc::clone(&self.release_owners),
            attempt_owners: Arc::clone(&self.attempt_owners),
            orphan_owners: Arc::clone(&self.orphan_owners),
            parents: Arc::clone(&self.parents),
            failed_files: Arc::clone(&self.failed_files),
            config_file: self.config_file.clone(),
            removed_service_mounts: BTreeSet::new(),
            writable: self.writable(),
            job_mounts: Arc::clone(&self.job_mounts),
        }
    }

    /// The paths that containers can write.
    pub fn writable(&self) -> Arc<WritableMounts> {
        Arc::clone(&self.writable)
    }

    /// Notes that a service can write at the sources of its writable mounts. Those that are not
    /// inside the working tree at `top` are ignored.
    pub fn add_writable(&mut self, service: &str, mount_sources: Vec<PathBuf>, top: &Path) {
        // Several runs share the list, so `make_mut` copies it. Call that only for a new entry,
        // which a service without changes never has.
        for source in mount_sources {
            let path = inside(&source.to_string_lossy(), top);
            if path.is_some_and(|path| !self.writable.writers(&path).contains(service)) {
                Arc::make_mut(&mut self.writable).add(service, [source], top);
            }
        }
    }

    /// Notes the parents of a service: the containers whose namespaces or volumes it shares.
    pub fn add_parents(&mut self, service: &str, record: &Record) {
        // Look at the current release, and at the versions that unverified changes are deploying.
        let begun = record.attempts.values().flat_map(BTreeMap::values).map(|it| &it.goal);
        for version in record.services().map(|(_, past)| past).chain(begun) {
            for parent in named_parents(ServiceView::recorded(version)) {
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

    /// Lists the files that were part of a failed change of any service other than this one.
    pub fn failed_for_others(&self, service: &str) -> Vec<FailedFile> {
        self.failed_files
            .values()
            .flatten()
            .filter(|file| file.service != service)
            .cloned()
            .collect()
    }

    /// Returns true if a service has failed with a change of this path.
    pub fn has_failed_with(&self, service: &str, path: &str) -> bool {
        let files = self.failed_files.get(service).into_iter().flatten();
        overlaps(&files.map(|file| file.path.clone()).collect(), path)
    }

    /// Replaces the failed files of a service, and returns the other services that this affects:
    /// those that use a file of the old or the new list. If the list is unchanged, that is none.
    pub fn set_failed(&mut self, service: &str, files: Vec<FailedFile>) -> BTreeSet<String> {
        let before =
            Arc::make_mut(&mut self.failed_files).insert(service.to_owned(), files.clone());
        let (before, mut affected) = (before.unwrap_or_default(), BTreeSet::new());
        for file in before.iter().chain(&files).filter(|_| before != files) {
            let users = self.used_paths.iter().filter(|(_, used)| overlaps(used, &file.path));
            affected.extend(users.map(|(name, _)| name.clone()).filter(|name| name != service));
        }
        affected
    }

    /// The services whose current release has a compose service, in the order of the configuration.
    pub fn recorded_owners(&self, compose_service: &ServiceKey) -> &[String] {
        self.release_owners.get(compose_service).map_or(&[], Vec::as_slice)
    }

    /// The services that own the containers of a compose service. These are the services whose
    /// current release has it. If there are none, they are those that are deploying it for the
    /// first time, or else those that had it before it became an orphan.
    pub fn container_owners(&self, compose_service: &ServiceKey) -> &[String] {
        let owners =
            self.release_owners.get(compose_service).or(self.attempt_owners.get(compose_service));
        owners.or(self.orphan_owners.get(compose_service)).map_or(&[], Vec::as_slice)
    }

    /// Adds the paths that a service uses, for example those of its stacks in the new commit.
    pub fn add(&mut self, service: &str, paths: BTreeSet<String>) {
        self.used_paths.entry(service.to_owned()).or_default().extend(paths);
    }

    /// Returns all paths that a service uses.
    pub fn paths(&self, service: &str) -> BTreeSet<String> {
        self.used_paths.get(service).cloned().unwrap_or_default()
    }

    /// Returns true if a service uses a path.
    pub fn uses(&self, service: &str, path: &str) -> bool {
        self.used_paths.get(service).is_some_and(|used| covers(used, path))
    }

    /// Returns true if a changed path may be checked out at once, without waiting for the run of a
    /// service. That holds for the configuration file, and for a path that no service uses, not
    /// even a removed one.
    pub fn is_free(&self, change: &Move) -> bool {
        let path = &change.path;
        self.config_file.as_deref() == Some(Path::new(path))
            || !self
                .used_paths
                .values()
                .chain([&self.removed_service_mounts])
                .any(|used| covers(used, path))
    }

    /// The other services that use a path.
    pub fn others(&self, service: &str, path: &str) -> Vec<&str> {
        let users =
            self.used_paths.iter().filter(|(name, used)| *name != service && covers(used, path));
        users.map(|(name, _)| name.as_str()).collect()
    }
}

/// Returns true if `path` is in `used` or lies below one of its entries. The empty entry stands for
/// the whole working tree.
pub fn covers(used: &BTreeSet<String>, path: &str) -> bool {
    used.contains("")
        || Path::new(path).ancestors().any(|part| used.contains(part.to_string_lossy().as_ref()))
}

/// Returns true if `changed_path` affects any path in `used`: it is one of them, lies below one, or
/// lies above one. The last case is for submodules, which git lists as one change: a change of
/// `lib` affects a service that mounts `lib/nginx.conf`.
pub fn overlaps(used: &BTreeSet<String>, changed_path: &str) -> bool {
    covers(used, changed_path) || used.iter().any(|path| Path::new(path).starts_with(changed_path))
}

fn add_owner(owners: &mut Arc<BTreeMap<ServiceKey, Vec<String>>>, key: ServiceKey, service: &str) {
    Arc::make_mut(owners).entry(key).or_default().push(service.to_owned());
}

/// The folders of a service's compose files.
fn folders(service: &Service, relative_repo_dir: &Path) -> BTreeSet<String> {
    let mut folders = BTreeSet::new();
    for file in service.stacks.iter().flatten() {
        let file = relative_repo_dir.join(file);
        folders.insert(file.parent().unwrap_or(Path::new("")).to_string_lossy().into_owned());
    }
    folders
}
