//! What compose reads of a commit, as git checks it out: git may keep it encrypted or in another encoding.

use std::path::Path;

use super::lay_out::{FILE_BYTES_MAX, is_laid_out};
use super::{Export, is_readable, is_yaml};
use crate::git::{self, Git, TreeEntry};
use crate::problem::{Cause, Problem};
use crate::sys::files::Files;
use crate::sys::fs::read_bounded;

/// How many files are held in memory at a time, each of a megabyte at most.
const FILES_AT_ONCE: usize = 16;

impl Export {
    /// Of some files that were just laid out, puts what compose may read in the place of what git keeps,
    /// where a filter stands between them.
    pub(super) fn check_out(&self, git: &Git<'_>, files: &[TreeEntry<'_>]) -> Result<(), Problem> {
        let name =
            |entry: &TreeEntry<'_>| entry.path.rsplit('/').next().unwrap_or_default().to_owned();
        let read = |entry: TreeEntry<'_>| {
            read_bounded(&self.root.join(entry.path), FILE_BYTES_MAX).unwrap_or_default()
        };
        let all = || self.listing.entries().filter(is_laid_out);
        let attributes = all().filter(|entry| name(entry) == ".gitattributes");
        if !git::filtered::may_filter(git, &attributes.flat_map(read).collect::<Vec<u8>>()) {
            return Ok(());
        }
        self.filters.set(true);
        let yaml: Vec<u8> = all().filter(|entry| is_yaml(entry.path)).flat_map(read).collect();
        let yaml = String::from_utf8_lossy(&yaml);
        let wanted = files.iter().filter(|e| is_readable(e.path) || yaml.contains(&name(e)));
        let wanted = wanted.map(|entry| (entry.path, *entry)).collect();
        for (path, content) in git::filtered::contents(git, &self.commit.tree, &wanted)? {
            let place = self.root.join(&path);
            let written = match content {
                Some(content) => Files::OWN.write(&place, &content),
                None => {
                    self.unfiltered.borrow_mut().insert(path);
                    Files::OWN.remove(&place)
                }
            };
            written.map_err(|cause| {
                let message = format!("cannot write {}: {cause}", place.display());
                Problem::setup(Cause::Export, message, "free space there, or make it writable")
            })?;
        }
        Ok(())
    }

    /// Finds files below a mounted folder whose filter fails: the container would miss them.
    pub(super) fn try_filters(&self, git: &Git<'_>, folder: &Path) -> Result<(), Problem> {
        if !self.filters.get() {
            return Ok(());
        }
        let is_below = |entry: &TreeEntry<'_>| Path::new(entry.path).starts_with(folder);
        let below = self.listing.entries().filter(|entry| is_laid_out(entry) && is_below(entry));
        for files in below.collect::<Vec<_>>().chunks(FILES_AT_ONCE) {
            let wanted = files.iter().map(|entry| (entry.path, *entry)).collect();
            let failing = git::filtered::contents(git, &self.commit.tree, &wanted)?.into_iter();
            let failing = failing.filter(|(_, content)| content.is_none());
            self.unfiltered.borrow_mut().extend(failing.map(|(path, _)| path));
        }
        Ok(())
    }
}
