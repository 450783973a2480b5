//! The locks of services and compose projects in the state directory.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::dir::StateDir;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::lock::{Lock, LockError};
use renew_base::sys::exec::Cancel;
use renew_base::sys::time::clock::{Clock, SystemClock};

/// The time that a run without work takes on a slow host.
const IDLE_RUN_MAX: Duration = Duration::from_secs(5);

/// The longest wait for a lock that is held for one write, which may be slow on a busy SD card.
const BRIEF_HOLD_MAX: Duration = Duration::from_secs(30);

/// The lock of one service. Its holder may write the state of that service.
#[derive(Debug)]
pub struct ServiceLock {
    lock: Lock,
    service: String,
}

impl ServiceLock {
    /// The service it locks.
    pub fn service(&self) -> &str {
        &self.service
    }

    /// Its file.
    pub fn path(&self) -> &Path {
        self.lock.path()
    }
}

/// The lock of the jobs of one service. Its holder may start them and write their state. A run holds
/// it throughout a change, so that no job starts meanwhile.
#[derive(Debug)]
pub struct JobsLock {
    _lock: Lock,
    service: String,
}

impl JobsLock {
    /// The service whose jobs it locks.
    pub fn service(&self) -> &str {
        &self.service
    }
}

impl StateDir {
    /// The files of all locks that have ever been taken in the directory.
    pub fn lock_files(&self) -> Vec<PathBuf> {
        let list = |folder| Files::OWN.list(&self.root().join(folder)).unwrap_or_default();
        let mut files = [list(""), list("self")].concat();
        files.retain(|path| path.to_string_lossy().ends_with("lock") && path.is_file());
        [files, list("locks")].concat()
    }

    /// Takes the lock of a service for one run.
    ///
    /// # Errors
    /// [`Trouble::Busy`] when another run has it; a setup problem when it cannot be taken.
    pub fn lock(&self, service: &str) -> Result<ServiceLock, Problem> {
        let lock = Lock::try_take(&self.root().join("locks").join(service));
        lock.map(|lock| ServiceLock { lock, service: service.to_owned() })
            .map_err(|error| busy(service, &error))
    }

    /// Takes the lock of a service, waiting at most `patience` for another run to end.
    ///
    /// # Errors
    /// Fails like [`StateDir::lock`], and on cancellation.
    pub fn lock_within(
        &self,
        service: &str,
        patience: Duration,
        clock: &dyn Clock,
        cancel: &Cancel,
    ) -> Result<ServiceLock, Problem> {
        let lock = Lock::take(
            &self.root().join("locks").join(service),
            Files::OWN,
            patience,
            clock,
            cancel,
        );
        lock.map(|lock| ServiceLock { lock, service: service.to_owned() })
            .map_err(|error| busy(service, &error))
    }

    /// Takes the lock of a service for a person's command. It outwaits a tick that finds nothing to do.
    ///
    /// # Errors
    /// Fails like [`StateDir::lock`].
    pub fn lock_between_ticks(&self, service: &str) -> Result<ServiceLock, Problem> {
        self.lock_within(service, IDLE_RUN_MAX, &SystemClock::default(), &Cancel::default())
    }

    /// Takes the lock under which a run changes a file of sites, or takes its turn beside a proxy.
    /// Nobody keeps it for longer than a write.
    ///
    /// # Errors
    /// Fails on an I/O error, or if a write hangs.
    pub fn lock_sites(&self) -> Result<Lock, Problem> {
        // No service has such a name.
        take_soon(&self.root().join("locks").join("sites~"), "the list of sites")
    }

    /// Takes the lock of the list of people with access. Nobody keeps it for longer than a write.
    ///
    /// # Errors
    /// Fails on an I/O error, or if a write hangs.
    pub fn lock_access(&self) -> Result<Lock, Problem> {
        // No service has such a name.
        take_soon(&self.root().join("locks").join("access~"), "the list of people")
    }

    /// Takes the lock that allows one build at a time. Returns `None` if it is taken.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn lock_builder(&self) -> Result<Option<Lock>, Problem> {
        // No service has such a name.
        take_if_free(&self.root().join("locks").join("build~"), "the builder")
    }

    /// Takes the lock of the jobs of a service. Returns `None` if it is taken.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn lock_jobs(&self, service: &str) -> Result<Option<JobsLock>, Problem> {
        // No service has such a name.
        let lock =
            take_if_free(&self.root().join("locks").join(format!("jobs@{service}")), service);
        Ok(lock?.map(|lock| JobsLock { _lock: lock, service: service.to_owned() }))
    }

    /// Takes the lock that allows one download of a commit at a time. Returns `None` if it is taken.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn lock_download(&self) -> Result<Option<Lock>, Problem> {
        take_if_free(&self.download_lock(), "the download")
    }

    /// Waits at most `patience` until no download is under way.
    pub fn await_download(&self, patience: Duration, clock: &dyn Clock, cancel: &Cancel) {
        drop(Lock::take(&self.download_lock(), Files::OWN, patience, clock, cancel));
    }

    fn download_lock(&self) -> PathBuf {
        // No service has such a name.
        self.root().join("locks").join("git@download")
    }

    /// Takes the lock of a compose project, which services may share. Two compose processes at once
    /// would both create its networks (the engine accepts a name twice), and take each other's
    /// half-created containers for leftovers.
    ///
    /// # Errors
    /// Fails after waiting for `patience`, on an I/O error, and on cancellation.
    pub fn lock_project(
        &self,
        project: &str,
        patience: Duration,
        clock: &dyn Clock,
        cancel: &Cancel,
    ) -> Result<Lock, Problem> {
        // No service has such a name.
        let path = self.root().join("locks").join(format!("project@{project}"));
        Lock::take(&path, Files::OWN, patience, clock, cancel).map_err(|error| match error {
            LockError::Busy(_) if cancel.is_set() => Problem::interrupted(),
            LockError::Busy(holder) => Problem::engine(
                Cause::ProjectBusy,
                format!("the compose project {project} is being worked on by {holder}"),
                "the next run tries again",
            ),
            LockError::Io(..) => {
                Problem::setup(Cause::Lock, error.to_string(), "check the state directory")
            }
        })
    }
}

fn take_soon(path: &Path, subject: &str) -> Result<Lock, Problem> {
    let (clock, cancel) = (&SystemClock::default(), &Cancel::default());
    Lock::take(path, Files::OWN, BRIEF_HOLD_MAX, clock, cancel)
        .map_err(|error| busy(subject, &error))
}

fn take_if_free(path: &Path, subject: &str) -> Result<Option<Lock>, Problem> {
    match Lock::try_take(path) {
        Err(LockError::Busy(_)) => Ok(None),
        taken => taken.map(Some).map_err(|error| busy(subject, &error)),
    }
}

/// Translates the failure to lock a service.
fn busy(service: &str, error: &LockError) -> Problem {
    match error {
        LockError::Busy(holder) => Problem::new(
            Trouble::Busy,
            Cause::Busy,
            format!("{service} is being worked on by {holder}"),
            "wait for that run to end",
        ),
        LockError::Io(..) => {
            Problem::setup(Cause::Lock, error.to_string(), "check the state directory")
        }
    }
}
