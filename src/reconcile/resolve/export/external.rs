//! What of a commit git alone does not bring: submodules, files that are kept elsewhere, and those whose
//! filter fails. Who needs such a thing is refused, unless it can be had.

use std::collections::BTreeSet;
use std::path::Path;

use super::Export;
use crate::git::{self, EntryKind, Git, POINTER_BYTES_MAX, TreeEntry, Unsupported, is_pointer};
use crate::problem::Problem;
use crate::sys::fs::read_bounded;

impl Export {
    /// Refuses a target in which something that compose reads would be empty, or a pointer.
    ///
    /// # Errors
    /// `unsupported_submodule`, `unsupported_lfs`, `unsupported_filter`, or git cannot read a file.
    pub fn brings<'p>(
        &self,
        git: &Git<'_>,
        read: impl Iterator<Item = &'p String>,
    ) -> Result<(), Problem> {
        for path in read {
            self.is_here(path)?;
            if let Some(file) = self.pointer(git, path)? {
                return Err(Unsupported::LargeFile(file).problem());
            }
        }
        Ok(())
    }

    /// The same of what containers mount. What is in large file storage comes from `remote` where git can bring
    /// it; without a remote it is left for the next sync. Returns the paths that have any.
    ///
    /// # Errors
    /// As [`Export::brings`].
    pub fn brings_mounted<'p>(
        &self,
        git: &Git<'_>,
        remote: Option<&str>,
        mounted: impl Iterator<Item = &'p String>,
    ) -> Result<BTreeSet<String>, Problem> {
        let (mut large, mut first) = (BTreeSet::new(), None);
        for path in mounted {
            self.try_filters(git, Path::new(path))?;
            self.is_here(path)?;
            if let Some(file) = self.pointer(git, path)? {
                // In a submodule it would be in the storage of another repository.
                if self.listing.submodule_of(&file).is_some() {
                    return Err(Unsupported::LargeFile(file).problem());
                }
                large.insert(path.clone());
                first.get_or_insert(file);
            }
        }
        if let Some(file) = first.filter(|_| !git::lfs::is_available(git)) {
            return Err(Unsupported::LargeFile(file).problem());
        }
        if let Some(remote) = remote.filter(|_| !large.is_empty()) {
            git::lfs::fetch(git, remote, &self.commit.id, &large)?;
        }
        Ok(large)
    }

    /// What to tell a person of such a thing: for a submodule that should have come, why it did not.
    #[must_use]
    pub fn why(&self, unsupported: &Unsupported) -> Problem {
        let known = match unsupported {
            Unsupported::Submodule(path) => self.listing.lacks(path).cloned(),
            Unsupported::LargeFile(_) | Unsupported::Filter(_) => None,
        };
        known.unwrap_or_else(|| unsupported.problem())
    }

    /// Whether nothing at, below or above a path is a submodule without files, or has a filter that fails.
    fn is_here(&self, path: &str) -> Result<(), Problem> {
        let path = Path::new(path);
        let unfiltered = self.unfiltered.borrow();
        if let Some(stuck) = unfiltered.iter().find(|stuck| Path::new(stuck).starts_with(path)) {
            return Err(Unsupported::Filter(stuck.clone()).problem());
        }
        let is_on_the_way = |entry: &TreeEntry<'_>| {
            entry.kind == EntryKind::Submodule
                && (Path::new(entry.path).starts_with(path) || path.starts_with(entry.path))
        };
        let submodule = self.listing.entries().find(is_on_the_way);
        let refused = submodule.map(|entry| Unsupported::Submodule(entry.path.to_owned()));
        refused.map_or(Ok(()), |unsupported| Err(self.why(&unsupported)))
    }

    /// The first file at or below a path that is a pointer to large file storage.
    fn pointer(&self, git: &Git<'_>, path: &str) -> Result<Option<String>, Problem> {
        // Those that are not laid out.
        let mut elsewhere: Vec<TreeEntry<'_>> = Vec::new();
        let is_file =
            |entry: &TreeEntry<'_>| matches!(entry.kind, EntryKind::File | EntryKind::Program);
        let small = self.listing.entries().filter(|e| is_file(e) && e.size <= POINTER_BYTES_MAX);
        for entry in small.filter(|entry| Path::new(entry.path).starts_with(path)) {
            match read_bounded(&self.root.join(entry.path), POINTER_BYTES_MAX) {
                Ok(content) if is_pointer(&content) => return Ok(Some(entry.path.to_owned())),
                Ok(_) => {}
                Err(_) => elsewhere.push(entry),
            }
        }
        let mut found = None;
        git.contents(&elsewhere, |entry, content| {
            if found.is_none() && is_pointer(content) {
                found = Some(entry.path.to_owned());
            }
            Ok::<(), Problem>(())
        })?;
        Ok(found)
    }

    /// The first submodule, or file whose filter fails, that a text names.
    #[must_use]
    pub fn unsupported_in(&self, text: &str) -> Option<Unsupported> {
        let place = |name: &str| self.root.join(name).display().to_string();
        let unfiltered = self.unfiltered.borrow();
        if let Some(name) = unfiltered.iter().find(|name| text.contains(&place(name))) {
            return Some(Unsupported::Filter(name.clone()));
        }
        let is_named = |name: &str| text.contains(&format!("{}/", place(name)));
        let mut submodules =
            self.listing.entries().filter(|entry| entry.kind == EntryKind::Submodule);
        let named = submodules.find(|entry| is_named(entry.path))?;
        Some(Unsupported::Submodule(named.path.to_owned()))
    }
}
