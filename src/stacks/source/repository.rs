//! Locks the repository for a sync, and repairs what a crash has left in it.
//!
//! Only one renew at a time may change the clone. Whoever takes the lock first cleans up after a
//! killed run: its git process, its lock files and its half-finished checkout. `with_repair`
//! retries work after it has removed a stale git lock or fetched damaged objects again. A pass of
//! the daemon does not block its worker on a busy lock for long: it *parks*, and a doorbell wakes
//! it. A plan does none of this.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::torn::TornFileScan;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::lock::{Lock, LockError};
use renew_base::sys::exec::Cancel;
use renew_base::sys::process::child_record::ChildRecord;
use renew_base::sys::threads::doorbell::Doorbell;
use renew_base::sys::time::clock::Clock;
use renew_clients::connections::Clients;
use renew_clients::git::{self, Git};
use renew_clients::wait::{Halt, LockWait, PAUSE_WITH_DOORBELL, Resumable, WaitReason};
use renew_core::state::StateDir;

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
    /// Wakes the pass while it is parked. Only a pass of the daemon has one.
    pub doorbell: Option<&'a Doorbell>,
    /// The longest wait for another renew to release the lock.
    pub lock_timeout: Duration,
    /// The file that records the running git process.
    pub child_record: &'a Path,
    /// The connections of the pass.
    pub clients: &'a Clients<'a>,
    /// The state directory.
    pub state_dir: &'a Path,
}

/// The time that the git of a killed run gets after SIGTERM to remove its locks and exit.
const TERMINATE_TIMEOUT: Duration = Duration::from_secs(10);

/// The time that a worker waits for the lock before it parks its pass. The lock is usually held for
/// less, and such a wait is cheaper than a second try.
const WORKER_WAIT: Duration = Duration::from_millis(250);

impl Repository<'_> {
    /// Takes the repository lock, a file in the git directory that belongs to the tree's owner.
    /// Then terminates the git of a killed run, removes its leftovers and recovers its checkout.
    ///
    /// # Errors
    /// Fails if another renew keeps the lock for too long, or the file cannot be created.
    pub fn lock(&self) -> Result<Lock, Problem> {
        Ok(self.recover(self.take(self.lock_timeout).map_err(|error| self.explain(&error))?))
    }

    /// Like [`Repository::lock`], but blocks a worker of the daemon only briefly.
    ///
    /// # Errors
    /// As [`Repository::lock`].
    pub fn lock_or_wait(&self, wait: &mut LockWait) -> Resumable<Lock> {
        // Outside the daemon there is no worker to keep free, so simply block.
        if self.doorbell.is_none() {
            return Ok(self.lock()?);
        }
        // On the first try only, block for a moment.
        if !wait.has_begun()
            && let Ok(lock) = self.take(WORKER_WAIT)
        {
            return Ok(self.recover(lock));
        }
        // `?` parks the pass while the lock is busy. Once waiting is of no use, one last try gives
        // either the lock or the error to report.
        let taken = self.take_or_park(wait)?.map_or_else(|| self.take(Duration::ZERO), Ok);
        Ok(self.recover(taken.map_err(|error| self.explain(&error))?))
    }

    /// Waits until the lock is free or its timeout is over. Does not keep the lock.
    pub fn await_free(&self, wait: &mut LockWait) -> Resumable<()> {
        self.take_or_park(wait).map(drop)
    }

    /// Takes the lock without blocking. If it is busy, returns a `Halt`, which parks the pass until
    /// its next try. Returns `None` if waiting longer is of no use: the timeout is over, renew is
    /// asked to stop, or the lock file cannot be used. `wait` remembers when the waiting began.
    fn take_or_park(&self, wait: &mut LockWait) -> Resumable<Option<Lock>> {
        let Some(doorbell) = self.doorbell else {
            return match self.take(Duration::ZERO) {
                Err(LockError::Busy(_)) => {
                    wait.retry(self.lock_timeout, self.clock, self.cancel).map(|()| None)
                }
                taken => Ok(taken.ok()),
            };
        };
        // `Ok(None)` means that the lock is busy, and that the doorbell will ring when it is
        // released.
        let taken = self.with_lock_file(|path, files| Lock::take_or_ring(path, files, doorbell));
        if matches!(taken, Ok(None))
            && let Some(left) = wait.left(self.lock_timeout, self.clock, self.cancel)
        {
            return Err(Halt::wait(self.clock, left.min(PAUSE_WITH_DOORBELL), WaitReason::Lock));
        }
        Ok(taken.ok().flatten())
    }

    pub(super) fn state(&self) -> StateDir {
        StateDir::at(self.state_dir)
    }

    /// Returns the scan that notes containers which have started on a half-written (*torn*) file.
    pub(super) fn witness<'w>(&'w self, lock: &'w Lock) -> TornFileScan<'w> {
        TornFileScan { clients: self.clients, state: self.state(), git: self.git, lock }
    }

    /// Cleans up after a killed run, now that the `lock` is held, and hands the lock back.
    fn recover(&self, lock: Lock) -> Lock {
        self.clean_up_after(self.child_record);
        // A background download notes its git process in a file of its own. If that file exists and
        // nobody holds the download lock, the renew that started the download was killed.
        let download = self.state().running_download();
        if download.exists() && self.state().lock_download().is_ok_and(|lock| lock.is_some()) {
            self.clean_up_after(&download);
        }
        // A checkout was interrupted. Note the containers on its half-written files before these
        // files are removed, so that the containers are recreated later.
        if git::worktree::partial_checkout::exists(self.git) {
            let witness = |torn: &[PathBuf]| self.witness(&lock).note(torn);
            let recover =
                |git: &Git<'_>| git::worktree::partial_checkout::recover_and_tell(git, &witness);
            // If recovery fails, the next move reports the files that are in the way.
            if let Err(problem) = self.with_repair(&lock, recover) {
                log::debug!("{problem}");
            }
        }
        lock
    }

    /// Ends the git process that a killed run has noted in `child_record`, and removes its
    /// leftovers, such as lock files. Does nothing if there is no such file.
    fn clean_up_after(&self, child_record: &Path) {
        if let Some(since) = ChildRecord::made_at(child_record) {
            if ChildRecord::end(child_record, TERMINATE_TIMEOUT, self.clock) {
                log::warn!("ended a git process that a killed run left behind");
            }
            git::locks::remove_leftovers(self.git, since);
            ChildRecord::clear(child_record);
        }
    }

    fn lock_path(&self) -> PathBuf {
        self.git.git_dir().join(git::locks::LOCK_FILE)
    }

    /// Turns a failure to take the lock into a problem for the user.
    fn explain(&self, error: &LockError) -> Problem {
        let path = self.lock_path();
        match error {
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
        }
    }

    /// Runs `work` under the caller's lock. If it fails on a stale lock file of git or on damaged
    /// objects, repairs that and runs it again.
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

    fn take(&self, patience: Duration) -> Result<Lock, LockError> {
        self.with_lock_file(|path, files| {
            Lock::take(path, files, patience, self.clock, self.cancel)
        })
    }

    /// Calls `take` with the path of the lock file and the user to create it as.
    ///
    /// That is normally a file in the git directory, and the tree's owner. If the repository is
    /// distrusted (others could have written it), or git runs as another user who lacks permission,
    /// it is a file of renew's own in the state directory, so that healing still works.
    fn with_lock_file<T>(
        &self,
        take: impl Fn(&Path, Files) -> Result<T, LockError>,
    ) -> Result<T, LockError> {
        if self.git.distrust().is_none() {
            match take(&self.lock_path(), self.git.files()) {
                Err(LockError::Io(_, cause))
                    if cause.kind() == ErrorKind::PermissionDenied
                        && self.git.identity().is_some() => {}
                outcome => return outcome,
            }
        }
        take(&self.child_record.with_extension("lock"), Files::OWN)
    }
}

/// Adds to a plan's error about a damaged repository that the next sync tries to repair it.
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
