//! Locks the repository for a sync, removes the stale locks of a killed git, and fetches damaged
//! objects again. A plan does none of this.

use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use crate::git::{self, Git};
use crate::problem::{Cause, Problem};
use crate::sys::child_record::ChildRecord;
use crate::sys::clock::Clock;
use crate::sys::exec::Cancel;
use crate::sys::files::Files;
use crate::sys::lock::{Lock, LockError};

/// Write access to the repository, with locking and repair.
#[derive(Clone, Copy)]
pub struct Repository<'a> {
    /// The repository.
    pub git: &'a Git<'a>,
    /// The clock for timeouts and the age of lock files.
    pub clock: &'a dyn Clock,
    /// The remote from which damaged objects are fetched again.
    pub remote: &'a str,
    /// The branch that is followed.
    pub branch: &'a str,
    /// Set when renew is asked to stop.
    pub cancel: &'a Cancel,
    /// The longest wait for another renew to release the lock.
    pub lock_timeout: Duration,
    /// The file that records the running git process.
    pub child_record: &'a Path,
}

/// The time that the git of a killed run gets after SIGTERM to remove its locks and exit.
const TERMINATE_TIMEOUT: Duration = Duration::from_secs(10);

impl Repository<'_> {
    /// Takes the repository lock, a file in the git directory that belongs to the tree's owner.
    /// Then terminates the git of a killed run, removes its leftovers and recovers its checkout.
    ///
    /// # Errors
    /// Fails if another renew keeps the lock for too long, or the file cannot be created.
    pub fn lock(&self) -> Result<Lock, Problem> {
        let lock = self.take()?;
        if let Some(since) = ChildRecord::made_at(self.child_record) {
            if ChildRecord::end(self.child_record, TERMINATE_TIMEOUT, self.clock) {
                log::warn!("ended a git process that a killed run left behind");
            }
            git::locks::remove_leftovers(self.git, since);
            ChildRecord::clear(self.child_record);
        }
        if git::partial_checkout::exists(self.git) {
            // If recovery fails, the next move reports the files that are in the way.
            if let Err(problem) = self.with_repair(&lock, git::partial_checkout::recover) {
                log::debug!("{problem}");
            }
        }
        Ok(lock)
    }

    fn take(&self) -> Result<Lock, Problem> {
        let path = self.git.git_dir().join(git::locks::LOCK_FILE);
        self.take_at(&path).map_err(|error| match error {
            LockError::Busy(_) if self.cancel.is_set() => Problem::interrupted(),
            LockError::Busy(_) => Problem::setup(
                Cause::GitLock,
                format!("the repository is being worked on: {} is {error}", path.display()),
                "wait for the other renew to end",
            ),
            LockError::Io(..) => Problem::setup(
                Cause::GitLock,
                error.to_string(),
                "let the tree and all of its .git belong to one user, who may write there; \
                 remove what is in the way",
            ),
        })
    }

    /// Runs `work` under the caller's lock, and retries it after a stale git lock or damage.
    ///
    /// # Errors
    /// Returns the error of `work` if no repair helps.
    pub fn with_repair<T>(
        &self,
        _lock: &Lock,
        mut work: impl FnMut(&Git<'_>) -> Result<T, Problem>,
    ) -> Result<T, Problem> {
        git::repair::retry_if_damaged(self.git, self.remote, self.branch, |git| {
            git::locks::retry_if_stale(git, self.clock, |git| work(git))
        })
    }

    /// Runs read-only `work`. Takes the lock only if there is damage to repair.
    ///
    /// # Errors
    /// As [`Repository::with_repair`].
    pub fn read_with_repair<T>(
        &self,
        mut work: impl FnMut(&Git<'_>) -> Result<T, Problem>,
    ) -> Result<T, Problem> {
        match work(self.git) {
            Err(problem) if problem.cause == Cause::GitCorrupt => {
                self.with_repair(&self.lock()?, work)
            }
            outcome => outcome,
        }
    }

    /// Takes the lock as the tree's owner. If the repository is distrusted or the owner lacks
    /// permission, locks a file in the state directory instead, so that healing still works.
    fn take_at(&self, path: &Path) -> Result<Lock, LockError> {
        let waits = (self.clock, self.cancel);
        if self.git.distrust().is_none() {
            match Lock::take(path, self.git.files(), self.lock_timeout, waits) {
                Err(LockError::Io(_, cause))
                    if cause.kind() == ErrorKind::PermissionDenied
                        && self.git.identity().is_some() => {}
                outcome => return outcome,
            }
        }
        Lock::take(&self.child_record.with_extension("lock"), Files::OWN, self.lock_timeout, waits)
    }
}

/// Adds to a plan's error about a damaged repository that the next sync tries to repair it.
#[must_use]
pub fn with_repair_hint(problem: Problem) -> Problem {
    if problem.cause != Cause::GitCorrupt {
        return problem;
    }
    let resolution = format!(
        "`renew sync` fetches the damaged objects again; if that does not help, {}",
        problem.resolution
    );
    problem.with_resolution(resolution)
}
