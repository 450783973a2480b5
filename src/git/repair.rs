//! Repairs a repository that a power loss damaged, by fetching its objects again. Never removes an
//! object without a good copy, a reference that is not empty, or a file of the working tree.

use std::path::Path;
use std::{fs, io};

use super::handle::Git;
use super::objects::is_id;
use super::unreachable::check_fetch;
use crate::problem::{Cause, Problem};
use crate::sys::files::Files;
use crate::sys::temp::TempDir;

/// Runs `work`. If damage stops it, fetches the branch into a temporary repository, copies the
/// objects from there and runs it once more. The caller holds `renew.lock`.
///
/// # Errors
/// The error of `work`; `git_corrupt` with instructions if the damage remains.
pub fn retry_if_damaged<'a, T>(
    git: &Git<'a>,
    remote: &str,
    branch: &str,
    mut work: impl FnMut(&Git<'a>) -> Result<T, Problem>,
) -> Result<T, Problem> {
    let problem = match work(git) {
        Err(problem) if problem.cause == Cause::GitCorrupt => problem,
        outcome => return outcome,
    };
    log::warn!("{}; fetching {branch} again to repair it", problem.message);
    repair(git, remote, branch).map_err(|failure| {
        let why = &failure.message;
        let message = format!("{}; it could not be repaired: {why}", problem.message);
        problem.clone().with_message(message)
    })?;
    log::warn!("added what {remote} has of {branch} to {}", git.top.display());
    work(git)
}

fn repair(git: &Git<'_>, remote: &str, branch: &str) -> Result<(), Problem> {
    let common = git.common_dir();
    let fail = |cause: io::Error| {
        let message = format!("cannot write in {}: {cause}", common.display());
        Problem::setup(Cause::GitFailed, message, "check the disk")
    };
    // Checked before anything is created: a distrusted repository is not repaired.
    git.check_remote_allowed()?;
    let files = git.files();
    let place = TempDir::create_with_parent(files, &common.join("renew-mend")).map_err(fail)?;
    let fresh = fetch_fresh_copy(git, place.path(), &common, remote, branch)?;
    let all = ["cat-file", "--batch-all-objects", "--batch-check=%(objectname)"];
    let known = fresh.check(&all)?.text();
    let objects = common.join("objects");
    add_packs(files, &fresh.git_dir.join("objects/pack"), &objects.join("pack")).map_err(fail)?;
    for id in known.lines().filter(|id| is_id(id)) {
        // The new pack has a verified copy; the loose one may be damaged.
        let loose = objects.join(&id[..2]).join(&id[2..]);
        // Few of them are loose, and each call in the name of another user costs a thread.
        if loose.symlink_metadata().is_ok() {
            let _ = files.remove(&loose);
        }
    }
    let tracking = common.join("refs/remotes").join(remote).join(branch);
    if fs::metadata(&tracking).is_ok_and(|meta| meta.len() == 0) {
        // The reference is empty, and the next fetch writes it again.
        files.remove(&tracking).map_err(fail)?;
    }
    rebuild_damaged_index(git)
}

/// Fetches all of the branch into a fresh repository that has the settings of this one.
fn fetch_fresh_copy<'a>(
    git: &Git<'a>,
    dir: &Path,
    common: &Path,
    remote: &str,
    branch: &str,
) -> Result<Git<'a>, Problem> {
    let fresh = git.relocated(dir);
    fresh.check(&["init", "--quiet", "--template=", "."])?;
    let (files, config) = (git.files(), fresh.git_dir.join("config"));
    let linked = files.remove(&config).and_then(|()| files.link(&common.join("config"), &config));
    linked.map_err(|cause| {
        let message = format!("cannot link to {}: {cause}", common.join("config").display());
        Problem::setup(Cause::GitFailed, message, "check the disk")
    })?;
    // One pack: its objects are checked on the way in, and it is found before loose objects.
    let keep = ["-c", "fetch.unpackLimit=1", "-c", "core.fsync=all"];
    let args = ["fetch", "--quiet", "--no-tags", "--no-write-fetch-head", "--", remote];
    let refspec = format!("+refs/heads/{branch}:refs/remotes/{remote}/{branch}");
    check_fetch(&fresh, remote, branch, &[&keep[..], &args, &[&refspec]].concat())?;
    Ok(fresh)
}

/// Moves an unreadable index aside, and rebuilds it from HEAD.
fn rebuild_damaged_index(git: &Git<'_>) -> Result<(), Problem> {
    if git.run(&["ls-files", "-z", "--", "."])?.ok() {
        return Ok(());
    }
    let index = git.git_dir.join("index");
    // The rename fails if the index is missing, which is fine.
    let _ = git.files().rename(&index, &git.git_dir.join("index.damaged"));
    git.check(&["read-tree", "HEAD"])?;
    Ok(())
}

/// Moves packs over; a pack counts from the moment that its `.idx` is there.
pub(super) fn add_packs(files: Files, from: &Path, to: &Path) -> io::Result<()> {
    files.create_dirs(to)?;
    let mut packs = files.list(from)?;
    packs.sort_by_key(|path| path.extension().is_some_and(|ext| ext == "idx"));
    for pack in packs {
        if let Some(name) = pack.file_name() {
            files.rename(&pack, &to.join(name))?;
        }
    }
    files.sync_dir(to)
}
