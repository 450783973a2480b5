//! The folders and compose files that the command line asks for.

use std::path::{Path, PathBuf};

use super::discover::inactive;
use super::discover::tree::{Tree, folder_of, is_hidden, name_of};
use renew_base::problem::{Cause, Problem};
use renew_base::sys;
use renew_base::sys::disk::fs::real;
use renew_base::sys::disk::path::normal;
use renew_base::text::sanitize::shell_word;
use renew_base::text::suggest::nearest;

/// A message offers no more commands than this.
const OFFERS_MAX: usize = 6;

/// What the operator has chosen. Without any choice, everything is taken.
#[derive(Default)]
pub struct Selection {
    /// The values of `--only`: folders, or the files of a stack.
    pub only: Vec<PathBuf>,
    /// The values of `--file`: names that count in every folder, or paths.
    pub files: Vec<PathBuf>,
    /// The values of `--profile`.
    pub profiles: Vec<String>,
    /// True if `--only` has named the files of all folders by one name.
    pub is_by_file_name: bool,
    /// The command line, to which a message adds an option.
    pub command: String,
}

impl Selection {
    /// Makes the paths relative to the root of the tree.
    ///
    /// # Errors
    /// Fails if git has nothing at one of them.
    pub(super) fn make_relative(&mut self, tree: &Tree) -> Result<(), Problem> {
        self.expand_file_name(tree);
        for path in &mut self.only {
            *path = path_from_top(tree, path);
            if !tree.files.iter().any(|file| file.starts_with(&*path)) {
                let mut known = Vec::new();
                for file in tree.compose_files() {
                    known.extend(file.ancestors().filter_map(Path::to_str));
                }
                return Err(unknown_path("--only", path, known));
            }
        }
        for path in &mut self.files {
            *path = normal(path);
            if !tree.files.iter().any(|file| is_name_or_path_of(path, file)) {
                let known = tree.compose_files().into_iter().map(|file| name_of(file));
                return Err(unknown_path("--file", path, known.collect()));
            }
        }
        Ok(())
    }

    /// Replaces a single `--only` that is no path with the files of that name in all active folders.
    fn expand_file_name(&mut self, tree: &Tree) {
        let [name] = &self.only[..] else { return };
        if tree.files.contains(name) || name.exists() {
            return;
        }
        let mut files = Vec::new();
        for file in &tree.files {
            if is_name_or_path_of(name, file) && inactive::by_name(folder_of(file)).is_none() {
                files.push(file.clone());
            }
        }
        if !files.is_empty() {
            self.only = files;
            self.is_by_file_name = true;
        }
    }

    /// Returns true if all stacks in and below a folder are asked for.
    pub(super) fn covers(&self, folder: &Path) -> bool {
        self.only.is_empty() || self.only.iter().any(|only| folder.starts_with(only))
    }

    /// The part of a folder's path that the operator has not named.
    pub(super) fn unnamed_part<'p>(&self, folder: &'p Path) -> &'p Path {
        let remainders = self.only.iter().filter_map(|only| folder.strip_prefix(only).ok());
        remainders.min_by_key(|path| path.as_os_str().len()).unwrap_or(folder)
    }

    /// Returns true if `--only` names this very folder, or a file in it.
    pub(super) fn names_folder(&self, tree: &Tree, folder: &Path) -> bool {
        self.only.iter().any(|only| only == folder)
            || !self.files_from_only(tree, folder).is_empty()
    }

    /// The files that are named one by one.
    pub(super) fn named_files<'t>(&self, tree: &'t Tree) -> Vec<&'t PathBuf> {
        tree.files.iter().filter(|file| self.names_file(file)).collect()
    }

    fn names_file(&self, file: &Path) -> bool {
        if self.only.iter().any(|only| only == file) {
            return true;
        }
        self.covers(file) && self.files.iter().any(|value| is_name_or_path_of(value, file))
    }

    /// The chosen files of a folder's stack, if there are any. Those of `--file` are laid over its
    /// default file, unless they read that themselves.
    pub(super) fn files_in(&self, tree: &Tree, folder: &Path) -> Option<Vec<PathBuf>> {
        let from_only = self.files_from_only(tree, folder);
        if !from_only.is_empty() {
            return Some(from_only);
        }
        let default_file = tree.default_files(folder).into_iter().next();
        let mut files = Vec::new();
        for value in &self.files {
            if let Some(file) = file_for_stack(tree, folder, value)
                && !files.contains(&file)
                && default_file.as_ref() != Some(&file)
            {
                files.push(file);
            }
        }
        if files.is_empty() {
            return None;
        }
        if let Some(default_file) = default_file
            && !files.iter().any(|file| tree.named_by(file).contains(&default_file))
        {
            files.insert(0, default_file);
        }
        Some(files)
    }

    fn files_from_only(&self, tree: &Tree, folder: &Path) -> Vec<PathBuf> {
        let mut files = self.only.clone();
        files.retain(|path| tree.files.contains(path) && folder_of(path) == folder);
        files
    }

    /// The command line that writes the files of this one anew.
    pub(super) fn command_with_replace(&self) -> String {
        format!("{} --replace", self.command)
    }

    /// That command line once for each of the `values` of an option.
    pub(super) fn offer(&self, option: &str, values: &[&str]) -> String {
        let mut commands = Vec::new();
        for value in values.iter().take(OFFERS_MAX) {
            commands.push(format!("`{} {option} {} --replace`", self.command, shell_word(value)));
        }
        if values.len() > OFFERS_MAX {
            commands.push("the like".to_owned());
        }
        commands.join(" or ")
    }
}

/// A path counts from the current folder if it exists there and lies in the tree, and else from the top.
fn path_from_top(tree: &Tree, path: &Path) -> PathBuf {
    let absolute = real(&sys::env::current_dir()).join(path);
    match normal(&absolute).strip_prefix(&tree.top) {
        Ok(relative) if absolute.exists() => relative.to_path_buf(),
        Ok(_) | Err(_) => normal(path),
    }
}

/// The file that a value of `--file` adds to the stack of a folder, if any.
fn file_for_stack(tree: &Tree, folder: &Path, value: &Path) -> Option<PathBuf> {
    let is_path = tree.files.contains(value) && folder_of(value) != Path::new("");
    if is_path {
        return (tree.home_of(value) == folder).then(|| value.to_path_buf());
    }
    let file = folder.join(name_of(value));
    (is_name_or_path_of(value, &file) && tree.files.contains(&file)).then_some(file)
}

/// A bare name does not count in hidden folders.
fn is_name_or_path_of(value: &Path, file: &Path) -> bool {
    value == file || value == Path::new(name_of(file)) && !is_hidden(folder_of(file))
}

fn unknown_path(option: &str, path: &Path, known: Vec<&str>) -> Problem {
    let path = path.to_string_lossy();
    let resolution = match nearest(&path, known) {
        Some(near) => format!("did you mean {near}?"),
        None => "give a path from the top of the repository, and push it first".to_owned(),
    };
    Problem::setup(Cause::NoStacks, format!("{option}: the repository has no {path}"), resolution)
}
