//! The first clone of a repository. It appears completely or not at all, and never overwrites a
//! file.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use super::access::{self, CredentialFiles};
use super::remote_url::{BareUser, check_url};
use super::unreachable::{self, no_such_branch, trust_authority};
use crate::git::discovery::{find, owner_of};
use crate::git::handle::Git;
use crate::git::locks::LOCK_FILE;
use crate::git::objects::listing::Listing;
use crate::git::objects::tree;
use crate::git::open::open;
use crate::git::redact;
use crate::git::settings::check_tree_path;
use crate::git::worktree::moves::{Move, Moves};
use crate::git::worktree::{checkout, differences, position};
use renew_base::problem::foreign::git::{GitMessage, has_unknown_authority, lacks_branch};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::lock::{Lock, LockError};
use renew_base::sys::disk::temp::TempDir;
use renew_base::sys::disk::{flush, trust};
use renew_base::sys::exec::{Cancel, Exec};
use renew_base::sys::time::clock::{Clock, SystemClock};

/// The repository and the branch to clone.
#[derive(Debug, Clone, Copy)]
pub struct CloneSource<'s> {
    /// The address of the repository.
    pub url: &'s str,
    /// The name that the remote gets.
    pub remote: &'s str,
    /// The branch that is checked out; no other is fetched.
    pub branch: &'s str,
}

/// The exclusive right to clone into a folder. Dropping it leaves no file behind.
#[derive(Debug)]
pub struct CloneLock {
    lock: Lock,
    files: Files,
    /// Keeps the folder of the lock file in place.
    _staging: TempDir,
}

impl CloneLock {
    /// Waits until no other run is cloning into `dir`, for at most `patience`.
    ///
    /// # Errors
    /// Fails if `dir` is not to be trusted, the disk fails, or the wait ends without the lock.
    pub fn take(
        dir: &Path,
        patience: Duration,
        clock: &dyn Clock,
        cancel: &Cancel,
    ) -> Result<CloneLock, Problem> {
        let exists = dir.exists();
        let identity = if exists { owner_of(dir)?.0 } else { None };
        check_tree_path(dir, identity)?;
        let files = Files::of(identity);
        let staging = staging_dir(dir, exists, files).map_err(|cause| cannot_make(dir, &cause))?;
        match Lock::take(&staging.path().with_file_name("lock"), files, patience, clock, cancel) {
            Ok(lock) => Ok(CloneLock { lock, files, _staging: staging }),
            Err(LockError::Busy(_)) if cancel.is_set() => Err(Problem::interrupted()),
            Err(LockError::Busy(holder)) => Err(Problem::setup(
                Cause::GitLock,
                format!("{holder} is still cloning into {}", dir.display()),
                "wait for the other renew to end",
            )),
            Err(LockError::Io(_, cause)) => Err(cannot_make(dir, &cause)),
        }
    }
}

impl Drop for CloneLock {
    fn drop(&mut self) {
        // A waiter opens the path anew. A file that stays behind does no harm.
        let _ = self.files.remove(self.lock.path());
    }
}

/// Clones into `dir`, which is missing or outside any git tree. The clone is made in a temporary
/// folder and renamed into place, so an interruption leaves no partial tree.
///
/// An existing folder keeps its owner and its content. It gets the git directory and then the files
/// of the branch, unless an existing file is in the way. A new folder belongs to this process's
/// user. `validate` checks the tree of the branch before any file is written.
///
/// # Errors
/// When the URL is refused, the remote is unreachable or denies access, the branch is missing,
/// `dir` is in a repository already, a file is in the way, or the disk fails.
pub fn create<'a>(
    source: &CloneSource<'_>,
    dir: &Path,
    access: &CredentialFiles,
    validate: &dyn Fn(&Listing) -> Result<(), Problem>,
    deadline: Duration,
    exec: &'a dyn Exec,
) -> Result<Git<'a>, Problem> {
    check_url(source.url, BareUser::beside(access.token_file.as_ref()))?;
    let exists = dir.exists();
    let (identity, home) = if exists { owner_of(dir)? } else { (None, trust::home()) };
    check_tree_path(dir, identity)?;
    let staging_dir =
        staging_dir(dir, exists, Files::of(identity)).map_err(|cause| cannot_make(dir, &cause))?;
    let temp = staging_dir.path().to_path_buf();
    let mut git = Git::new(exec, deadline, temp.clone(), temp, identity, home);
    git.credentials = access::credentials_for(&git, source.url, access)?;
    match exists {
        true => into_existing_folder(&git, source, dir, validate)?,
        false => into_new_folder(&git, source, dir, validate)?,
    }
    let opened = open(dir, deadline, exec)?;
    Ok(Git { credentials: git.credentials, ..opened })
}

/// Asks a remote for its default branch. Returns `None` if it does not say; a clone reports why.
///
/// # Errors
/// When the URL or a credential file is refused, or git cannot be run.
pub fn default_branch(
    url: &str,
    access: &CredentialFiles,
    deadline: Duration,
    exec: &dyn Exec,
) -> Result<Option<String>, Problem> {
    check_url(url, BareUser::beside(access.token_file.as_ref()))?;
    let mut git = Git::new(exec, deadline, "/".into(), "/".into(), None, trust::home());
    git.credentials = access::credentials_for(&git, url, access)?;
    let text = git.run(&["ls-remote", "--symref", "--", url, "HEAD"])?.text();
    let named = text.lines().find_map(|line| line.strip_prefix("ref: refs/heads/"));
    Ok(named.and_then(|line| line.strip_suffix("\tHEAD")).map(str::to_owned))
}

fn into_new_folder(
    git: &Git<'_>,
    source: &CloneSource<'_>,
    dir: &Path,
    validate: &dyn Fn(&Listing) -> Result<(), Problem>,
) -> Result<(), Problem> {
    let made = run_clone(git, source, validate)?;
    let fresh = git.relocated(&made);
    let fill = ["read-tree", "--reset", "-u", "HEAD"];
    let done = fresh.run(&fill)?;
    // The first move of the tree handles files whose filter fails.
    if !done.ok() && !GitMessage::SmudgeFailed.is_in(&done.complaint()) {
        return Err(fresh.failed(&fill, &done));
    }
    rename_durably(git.files(), &made, dir).map_err(|cause| cannot_make(dir, &cause))
}

/// Renames only the git directory into place. If renew is killed after that, the next run finds the
/// files missing and checks them out.
fn into_existing_folder(
    git: &Git<'_>,
    source: &CloneSource<'_>,
    dir: &Path,
    validate: &dyn Fn(&Listing) -> Result<(), Problem>,
) -> Result<(), Problem> {
    if fs::canonicalize(dir).is_ok_and(|real| find(&real).is_some()) {
        return Err(Problem::setup(
            Cause::RepoDir,
            format!("{} is in a repository already", dir.display()),
            "remove repo.url, or correct repo.dir",
        ));
    }
    let made = run_clone(git, source, validate)?;
    // Other runs see the repository from the rename on, and must wait for its files.
    let (clock, cancel) = (SystemClock::default(), Cancel::default());
    let _lock = Lock::take(
        &made.join(".git").join(LOCK_FILE),
        git.files(),
        Duration::ZERO,
        &clock,
        &cancel,
    )
    .map_err(|error| cannot_make(dir, &io::Error::other(error.to_string())))?;
    rename_durably(git.files(), &made.join(".git"), &dir.join(".git"))
        .map_err(|cause| cannot_make(dir, &cause))?;
    let git = git.relocated(dir);
    let position = position::read(&git, source.remote, source.branch)?;
    let differences = differences::list(&git, &position.head)?;
    let moving: Vec<&Move> = differences.iter().collect();
    let target = &position.head;
    let moves = Moves { from: &position, target, moving, staying: Vec::new(), save_as: "clone" };
    checkout::follow(&git, &moves)?;
    Ok(())
}

/// Clones without a checkout, validates the tree of the branch, and returns the path of the clone.
fn run_clone(
    git: &Git<'_>,
    source: &CloneSource<'_>,
    validate: &dyn Fn(&Listing) -> Result<(), Problem>,
) -> Result<PathBuf, Problem> {
    let made = git.top.join("tree");
    let name = made.to_string_lossy().into_owned();
    let fixed = [
        "clone",
        "--quiet",
        "--single-branch",
        "--no-tags",
        "--no-recurse-submodules",
        "--template=",
        "--no-checkout",
        "--origin",
        source.remote,
        "--branch",
        source.branch,
    ];
    let done = git.run(&[&fixed[..], &["--", source.url, &name]].concat())?;
    if done.ok() {
        let fresh = git.relocated(&made);
        let position = position::read(&fresh, source.remote, source.branch)?;
        validate(&tree::list(&fresh, &position.head.tree)?)?;
        return Ok(made);
    }
    if lacks_branch(&done.complaint(), source.branch) {
        return Err(no_such_branch(&redact(source.url), source.branch));
    }
    let problem = unreachable::problem(git, &redact(source.url), source.branch, &done);
    let resolution = match (&problem.cause, &git.credentials.hint) {
        (Cause::GitFetch, _) if has_unknown_authority(&done.complaint()) => trust_authority(),
        (Cause::GitFetch, _) => git
            .disk_remedy(&done.complaint())
            .or_else(|| unreachable::mount_for(source.url))
            .unwrap_or_else(|| "check repo.url, the network and the git server".to_owned()),
        (Cause::GitAuth, None) => format!(
            "let `git ls-remote {}` work without a prompt as the user that renew runs as, or \
             set repo.ssh_key_file or repo.token_file",
            redact(source.url)
        ),
        _ => return Err(problem),
    };
    Err(problem.with_resolution(resolution))
}

/// Makes a temporary folder on the file system of `dir`.
pub(in crate::git) fn staging_dir(dir: &Path, exists: bool, files: Files) -> io::Result<TempDir> {
    let name = dir.file_name().ok_or_else(|| io::Error::other("it has no name"))?;
    let parent = dir.parent().ok_or_else(|| io::Error::other("it has no parent folder"))?;
    files.create_dirs(parent)?;
    // A folder that is there may be a file system of its own.
    let around = if exists { dir } else { parent };
    let staging = around.join(format!(".{}.renew-clone", name.to_string_lossy()));
    let temp = TempDir::create_with_parent(files, &staging)?;
    files.drop_default_acl(temp.path());
    Ok(temp)
}

/// Renames a folder once everything in it is on the disk.
pub(in crate::git) fn rename_durably(files: Files, from: &Path, to: &Path) -> io::Result<()> {
    flush::tree(files, from, "".as_ref())?;
    files.rename(from, to)?;
    files.sync_dir(to.parent().unwrap_or(to))
}

pub(in crate::git) fn cannot_make(dir: &Path, cause: &io::Error) -> Problem {
    Problem::setup(
        Cause::RepoDir,
        format!("cannot make a clone in {}: {cause}", dir.display()),
        "check that folder and the disk, or correct repo.dir",
    )
}
