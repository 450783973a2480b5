//! Moves the working tree and its submodules to the target, path by path. Saves local work first
//! and never touches an untracked file: one that is in the way stops the move.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::path::Path;

use super::filtered::{self, LfsFilter};
use super::index::{self, push_entry};
use super::moves::{Move, Moves, Written, movable};
use super::ownership::Ownerships;
use super::stash::{self, SavedWork};
use super::{bulk, differences, in_the_way, partial_checkout, sparse};
use crate::git::flush;
use crate::git::handle::Git;
use crate::git::objects::{Blob, Commit, SUBMODULE, attributes};
use crate::git::submodules::connected::StoreLink;
use crate::git::submodules::updates::SubmoduleUpdate;
use crate::git::submodules::{connected, gitmodules, updates};
use renew_base::problem::foreign::git::GitMessage;
use renew_base::problem::{Cause, Problem};

/// Moves files, index and branch to the target. Returns the local work that had to be saved.
///
/// # Errors
/// When an untracked file is in the way (nothing was moved then), or git fails.
pub fn follow(git: &Git<'_>, moves: &Moves<'_>) -> Result<Option<SavedWork>, Problem> {
    let (mut moving, mut failing) = split_by_filter(git, moves)?;
    in_the_way::check(git, &moving, moves.target)?;
    let saved = stash::save_local_work(git, moves, &moving)?;
    sparse::remove_replaced_files(git, moves, &mut moving)?;
    failing.extend(write_paths(git, moves, &moving)?);
    sparse::update_index(git, moves)?;
    let is_branch_behind = moves.from.head.id != moves.target.id;
    let mut entries = staying_entries(moves, &failing);
    let mut changes = moving.iter().chain(&moves.staying).chain(&failing);
    if is_branch_behind || changes.any(|change| change.to.is_none()) {
        entries.extend(vanished_entries(git, moves.target)?);
    }
    index::update(git, entries)?;
    if is_branch_behind {
        let [to, from] = [&moves.target.id, &moves.from.head.id];
        git.check(&["update-ref", "-m", "renew: follow", &moves.from.branch, to, from])?;
        flush::reference(git, &moves.from.branch)?;
    }
    Ok(saved)
}

/// Restores single paths from an earlier commit, without moving the branch. Returns the local edits
/// that had to be saved. The next [`follow`] corrects the index.
///
/// # Errors
/// When an untracked file is in the way (nothing was moved then), or git fails.
pub fn go_back(git: &Git<'_>, moves: &Moves<'_>) -> Result<Option<SavedWork>, Problem> {
    Ok(restore_paths(git, moves)?.0)
}

/// Like [`go_back`], and also returns whether every path was written.
fn restore_paths(git: &Git<'_>, moves: &Moves<'_>) -> Result<(Option<SavedWork>, bool), Problem> {
    let (moving, mut failing) = split_by_filter(git, moves)?;
    in_the_way::check(git, &moving, moves.target)?;
    let saved = stash::save_edits(git, moves, &moving)?;
    failing.extend(write_paths(git, moves, &moving)?);
    Ok((saved, failing.is_empty()))
}

/// Splits the movable paths into those that can be written and those that are denied or whose filter
/// is known to fail. The latter stay unchanged, and block only the services that use them.
fn split_by_filter<'m>(
    git: &Git<'_>,
    moves: &Moves<'m>,
) -> Result<(Vec<&'m Move>, Vec<&'m Move>), Problem> {
    let (denied, moving): (Vec<&Move>, Vec<&Move>) =
        movable(moves).into_iter().partition(|change| change.cannot_move());
    let mut failing = filtered::failing_if_declared(git, moves.target, &moving)?;
    log_failing(&failing);
    failing.extend(denied);
    Ok((moving.into_iter().filter(|change| !failing.contains(change)).collect(), failing))
}

/// Writes the target's version of these paths, including the content of submodules. Returns the
/// paths whose filter turned out to fail.
fn write_paths<'m>(
    git: &Git<'_>,
    moves: &Moves<'_>,
    moving: &[&'m Move],
) -> Result<Vec<&'m Move>, Problem> {
    for change in moving {
        if let Some(store) = updates::removed_store(git, change) {
            clear_submodule(git, &change.name, &store, moves.save_as)?;
        }
    }
    let (mut free, mut failing) = (moving.to_vec(), Vec::new());
    if let Err(problem) = check_out(git, &free, moves.target) {
        let may_be_filter =
            problem.cause == Cause::GitTimeout || GitMessage::SmudgeFailed.is_in(&problem.message);
        if may_be_filter {
            failing = filtered::failing(git, moves.target, &free, LfsFilter::Tried)?;
        }
        if failing.is_empty() {
            return Err(problem);
        }
        log_failing(&failing);
        free.retain(|change| !failing.contains(change));
        check_out(git, &free, moves.target)?;
    }
    move_submodules(git, moves, &free)?;
    Ok(failing)
}

/// Brings files and index to the target in these paths, and only in these.
fn check_out(git: &Git<'_>, moving: &[&Move], target: &Commit) -> Result<(), Problem> {
    if moving.is_empty() {
        return Ok(());
    }
    let coming: BTreeSet<&Path> = moving
        .iter()
        .filter(|change| change.to.is_some())
        .map(|change| Path::new(&change.name))
        .collect();
    let repositories: BTreeSet<OsString> = gitmodules::populated_paths(git).into_iter().collect();
    let (mut attribute_files, mut others, mut linked) = (Vec::new(), Vec::new(), Vec::new());
    for change in moving {
        // A checkout would read the repository in this folder, so only the index is updated.
        if repositories.contains(&change.name) {
            let (mode, oid) = match &change.to {
                Some(to) if to.mode == SUBMODULE => (&*to.mode, to.oid.clone()),
                Some(_) | None => ("0", "0".repeat(target.id.len())),
            };
            push_entry(&mut linked, mode, &oid, &change.name);
            if change.to.as_ref().is_none_or(|to| to.mode == SUBMODULE) {
                continue;
            }
        }
        // A file that replaces a folder removes the folder's files; git would not find their paths.
        let above = Path::new(&change.name).ancestors().skip(1);
        if change.to.is_none() && above.into_iter().any(|above| coming.contains(above)) {
            continue;
        }
        // Nor would it find one that another run has removed since the comparison.
        if change.to.is_none() && git.top.join(&change.name).symlink_metadata().is_err() {
            continue;
        }
        let is_attributes = Path::new(&change.name).ends_with(attributes::FILE);
        if is_attributes { &mut attribute_files } else { &mut others }.push(*change);
    }
    index::update(git, linked)?;
    // A checkout of paths converts them by the attribute files that it finds on disk.
    for changes in [attribute_files, others].into_iter().filter(|it| !it.is_empty()) {
        let names = changes.iter().map(|change| change.name.as_os_str());
        let ownerships = Ownerships::note(git, names.clone());
        partial_checkout::mark_started(git, target);
        if changes.len() > bulk::PATHSPECS_MAX {
            bulk::check_out(git, &changes, target)?;
        } else {
            let args = [
                "checkout",
                "--quiet",
                "--no-overlay",
                "--ignore-skip-worktree-bits",
                "--pathspec-from-file=-",
                "--pathspec-file-nul",
                &target.id,
            ];
            git.check_with_input(&args, Some(index::names_feed(names.clone())))?;
        }
        ownerships.give_back(git);
        flush::files(git, &Vec::from_iter(names.map(Path::new)))?;
        partial_checkout::mark_finished(git);
    }
    Ok(())
}

/// The input for the index that sets staying files to the target, so that they show as modified. Paths that
/// are added or removed later keep their state: a file without an entry would never move again. The entry of
/// a written file is the version that was put there, since its releases may let go of it.
fn staying_entries(moves: &Moves<'_>, failing: &[&Move]) -> Vec<u8> {
    let mut feed = Vec::new();
    for change in moves.staying.iter().chain(failing) {
        let entry = match change.written {
            Some(Written::Kept | Written::Contested) => change.last_put.as_ref(),
            Some(Written::Removed) | None => change.indexed.as_ref().and(change.to.as_ref()),
        };
        if let Some(entry) =
            entry.filter(|it| Some(*it) != change.indexed.as_ref() && !change.is_left_out)
        {
            push_entry(&mut feed, &entry.mode, &entry.oid, &change.name);
        }
    }
    feed
}

/// The input for the index that drops the entries which are neither in the target nor on disk.
fn vanished_entries(git: &Git<'_>, target: &Commit) -> Result<Vec<u8>, Problem> {
    let (mut feed, nothing) = (Vec::new(), "0".repeat(target.id.len()));
    for line in differences::raw_diff(git, &["--cached", &target.id])? {
        if line.old.is_none() && git.top.join(&line.name).symlink_metadata().is_err() {
            push_entry(&mut feed, "0", &nothing, &line.name);
        }
    }
    Ok(feed)
}

/// Deletes the tracked files of a removed submodule. Untracked files and commits are kept.
fn clear_submodule(
    git: &Git<'_>,
    path: &OsStr,
    store: &Path,
    save_as: &str,
) -> Result<(), Problem> {
    let module = connected::open_with_store(git, path, store.to_path_buf());
    if connected::is_trusted(git, store)
        && let Some(id) = connected::checked_out_id(&module)
        && let Some(head) = module.commit(&id)?
    {
        // A move to its own head saves local edits.
        if let Some(reference) = move_submodule(&module, &head, None, save_as)? {
            let (top, store) = (module.top.display(), store.display());
            log::warn!(
                "local work in {top} was put aside: `git --git-dir {store} show {reference}`"
            );
        }
        for path in gitmodules::followed_paths(&module) {
            if let StoreLink::Own(store) = connected::connection(&module, &path) {
                clear_submodule(&module, &path, &store, save_as)?;
            }
        }
        index::remove_all_files(&module, &head)?;
    }
    connected::disconnect(git, path, store)
}

/// Brings submodules to the commits that the target names.
fn move_submodules(git: &Git<'_>, moves: &Moves<'_>, moving: &[&Move]) -> Result<(), Problem> {
    let Moves { target, save_as, .. } = *moves;
    for SubmoduleUpdate { change, commit, module, address, name } in
        updates::list(git, moving, target)?
    {
        let before = connected::connection(git, &change.name);
        match &before {
            StoreLink::Own(store) if *store == module.git_dir => {
                connected::write_git_file(git, &change.name, store)?;
            }
            StoreLink::Foreign => continue,
            StoreLink::Own(_) | StoreLink::Nothing => {
                if let StoreLink::Own(store) = &before {
                    clear_submodule(git, &change.name, store, save_as)?;
                }
                if let Some(head) = connected::checked_out_id(&module) {
                    stash::save_submodule_commits(&module, &head, None, save_as)?;
                }
                git.check(&["config", &format!("submodule.{name}.url"), &address])?;
                connected::connect(git, &change.name, &module.git_dir)?;
            }
        }
        move_submodule(&module, &commit, change.indexed.as_ref(), save_as)?;
    }
    Ok(())
}

/// Moves the submodule `git` to `target`. Returns the reference to local work that had to be saved.
fn move_submodule(
    git: &Git<'_>,
    target: &Commit,
    parent_index_entry: Option<&Blob>,
    save_as: &str,
) -> Result<Option<String>, Problem> {
    partial_checkout::recover(git)?;
    let (from, changes) = (updates::position(git, target)?, differences::list(git, target)?);
    let (moving, staying) = (changes.iter().collect(), Vec::new());
    let moves = Moves { from: &from, target, moving, staying, save_as };
    let (saved, is_whole) = restore_paths(git, &moves)?;
    let reference = match saved {
        Some(saved) => Some(saved.reference),
        None => stash::save_submodule_commits(git, &from.head.id, parent_index_entry, save_as)?,
    };
    // HEAD moves only once every file is written.
    if is_whole && connected::checked_out_id(git).as_ref() != Some(&target.id) {
        git.check(&["update-ref", "--no-deref", "-m", "renew: follow", "HEAD", &target.id])?;
        flush::own_files(git, &["HEAD".as_ref(), "config".as_ref()])?;
    }
    Ok(reference)
}

fn log_failing(failing: &[&Move]) {
    for change in failing {
        log::info!("{} stays as it is: its filter fails", change.path);
    }
}
