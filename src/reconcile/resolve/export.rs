//! The target commit laid out in a private folder, so that compose can resolve it before anything
//! in the working tree has moved. Untracked files of the tree (`.env`, secrets) are linked in.

mod external;
mod filtered;
mod lay_out;
pub mod links;
pub mod selection;
pub mod surroundings;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::{fs, io};

use super::env_file::BYTES_MAX;
use super::spec::StackSpec;
use crate::git::{self, Commit, EntryKind, Git, Listing, Tracked, TreeEntry};
use crate::problem::{Cause, Problem};
use crate::sys::files::Files;
use crate::sys::fs::read_bounded;
use crate::sys::open_watch::OpenWatch;
use crate::sys::temp::TempDir;
use lay_out::is_laid_out;
use links::Links;
use selection::Wanted;
use surroundings::Around;

/// How the content of a file that may be executed ends.
pub const PROGRAM: &str = "+x";

/// A commit in a folder of its own.
pub struct Export {
    commit: Commit,
    root: PathBuf,
    around: Around,
    top: PathBuf,
    listing: Rc<Listing>,
    links: Links,
    /// Untracked files of the tree: where they are linked in, and where they are.
    linked: Vec<(PathBuf, PathBuf)>,
    /// Whether the commit has attributes that may change files on their way to the tree.
    filters: Cell<bool>,
    /// Files whose filter fails.
    unfiltered: RefCell<BTreeSet<String>>,
    _space: TempDir,
}

/// What compose opened while it resolved.
#[derive(Debug, Default)]
pub struct Opened {
    /// Paths of the repository.
    pub tracked: BTreeSet<String>,
    /// Paths outside it, or untracked in it.
    pub untracked: BTreeSet<PathBuf>,
    /// Links of the commit that lead out of the tree.
    pub leaving: BTreeSet<String>,
}

impl Export {
    /// Lays out `target` below `parent`. Its folder has the name of the working tree's, because compose
    /// names a project after it, and stands among the same neighbours. `listing` is what the target has, if
    /// that is known, and `wanted` what compose reads first.
    ///
    /// # Errors
    /// When the repository is not believed, git cannot read the commit, the files cannot be written, or compose may
    /// read too many.
    pub fn make(
        git: &Git<'_>,
        target: &Commit,
        listing: Option<Rc<Listing>>,
        wanted: Wanted,
        parent: &Path,
        skip: &Path,
    ) -> Result<Export, Problem> {
        if let Some(problem) = git.distrust() {
            return Err(problem.clone());
        }
        let fail = |cause: io::Error| WriteError::from(cause).told(parent);
        let listing =
            listing.map_or_else(|| git::tree::list(git, &target.tree).map(Rc::new), Ok)?;
        let space = TempDir::create_in(parent).map_err(fail)?;
        let around = Around::make(space.path(), git.top()).map_err(fail)?;
        let root = around.place(git.top());
        let links = Links::between(git.top(), &root, space.path());
        let mut export = Export {
            commit: target.clone(),
            root,
            around,
            top: git.top().to_path_buf(),
            listing,
            links,
            linked: Vec::new(),
            filters: Cell::new(false),
            unfiltered: RefCell::default(),
            _space: space,
        };
        let written = export.write_frame(git).and_then(|()| export.write_files(git, wanted));
        written.map_err(|error| error.told(parent))?;
        let tracked = git::tracked::list(git)?;
        export.link_untracked(&tracked, skip).map_err(fail)?;
        Ok(export)
    }

    /// Where the root of the repository is laid out.
    #[must_use]
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// The folders around it.
    #[must_use]
    pub fn around(&self) -> &Around {
        &self.around
    }

    /// What a path of the commit is.
    #[must_use]
    pub fn entry(&self, path: &str) -> Option<TreeEntry<'_>> {
        self.listing.entry(path)
    }

    /// The object id of a file or folder of the commit.
    #[must_use]
    pub fn object(&self, path: &str) -> Option<&str> {
        self.entry(path).map(|entry| entry.oid)
    }

    /// What a mounted file or folder is: its content, and for a file whether it may be executed.
    #[must_use]
    pub fn mounted(&self, path: &str) -> Option<String> {
        let entry = self.entry(path)?;
        let program = if entry.kind == EntryKind::Program { PROGRAM } else { "" };
        Some(format!("{}{program}", entry.oid))
    }

    /// The submodules in which some paths lie: these move as a whole.
    #[must_use]
    pub fn submodules_of<'p>(&self, paths: impl Iterator<Item = &'p String>) -> BTreeSet<String> {
        paths.filter_map(|path| self.listing.submodule_of(path)).map(str::to_owned).collect()
    }

    /// Of some paths those that are reached through links of the commit, with these links and the path of
    /// the commit to which they lead.
    #[must_use]
    pub fn behind(&self, paths: &BTreeSet<String>) -> BTreeMap<String, BTreeSet<String>> {
        let met = |path: &String| -> BTreeSet<String> {
            let met = self.links.behind(Path::new(path));
            let names = met.iter().filter_map(|path| path.to_str());
            names.filter(|name| self.entry(name).is_some()).map(str::to_owned).collect()
        };
        let all = paths.iter().map(|path| (path.clone(), met(path)));
        all.filter(|(_, met)| !met.is_empty()).collect()
    }

    /// The compose files of a stack and what they name in the real tree, with the links that lead there:
    /// path and object id.
    #[must_use]
    pub fn objects_of(&self, s: &StackSpec, named: &BTreeSet<PathBuf>) -> BTreeMap<String, String> {
        let own = s.files.iter().cloned().chain([s.folder().join(".env")]);
        let named = named.iter().filter_map(|path| path.strip_prefix(&self.top).ok());
        let all = own.chain(named.map(Path::to_path_buf));
        let met = all.flat_map(|path| self.links.behind(&path).into_iter().chain([path]));
        let entries = met.filter_map(|path| self.entry(path.to_str()?));
        let files = entries.filter(|entry| !is_folder(entry));
        files.map(|entry| (entry.path.to_owned(), entry.oid.to_owned())).collect()
    }

    /// The links of the commit.
    #[must_use]
    pub fn links(&self) -> &Links {
        &self.links
    }

    fn link_untracked(&mut self, tracked: &Tracked, skip: &Path) -> io::Result<()> {
        let listing = Rc::clone(&self.listing);
        let folders = listing.entries().filter(is_folder).map(|entry| PathBuf::from(entry.path));
        for folder in std::iter::once(PathBuf::new()).chain(folders) {
            let Ok(present) = fs::read_dir(self.top.join(&folder)) else { continue };
            for entry in present.flatten() {
                let path = folder.join(entry.file_name());
                let real = self.top.join(&path);
                let place = self.root.join(&path);
                // A submodule has one, too.
                let ours = entry.file_name() == ".git" || real == skip;
                let comes = path.to_str().and_then(|path| listing.entry(path));
                let is_known = tracked.has(&path) || comes.is_some_and(|entry| is_laid_out(&entry));
                if ours || is_known || place.symlink_metadata().is_ok() {
                    continue;
                }
                Files::OWN.link(&real, &place)?;
                self.linked.push((place, real));
            }
        }
        Ok(())
    }

    /// Begins to watch what is opened here and behind the links.
    ///
    /// # Errors
    /// When the limits of inotify(7) do not allow it.
    pub fn watch(&self) -> io::Result<OpenWatch> {
        let mut watch = OpenWatch::start()?;
        watch.add(&self.root)?;
        watch.add(self.links.outside())?;
        for folder in self.listing.entries().filter(is_folder) {
            watch.add(&self.root.join(folder.path))?;
        }
        for (_, real) in &self.linked {
            // What cannot be watched cannot be read by compose either, or is a dangling link.
            let _ = watch.add(real);
        }
        Ok(watch)
    }

    /// The text of the compose files that were opened, which everybody may know who reads the repository.
    #[must_use]
    pub fn written(&self, opened: &Opened) -> String {
        let files = opened.tracked.iter().filter(|path| is_yaml(path));
        let texts = files.filter_map(|path| read_bounded(&self.root.join(path), BYTES_MAX).ok());
        texts.map(|text| String::from_utf8_lossy(&text).into_owned()).collect()
    }

    /// Sorts what was opened.
    #[must_use]
    pub fn sort(&self, opened: &BTreeSet<PathBuf>) -> Opened {
        let mut sorted = Opened::default();
        for path in opened {
            if let Some(link) = self.links.leaving_by(path) {
                sorted.leaving.insert(link.to_owned());
                continue;
            }
            match path.strip_prefix(&self.root) {
                Ok(inside) => {
                    let inside = inside.to_string_lossy().into_owned();
                    if self.entry(&inside).is_some_and(|entry| !is_folder(&entry)) {
                        sorted.tracked.insert(inside);
                    }
                }
                Err(_) if path.is_file() => {
                    sorted.untracked.insert(path.clone());
                }
                Err(_) => {}
            }
        }
        sorted
    }

    /// What compose may have opened when the watch could not tell: every YAML and env file.
    #[must_use]
    pub fn anything_readable(&self) -> Opened {
        let files = self.listing.entries().filter(|entry| !is_folder(entry));
        let tracked = files.map(|entry| entry.path).filter(|path| is_readable(path));
        let tracked = tracked.map(str::to_owned).collect();
        let untracked = self
            .linked
            .iter()
            .map(|(_, real)| real)
            .filter(|real| real.is_file() && is_readable(&real.to_string_lossy()))
            .cloned()
            .collect();
        Opened { tracked, untracked, leaving: BTreeSet::new() }
    }
}

/// Whether a file has a name like those that compose reads.
#[must_use]
pub fn is_readable(path: &str) -> bool {
    is_yaml(path) || path.rsplit('/').next().unwrap_or(path).contains("env")
}

/// Whether a file has the name of a compose file.
#[must_use]
pub fn is_yaml(path: &str) -> bool {
    path.ends_with(".yml") || path.ends_with(".yaml")
}

/// Submodules are folders on the disk.
fn is_folder(entry: &TreeEntry<'_>) -> bool {
    matches!(entry.kind, EntryKind::Folder | EntryKind::Submodule)
}

/// Writing needs both git and the file system.
enum WriteError {
    Git(Problem),
    Io(io::Error),
}

impl WriteError {
    /// As the problem of writing below `place`.
    fn told(self, place: &Path) -> Problem {
        match self {
            WriteError::Git(problem) => problem,
            WriteError::Io(cause) => Problem::setup(
                Cause::Export,
                format!("cannot lay out the target below {}: {cause}", place.display()),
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
