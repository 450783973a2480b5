//! A copy of the target commit in a private folder, in which compose resolves stacks before the
//! working tree changes. Untracked files of the working tree (`.env`, secrets) are linked in.

mod external;
mod filtered;
mod lay_out;
pub mod links;
pub mod needed;
pub mod selection;
pub mod surroundings;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use super::env_file::BYTES_MAX;
use super::spec::StackSpec;
use crate::git::{self, Commit, EntryKind, Git, Listing, Tracked, TreeEntry};
use crate::problem::{Cause, Problem};
use crate::sys::files::Files;
use crate::sys::fs::text_or_empty;
use crate::sys::open_watch::OpenWatch;
use crate::sys::overlap::overlap;
use crate::sys::temp::TempDir;
use filtered::Filters;
use links::Links;
use selection::{Selection, is_exportable, is_yaml, is_yaml_or_env};
use surroundings::Surroundings;

/// The suffix that marks an executable file in [`Export::mount_ids`].
pub const PROGRAM: &str = "+x";

/// A commit in a folder of its own.
pub struct Export {
    commit: Commit,
    root: PathBuf,
    surroundings: Surroundings,
    top: PathBuf,
    listing: Arc<Listing>,
    links: Links,
    /// The real paths of the untracked files that are linked in.
    untracked: Vec<PathBuf>,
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
    /// Exports `target` below `parent`. The folder has the same name as the working tree, because
    /// compose names a project after it, and the same neighbours. `listing` has the files of the
    /// target, if they are known; `selection` has the names that compose reads first.
    ///
    /// # Errors
    /// The repository is not trusted, git cannot read the commit, the files cannot be written, or
    /// compose may read too many of them.
    pub fn make(
        git: &Git<'_>,
        target: &Commit,
        listing: Option<Arc<Listing>>,
        selection: Selection,
        parent: &Path,
        state_dir: &Path,
    ) -> Result<Export, Problem> {
        if let Some(problem) = git.distrust() {
            return Err(problem.clone());
        }
        let fail = |cause: io::Error| WriteError::from(cause).into_problem(parent);
        let listing =
            listing.map_or_else(|| git::tree::list(git, &target.tree).map(Arc::new), Ok)?;
        let space = TempDir::create_in(parent).map_err(fail)?;
        let surroundings = Surroundings::make(space.path(), git.top()).map_err(fail)?;
        let root = surroundings.place(git.top());
        let links = Links::new(git.top(), &root, space.path());
        let mut export = Export {
            commit: target.clone(),
            filters: Filters::new(&root, &target.tree, Arc::clone(&listing)),
            root,
            surroundings,
            top: git.top().to_path_buf(),
            listing,
            links,
            untracked: Vec::new(),
            _space: space,
        };
        let (written, tracked) = overlap(
            || {
                export
                    .write_folders_and_links(git)
                    .and_then(|()| export.write_files(git, selection))
            },
            || git::tracked::list(git),
        );
        written.map_err(|error| error.into_problem(parent))?;
        export.link_untracked(&tracked?, state_dir).map_err(fail)?;
        Ok(export)
    }

    /// The folder that corresponds to the root of the working tree.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// The folders around the export.
    pub fn surroundings(&self) -> &Surroundings {
        &self.surroundings
    }

    /// The entry of the commit at `path`.
    pub fn entry(&self, path: &str) -> Option<TreeEntry<'_>> {
        self.listing.entry(path)
    }

    /// The object id of each of `paths` that the commit has.
    pub fn object_ids(&self, paths: &BTreeSet<String>) -> BTreeMap<String, String> {
        paths
            .iter()
            .filter_map(|path| Some((path.clone(), self.entry(path)?.oid.to_owned())))
            .collect()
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
        let is_linked_in = self.untracked.iter().any(|real| path.starts_with(real));
        (is_linked_in || path.starts_with(state_dir)).then_some(path)
    }

    /// The links of the commit.
    pub fn links(&self) -> &Links {
        &self.links
    }

    fn link_untracked(&mut self, tracked: &Tracked, state_dir: &Path) -> io::Result<()> {
        let mut folders = vec![PathBuf::new()];
        // A submodule that renew does not follow stays empty, even if somebody checked it out.
        let own = self.listing.entries().filter(|entry| entry.kind == EntryKind::Folder);
        folders.extend(own.map(|entry| entry.path.into()));
        while let Some(folder) = folders.pop() {
            let Ok(present) = fs::read_dir(self.top.join(&folder)) else { continue };
            for entry in present.flatten() {
                let path = folder.join(entry.file_name());
                let real = self.top.join(&path);
                let place = self.root.join(&path);
                // Submodules have a `.git` too.
                let is_internal = entry.file_name() == ".git" || real == state_dir;
                let in_target = path.to_str().and_then(|path| self.listing.entry(path));
                let is_exported = in_target.is_some_and(|entry| is_exportable(&entry));
                if is_internal || is_exported || place.symlink_metadata().is_ok() {
                    continue;
                }
                if !tracked.has(&path) {
                    Files::OWN.create_dirs(&self.root.join(&folder))?;
                    Files::OWN.link(&real, &place)?;
                    self.untracked.push(real);
                } else if in_target.is_none() && entry.file_type()?.is_dir() {
                    // Git leaves the untracked files of a folder that the commit removes.
                    folders.push(path);
                }
            }
        }
        Ok(())
    }

    /// Starts to watch which files of the export, and which untracked files, are opened.
    ///
    /// # Errors
    /// A limit of inotify(7) is reached.
    pub fn watch(&self) -> io::Result<OpenWatch> {
        let mut watch = OpenWatch::start()?;
        watch.add(&self.root)?;
        watch.add(self.links.placeholders())?;
        for folder in self.listing.entries().filter(is_folder) {
            watch.add(&self.root.join(folder.path))?;
        }
        for real in &self.untracked {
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
                classified.escaping.insert(link.to_owned());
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
        for real in &self.untracked {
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
