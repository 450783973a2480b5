//! Expands `discover` for all hosts at once, for a check on a machine that is none of them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::catalogue::{Catalogue, Member, StackFolder};
use super::choice::{Folder, Rules};
use super::entry::Entry;
use super::name_of;
use super::working_tree::{as_if_committed, reached};
use crate::config::{Config, FILE_BYTES_MAX, HostGlob, Service, ServiceName};
use crate::sys::fs::read_bounded;

/// In place of `{host}`, this fits every name.
const ANY_HOST: &str = "*";

/// The stacks of a working tree.
#[derive(Default)]
pub(crate) struct AllStacks {
    /// Those of different hosts may have the same name.
    pub services: Vec<Service>,
    /// The files that may be meant as compose files, whether or not a service has them.
    pub candidates: BTreeSet<PathBuf>,
}

impl AllStacks {
    /// Those of a configuration as it is parsed.
    pub fn of(config: &Config) -> AllStacks {
        let mut all = AllStacks { services: config.services.clone(), ..AllStacks::default() };
        let (root, claimed) = (&config.repo.dir, config.written_folders());
        let mut seen = BTreeSet::new();
        for entry in &config.discovery.entries {
            let hosts = Vec::from_iter(entry.template.hosts.iter().map(HostGlob::as_str));
            let mut paths = reached(root, entry, ANY_HOST);
            paths.retain(|it| entry.pattern.selects(it, &entry.exclude, ANY_HOST));
            paths.retain(|it| !claimed.contains(Path::new(it)));
            if entry.pattern.is_of_files() {
                all.candidates.extend(paths.iter().map(PathBuf::from));
            }
            for (path, stack) in catalogue(root, entry, paths).folders {
                let Ok(name) = ServiceName::parse(&name_of(&path)) else {
                    all.candidates.extend(Member::new(&path, &stack).files());
                    continue;
                };
                let mut service = entry.service(name, Member::new(&path, &stack));
                if let Some(Ok(host)) = entry.pattern.host_in(&path).map(HostGlob::parse) {
                    service.hosts = vec![host];
                }
                if seen.insert((path, hosts.clone())) {
                    all.services.push(service);
                }
            }
        }
        all
    }
}

fn catalogue(root: &Path, entry: &Entry, paths: Vec<String>) -> Catalogue {
    let mut found = Catalogue::default();
    for path in paths {
        let place = root.join(&path);
        let files =
            Vec::from_iter(entry.files.iter().filter(|it| place.join(it).is_file()).cloned());
        if entry.pattern.is_of_files() && !place.is_dir() {
            found.enter_file(path, read_bounded(&place, FILE_BYTES_MAX).ok().as_deref());
        } else if entry.files.is_empty() {
            let choice = as_if_committed(Folder { root, path: &path, rules: Rules::Open });
            found.enter(path, choice);
        } else if !files.is_empty() {
            found.folders.insert(path, StackFolder { files, ..StackFolder::default() });
        }
    }
    found
}
