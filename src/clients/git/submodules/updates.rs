//! Finds the submodules that a move updates or removes. Changes nothing.

use std::path::{Path, PathBuf};

use super::connected::{self, StoreLink};
use super::fetch::resolved;
use super::gitmodules::{self, place_of};
use crate::git::handle::Git;
use crate::git::objects::{Blob, Commit, SUBMODULE, tracked};
use crate::git::worktree::moves::Move;
use crate::git::worktree::position::TreePosition;
use renew_base::problem::Problem;

/// A submodule and the commit that it moves to.
pub(in crate::git) struct SubmoduleUpdate<'m, 'a> {
    pub(in crate::git) change: &'m Move,
    pub(in crate::git) commit: Commit,
    /// Its tree, with the git directory that the target names.
    pub(in crate::git) module: Git<'a>,
    pub(in crate::git) address: String,
    pub(in crate::git) name: String,
}

/// Lists the paths that disappear with the submodules that these moves remove.
pub(in crate::git) fn removed_paths(
    git: &Git<'_>,
    moving: &[&Move],
) -> Result<Vec<PathBuf>, Problem> {
    let mut leaving = Vec::new();
    for change in moving.iter().filter(|change| removed_store(git, change).is_some()) {
        leaving.extend(tracked::in_submodule(git, &change.name)?);
        leaving.push(Path::new(&change.name).join(".git"));
    }
    Ok(leaving)
}

/// Returns the store of a connected submodule that `change` removes.
pub(in crate::git) fn removed_store(git: &Git<'_>, change: &Move) -> Option<PathBuf> {
    let is_removed = as_submodule(&change.indexed).is_some() && as_submodule(&change.to).is_none();
    if git.submodules.is_none() || !is_removed {
        return None;
    }
    match connected::connection(git, &change.name) {
        StoreLink::Own(store) => Some(store),
        StoreLink::Foreign | StoreLink::Nothing => None,
    }
}

/// Lists the submodules among `moving`, with their target commits. Skips unavailable ones, which
/// block only the services that use them.
pub(in crate::git) fn list<'a, 'm>(
    git: &Git<'a>,
    moving: &[&'m Move],
    target: &Commit,
) -> Result<Vec<SubmoduleUpdate<'m, 'a>>, Problem> {
    let Some(options) = &git.submodules else { return Ok(Vec::new()) };
    if moving.iter().all(|change| as_submodule(&change.to).is_none()) {
        return Ok(Vec::new());
    }
    let described = gitmodules::read(git, &format!("{}:.gitmodules", target.id))?;
    let above = gitmodules::base_url(git)?;
    let mut updates = Vec::new();
    for change in moving {
        let (Some(to), Some((name, url))) = (as_submodule(&change.to), described.get(&change.path))
        else {
            continue;
        };
        let (Some(place), Some(address)) = (place_of(name), resolved(&above, url)) else {
            continue;
        };
        let store = git.git_dir.join(&place);
        // A preview may have fetched the commit into its temporary folder.
        let temp_store =
            options.temp_store.iter().map(|dir| dir.join(&place).join("objects")).collect();
        let reader = Git { alternates: temp_store, ..connected::open_store(git, &store) };
        if store.join("HEAD").exists()
            && connected::is_trusted(git, &store)
            && let Some(commit) = reader.commit(&to.oid)?
        {
            let module = connected::open_with_store(git, &change.name, store);
            let module = Git { alternates: reader.alternates, ..module };
            updates.push(SubmoduleUpdate { change, commit, module, address, name: name.clone() });
        }
    }
    Ok(updates)
}

/// Reads the position of a submodule. Without a checkout it counts as being at `target`.
pub(in crate::git) fn position(git: &Git<'_>, target: &Commit) -> Result<TreePosition, Problem> {
    let head = connected::checked_out_id(git).map_or(Ok(None), |id| git.commit(&id))?;
    let head = head.unwrap_or_else(|| target.clone());
    Ok(TreePosition { head, before: None, upstream: None, branch: "HEAD".to_owned() })
}

fn as_submodule(entry: &Option<Blob>) -> Option<&Blob> {
    entry.as_ref().filter(|blob| blob.mode == SUBMODULE)
}
