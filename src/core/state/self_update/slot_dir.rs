//! The folder `self` of the state directory: two binaries, and the file that describes them.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::slots::{Installed, SlotName, Slots};
use crate::state::storage::dir::StateDir;
use crate::state::storage::{checksum, file};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::lock::{Lock, LockError};
use renew_base::sys::disk::temp::{TempDir, sweep_dead};
use renew_base::sys::disk::trust::Owners;
use renew_base::sys::disk::{spool, trust};
use renew_base::sys::env;
use renew_base::sys::exec::Cancel;
use renew_base::sys::sha256::copy_hashing;
use renew_base::sys::time::clock::SystemClock;

/// The mode of a binary. Git cannot check out a file with it, so a repository that brings a state
/// directory along cannot make renew execute anything.
const BINARY_MODE: u32 = 0o500;
/// Time for which a writer of `slots.json` waits for another.
const LOCK_PATIENCE: Duration = Duration::from_secs(20);

/// The folder, which need not exist.
#[derive(Debug, Clone)]
pub struct SlotDir {
    /// The state directory that it is in.
    pub state: StateDir,
    /// Its path.
    pub path: PathBuf,
}

impl SlotDir {
    /// The folder in the state directory at `state_dir`.
    pub fn at(state_dir: &Path) -> SlotDir {
        SlotDir { state: StateDir::at(state_dir), path: state_dir.join("self") }
    }

    /// Returns true if the folder exists and only this user can have filled it.
    pub fn is_trusted(&self) -> bool {
        let meta = self.path.symlink_metadata();
        meta.is_ok_and(|meta| meta.uid() == env::effective_uid() && meta.mode() & 0o022 == 0)
            && trust::check(&self.path, Owners::Root).is_ok()
    }

    /// Reads `slots.json`. A damaged file counts as absent.
    ///
    /// # Errors
    /// Fails if the file is unreadable or too new.
    pub fn load(&self) -> Result<Slots, Problem> {
        let Some(text) = file::read(&self.file())? else { return Ok(Slots::default()) };
        if !checksum::is_intact(&text) {
            return Ok(Slots::default());
        }
        file::check_format(&text, 1, &self.file())?;
        Ok(serde_json::from_slice(&text).unwrap_or_default())
    }

    /// Describes a damaged `slots.json`, also after it was renamed.
    pub fn damage(&self) -> Option<Problem> {
        let path = if self.is_damaged() { self.file() } else { self.damaged_file() };
        let message = format!("{} is damaged, so renew went back to its package", path.display());
        let resolution = "check the disk, then remove the file; bad versions may be tried again";
        path.exists().then(|| Problem::setup(Cause::StateUnreadable, message, resolution))
    }

    /// Changes `slots.json` under its lock. The change is on the disk when this returns.
    ///
    /// # Errors
    /// Fails if the file cannot be locked, read or replaced.
    pub fn change<T>(&self, change: impl FnOnce(&mut Slots) -> T) -> Result<T, Problem> {
        let _lock = self.lock("slots.lock", LOCK_PATIENCE)?;
        let before = self.load()?;
        let mut slots = before.clone();
        let result = change(&mut slots);
        if slots != before {
            if self.is_damaged() {
                file::rename(&self.file(), &self.damaged_file())?;
            }
            file::write(&self.file(), &checksum::with_checksum(file::render(&slots)))?;
        }
        Ok(result)
    }

    /// Takes the right to install a version, and removes the leftovers of a killed process.
    ///
    /// # Errors
    /// `busy` if another process has that right for longer than `patience`.
    pub fn lock_updates(&self, patience: Duration) -> Result<Lock, Problem> {
        let lock = self.lock("lock", patience)?;
        sweep_dead(Files::OWN, &self.path).map_err(|cause| file::unreadable(&self.path, &cause))?;
        Ok(lock)
    }

    /// The path of the binary in a slot.
    pub fn binary(&self, slot: SlotName) -> PathBuf {
        self.path.join(slot.name()).join("renew")
    }

    /// Checks that a slot holds the recorded binary, and returns its path.
    ///
    /// # Errors
    /// Fails if the file is unreadable, or differs in kind, owner, mode, size or hash.
    pub fn verify(&self, binary: &Installed) -> io::Result<PathBuf> {
        let path = self.binary(binary.slot);
        trust::check(&path, Owners::Root).map_err(trust::ReadError::Distrusted)?;
        let mut file = spool::open(&path)?;
        let meta = file.metadata()?;
        let is_same = meta.is_file()
            && (meta.uid(), meta.mode() & 0o7777) == (env::effective_uid(), BINARY_MODE)
            && meta.len() == binary.bytes
            && copy_hashing(&mut file, &mut io::sink())? == binary.sha256;
        if is_same { Ok(path) } else { Err(io::Error::other("the file is not as recorded")) }
    }

    /// Creates a temporary folder on the disk of the slots.
    ///
    /// # Errors
    /// Fails if the folder cannot be created.
    pub fn scratch(&self) -> Result<TempDir, Problem> {
        TempDir::create_in(&self.path).map_err(|cause| file::not_written(&self.path, &cause))
    }

    /// Writes a binary into a temporary folder, durably and ready to run.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn write_candidate(scratch: &TempDir, content: &[u8]) -> Result<PathBuf, Problem> {
        let path = scratch.path().join("renew");
        file::write(&path, content)?;
        let done = Files::OWN.set_mode(&path, BINARY_MODE);
        let done = done.and_then(|()| spool::open(&path)?.sync_all());
        done.map_err(|cause| file::not_written(&path, &cause))?;
        Ok(path)
    }

    /// Moves a candidate into its slot. `slots.json` does not name that slot meanwhile.
    ///
    /// # Errors
    /// Fails if a file cannot be written, or the slot has come into use.
    pub fn stage(&self, candidate: &Path, binary: &Installed) -> Result<(), Problem> {
        let is_free = self.change(|slots| {
            (slots.previous, slots.staged) = (None, None);
            slots.kept().all(|kept| kept.slot != binary.slot)
        })?;
        if !is_free {
            let message = "renew went back to an earlier version during this update";
            return Err(Problem::setup(Cause::Busy, message, "try again"));
        }
        let folder = self.path.join(binary.slot.name());
        let failed = |cause| file::not_written(&folder, &cause);
        Files::OWN.create_private_dirs(&folder).map_err(failed)?;
        Files::OWN.rename(candidate, &self.binary(binary.slot)).map_err(failed)?;
        Files::OWN.sync_dir(&folder).map_err(failed)?;
        self.change(|slots| slots.staged = Some(binary.clone()))
    }

    fn lock(&self, name: &str, patience: Duration) -> Result<Lock, Problem> {
        if !self.path.is_dir() {
            self.state.prepare()?;
            let created = Files::OWN.create_private_dirs(&self.path);
            created.map_err(|cause| file::not_written(&self.path, &cause))?;
        }
        if !self.is_trusted() {
            let message = format!("others can write {}", self.path.display());
            return Err(Problem::setup(Cause::StateDirOpen, message, "remove that folder"));
        }
        let (clock, cancel) = (SystemClock::default(), Cancel::default());
        let lock = Lock::take(&self.path.join(name), Files::OWN, patience, &clock, &cancel);
        lock.map_err(|error| match error {
            LockError::Busy(holder) => {
                Problem::setup(Cause::Busy, format!("{holder} is updating renew"), "wait for it")
            }
            LockError::Io(..) => {
                Problem::setup(Cause::Lock, error.to_string(), "check the state directory")
            }
        })
    }

    fn is_damaged(&self) -> bool {
        self.file().exists() && file::read_checksummed::<Slots>(&self.file()).is_none()
    }

    fn file(&self) -> PathBuf {
        self.path.join("slots.json")
    }

    fn damaged_file(&self) -> PathBuf {
        self.path.join("slots.json.corrupt")
    }
}
