//! Repairs a repository that a power loss damaged, by fetching its objects again. Never removes an
//! object without a good copy, a reference that is not empty, or a file of the working tree.

use std::io;
use std::path::Path;

use super::command::REF_FORMAT;
use super::handle::Git;
use super::objects::is_id;
use super::objects::object_format::ObjectFormat;
use super::remote::unreachable::check_fetch;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::temp::TempDir;

/// The largest log of a branch that is read, and the number of its last entries that are tried.
const LOG_BYTES_MAX: u64 = 16 << 20;
const LOGGED_MAX: usize = 3;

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
    let problem = match restore_branch(git, branch, &format!("refs/remotes/{remote}/{branch}"))
        .then(|| work(git))
    {
        None => problem,
        Some(Err(problem)) if problem.cause == Cause::GitCorrupt => problem,
        Some(outcome) => return outcome,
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

/// Gives an empty branch the last commit that its log names, or else the `fallback`. Returns
/// true if it has. An earlier commit does no harm, since the run moves the branch to its target.
fn restore_branch(git: &Git<'_>, branch: &str, fallback: &str) -> bool {
    let name = format!("refs/heads/{branch}");
    if git.distrust().is_some() || !is_empty_reference(git, &name) {
        return false;
    }
    let log = git.files().read(&git.common_dir().join("logs").join(&name), LOG_BYTES_MAX);
    let log = String::from_utf8_lossy(&log.unwrap_or_default()).into_owned();
    let logged = log.lines().rev().filter_map(|line| line.split(' ').nth(1)).filter(|id| is_id(id));
    let mut candidates = logged.take(LOGGED_MAX).chain([fallback]);
    let Some(commit) = candidates.find_map(|name| git.commit(name).ok()?) else { return false };
    // Git refuses to update a broken reference.
    let is_restored = git.files().remove(&git.common_dir().join(&name)).is_ok()
        && git.check(&["update-ref", "-m", "renew: repair", &name, &commit.id]).is_ok();
    if is_restored {
        log::warn!("{name} of {} was empty; it is at {} again", git.top.display(), commit.id);
    }
    is_restored
}

/// Returns true if a reference has a file, and a power cut has left nothing in it.
pub(super) fn is_empty_reference(git: &Git<'_>, name: &str) -> bool {
    let content = git.files().read(&git.common_dir().join(name), 4096);
    content.is_ok_and(|content| content.iter().all(|byte| *byte == 0))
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
    let tracking = format!("refs/remotes/{remote}/{branch}");
    let tip = fresh.commit(&tracking)?;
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
    if is_empty_reference(git, &tracking) {
        // The next fetch writes it again.
        files.remove(&common.join(&tracking)).map_err(fail)?;
    }
    if let Some(tip) = tip {
        restore_branch(git, branch, &tip.id);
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
    let mut fresh = git.relocated(dir);
    // Those settings name the formats, so the fresh repository must have the same.
    let storage =
        git.check(&["config", "--local", "--default=files", "--get", "extensions.refStorage"])?;
    fresh.env.push((REF_FORMAT.to_owned(), storage.text().trim().into()));
    ObjectFormat::of(git)?.init(&fresh)?;
    let (files, config) = (git.files(), fresh.git_dir.join("config"));
    let linked = files.remove(&config).and_then(|()| files.link(&common.join("config"), &config));
    linked.map_err(|cause| {
        let message = format!("cannot link to {}: {cause}", common.join("config").display());
        Problem::setup(Cause::GitFailed, message, "check the disk")
    })?;
    // The objects arrive as one pack, which is found before any loose object.
    let args = ["fetch", "--quiet", "--no-tags", "--no-write-fetch-head", "--", remote];
    let refspec = format!("+refs/heads/{branch}:refs/remotes/{remote}/{branch}");
    check_fetch(&fresh, remote, branch, &[&args[..], &[&refspec]].concat())?;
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
