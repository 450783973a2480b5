//! Finds the stacks of a new clone that already run from another one. Changes no container.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::draft::Draft;
use super::selection::Selection;
use renew_base::sys::container::{self, Access, OwnMount};
use renew_base::sys::disk::fs::real;
use renew_base::text::sanitize::shell_word;

/// Notes those stacks, with the command that takes them over. A host without an engine has none.
pub fn note_other_clones(selection_without_url: &Selection, draft: &mut Draft) {
    let Ok(loaded) = draft.load() else { return };
    let top = real(&loaded.config.repo.dir);
    let mut by_tree: BTreeMap<PathBuf, BTreeSet<&str>> = BTreeMap::new();
    for container in draft.running.iter().filter(|it| !it.is_renew()) {
        let Some(directory) = container.working_dir.as_deref().map(Path::new) else { continue };
        let tree = draft.services.iter().find_map(|service| {
            let is_same_project = draft.projects.get(service.main()) == Some(&container.project);
            let depth = service.folder().iter().count();
            (is_same_project && directory.ends_with(service.folder()))
                .then(|| directory.ancestors().nth(depth))?
        });
        if let Some(tree) = tree.filter(|tree| real(tree) != top) {
            by_tree.entry(tree.to_owned()).or_default().insert(&container.project);
        }
    }
    for (tree, projects) in by_tree {
        let command = selection_without_url.command_with_replace();
        let command = match container::own() {
            Some(own) => {
                let mount = shell_word(OwnMount::same(&tree, Access::Write).text());
                command.replacen("renew", &own.docker_run(&["-v", &mount]), 1)
            }
            None => {
                format!("cd {} && {command}", shell_word(&tree))
            }
        };
        draft.notes.insert(0, format!(
            "these stacks already run from {}: {}. This clone lacks the files that are not in git, such as \
             `.env` and data. If that is a clone too, take it over instead, with `{command}`",
            tree.display(),
            Vec::from_iter(projects).join(", ")
        ));
    }
}
