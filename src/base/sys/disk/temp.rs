//! Temporary folders. Each name holds the id of the creating process, so that a later run can
//! remove the folders of a killed one. Never removes those of a living process: each folder is
//! also locked, because the id means nothing to a renew in another PID namespace.

use std::fs::{File, TryLockError};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use rustix::fs::{Mode, OFlags};

use super::files::Files;
use super::fs::PID_MARK;
use super::trust::{self, Owners, ReadError};
use crate::sys::process::identity::Identity;

/// A private directory that is removed with its content when dropped.
#[derive(Debug)]
pub struct TempDir {
    path: PathBuf,
    /// The rights with which it is created and removed.
    files: Files,
    /// The parent folder, if it exists only for temporary folders.
    own_parent: Option<PathBuf>,
    /// The folder itself, open and locked. `None` on a file system that cannot lock folders.
    _lock: Option<File>,
}

impl TempDir {
    /// Makes a fresh directory, mode 0700, below `parent`.
    ///
    /// # Errors
    /// Any failure of mkdir(2).
    pub fn create_in(parent: &Path) -> io::Result<TempDir> {
        TempDir::create_as(Files::OWN, parent)
    }

    /// As [`TempDir::create_in`], with the rights of `files`.
    ///
    /// # Errors
    /// Any failure of mkdir(2).
    pub fn create_as(files: Files, parent: &Path) -> io::Result<TempDir> {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        loop {
            let count = COUNT.fetch_add(1, Ordering::Relaxed);
            let path = parent.join(format!("{TEMP_DIR}{}-{count}", std::process::id()));
            match files.work(|| Ok(rustix::fs::mkdir(&path, Mode::RWXU)?)) {
                Ok(()) => {
                    let lock = open_dir(files, &path).filter(|dir| dir.lock().is_ok());
                    // A renew in another PID namespace may have swept it before it was locked.
                    let gone = files.work(|| path.symlink_metadata()).err();
                    if gone.is_none_or(|cause| cause.kind() != io::ErrorKind::NotFound) {
                        return Ok(TempDir { path, files, own_parent: None, _lock: lock });
                    }
                }
                Err(cause) if cause.kind() == io::ErrorKind::AlreadyExists => {}
                Err(cause) => return Err(cause),
            }
        }
    }

    /// As [`TempDir::create_as`], among other people's files: `parent` is made for it, cleared of
    /// what killed runs left, and removed with it.
    ///
    /// # Errors
    /// Any failure of mkdir(2); or root would work in a `parent` that somebody else made.
    pub fn create_with_parent(files: Files, parent: &Path) -> io::Result<TempDir> {
        files.create_private_dirs(parent)?;
        if files == Files::OWN {
            trust::check(parent, Owners::Root).map_err(ReadError::Distrusted)?;
        }
        sweep_dead(files, parent)?;
        let mut temp = TempDir::create_as(files, parent)?;
        temp.own_parent = Some(parent.to_owned());
        Ok(temp)
    }

    /// The path of the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        // Nothing can be done about a failure here; a later run sweeps what is left.
        let _ = self.files.remove_all(&self.path);
        if let Some(parent) = &self.own_parent {
            // Fails while another process works there, which removes it then.
            let _ = self.files.remove_dir(parent);
        }
    }
}

/// Removes what processes that are gone left in a folder of renew: unfinished replacements and
/// temporary folders.
///
/// # Errors
/// Fails if the folder cannot be read. What cannot be removed is left for the next time.
pub fn sweep_dead(files: Files, dir: &Path) -> io::Result<()> {
    for path in files.list(dir)? {
        if is_orphaned(&path) {
            remove_unless_locked(files, &path);
            // An unfinished replacement is a file.
            let _ = files.remove(&path);
        }
    }
    Ok(())
}

/// Removes the folders that killed runs left among everybody's temporary files: they may hold
/// secrets. Each is removed in the name of its owner.
pub fn sweep_shared() {
    for path in Files::OWN.list(&trust::temp_dir()).unwrap_or_default() {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if name.starts_with(TEMP_DIR)
            && is_orphaned(&path)
            && let Ok(meta) = path.symlink_metadata()
        {
            let owner =
                (meta.uid() != crate::sys::env::effective_uid()).then(|| Identity::of_owner(&meta));
            remove_unless_locked(Files::of(owner), &path);
        }
    }
}

fn is_orphaned(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    creator_pid(&name).is_some_and(|pid| !Path::new("/proc").join(pid.to_string()).exists())
}

/// Keeps the lock during the removal, so that a process which has just made the folder notices that.
fn remove_unless_locked(files: Files, path: &Path) {
    let dir = open_dir(files, path);
    if !matches!(dir.as_ref().map(File::try_lock_shared), Some(Err(TryLockError::WouldBlock))) {
        let _ = files.remove_all(path);
    }
}

fn open_dir(files: Files, path: &Path) -> Option<File> {
    let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    files.work(|| Ok(rustix::fs::open(path, flags, Mode::empty())?)).ok().map(File::from)
}

/// The prefix of every temporary folder's name.
const TEMP_DIR: &str = "renew~";

/// Returns true if a text contains a path into a temporary folder.
pub fn is_in_temp_dir(text: &str) -> bool {
    let mut names = text.split(['/', ':', ' ', ',', '=']);
    names.any(|name| name.starts_with(TEMP_DIR) && creator_pid(name).is_some())
}

/// The process that made a temporary name, if it is one.
fn creator_pid(name: &str) -> Option<u32> {
    let (_, suffix) = name.rsplit_once(PID_MARK)?;
    let (pid, _) = suffix.split_once('-').unwrap_or((suffix, ""));
    pid.parse().ok()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::{Files, TempDir, creator_pid, remove_unless_locked, sweep_dead};
    use crate::sys::disk::fs::replace;

    #[test]
    fn temporary_names_tell_their_maker() {
        let names = [
            ("renew~12-0", Some(12)),
            ("shop.json~345", Some(345)),
            ("shop.0.json~9", Some(9)),
            ("shop.json", None),
            // Services may be called so: their records and locks are not leftovers.
            ("renew-2024-site.json", None),
            ("web.tmp12", None),
            ("renew~x-0", None),
            ("a~", None),
        ];
        for (name, pid) in names {
            assert_eq!(creator_pid(name), pid, "{name}");
        }
    }

    #[test]
    fn only_leftovers_of_dead_processes_are_swept() {
        let dir = tempfile::tempdir().unwrap();
        let ours = TempDir::create_in(dir.path()).unwrap();
        // No process has an id above the kernel's largest limit, 2^22 (proc(5), `pid_max`).
        fs::create_dir_all(dir.path().join("renew~9999999-0/below")).unwrap();
        fs::write(dir.path().join("shop.json~9999999"), "half").unwrap();
        replace(&dir.path().join("shop.json"), b"whole").unwrap();
        sweep_dead(Files::OWN, dir.path()).unwrap();
        let mut left: Vec<_> =
            fs::read_dir(dir.path()).unwrap().map(|e| e.unwrap().path()).collect();
        left.sort();
        assert_eq!(left, [ours.path().to_path_buf(), dir.path().join("shop.json")]);
    }

    #[test]
    fn the_removal_of_a_folder_spares_a_file_with_such_a_name() {
        let dir = tempfile::tempdir().unwrap();
        let notes = dir.path().join("renew~9999999-notes");
        fs::write(&notes, "somebody's").unwrap();
        remove_unless_locked(Files::OWN, &notes);
        assert!(notes.exists());
    }

    #[test]
    fn a_sweep_in_the_moment_of_its_making_takes_no_folder_away() {
        let dir = tempfile::tempdir().unwrap();
        std::thread::scope(|scope| {
            let maker = scope.spawn(|| {
                for _ in 0..2000 {
                    let made = TempDir::create_in(dir.path()).unwrap();
                    fs::write(made.path().join("file"), "").unwrap();
                }
            });
            while !maker.is_finished() {
                for entry in fs::read_dir(dir.path()).unwrap().flatten() {
                    remove_unless_locked(Files::OWN, &entry.path());
                }
            }
        });
    }

    #[test]
    fn the_folder_of_a_process_in_another_namespace_is_not_swept() {
        let dir = tempfile::tempdir().unwrap();
        let living = TempDir::create_in(dir.path()).unwrap();
        let under_a_foreign_id = dir.path().join("renew~9999999-0");
        fs::rename(living.path(), &under_a_foreign_id).unwrap();
        sweep_dead(Files::OWN, dir.path()).unwrap();
        assert!(under_a_foreign_id.exists());
    }
}
