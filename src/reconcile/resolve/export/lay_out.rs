//! Which files of a commit are laid out: of a small repository all, of a large one those that compose can
//! come to read. A few megabytes are held in memory at a time, whatever the repository has.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::selection::Wanted;
use super::{Export, WriteError, is_readable};
use crate::git::{EntryKind, Git, TreeEntry};
use crate::problem::{Cause, Problem};
use crate::sys::beneath::Beneath;
use crate::sys::fs::read_bounded;

/// Files larger than this are not laid out: no compose, env or include file comes near.
pub(super) const FILE_BYTES_MAX: u64 = 1 << 20;

/// A link says a path, and no path is longer (`PATH_MAX` of limits.h).
const LINK_BYTES_MAX: u64 = 4096;

/// How much is laid out: files, and their bytes.
type Limit = (usize, u64);

/// A repository up to this size is laid out as a whole.
const WHOLE: Limit = (5_000, 32 << 20);

/// Of a larger one not more than this: no stacks need as much.
const IN_PART: Limit = (50_000, 256 << 20);

impl Export {
    /// Lays out the folders and the links of the commit.
    pub(super) fn write_frame(&mut self, git: &Git<'_>) -> Result<(), WriteError> {
        let mut beneath = Beneath::create(&self.root)?;
        let listing = Rc::clone(&self.listing);
        let mut links = Vec::new();
        for entry in listing.entries() {
            match entry.kind {
                EntryKind::Folder | EntryKind::Submodule => {
                    beneath.folder(Path::new(entry.path))?
                }
                EntryKind::Link if entry.size <= LINK_BYTES_MAX => links.push(entry),
                EntryKind::File | EntryKind::Program | EntryKind::Link => {}
            }
        }
        git.contents(&links, |entry, text| {
            self.links.add(entry.path, Path::new(OsStr::from_bytes(text)));
            Ok::<(), WriteError>(())
        })?;
        Ok(self.links.write(&mut beneath)?)
    }

    /// Lays out the files that may be read. `wanted` knows what is read first.
    pub(super) fn write_files(&self, git: &Git<'_>, mut wanted: Wanted) -> Result<(), WriteError> {
        let mut beneath = Beneath::create(&self.root)?;
        let mut files: Vec<TreeEntry<'_>> = self.listing.entries().filter(is_laid_out).collect();
        if fits(&files, WHOLE) {
            return self.bring(git, &mut beneath, &files);
        }
        let mut brought = Vec::new();
        // Compose files and env files may be named in ways that only compose understands.
        let may_be_read = |wanted: &Wanted, entry: &TreeEntry<'_>| {
            is_readable(entry.path) || wanted.may_mean(entry.path)
        };
        let mut is_first = true;
        loop {
            let followed = self.links.all().filter(|link| wanted.may_mean(&link.to_string_lossy()));
            let behind: Vec<PathBuf> = followed.flat_map(|link| self.links.behind(link)).collect();
            behind.iter().for_each(|path| wanted.learn(&path.to_string_lossy()));
            let (now, later): (Vec<_>, Vec<_>) =
                files.into_iter().partition(|entry| may_be_read(&wanted, entry));
            files = later;
            if now.is_empty() {
                log::debug!("laid out {} files, and not {} others", brought.len(), files.len());
                return Ok(());
            }
            brought.extend_from_slice(&now);
            if !fits(&brought, IN_PART) {
                return Err(WriteError::Git(too_much(&brought)));
            }
            self.bring(git, &mut beneath, &now)?;
            // What they name in turn is read too; what is only mounted names nothing for compose.
            for entry in now.iter().filter(|entry| is_first || is_readable(entry.path)) {
                let text = read_bounded(&self.root.join(entry.path), FILE_BYTES_MAX);
                wanted.learn(&String::from_utf8_lossy(&text.unwrap_or_default()));
            }
            is_first = false;
        }
    }

    /// Lays out these files, as git checks them out.
    fn bring(
        &self,
        git: &Git<'_>,
        beneath: &mut Beneath,
        files: &[TreeEntry<'_>],
    ) -> Result<(), WriteError> {
        git.contents(files, |entry, content| {
            let is_program = entry.kind == EntryKind::Program;
            Ok::<(), WriteError>(beneath.file(Path::new(entry.path), is_program, content)?)
        })?;
        Ok(self.check_out(git, files)?)
    }

    /// Lays out the files that a complaint of compose names and that nothing had named before. Says whether
    /// there were any.
    ///
    /// # Errors
    /// As [`Export::make`].
    pub fn bring_named(&self, git: &Git<'_>, complaint: &str) -> Result<bool, Problem> {
        let root = format!("{}/", self.root.display());
        let mut missing: Vec<TreeEntry<'_>> = Vec::new();
        for (at, _) in complaint.match_indices(&root) {
            let rest = complaint[at + root.len()..].lines().next().unwrap_or_default();
            // The path ends somewhere before what is said of it.
            let ends = rest.match_indices([' ', ':', '"', '\'', ',']).map(|(end, _)| end);
            for end in ends.chain([rest.len()]) {
                let real = self.links.inside(Path::new(&rest[..end])).ok();
                let entry = real.and_then(|path| self.listing.entry(path.to_str()?));
                let is_new = |entry: &TreeEntry<'_>| {
                    is_laid_out(entry) && !missing.contains(entry) && !self.has(entry)
                };
                missing.extend(entry.filter(is_new));
            }
        }
        self.bring_more(git, &missing)?;
        Ok(!missing.is_empty())
    }

    /// Lays out all that is still missing: a script may read any file.
    ///
    /// # Errors
    /// As [`Export::make`].
    pub fn complete(&self, git: &Git<'_>) -> Result<(), Problem> {
        let is_missing = |entry: &TreeEntry<'_>| is_laid_out(entry) && !self.has(entry);
        let missing: Vec<TreeEntry<'_>> = self.listing.entries().filter(is_missing).collect();
        self.bring_more(git, &missing)
    }

    fn bring_more(&self, git: &Git<'_>, files: &[TreeEntry<'_>]) -> Result<(), Problem> {
        if files.is_empty() {
            return Ok(());
        }
        let brought = Beneath::create(&self.root)
            .map_err(WriteError::from)
            .and_then(|mut beneath| self.bring(git, &mut beneath, files));
        brought.map_err(|error| error.told(&self.root))
    }

    /// Whether a file is laid out, or was and its filter fails.
    fn has(&self, entry: &TreeEntry<'_>) -> bool {
        self.root.join(entry.path).symlink_metadata().is_ok()
            || self.unfiltered.borrow().contains(entry.path)
    }
}

/// Whether it is a file that is laid out when somebody may read it.
pub(super) fn is_laid_out(entry: &TreeEntry<'_>) -> bool {
    matches!(entry.kind, EntryKind::File | EntryKind::Program) && entry.size <= FILE_BYTES_MAX
}

fn fits(files: &[TreeEntry<'_>], (files_max, bytes_max): Limit) -> bool {
    files.len() <= files_max && files.iter().map(|entry| entry.size).sum::<u64>() <= bytes_max
}

fn too_much(files: &[TreeEntry<'_>]) -> Problem {
    let example = files.iter().max_by_key(|entry| entry.size).map_or("", |entry| entry.path);
    Problem::setup(
        Cause::GitTreeTooLarge,
        format!(
            "compose files name more than {} files or {} MB of the repository, such as {example}",
            IN_PART.0,
            IN_PART.1 >> 20
        ),
        "give the files that they name names that no others have, or keep the others elsewhere",
    )
}

#[cfg(test)]
mod tests {
    use super::{fits, is_laid_out, too_much};
    use crate::git::{EntryKind, TreeEntry};

    #[test]
    fn what_is_laid_out_has_a_limit_that_is_told() {
        let file = |path, size| TreeEntry { path, kind: EntryKind::File, oid: "aa", size };
        let files = [file("a", 1), file("large", 1 << 20), file("b", 0)];
        let bytes = (1 << 20) + 1;
        for (limit, expected) in [((3, bytes), true), ((2, bytes), false), ((3, bytes - 1), false)]
        {
            assert_eq!(fits(&files, limit), expected, "{limit:?}");
        }
        let said = too_much(&files).to_string();
        assert!(said.contains("50000 files or 256 MB") && said.contains("such as large"), "{said}");
        assert!(is_laid_out(&files[1]) && !is_laid_out(&file("larger", bytes)));
    }
}
