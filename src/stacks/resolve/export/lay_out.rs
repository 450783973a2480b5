//! Writes the folders and files of an export, the private copy of a commit that compose reads.
//!
//! Normally only the files that a stack names are written, so that a large repository costs little.
//! If renew cannot tell which files those are, it widens the export: to all files of a small
//! repository, and to those that compose may read of a large one. Each new folder also gets links
//! to the untracked files of the working tree, such as `.env`. Only a few megabytes are in memory
//! at a time, whatever the repository's size.

use std::path::{Path, PathBuf};
use std::{fs, io};

use super::formerly_tracked::HostContent;
use super::selection::{FILE_BYTES_MAX, Selection, is_exportable, is_yaml_or_env};
use super::{Export, WriteError, is_folder};
use crate::resolve::spec::StackSpec;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::beneath::Beneath;
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::text_or_empty;
use renew_clients::git::{EntryKind, Git, TreeEntry};

/// A number of files and their total size in bytes.
#[derive(Debug, Clone, Copy)]
struct Limit {
    files: usize,
    bytes: u64,
}

/// Up to this size, all files in the folder of a stack are written along with its compose files.
/// That costs less than one more git process for each file that turns out to be needed.
const BESIDE: Limit = Limit { files: 100, bytes: 2 << 20 };

/// A repository up to this size is widened to all its files.
const WHOLE: Limit = Limit { files: 5_000, bytes: 32 << 20 };

/// The limit of a partial export, far above the needs of real stacks.
const IN_PART: Limit = Limit { files: 50_000, bytes: 256 << 20 };

impl Export {
    /// Writes the compose files of a stack, its `.env` and the other files in its folder.
    ///
    /// # Errors
    /// As [`Export::make`].
    pub fn provide_stack(&self, git: &Git<'_>, spec: &StackSpec) -> Result<(), Problem> {
        let mut wanted = Vec::new();
        if let Ok(folder) = self.links.inside(&spec.folder()) {
            let is_beside =
                |entry: &TreeEntry<'_>| Path::new(entry.path).parent() == Some(&*folder);
            wanted.extend(self.listing.within(&folder).filter(is_exportable).filter(is_beside));
        }
        if !fits(&wanted, BESIDE) {
            wanted.clear();
        }
        for file in spec
            .files
            .iter()
            .chain([&spec.folder().join(".env")])
            .chain(spec.variable_files.iter().map(|it| &it.path))
        {
            wanted.extend(self.follow(&self.top.join(file)));
        }
        self.write_more(git, &wanted).map(drop)
    }

    /// Writes what the commit has at the absolute `paths`, of the export or the host, and on the
    /// way there. The stack that is being resolved then depends on all these entries. Returns true
    /// if anything new was written.
    ///
    /// # Errors
    /// As [`Export::make`].
    pub fn provide(&self, git: &Git<'_>, paths: &[PathBuf]) -> Result<bool, Problem> {
        self.write_more(git, &Vec::from_iter(paths.iter().flat_map(|path| self.follow(path))))
    }

    /// Writes all files of a small repository. Of a large one it writes the selected files, adds
    /// the names in them to the `selection`, and repeats that until no further file matches.
    pub(super) fn write_selected(
        &self,
        git: &Git<'_>,
        mut files: Vec<TreeEntry<'_>>,
        mut selection: Selection,
    ) -> Result<(), Problem> {
        files.retain(is_exportable);
        if fits(&files, WHOLE) {
            return self.write_more(git, &files).map(drop);
        }
        let mut written = Vec::new();
        let mut is_first = true;
        loop {
            // If the name of a link is selected, so are the names on the way to its target.
            let followed =
                self.links.all().filter(|link| selection.includes(&link.to_string_lossy()));
            let traced: Vec<PathBuf> = followed.flat_map(|link| self.links.trace(link)).collect();
            traced.iter().for_each(|path| selection.add_names(&path.to_string_lossy()));
            // YAML and env files are always taken: only compose understands every way to name them.
            let (selected, unselected): (Vec<_>, Vec<_>) = files
                .into_iter()
                .partition(|entry| is_yaml_or_env(entry.path) || selection.includes(entry.path));
            files = unselected;
            if selected.is_empty() {
                log::debug!("exported {} files and skipped {}", written.len(), files.len());
                return Ok(());
            }
            written.extend_from_slice(&selected);
            if !fits(&written, IN_PART) {
                return Err(too_large(&written));
            }
            self.write_more(git, &selected)?;
            // These files may name further ones. After the first round only YAML and env files are
            // searched, since compose follows no names in files that are merely mounted.
            for entry in selected.iter().filter(|entry| is_first || is_yaml_or_env(entry.path)) {
                selection.add_names(&text_or_empty(&self.root.join(entry.path), FILE_BYTES_MAX));
            }
            is_first = false;
        }
    }

    /// Writes the files of the commit that an error `message` of compose names and that the export
    /// still lacks. Returns true if there were any, in which case compose is worth another try.
    ///
    /// # Errors
    /// As [`Export::make`].
    pub fn write_missing_files(&self, git: &Git<'_>, message: &str) -> Result<bool, Problem> {
        let root = format!("{}/", self.root.display());
        let mut named = Vec::new();
        for (at, _) in message.match_indices(&root) {
            let rest = message[at + root.len()..].lines().next().unwrap_or_default();
            // Any of these characters may end the path or be part of it, so each end is tried.
            let ends = rest.match_indices([' ', ':', '"', '\'', ',']).map(|(end, _)| end);
            named.extend(ends.chain([rest.len()]).map(|end| self.root.join(&rest[..end])));
        }
        self.provide(git, &named)
    }

    /// Writes those of `entries` that are missing, as git would check them out. Returns true if
    /// there were any.
    pub(super) fn write_more(
        &self,
        git: &Git<'_>,
        entries: &[TreeEntry<'_>],
    ) -> Result<bool, Problem> {
        self.write_entries(git, entries).map_err(|error| error.into_problem(&self.root))
    }

    fn write_entries(&self, git: &Git<'_>, entries: &[TreeEntry<'_>]) -> Result<bool, WriteError> {
        // The folders come first. A new folder counts as written even if no file is missing.
        let n_folders = self.folders.borrow().len();
        for entry in entries {
            let path = Path::new(entry.path);
            self.lay_out(path.parent().filter(|_| !is_folder(entry)).unwrap_or(path))?;
        }
        let mut files: Vec<_> = entries.iter().copied().filter(|it| self.lacks(it)).collect();
        if files.is_empty() {
            return Ok(self.folders.borrow().len() > n_folders);
        }
        files.sort_by_key(|entry| entry.path);
        files.dedup();
        let mut beneath = Beneath::create(&self.root)?;
        git.contents(&files, |entry, content| {
            let is_program = entry.kind == EntryKind::Program;
            Ok::<(), WriteError>(beneath.file(Path::new(entry.path), is_program, content)?)
        })?;
        self.filters.apply(git, entries)?;
        Ok(true)
    }

    /// Makes a folder of the commit and those above it, each with its links and untracked files.
    pub(super) fn lay_out(&self, folder: &Path) -> io::Result<()> {
        let is_missing = |folder: &&Path| !self.folders.borrow().contains(*folder);
        let missing: Vec<&Path> = folder.ancestors().take_while(is_missing).collect();
        for folder in missing.into_iter().rev() {
            let mut beneath = Beneath::create(&self.root)?;
            let entry = folder.to_str().and_then(|folder| self.listing.entry(folder));
            // It may have been linked as a folder of data.
            let (real, place) = (self.top.join(folder), self.root.join(folder));
            if entry.is_some_and(|it| is_folder(&it))
                && place.read_link().is_ok_and(|it| it == real)
            {
                Files::OWN.remove(&place)?;
                self.untracked.borrow_mut().retain(|it| *it != real);
            }
            // An earlier try may have failed halfway.
            if entry.is_some() && self.root.join(folder).symlink_metadata().is_err() {
                beneath.folder(folder)?;
            }
            self.links.write_in(folder, &mut beneath)?;
            // A submodule that renew does not follow stays empty, even if somebody checked it out.
            if entry.is_none_or(|entry| entry.kind == EntryKind::Folder) {
                self.link_untracked(folder)?;
            }
            self.folders.borrow_mut().insert(folder.to_path_buf());
        }
        Ok(())
    }

    /// Links into a `folder` of the export the files of the working tree that would still be there
    /// after a checkout of the commit, although the commit lacks them.
    fn link_untracked(&self, folder: &Path) -> io::Result<()> {
        let mut folders = vec![folder.to_path_buf()];
        while let Some(folder) = folders.pop() {
            let Ok(present) = fs::read_dir(self.top.join(&folder)) else { continue };
            for entry in present.flatten() {
                let path = folder.join(entry.file_name());
                let (real, place) = (self.top.join(&path), self.root.join(&path));
                // Submodules have a `.git` too.
                let is_internal = entry.file_name() == ".git" || real == self.state_dir;
                let in_target = path.to_str().and_then(|path| self.listing.entry(path));
                if is_internal || in_target.is_some() || place.is_symlink() {
                    continue;
                }
                // The commit lacks this path. If git's index has it, a checkout would delete it,
                // unless it is formerly tracked: taken out of git, but kept on the host. The host's
                // version of such a file is either in place, or was saved when git's version
                // replaced it.
                let formerly_tracked = self.formerly_tracked.get(&path);
                if !self.tracked.has(&path) || formerly_tracked == Some(&HostContent::InPlace) {
                    Files::OWN.create_dirs(&self.root.join(&folder))?;
                    Files::OWN.link(&real, &place)?;
                    self.untracked.borrow_mut().push(real);
                } else if let Some(HostContent::Saved(content)) = formerly_tracked {
                    Files::OWN.create_dirs(&self.root.join(&folder))?;
                    Files::OWN.write(&place, content)?;
                } else if entry.file_type()?.is_dir() {
                    // Git leaves the untracked files of a folder that the commit removes.
                    folders.push(path);
                }
            }
        }
        Ok(())
    }

    /// Returns true if a file is still to be written. A file whose filter failed is not retried.
    fn lacks(&self, entry: &TreeEntry<'_>) -> bool {
        is_exportable(entry)
            && self.root.join(entry.path).symlink_metadata().is_err()
            && !self.filters.failed().contains(entry.path)
    }
}

fn fits(files: &[TreeEntry<'_>], limit: Limit) -> bool {
    files.len() <= limit.files && files.iter().map(|entry| entry.size).sum::<u64>() <= limit.bytes
}

fn too_large(files: &[TreeEntry<'_>]) -> Problem {
    let example = files.iter().max_by_key(|entry| entry.size).map_or("", |entry| entry.path);
    Problem::setup(
        Cause::GitTreeTooLarge,
        format!(
            "compose files name more than {} files or {} MB of the repository, such as {example}",
            IN_PART.files,
            IN_PART.bytes >> 20
        ),
        "give the files that the stacks need unique names, or keep the other files elsewhere",
    )
}

#[cfg(test)]
mod tests {
    use super::{Limit, fits, is_exportable, too_large};
    use renew_clients::git::{EntryKind, TreeEntry};

    #[test]
    fn the_size_limit_of_a_layout_is_enforced_and_reported() {
        let file = |path, size| TreeEntry { path, kind: EntryKind::File, oid: "aa", size };
        let files = [file("a", 1), file("large", 1 << 20), file("b", 0)];
        let bytes = (1 << 20) + 1;
        for (n_files, bytes, expected) in
            [(3, bytes, true), (2, bytes, false), (3, bytes - 1, false)]
        {
            let limit = Limit { files: n_files, bytes };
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
