//! Finds and deletes the references to local work that a move has saved. Saves none.

use std::fs;
use std::path::{Path, PathBuf};

use super::closed_files;
use super::stash::{LocalWork, SAVED, SavedWork};
use crate::git::handle::Git;
use crate::git::submodules::connected;
use renew_base::problem::Problem;

/// Adds to the work that a move saved in the tree what it saved in submodules, as `save_as`.
pub fn with_submodules(git: &Git<'_>, own: Option<SavedWork>, save_as: &str) -> Vec<SavedWork> {
    let (mut all, reference) = (Vec::from_iter(own), format!("{SAVED}/{save_as}"));
    for module in all_submodules(git) {
        all.extend(read(git, &module, &reference));
    }
    all
}

/// Finds the saved work of the tree whose references are not among the `listed`. Starts git only
/// if there is any, and overlooks references that somebody has packed.
pub fn unlisted(git: &Git<'_>, listed: &[&str]) -> Vec<SavedWork> {
    let mut found = Vec::new();
    for file in fs::read_dir(git.common_dir().join(SAVED)).into_iter().flatten().flatten() {
        let reference = format!("{SAVED}/{}", file.file_name().to_string_lossy());
        let is_lock = file.path().extension().is_some_and(|it| it == "lock");
        if !is_lock && !listed.contains(&reference.as_str()) {
            found.extend(read(git, git, &reference));
        }
    }
    found.sort_by(|one, other| one.reference.cmp(&other.reference));
    found
}

/// Reads what a reference keeps.
fn read(top_repo: &Git<'_>, repo_or_submodule: &Git<'_>, reference: &str) -> Option<SavedWork> {
    // A record of edits is a merge, whose first parent is what was checked out.
    let format = ["-m", "--first-parent", "--format=%p%x00%h %s", "--name-only", "-z"];
    let shown =
        repo_or_submodule.check(&[&["show"], &format[..], &[reference, "--"]].concat()).ok()?;
    let text = shown.text();
    let mut fields = text.split_terminator('\0').map(|field| field.trim_start_matches('\n'));
    let (parents, subject) = (fields.next().unwrap_or_default(), fields.next());
    let mut work = LocalWork::default();
    let copies = closed_files::copies_of(repo_or_submodule, reference);
    if parents.contains(' ') || copies.is_some() {
        let inside = top_repo.inside(&repo_or_submodule.top).unwrap_or(&repo_or_submodule.top);
        let closed = copies.iter().flat_map(|folder| closed_files::list(folder));
        let paths = fields.map(PathBuf::from).chain(closed);
        work.edited = paths.map(|path| inside.join(path).display().to_string()).collect();
    } else {
        work.commits.extend(subject.map(str::to_owned));
    }
    Some(SavedWork::new(repo_or_submodule, reference.to_owned(), work))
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
