//! Git work of a sync: one renew at a time, past locks of a git that was killed, and past damage that
//! the remote can make good. A plan has no repository: it leaves all as it is.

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

/// Keeps the repository of a pass fit for work.
#[derive(Clone, Copy)]
pub struct Repository<'a> {
    /// The repository.
    pub git: &'a Git<'a>,
    /// Tells how old a lock is.
    pub clock: &'a dyn Clock,
    /// Where damaged objects are had again from.
    pub remote: &'a str,
    /// The branch that is followed.
    pub branch: &'a str,
    /// Set when we are to stop.
    pub cancel: &'a Cancel,
    /// How long another renew is waited for.
    pub patience: Duration,
    /// Where the git process in flight is written down.
    pub child: &'a Path,
}

/// How long the git of a killed run may take to end after TERM: it removes its locks then.
const LEFTOVER_PATIENCE: Duration = Duration::from_secs(10);

impl Repository<'_> {
    /// Takes the lock of the repository, which lies in its git directory and belongs to its owner. A
    /// git that a killed run left is ended, and what it left is removed or taken up.
    ///
    /// # Errors
    /// When another renew has it for too long, or it cannot be made.
    pub fn lock(&self) -> Result<Lock, Problem> {
        let lock = self.take()?;
        if let Some(since) = ChildRecord::made_at(self.child) {
            if ChildRecord::end(self.child, LEFTOVER_PATIENCE, self.clock) {
                log::warn!("ended a git of a run that was killed");
            }
            git::locks::remove_leftovers(self.git, since);
            ChildRecord::clear(self.child);
        }
        if git::partial_checkout::exists(self.git) {
            // Where that fails, what is in the way is told once something is to move.
            if let Err(problem) = self.with_repair(&lock, git::partial_checkout::recover) {
                log::debug!("{problem}");
            }
        }
        Ok(lock)
    }

    fn take(&self) -> Result<Lock, Problem> {
        let path = self.git.git_dir().join("renew.lock");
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
                "let the tree and all of its .git belong to one user, who may write there; remove what is in the way",
            ),
        })
    }

    /// Does some work under the lock, which the caller holds.
    ///
    /// # Errors
    /// What the work says once neither a stale lock nor damage that can be mended stops it.
    pub fn with_repair<T>(
        &self,
        _held: &Lock,
        mut work: impl FnMut(&Git<'_>) -> Result<T, Problem>,
    ) -> Result<T, Problem> {
        git::repair::retry_if_damaged(self.git, self.remote, self.branch, |git| {
            git::locks::retry_if_stale(git, self.clock, |git| work(git))
        })
    }

    /// Does some work that only reads. The lock is taken if there is damage to mend.
    ///
    /// # Errors
    /// As [`Repository::work`].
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

    /// Takes the lock in the name of the tree's owner. Where the repository is not believed, or its owner may not
    /// have the lock, one in the state directory stands in: what runs is still to be healed.
    fn take_at(&self, path: &Path) -> Result<Lock, LockError> {
        let waits = (self.clock, self.cancel);
        if self.git.distrust().is_none() {
            match Lock::take(path, self.git.files(), self.patience, waits) {
                Err(LockError::Io(_, cause))
                    if cause.kind() == ErrorKind::PermissionDenied
                        && self.git.identity().is_some() => {}
                outcome => return outcome,
            }
        }
        Lock::take(&self.child.with_extension("lock"), Files::OWN, self.patience, waits)
    }
}

/// Damage as a plan tells it: the next sync mends what the remote still has.
#[must_use]
pub fn with_repair_hint(problem: Problem) -> Problem {
    if problem.cause != Cause::GitCorrupt {
        return problem;
    }
    let resolution = format!(
        "`renew sync` has what is damaged sent again by the remote; should that not help, {}",
        problem.resolution
    );
    problem.with_resolution(resolution)
}
