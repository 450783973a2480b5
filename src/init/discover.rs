//! Finds the stacks of a repository by the names of its files. Runs no compose.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::draft::{Draft, DraftService, TEXT_BYTES_MAX, listed};
use crate::config::disk::OVERRIDES;
use crate::config::value::name::normalised_project;
use crate::docker::dotenv::assignments;
use crate::git::{self, Git};
use crate::problem::Problem;
use crate::problem::foreign::decrypt::is_encrypted;
use crate::sys::fs::{real, text_or_empty};
use crate::sys::path::normal;

/// The files that compose looks for, best first (compose-go `DefaultFileNames`).
const DEFAULT_NAMES: &[&str] =
    &["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];

/// Lists the files that a plain `docker compose` would read in each folder. Files that others
/// include or extend make no stack of their own.
pub fn stacks(git: &Git<'_>) -> Result<Vec<Vec<PathBuf>>, Problem> {
    let files = independent_files(git)?;
    let folders: BTreeSet<&Path> = files.iter().filter_map(|file| file.parent()).collect();
    let mut stacks = Vec::new();
    for folder in folders {
        let dotenv = assignments(&text_of(git, &folder.join(".env")));
        if let Some(named) = dotenv.iter().rfind(|variable| variable.key == "COMPOSE_FILE") {
            stacks.push(named.value.split(':').map(|name| normal(&folder.join(name))).collect());
        } else {
            stacks.extend(default_files(folder, |file| files.contains(file)));
        }
    }
    Ok(stacks)
}

/// The compose file and the override that compose reads in a folder if it is given no file.
pub fn default_files(folder: &Path, exists: impl Fn(&Path) -> bool) -> Option<Vec<PathBuf>> {
    let first_of =
        |names: &[&str]| names.iter().map(|name| folder.join(name)).find(|file| exists(file));
    Some([first_of(DEFAULT_NAMES)?].into_iter().chain(first_of(OVERRIDES)).collect())
}

/// Adds a service for each stack, named after its folder.
pub fn add_services(git: &Git<'_>, draft: &mut Draft) -> Result<(), Problem> {
    for files in stacks(git)? {
        let first = git.top().join(&files[0]);
        let folder = first.parent().and_then(Path::file_name).unwrap_or_default();
        let usual = normalised_project(&folder.to_string_lossy());
        let name = draft.unused_name(if usual.is_empty() { "stack" } else { &usual });
        // Folders of the same name would share a project, and so their volumes.
        let compose_project_name = Some(name.clone()).filter(|name| *name != usual);
        let compose_files = vec![files];
        draft.services.push(DraftService {
            name,
            compose_files,
            compose_project_name,
            ..DraftService::default()
        });
    }
    if !draft.services.is_empty() {
        draft.notes.push(
            "the stacks were found by file name, and the first sync starts all of them. Remove \
             those that are not for this host, and add profiles and env_file where needed"
                .to_owned(),
        );
    }
    note_encrypted(git, draft)?;
    note_idle(git, draft)
}

/// Notes the encrypted env files: those that are named like one, or by a compose file.
fn note_encrypted(git: &Git<'_>, draft: &mut Draft) -> Result<(), Problem> {
    let tracked = tracked_files(git)?;
    let named = named_by(git, tracked.iter().filter(|file| is_compose_file(file)));
    let mut encrypted = tracked;
    encrypted.retain(|file| {
        (file_name(file).contains("env") || named.contains(file))
            && assignments(&text_of(git, file)).iter().any(|one| is_encrypted(&one.value))
    });
    if !encrypted.is_empty() {
        draft.notes.push(format!(
            "encrypted with sops: {}. No container is created with such values: have env_command \
             decrypt them",
            listed(&encrypted)
        ));
    }
    Ok(())
}

/// Notes the compose files of the repository that are in no service.
pub fn note_idle(git: &Git<'_>, draft: &mut Draft) -> Result<(), Problem> {
    let mut idle = independent_files(git)?;
    idle.retain(|file| draft.files().all(|used| used != file));
    if !idle.is_empty() {
        draft.notes.push(format!("not known to be in use, so left out: {}", listed(&idle)));
    }
    Ok(())
}

/// The compose files that no other of them names.
fn independent_files(git: &Git<'_>) -> Result<BTreeSet<PathBuf>, Problem> {
    let mut files = tracked_files(git)?;
    files.retain(|file| is_compose_file(file));
    Ok(&files - &named_by(git, files.iter()))
}

fn tracked_files(git: &Git<'_>) -> Result<BTreeSet<PathBuf>, Problem> {
    let Some(head) = git.commit("HEAD")? else { return Ok(BTreeSet::new()) };
    Ok(git::tree::list(git, &head.tree)?.entries().map(|entry| entry.path.into()).collect())
}

/// Returns true for a YAML file with `compose` in its name. Hidden folders, such as `.devcontainer`,
/// do not count.
fn is_compose_file(file: &Path) -> bool {
    let name = file_name(file);
    name.contains("compose")
        && (name.ends_with(".yml") || name.ends_with(".yaml"))
        && !file.iter().any(|part| part.as_encoded_bytes().starts_with(b"."))
}

fn file_name(file: &Path) -> &str {
    file.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

/// The other paths that the words of `files` may mean.
fn named_by<'f>(git: &Git<'_>, files: impl Iterator<Item = &'f PathBuf>) -> BTreeSet<PathBuf> {
    let mut named = BTreeSet::new();
    for file in files {
        for line in text_of(git, file).lines() {
            let code = line.split('#').next().unwrap_or_default();
            let words = code.split(|c: char| c.is_whitespace() || "'\",[]{}".contains(c));
            let paths = words.map(|word| normal(&file.with_file_name(word)));
            named.extend(paths.filter(|path| path != file));
        }
    }
    named
}

/// The text of a file of the tree; empty behind a link that leaves it.
fn text_of(git: &Git<'_>, file: &Path) -> String {
    let path = real(&git.top().join(file));
    git.inside(&path).map(|_| text_or_empty(&path, TEXT_BYTES_MAX)).unwrap_or_default()
}
