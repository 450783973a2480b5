//! Reads the file in which doco-cd is told the project names and files of a repository's stacks.

use std::path::{Path, PathBuf};

use super::tree::Tree;
use crate::config::value::name::normalised_project;
use crate::sys::path::normal;
use crate::text::yaml::Yaml;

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
    let file = FILES.iter().map(Path::new).find(|file| tree.files.contains(*file));
    let text = file.map(|file| tree.text(file)).unwrap_or_default();
    text.split("\n---").filter_map(|document| deployment(tree, &Yaml::read(document))).collect()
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
