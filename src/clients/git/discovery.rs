//! Finds the root, the git directory and the owner of a working tree. Starts no process.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use renew_base::problem::{Cause, Problem};
use renew_base::sys;
use renew_base::sys::disk::files::Files;
use renew_base::sys::exec::Identity;

/// Walks up to the directory that holds `.git`; a file there points elsewhere
/// (gitrepository-layout(5)).
pub(super) fn find(dir: &Path) -> Option<(PathBuf, PathBuf)> {
    for top in dir.ancestors() {
        let dot_git = top.join(".git");
        if dot_git.is_dir() {
            return Some((top.to_path_buf(), dot_git));
        }
        if dot_git.is_file() {
            return Some((top.to_path_buf(), fs::canonicalize(git_dir_named_in(top)?).ok()?));
        }
    }
    None
}

/// The path that a `.git` file in `top` names, as it is written.
pub(super) fn git_dir_named_in(top: &Path) -> Option<PathBuf> {
    let text = Files::of(owner_of(top).ok()?.0).read(&top.join(".git"), 4096).ok()?;
    Some(top.join(String::from_utf8(text).ok()?.strip_prefix("gitdir:")?.trim()))
}

/// Returns the user that git has to run as, unless that is the current one, and that user's home.
pub(super) fn owner_of(top: &Path) -> Result<(Option<Identity>, PathBuf), Problem> {
    let ours = sys::env::effective_uid();
    let meta = fs::metadata(top).map_err(|cause| {
        Problem::setup(Cause::RepoMissing, format!("cannot open {}: {cause}", top.display()), "")
    })?;
    if ours != 0 || meta.uid() == 0 {
        return Ok((None, sys::disk::trust::home()));
    }
    let identity = Identity::of_owner(&meta);
    sys::container::provide_account(identity);
    let home = sys::env::account(meta.uid()).map_or_else(|| "/".into(), |account| account.home);
    Ok((Some(identity), home))
}
