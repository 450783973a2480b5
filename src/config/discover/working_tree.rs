//! Finds stack folders among the files on the disk.

use std::path::Path;

use super::catalogue::{Catalogue, StackFolder};
use super::entry::Entry;
use crate::config::default_files::compose_files_among;
use crate::sys::env;

/// Lists the stack folders below `root` that a pattern reaches.
pub(super) fn catalogue(root: &Path, entries: &[Entry]) -> Catalogue {
    let host = env::hostname();
    let mut found = Catalogue::default();
    for pattern in entries.iter().map(|entry| &entry.pattern) {
        let mut folders = vec![String::new()];
        for _ in 0..pattern.depth() {
            folders = folders.iter().flat_map(|folder| paths_in(root, folder)).collect();
            folders.retain(|folder| pattern.fits_so_far(folder, &host));
        }
        for folder in folders {
            let files = compose_files_among(|name| root.join(&folder).join(name).is_file());
            if !files.is_empty() {
                let files = files.into_iter().map(str::to_owned).collect();
                found.folders.insert(folder, StackFolder { files, ..StackFolder::default() });
            }
        }
    }
    found
}

fn paths_in(root: &Path, folder: &str) -> Vec<String> {
    let entries = std::fs::read_dir(root.join(folder)).into_iter().flatten().flatten();
    let paths = entries.map(|entry| Path::new(folder).join(entry.file_name()));
    paths.filter_map(|path| path.to_str().map(str::to_owned)).collect()
}
