//! Stacks by folder. An entry with `discover` is a pattern and a service without a name; with the
//! folders of a [`Catalogue`] it gives ordinary services, which follow the written ones.

mod all_hosts;
pub mod catalogue;
mod choice;
mod entry;
mod offline;
mod omissions;
mod reasons;
#[cfg(test)]
mod tests;
mod unclaimed;
mod working_tree;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::value::choice::OnRemoved;
use super::value::folder_pattern::stem;
use super::value::name::ServiceName;
use super::{Config, SELF_LEASE, Service};
use crate::config::default_files::compose_files_among;
use catalogue::StoredCatalogue;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::env;
use renew_base::sys::sha256::sha256;

pub use all_hosts::AllStacks;
pub use catalogue::Member;
pub use catalogue::{Catalogue, Departure, Extent, Moved, StackFolder, file_in};
pub use choice::{Choice, Evidence, Folder, InGit, NoEvidence, Rules};
pub use entry::Entry;
pub(super) use entry::{fill_in_names, read};
pub use offline::with_working_tree;
pub use omissions::Omission;
pub use unclaimed::unclaimed;
pub use working_tree::as_if_committed;

/// The entries of a configuration that find their stacks by folder.
#[derive(Debug, Clone, Default)]
pub struct Discovery {
    /// The entries, in the order of the file.
    pub entries: Vec<Entry>,
    /// A problem for each match that cannot have the name of its folder.
    pub clashes: Vec<Problem>,
    /// The files that the entries leave out.
    pub omissions: Vec<Omission>,
}

/// The services that the entries make of a catalogue.
#[derive(Debug, Default, PartialEq)]
pub struct Matches {
    /// The services by name.
    pub members: BTreeMap<String, Member>,
    clashes: Vec<Problem>,
}

impl Config {
    /// Returns true if an entry has `discover`.
    pub fn discovers(&self) -> bool {
        !self.discovery.entries.is_empty()
    }

    /// The position of the first entry for this host that selects a folder.
    pub fn entry_of(&self, folder: &str) -> Option<usize> {
        let host = env::hostname();
        let selecting = self
            .discovery
            .entries
            .iter()
            .enumerate()
            .filter(|(_, entry)| entry.selects(folder, &host));
        // The `*` of a pattern of folders fits the name of a file too.
        selecting
            .min_by_key(|(_, entry)| !entry.pattern.is_of_files())
            .map(|(position, _)| position)
    }

    /// Returns true if a pass has to choose the files of folders, discovered or written.
    pub fn has_folders(&self) -> bool {
        self.discovers() || self.here().any(Service::may_have_folders)
    }

    /// The folders in the `compose_files` of this host's written services.
    pub fn listed_folders(&self) -> BTreeSet<String> {
        self.here().flat_map(Service::folders).map(|it| it.to_string_lossy().into_owned()).collect()
    }

    /// The written services of this host that list a folder.
    pub fn listing<'a>(&'a self, path: &'a str) -> impl Iterator<Item = &'a Service> {
        self.here().filter(move |service| service.folders().any(|it| it == Path::new(path)))
    }

    /// The folder at a path, if a service lists it or its entry leaves the files to [`Folder::choose`].
    pub fn folder<'a>(&'a self, path: &'a str) -> Option<Folder<'a>> {
        let mut services = Vec::from_iter(self.listing(path));
        if services.is_empty() {
            let entry = &self.discovery.entries[self.entry_of(path)?];
            services.push((entry.files.is_empty() && !path.is_empty()).then_some(&entry.template)?);
        }
        let rules = match &self.repo.allowed_signers {
            _ if services.iter().any(|it| it.contained.is_some()) => Rules::Contained,
            Some(_) => Rules::Signed,
            None => Rules::Open,
        };
        Some(Folder { root: &self.repo.dir, path, rules })
    }

    /// Returns true if the files of a service come from [`Folder::choose`], which names the unused ones too.
    pub fn has_chosen_files(&self, service: &Service) -> bool {
        !service.chosen.is_empty()
            || service
                .discovered
                .iter()
                .any(|it| !it.is_file() && self.folder(&it.folder).is_some())
    }

    /// The compose project that its entry gives the stack in a folder.
    pub fn project_for(&self, folder: &str) -> Option<String> {
        if let Some(service) = self.listing(folder).next() {
            return service.compose_project_name.clone();
        }
        let entry = &self.discovery.entries[self.entry_of(folder)?];
        let name = ServiceName::parse(&name_of(folder)).ok()?;
        entry.service(name, Member::new(folder, &StackFolder::default())).compose_project_name
    }

    /// Hash of the settings that say for which folders files are chosen; empty if for none.
    pub fn selection_hash(&self) -> String {
        if !self.has_folders() {
            return String::new();
        }
        let mut parts = Vec::from_iter(self.discovery.entries.iter().map(Entry::selection));
        parts.extend(self.written_folders().iter().map(|it| it.display().to_string()));
        parts.extend(self.listed_folders());
        sha256(&parts.join("\n"))
    }

    /// The compose files of any other folder that `has` some names: those of its entry, else compose's own.
    pub fn files_of(&self, folder: &str, has: impl Fn(&str) -> bool) -> Vec<String> {
        match self
            .entry_of(folder)
            .map(|at| &self.discovery.entries[at].files)
            .filter(|it| !it.is_empty())
        {
            Some(names) => names.iter().filter(|name| has(name)).cloned().collect(),
            None => compose_files_among(has).into_iter().map(str::to_owned).collect(),
        }
    }

    /// Returns true if an entry takes the file at this path for a stack, provided that it looks like one.
    pub fn selects_file(&self, path: &str) -> bool {
        self.entry_of(path).is_some_and(|at| self.discovery.entries[at].pattern.is_of_files())
    }

    /// Describes the entries, if they decide which files a catalogue has; else it is empty.
    pub fn choice_of_files(&self) -> String {
        let entries = &self.discovery.entries;
        let is_usual = entries.iter().all(|it| it.files.is_empty() && !it.pattern.is_of_files());
        entries.iter().filter(|_| !is_usual).map(Entry::selection).collect()
    }

    /// The position of the entry of a service, if it was discovered.
    pub fn entry_of_service(&self, service: &Service) -> Option<usize> {
        self.entry_of(&service.discovered.as_ref()?.folder)
    }

    /// Returns the configuration with the services of the last pass; before the first, with those
    /// of the working tree.
    pub fn with_known_folders(self) -> Config {
        match self.has_folders() {
            true => self.with_folders(&self.known_folders()),
            false => self,
        }
    }

    /// Returns true if a pass has found other services since this value was made.
    pub fn is_outdated(&self) -> bool {
        self.has_folders() && !self.has_services_of(&self.known_folders())
    }

    fn known_folders(&self) -> Catalogue {
        let on_disk = || self.folders_on_disk(&as_if_committed);
        self.stored_folders().load().unwrap_or_else(on_disk)
    }

    /// The catalogue in the state directory.
    pub fn stored_folders(&self) -> StoredCatalogue<'_> {
        let Config { state_dir, path, repo, .. } = self;
        StoredCatalogue { state_dir, config_path: path, repo_dir: &repo.dir }
    }

    /// Returns true if the discovered services are those of `catalogue`.
    pub fn has_services_of(&self, catalogue: &Catalogue) -> bool {
        let Matches { members, clashes } = self.matches(catalogue);
        let own = self.services.iter().filter(|service| service.discovered.is_some());
        clashes == self.discovery.clashes
            && self.here().all(|service| service.chosen == catalogue.chosen_for(service.folders()))
            && own.clone().count() == members.len()
            && own.into_iter().all(|it| it.discovered.as_ref() == members.get(it.name.as_str()))
    }

    /// Returns a copy whose discovered services are those of `catalogue`. Those that leave come
    /// first, since others may need their ports.
    pub fn with_folders(&self, catalogue: &Catalogue) -> Config {
        let Matches { members, clashes } = self.matches(catalogue);
        let mut found = Vec::new();
        for (name, member) in members {
            let (Some(entry), Ok(name)) =
                (self.entry_of(&member.folder), ServiceName::parse(&name))
            else {
                continue;
            };
            let place = (member.departure.is_none(), entry, name.clone());
            found.push((place, self.discovery.entries[entry].service(name, member)));
        }
        found.sort_by(|(one, _), (other, _)| one.cmp(other));
        let mut config = self.clone();
        config.services.retain(|service| service.discovered.is_none());
        let here = [env::hostname()];
        for service in
            config.services.iter_mut().filter(|it| it.may_have_folders() && it.runs_on(&here))
        {
            service.choose(catalogue.chosen_for(service.folders()), &self.repo.dir);
        }
        config.services.extend(found.into_iter().map(|(_, service)| service));
        config.discovery.clashes = clashes;
        config.discovery.omissions = config.omissions(catalogue);
        config
    }

    /// The omissions of the `stored` catalogue, with the files that the host has got or lost since.
    pub fn present_omissions(&self, mut stored: Catalogue) -> Vec<Omission> {
        for (path, choice) in &mut stored.choices {
            if let Some(folder) = self.folder(path) {
                *choice = folder.choose(&choice.in_git, choice, &NoEvidence);
            }
        }
        self.omissions(&stored)
    }

    /// Lists the omissions of a catalogue that no entry acknowledges.
    fn omissions(&self, catalogue: &Catalogue) -> Vec<Omission> {
        let claimed = self.written_folders();
        let mut found = Vec::new();
        let project_for = |folder: &str| self.project_for(folder);
        for (path, warning) in omissions::warnings(&self.repo.dir, catalogue, &project_for) {
            if let Some(service) = self.listing(path).next() {
                if !self.acknowledges(Some(service), &warning.cause) {
                    found.push(Omission {
                        entry: None,
                        service: Some(service.name.to_string()),
                        warning,
                    });
                }
                continue;
            }
            let Some(entry) = self.entry_of(path) else { continue };
            let template = &self.discovery.entries[entry].template;
            if claimed.contains(Path::new(path))
                || self.acknowledges(Some(template), &warning.cause)
            {
                continue;
            }
            let mut services = self.services.iter();
            let service = services.find(|it| it.discovered.iter().any(|own| own.folder == *path));
            found.push(Omission {
                entry: Some(entry),
                service: service.map(|it| it.name.to_string()),
                warning,
            });
        }
        found
    }

    /// Names the folders that the entries select, and adds the members that are to be taken down.
    pub fn matches(&self, catalogue: &Catalogue) -> Matches {
        let claimed = self.written_folders();
        let entry_of = |folder: &str| {
            let entry = self.entry_of(folder).filter(|_| !claimed.contains(Path::new(folder)))?;
            self.discovery.entries.get(entry)
        };
        let mut folders: Vec<_> =
            catalogue.folders.iter().filter(|(folder, _)| entry_of(folder).is_some()).collect();
        // A `COMPOSE_FILE` may name nothing but the files of a written entry in another folder.
        folders.retain(|(folder, stack)| {
            !stack.files.iter().all(|name| claimed.contains(&*file_in(folder, name)))
        });
        // A name stays with the folder that had it.
        let is_member = |it| catalogue.members.get(&name_of(it)).is_some_and(|m| m.folder == it);
        folders.sort_by_cached_key(|(folder, _)| !is_member(folder.as_str()));
        let mut found = Matches::default();
        for (folder, stack) in folders {
            let name = name_of(folder);
            match self.obstacle(&name, found.members.get(&name)) {
                Some(why) => found.clashes.push(unnamed(folder, &why)),
                None => drop(found.members.insert(name, Member::new(folder, stack))),
            }
        }
        found.clashes.sort_by(|one, other| one.message.cmp(&other.message));
        let continued: BTreeSet<String> =
            found.members.values().filter_map(|it| Some(it.continues()?.folder.clone())).collect();
        let renamed: BTreeSet<String> = found
            .members
            .values()
            .flat_map(|it| &it.moved)
            .flat_map(Moved::folders)
            .cloned()
            .collect();
        for (name, member) in &catalogue.members {
            if member.departure.is_some()
                && entry_of(&member.folder).is_some_and(|it| {
                    it.on_removed == OnRemoved::Down || renamed.contains(&member.folder)
                })
                && !continued.contains(&member.folder)
                && self.obstacle(name, found.members.get(name)).is_none()
            {
                found.members.insert(name.clone(), member.clone());
            }
        }
        found
    }

    /// The folders whose stack a written entry has, for whichever host.
    pub fn written_folders(&self) -> BTreeSet<&Path> {
        let written = self.services.iter().filter(|service| service.discovered.is_none());
        let files = written.flat_map(|service| service.stacks.iter().flatten());
        files.flat_map(|file| file.ancestors().take(2)).collect()
    }

    /// Says why a match cannot have this name, which another `member` may have.
    fn obstacle(&self, name: &str, member: Option<&Member>) -> Option<String> {
        let mut written = self.services.iter().take_while(|service| service.discovered.is_none());
        if let Some(other) = member {
            Some(format!("the name {name} is that of the folder {}", other.folder))
        } else if name == SELF_LEASE || written.any(|service| service.name.as_str() == name) {
            Some(format!("the name {name} is taken in {}", self.path.display()))
        } else if name.is_empty() {
            Some("its name has no Latin letter or digit".to_owned())
        } else {
            ServiceName::parse(name).err().map(|error| error.message)
        }
    }
}

/// The name of a folder or file, with `-` for whatever the name of a service cannot have.
pub fn name_of(folder: &str) -> String {
    let name = folder.rsplit('/').map(stem).find(|name| !name.is_empty()).unwrap_or_default();
    let name = name.replace(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c), "-");
    name.trim_start_matches(['.', '_', '-']).to_owned()
}

fn unnamed(folder: &str, why: &str) -> Problem {
    Problem::setup(
        Cause::FolderName,
        format!("the stack in {} is not deployed: {why}", folder.escape_debug()),
        "rename the folder, add it to `exclude`, or write an entry with a name of its own for it",
    )
}
