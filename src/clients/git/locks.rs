//! Locks that a killed git left behind. Removes none that is young, or that some git may still
//! hold.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::handle::Git;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::env::process_name;
use renew_base::sys::time::clock::Clock;

/// The file in the git directory that a renew locks while it works on the repository.
pub const LOCK_FILE: &str = "renew.lock";

/// A lock this old is stale when no git holds it, in seconds. The longest that git holds one is a
/// checkout or a repack of a large repository on a slow card.
pub(super) const STALE_S: i64 = 600;

/// The files of a git directory that git locks (gitrepository-layout(5)), besides the references.
const LOCKABLE: [&str; 7] =
    ["index", "HEAD", "ORIG_HEAD", "FETCH_HEAD", "config", "packed-refs", "shallow"];

/// Runs `work`. If a git lock stops it, removes stale locks and runs it once more. The caller holds
/// `renew.lock`, so no other renew is active.
///
/// # Errors
/// The error of `work`, with the age of the lock if it is not stale yet.
pub fn retry_if_stale<'a, T>(
    git: &Git<'a>,
    clock: &dyn Clock,
    mut work: impl FnMut(&Git<'a>) -> Result<T, Problem>,
) -> Result<T, Problem> {
    match work(git) {
        Err(problem) if problem.cause == Cause::GitLocked => {
            remove_stale(git, clock, &problem)?;
            work(git)
        }
        outcome => outcome,
    }
}

/// Removes the locks and unfinished objects of a git that renew started and that was killed. Files
/// that are older than its process record stay. The caller holds `renew.lock` and has ended that
/// git.
pub fn remove_leftovers(git: &Git<'_>, recorded_at_unix_s: i64) {
    let mut left = lock_files(git);
    find_unfinished(git.files(), &git.common_dir().join("objects"), &mut left);
    for dir in git.module_dirs() {
        find_unfinished(git.files(), &dir.join("objects"), &mut left);
    }
    // The record is written again once the process is known; a lock may be older than that.
    let oldest_mtime = recorded_at_unix_s.saturating_sub(1);
    left.retain(|path| path.symlink_metadata().is_ok_and(|meta| meta.mtime() >= oldest_mtime));
    for path in left {
        if holder_of(git, &path).is_none() && git.files().remove(&path).is_ok() {
            log::warn!("removed {}, left by a killed git process of renew", path.display());
        }
    }
}

fn remove_stale(git: &Git<'_>, clock: &dyn Clock, problem: &Problem) -> Result<(), Problem> {
    let now = clock.now().timestamp();
    let mut removed = 0;
    let mut kept = Vec::new();
    for lock in lock_files(git) {
        // A lock that has vanished was in use.
        let Ok(meta) = lock.symlink_metadata() else { continue };
        let age = now.saturating_sub(meta.mtime());
        let shown = lock.display();
        if age <= STALE_S {
            kept.push(format!("{shown} is {} s old", age.max(0)));
        } else if let Some(holder) = holder_of(git, &lock) {
            kept.push(format!("{shown} may be in use by process {holder}"));
        } else if let Err(cause) = git.files().remove(&lock) {
            kept.push(format!("{shown} cannot be removed: {cause}"));
        } else {
            log::warn!("removed {shown}, the lock of a git that is gone, {age} s old");
            removed += 1;
        }
    }
    if removed > 0 || kept.is_empty() {
        return Ok(());
    }
    Err(Problem::setup(
        Cause::GitLocked,
        format!("{}; {}", problem.message, kept.join(", ")),
        format!(
            "wait: once a lock is {} minutes old and no git works in {}, it is removed",
            STALE_S / 60,
            git.top.display()
        ),
    ))
}

fn lock_files(git: &Git<'_>) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut dirs = vec![git.git_dir.clone(), git.common_dir()];
    dirs.dedup();
    dirs.extend(git.module_dirs());
    for dir in dirs {
        let named = LOCKABLE.iter().map(|name| dir.join(format!("{name}.lock")));
        found.extend(named.filter(|path| path.symlink_metadata().is_ok()));
        find_locks(git.files(), &dir.join("refs"), &mut found);
        find_locks(git.files(), &dir.join("reftable"), &mut found);
    }
    found
}

/// A process that has the lock open, or a git that works in this tree: git may close a lock
/// that it still holds, such as that of the index while somebody writes a commit message.
fn holder_of(git: &Git<'_>, lock: &Path) -> Option<u32> {
    find_process(|proc| has_open(proc, lock) || is_git_here(git, proc))
}

/// Returns true if a process that renew can see has the file open.
pub(super) fn is_open(path: &Path) -> bool {
    find_process(|proc| has_open(proc, path)).is_some()
}

fn find_process(is_it: impl Fn(&Path) -> bool) -> Option<u32> {
    let processes = fs::read_dir("/proc").ok()?.flatten();
    let mut pids = processes.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.find(|pid: &u32| is_it(&Path::new("/proc").join(pid.to_string())))
}

fn has_open(proc: &Path, path: &Path) -> bool {
    let mut open = fs::read_dir(proc.join("fd")).into_iter().flatten().flatten();
    open.any(|fd| fs::read_link(fd.path()).is_ok_and(|target| target == path))
}

fn is_git_here(git: &Git<'_>, proc: &Path) -> bool {
    if !process_name(proc).starts_with("git") {
        return false;
    }
    match fs::read_link(proc.join("cwd")) {
        Ok(cwd) => [&git.top, &git.git_dir].iter().any(|dir| cwd.starts_with(dir)),
        // Another user's git may be working here; a process that has ended is not.
        Err(cause) => cause.kind() == io::ErrorKind::PermissionDenied,
    }
}

/// Objects and packs that were not written to their end: `tmp_obj_*`, `tmp_pack_*`, `tmp_idx_*`
/// (git `object-file.c`, `pack-write.c`).
fn find_unfinished(files: Files, objects: &Path, found: &mut Vec<PathBuf>) {
    for folder in files.list(objects).unwrap_or_default() {
        for path in files.list(&folder).unwrap_or_default() {
            if path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"tmp_")) {
                found.push(path);
            }
        }
    }
}

/// Neither a reference (git-check-ref-format(1)) nor a table of them ends in `.lock`, so every such
/// file is one.
fn find_locks(files: Files, dir: &Path, found: &mut Vec<PathBuf>) {
    for path in files.list(dir).unwrap_or_default() {
        match path.symlink_metadata() {
            Ok(meta) if meta.is_dir() => find_locks(files, &path, found),
            Ok(_) if path.extension().is_some_and(|ext| ext == "lock") => found.push(path),
            Ok(_) | Err(_) => {}
        }
    }
}
