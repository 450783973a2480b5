//! Finds and deletes the references to local work that a move has saved. Saves none.

use std::path::Path;

use super::handle::Git;
use super::stash::{LocalWork, SAVED, SavedWork};
use super::submodules::connected;
use crate::problem::Problem;

/// Adds to the work that a move saved in the tree what it saved in submodules, as `save_as`.
#[must_use]
pub fn with_submodules(git: &Git<'_>, own: Option<SavedWork>, save_as: &str) -> Vec<SavedWork> {
    let (mut all, reference) = (Vec::from_iter(own), format!("{SAVED}/{save_as}"));
    for module in all_submodules(git) {
        // A record of edits is a merge, whose first parent is what was checked out.
        let format = ["-m", "--first-parent", "--format=%p%x00%h %s", "--name-only", "-z"];
        let Ok(shown) = module.check(&[&["show"], &format[..], &[&reference, "--"]].concat())
        else {
            continue;
        };
        let text = shown.text();
        let mut fields = text.split_terminator('\0').map(|field| field.trim_start_matches('\n'));
        let (parents, subject) = (fields.next().unwrap_or_default(), fields.next());
        let mut work = LocalWork::default();
        if parents.contains(' ') {
            let inside = git.inside(&module.top).unwrap_or(&module.top);
            work.edited = fields.map(|path| inside.join(path).display().to_string()).collect();
        } else {
            work.commits.extend(subject.map(str::to_owned));
        }
        all.push(SavedWork::new(&module, reference.clone(), work));
    }
    all
}

/// Deletes a reference to saved work from the tree or submodule whose git directory is
/// `repository`. Git's garbage collection removes the objects later.
///
/// # Errors
/// When git fails.
pub fn delete(git: &Git<'_>, repository: &Path, reference: &str) -> Result<(), Problem> {
    let mut all = std::iter::once(git.clone()).chain(all_submodules(git));
    if let Some(owner) = all.find(|one| one.common_dir() == repository)
        && Path::new(reference).starts_with(SAVED)
    {
        owner.check(&["update-ref", "-d", reference])?;
    }
    Ok(())
}

fn all_submodules<'a>(git: &Git<'a>) -> Vec<Git<'a>> {
    let mut all = connected::open_all(git);
    all.extend(all.iter().flat_map(all_submodules).collect::<Vec<_>>());
    all
}
