//! Folders in `compose_files`. Only a tree tells a folder from a file and names its files: the
//! working tree when the configuration is loaded, the target commit in a run.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use super::default_files::compose_files_among;
use super::sections::stack::{Entry, group, may_be_folder, presumed_file};
use super::{Diagnostic, Loaded, Place, PlaceKind, Service, parse};

/// Tells if a tree has a file at a path, which is relative to `repo.dir`.
pub(crate) type HasFile<'a> = &'a dyn Fn(&Path) -> bool;

impl Service {
    /// Returns true if its compose files depend on the tree.
    pub(crate) fn may_have_folders(&self) -> bool {
        self.written_files.iter().flat_map(Entry::paths).any(|path| may_be_folder(path))
    }

    /// Its stacks in a tree. A file that a folder brings may be listed by name too, and counts once.
    pub(crate) fn stacks_in(&self, has_file: HasFile<'_>) -> Vec<Vec<PathBuf>> {
        if !self.may_have_folders() {
            return self.stacks.clone();
        }
        let files_of = |path: &PathBuf| {
            let files = files_at(path, has_file);
            // Without files a folder remains a stack, which then does not resolve.
            if files.is_empty() { vec![presumed_file(path)] } else { files }
        };
        let mut entries = Vec::new();
        for entry in &self.written_files {
            let files = entry.paths().iter().flat_map(files_of);
            match entry {
                Entry::File(_) => entries.extend(files.map(Entry::File)),
                Entry::Forced(_) => entries.push(Entry::Forced(files.collect())),
            }
        }
        let mut stacks = group(entries);
        for files in &mut stacks {
            let mut seen = HashSet::new();
            files.retain(|file| seen.insert(file.clone()));
        }
        stacks
    }

    /// Returns true if `file` is one of its compose files in some tree.
    pub(crate) fn may_read(&self, file: &Path) -> bool {
        let mut written = self.written_files.iter().flat_map(Entry::paths);
        self.stacks.iter().flatten().any(|listed| listed == file)
            || written.any(|path| path == file || Some(path.as_path()) == file.parent())
    }
}

/// The compose files that one path stands for; none if the tree has neither it nor one below it.
fn files_at(path: &Path, has_file: HasFile<'_>) -> Vec<PathBuf> {
    if !may_be_folder(path) || has_file(path) {
        return vec![path.to_path_buf()];
    }
    let names = compose_files_among(|name| has_file(&path.join(name)));
    names.into_iter().map(|name| path.join(name)).collect()
}

/// Parses a configuration, and replaces its folders with the files that the working tree has.
pub(crate) fn parse_in_tree(text: &[u8], path: &Path) -> Result<Loaded, Vec<Diagnostic>> {
    parse(text, path).map(in_tree)
}

/// Replaces the folders of a parsed configuration with the files that its `repo.dir` has.
pub(crate) fn in_tree(mut loaded: Loaded) -> Loaded {
    let dir = loaded.config.repo.dir.clone();
    let has_file = |path: &Path| dir.join(path).is_file();
    for service in loaded.config.services.iter_mut().filter(|service| service.may_have_folders()) {
        service.stacks = service.stacks_in(&has_file);
    }
    for place in std::mem::take(&mut loaded.places) {
        let files = match &place.subject {
            PlaceKind::ComposeFile(path) => files_at(path, &has_file),
            _ => Vec::new(),
        };
        if files.is_empty() {
            loaded.places.push(place);
            continue;
        }
        let subjects = files.into_iter().map(PlaceKind::ComposeFile);
        loaded.places.extend(subjects.map(|subject| Place { subject, ..place.clone() }));
    }
    loaded
}
