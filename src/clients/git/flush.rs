//! Brings what git has written to the disk. Git never flushes a working file or a folder, and before
//! 2.36 no reference and no index either (git-config(1), `core.fsync`).

use std::io;
use std::path::Path;

use super::handle::Git;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::flush;

/// Flushes these paths of the working tree.
pub(super) fn files(git: &Git<'_>, paths: &[&Path]) -> Result<(), Problem> {
    flush::paths(git.files(), &git.top, paths).map_err(|cause| not_flushed(&git.top, &cause))
}

/// Flushes everything at or below this path of the working tree.
pub(super) fn folder(git: &Git<'_>, path: &Path) -> Result<(), Problem> {
    match flush::tree(git.files(), &git.top, path) {
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => Ok(()),
        flushed => flushed.map_err(|cause| not_flushed(&git.top, &cause)),
    }
}

/// Flushes a reference with its log, and the names of the packs that it may need.
pub(super) fn reference(git: &Git<'_>, name: &str) -> Result<(), Problem> {
    let log = Path::new("logs").join(name);
    own_files(git, &["objects/pack".as_ref(), name.as_ref(), &log, "reftable".as_ref()])
}

/// Flushes these paths of the git directory.
pub(super) fn own_files(git: &Git<'_>, paths: &[&Path]) -> Result<(), Problem> {
    let dir = git.common_dir();
    flush::paths(git.files(), &dir, paths).map_err(|cause| not_flushed(&dir, &cause))
}

fn not_flushed(dir: &Path, cause: &io::Error) -> Problem {
    let message = format!("cannot write {} to the disk: {cause}", dir.display());
    Problem::setup(Cause::GitFailed, message, "check the disk")
}
