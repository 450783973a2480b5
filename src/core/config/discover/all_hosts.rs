//! Expands `discover` for all hosts at once, for a check on a machine that is none of them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::catalogue::{Catalogue, Member, StackFolder};
use super::choice::{Folder, Rules};
use super::entry::Entry;
use super::omissions::misnamed;
use super::working_tree::{as_if_committed, reached};
use super::{name_of, unnamed};
use crate::config::{Config, FILE_BYTES_MAX, HostGlob, Service, ServiceName};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::fs::read_bounded;

/// In place of `{host}`, this fits every name.
const ANY_HOST: &str = "*";

/// The stacks of a working tree.
#[derive(Default)]
pub struct AllStacks {
    /// Those of different hosts may have the same name.
    pub services: Vec<Service>,
    /// The files that may be meant as compose files, whether or not a service has them.
    pub candidates: BTreeSet<PathBuf>,
    /// A warning for each folder that a host would not deploy.
    pub left_out: Vec<Problem>,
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
            let Catalogue { folders, choices, .. } = catalogue(root, entry, paths);
            if !config.acknowledges(Some(&entry.template), &Cause::NoEffect) {
                let empty = choices.iter().filter_map(|(path, it)| misnamed(root, path, it));
                all.left_out.extend(empty);
            }
            for (path, stack) in folders {
                let Ok(name) = ServiceName::parse(&name_of(&path)) else {
                    all.note_name(config, &path, None);
                    all.candidates.extend(Member::new(&path, &stack).files());
                    continue;
                };
                let mut service = entry.service(name, Member::new(&path, &stack));
                if let Some(Ok(host)) = entry.pattern.host_in(&path).map(HostGlob::parse) {
                    service.hosts = vec![host];
                }
                if seen.insert((path.clone(), hosts.clone())) {
                    all.note_name(config, &path, Some(&service));
                    all.services.push(service);
                }
            }
        }
        all
    }

    /// Warns if a `folder` cannot have its name on the hosts of its `service`.
    fn note_name(&mut self, config: &Config, folder: &str, service: Option<&Service>) {
        let is_rival = |other: &&Service| {
            service.is_some_and(|own| {
                own.name == other.name
                    && (own.hosts == other.hosts || own.hosts.is_empty() || other.hosts.is_empty())
            })
        };
        let mut rivals = self.services.iter().filter(is_rival).flat_map(|it| &it.discovered);
        let rival = rivals.find(|member| member.folder != folder);
        let why = config.obstacle(&name_of(folder), rival);
        self.left_out.extend(why.map(|why| unnamed(folder, &why)));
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
