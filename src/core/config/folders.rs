//! Folders in `compose_files`. Only a tree tells a folder from a file and names its files: the
//! working tree when the configuration is loaded, the target commit in a run. A pass then chooses the
//! files of a folder as it does for a discovered one, so that `COMPOSE_FILE` and overrides count.

use std::collections::{BTreeMap, HashSet};
use std::path::{Path, PathBuf};

use super::default_files::compose_files_among;
use super::discover::catalogue::StackFolder;
use super::sections::stack::{Entry, group, may_be_folder, presumed_file};
use super::{Diagnostic, Loaded, Place, PlaceKind, Service, parse};
use renew_base::problem::Problem;
use renew_base::sys::disk::path::normal;

/// Tells if a tree has a file at a path, which is relative to `repo.dir`.
pub type HasFile<'a> = &'a dyn Fn(&Path) -> bool;

impl Service {
    /// Returns true if its compose files depend on the tree.
    pub fn may_have_folders(&self) -> bool {
        self.folders().next().is_some()
    }

    /// The paths in its `compose_files` that may be folders.
    pub fn folders(&self) -> impl Iterator<Item = &PathBuf> {
        self.written_files.iter().flat_map(Entry::paths).filter(|path| may_be_folder(path))
    }

    /// The first flaw that keeps one of its folders from being deployed.
    pub fn flaw(&self) -> Option<Problem> {
        let mut chosen = self.chosen.iter();
        chosen.find_map(|(path, it)| Some(it.flaw.as_ref()?.problem(&path.to_string_lossy())))
    }

    /// Takes on the files that are `chosen` for its folders, which lie in `dir`.
    pub fn choose(&mut self, chosen: BTreeMap<PathBuf, StackFolder>, dir: &Path) {
        for (folder, stack) in &chosen {
            // The project directory is another, and compose also reads the `.env` that led there.
            let env = folder.join(".env");
            if stack.files.first().is_some_and(|it| it.contains('/'))
                && !self.variable_files.contains(&env)
            {
                self.variable_files.push(env);
            }
        }
        self.chosen = chosen;
        self.stacks = self.stacks_in(&|path| dir.join(path).is_file());
    }

    /// Its stacks in a tree. A file that a folder brings may be listed by name too, and counts once.
    pub fn stacks_in(&self, has_file: HasFile<'_>) -> Vec<Vec<PathBuf>> {
        if !self.may_have_folders() {
            return self.stacks.clone();
        }
        let files_of = |path: &PathBuf| {
            let files = match self.chosen.get(path) {
                Some(chosen) => chosen.files.iter().map(|name| normal(&path.join(name))).collect(),
                None => files_at(path, has_file),
            };
            // Without files a folder remains a stack, which then does not resolve.
            if files.is_empty() { vec![presumed_file(path)] } else { files }
        };
        let mut entries = Vec::new();
        for entry in &self.written_files {
            let files = Vec::from_iter(entry.paths().iter().flat_map(files_of));
            // A `COMPOSE_FILE` may name files in several folders, which are one stack all the same.
            let is_in_one_folder = files.iter().all(|file| file.parent() == files[0].parent());
            match entry {
                Entry::File(_) if is_in_one_folder => {
                    entries.extend(files.into_iter().map(Entry::File))
                }
                Entry::File(_) | Entry::Forced(_) => entries.push(Entry::Forced(files)),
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
    pub fn may_read(&self, file: &Path) -> bool {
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
pub fn parse_in_tree(text: &[u8], path: &Path) -> Result<Loaded, Vec<Diagnostic>> {
    parse(text, path).map(in_tree)
}

/// Replaces the folders of a parsed configuration with the files that its `repo.dir` has.
pub fn in_tree(mut loaded: Loaded) -> Loaded {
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
