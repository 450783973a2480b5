//! Lookup of services by name and host, and of the root of the working tree.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::discover::name_of;
use super::value::warning;
use super::{Config, Lease, SELF_LEASE, Service};
use renew_base::maps::IntoMap;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::env;
use renew_base::text::suggest::nearest;

/// More names are not listed.
const NAMES_MAX: usize = 8;

impl Config {
    /// The path that stands for the state in names and hashes. It stays the same when the state
    /// leaves the working tree.
    pub fn state_name(&self) -> &std::path::Path {
        self.state_place.as_ref().map_or(&self.state_dir, |place| &place.link)
    }

    /// Returns true if the name of the host selects services or folders.
    pub fn depends_on_hostname(&self) -> bool {
        let entries = &self.discovery.entries;
        entries.iter().any(|it| it.pattern.to_string().contains("{host}"))
            || self
                .services
                .iter()
                .chain(entries.iter().map(|it| &it.template))
                .any(|it| !it.hosts.is_empty())
    }

    /// The service of this name.
    pub fn service(&self, name: &str) -> Option<&Service> {
        self.services.iter().find(|service| service.name.as_str() == name)
    }

    /// The services that are meant for this host.
    pub fn here(&self) -> impl Iterator<Item = &Service> {
        let host = [env::hostname()];
        self.services.iter().filter(move |service| service.runs_on(&host))
    }

    /// The lease of a service, or that of self-updates for [`SELF_LEASE`]: one slot at the server of
    /// the first service that has a lease.
    pub fn lease_of(&self, name: &str) -> Option<Lease> {
        if name != SELF_LEASE {
            return self.service(name)?.lease.clone();
        }
        let lease = self.here().find_map(|service| service.lease.clone())?;
        Some(Lease { group: SELF_LEASE.to_owned(), slots: 1, ..lease })
    }

    /// Lists name and compose files of the services of this host, relative to the working tree.
    pub fn files_here(&self) -> BTreeMap<String, BTreeSet<String>> {
        self.files_by_service(|_| None)
    }

    /// The same, with the files by which a service finds the state that it had under another name.
    pub fn identifying_files(&self) -> BTreeMap<String, BTreeSet<String>> {
        self.files_by_service(|it| Some(it.discovered.as_ref()?.continues()?.recorded_file()))
    }

    /// The services that continue the stack of another folder, each with the name of that one.
    pub fn heirs(&self) -> BTreeMap<String, String> {
        let heirs = self.services.iter().filter_map(|service| {
            let earlier = service.discovered.as_ref()?.continues()?;
            Some((service.name.to_string(), name_of(&earlier.folder)))
        });
        heirs.into_map()
    }

    fn files_by_service(
        &self,
        instead: fn(&Service) -> Option<PathBuf>,
    ) -> BTreeMap<String, BTreeSet<String>> {
        let (top, dir) = (tree_top(&self.repo.dir), self.repo.dir.canonicalize());
        let dir = dir.unwrap_or_else(|_| self.repo.dir.clone());
        let base = dir.strip_prefix(&top).map(Path::to_path_buf).unwrap_or_default();
        let mut services = BTreeMap::new();
        for service in self.here() {
            let instead = instead(service);
            let own = service.stacks.iter().flatten().filter(|_| instead.is_none());
            let files = own.chain(&instead);
            let files = files.map(|file| base.join(file).to_string_lossy().into_owned());
            services.insert(service.name.to_string(), files.collect());
        }
        services
    }

    /// The address of the page of a service, or else of the host, if there are pages with a login.
    pub fn page_of(&self, service: Option<&str>) -> Option<String> {
        Some(self.web.as_ref()?.url.page_of(service))
    }

    /// The service of this name, if it is meant for this host.
    ///
    /// # Errors
    /// Fails if there is no such service, or it is not for this host.
    pub fn service_here(&self, name: &str) -> Result<&Service, Problem> {
        self.here()
            .find(|service| service.name.as_str() == name)
            .ok_or_else(|| self.unknown(name).unwrap_or_else(|| not_for_this_host(name)))
    }

    /// Returns true if a warning is not to be shown. A warning about the host is silenced by any
    /// list.
    pub fn acknowledges(&self, about_service: Option<&Service>, cause: &Cause) -> bool {
        let has_it = |service: &Service| service.acknowledge.contains(cause);
        self.acknowledge.contains(cause)
            || about_service.is_some_and(has_it)
            || !warning::is_of_services(cause) && self.services.iter().any(has_it)
    }

    /// As [`Config::acknowledges`], for a warning that has its service and its cause as text.
    pub fn acknowledges_key(&self, service: Option<&str>, key: &str) -> bool {
        self.acknowledges(service.and_then(|name| self.service(name)), &Cause::from_key(key))
    }

    /// Returns the problem to report if no service has this name.
    pub fn unknown(&self, name: &str) -> Option<Problem> {
        if self.service(name).is_some() {
            return None;
        }
        let names: Vec<&str> = self.services.iter().map(|service| service.name.as_str()).collect();
        let message =
            format!("there is no service `{}` in {}", name.escape_debug(), self.path.display());
        let resolution = match nearest(name, names.iter().copied()) {
            Some(near) if self.discovers() => {
                format!("did you mean `{near}`? A pushed folder is known after the next run")
            }
            Some(near) => format!("did you mean `{near}`?"),
            None if self.discovers() => {
                "`renew status` lists them; a pushed folder is known after the next run".to_owned()
            }
            None if names.len() <= NAMES_MAX => format!("it has {}", names.join(", ")),
            None => "`renew validate` lists them".to_owned(),
        };
        Some(Problem::setup(Cause::Config, message, resolution))
    }
}

/// The problem of a service whose `hosts` exclude this host.
fn not_for_this_host(name: &str) -> Problem {
    let message = format!("{name} is not for this host ({})", env::hostname());
    Problem::setup(Cause::Config, message, "see its `hosts` in renew.json")
}

/// Returns the real path of the working tree; `repo.dir` may be a directory inside it.
pub fn tree_top(repo_dir: &Path) -> PathBuf {
    let dir = repo_dir.canonicalize().unwrap_or_else(|_| repo_dir.to_path_buf());
    let top = dir.ancestors().find(|dir| dir.join(".git").exists()).map(Path::to_path_buf);
    top.unwrap_or(dir)
}
