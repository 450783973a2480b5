//! The ways in which a repository keeps the compose files of its stacks.

use std::collections::BTreeSet;
use std::path::Path;
use std::path::PathBuf;

use super::draft::Draft;
use super::entry::{DraftService, service_name};
use super::tree::{Tree, folder_of, name_of};
use crate::config::default_files;
use crate::config::value::name::NAME;
use crate::config::value::name::normalised_project;
use crate::text::glob::wildcard;

/// What a `discover` entry takes for a stack.
#[derive(Clone, PartialEq)]
pub enum Layout {
    /// A folder, with the files that compose finds by itself.
    Default,
    /// A folder, with those of these files that it has.
    Named(Vec<String>),
    /// Each file that matches these `names`.
    Files { names: String, project: Option<&'static str> },
}

impl Layout {
    /// The layouts that the stacks of a draft suggest, the plainest first.
    pub fn candidates(draft: &Draft) -> Vec<Layout> {
        let is_default = |name: &str| default_files::names().any(|it| it == name);
        let is_common = |name: &str| {
            draft.selection.files.contains(&name.into())
                || draft.files().filter(|it| name_of(it) == name).count() > 1
        };
        let mut names: Vec<String> = Vec::new();
        for name in draft.files().map(|it| name_of(it)).filter(|it| {
            is_default(it) && !it.contains("override") || !is_default(it) && is_common(it)
        }) {
            if !names.iter().any(|known| known == name) {
                names.push(name.to_owned());
            }
        }
        names.sort_by_key(|name| !is_default(name));
        let mut all = vec![Layout::Default];
        all.extend(names.iter().any(|it| !is_default(it)).then_some(Layout::Named(names)));
        let files: Vec<&DraftService> =
            draft.services.iter().filter(|it| !name_of(it.main()).contains("compose")).collect();
        if files.len() > 1 {
            let endings =
                BTreeSet::from_iter(files.iter().filter_map(|it| it.main().extension()?.to_str()));
            let names =
                format!("*.{}", endings.first().filter(|_| endings.len() == 1).unwrap_or(&"y*ml"));
            all.extend(
                [None, Some(NAME)].map(|project| Layout::Files { names: names.clone(), project }),
            );
        }
        all
    }

    /// The files of the stack that it finds at the place of a compose file.
    pub fn files_at(&self, tree: &Tree, file: &Path) -> Vec<PathBuf> {
        match self {
            Layout::Default => tree.default_files(folder_of(file)),
            Layout::Named(names) => names
                .iter()
                .map(|it| file.with_file_name(it))
                .filter(|it| tree.files.contains(it))
                .collect(),
            Layout::Files { names, .. } => {
                let is_match = wildcard(names, name_of(file))
                    && !name_of(file).starts_with(['.', '_'])
                    && tree.yaml(file).is_stack();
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
