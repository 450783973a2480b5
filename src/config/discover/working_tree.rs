//! Finds stack folders among the files on the disk.

use std::path::Path;

use super::catalogue::{Catalogue, StackFolder};
use super::entry::Entry;
use crate::config::{Config, FILE_BYTES_MAX};
use crate::sys::env;
use crate::sys::fs::text_or_empty;
use crate::text::yaml::Yaml;

impl Config {
    /// Lists the stacks that a pattern reaches.
    pub(super) fn folders_on_disk(&self) -> Catalogue {
        let (root, mut found) = (&self.repo.dir, Catalogue::default());
        for path in self.discovery.entries.iter().flat_map(|entry| reached(root, entry)) {
            let files = compose_files_in(self, &path);
            if !files.is_empty() {
                found.folders.insert(path, StackFolder { files, ..StackFolder::default() });
            } else if self.selects_file(&path)
                && Yaml::read(&text_or_empty(&root.join(&path), FILE_BYTES_MAX)).is_stack()
            {
                found.folders.insert(path, StackFolder::of_file());
            }
        }
        found
    }
}

/// Lists a file that looks like a compose file for each folder that an entry selects, and in which
/// compose finds none.
pub(super) fn misnamed(config: &Config, entry: &Entry) -> Vec<String> {
    let root = &config.repo.dir;
    let is_meant = |path: &String| {
        let name = path.rsplit('/').next().unwrap_or_default().to_ascii_lowercase();
        let ending = name.rsplit('.').next().unwrap_or_default();
        name.contains("compose") && (ending.starts_with('y') || ending == "txt")
    };
    let (host, mut folders) = (env::hostname(), reached(root, entry));
    folders.retain(|it| {
        entry.selects(it, &host)
            && entry.files.is_empty()
            && compose_files_in(config, it).is_empty()
    });
    folders.sort();
    folders.iter().filter_map(|it| paths_in(root, it).into_iter().filter(is_meant).min()).collect()
}

/// The paths that fit the pattern of an entry.
fn reached(root: &Path, Entry { pattern, .. }: &Entry) -> Vec<String> {
    let (host, mut folders) = (env::hostname(), vec![String::new()]);
    for _ in 0..pattern.depth() {
        folders = folders.iter().flat_map(|folder| paths_in(root, folder)).collect();
        folders.retain(|folder| pattern.fits_so_far(folder, &host));
    }
    folders
}

fn compose_files_in(config: &Config, folder: &str) -> Vec<String> {
    config.files_of(folder, |name| config.repo.dir.join(folder).join(name).is_file())
}

fn paths_in(root: &Path, folder: &str) -> Vec<String> {
    let entries = std::fs::read_dir(root.join(folder)).into_iter().flatten().flatten();
    let paths = entries.map(|entry| Path::new(folder).join(entry.file_name()));
    paths.filter_map(|path| path.to_str().map(str::to_owned)).collect()
}
