//! Finds untracked files in the way of incoming paths, before anything changes. Such a file is
//! never touched and stops the move, unless an interrupted checkout of renew left it half written.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use super::moves::Move;
use super::{differences, partial_checkout, worktree_hash};
use crate::git::handle::Git;
use crate::git::objects::{Blob, Commit, LINK, SUBMODULE};
use crate::git::submodules::connected::StoreLink;
use crate::git::submodules::updates::SubmoduleUpdate;
use crate::git::submodules::{connected, updates};
use renew_base::problem::{Cause, Problem};

/// The state on disk of a path that is about to be written.
enum Destination<'m> {
    /// Nothing, or only files that the move itself replaces or removes.
    Free,
    /// An untracked file or link. It is harmless if it equals this incoming blob.
    Untracked(&'m Blob),
    /// Something that must not be touched.
    Taken(PathBuf),
}

/// Refuses a move that would overwrite or delete an untracked file.
///
/// # Errors
/// The first untracked path in the way, by name; or git fails.
pub fn check(git: &Git<'_>, moving: &[&Move], target: &Commit) -> Result<(), Problem> {
    let leaves = moving.iter().filter(|change| change.to.is_none());
    let leaves = leaves.map(|change| PathBuf::from(&change.name));
    let leaving = leaves.chain(updates::removed_paths(git, moving)?).collect();
    let mut untracked = Vec::new();
    for change in moving {
        match inspect(git, change, &leaving) {
            Destination::Free => {}
            Destination::Untracked(to) => untracked.push((*change, to)),
            Destination::Taken(by) => return Err(obstacle(git, &by, change)),
        }
    }
    let wanted: Vec<(&OsStr, &Blob)> =
        untracked.iter().map(|(change, to)| (change.name.as_os_str(), *to)).collect();
    let disk = worktree_hash::hash_paths(git, &wanted)?;
    let mut all_identical = true;
    for (change, to) in untracked {
        let is_identical = disk.get(change.name.as_os_str()).is_some_and(|file| file.oid == to.oid);
        if !is_identical {
            all_identical = false;
            if !partial_checkout::is_half_written(git, Path::new(&change.name), to) {
                return Err(obstacle(git, Path::new(&change.name), change));
            }
        }
    }
    if all_identical {
        partial_checkout::mark_finished(git);
    }
    check_submodules(git, moving, target)
}

fn inspect<'m>(git: &Git<'_>, change: &'m Move, leaving: &BTreeSet<PathBuf>) -> Destination<'m> {
    let (Some(to), false) = (&change.to, change.is_left_out) else { return Destination::Free };
    let path = Path::new(&change.name);
    for above in path.ancestors().skip(1).filter(|above| *above != Path::new("")) {
        let meta = git.top.join(above).symlink_metadata();
        match meta.is_ok_and(|meta| !meta.is_dir()) {
            // A link that the move removes must not be followed.
            true if leaving.contains(above) => return Destination::Free,
            true => return Destination::Taken(above.to_path_buf()),
            false => {}
        }
    }
    let Ok(meta) = git.top.join(path).symlink_metadata() else { return Destination::Free };
    if meta.is_dir() {
        // `check_submodules` inspects the content of a submodule.
        let is_submodule = to.mode == SUBMODULE;
        let foreign = if is_submodule { None } else { first_untracked_below(git, path, leaving) };
        return foreign.map_or(Destination::Free, Destination::Taken);
    }
    // A contested file stays, and holds up only those who use it.
    if leaving.contains(path) || change.is_contested() {
        return Destination::Free;
    }
    let kind_fits = if to.mode == LINK { meta.is_symlink() } else { meta.is_file() };
    match (&change.indexed, kind_fits) {
        // A tracked file may be replaced: local work in it is saved first.
        (Some(_), _) if meta.is_file() || meta.is_symlink() => Destination::Free,
        (None, true) => Destination::Untracked(to),
        (Some(_) | None, _) => Destination::Taken(path.to_path_buf()),
    }
}

/// Returns the first path below a folder that the move does not remove. Empty folders do not count.
fn first_untracked_below(
    git: &Git<'_>,
    folder: &Path,
    leaving: &BTreeSet<PathBuf>,
) -> Option<PathBuf> {
    let Ok(entries) = git.files().list(&git.top.join(folder)) else {
        return Some(folder.to_path_buf());
    };
    let mut paths: Vec<_> =
        entries.iter().filter_map(|entry| Some(folder.join(entry.file_name()?))).collect();
    paths.sort();
    paths.into_iter().find_map(|path| match git.top.join(&path).symlink_metadata() {
        Ok(meta) if meta.is_dir() => first_untracked_below(git, &path, leaving),
        Ok(_) if leaving.contains(path.as_path()) => None,
        Ok(_) | Err(_) => Some(path),
    })
}

fn obstacle(git: &Git<'_>, by: &Path, change: &Move) -> Problem {
    Problem::setup(
        Cause::UntrackedInTheWay,
        format!(
            "{} is not tracked by git, and the target brings {}",
            git.top.join(by).display(),
            change.path
        ),
        "move it away or delete it; nothing was changed",
    )
}

/// Applies [`check`] inside the submodules that move.
fn check_submodules(git: &Git<'_>, moving: &[&Move], target: &Commit) -> Result<(), Problem> {
    for SubmoduleUpdate { change, commit, mut module, .. } in updates::list(git, moving, target)? {
        match connected::connection(git, &change.name) {
            StoreLink::Own(store) if store == module.git_dir => {}
            // The folder is checked later, once the files of its old store are removed.
            StoreLink::Own(_) | StoreLink::Foreign => continue,
            // The index of the store does not describe this folder.
            StoreLink::Nothing => {
                let none = module.git_dir.join("index.none-yet");
                module.env.push(("GIT_INDEX_FILE".to_owned(), none));
            }
        }
        if module.top.is_dir() {
            let changes = differences::list(&module, &commit)?;
            let changes: Vec<&Move> = changes.iter().collect();
            check(&module, &changes, &commit)?;
        }
    }
    Ok(())
}
