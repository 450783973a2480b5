//! Finds stack folders among the files on the disk.

use std::path::Path;

use super::catalogue::{Catalogue, StackFolder};
use super::choice::{Choice, Folder, NoEvidence};
use super::entry::Entry;
use crate::config::{Config, FILE_BYTES_MAX};
use renew_base::sys::disk::fs::{paths_in, read_bounded};
use renew_base::sys::env;

impl Config {
    /// Lists the stacks that a pattern reaches. The caller has the facts for [`Folder::choose`].
    pub fn folders_on_disk(&self, choose_files: &dyn Fn(Folder<'_>) -> Choice) -> Catalogue {
        let (root, host) = (&self.repo.dir, env::hostname());
        let mut found = Catalogue::default();
        for path in self.discovery.entries.iter().flat_map(|entry| reached(root, entry, &host)) {
            let place = root.join(&path);
            if self.selects_file(&path) && !place.is_dir() {
                found.enter_file(path, read_bounded(&place, FILE_BYTES_MAX).ok().as_deref());
            } else if let Some(choice) = self.folder(&path).map(choose_files) {
                found.enter(path, choice);
            } else {
                let files = self.files_of(&path, |name| place.join(name).is_file());
                if !files.is_empty() {
                    found.folders.insert(path, StackFolder { files, ..StackFolder::default() });
                }
            }
        }
        for path in self.listed_folders() {
            found.choices.extend(self.folder(&path).map(|it| (path.clone(), choose_files(it))));
        }
        found
    }
}

/// Chooses the files of a folder without git, as if all of them were tracked.
pub fn as_if_committed(folder: Folder<'_>) -> Choice {
    folder.choose(&folder.as_checked_out(&|_| true), &Choice::default(), &NoEvidence)
}

/// The paths that fit the pattern of an entry.
pub(super) fn reached(root: &Path, Entry { pattern, .. }: &Entry, host: &str) -> Vec<String> {
    let mut folders = vec![String::new()];
    for _ in 0..pattern.depth() {
        folders = folders.iter().flat_map(|folder| paths_in(root, folder)).collect();
        folders.retain(|folder| pattern.fits_so_far(folder, host));
    }
    folders
}
