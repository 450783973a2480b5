//! Brings the catalogue of stack folders up to the target: which folders came, moved or left.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::target::TargetChoice;
use crate::config::Config;
use crate::config::default_files::compose_files_among;
use crate::config::discover::{Catalogue, Departure, Extent, Member, Moved, StackFolder};
use crate::docker::engine::Container;
use crate::git::{self, EntryKind, Git, Listing};
use crate::problem::Problem;
use crate::reconcile::clients::Clients;
use crate::reconcile::model::data::{Data, written_by};
use crate::state::StateDir;
use crate::sys::fs::real;
use crate::sys::lock::Lock;
use crate::sys::path::normal;

/// The length of the name that the engine gives an anonymous volume.
const ANONYMOUS_NAME_CHARS: usize = 64;

/// The facts from which the folders of a target are found.
pub struct Folders<'a> {
    /// The clock and the engine.
    pub clients: &'a Clients<'a>,
    /// The configuration.
    pub config: &'a Config,
    /// The repository.
    pub git: &'a Git<'a>,
    /// The target, which has passed the deploy rules.
    pub choice: &'a TargetChoice,
}

impl Folders<'_> {
    /// Stores the catalogue of the target. Returns false if the configuration lacks its services.
    ///
    /// # Errors
    /// Fails if git cannot list the target.
    pub fn store(&self, lock: &Lock) -> Result<bool, Problem> {
        if !self.config.discovers() && self.choice.listing.is_none() {
            return Ok(true);
        }
        let stored = self.config.stored_folders().load();
        let new = self.after(stored.clone())?;
        if stored.as_ref() != Some(&new)
            && let Err(cause) = self.config.stored_folders().store(&new, lock)
        {
            log::warn!("cannot store the stack folders of the target: {cause}");
        }
        Ok(self.config.has_services_of(&new))
    }

    /// Returns the catalogue that a sync would store.
    ///
    /// # Errors
    /// Fails if git cannot list the target.
    pub fn preview(&self) -> Result<Catalogue, Problem> {
        match self.config.stored_folders().load() {
            None if !self.config.discovers() && self.choice.listing.is_none() => {
                Ok(Catalogue::default())
            }
            stored => self.after(stored),
        }
    }

    fn after(&self, stored: Option<Catalogue>) -> Result<Catalogue, Problem> {
        let Folders { config, git, choice, .. } = self;
        let tree = if config.discovers() { choice.target.tree.as_str() } else { "" };
        let is_current = stored.as_ref().is_some_and(|old| old.tree == tree);
        let old = stored.map(|old| Catalogue { members: config.matches(&old).members, ..old });
        let old = old.or_else(|| self.before_renew());
        let since = old.is_some().then(|| self.clients.clock.now());
        let mut catalogue = Catalogue { dir: config.repo.dir.clone(), ..old.unwrap_or_default() };
        let listed;
        let listing = match &choice.listing {
            Some(listing) => listing.as_ref(),
            None if is_current => return Ok(catalogue),
            None => {
                listed = git::tree::list(git, &choice.target.tree)?;
                &listed
            }
        };
        let before = std::mem::replace(&mut catalogue.folders, self.stack_folders(listing)?);
        for (folder, stack) in &mut catalogue.folders {
            match before.get(folder) {
                Some(known) => (stack.since, stack.moved) = (known.since, known.moved.clone()),
                None => stack.since = since,
            }
        }
        // What a submodule holds is unknown while it cannot be fetched.
        let is_unknown = |folder: &String| {
            let path = git.base().join(folder);
            path.ancestors().any(|above| kind_of(listing, above) == Some(EntryKind::Submodule))
        };
        catalogue.folders.extend(before.clone().into_iter().filter(|(it, _)| is_unknown(it)));
        self.note_moves(&mut catalogue, &before);
        self.note_departures(&mut catalogue, listing);
        tree.clone_into(&mut catalogue.tree);
        Ok(catalogue)
    }

    /// The folders of the commit that is checked out, if the first target is another.
    fn before_renew(&self) -> Option<Catalogue> {
        let head = &self.choice.position.head;
        if self.config.discovers() || *head == self.choice.target || git::blank::is_blank(head) {
            return None;
        }
        let listing = git::tree::list(self.git, &head.tree).ok()?;
        Some(Catalogue::of_folders(self.stack_folders(&listing).ok()?))
    }

    /// Lists the folders below `repo.dir` in which compose finds a stack.
    fn stack_folders(&self, listing: &Listing) -> Result<BTreeMap<String, StackFolder>, Problem> {
        let mut found = BTreeMap::new();
        for (folder, name) in listing.entries().filter_map(|entry| entry.path.rsplit_once('/')) {
            if compose_files_among(|default| default == name).is_empty() {
                continue;
            }
            let files = compose_files_among(|name| {
                let kind = kind_of(listing, &Path::new(folder).join(name));
                matches!(kind, Some(EntryKind::File | EntryKind::Program | EntryKind::Link))
            });
            if !files.is_empty() {
                found.insert(Path::new(folder).to_owned(), files);
            }
        }
        // A folder for each host is often made of links to shared stacks.
        let links = if self.config.discovers() { self.git.links(listing)? } else { Vec::new() };
        let mut linked = Vec::new();
        for (link, target) in &links {
            let target = normal(&Path::new(link).with_file_name(target));
            for (folder, files) in &found {
                let below = folder.strip_prefix(&target).ok();
                linked.extend(below.map(|below| (normal(&Path::new(link).join(below)), files)));
            }
        }
        let mut folders = BTreeMap::new();
        for (path, files) in found.iter().map(|(path, files)| (path.clone(), files)).chain(linked) {
            if let Some(folder) = self.below_dir(&path).filter(|folder| !folder.is_empty()) {
                let files = files.iter().map(|name| (*name).to_owned()).collect();
                folders.insert(folder, StackFolder { files, ..StackFolder::default() });
            }
        }
        Ok(folders)
    }

    fn below_dir(&self, path: &Path) -> Option<String> {
        Some(path.strip_prefix(self.git.base()).ok()?.to_str()?.to_owned())
    }

    /// Enters into each new folder the member whose compose file git sees moved there.
    fn note_moves(&self, catalogue: &mut Catalogue, before: &BTreeMap<String, StackFolder>) {
        let Catalogue { tree, folders, members, .. } = catalogue;
        let mut gone = members.clone();
        gone.retain(|_, it| it.departure.is_none() && !folders.contains_key(&it.folder));
        if gone.is_empty() || folders.keys().all(|folder| before.contains_key(folder)) {
            return;
        }
        let renamed = self.git.renamed(tree, &self.choice.target.tree);
        for (name, member) in gone {
            let Some(file) = member.files.first() else { continue };
            let to = renamed.get(&self.git.base().join(&member.folder).join(file));
            let to = to.and_then(|to| self.below_dir(to.parent()?));
            let new = to.filter(|to| !before.contains_key(to));
            if let Some(stack) = new.and_then(|new| folders.get_mut(&new)) {
                // Where that cannot be told, the data guard gets to judge.
                let had_data = self.has_data(&name).unwrap_or(true);
                stack.moved = Some(Moved { folder: member.folder, file: file.clone(), had_data });
            }
        }
    }

    /// Returns true if a service may have data that its folder or its project leads to.
    fn has_data(&self, name: &str) -> Result<bool, Problem> {
        let record = StateDir::at(&self.config.state_dir).record(name)?;
        let mut has_data = false;
        for project in record.projects.keys() {
            let containers = self.clients.engine()?.containers(project)?;
            has_data |= containers.is_empty() || containers.iter().any(writes_own_data);
        }
        Ok(has_data)
    }

    /// Marks the members whose compose file is gone, with the number that leave together.
    fn note_departures(&self, catalogue: &mut Catalogue, listing: &Listing) {
        let Catalogue { folders, members, .. } = catalogue;
        let (mut in_use, mut continued) = (BTreeSet::new(), BTreeSet::new());
        for member in self.config.matches(&Catalogue::of_folders(folders.clone())).members.values()
        {
            in_use.extend(self.config.entry_of(&member.folder));
            let name_stays = |moved: &&Moved| {
                Path::new(&moved.folder).file_name() == Path::new(&member.folder).file_name()
            };
            let earlier = member.continues().or(member.moved.as_ref().filter(name_stays));
            continued.extend(earlier.map(|moved| moved.folder.clone()));
        }
        let is_gone = |member: &Member| !folders.contains_key(&member.folder);
        let n_leaving =
            members.values().filter(|it| is_gone(it) && !continued.contains(&it.folder)).count();
        for member in members.values_mut() {
            let extent = match self.config.entry_of(&member.folder) {
                Some(entry) if !in_use.contains(&entry) => Extent::All,
                _ if n_leaving > Extent::FEW_MAX => Extent::Many,
                _ => Extent::Few,
            };
            // Consent for some of many is none for the rest.
            let extent = extent.max(member.departure.unwrap_or_default().extent);
            let path = self.git.base().join(&member.folder);
            let folder_remains = kind_of(listing, &path).is_some()
                || path.ancestors().any(|above| kind_of(listing, above) == Some(EntryKind::Link));
            member.departure = is_gone(member).then_some(Departure { extent, folder_remains });
        }
    }
}

/// Returns true if a container writes below the folder that it was made in, or to a volume that goes
/// with its project.
fn writes_own_data(container: &Container) -> bool {
    let folder = real(Path::new(container.working_dir.as_deref().unwrap_or("/")));
    written_by(container).iter().any(|data| match data {
        Data::Path(path) => path.starts_with(&folder),
        Data::Volume(name) => {
            name.starts_with(&format!("{}_", container.project))
                || name.len() == ANONYMOUS_NAME_CHARS
        }
    })
}

fn kind_of(listing: &Listing, path: &Path) -> Option<EntryKind> {
    Some(listing.entry(path.to_str()?)?.kind)
}
