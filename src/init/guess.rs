//! The services that `init` would make of a tree, for a check without a configuration.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::discover;
use super::discover::inactive;
use super::discover::tree::{SAMPLES, Tree, folder_of, is_called, is_hidden, name_of};
use super::draft::Draft;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::path::is_yaml;
use renew_base::text::yaml::may_be_stack;
use renew_core::config::discover::AllStacks;

/// Finds the stacks among the `files` below `top`, for whichever host.
pub fn guess_stacks(top: &Path, files: &BTreeSet<PathBuf>) -> Result<AllStacks, Problem> {
    let tree = Tree { top: top.to_owned(), files: files.clone() };
    let mut draft = Draft::new(&top.join("renew.json"), "");
    match discover::add_services(&tree, name_of(top), &mut draft) {
        Err(problem) if problem.cause != Cause::NoStacks => return Err(problem),
        _ => draft.patterns.clear(),
    }
    let named = tree.compose_files();
    let single = Vec::from_iter(
        draft.services.iter().map(|it| it.main()).filter(|it| !named.iter().any(|file| file == it)),
    );
    let mut found = AllStacks::default();
    for file in files.iter().filter(|it| is_yaml(it) && !is_hidden(it) && !is_called(it, SAMPLES)) {
        let is_alike =
            |it: &&Path| folder_of(it) == folder_of(file) || name_of(it) == name_of(file);
        let is_apart = draft.services.iter().all(|it| !file.starts_with(it.folder()));
        let looks_like_stack = named.contains(&file)
            || single.iter().any(is_alike)
            || is_apart
                && (draft.services.is_empty() || !single.is_empty())
                && may_be_stack(&tree.text(file));
        let is_template = || tree.text(file).contains("{% ");
        if looks_like_stack
            && !is_template()
            && inactive::by_name(&file.with_extension("")).is_none()
        {
            found.candidates.insert(file.clone());
        }
    }
    // One at a time, since no host need have them all.
    for service in std::mem::take(&mut draft.services) {
        draft.services = vec![service];
        found.services.extend(draft.load()?.config.services);
    }
    Ok(found)
}
