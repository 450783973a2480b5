//! Refuses a stack that needs content which the export, the private copy of a commit, cannot
//! supply.
//!
//! Such content is an empty submodule, a Git LFS file, a file whose checkout filter fails, a very
//! large file, or a path that a sparse checkout leaves out. Without these checks compose could read
//! an LFS pointer as an env file, or a container could mount an empty folder. They run while a
//! stack is resolved, and cover only the paths that the stack uses. Mounted LFS files are fetched
//! if possible.

use std::collections::BTreeSet;
use std::path::Path;

use super::Export;
use super::selection::check_size;
use renew_base::problem::Problem;
use renew_base::sys::disk::fs::read_bounded;
use renew_clients::git::{
    self, EntryKind, Git, POINTER_BYTES_MAX, TreeEntry, Unsupported, is_pointer,
};

impl Export {
    /// Refuses a target in which a file that compose reads would be missing, or an LFS pointer.
    ///
    /// # Errors
    /// `unsupported_submodule`, `unsupported_lfs`, `unsupported_filter`, `outside_sparse_checkout`,
    /// `input_too_large`, or git cannot read a file.
    pub fn check_inputs<'p>(
        &self,
        git: &Git<'_>,
        read: impl Iterator<Item = &'p String>,
    ) -> Result<(), Problem> {
        for path in read {
            self.check_readable(path)?;
            if let Some(file) = self.first_lfs_pointer(git, path)? {
                return Err(Unsupported::LargeFile(file).problem());
            }
        }
        Ok(())
    }

    /// Checks that containers can get the `mounted` paths, and fetches their LFS files from
    /// `remote` if git can. Without a remote, those files are left for the next sync. Returns the
    /// paths that have LFS files.
    ///
    /// # Errors
    /// As [`Export::check_inputs`].
    pub fn prepare_mounts<'p>(
        &self,
        git: &Git<'_>,
        remote: Option<&str>,
        mounted: impl Iterator<Item = &'p String>,
    ) -> Result<BTreeSet<String>, Problem> {
        let (mut paths_with_lfs, mut first_lfs_file) = (BTreeSet::new(), None);
        let without_pointers = self.without_pointers.borrow();
        for path in mounted {
            // This tries the checkout filters below the path, so that the next check knows which
            // fail.
            self.filters.probe(git, Path::new(path))?;
            self.check_available(path)?;
            self.refuse_submodule(Path::new(path))?;
            if self.listing.entry(path).is_some_and(|it| without_pointers.contains(it.oid)) {
                continue;
            }
            if let Some(file) = self.first_lfs_pointer(git, path)? {
                // A submodule keeps its LFS files in the storage of another repository.
                if self.listing.submodule_of(&file).is_some() {
                    return Err(Unsupported::LargeFile(file).problem());
                }
                paths_with_lfs.insert(path.clone());
                first_lfs_file.get_or_insert(file);
            }
        }
        if let Some(file) = first_lfs_file.filter(|_| !git::worktree::lfs::is_available(git)) {
            return Err(Unsupported::LargeFile(file).problem());
        }
        if let Some(remote) = remote.filter(|_| !paths_with_lfs.is_empty()) {
            git::worktree::lfs::fetch(git, remote, &self.commit.id, &paths_with_lfs)?;
        }
        Ok(paths_with_lfs)
    }

    /// Spares [`Export::prepare_mounts`] the search for LFS files in the files and folders with these ids.
    pub(in crate::resolve) fn know_without_pointers(&self, ids: &BTreeSet<String>) {
        self.without_pointers.borrow_mut().clone_from(ids);
    }

    /// The entries of the root folder that get checked out.
    pub fn top_level(&self) -> Vec<String> {
        let entries = self.listing.entries().filter(|entry| !entry.path.contains('/'));
        let present = entries.filter(|entry| !self.is_left_out(Path::new(entry.path)));
        present.map(|entry| entry.path.to_owned()).collect()
    }

    /// Turns unsupported content into a problem. For a submodule that could not be fetched, the
    /// problem says why the fetch failed.
    pub fn explain(&self, unsupported: &Unsupported) -> Problem {
        let known = match unsupported {
            Unsupported::Submodule(path) => self.listing.lacks(path).cloned(),
            Unsupported::LargeFile(_) | Unsupported::Filter(_) | Unsupported::LeftOut(_) => None,
        };
        known.unwrap_or_else(|| unsupported.problem())
    }

    /// Refuses a path that leads through an entry which the sparse checkout leaves out. That entry
    /// may be a link, and the export cannot tell where it would lead.
    ///
    /// # Errors
    /// `outside_sparse_checkout`.
    pub fn check_way_to(&self, path: &Path) -> Result<(), Problem> {
        let end = self.links.inside(path).unwrap_or_default();
        let mut entries = end.ancestors().filter_map(|above| self.entry(above.to_str()?));
        match entries.find(|entry| entry.kind == EntryKind::LeftOut) {
            Some(entry) => Err(Unsupported::LeftOut(entry.path.to_owned()).problem()),
            None => Ok(()),
        }
    }

    /// Refuses a path of the commit that leads into an empty submodule, directly or through links.
    ///
    /// # Errors
    /// `unsupported_submodule`, or the reason why it could not be fetched.
    pub fn refuse_submodule(&self, path: &Path) -> Result<(), Problem> {
        let Ok(end) = self.links.inside(path) else { return Ok(()) };
        let mut entries = end.ancestors().filter_map(|above| self.entry(above.to_str()?));
        match entries.find(|entry| entry.kind == EntryKind::Submodule) {
            Some(entry) => Err(self.explain(&Unsupported::Submodule(entry.path.to_owned()))),
            None => Ok(()),
        }
    }

    /// Refuses a file that compose reads, if it is too large or not available.
    pub(super) fn check_readable(&self, path: &str) -> Result<(), Problem> {
        check_size(path, self.entry(path).map_or(0, |entry| entry.size))?;
        self.check_available(path)
    }

    /// Returns true if the commit has files at or below `path`, and none of them gets checked out.
    fn is_left_out(&self, path: &Path) -> bool {
        let leaves = self.listing.within(path).filter(|entry| entry.kind != EntryKind::Folder);
        let mut below = leaves.peekable();
        below.peek().is_some() && below.all(|entry| entry.kind == EntryKind::LeftOut)
    }

    /// Refuses a `path` that a sparse checkout leaves out, or at or below which a checkout filter
    /// has failed. Also refuses it if there is an empty submodule at, below or above it.
    fn check_available(&self, path: &str) -> Result<(), Problem> {
        if self.is_left_out(Path::new(path)) {
            return Err(Unsupported::LeftOut(path.to_owned()).problem());
        }
        let path = Path::new(path);
        let failed = self.filters.failed();
        if let Some(file) = failed.iter().find(|file| Path::new(file).starts_with(path)) {
            return Err(Unsupported::Filter(file.clone()).problem());
        }
        let above = path.ancestors().filter_map(|above| self.listing.entry(above.to_str()?));
        match above.chain(self.listing.within(path)).find(|it| it.kind == EntryKind::Submodule) {
            Some(entry) => Err(self.explain(&Unsupported::Submodule(entry.path.to_owned()))),
            None => Ok(()),
        }
    }

    /// The first LFS pointer at or below `path`.
    fn first_lfs_pointer(&self, git: &Git<'_>, path: &str) -> Result<Option<String>, Problem> {
        let mut not_exported: Vec<TreeEntry<'_>> = Vec::new();
        for entry in self.listing.within(Path::new(path)) {
            let is_file = matches!(entry.kind, EntryKind::File | EntryKind::Program);
            if !is_file || entry.size > POINTER_BYTES_MAX {
                continue;
            }
            match read_bounded(&self.root.join(entry.path), POINTER_BYTES_MAX) {
                Ok(content) if is_pointer(&content) => return Ok(Some(entry.path.to_owned())),
                Ok(_) => {}
                Err(_) => not_exported.push(entry),
            }
        }
        // The files that the export lacks are read from git.
        let mut found = None;
        git.contents(&not_exported, |entry, content| {
            if found.is_none() && is_pointer(content) {
                found = Some(entry.path.to_owned());
            }
            Ok::<(), Problem>(())
        })?;
        Ok(found)
    }

    /// Finds missing content that the error `text` of compose mentions: the first file whose filter
    /// has failed, or else the first empty submodule.
    pub fn unsupported_in(&self, text: &str) -> Option<Unsupported> {
        let place = |name: &str| self.root.join(name).display().to_string();
        if let Some(name) = self.filters.failed().iter().find(|name| text.contains(&place(name))) {
            return Some(Unsupported::Filter(name.clone()));
        }
        let mut submodules = self.listing.entries().filter(|it| it.kind == EntryKind::Submodule);
        let named = submodules.find(|entry| text.contains(&format!("{}/", place(entry.path))))?;
        Some(Unsupported::Submodule(named.path.to_owned()))
    }
}
