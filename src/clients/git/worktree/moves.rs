//! The description of a move of the working tree to a commit. Runs no git.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::Path;

use super::memo::{Memo, Seen};
use super::position::TreePosition;
use super::worktree_hash::DiskHash;
use crate::git::handle::Git;
use crate::git::objects::{Blob, Commit, LINK, SUBMODULE};

/// A move of the working tree: its start, its target and the paths involved.
#[derive(Debug)]
pub struct Moves<'m> {
    /// The position of the tree before the move.
    pub from: &'m TreePosition,
    /// The commit to move to.
    pub target: &'m Commit,
    /// The paths to move. A path stays nevertheless if it depends on a staying one, because a file
    /// becomes a folder or the other way round.
    pub moving: Vec<&'m Move>,
    /// The paths whose files stay for now. Only their index entries are updated.
    pub staying: Vec<&'m Move>,
    /// The last part of the name under which local work is saved: a time.
    pub save_as: &'m str,
}

/// One path in which the working tree differs from the target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Move {
    /// The path inside the repository.
    pub path: String,
    /// The entry in the target, if the target has the path.
    pub to: Option<Blob>,
    /// The entry in the index, if the index has the path.
    pub(in crate::git) indexed: Option<Blob>,
    /// The hash of the file, if it had to be read. The target's blob was the expected content.
    pub(super) on_disk: Option<Box<DiskHash>>,
    /// The metadata of the path when it was compared, if a memo can rest on that.
    pub(super) seen: Option<Seen>,
    /// The exact path, which need not be UTF-8.
    pub(in crate::git) name: OsString,
    /// True if the file already matches the target and only the index differs.
    pub(super) in_place: bool,
    /// True if a sparse checkout leaves the path out, so that it has no file and gets none.
    pub(super) is_left_out: bool,
    /// True if the file cannot move: the owner of the tree may not read or replace it, or it is contested.
    pub is_denied: bool,
    /// True if the commit has a file at whose path the host has a formerly tracked one.
    pub is_formerly_tracked: bool,
    /// True if the file is not as git last saw it, though its content may be.
    pub is_touched: bool,
    /// True if the file is large, and larger than when git wrote it. It was not read then.
    pub(super) has_grown: bool,
    /// Set if the file has been written in a writable mount.
    pub written: Option<Written>,
    /// The version that was put there before it was written.
    pub last_put: Option<Blob>,
}

/// How a file that has been written in a writable mount stands to a commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Written {
    /// The commit has the version that was put there last.
    Kept,
    /// The commit lacks the file, and does not need its place.
    Removed,
    /// The commit has something else there.
    Contested,
}

impl Move {
    /// Returns true if the file itself differs from the target. After a rollback only the index
    /// differs, and writing the file again would merely change its inode and time.
    pub fn changes_file(&self) -> bool {
        !self.in_place
    }

    /// Returns true if git brings a regular file that the host lacks.
    pub fn is_addition(&self) -> bool {
        self.indexed.is_none() && self.changes_file() && self.to.as_ref().is_some_and(Blob::is_file)
    }

    /// Returns true if the file is denied, or is the host's data.
    pub fn cannot_move(&self) -> bool {
        self.is_denied || self.written.is_some()
    }

    /// Returns true if the host's content of a formerly tracked file is not the commit's.
    pub fn is_contested(&self) -> bool {
        let on_disk = self.on_disk.as_ref().map(|file| &file.oid);
        self.is_formerly_tracked && on_disk != self.to.as_ref().map(|to| &to.oid)
    }

    /// Returns true if the target or the index has a link here, or a submodule, which may contain
    /// links.
    pub fn may_change_links(&self) -> bool {
        self.to.iter().chain(&self.indexed).any(|blob| blob.mode == LINK || blob.mode == SUBMODULE)
    }

    /// Returns this move as it is after a checkout has set the index entry of the staying path.
    /// Returns `None` if that may settle the path: the file matches already, or is a submodule.
    pub fn after_index_update(&self) -> Option<Move> {
        let is_submodule = self.to.as_ref().is_some_and(|to| to.mode == SUBMODULE);
        if self.in_place || is_submodule || self.written.is_some() {
            return None;
        }
        let mut updated = self.clone();
        if let (Some(to), Some(indexed)) = (&self.to, &mut updated.indexed) {
            indexed.clone_from(to);
        }
        Some(updated)
    }
}

/// The memo for a `question` about how the paths of these `changes` stand to a `commit`, if there can be one.
pub fn memo_of<'m>(
    git: &Git<'_>,
    commit: &str,
    question: &str,
    changes: impl Iterator<Item = &'m Move>,
) -> Option<Memo> {
    let files = changes.map(|change| Some((change.name.as_os_str(), change.seen?)));
    Memo::of(git, commit, question, &files.collect::<Option<Vec<_>>>()?)
}

/// Returns the moving paths that have files, except for ancestors and descendants of a path that
/// stays.
pub(super) fn movable<'m>(moves: &Moves<'m>) -> Vec<&'m Move> {
    let mut moving = moves.moving.clone();
    moving.retain(|change| !change.is_left_out);
    let mut stays: Vec<&Move> = moves.staying.clone();
    let mut pinned: BTreeSet<&Path> = BTreeSet::new();
    let mut above_pinned: BTreeSet<&Path> = BTreeSet::new();
    while !stays.is_empty() {
        for change in stays.drain(..) {
            let path = Path::new(&change.name);
            pinned.insert(path);
            above_pinned.extend(path.ancestors().skip(1));
        }
        let (stay, go): (Vec<&Move>, Vec<&Move>) = moving.into_iter().partition(|change| {
            let path = Path::new(&change.name);
            above_pinned.contains(path) || path.ancestors().any(|above| pinned.contains(above))
        });
        stays = stay;
        moving = go;
    }
    moving
}
