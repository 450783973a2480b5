//! Collects the facts that decide which compose files a discovered folder stands for.
//!
//! A folder that `discover` finds may have a `compose.override.yaml`, or a `COMPOSE_FILE` in its
//! `.env`. These count if git tracks them. Untracked ones count only under conditions, for example
//! that the containers were made with them. `config::discover` holds those rules, and this module
//! supplies their input: from the target commit for a pass, and from the working tree for
//! `renew validate`. The result for each folder, a `Choice`, is stored in the catalogue of folders.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::evidence::EngineEvidence;
use super::open::open;
use super::outlines::{entry_at, file_at};
use renew_base::problem::{Problem, Trouble};
use renew_base::sys::disk::fs::{Stamp, real};
use renew_base::sys::disk::path::{is_yaml, normal};
use renew_base::text::decode::utf8_text;
use renew_base::text::dotenv;
use renew_clients::connections::Clients;
use renew_clients::git::{self, EntryKind, Git, Listing, Move, Tracked};
use renew_core::config::default_files::{ENV, compose_files_among};
use renew_core::config::discover::{
    Catalogue, Choice, Folder, InGit, NoEvidence, file_in, name_of,
};
use renew_core::config::{Config, tree_top};
use renew_core::state::STACKS_MAX;
use renew_core::state::StateDir;

/// The time limit for listing the index in `validate`.
const GIT_DEADLINE: Duration = Duration::from_secs(60);

/// The items of the `COMPOSE_FILE` in each folder that has one.
type Lists = BTreeMap<String, Vec<String>>;

/// A git tree with its paths and the targets of its symbolic links.
pub(super) struct ListedTree<'a> {
    pub id: &'a str,
    pub listing: &'a Listing,
    pub links: BTreeMap<String, PathBuf>,
}

/// Chooses the compose files for the discovered folders of the target, the commit to deploy.
pub(super) struct Choices<'a> {
    pub config: &'a Config,
    pub git: &'a Git<'a>,
    /// The paths in which the working tree differs from the target, if they have been listed.
    pub differences: Option<&'a [Move]>,
    /// Tells which files the containers were made with, and which files containers can write.
    pub evidence: &'a EngineEvidence<'a>,
    /// The catalogue of the last pass.
    pub old: &'a Catalogue,
}

impl Choices<'_> {
    /// Returns true if choosing again, from the stored facts about git and the present files of the
    /// host, gives the stored choice for every folder. Starts no program.
    pub fn are_current(&self) -> bool {
        self.old.choices.iter().all(|(path, old)| {
            let folder = self.config.folder(path);
            folder.is_some_and(|it| it.choose(&old.in_git, old, self.evidence) == *old)
        })
    }

    /// Chooses the compose files of each folder of the `target` that `discover` selects.
    ///
    /// # Errors
    /// Fails if git cannot read the target or the index.
    pub fn of(&self, target: &ListedTree<'_>) -> Result<BTreeMap<String, Choice>, Problem> {
        let paths = self.candidates(target);
        let lists = self.lists(target, &paths)?;
        let ignored = self.ignored_lists(&lists)?;
        let index = LazyCell::new(|| git::objects::tracked::list(self.git));
        let mut choices = BTreeMap::new();
        for path in &paths {
            let Some(folder) = self.config.folder(path) else { continue };
            let list = lists.get(path).cloned().unwrap_or_default();
            let has = |name: &str| target.has_file(&self.git.base().join(file_in(path, name)));
            // Find out which of the files that compose looks for the target has.
            let mut in_git = folder.in_git(list, &has);
            // An override that the target has deleted is still on disk until the checkout. Note it
            // as `leaving`, so that it is not taken for an untracked file of the host. It matters
            // only if it exists and, for an `.env`, sets `COMPOSE_FILE`.
            for name in folder.sought(&in_git.compose_file).difference(&in_git.names) {
                let file = folder.place(name);
                if folder.has_say(name)
                    && self.may_move(&file)
                    && is_tracked(self.git, index.as_ref().map_err(Problem::clone)?, &file)
                {
                    in_git.leaving.insert(name.clone(), Stamp::of(&file));
                }
            }
            let ignored = ignored.get(path).cloned().unwrap_or_default();
            let before = earlier_choice(self.config, self.old, folder, ignored);
            choices.insert(path.clone(), folder.choose(&in_git, &before, self.evidence));
        }
        Ok(choices)
    }

    /// Chooses again for each folder that the target has renamed. After `git mv wiki docs`, the
    /// choice for `docs` starts from the stored choice for `wiki`, and not from nothing.
    pub fn follow_moves(&self, catalogue: &mut Catalogue) {
        for (path, stack) in &mut catalogue.folders {
            if !self.old.folders.contains_key(path)
                && let Some(moved) = &stack.moved
                && let Some(before) = self.old.choices.get(&moved.folder)
                && let Some(choice) = catalogue.choices.get_mut(path)
                && let Some(folder) = self.config.folder(path)
            {
                let again =
                    folder.choose(&choice.in_git, &before.moved_from(&moved.folder), self.evidence);
                // No files would mean that the folder is no stack. The first choice then stays.
                if !again.files.is_empty() {
                    stack.files.clone_from(&again.files);
                    stack.flaw.clone_from(&again.flaw);
                    *choice = again;
                }
            }
        }
    }

    /// Returns true if the checkout of the target may change or remove a file. A file that was
    /// taken out of git stays, even while the index still has it.
    fn may_move(&self, file: &Path) -> bool {
        let Some(differences) = self.differences else { return true };
        let ends = ends_of(file);
        let mut moving = differences.iter().map(|it| self.git.top().join(&it.path));
        moving.any(|path| ends.iter().any(|end| end.starts_with(&path)))
    }

    /// Lists the folders in `compose_files`, and those that may be stacks: `discover` selects them,
    /// no entry written out in
    /// renew.json has them, and an `.env` or a YAML file lies in or below them.
    fn candidates(&self, target: &ListedTree<'_>) -> BTreeSet<String> {
        let mut found = BTreeSet::new();
        for entry in target.listing.entries().filter(|it| it.kind != EntryKind::LeftOut) {
            let file = Path::new(entry.path);
            if is_yaml(file) || file.ends_with(ENV) {
                found.extend(file.ancestors().skip(1));
            }
        }
        let claimed = self.config.written_folders();
        let mut paths = self.config.listed_folders();
        for (path, _) in target.ways_to(&found) {
            if let Ok(path) = path.strip_prefix(self.git.base())
                && !claimed.contains(path)
                && let Some(path) = path.to_str()
                && self.config.folder(path).is_some()
            {
                paths.insert(path.to_owned());
            }
        }
        paths
    }

    /// Reads the `COMPOSE_FILE` in the `.env` of each folder, with one git process for all.
    fn lists(&self, tree: &ListedTree<'_>, folders: &BTreeSet<String>) -> Result<Lists, Problem> {
        let mut files = BTreeMap::new();
        for folder in folders {
            let file = self.git.base().join(folder).join(ENV);
            files.extend(file_at(&file, tree.listing, &tree.links).map(|entry| (folder, entry)));
        }
        let mut by_path = BTreeMap::new();
        let mut binary = BTreeMap::new();
        self.git.contents::<Problem>(
            &Vec::from_iter(files.values().copied()),
            |entry, content| {
                if content.contains(&0) {
                    binary.insert(entry.path, *entry);
                }
                by_path.insert(entry.path.to_owned(), items_in(content));
                Ok(())
            },
        )?;
        // A binary `.env` may be encrypted. Read it through git's filters, such as git-crypt.
        if !binary.is_empty() {
            for (path, content) in git::worktree::filtered::contents(self.git, tree.id, &binary)? {
                match content {
                    Some(content) => by_path.insert(path, items_in(&content)),
                    None => by_path.remove(&path),
                };
            }
        }
        let mut lists = Lists::new();
        for (folder, entry) in files {
            // If the `.env` could not be decrypted, use the list that the last pass has stored.
            let last_known = self.old.choices.get(folder).map(|it| &it.in_git.compose_file);
            if let Some(list) = by_path.get(entry.path).or(last_known).filter(|it| !it.is_empty()) {
                lists.insert(folder.clone(), list.clone());
            }
        }
        Ok(lists)
    }

    /// Returns the `COMPOSE_FILE` lists that stacks have been running without, because an older
    /// renew ignored that variable. They come from the tree of that renew's last pass, since the
    /// first pass after an upgrade may bring a commit that changes a list. If that tree is unknown,
    /// the current lists are returned.
    fn ignored_lists(&self, current_lists: &Lists) -> Result<Lists, Problem> {
        if current_lists.is_empty() || !self.old.predates_choices() {
            return Ok(current_lists.clone());
        }
        let listing = match git::objects::tree::list(self.git, &self.old.tree) {
            Ok(listing) => listing,
            Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
            // The earlier tree may be gone for good, as after a new clone.
            Err(_) => return Ok(current_lists.clone()),
        };
        let links = self.git.links(&listing)?;
        let tree = ListedTree { id: &self.old.tree, listing: &listing, links };
        self.lists(&tree, &current_lists.keys().cloned().collect())
    }
}

impl ListedTree<'_> {
    /// Lists each path that leads to one of `folders`, directly or through a link, together with
    /// that folder. If `hosts/a/wiki` links to `apps/wiki`, both paths are listed with `apps/wiki`.
    /// Repositories often have such a folder of links for each host.
    pub fn ways_to<'f>(&self, folders: &BTreeSet<&'f Path>) -> Vec<(PathBuf, &'f Path)> {
        let mut ways = Vec::from_iter(folders.iter().map(|&path| (path.to_owned(), path)));
        for (link, target) in &self.links {
            let target = normal(&Path::new(link).with_file_name(target));
            for &folder in folders {
                if let Ok(below) = folder.strip_prefix(&target) {
                    ways.push((normal(&Path::new(link).join(below)), folder));
                }
            }
        }
        ways
    }

    /// Returns true if the tree has a file or a link at `path`. An `.env` that is a link counts
    /// only if it leads to a file.
    fn has_file(&self, path: &Path) -> bool {
        let entry = if path.ends_with(ENV) {
            entry_at(path, self.listing, &self.links)
        } else {
            // Follow the links that lead to the folder, but not a link at the file itself.
            let folder = entry_at(&path.with_file_name(""), self.listing, &self.links);
            let name = path.file_name().unwrap_or_default();
            let place = folder.map_or(path.to_owned(), |it| Path::new(it.path).join(name));
            self.listing.entry(&place.to_string_lossy())
        };
        entry.is_some_and(|it| !matches!(it.kind, EntryKind::Folder | EntryKind::Submodule))
    }
}

/// Lists the stacks of the working tree, with the files that a pass would choose. Asks git and the
/// engine only about a folder that has an override or a `COMPOSE_FILE`, and does without them if
/// they fail.
pub fn folders_in_working_tree(clients: &Clients<'_>, config: &Config) -> Catalogue {
    let old = config.stored_folders().load().unwrap_or_default();
    let evidence = EngineEvidence::new(clients, config);
    let repository = LazyCell::new(|| {
        let git = open(clients, config, GIT_DEADLINE).ok()?;
        Some((git::objects::tracked::list(&git).ok()?, git))
    });
    config.folders_on_disk(&|folder| {
        // At first, assume that git tracks every file of the folder.
        let mut in_git = folder.as_checked_out(&|_| true);
        if is_plain(&in_git) {
            return folder.choose(&in_git, &Choice::default(), &NoEvidence);
        }
        // In a folder that git knows, count only the main compose file and the tracked files as
        // being in git. In a wholly new folder all files count, as they will once it is committed.
        if let Some((index, git)) = &*repository
            && (folder.path.is_empty() || is_tracked(git, index, &real(&folder.place(""))))
        {
            let main = compose_files_among(|name| in_git.names.contains(name));
            let main = main.first().map(|name| folder.place(name));
            in_git = folder
                .as_checked_out(&|it| main.as_deref() == Some(it) || is_tracked(git, index, it));
        }
        let before = earlier_choice(config, &old, folder, in_git.compose_file.clone());
        folder.choose(&in_git, &before, &evidence)
    })
}

/// Returns true for a folder with neither an override nor a `COMPOSE_FILE`.
fn is_plain(in_git: &InGit) -> bool {
    in_git.compose_file.is_empty() && compose_files_among(|it| in_git.names.contains(it)).len() < 2
}

/// Returns the last choice for a folder, from which the new choice starts.
///
/// If none is stored, the stack may have run all the same: under an older renew, as an entry
/// written out in renew.json, or before the catalogue was lost. A choice is then made up that keeps
/// the files which the stack had.
fn earlier_choice(
    config: &Config,
    old: &Catalogue,
    folder: Folder<'_>,
    ignored_compose_file: Vec<String>,
) -> Choice {
    if let Some(stored) = old.choices.get(folder.path) {
        return stored.clone();
    }
    // The cached model, which is compose's output for the stack, names the files that it came from.
    let (state, top) = (StateDir::at(&config.state_dir), tree_top(folder.root));
    let model = match config.listing(folder.path).next() {
        None => state.cached(&name_of(folder.path), 0),
        Some(service) => {
            let mut models =
                (0..STACKS_MAX).map_while(|at| state.cached(service.name.as_str(), at));
            let is_in_folder = |file: &PathBuf| {
                real(&top.join(file).with_file_name("")) == real(&folder.place(""))
            };
            models.find(|model| model.files().first().is_some_and(is_in_folder))
        }
    };
    let mut files = Vec::new();
    for file in model.iter().flat_map(|it| it.files()) {
        files.extend(top.join(file).strip_prefix(real(folder.root)).map(|it| folder.name_of(it)));
    }
    // If all of these files lie outside the folder, the model is not of this folder's stack.
    if let Some(model) = model
        && files.iter().any(|name| !name.starts_with("../"))
    {
        let stamps = stamps_of(folder, &files, &model.untracked);
        return Choice { stamps, ..Choice::regardless_of(ignored_compose_file, files) };
    }
    // The catalogue of an older renew has no choices, but lists the files of each folder.
    if old.predates_choices() {
        let files = old.folders.get(folder.path).map(|it| it.files.clone());
        return Choice::regardless_of(ignored_compose_file, files.unwrap_or_default());
    }
    Choice::default()
}

/// Returns the stamps (file metadata by which a later edit is noticed) of the untracked overrides
/// and `.env` that gave a stack its compose `files`. They are the stamps of the time when compose
/// read the files.
fn stamps_of(
    folder: Folder<'_>,
    files: &[String],
    untracked_inputs: &[(PathBuf, Stamp)],
) -> BTreeMap<String, Stamp> {
    let mut names = Vec::from_iter(files.iter().map(String::as_str));
    // Files that compose would not pick by itself have come from a `COMPOSE_FILE` in `.env`.
    if names != compose_files_among(|name| names.contains(&name)) {
        names.push(ENV);
    }
    let mut stamps = BTreeMap::new();
    for (path, stamp) in untracked_inputs.iter().filter(|(_, stamp)| *stamp != Stamp::Absent) {
        if let Some(&name) = names.iter().find(|name| real(&folder.place(name)) == real(path)) {
            stamps.insert(name.to_owned(), stamp.clone());
        }
    }
    stamps
}

/// Returns true if the index has a file of the working tree. For a link, the index must have both
/// the link and the file that it leads to.
fn is_tracked(git: &Git<'_>, index: &Tracked, file: &Path) -> bool {
    ends_of(file).iter().all(|end| git.inside(end).is_some_and(|path| index.has(path)))
}

/// Returns two real paths: where a file itself lies, and where it leads. They differ only if the
/// file is a symbolic link.
fn ends_of(file: &Path) -> [PathBuf; 2] {
    [real(&file.with_file_name("")).join(file.file_name().unwrap_or_default()), real(file)]
}

/// The files that `COMPOSE_FILE` lists in the content of an `.env`.
fn items_in(env: &[u8]) -> Vec<String> {
    dotenv::compose_files(&utf8_text(env))
}
