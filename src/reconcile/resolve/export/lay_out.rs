//! Writes the files of an export: all of a small repository, and of a large one only those that
//! compose may read. Holds a few megabytes in memory at a time, whatever the repository's size.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::selection::{FILE_BYTES_MAX, Selection, is_exportable, is_yaml_or_env};
use super::{Export, WriteError};
use crate::git::{EntryKind, Git, TreeEntry};
use crate::problem::{Cause, Problem};
use crate::sys::beneath::Beneath;
use crate::sys::fs::text_or_empty;

/// The length limit of a link's target (`PATH_MAX` of limits.h).
const LINK_BYTES_MAX: u64 = 4096;

/// A number of files and their total size in bytes.
type Limit = (usize, u64);

/// A repository up to this size is exported as a whole.
const WHOLE: Limit = (5_000, 32 << 20);

/// The limit of a partial export, far above the needs of real stacks.
const IN_PART: Limit = (50_000, 256 << 20);

impl Export {
    /// Writes the folders and the links of the commit.
    pub(super) fn write_folders_and_links(&mut self, git: &Git<'_>) -> Result<(), WriteError> {
        let mut beneath = Beneath::create(&self.root)?;
        let listing = Arc::clone(&self.listing);
        let mut links = Vec::new();
        for entry in listing.entries() {
            match entry.kind {
                EntryKind::Folder | EntryKind::Submodule => {
                    beneath.folder(Path::new(entry.path))?
                }
                EntryKind::Link if entry.size <= LINK_BYTES_MAX => links.push(entry),
                EntryKind::File | EntryKind::Program | EntryKind::Link | EntryKind::LeftOut => {}
            }
        }
        git.contents(&links, |entry, text| {
            self.links.add(entry.path, Path::new(OsStr::from_bytes(text)));
            Ok::<(), WriteError>(())
        })?;
        Ok(self.links.write(&mut beneath)?)
    }

    /// Writes the files that compose may read, starting from the names in `selection`.
    pub(super) fn write_files(
        &self,
        git: &Git<'_>,
        mut selection: Selection,
    ) -> Result<(), WriteError> {
        let mut beneath = Beneath::create(&self.root)?;
        let mut files: Vec<TreeEntry<'_>> = self.listing.entries().filter(is_exportable).collect();
        if fits(&files, WHOLE) {
            return self.write_entries(git, &mut beneath, &files);
        }
        let mut written = Vec::new();
        let mut is_first = true;
        loop {
            let followed =
                self.links.all().filter(|link| selection.includes(&link.to_string_lossy()));
            let traced: Vec<PathBuf> = followed.flat_map(|link| self.links.trace(link)).collect();
            traced.iter().for_each(|path| selection.add_names(&path.to_string_lossy()));
            // YAML and env files are always taken: only compose understands every way to name them.
            let (now, later): (Vec<_>, Vec<_>) = files
                .into_iter()
                .partition(|entry| is_yaml_or_env(entry.path) || selection.includes(entry.path));
            files = later;
            if now.is_empty() {
                log::debug!("exported {} files and skipped {}", written.len(), files.len());
                return Ok(());
            }
            written.extend_from_slice(&now);
            if !fits(&written, IN_PART) {
                return Err(WriteError::Git(too_large(&written)));
            }
            self.write_entries(git, &mut beneath, &now)?;
            // These files may name further ones. Compose follows no names in merely mounted files.
            for entry in now.iter().filter(|entry| is_first || is_yaml_or_env(entry.path)) {
                selection.add_names(&text_or_empty(&self.root.join(entry.path), FILE_BYTES_MAX));
            }
            is_first = false;
        }
    }

    /// Writes `files` as git would check them out.
    fn write_entries(
        &self,
        git: &Git<'_>,
        beneath: &mut Beneath,
        files: &[TreeEntry<'_>],
    ) -> Result<(), WriteError> {
        git.contents(files, |entry, content| {
            let is_program = entry.kind == EntryKind::Program;
            Ok::<(), WriteError>(beneath.file(Path::new(entry.path), is_program, content)?)
        })?;
        Ok(self.filters.apply(git, files)?)
    }

    /// Writes the files that an error of compose names and that the selection missed. Returns true
    /// if there were any.
    ///
    /// # Errors
    /// As [`Export::make`].
    pub fn write_missing_files(&self, git: &Git<'_>, message: &str) -> Result<bool, Problem> {
        let root = format!("{}/", self.root.display());
        let mut missing: Vec<TreeEntry<'_>> = Vec::new();
        for (at, _) in message.match_indices(&root) {
            let rest = message[at + root.len()..].lines().next().unwrap_or_default();
            // Any of these characters may end the path or be part of it, so each end is tried.
            let ends = rest.match_indices([' ', ':', '"', '\'', ',']).map(|(end, _)| end);
            for end in ends.chain([rest.len()]) {
                let real = self.links.inside(Path::new(&rest[..end])).ok();
                let entry = real.and_then(|path| self.listing.entry(path.to_str()?));
                missing.extend(entry.filter(|entry| !missing.contains(entry) && self.lacks(entry)));
            }
        }
        self.write_more(git, &missing)?;
        Ok(!missing.is_empty())
    }

    /// Writes all remaining files, because a script may read any of them.
    ///
    /// # Errors
    /// As [`Export::make`].
    pub fn complete(&self, git: &Git<'_>) -> Result<(), Problem> {
        let missing: Vec<_> = self.listing.entries().filter(|entry| self.lacks(entry)).collect();
        self.write_more(git, &missing)
    }

    pub(super) fn write_more(&self, git: &Git<'_>, files: &[TreeEntry<'_>]) -> Result<(), Problem> {
        if files.is_empty() {
            return Ok(());
        }
        let written = Beneath::create(&self.root)
            .map_err(WriteError::from)
            .and_then(|mut beneath| self.write_entries(git, &mut beneath, files));
        written.map_err(|error| error.into_problem(&self.root))
    }

    /// Returns true if a file is still to be written. A file whose filter failed is not retried.
    pub(super) fn lacks(&self, entry: &TreeEntry<'_>) -> bool {
        is_exportable(entry)
            && self.root.join(entry.path).symlink_metadata().is_err()
            && !self.filters.failed().contains(entry.path)
    }
}

fn fits(files: &[TreeEntry<'_>], (files_max, bytes_max): Limit) -> bool {
    files.len() <= files_max && files.iter().map(|entry| entry.size).sum::<u64>() <= bytes_max
}

fn too_large(files: &[TreeEntry<'_>]) -> Problem {
    let example = files.iter().max_by_key(|entry| entry.size).map_or("", |entry| entry.path);
    Problem::setup(
        Cause::GitTreeTooLarge,
        format!(
            "compose files name more than {} files or {} MB of the repository, such as {example}",
            IN_PART.0,
            IN_PART.1 >> 20
        ),
        "give the files that the stacks need unique names, or keep the other files elsewhere",
    )
}

#[cfg(test)]
mod tests {
    use super::{fits, is_exportable, too_large};
    use crate::git::{EntryKind, TreeEntry};

    #[test]
    fn the_size_limit_of_a_layout_is_enforced_and_reported() {
        let file = |path, size| TreeEntry { path, kind: EntryKind::File, oid: "aa", size };
        let files = [file("a", 1), file("large", 1 << 20), file("b", 0)];
        let bytes = (1 << 20) + 1;
        for (limit, expected) in [((3, bytes), true), ((2, bytes), false), ((3, bytes - 1), false)]
        {
            assert_eq!(fits(&files, limit), expected, "{limit:?}");
        }
        let message = too_large(&files).to_string();
        assert!(
            message.contains("50000 files or 256 MB") && message.contains("such as large"),
            "{message}"
        );
        assert!(is_exportable(&files[1]) && !is_exportable(&file("larger", bytes)));
    }
}
