//! Recognises a stack whose compose file was moved and rewritten at once, so that git sees no rename.
//! Reads the text of compose files, and runs no compose.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::config::discover::StackFolder;
use crate::git::{EntryKind, Git, Listing, TreeEntry};
use crate::problem::Problem;
use crate::state::Record;
use crate::sys::path::follow_links;
use crate::text::yaml::Yaml;

/// A larger compose file is not read.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// What the stack in each of some folders declares, as `service NAME` and `volume KEY`.
#[derive(Default)]
pub(super) struct Outlines(BTreeMap<String, BTreeSet<String>>);

impl Outlines {
    /// Reads the compose files of the `folders` from the tree of a `listing`.
    ///
    /// # Errors
    /// Fails if git cannot read them.
    pub fn read(
        git: &Git<'_>,
        listing: &Listing,
        folders: &BTreeMap<String, StackFolder>,
    ) -> Result<Outlines, Problem> {
        let mut outlines = Outlines::default();
        if folders.is_empty() {
            return Ok(outlines);
        }
        let links = git.links(listing)?;
        for (folder, stack) in folders {
            let outline = outlines.0.entry(folder.clone()).or_default();
            for file in stack.files.iter().map(|name| git.base().join(folder).join(name)) {
                let Some(entry) = file_at(&file, listing, &links) else { continue };
                let yaml = Yaml::read(&String::from_utf8_lossy(&git.content(entry)?));
                outline.extend(yaml.keys(&["services"]).iter().map(|it| format!("service {it}")));
                outline.extend(yaml.keys(&["volumes"]).iter().map(|it| format!("volume {it}")));
            }
        }
        Ok(outlines)
    }

    /// Removes and returns the folder that shares the most names with a record, if any shares one.
    pub fn take_most_like(&mut self, record: &Record) -> Option<String> {
        let mut recorded: BTreeSet<String> =
            record.services().map(|(key, _)| format!("service {}", key.service)).collect();
        recorded.extend(record.projects.values().flat_map(|past| past.topology.keys().cloned()));
        let shared = self.0.iter().map(|(folder, it)| (it.intersection(&recorded).count(), folder));
        let folder = shared.filter(|(count, _)| *count > 0).max()?.1.clone();
        self.0.remove(&folder);
        Some(folder)
    }
}

/// The readable file at which a path of the tree ends.
fn file_at<'l>(
    path: &Path,
    listing: &'l Listing,
    links: &BTreeMap<String, PathBuf>,
) -> Option<TreeEntry<'l>> {
    let target_of = |link: &Path| links.get(link.to_str()?.strip_prefix('/')?).cloned();
    let end = follow_links(&Path::new("/").join(path), target_of)?;
    let entry = listing.entry(end.to_str()?.strip_prefix('/')?)?;
    let is_file = matches!(entry.kind, EntryKind::File | EntryKind::Program);
    (is_file && entry.size <= FILE_BYTES_MAX).then_some(entry)
}
