//! Finds the stacks of a repository by the names of its files. Runs no compose.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::draft::{Draft, DraftService, TEXT_BYTES_MAX, listed};
use crate::config::disk::OVERRIDES;
use crate::config::value::name::normalised_project;
use crate::docker::dotenv::assignments;
use crate::git::{self, Git};
use crate::problem::Problem;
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
    note_idle(git, draft)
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

/// The YAML files with `compose` in their name that no other of them names. Hidden folders, such as
/// `.devcontainer`, do not count.
fn independent_files(git: &Git<'_>) -> Result<BTreeSet<PathBuf>, Problem> {
    let Some(head) = git.commit("HEAD")? else { return Ok(BTreeSet::new()) };
    let (mut files, mut named) = (BTreeSet::new(), BTreeSet::new());
    for entry in git::tree::list(git, &head.tree)?.entries() {
        let name = entry.path.rsplit('/').next().unwrap_or_default();
        let is_compose =
            name.contains("compose") && (name.ends_with(".yml") || name.ends_with(".yaml"));
        if !is_compose || entry.path.split('/').any(|part| part.starts_with('.')) {
            continue;
        }
        let file = PathBuf::from(entry.path);
        for line in text_of(git, &file).lines() {
            let code = line.split('#').next().unwrap_or_default();
            let words = code.split(|c: char| c.is_whitespace() || "'\",[]{}".contains(c));
            let paths = words.map(|word| normal(&file.with_file_name(word)));
            named.extend(paths.filter(|path| *path != file));
        }
        files.insert(file);
    }
    Ok(&files - &named)
}

/// The text of a file of the tree; empty behind a link that leaves it.
fn text_of(git: &Git<'_>, file: &Path) -> String {
    let path = real(&git.top().join(file));
    git.inside(&path).map(|_| text_or_empty(&path, TEXT_BYTES_MAX)).unwrap_or_default()
}
