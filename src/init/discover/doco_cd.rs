//! Reads the file in which doco-cd is told the project names and files of a repository's stacks.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::tree::{Tree, folder_of, name_of};
use crate::init::draft::Draft;
use crate::init::entry::DraftService;
use renew_base::sys::disk::path::{is_yaml, normal};
use renew_base::text::yaml::{Incomplete, Yaml};
use renew_core::config::value::name::normalised_project;

const FILES: [&str; 2] = [".doco-cd.yaml", ".doco-cd.yml"];

/// One document of that file.
pub struct Deployment {
    /// The compose project.
    pub project: String,
    /// The project directory.
    pub folder: PathBuf,
    /// The compose files that git has; empty for the default ones.
    pub files: Vec<PathBuf>,
    /// The profiles.
    pub profiles: Vec<String>,
    /// The files of its variables.
    pub env_files: Vec<PathBuf>,
}

/// Lists the stacks that the tree tells doco-cd to deploy by name.
pub fn deployments(tree: &Tree) -> Vec<Deployment> {
    documents(tree).iter().filter_map(|document| deployment(tree, document)).collect()
}

fn documents(tree: &Tree) -> Vec<Yaml> {
    let file = FILES.iter().map(Path::new).find(|file| tree.files.contains(*file));
    file.map(|file| documents_in(tree, file)).unwrap_or_default()
}

fn documents_in(tree: &Tree, file: &Path) -> Vec<Yaml> {
    Yaml::read_each(&tree.text(file)).unwrap_or_else(Incomplete::known_part)
}

/// Names the variables that doco-cd supplied, from its files in any folder and for any target.
pub fn note_variables(tree: &Tree, draft: &mut Draft) {
    let is_near = |file: &Path| {
        let mut folders = draft.services.iter().map(DraftService::folder);
        draft.selection.covers(file) || folders.any(|it| it.starts_with(folder_of(file)))
    };
    let files = tree.files.iter().filter(|it| name_of(it).starts_with(".doco-cd") && is_yaml(it));
    for file in Vec::from_iter(files.filter(|it| is_near(it))) {
        if Yaml::read_each(&tree.text(file)).is_err() {
            draft.notes.push(format!(
                "a part of {} cannot be read. Compare its projects, files and variables with this \
                 configuration",
                file.display()
            ));
        }
        let mut names = BTreeSet::new();
        for document in documents_in(tree, file) {
            for section in ["external_secrets", "environment"] {
                names.extend(document.keys(&[section]).into_iter().map(str::to_owned));
            }
        }
        if !names.is_empty() {
            draft.notes.push(format!(
                "doco-cd supplied {} through {}, and renew does not. Put each into an env_file, or have \
                 env_command print it. Until then it is blank, or has the default of the compose file. To \
                 keep the references to a secret manager in git, see \"Name the secrets in git\" in \
                 docs/secrets.md",
                Vec::from_iter(names).join(", "),
                file.display()
            ));
        }
    }
}

/// Writes `remove_orphans` for the stacks for which the owner has turned it off in doco-cd.
pub fn keep_orphans(tree: &Tree, draft: &mut Draft) {
    for document in documents(tree).iter().filter(|it| is_keeping(it)) {
        let folder = normal(Path::new(document.value(&["working_dir"]).unwrap_or_default()));
        for service in draft.services.iter_mut().filter(|it| it.folder().starts_with(&folder)) {
            service.remove_orphans = Some(false);
        }
    }
}

fn is_keeping(document: &Yaml) -> bool {
    document.value(&["remove_orphans"]).is_some_and(|it| it.eq_ignore_ascii_case("false"))
}

fn deployment(tree: &Tree, yaml: &Yaml) -> Option<Deployment> {
    let switches = [&["auto_discover"][..], &["auto_discovery"], &["auto_discovery", "enabled"]];
    if switches.iter().any(|path| yaml.value(path) == Some("true")) {
        // The projects are named after their folders, as compose does.
        return None;
    }
    let project = Some(normalised_project(yaml.value(&["name"])?)).filter(|it| !it.is_empty())?;
    let folder = normal(Path::new(yaml.value(&["working_dir"]).unwrap_or_default()));
    let paths = |key| -> Vec<PathBuf> {
        yaml.values(&[key]).iter().map(|name| normal(&folder.join(name))).collect()
    };
    let (mut files, env_files) = (paths("compose_files"), paths("env_files"));
    files.retain(|file| tree.files.contains(file));
    let profiles = yaml.values(&["profiles"]).into_iter().map(str::to_owned).collect();
    Some(Deployment { project, folder, files, profiles, env_files })
}
