//! Updates the catalogue of stack folders for the target, the commit that a pass deploys.
//!
//! With `"discover": "apps/*"` in renew.json, each matching folder is a service, called a *member*
//! of the catalogue. A commit can thus add, rename and remove services. After
//! `git mv apps/wiki apps/docs`, a list of folders shows only that `wiki` left and `docs` came.
//! Acting on that would start `docs` on empty volumes and leave the data of `wiki` behind. So the
//! stored catalogue remembers the last target, and `Folders::after` compares the two:
//!
//! - It lists the stacks of the target, and copies the history of the folders that it knows.
//! - It keeps the folders that are only out of sight, in a submodule that cannot be fetched, so
//!   that the next steps do not take them for removed.
//! - It pairs vanished members with new folders (`note_moves`), by git's rename detection or else
//!   by the resemblance of their compose files.
//! - It marks the members that are gone (`note_departures`), with the signs of a mistake, such as
//!   many leaving at once. This comes last, because a renamed stack that goes on must not count
//!   towards those signs.
//!
//! This happens once in a pass, before the runs, and changes no container. Without `discover`, the
//! catalogue serves to point out newly pushed folders that no service has.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::choices::{Choices, ListedTree};
use super::evidence::EngineEvidence;
use super::outlines::{Outlines, file_at};
use super::target::TargetChoice;
use crate::model::storage::data::{Data, is_anonymous, written_by};
use renew_base::problem::{Problem, Trouble};
use renew_base::sys::disk::fs::real;
use renew_base::sys::disk::lock::Lock;
use renew_base::sys::disk::path::{is_yaml, normal};
use renew_clients::connections::Clients;
use renew_clients::docker::engine::Container;
use renew_clients::git::{self, EntryKind, Git, Listing};
use renew_core::config::discover::{
    Catalogue, Departure, Extent, Member, Moved, StackFolder, file_in, name_of,
};
use renew_core::config::{Config, default_files};
use renew_core::state::{Record, StateDir};

/// Whether git could tell which folders were renamed.
#[derive(Clone, Copy, PartialEq)]
enum Moves {
    Known,
    Unknown,
}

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
    /// Computes and stores the catalogue of the target. Returns it only if its discovered services
    /// differ from those of the loaded configuration, which is then out of date.
    ///
    /// # Errors
    /// Fails if git cannot list the target.
    pub fn store(&self, lock: &Lock) -> Result<Option<Catalogue>, Problem> {
        // The target has no `listing` (of its paths) if an earlier pass has already seen it, or if
        // the pass falls back to it. Without folders, there is then nothing to update.
        if !self.config.has_folders() && self.choice.listing.is_none() {
            return Ok(None);
        }
        let stored = self.config.stored_folders().load();
        let new = self.after(stored.clone())?;
        if stored.as_ref() != Some(&new)
            && let Err(cause) = self.config.stored_folders().store(&new, lock)
        {
            log::warn!("cannot store the stack folders of the target: {cause}");
        }
        Ok(Some(new).filter(|new| !self.config.has_services_of(new)))
    }

    /// Returns the catalogue that a sync would store.
    ///
    /// # Errors
    /// Fails if git cannot list the target.
    pub fn preview(&self) -> Result<Catalogue, Problem> {
        match self.config.stored_folders().load() {
            None if !self.config.has_folders() && self.choice.listing.is_none() => {
                Ok(Catalogue::default())
            }
            stored => self.after(stored),
        }
    }

    /// Computes the catalogue of the target from the `stored` catalogue of an earlier pass.
    fn after(&self, stored: Option<Catalogue>) -> Result<Catalogue, Problem> {
        let Folders { config, git, choice, .. } = self;
        // Without folders no tree id is stored, so that most commits leave the catalogue as it
        // is.
        let tree = if config.has_folders() { choice.target.tree.as_str() } else { "" };
        // These two values sum up the settings of renew.json that the catalogue depends on.
        let choice_of_files = config.choice_of_files();
        let selection = config.selection_hash();
        let is_current = stored.as_ref().is_some_and(|old| {
            old.tree == tree && old.choice_of_files == choice_of_files && old.selection == selection
        });
        // Bring the old members up to date: they are the services that the present configuration
        // makes of the old folders.
        let old = stored.map(|old| Catalogue { members: config.matches(&old).members, ..old });
        let old = old.or_else(|| self.before_renew());
        // Without an earlier catalogue, no folder counts as new.
        let new_folders_since = old.is_some().then(|| self.clients.clock.now());
        let old = old.unwrap_or_default();
        let evidence = &EngineEvidence::new(self.clients, config);
        let differences = choice.differences.as_deref().map(Vec::as_slice);
        let choices = Choices { config, git, differences, evidence, old: &old };
        // List the paths of the target, unless that is done already, or neither the tree, the
        // settings nor the host's files have changed. `evidence.check` fails if the engine has
        // failed to answer a question on which a choice of compose files depends.
        let listed;
        let listing = match &choice.listing {
            Some(listing) => listing.as_ref(),
            None if is_current && choices.are_current() => return evidence.check().map(|()| old),
            None => {
                listed = git::objects::tree::list(git, &choice.target.tree)?;
                &listed
            }
        };
        let before = &old.folders;
        // `tree` stays the old one until the end, because `note_moves` compares it with the target.
        let mut catalogue = Catalogue {
            dir: config.repo.dir.clone(),
            tree: old.tree.clone(),
            choice_of_files,
            selection,
            members: old.members.clone(),
            ..self.stacks_of_target(listing, &choices)?
        };
        let present: BTreeSet<String> = catalogue.folders.keys().cloned().collect();
        // A known folder keeps its date and the note of where it was renamed from.
        for (folder, stack) in &mut catalogue.folders {
            match before.get(folder) {
                Some(known) => (stack.since, stack.moved) = (known.since, known.moved.clone()),
                None => stack.since = new_folders_since,
            }
            // If the former folder holds a stack again, that is another stack: forget the rename.
            stack.moved.take_if(|moved| present.contains(&moved.folder));
        }
        // The content of a submodule is unknown while it cannot be fetched, and a link may lead
        // into it. A folder in such a place keeps its entry, or its stack would count as removed.
        let is_unknown = |folder: &String| {
            let is_below = |kind| is_below(listing, &git.base().join(folder), kind);
            !present.contains(folder)
                && (is_below(EntryKind::Submodule)
                    || !listing.is_whole() && is_below(EntryKind::Link))
        };
        catalogue.folders.extend(before.clone().into_iter().filter(|(it, _)| is_unknown(it)));
        catalogue.choices.extend(old.choices.clone().into_iter().filter(|(it, _)| is_unknown(it)));
        // A failure to find renames does not end the pass. It makes the removals doubtful instead.
        let moves = match self.note_moves(&mut catalogue, before, listing) {
            Err(problem) if problem.trouble != Trouble::Interrupted => Moves::Unknown,
            moves => moves?,
        };
        choices.follow_moves(&mut catalogue);
        evidence.check()?;
        self.note_departures(&mut catalogue, listing, moves);
        // Folders of services that are written out in renew.json never count as new.
        catalogue.note_claims(config);
        tree.clone_into(&mut catalogue.tree);
        Ok(catalogue)
    }

    /// Finds the stacks of the target, without their dates, renames and departures.
    fn stacks_of_target(
        &self,
        listing: &Listing,
        choices: &Choices<'_>,
    ) -> Result<Catalogue, Problem> {
        let links =
            if self.config.has_folders() { self.git.links(listing)? } else { BTreeMap::new() };
        let target = ListedTree { id: &self.choice.target.tree, listing, links };
        // Find stacks by the names of their files. With `discover`, then apply overrides and
        // `COMPOSE_FILE`, and add the stacks that are single files.
        let mut found = Catalogue::of_folders(self.stack_folders(&target));
        if self.config.has_folders() {
            for (folder, choice) in choices.of(&target)? {
                match self.config.listing(&folder).count() {
                    0 => found.enter(folder, choice),
                    _ => drop(found.choices.insert(folder, choice)),
                }
            }
            self.add_stack_files(&target, &choices.old.folders, &mut found)?;
        }
        Ok(found)
    }

    /// Stands in for a missing catalogue with the folders of the checked-out commit, so that those
    /// which the first target adds count as new. Applies only without `discover`, and if that
    /// commit is not the target.
    fn before_renew(&self) -> Option<Catalogue> {
        let head = &self.choice.position.head;
        if self.config.discovers()
            || *head == self.choice.target
            || git::push::blank::is_blank(head)
        {
            return None;
        }
        let listing = git::objects::tree::list(self.git, &head.tree).ok()?;
        let tree = ListedTree { id: &head.tree, listing: &listing, links: BTreeMap::new() };
        Some(Catalogue::of_folders(self.stack_folders(&tree)))
    }

    /// Lists the folders below `repo.dir` that are stacks by the names of their files.
    fn stack_folders(&self, tree: &ListedTree<'_>) -> BTreeMap<String, StackFolder> {
        let listing = tree.listing;
        let listed =
            self.config.discovery.entries.iter().flat_map(|entry| &entry.files).map(String::as_str);
        let mut names: BTreeSet<&str> = default_files::names().collect();
        names.extend(listed);
        let files = listing.entries().filter_map(|entry| entry.path.rsplit_once('/'));
        let found: BTreeSet<&Path> = files
            .filter(|(_, name)| names.contains(name))
            .map(|(folder, _)| Path::new(folder))
            .collect();
        let mut folders = BTreeMap::new();
        // The path may lead through a symbolic link.
        for (path, real_folder) in tree.ways_to(&found) {
            let Some(folder) = self.below_dir(&path).filter(|folder| !folder.is_empty()) else {
                continue;
            };
            let kind = |name: &str| kind_of(listing, &real_folder.join(name));
            let files = self.config.files_of(&folder, |name| {
                kind(name).is_some_and(|it| !matches!(it, EntryKind::Folder | EntryKind::Submodule))
            });
            // Skip a stack only if a sparse checkout leaves out all of its files. One that is there
            // in part is found here, and refused later.
            if files.iter().any(|name| kind(name) != Some(EntryKind::LeftOut)) {
                folders.insert(folder, StackFolder { files, ..StackFolder::default() });
            }
        }
        folders
    }

    /// Adds the single files that a `discover` pattern of files selects. A file that was a stack
    /// `before` stays a stack whatever it contains, so that a typing error takes nothing down.
    fn add_stack_files(
        &self,
        ListedTree { listing, links, .. }: &ListedTree<'_>,
        before: &BTreeMap<String, StackFolder>,
        found: &mut Catalogue,
    ) -> Result<(), Problem> {
        if self.config.discovery.entries.iter().all(|entry| !entry.pattern.is_of_files()) {
            return Ok(());
        }
        for path in
            listing.entries().map(|entry| Path::new(entry.path)).filter(|path| is_yaml(path))
        {
            let Some(file) = self.below_dir(path).filter(|file| self.config.selects_file(file))
            else {
                continue;
            };
            // A new file is judged by its content. One that cannot be read is noted as skipped,
            // unless it is a folder or a sparse checkout leaves it out.
            if before.contains_key(&file) {
                found.folders.insert(file, StackFolder::of_file());
            } else if let Some(entry) = file_at(path, listing, links) {
                found.enter_file(file, Some(&self.git.content(entry)?));
            } else if !matches!(
                kind_of(listing, path),
                Some(EntryKind::Folder | EntryKind::LeftOut)
            ) {
                found.enter_file(file, None);
            }
        }
        Ok(())
    }

    /// Converts a path of the repository to one relative to `repo.dir`; `None` if it lies outside.
    fn below_dir(&self, path: &Path) -> Option<String> {
        Some(path.strip_prefix(self.git.base()).ok()?.to_str()?.to_owned())
    }

    /// Notes in each new folder which vanished member was renamed to it.
    ///
    /// Git's rename detection for the compose file decides first. Git misses a file that is moved
    /// and rewritten at once, so a member with data that is still unexplained goes to the new
    /// folder that resembles it most.
    fn note_moves(
        &self,
        catalogue: &mut Catalogue,
        before: &BTreeMap<String, StackFolder>,
        listing: &Listing,
    ) -> Result<Moves, Problem> {
        let Catalogue { tree, folders, members, .. } = catalogue;
        // The candidates are the members that vanish with this very target, and the new folders.
        let mut gone = members.clone();
        gone.retain(|_, it| it.departure.is_none() && !folders.contains_key(&it.folder));
        let mut new = folders.clone();
        new.retain(|folder, _| !before.contains_key(folder));
        if gone.is_empty() || new.is_empty() {
            return Ok(Moves::Known);
        }
        let (renamed, moves) = match self.git.renamed(tree, &self.choice.target.tree) {
            Ok(renamed) => (renamed, Moves::Known),
            Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
            // The earlier tree may be gone for good, as after a new clone.
            Err(_) => (BTreeMap::new(), Moves::Unknown),
        };
        let mut unexplained = Vec::new();
        for (name, member) in gone {
            let record = StateDir::at(&self.config.state_dir).record(&name).ok();
            let Some(moved) = self.origin(&member, record.as_ref()) else { continue };
            let from = self.git.base().join(file_in(&moved.folder, &moved.file));
            // If the folder is a symbolic link, git sees only the link move. So look for a rename
            // of the file or of any path above it.
            let to = from
                .ancestors()
                .find_map(|above| Some(renamed.get(above)?.join(from.strip_prefix(above).ok()?)));
            // Go up from the file's new path to the new stack, but no further than the file lay
            // below its old folder.
            let to = to.and_then(|to| {
                normal(&to)
                    .ancestors()
                    .take(Path::new(&moved.file).iter().count().max(1) + 1)
                    .filter_map(|it| self.below_dir(it))
                    .find(|it| new.contains_key(it))
            });
            // Each new folder can continue only one member, so it is taken off the list.
            match to.filter(|to| new.remove(to).is_some()).and_then(|to| folders.get_mut(&to)) {
                Some(stack) => stack.moved = Some(moved),
                None if moved.had_data => unexplained.extend(record.map(|record| (record, moved))),
                None => {}
            }
        }
        // Compare the unexplained members with the remaining new folders that `discover` selects.
        // If there is no such member, no file needs to be read.
        new.retain(|folder, _| !unexplained.is_empty() && self.config.entry_of(folder).is_some());
        let mut outlines = Outlines::read(self.git, listing, &new)?;
        for (record, moved) in unexplained {
            if let Some(stack) =
                outlines.take_most_like(&record).and_then(|it| folders.get_mut(&it))
            {
                stack.moved = Some(moved);
            }
        }
        Ok(moves)
    }

    /// Describes a vanished member as the earlier place of a renamed stack. If `had_data` is set in
    /// the result, the new service takes over that state.
    fn origin(&self, member: &Member, record: Option<&Record>) -> Option<Moved> {
        // After two renames without a run in between, the record still names the first place.
        let earlier = member.continues().map(Moved::recorded_file);
        let recorded_as = earlier.filter(|file| {
            record
                .is_some_and(|it| it.paths.contains(&*self.git.base().join(file).to_string_lossy()))
        });
        // An operator's order to stay on a release (`hold`) must survive the rename, as must a
        // failed change that was rolled back and is still pending. Both count like data.
        let holds_back =
            |it: &Record| it.hold.is_some() || it.went_back && !it.pending.changes.is_empty();
        // If the record or the engine cannot tell, assume data. The data guard, which refuses a
        // change that would leave data behind, then judges the rename.
        let had_data = record.is_none_or(|it| holds_back(it) || self.has_data(it).unwrap_or(true));
        let folder = member.folder.clone();
        // Track a compose file inside the folder: a shared `../` file does not move with it.
        let own = member.files.iter().find(|name| !name.starts_with("../"));
        let file = own.or(member.files.first())?.clone();
        // The folders that the stack had before still earlier renames.
        let before = member.moved.iter().flat_map(Moved::folders).cloned().collect();
        Some(Moved { folder, file, had_data, recorded_as, before })
    }

    /// Returns true if a service may have data whose location depends on its folder or its project
    /// name. A project without containers may have some.
    fn has_data(&self, record: &Record) -> Result<bool, Problem> {
        let mut has_data = false;
        for project in record.projects.keys() {
            let containers = self.clients.engine()?.containers(project)?;
            has_data |= containers.is_empty() || containers.iter().any(writes_own_data);
        }
        Ok(has_data)
    }

    /// Marks the members whose compose file is gone, with the facts that make a removal doubtful:
    /// how many leave together, and whether the stack may only be renamed or misnamed. A doubtful
    /// removal waits for `renew accept`.
    fn note_departures(&self, catalogue: &mut Catalogue, listing: &Listing, moves: Moves) {
        let Catalogue { folders, members, .. } = catalogue;
        let (mut entries_in_use, mut continued) = (BTreeSet::new(), BTreeSet::new());
        // The services that the folders of the target make.
        let matched = self.config.matches(&Catalogue::of_folders(folders.clone())).members;
        // The old folders of stacks whose new folder is selected but gets no service, as after a
        // clash of names. Nothing would replace their containers.
        let stranded: BTreeSet<&String> = (folders.iter())
            .filter(|(folder, _)| {
                self.config.entry_of(folder).is_some()
                    && matched.get(&name_of(folder)).is_none_or(|it| it.folder != **folder)
            })
            .filter_map(|(_, stack)| Some(&stack.moved.as_ref()?.folder))
            .collect();
        // Collect the `discover` entries that still make a service, and the old folders of the
        // stacks that go on under a new name.
        for member in matched.values() {
            entries_in_use.extend(self.config.entry_of(&member.folder));
            continued.extend(member.moved.iter().map(|moved| moved.folder.clone()));
        }
        let is_gone = |member: &Member| !folders.contains_key(&member.folder);
        let n_leaving =
            members.values().filter(|it| is_gone(it) && !continued.contains(&it.folder)).count();
        for member in members.values_mut() {
            // `All` means that the member's `discover` entry makes no service any more. A renamed
            // stack is no sign of a mistake.
            let extent = match self.config.entry_of(&member.folder) {
                _ if continued.contains(&member.folder) => Extent::Few,
                Some(entry) if !entries_in_use.contains(&entry) => Extent::All,
                _ if n_leaving > Extent::FEW_MAX => Extent::Many,
                _ => Extent::Few,
            };
            // The extent never shrinks. If five stacks leave and the operator accepts two removals,
            // the other three still need consent.
            let earlier = member.departure.unwrap_or_default();
            let extent = extent.max(earlier.extent);
            let path = self.git.base().join(&member.folder);
            // If the folder is still there, or may be behind a link, its file may only be misnamed.
            let folder_remains = !continued.contains(&member.folder)
                && (kind_of(listing, &path).is_some() || is_below(listing, &path, EntryKind::Link));
            // A rename cannot be ruled out if git could not look for one when the member vanished,
            // or if the new folder gets no service.
            let may_have_moved = earlier.may_have_moved
                || moves == Moves::Unknown && member.departure.is_none()
                || stranded.contains(&member.folder);
            // A stack that is a single file may just have gone from `wiki.yml` to `wiki.yaml`.
            let has_other_ending = member.is_file()
                && !continued.contains(&member.folder)
                && ["yml", "yaml"]
                    .iter()
                    .any(|it| kind_of(listing, &path.with_extension(it)).is_some());
            let departure = Departure { extent, folder_remains, may_have_moved, has_other_ending };
            member.departure = is_gone(member).then_some(departure);
        }
    }
}

/// Returns true if a container writes data that a rename would leave behind: below the folder that
/// it was made in, or in a volume that is anonymous or named after its project. If the folder has
/// an `.env`, any written place counts, since that file may name the place and git does not move
/// it.
fn writes_own_data(container: &Container) -> bool {
    let folder = real(Path::new(container.working_dir.as_deref().unwrap_or("/")));
    written_by(container).iter().any(|data| match data {
        _ if folder.join(".env").exists() => true,
        Data::Path(path) => path.starts_with(&folder),
        Data::Volume(name) => name.contains(&container.project) || is_anonymous(name),
    })
}

/// Returns true if `path` is an entry of this kind, or lies below one.
fn is_below(listing: &Listing, path: &Path, kind: EntryKind) -> bool {
    path.ancestors().any(|above| kind_of(listing, above) == Some(kind))
}

fn kind_of(listing: &Listing, path: &Path) -> Option<EntryKind> {
    Some(listing.entry(path.to_str()?)?.kind)
}
