//! Finds the paths in which the working tree differs from a commit. Compares content, not times,
//! and changes nothing in the repository, not even the index.

use std::collections::{BTreeSet, HashSet};
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;

use serde::{Deserialize, Serialize};

use super::index::IndexEntries;
use super::memo::{self, Memo, Seen};
use super::moves::Move;
use super::worktree_hash::{self, DiskHash};
use super::{index, sparse};
use crate::git::handle::Git;
use crate::git::objects::{Blob, Commit, SUBMODULE};
use crate::git::submodules::{connected, gitmodules, updates};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Need;

/// Up to this size, reading a file is about as cheap as asking git for its former size.
const LARGE_BYTES: u64 = 1 << 20;

/// What a look at the disk says of one path that git has listed.
#[derive(Serialize, Deserialize)]
enum OnDisk {
    Hashed(DiskHash),
    /// See [`grown`].
    Grown,
    /// See [`left_out`].
    LeftOut,
    Unread,
}

/// Lists the tracked paths in which the working tree differs from `target`. Costs one git process
/// if there are none.
///
/// # Errors
/// When git cannot compare, or a merge is in progress.
pub fn list(git: &Git<'_>, target: &Commit) -> Result<Vec<Move>, Problem> {
    let raw = raw_diff(git, &[&target.id])?;
    let submodules = gitmodules::followed_paths(git);
    if raw.is_empty() {
        memo::forget(git, target);
    }
    if raw.is_empty() && submodules.is_empty() {
        return Ok(Vec::new());
    }
    let names: HashSet<&OsStr> =
        raw.iter().map(|line| &line.name).chain(&submodules).map(OsString::as_os_str).collect();
    let index = index::read(git, &|name| names.contains(name))?;
    if let Some(name) = &index.conflict {
        return Err(unmerged(git, name));
    }
    let listed = || raw.iter().map(|line| line.name.as_os_str());
    let seen = Seen::all(git, listed()).unwrap_or_default();
    let memo =
        Memo::of(git, &target.id, "differences", &Vec::from_iter(listed().zip(seen.clone())));
    let recalled = memo.as_ref().and_then(Memo::recall::<Vec<OnDisk>>);
    let is_recalled = recalled.is_some();
    let disk = recalled.map_or_else(|| look_at_disk(git, &raw, &index), Ok)?;
    let mut moves = Vec::new();
    for (place, (line, found)) in raw.iter().zip(&disk).enumerate() {
        let (indexed, is_left_out) =
            (index.paths.get(&line.name), matches!(found, OnDisk::LeftOut));
        let on_disk = if let OnDisk::Hashed(hash) = found { Some(hash) } else { None };
        let in_place = is_left_out || is_in_place(git, line, on_disk);
        if in_place && !is_left_out && indexed == line.old.as_ref() {
            continue;
        }
        moves.push(Move {
            path: line.name.to_string_lossy().into_owned(),
            to: line.old.clone(),
            indexed: indexed.cloned(),
            on_disk: on_disk.cloned().map(Box::new),
            seen: seen.get(place).copied(),
            name: line.name.clone(),
            in_place,
            is_left_out,
            is_denied: false,
            is_formerly_tracked: false,
            is_touched: is_zero(&line.new.oid),
            has_grown: matches!(found, OnDisk::Grown),
            written: None,
            last_put: None,
        });
    }
    if !is_recalled {
        mark_denied(git, &mut moves);
        // A denial may end without a trace in the metadata, as by a remount.
        memo.filter(|_| moves.iter().all(|it| !it.is_denied)).inspect(|memo| memo.keep(&disk));
    }
    for name in submodules.into_iter().filter(|name| raw.iter().all(|l| l.name != *name)) {
        let Some(change) = of_submodule(git, name, &index) else { continue };
        // A submodule whose commit is not available cannot move.
        if !updates::list(git, &[&change], target)?.is_empty() {
            moves.push(change);
        }
    }
    Ok(moves)
}

/// Git also lists files that were only touched or copied with the tree, so they are hashed.
fn look_at_disk(
    git: &Git<'_>,
    raw: &[RawLine],
    index: &IndexEntries,
) -> Result<Vec<OnDisk>, Problem> {
    let mut doubtful = Vec::new();
    for line in raw {
        let Some(blob) = &line.old else { continue };
        if is_zero(&line.new.oid) && blob.mode != SUBMODULE {
            doubtful.push((line.name.as_os_str(), blob));
        }
    }
    let grown = grown(git, &doubtful, index)?;
    doubtful.retain(|(name, _)| !grown.contains(name));
    let (mut hashes, left_out) = (worktree_hash::hash_paths(git, &doubtful)?, left_out(git, raw)?);
    let of_line = |RawLine { name, .. }: &RawLine| match hashes.remove(name.as_os_str()) {
        Some(hash) => OnDisk::Hashed(hash),
        None if grown.contains(name.as_os_str()) => OnDisk::Grown,
        None if left_out.contains(name) => OnDisk::LeftOut,
        None => OnDisk::Unread,
    };
    Ok(raw.iter().map(of_line).collect())
}

/// Returns true if git sees no difference from `target` at or below these paths. That takes one process, however
/// many other paths differ. Returns false in any doubt, and for a tree with submodules.
pub fn is_none_within(git: &Git<'_>, target: &Commit, paths: &BTreeSet<String>) -> bool {
    let is_plain =
        gitmodules::followed_paths(git).is_empty() && gitmodules::populated_paths(git).is_empty();
    if !is_plain || paths.len() > index::PATHS_MAX || paths.contains("") {
        return false;
    }
    let mut args = vec!["diff-index", "--name-only", "--no-renames", &target.id, "--"];
    args.extend(paths.iter().map(String::as_str));
    git.check(&args).is_ok_and(|done| done.stdout.is_empty())
}

/// The move of a submodule whose entry in the index matches the target, if its folder does not.
fn of_submodule(git: &Git<'_>, name: OsString, index: &IndexEntries) -> Option<Move> {
    let blob = index.paths.get(&name).filter(|blob| blob.mode == SUBMODULE)?;
    if connected::is_at_commit(git, &name, blob) {
        return None;
    }
    Some(Move {
        path: name.to_string_lossy().into_owned(),
        to: Some(blob.clone()),
        indexed: Some(blob.clone()),
        on_disk: None,
        seen: None,
        name,
        in_place: false,
        is_left_out: false,
        is_denied: false,
        is_formerly_tracked: false,
        is_touched: false,
        has_grown: false,
        written: None,
        last_put: None,
    })
}

/// Selects the large `files` that have grown since git wrote the given version there. They differ from it
/// for certain, which spares every pass the reading of a database.
fn grown<'n>(
    git: &Git<'_>,
    files: &[(&'n OsStr, &Blob)],
    index: &IndexEntries,
) -> Result<BTreeSet<&'n OsStr>, Problem> {
    let mut large = Vec::new();
    for (name, blob) in files.iter().filter(|(name, blob)| index.paths.get(*name) == Some(blob)) {
        let bytes = git.top.join(name).symlink_metadata().map_or(0, |meta| meta.len());
        large.extend((bytes > LARGE_BYTES).then_some((*name, *blob, bytes)));
    }
    let sizes = index::checked_out(git, large.iter().map(|(name, ..)| *name))?;
    large.retain(|(name, blob, bytes)| {
        // Git sets the size to 0 where it distrusts the time (Documentation/technical/racy-git.txt).
        sizes.get(*name).is_some_and(|before| before < bytes && (*before > 0 || blob.is_empty()))
    });
    Ok(large.into_iter().map(|(name, ..)| name).collect())
}

/// Marks the files that the owner of the tree may not read or replace, as after the `chown` of a
/// container. An unreadable file counts as different, since its content is unknown.
fn mark_denied(git: &Git<'_>, moves: &mut [Move]) {
    let mut names = Vec::new();
    for change in moves.iter().filter(|change| change.changes_file()) {
        if change.to.iter().chain(&change.indexed).all(|blob| blob.mode != SUBMODULE) {
            names.push(change.name.as_os_str());
        }
    }
    let mut denied: BTreeSet<OsString> = BTreeSet::new();
    for need in [Need::Read, Need::Replace] {
        denied.extend(
            git.files().denied(&git.top, names.clone(), need).into_iter().map(OsString::from),
        );
    }
    for change in moves {
        change.is_denied = denied.contains(&change.name);
    }
}

/// The differing paths that a sparse checkout leaves out, and that have no file either.
fn left_out(git: &Git<'_>, raw: &[RawLine]) -> Result<BTreeSet<OsString>, Problem> {
    let has_no_file = |line: &&RawLine| match git.top.join(&line.name).symlink_metadata() {
        Ok(found) => found.is_dir() && line.old.as_ref().is_some_and(|to| to.mode != SUBMODULE),
        Err(_) => true,
    };
    let mut found = BTreeSet::new();
    // Old and new paths are asked for apart, since a file of one side may be a folder of the other.
    for in_target in [false, true] {
        let side = raw.iter().filter(|line| line.old.is_some() == in_target);
        let absent = side.filter(has_no_file);
        found.extend(sparse::left_out(git, absent.map(|line| line.name.as_os_str()))?);
    }
    Ok(found)
}

/// Returns true if a path on disk matches the commit, regardless of the index.
fn is_in_place(git: &Git<'_>, line: &RawLine, on_disk: Option<&DiskHash>) -> bool {
    let Some(old) = &line.old else { return false };
    match old.mode == SUBMODULE {
        true => connected::is_at_commit(git, &line.name, old),
        false => old.mode == line.new.mode && on_disk.is_some_and(|file| file.oid == old.oid),
    }
}

/// Runs `git diff-index --raw` with `args`. For a submodule with a repository in its folder, only
/// the index is compared: git would read that repository's settings, which a container may have
/// corrupted.
pub(super) fn raw_diff(git: &Git<'_>, args: &[&str]) -> Result<Vec<RawLine>, Problem> {
    let fixed = ["diff-index", "--raw", "-z", "--no-abbrev", "--no-renames"];
    let submodules = match args.contains(&"--cached") {
        true => Vec::new(),
        false => gitmodules::populated_paths(git),
    };
    if submodules.is_empty() {
        let done = git.check(&[&fixed[..], args, &["--"]].concat())?;
        return Ok(parse_raw(&done.stdout));
    }
    let args_with = |more: &[&str]| -> Vec<OsString> {
        fixed.iter().chain(args).chain(more).map(OsString::from).collect()
    };
    let mut with_magic = git.clone();
    with_magic.env.push(("GIT_LITERAL_PATHSPECS".to_owned(), "0".into()));
    let mut outside = args_with(&["--", "."]);
    for path in &submodules {
        outside.push(OsString::from_iter([OsStr::new(":(exclude,literal)"), path]));
    }
    let mut lines = parse_raw(&with_magic.check(&outside)?.stdout);
    let index_only = args_with(&["--cached", "--"]).into_iter().chain(submodules);
    lines.extend(parse_raw(&git.check(&index_only.collect::<Vec<_>>())?.stdout));
    Ok(lines)
}

fn unmerged(git: &Git<'_>, name: &OsStr) -> Problem {
    let top = git.top.display();
    Problem::setup(
        Cause::Unmerged,
        format!("{} has a merge conflict in {top}", name.to_string_lossy()),
        format!("finish that merge, or give it up: `git -C {top} merge --abort`"),
    )
}

/// One record of `git diff-index --raw -z`: the old side is the commit, the new side the files.
#[derive(Debug)]
pub struct RawLine {
    /// The entry in the commit.
    pub(in crate::git) old: Option<Blob>,
    /// The entry in the working tree or the index. Its id is zero if the file has to be hashed.
    pub(in crate::git) new: Blob,
    /// The path.
    pub(in crate::git) name: OsString,
}

fn is_zero(oid: &str) -> bool {
    oid.bytes().all(|byte| byte == b'0')
}

pub fn parse_raw(bytes: &[u8]) -> Vec<RawLine> {
    let mut parts = bytes.split(|byte| *byte == 0);
    let mut lines = Vec::new();
    while let (Some(head), Some(name)) = (parts.next(), parts.next()) {
        let head = String::from_utf8_lossy(head);
        let fields: Vec<&str> = head.trim_start_matches(':').split(' ').collect();
        let [old_mode, new_mode, old_oid, new_oid, _] = fields[..] else { continue };
        lines.push(RawLine {
            old: (!is_zero(old_mode)).then(|| Blob::new(old_mode, old_oid)),
            new: Blob::new(new_mode, new_oid),
            name: OsStr::from_bytes(name).to_owned(),
        });
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::parse_raw;

    #[test]
    fn raw_differences_are_read() {
        let zero = "0".repeat(40);
        let text = format!(
            ":100644 100644 aa {zero} M\0a b.txt\0:100644 000000 bb {zero} D\0gone\0\
             :000000 100644 {zero} cc A\0new\0"
        );
        let lines = parse_raw(text.as_bytes());
        let got: Vec<_> = lines.iter().map(|l| format!("{} {:?}", l.new.mode, l.name)).collect();
        assert_eq!(got, [r#"100644 "a b.txt""#, r#"000000 "gone""#, r#"100644 "new""#]);
        assert_eq!(lines[0].old.as_ref().map(|old| old.oid.as_str()), Some("aa"));
        assert_eq!(lines[2].old, None);
        assert_eq!(lines[2].new.oid, "cc");
    }
}
