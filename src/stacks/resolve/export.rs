//! The export: a private copy of the target commit, in which compose resolves stacks.
//!
//! renew has to know what a commit means before it changes the working tree, because running
//! containers mount files of that tree and the commit may be broken. Compose can only read files on
//! disk. So renew writes the commit to a temporary folder, in which compose is to find the same
//! files as it would in the working tree after a `git pull`.
//!
//! Suppose that `shop/compose.yaml` includes `../common/db.yaml` and takes a password from an
//! untracked `shop/.env`. The export gets both YAML files from the commit, and a symbolic link to
//! the host's `.env`. It lacks the files of `wiki` until a stack asks for them, so that a large
//! repository is not copied for each commit. All stacks of one `Resolver` share the export.
//!
//! An export is used in this order:
//!
//! 1. `make` imitates the folders around the working tree, so that a path such as `../../data`
//!    leads to the same place. It writes the `.gitattributes` files first, since they decide how
//!    git converts all other files.
//! 2. `provide_stack` and `provide` add the files that a stack names.
//! 3. `watch` observes which files compose opens, and `classify` sorts them into tracked and
//!    untracked files. Only folders that exist by then are watched, so step 2 comes before.
//!
//! The resolved model is cached, so renew must learn which paths it depends on. `entry` therefore
//! notes each lookup in the `trail`, from which `input_set` takes those paths.

pub(super) mod data_folders;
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
use filtered::Filters;
use formerly_tracked::HostContent;
use links::Links;
use renew_base::maps::IntoMap;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::text_or_empty;
use renew_base::sys::disk::open_watch::OpenWatch;
use renew_base::sys::disk::path::{follow_links, is_yaml};
use renew_base::sys::disk::temp::TempDir;
use renew_base::sys::threads::overlap::overlap;
use renew_clients::git::{self, Commit, EntryKind, Git, Listing, Tracked, TreeEntry};
use selection::{file_name, is_yaml_or_env};
use surroundings::Surroundings;
use trail::Trail;

/// The suffix that marks an executable file in [`Export::mount_ids`]. The mode is no part of a
/// file's object id, but `chmod +x` alone counts as a change of a mounted file.
pub const PROGRAM: &str = renew_core::state::ServiceRecord::PROGRAM;

/// The files of a commit in a temporary folder, which is removed when this value is dropped.
pub struct Export {
    commit: Commit,
    /// The folder of the export that stands for `top`.
    root: PathBuf,
    surroundings: Surroundings,
    /// The root of the real working tree.
    top: PathBuf,
    listing: Arc<Listing>,
    links: Links,
    /// The paths in git's index. They are not linked in from the working tree, where they may have
    /// the content of another commit.
    tracked: Tracked,
    /// The paths that count as the host's own files even if the index has them.
    formerly_tracked: BTreeMap<PathBuf, HostContent>,
    state_dir: PathBuf,
    /// The folders that exist in the export so far, with their links and untracked files.
    folders: RefCell<BTreeSet<PathBuf>>,
    /// The real paths of the untracked files that are linked in.
    untracked: RefCell<Vec<PathBuf>>,
    /// The ids of the files and folders that are known to hold no LFS pointer.
    without_pointers: RefCell<BTreeSet<String>>,
    /// True once the export has every file that compose could read for any stack.
    is_wide: Cell<bool>,
    trail: Trail,
    filters: Filters,
    _mirror: TempDir,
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
    /// Creates a nearly empty export of `target` below `parent`.
    ///
    /// The export's folder has the same name as the working tree, because compose names a project
    /// after its folder. It also has the same neighbours, as links.
    ///
    /// # Errors
    /// The repository is not trusted, git cannot read the commit, or the files cannot be written.
    pub fn make(
        git: &Git<'_>,
        target: &Commit,
        known_listing: Option<Arc<Listing>>,
        formerly_tracked: BTreeMap<PathBuf, HostContent>,
        parent: &Path,
        state_dir: &Path,
    ) -> Result<Export, Problem> {
        // Nothing is deployed from a repository that other users could have written.
        if let Some(problem) = git.distrust() {
            return Err(problem.clone());
        }
        let fail = |cause: io::Error| WriteError::from(cause).into_problem(parent);
        let listing =
            known_listing.map_or_else(|| git::objects::tree::shared(git, &target.tree), Ok)?;
        let mirror = TempDir::create_in(parent).map_err(fail)?;
        let surroundings = Surroundings::make(mirror.path(), git.top()).map_err(fail)?;
        let root = surroundings.place(git.top());
        // A link of the commit that leaves the tree is exported as a link to a placeholder.
        let mut links = Links::new(git.top(), &root, mirror.path());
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
            without_pointers: RefCell::default(),
            is_wide: Cell::new(false),
            trail: Trail::default(),
            _mirror: mirror,
        };
        export.lay_out(Path::new("")).map_err(fail)?;
        // The attributes come first, because they decide which filters convert the other files.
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

    /// The imitation of the host's folders around the export, which translates paths both ways.
    pub fn surroundings(&self) -> &Surroundings {
        &self.surroundings
    }

    /// The paths that have been looked up for the stack that is being resolved.
    pub fn trail(&self) -> &Trail {
        &self.trail
    }

    /// The files of the commit. Unlike `entry`, a lookup here makes no stack depend on the path.
    pub fn listing(&self) -> &Listing {
        &self.listing
    }

    /// Returns true if git may have converted the files.
    pub fn is_filtered(&self) -> bool {
        self.filters.are_in_use()
    }

    /// Returns the entry of the commit at `path`, and notes the lookup in the trail. The stack that
    /// is being resolved then depends on that path, even if the commit has nothing there.
    pub fn entry(&self, path: &str) -> Option<TreeEntry<'_>> {
        self.trail.note(path, &self.listing);
        self.listing.entry(path)
    }

    /// Walks an absolute path of the export or the host, and returns the entries of the commit that
    /// it meets. Each step inside the repository is noted as a lookup.
    ///
    /// Where the commit has an entry, the commit decides whether that step is a link, since the
    /// working tree may be older. At any other step the walk follows the links of the host.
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

    /// Maps each of `paths` that passes through links of the commit to those links and to the entry
    /// at which it ends. With `current -> releases/12`, the path `current/app.conf` is mapped to
    /// `current` and `releases/12/app.conf`.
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

    /// Returns the path on the host that compose reads when it opens `file`, or `None` if only the
    /// commit decides what is there.
    ///
    /// The host supplies two kinds of files: those that lie outside the export, and the untracked
    /// files to which the export has links. A path in `state_dir` counts too. The export leaves
    /// that folder out, but compose by hand would read a file there.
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

    /// Starts to watch which files are opened: those in the export, and the untracked files of the
    /// working tree to which it has links.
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

    /// The texts of the opened compose files. They are in the repository, so they are not secret.
    pub fn opened_texts(&self, opened: &Opened) -> Vec<String> {
        let files = opened.tracked.iter().filter(|path| is_yaml(path));
        files.map(|path| text_or_empty(&self.root.join(path), BYTES_MAX)).collect()
    }

    /// Sorts the paths that the watch reported into files of the commit, files of the host, and
    /// links that lead out of the tree. Folders are dropped.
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

    /// Lists every YAML and env file of the commit, and those that are linked in. When the watch
    /// fails, nothing tells which files compose has opened, so all of these count as opened.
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

/// Returns true for an entry that is a folder on disk, which includes a submodule.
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
