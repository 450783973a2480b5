//! Git's part in leaving a file to the host. Never writes a file of the working tree.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::path::Path;

use super::index::{self, push_entry};
use super::moves::Move;
use super::stash;
use crate::git::handle::Git;
use crate::git::objects::attributes::write_rules;
use crate::git::objects::object_format::scratch;
use crate::git::objects::{Commit, SUBMODULE};
use renew_base::problem::Problem;
use renew_base::sys::exec::Exit;

/// The object ids that the index has for some paths.
pub type Indexed = BTreeMap<String, String>;

/// Finds the [`removed`] files that `target` ignores. Starts no process if no file is removed.
pub fn removed_and_ignored(
    git: &Git<'_>,
    target: &Commit,
    differences: &[Move],
) -> Result<Indexed, Problem> {
    let mut removed = removed(git, differences);
    if !removed.is_empty() {
        let ignored = ignored(git, target, &removed)?;
        removed.retain(|path, _| ignored.contains(path));
    }
    Ok(removed)
}

/// Finds the regular files among `differences` that their commit lacks, unless it needs their place.
pub(in crate::git) fn removed(git: &Git<'_>, differences: &[Move]) -> Indexed {
    let written = differences.iter().filter(|change| change.to.is_some());
    let written: BTreeSet<&Path> = written.map(|change| Path::new(&change.name)).collect();
    let folders: BTreeSet<&Path> = written.iter().flat_map(|path| path.ancestors()).collect();
    let mut removed = Indexed::new();
    for change in differences {
        let (None, Some(blob)) = (&change.to, &change.indexed) else { continue };
        let path = Path::new(&change.path);
        let is_displaced =
            folders.contains(path) || path.ancestors().any(|above| written.contains(above));
        if blob.is_file() && !is_displaced && may_be_file(git, &change.path) {
            removed.insert(change.path.clone(), blob.oid.clone());
        }
    }
    removed
}

/// Asks git which of `files` the target ignores. It reads the rules from a working tree, so it gets one
/// with only those of the target. The host's own lists do not count: every host has to decide alike.
fn ignored(git: &Git<'_>, target: &Commit, files: &Indexed) -> Result<BTreeSet<String>, Problem> {
    let dir = git.temp_dir()?;
    let paths: Vec<&OsStr> = files.keys().map(OsStr::new).collect();
    write_rules(git, &target.tree, ".gitignore", &paths, dir.path())?;
    if git.files().list(dir.path()).is_ok_and(|rules| rules.is_empty()) {
        return Ok(BTreeSet::new());
    }
    let mut scratch = scratch(git, dir.path())?;
    // The command refuses literal paths. Behind `./`, a colon is no magic either.
    scratch.env.push(("GIT_LITERAL_PATHSPECS".to_owned(), "0".into()));
    let feed: String = files.keys().flat_map(|path| ["./", path, "\0"]).collect();
    let args = ["-c", "core.excludesFile=/dev/null", "check-ignore", "--no-index", "-z", "--stdin"];
    let done = scratch.run_with_input(&args, Some(feed.into_bytes()))?;
    if !matches!(done.exit, Exit::Code(0 | 1)) {
        return Err(scratch.failed(&args, &done));
    }
    Ok(done
        .text()
        .split('\0')
        .filter_map(|path| path.strip_prefix("./"))
        .map(str::to_owned)
        .collect())
}

/// Returns true if the working tree has a regular file at `path`, or a container has closed its folder.
pub fn may_be_file(git: &Git<'_>, path: &str) -> bool {
    match git.top.join(path).symlink_metadata() {
        Ok(meta) => meta.is_file(),
        Err(cause) => cause.kind() == std::io::ErrorKind::PermissionDenied,
    }
}

/// Keeps those of `files` whose content is in the history of `commits`.
pub fn retain_committed(
    git: &Git<'_>,
    files: &mut Indexed,
    commits: &[&str],
) -> Result<(), Problem> {
    let list = [&["rev-list"], commits].concat();
    let committed = stash::added_or_removed(git, &list, &files.values().collect())?;
    files.retain(|_, oid| committed.contains(oid));
    Ok(())
}

/// Takes paths out of the index, all or none.
pub fn untrack(git: &Git<'_>, head: &Commit, paths: &BTreeSet<String>) -> Result<(), Problem> {
    // Its length depends on the hash function of the repository.
    let null_id = "0".repeat(head.id.len());
    let mut feed = Vec::new();
    for path in paths {
        push_entry(&mut feed, "0", &null_id, path.as_ref());
    }
    index::update(git, feed)
}

/// Notes that the path of a move was untracked. The host's file there is never replaced by other content.
pub fn mark(git: &Git<'_>, change: &mut Move) {
    change.is_formerly_tracked = change.indexed.is_none()
        && change.to.as_ref().is_some_and(|to| to.mode != SUBMODULE)
        && may_be_file(git, &change.path);
    change.is_denied |= change.is_contested();
}
