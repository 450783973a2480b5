//! Fetches the remote branch: into the repository for a run, into a temporary folder for a plan.

use super::unreachable::{self, check_fetch, no_such_branch, remote_label, run_remote};
use crate::git::flush;
use crate::git::handle::Git;
use crate::git::objects::{Commit, packs};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::temp::TempDir;
use renew_base::sys::exec::Exit;

/// A fetch that leaves `FETCH_HEAD`, tags, other branches and submodules alone.
pub(in crate::git) const FETCH: [&str; 6] = [
    "fetch",
    "--quiet",
    "--no-write-fetch-head",
    "--no-tags",
    "--no-prune",
    "--no-recurse-submodules",
];

/// The exit of `git ls-remote --exit-code` when nothing matches.
const NO_SUCH_REF: Exit = Exit::Code(2);

/// The result of [`if_changed`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FetchOutcome {
    /// The branch is where it was.
    Unchanged,
    /// The branch is at another commit, which was fetched.
    Fetched,
}

/// The commit of the remote branch, and a handle that can read it.
pub struct RemotePreview<'a> {
    /// Reads the repository and the temporarily fetched objects.
    pub git: Git<'a>,
    /// The commit of the remote branch.
    pub target: Commit,
    /// The folder of the fetched objects, which is removed on drop.
    _objects: Option<TempDir>,
}

/// Fetches the remote branch into its remote-tracking branch. Writes no `FETCH_HEAD` and
/// no tags, and leaves nothing behind if it fails.
///
/// # Errors
/// When the remote cannot be reached, refuses, or has no such branch.
pub fn remote_branch(git: &Git<'_>, remote: &str, branch: &str) -> Result<(), Problem> {
    git.check_remote_allowed()?;
    let tracking = format!("refs/remotes/{remote}/{branch}");
    run_fetch(git, remote, branch, &["--", remote, &format!("+refs/heads/{branch}:{tracking}")])?;
    flush::reference(git, &tracking)?;
    packs::combine(git);
    Ok(())
}

/// Fetches the remote branch unless it is still at `local_commit`. Asking first costs a quarter of
/// a fetch that finds nothing new.
///
/// # Errors
/// As [`remote_branch`].
pub fn if_changed(
    git: &Git<'_>,
    remote: &str,
    branch: &str,
    local_commit: Option<&Commit>,
) -> Result<FetchOutcome, Problem> {
    let id = remote_id(git, remote, branch)?;
    if local_commit.is_some_and(|commit| commit.id == id) {
        return Ok(FetchOutcome::Unchanged);
    }
    remote_branch(git, remote, branch)?;
    Ok(FetchOutcome::Fetched)
}

/// Asks the remote for the commit id of a branch.
///
/// # Errors
/// As [`remote_branch`].
pub fn remote_id(git: &Git<'_>, remote: &str, branch: &str) -> Result<String, Problem> {
    git.check_remote_allowed()?;
    let full = format!("refs/heads/{branch}");
    // Git applies a pattern only to what it has received. The option spares it tags and pull requests.
    let args = ["ls-remote", "--exit-code", "--heads", "--", remote, &full];
    let done = run_remote(git, remote, &args)?;
    let text = done.text();
    // A pattern also matches the end of longer names.
    let id = text.lines().filter_map(|line| line.split_once('\t')).find(|(_, r)| *r == full);
    if let Some((id, _)) = id {
        return Ok(id.to_owned());
    }
    let label = remote_label(git, remote);
    match done.exit {
        Exit::Code(0) | NO_SUCH_REF => Err(no_such_branch(&label, branch)),
        Exit::Code(_) | Exit::Signal(_) => Err(unreachable::problem(git, &label, branch, &done)),
    }
}

/// Makes the remote branch readable without changing a byte of the repository: missing objects go
/// to a temporary folder.
///
/// # Errors
/// As [`remote_branch`].
pub fn preview<'a>(
    git: &Git<'a>,
    remote: &str,
    branch: &str,
) -> Result<RemotePreview<'a>, Problem> {
    let id = remote_id(git, remote, branch)?;
    // A partial clone fetches whatever it is asked for and lacks, even a commit.
    let known = if git.is_partial() { None } else { git.commit(&id)? };
    if let (Some(target), None) = (&known, &git.submodules) {
        return Ok(RemotePreview { git: git.clone(), target: target.clone(), _objects: None });
    }
    let temp_store = git.temp_dir()?;
    let mut reader = git.clone();
    if let Some(submodules) = &mut reader.submodules {
        submodules.temp_store = Some(temp_store.path().join("submodules"));
    }
    if known.is_none() {
        reader.env.push(("GIT_OBJECT_DIRECTORY".into(), temp_store.path().to_path_buf()));
        reader.alternates.push(git.common_dir().join("objects"));
    }
    let target = known.map_or_else(|| fetch_to_temp(&reader, remote, branch, &id), Ok)?;
    Ok(RemotePreview { git: reader, target, _objects: Some(temp_store) })
}

/// Fetches the objects of a branch into the temporary store of `git`, and moves no reference.
fn fetch_to_temp(git: &Git<'_>, remote: &str, branch: &str, id: &str) -> Result<Commit, Problem> {
    let full = format!("refs/heads/{branch}");
    run_fetch(git, remote, branch, &["--refmap=", "--", remote, &full])?;
    git.commit(id)?.ok_or_else(|| {
        let message = format!("{remote}/{branch} moved while it was fetched");
        Problem::setup(Cause::GitFetch, message, "try again")
    })
}

/// Since 2.48 a fetch also writes `refs/remotes/<remote>/HEAD`, unless told not to.
fn run_fetch(git: &Git<'_>, remote: &str, branch: &str, args: &[&str]) -> Result<(), Problem> {
    let setting = format!("remote.{remote}.followRemoteHEAD=never");
    check_fetch(git, remote, branch, &[&["-c", &setting], &FETCH[..], args].concat())
}
