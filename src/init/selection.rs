//! The folders and compose files that the command line asks for.

use std::path::{Path, PathBuf};

use super::discover::inactive;
use super::discover::tree::{Tree, folder_of, is_hidden, name_of};
use crate::problem::{Cause, Problem};
use crate::sys;
use crate::sys::disk::fs::real;
use crate::sys::disk::path::normal;
use crate::text::sanitize::shell_word;
use crate::text::suggest::nearest;

/// A message offers no more commands than this.
const OFFERS_MAX: usize = 6;

/// What the operator has chosen. Without any choice, everything is taken.
#[derive(Default)]
pub(crate) struct Selection {
    /// The values of `--only`: folders, or the files of a stack.
    pub only: Vec<PathBuf>,
    /// The values of `--file`: names that count in every folder, or paths.
    pub files: Vec<PathBuf>,
    /// The values of `--profile`.
    pub profiles: Vec<String>,
    /// True if `--only` has named the files of all folders by one name.
    pub is_by_name: bool,
    /// The command line, to which a message adds an option.
    pub command: String,
}

impl Selection {
    /// Makes the paths relative to the root of the tree.
    ///
    /// # Errors
    /// Fails if git has nothing at one of them.
    pub(super) fn place_in(&mut self, tree: &Tree) -> Result<(), Problem> {
        if let [name] = &self.only[..]
            && !tree.files.contains(name)
            && !name.exists()
        {
            let files = tree.files.iter().filter(|file| {
                is_meant(name, file) && inactive::by_name(folder_of(file)).is_none()
            });
            if let files @ [_, ..] = &Vec::from_iter(files.cloned())[..] {
                (self.only, self.is_by_name) = (files.to_vec(), true);
            }
        }
        for path in &mut self.only {
            let here = real(&sys::env::current_dir()).join(&*path);
            let inside = normal(&here).strip_prefix(&tree.top).map(Path::to_path_buf).ok();
            *path = inside.filter(|_| here.exists()).unwrap_or_else(|| normal(path));
            if !tree.files.iter().any(|file| file.starts_with(&*path)) {
                let files = tree.compose_files();
                let known = files.iter().flat_map(|file| file.ancestors()).filter_map(Path::to_str);
                return Err(unknown("--only", path, known.collect()));
            }
        }
        for path in &mut self.files {
            *path = normal(path);
            if !tree.files.iter().any(|file| is_meant(path, file)) {
                let known = tree.compose_files().into_iter().map(|file| name_of(file));
                return Err(unknown("--file", path, known.collect()));
            }
        }
        Ok(())
    }

    /// Returns true if all stacks in and below a folder are asked for.
    pub(super) fn covers(&self, folder: &Path) -> bool {
        self.only.is_empty() || self.only.iter().any(|only| folder.starts_with(only))
    }

    /// The part of a folder's path that the operator has not named.
    pub(super) fn unnamed<'p>(&self, folder: &'p Path) -> &'p Path {
        let rests = self.only.iter().filter_map(|only| folder.strip_prefix(only).ok());
        rests.min_by_key(|rest| rest.as_os_str().len()).unwrap_or(folder)
    }

    /// Returns true if `--only` names this very folder, or a file in it.
    pub(super) fn names(&self, tree: &Tree, folder: &Path) -> bool {
        self.only.iter().any(|only| only == folder) || !self.exact_files(tree, folder).is_empty()
    }

    /// The files that are named one by one.
    pub(super) fn named_files<'t>(&self, tree: &'t Tree) -> Vec<&'t PathBuf> {
        let is_named = |file: &&PathBuf| {
            self.only.contains(file)
                || self.covers(file) && self.files.iter().any(|it| is_meant(it, file))
        };
        tree.files.iter().filter(is_named).collect()
    }

    /// The chosen files of a folder's stack, if there are any. Those of `--file` are laid over its
    /// default file, unless they read that themselves.
    pub(super) fn files_in(&self, tree: &Tree, folder: &Path) -> Option<Vec<PathBuf>> {
        let exact = self.exact_files(tree, folder);
        if !exact.is_empty() {
            return Some(exact);
        }
        let main = tree.default_files(folder).into_iter().next();
        let mut files = Vec::new();
        for wanted in &self.files {
            let is_part = tree.files.contains(wanted) && folder_of(wanted) != Path::new("");
            let file = if is_part { wanted.clone() } else { folder.join(name_of(wanted)) };
            let is_new = !files.contains(&file) && main.as_ref() != Some(&file);
            let is_here =
                if is_part { tree.home_of(&file) == folder } else { is_meant(wanted, &file) };
            if is_new && is_here && tree.files.contains(&file) {
                files.push(file);
            }
        }
        files.first()?;
        let main = main.filter(|main| files.iter().all(|it| !tree.named_by(it).contains(main)));
        Some(main.into_iter().chain(files).collect())
    }

    fn exact_files(&self, tree: &Tree, folder: &Path) -> Vec<PathBuf> {
        let files = self.only.iter().filter(|only| tree.files.contains(*only));
        files.filter(|file| folder_of(file) == folder).cloned().collect()
    }

    /// The command line that writes the files of this one anew.
    pub(super) fn again(&self) -> String {
        format!("{} --replace", self.command)
    }

    /// That command line once for each of the `values` of an option.
    pub(super) fn offer(&self, option: &str, values: &[&str]) -> String {
        let command =
            |value: &&str| format!("`{} {option} {} --replace`", self.command, shell_word(value));
        let mut commands: Vec<String> = values.iter().take(OFFERS_MAX).map(command).collect();
        commands.extend((values.len() > OFFERS_MAX).then(|| "the like".to_owned()));
        commands.join(" or ")
    }
}

/// Returns true if a value of `--file` means this file.
fn is_meant(wanted: &Path, file: &Path) -> bool {
    wanted == file || wanted == Path::new(name_of(file)) && !is_hidden(folder_of(file))
}

fn unknown(option: &str, path: &Path, known: Vec<&str>) -> Problem {
    let path = path.to_string_lossy();
    let resolution = match nearest(&path, known) {
        Some(near) => format!("did you mean {near}?"),
        None => "give a path from the top of the repository, and push it first".to_owned(),
    };
    Problem::setup(Cause::NoStacks, format!("{option}: the repository has no {path}"), resolution)
}
