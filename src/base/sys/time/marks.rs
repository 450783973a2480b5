//! Named points in time that outlive this process but not a boot. Each is the modification time of
//! an empty file in shared memory, so setting one never writes to a disk.

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use chrono::{DateTime, Utc};
use rustix::fs::{AtFlags, CWD, Mode, Timespec, Timestamps, utimensat};

use crate::sys::disk::files::Files;
use crate::sys::env::effective_uid;

/// The one file system in memory that every user may write (`shm_overview(7)`).
const SHARED_MEMORY: &str = "/dev/shm";

/// The marks of this user.
#[derive(Debug)]
pub struct Marks(PathBuf);

impl Marks {
    /// Opens the marks without creating anything.
    ///
    /// # Errors
    /// Fails if none was set yet.
    pub fn open() -> io::Result<Marks> {
        Marks::open_in(Path::new(SHARED_MEMORY))
    }

    /// Opens the marks, and makes their folder if there is none.
    ///
    /// # Errors
    /// Fails without shared memory.
    pub fn create() -> io::Result<Marks> {
        Marks::create_in(Path::new(SHARED_MEMORY))
    }

    /// Finds the first folder of ours. Every process finds the same one, also if two made one.
    fn open_in(parent: &Path) -> io::Result<Marks> {
        let name = folder_name();
        Marks::checked(parent.join(&name)).or_else(|refusal| {
            let prefix = format!("{name}-");
            let mut others = Files::OWN.list(parent)?;
            others.retain(|path| {
                path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(&prefix))
            });
            others.sort();
            others.into_iter().find_map(|path| Marks::checked(path).ok()).ok_or(refusal)
        })
    }

    /// Any user can take the usual name first. The folder then gets one that nobody can guess.
    fn create_in(parent: &Path) -> io::Result<Marks> {
        let usual = folder_name();
        for name in [usual.clone(), format!("{usual}-{:016x}", RandomState::new().hash_one(0))] {
            if let Ok(marks) = Marks::open_in(parent) {
                return Ok(marks);
            }
            // The next poll tells whether this worked.
            let _ = rustix::fs::mkdir(parent.join(name), Mode::RWXU);
        }
        Marks::open_in(parent)
    }

    /// Accepts only our own private folder. Its parent is sticky, so nobody can swap it later.
    fn checked(folder: PathBuf) -> io::Result<Marks> {
        let meta = folder.symlink_metadata()?;
        if !meta.is_dir() || meta.uid() != effective_uid() || meta.mode() & 0o777 != 0o700 {
            return Err(io::Error::other(format!("{} is not private", folder.display())));
        }
        Ok(Marks(folder))
    }

    /// Sets a mark.
    ///
    /// # Errors
    /// Fails if shared memory is full or read-only.
    pub fn set(&self, name: &str, at: DateTime<Utc>) -> io::Result<()> {
        let path = self.0.join(name);
        if !path.exists() {
            Files::OWN.write(&path, &[])?;
        }
        let time = Timespec {
            tv_sec: at.timestamp(),
            tv_nsec: at.timestamp_subsec_nanos().cast_signed().into(),
        };
        let times = Timestamps { last_access: time, last_modification: time };
        Ok(utimensat(CWD, &path, &times, AtFlags::SYMLINK_NOFOLLOW)?)
    }

    /// The time of a mark, if it is set.
    pub fn get(&self, name: &str) -> Option<DateTime<Utc>> {
        let meta = self.0.join(name).symlink_metadata().ok()?;
        DateTime::from_timestamp(meta.mtime(), meta.mtime_nsec().try_into().ok()?)
    }
}

/// Time of the boot of this host, or of the start of renew's container. No mark was set before it.
pub fn booted_at(now: DateTime<Utc>) -> DateTime<Utc> {
    let started = crate::sys::container::own().and_then(|own| own.started_at);
    started.unwrap_or_else(|| host_booted_at(now))
}

/// Time of the boot of this host, by today's clock.
pub fn host_booted_at(now: DateTime<Utc>) -> DateTime<Utc> {
    let uptime =
        crate::sys::env::uptime().and_then(|uptime| chrono::TimeDelta::from_std(uptime).ok());
    uptime.and_then(|uptime| now.checked_sub_signed(uptime)).unwrap_or(now)
}

fn folder_name() -> String {
    format!("renew-{}", effective_uid())
}

#[cfg(test)]
mod tests {
    use super::{DateTime, Files, Marks, folder_name};

    #[test]
    fn marks_work_when_somebody_else_has_taken_the_name() {
        let root = tempfile::tempdir().unwrap();
        for taken in [folder_name(), folder_name() + "-0"] {
            Files::OWN.write(&root.path().join(taken), b"").unwrap();
        }
        let at = DateTime::from_timestamp(1_000_000, 0).unwrap();
        Marks::create_in(root.path()).unwrap().set("a", at).unwrap();
        Marks::create_in(root.path()).unwrap().set("b", at).unwrap();
        let marks = Marks::open_in(root.path()).unwrap();
        assert_eq!([marks.get("a"), marks.get("b")], [Some(at); 2]);
    }

    #[test]
    fn marks_are_kept_only_in_a_private_folder() {
        let root = tempfile::tempdir().unwrap();
        let (folder, link) = (root.path().join("marks"), root.path().join("link"));
        Files::OWN.create_private_dirs(&folder).unwrap();
        let marks = Marks::checked(folder.clone()).unwrap();
        let at = DateTime::from_timestamp(1_000_000, 0).unwrap();
        marks.set("a", at).unwrap();
        assert_eq!((marks.get("a"), marks.get("b")), (Some(at), None));
        Files::OWN.link(&folder, &link).unwrap();
        assert!(Marks::checked(link).is_err());
        Files::OWN.set_mode(&folder, 0o777).unwrap();
        assert!(Marks::checked(folder).is_err());
    }
}
