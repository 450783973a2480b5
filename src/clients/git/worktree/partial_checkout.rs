//! Recovery from a checkout that a kill, a full disk or a power cut interrupted, which leaves
//! half-written files and an outdated index. Touches no file that renew did not write.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::differences::{self, RawLine};
use super::index::{self, push_entry};
use super::ownership::Ownerships;
use super::worktree_hash;
use crate::git::flush;
use crate::git::handle::Git;
use crate::git::objects::{Blob, Commit, SUBMODULE, is_id};
use crate::git::submodules::connected;
use renew_base::problem::Problem;
use renew_base::sys::disk::fs::{read_bounded, replace};
use renew_base::sys::process::child_record::ChildRecord;

/// Larger files are left to an operator, because both versions are compared in memory.
const BYTES_MAX: u64 = 64 << 20;

/// The path of the file that marks an unfinished checkout, next to the record of the git process.
fn marker_path(git: &Git<'_>) -> Option<PathBuf> {
    git.beside_record("checkout")
}

/// Marks the start of a checkout of `target`. An earlier marker is kept, because its time
/// identifies the files that the earlier checkout left.
pub(super) fn mark_started(git: &Git<'_>, target: &Commit) {
    if let Some(marker) = marker_path(git).filter(|marker| !marker.exists())
        && let Err(cause) = replace(&marker, target.id.as_bytes())
    {
        log::warn!("cannot note the checkout in {}: {cause}", marker.display());
    }
}

/// Returns true if an interrupted checkout awaits recovery, in the tree or in a submodule.
pub fn exists(git: &Git<'_>) -> bool {
    marker_path(git).is_some_and(|marker| marker.exists())
        || connected::open_all(git).iter().any(exists)
}

/// Cleans up after an interrupted checkout. Git writes the index last, so this enters the finished
/// paths into it. Half-written files are removed, and the next checkout writes them again.
/// Otherwise a path that the next target lacks would stay for ever, as an untracked file or an
/// entry without a file. The caller holds `renew.lock` and has ended that git.
///
/// # Errors
/// When git fails.
pub fn recover(git: &Git<'_>) -> Result<(), Problem> {
    recover_and_tell(git, &|_| ())
}

/// As [`recover`]. Tells `witness` the whole path of each half-written file before it is removed.
pub fn recover_and_tell(git: &Git<'_>, witness: &dyn Fn(&[PathBuf])) -> Result<(), Problem> {
    connected::open_all(git).iter().try_for_each(|module| recover_and_tell(module, witness))?;
    let Some(marker) = marker_path(git) else { return Ok(()) };
    let Ok(text) = read_bounded(&marker, 1024) else { return Ok(()) };
    let target = String::from_utf8_lossy(&text).into_owned();
    // Earlier versions of renew did not write the commit into the marker.
    if !is_id(&target) {
        return Ok(());
    }
    remove_half_written(git, &target, witness)?;
    let nothing = "0".repeat(target.len());
    let lines = differences::raw_diff(git, &["--cached", &target])?;
    let comes = matching_on_disk(git, &lines, |line| line.old.as_ref())?;
    let mut feed = Vec::new();
    for line in &lines {
        let name = line.name.as_os_str();
        let (mode, oid) = match &line.old {
            None if git.top.join(name).symlink_metadata().is_err() => ("0", &nothing),
            Some(to) if comes.contains(name) => (&*to.mode, &to.oid),
            // The checkout did not reach this file, or somebody else wrote it.
            Some(_) | None => continue,
        };
        push_entry(&mut feed, mode, oid, name);
    }
    index::update(git, feed)?;
    Ownerships::load(git).give_back(git);
    let written = index::read(git, &|name| is_written_since_start(git, name.as_ref()))?.paths;
    flush::files(git, &Vec::from_iter(written.keys().map(Path::new)))?;
    mark_finished(git);
    Ok(())
}

/// Removes the half-written files of a checkout of `target`. After a power cut the index may be
/// complete although they are not, so their entries prove nothing.
fn remove_half_written(
    git: &Git<'_>,
    target: &str,
    witness: &dyn Fn(&[PathBuf]),
) -> Result<(), Problem> {
    let behind = differences::raw_diff(git, &["--cached", target])?;
    let unreached = matching_on_disk(git, &behind, |line| Some(&line.new))?;
    let lines = differences::raw_diff(git, &[target])?;
    let whole = matching_on_disk(git, &lines, |line| line.old.as_ref())?;
    let mut halves = Vec::new();
    for RawLine { name, old, .. } in &lines {
        let is_intact = whole.contains(&**name) || unreached.contains(&**name);
        if !is_intact && old.as_ref().is_some_and(|to| is_half_written(git, name.as_ref(), to)) {
            halves.push(Path::new(name));
        }
    }
    witness(&Vec::from_iter(halves.iter().map(|name| git.top.join(name))));
    for name in halves {
        let _ = git.files().beneath(&git.top, |tree| tree.remove(name));
    }
    Ok(())
}

/// Returns the paths whose file or link matches one side of a comparison.
fn matching_on_disk<'l>(
    git: &Git<'_>,
    lines: &'l [RawLine],
    side: impl Fn(&'l RawLine) -> Option<&'l Blob>,
) -> Result<BTreeSet<&'l OsStr>, Problem> {
    let files = lines.iter().filter_map(|line| Some((line.name.as_os_str(), side(line)?)));
    let mut files: Vec<(&OsStr, &Blob)> =
        files.filter(|(_, blob)| blob.mode != SUBMODULE).collect();
    let disk = worktree_hash::hash_paths(git, &files)?;
    files.retain(|(name, blob)| disk.get(name).is_some_and(|file| file.oid == blob.oid));
    Ok(files.into_iter().map(|(name, _)| name).collect())
}

/// Removes the marker, once no file is half written.
pub(super) fn mark_finished(git: &Git<'_>) {
    if let Some(marker) = marker_path(git).filter(|marker| marker.exists()) {
        ChildRecord::clear(&marker);
    }
}

/// Returns true if an interrupted checkout left this file: it was written after the checkout began,
/// and is a prefix of the incoming content.
pub(super) fn is_half_written(git: &Git<'_>, name: &Path, to: &Blob) -> bool {
    is_written_since_start(git, name) && is_beginning_of(git, name, to)
}

fn is_written_since_start(git: &Git<'_>, name: &Path) -> bool {
    let since = marker_path(git).and_then(|marker| ChildRecord::made_at(&marker));
    let written = git.top.join(name).symlink_metadata().ok().map(|meta| meta.mtime());
    since.zip(written).is_some_and(|(since, written)| written >= since.saturating_sub(1))
}

/// Returns true if a file has the beginning of what git writes for a blob. Zeros at its end do not
/// count: some file systems leave them in place of what was never written.
pub(super) fn is_beginning_of(git: &Git<'_>, name: &Path, to: &Blob) -> bool {
    let Ok(mut there) = git.files().read(&git.top.join(name), BYTES_MAX) else { return false };
    there.truncate(there.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1));
    let mut as_path = OsString::from("--path=");
    as_path.push(name);
    let args = ["cat-file".into(), "--filters".into(), as_path, OsString::from(&to.oid)];
    there.is_empty() || git.check(&args).is_ok_and(|comes| comes.stdout.starts_with(&there))
}
