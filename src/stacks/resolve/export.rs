//! A copy of the target commit in a private folder, in which compose resolves stacks before the
//! working tree changes. Untracked files of the working tree (`.env`, secrets) are linked in. It
//! starts empty and grows by what stacks ask for, so that its cost is not that of the repository.

mod external;
mod filtered;
pub mod formerly_tracked;
mod lay_out;
pub mod links;
pub mod needed;
pub mod selection;
pub mod surroundings;
pub mod trail;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::env_file::BYTES_MAX;
use super::spec::StackSpec;
use crate::git::{self, Commit, EntryKind, Git, Listing, Tracked, TreeEntry};
use crate::maps::IntoMap;
use crate::problem::{Cause, Problem};
use crate::sys::disk::files::Files;
use crate::sys::disk::fs::text_or_empty;
use crate::sys::disk::open_watch::OpenWatch;
use crate::sys::disk::path::{follow_links, is_yaml};
use crate::sys::disk::temp::TempDir;
use crate::sys::threads::overlap::overlap;
use filtered::Filters;
use formerly_tracked::HostContent;
use links::Links;
use selection::{file_name, is_yaml_or_env};
use surroundings::Surroundings;
use trail::Trail;

/// The suffix that marks an executable file in [`Export::mount_ids`].
pub const PROGRAM: &str = crate::state::ServiceRecord::PROGRAM;

/// A commit in a folder of its own.
pub struct Export {
    commit: Commit,
    root: PathBuf,
    surroundings: Surroundings,
    top: PathBuf,
    listing: Arc<Listing>,
    links: Links,
    /// The paths of the index, which are not linked in.
    tracked: Tracked,
    /// The exceptions among them.
    formerly_tracked: BTreeMap<PathBuf, HostContent>,
    state_dir: PathBuf,
    /// The folders that are laid out.
    folders: RefCell<BTreeSet<PathBuf>>,
    /// The real paths of the untracked files that are linked in.
    untracked: RefCell<Vec<PathBuf>>,
    /// True once it has every file that compose could read for any stack.
    is_wide: Cell<bool>,
    trail: Trail,
    filters: Filters,
    _space: TempDir,
}

/// The files that were opened while compose resolved a stack.
#[derive(Debug, Default)]
pub struct Opened {
    /// Files of the commit, relative to its root.
    pub tracked: BTreeSet<String>,
    /// Untracked files, and files outside the repository.
    pub untracked: BTreeSet<PathBuf>,
    /// Links of the commit that lead out of the tree.
    pub escaping: BTreeSet<String>,
}

impl Export {
    /// Begins an export of `target` below `parent`. The folder has the same name as the working
    /// tree, because compose names a project after it, and the same neighbours. `listing` has the
    /// files of the target, if they are known.
    ///
    /// # Errors
    /// The repository is not trusted, git cannot read the commit, or the files cannot be written.
    pub fn make(
        git: &Git<'_>,
        target: &Commit,
        listing: Option<Arc<Listing>>,
        formerly_tracked: BTreeMap<PathBuf, HostContent>,
        parent: &Path,
        state_dir: &Path,
    ) -> Result<Export, Problem> {
        if let Some(problem) = git.distrust() {
            return Err(problem.clone());
        }
        let fail = |cause: io::Error| WriteError::from(cause).into_problem(parent);
        let listing = listing.map_or_else(|| git::objects::tree::shared(git, &target.tree), Ok)?;
        let space = TempDir::create_in(parent).map_err(fail)?;
        let surroundings = Surroundings::make(space.path(), git.top()).map_err(fail)?;
        let root = surroundings.place(git.top());
        let mut links = Links::new(git.top(), &root, space.path());
        Files::OWN.create_dirs(links.placeholders()).map_err(fail)?;
        let (read, tracked) =
            overlap(|| links.read(git, &listing), || git::objects::tracked::list(git));
        read?;
        let export = Export {
            commit: target.clone(),
            filters: Filters::new(&root, &target.tree, Arc::clone(&listing)),
            root,
            surroundings,
            top: git.top().to_path_buf(),
            listing,
            links,
            tracked: tracked?,
            formerly_tracked,
            state_dir: state_dir.to_path_buf(),
            folders: RefCell::default(),
            untracked: RefCell::default(),
            is_wide: Cell::new(false),
            trail: Trail::default(),
            _space: space,
        };
        export.lay_out(Path::new("")).map_err(fail)?;
        // They decide how the other files are written.
        let attributes = |entry: &TreeEntry<'_>| file_name(entry.path) == ".gitattributes";
        export.write_more(git, &Vec::from_iter(export.listing.entries().filter(attributes)))?;
        Ok(export)
    }

    /// The folder that corresponds to the root of the working tree.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// The tree object of the commit.
    pub fn tree(&self) -> &str {
        &self.commit.tree
    }

    /// The folders around the export.
    pub fn surroundings(&self) -> &Surroundings {
        &self.surroundings
    }

    /// The lookups for the stack that is being resolved.
    pub fn trail(&self) -> &Trail {
        &self.trail
    }

    /// The files of the commit, for a poll that no stack depends on.
    pub fn listing(&self) -> &Listing {
        &self.listing
    }

    /// Returns true if git may have converted the files.
    pub fn is_filtered(&self) -> bool {
        self.filters.are_in_use()
    }

    /// The entry of the commit at `path`. The stack that is being resolved depends on the answer.
    pub fn entry(&self, path: &str) -> Option<TreeEntry<'_>> {
        self.trail.note(path, &self.listing);
        self.listing.entry(path)
    }

    /// Looks up every step of an absolute path, in the export or on the host, through the links of
    /// both. Returns the entries of the commit on the way.
    pub fn follow(&self, path: &Path) -> Vec<TreeEntry<'_>> {
        let mut met = Vec::new();
        follow_links(&self.surroundings.to_host_path(path), |step| {
            let inside = step.strip_prefix(&self.top).ok().and_then(Path::to_str);
            match inside.and_then(|inside| self.entry(inside)) {
                Some(entry) => {
                    met.push(entry);
                    self.links.target_of(Path::new(entry.path)).cloned()
                }
                None => step.read_link().ok(),
            }
        });
        met
    }

    /// The object id of each of `paths` that the commit has.
    pub fn object_ids(&self, paths: &BTreeSet<String>) -> BTreeMap<String, String> {
        paths
            .iter()
            .filter_map(|path| Some((path.clone(), self.entry(path)?.oid.to_owned())))
            .into_map()
    }

    /// Like [`Export::object_ids`], for mounted paths: the id of an executable ends in [`PROGRAM`].
    pub fn mount_ids(&self, paths: &BTreeSet<String>) -> BTreeMap<String, String> {
        let mut ids = BTreeMap::new();
        for path in paths {
            let Some(entry) = self.entry(path) else { continue };
            let suffix = if entry.kind == EntryKind::Program { PROGRAM } else { "" };
            ids.insert(path.clone(), format!("{}{suffix}", entry.oid));
        }
        ids
    }

    /// The submodules that contain any of `paths`. A submodule is updated as a whole.
    pub fn submodules_of<'p>(&self, paths: impl Iterator<Item = &'p String>) -> BTreeSet<String> {
        paths.filter_map(|path| self.listing.submodule_of(path)).map(str::to_owned).collect()
    }

    /// Maps each path that passes through links of the commit to those links and to the entry of
    /// the commit at which it ends.
    pub fn link_chains(&self, paths: &BTreeSet<String>) -> BTreeMap<String, BTreeSet<String>> {
        let mut chains = BTreeMap::<String, BTreeSet<String>>::new();
        for path in paths {
            for step in self.links.trace(Path::new(path)) {
                if let Some(name) = step.to_str().filter(|name| self.entry(name).is_some()) {
                    chains.entry(path.clone()).or_default().insert(name.to_owned());
                }
            }
        }
        chains
    }

    /// The object ids of a stack's compose files, its `.env`, the `named` files of the working
    /// tree, and the links that lead to any of them.
    pub fn input_ids(
        &self,
        spec: &StackSpec,
        named: &BTreeSet<PathBuf>,
    ) -> BTreeMap<String, String> {
        let own = spec.files.iter().cloned().chain([spec.folder().join(".env")]);
        let named = named.iter().filter_map(|path| path.strip_prefix(&self.top).ok());
        let mut ids = BTreeMap::new();
        for path in own.chain(named.map(Path::to_path_buf)) {
            for step in self.links.trace(&path).into_iter().chain([path]) {
                if let Some(entry) = step.to_str().and_then(|name| self.entry(name))
                    && !is_folder(&entry)
                {
                    ids.insert(entry.path.to_owned(), entry.oid.to_owned());
                }
            }
        }
        ids
    }

    /// The path on the host of a file that compose may read, unless the commit alone decides about
    /// it. The export leaves out `state_dir`, but compose by hand would read a file there.
    pub fn host_input(&self, file: &Path, state_dir: &Path) -> Option<PathBuf> {
        let Ok(inside) = file.strip_prefix(&self.root) else {
            return Some(self.surroundings.to_host_path(file));
        };
        let path = self.links.on_host(inside);
        let is_linked_in = self.untracked.borrow().iter().any(|real| path.starts_with(real));
        (is_linked_in || path.starts_with(state_dir)).then_some(path)
    }

    /// The links of the commit.
    pub fn links(&self) -> &Links {
        &self.links
    }

    /// Starts to watch which files of the export, and which untracked files, are opened.
    ///
    /// # Errors
    /// A limit of inotify(7) is reached.
    pub fn watch(&self) -> io::Result<OpenWatch> {
        let mut watch = OpenWatch::start()?;
        watch.add(self.links.placeholders())?;
        for folder in self.folders.borrow().iter() {
            watch.add(&self.root.join(folder))?;
        }
        for real in self.untracked.borrow().iter() {
            // This fails for a dangling link, or for a file that compose cannot read either.
            let _ = watch.add(real);
        }
        Ok(watch)
    }

    /// The text of the opened compose files. It is in the repository, so it is not secret.
    pub fn compose_text(&self, opened: &Opened) -> String {
        let files = opened.tracked.iter().filter(|path| is_yaml(path));
        files.map(|path| text_or_empty(&self.root.join(path), BYTES_MAX)).collect()
    }

    /// Classifies the paths that the watch reported.
    pub fn classify(&self, opened: &BTreeSet<PathBuf>) -> Opened {
        let mut classified = Opened::default();
        for path in opened {
            if let Some(link) = self.links.link_to_placeholder(path) {
                classified.escaping.insert(link);
                continue;
            }
            match path.strip_prefix(&self.root) {
                Ok(inside) => {
                    let inside = inside.to_string_lossy().into_owned();
                    if self.entry(&inside).is_some_and(|entry| !is_folder(&entry)) {
                        classified.tracked.insert(inside);
                    }
                }
                Err(_) if path.is_file() => {
                    classified.untracked.insert(path.clone());
                }
                Err(_) => {}
            }
        }
        classified
    }

    /// Every YAML and env file. These count as opened when the watch fails.
    pub fn possible_inputs(&self) -> Opened {
        let mut opened = Opened::default();
        for entry in self.listing.entries() {
            if !is_folder(&entry) && is_yaml_or_env(entry.path) {
                opened.tracked.insert(entry.path.to_owned());
            }
        }
        for real in self.untracked.borrow().iter() {
            if real.is_file() && is_yaml_or_env(&real.to_string_lossy()) {
                opened.untracked.insert(real.clone());
            }
        }
        opened
    }
}

/// Submodules are folders on the disk.
fn is_folder(entry: &TreeEntry<'_>) -> bool {
    matches!(entry.kind, EntryKind::Folder | EntryKind::Submodule)
}

/// A failure of git or of the file system while writing an export.
enum WriteError {
    Git(Problem),
    Io(io::Error),
}

impl WriteError {
    /// Converts the failure of a write below `place` into a problem.
    fn into_problem(self, place: &Path) -> Problem {
        match self {
            WriteError::Git(problem) => problem,
            WriteError::Io(cause) => Problem::setup(
                Cause::Export,
                format!("cannot export the target commit below {}: {cause}", place.display()),
                "free space there, or make it writable",
            ),
        }
    }
}

impl From<io::Error> for WriteError {
    fn from(cause: io::Error) -> Self {
        WriteError::Io(cause)
    }
}

impl From<Problem> for WriteError {
    fn from(problem: Problem) -> Self {
        WriteError::Git(problem)
    }
}
