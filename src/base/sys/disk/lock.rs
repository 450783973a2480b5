//! Exclusive locks between processes: flock(2) on a file, freed by the kernel with its holder.

#![expect(clippy::disallowed_methods, reason = "reads /proc")]

mod release;

use std::fs::{File, OpenOptions, TryLockError};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{io, thread};

use crate::sys::disk::files::Files;
use crate::sys::disk::fs::open_plain;
use crate::sys::threads::cancel::Cancel;
use crate::sys::threads::doorbell::Doorbell;
use crate::sys::time::clock::Clock;

/// A waiter opens the lock file again after this time, in case somebody has replaced it.
const REOPEN_INTERVAL: Duration = Duration::from_secs(10);

/// A held lock. Dropping it, or dying, frees it.
#[derive(Debug)]
pub struct Lock {
    #[expect(dead_code, reason = "held open: closing it frees the lock")]
    file: File,
    path: PathBuf,
}

/// The reason why a lock was not taken.
#[derive(Debug)]
pub enum LockError {
    /// The lock is taken. The text names the holder, if the kernel reports it.
    Busy(String),
    /// The lock file could not be opened or locked.
    Io(PathBuf, io::Error),
}

impl std::fmt::Display for LockError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            LockError::Busy(holder) => write!(f, "busy: locked by {holder}"),
            LockError::Io(path, cause) => write!(f, "cannot lock {}: {cause}", path.display()),
        }
    }
}

impl Lock {
    /// Takes the lock at `path` if it is free.
    ///
    /// # Errors
    /// [`LockError::Busy`] when another process or thread holds it, [`LockError::Io`] otherwise.
    pub fn try_take(path: &Path) -> Result<Lock, LockError> {
        Lock::attempt(path, Files::OWN)?.map_err(|file| LockError::Busy(holder(&file)))
    }

    /// Returns the lock, or the open file if the lock is taken.
    fn attempt(path: &Path, files: Files) -> Result<Result<Lock, File>, LockError> {
        let fail = |cause| LockError::Io(path.to_path_buf(), cause);
        let file = files.work(|| open(path)).map_err(fail)?;
        match file.try_lock() {
            Ok(()) => Ok(Ok(Lock { file, path: path.to_path_buf() })),
            Err(TryLockError::WouldBlock) => Ok(Err(file)),
            Err(TryLockError::Error(cause)) => Err(fail(cause)),
        }
    }

    /// Takes the lock at `path`, waiting at most `patience` for another holder. The lock file is
    /// opened or created with the rights of `files`. The wait uses no processor time.
    ///
    /// # Errors
    /// As [`Lock::try_take`]; [`LockError::Busy`] once `patience` is used up, or we are to stop.
    pub fn take(
        path: &Path,
        files: Files,
        patience: Duration,
        clock: &dyn Clock,
        cancel: &Cancel,
    ) -> Result<Lock, LockError> {
        let (start, caller) = (clock.monotonic(), thread::current());
        let doorbell = Doorbell::new(move || caller.unpark());
        loop {
            let file = match Lock::attempt(path, files)? {
                Ok(lock) => return Ok(lock),
                Err(file) => file,
            };
            let left = patience.saturating_sub(clock.monotonic() - start);
            if left.is_zero() || cancel.is_set() {
                return Err(LockError::Busy(holder(&file)));
            }
            watch(file, path, &doorbell);
            cancel.park(left.min(REOPEN_INTERVAL));
        }
    }

    /// Takes the lock at `path` if it is free. Otherwise `doorbell` rings at its release.
    ///
    /// # Errors
    /// Fails if the lock file cannot be opened or locked.
    pub fn take_or_ring(
        path: &Path,
        files: Files,
        doorbell: &Doorbell,
    ) -> Result<Option<Lock>, LockError> {
        Ok(Lock::attempt(path, files)?.map_err(|file| watch(file, path, doorbell)).ok())
    }

    /// The file that carries the lock.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

/// A lock on a folder itself, for which nothing is written. Dropping it, or dying, frees it.
#[derive(Debug)]
pub struct FolderLock(#[expect(dead_code, reason = "held open")] File);

impl FolderLock {
    /// The time between two tries of [`FolderLock::shared`].
    const RETRY: Duration = Duration::from_millis(50);

    /// Takes the lock for one of many holders. `None` if that fails, or takes longer than `patience`.
    pub fn shared(folder: &Path, patience: Duration, clock: &dyn Clock) -> Option<Self> {
        let (file, start) = (File::open(folder.join(".")).ok()?, clock.monotonic());
        loop {
            match file.try_lock_shared() {
                Ok(()) => return Some(FolderLock(file)),
                Err(TryLockError::WouldBlock) if clock.monotonic() - start < patience => {
                    Cancel::default().park(Self::RETRY);
                }
                Err(_) => return None,
            }
        }
    }

    /// Takes the lock alone.
    ///
    /// # Errors
    /// Fails if the folder cannot be opened, or another process has the lock.
    pub fn try_exclusive(folder: &Path) -> io::Result<Self> {
        let file = File::open(folder.join("."))?;
        match file.try_lock() {
            Err(TryLockError::WouldBlock) => Err(io::Error::other(holder(&file) + " uses it")),
            // NFS locks no folder (flock(2)).
            Ok(()) | Err(TryLockError::Error(_)) => Ok(FolderLock(file)),
        }
    }
}

fn watch(file: File, path: &Path, doorbell: &Doorbell) {
    if let Err(cause) = release::ring_when_free(file, doorbell) {
        log::debug!("cannot watch {}: {cause}", path.display());
    }
}

/// Opens or creates a lock file. Refuses a link, which could point to a place where its owner may
/// not create files.
fn open(path: &Path) -> io::Result<File> {
    match open_plain(OpenOptions::new().read(true).write(true).create(true).mode(0o600), path) {
        // Locking needs no write access, so healing goes on if the file system turns read-only.
        Err(cause) if cause.kind() == io::ErrorKind::ReadOnlyFilesystem => {
            open_plain(OpenOptions::new().read(true), path).map_err(|_| cause)
        }
        outcome => outcome,
    }
}

/// Names the holder of a lock, from `/proc/locks` (proc(5)).
fn holder(file: &File) -> String {
    let inode = file.metadata().map(|meta| meta.ino()).unwrap_or_default();
    let locks = std::fs::read_to_string("/proc/locks").unwrap_or_default();
    match holder_in(&locks, inode) {
        Some(pid) => format!("process {pid}"),
        None => "another process".to_owned(),
    }
}

/// Lines such as `4: FLOCK  ADVISORY  WRITE 812 fe:00:393 0 EOF`; one that waits has `->` in it.
fn holder_in(locks: &str, inode: u64) -> Option<u32> {
    let suffix = format!(":{inode}");
    locks.lines().find_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let [_, "FLOCK", _, _, pid, place, ..] = fields[..] else { return None };
        if place.ends_with(&suffix) { pid.parse().ok() } else { None }
    })
}

#[cfg(test)]
mod tests {
    use super::{Lock, LockError, holder_in};

    #[test]
    fn the_kernel_names_the_holder() {
        let locks = "1: POSIX  ADVISORY  WRITE 7 fe:00:39 0 EOF\n\
                     2: FLOCK  ADVISORY  WRITE 812 fe:00:39 0 EOF\n\
                     2: -> FLOCK  ADVISORY  WRITE 9 fe:00:39 0 EOF\n";
        assert_eq!(holder_in(locks, 39), Some(812));
        assert_eq!(holder_in(locks, 9), None);
    }

    #[test]
    fn a_link_is_not_followed() {
        let dir = tempfile::tempdir().unwrap();
        let (path, elsewhere) = (dir.path().join("lock"), dir.path().join("elsewhere"));
        for made in [false, true] {
            if made {
                std::fs::write(&elsewhere, "").unwrap();
            } else {
                std::os::unix::fs::symlink(&elsewhere, &path).unwrap();
            }
            assert!(matches!(Lock::try_take(&path), Err(LockError::Io(..))));
            assert_eq!(elsewhere.exists(), made);
        }
    }

    #[test]
    fn a_held_lock_is_busy_and_a_dropped_one_is_free() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("lock");
        let held = Lock::try_take(&path).unwrap();
        let Err(LockError::Busy(who)) = Lock::try_take(&path) else { panic!("taken twice") };
        assert_eq!(who, format!("process {}", std::process::id()));
        drop(held);
        // Another test's child has a copy of the file between its fork and its exec.
        let is_freed = (0..3_000).any(|_| {
            std::thread::park_timeout(std::time::Duration::from_millis(10));
            Lock::try_take(&path).is_ok()
        });
        assert!(is_freed);
    }
}
