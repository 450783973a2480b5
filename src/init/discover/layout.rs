//! The ways in which a repository keeps the compose files of its stacks.

use std::path::{Path, PathBuf};

use super::tree::{Tree, folder_of, name_of};
use crate::init::entry::{DraftService, Layout, service_name};
use renew_base::text::glob::wildcard;
use renew_core::config::value::name::normalised_project;

impl Layout {
    /// The files of the stack that it finds at the place of a compose file.
    pub fn files_at(&self, tree: &Tree, file: &Path) -> Vec<PathBuf> {
        match self {
            Layout::Default => tree.discovered_files(folder_of(file)),
            Layout::Named(names) => names
                .iter()
                .map(|it| file.with_file_name(it))
                .filter(|it| tree.files.contains(it))
                .collect(),
            Layout::Files { names, .. } => {
                let is_match = wildcard(names, name_of(file))
                    && !name_of(file).starts_with(['.', '_'])
                    && tree.is_stack(file);
                Vec::from_iter(is_match.then(|| file.to_owned()))
            }
        }
    }

    /// The folder or file by which it knows a stack.
    pub fn place_of<'s>(&self, service: &'s DraftService) -> &'s Path {
        if matches!(self, Layout::Files { .. }) { service.main() } else { service.folder() }
    }

    /// Returns true if it gives a stack the project that this has.
    pub fn keeps_project(&self, tree: &Tree, service: &DraftService) -> bool {
        let of_compose = tree.project(service.folder(), &service.compose_files.concat());
        let given = match self {
            Layout::Files { project: Some(_), .. } => {
                &normalised_project(&service_name(service.main()))
            }
            _ => &of_compose,
        };
        service.compose_project_name.as_ref().unwrap_or(&of_compose) == given
    }
}
