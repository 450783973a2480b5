//! Detects changes of the configuration file by its metadata, or by its content where the metadata
//! is not conclusive. Never reports a file that is still being written as changed.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use chrono::{DateTime, TimeDelta, Utc};
use sha2::{Digest, Sha256};

use renew_base::sys;
use renew_core::config::FILE_BYTES_MAX;

/// A bound for the resolution of file times (FAT: two seconds). A younger file may change again
/// without a change of its metadata.
const YOUNG: TimeDelta = TimeDelta::seconds(3);

/// The metadata of a file, with symbolic links followed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Stamp {
    dev: u64,
    ino: u64,
    size: u64,
    modified: (i64, i64),
    changed: (i64, i64),
}

impl Stamp {
    fn read(path: &Path) -> Option<Stamp> {
        let meta = fs::metadata(path).ok()?;
        Some(Stamp {
            dev: meta.dev(),
            ino: meta.ino(),
            size: meta.size(),
            modified: (meta.mtime(), meta.mtime_nsec()),
            changed: (meta.ctime(), meta.ctime_nsec()),
        })
    }

    fn is_young(self, now: DateTime<Utc>) -> bool {
        let at = self.modified.0.max(self.changed.0);
        // A time in the future, after a clock change, counts as young too.
        DateTime::from_timestamp(at, 0).is_none_or(|at| now - at < YOUNG)
    }
}

/// The result of a poll.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileState {
    /// The content is unchanged.
    Same,
    /// The content has changed and may be incomplete: poll again soon.
    BeingWritten,
    /// The content has changed, and was the same in two polls in a row.
    Changed,
    /// The file has disappeared.
    Gone,
}

/// A file that is polled for changes.
#[derive(Debug)]
pub struct FileWatch {
    path: PathBuf,
    stamp: Option<Stamp>,
    /// True if the file was old enough at the last poll for its stamp to show any later change.
    stamp_reliable: bool,
    hash: Option<[u8; 32]>,
    /// A new hash that one poll has found and the next has to confirm.
    unconfirmed: Option<Option<[u8; 32]>>,
}

impl FileWatch {
    /// Starts from the present content of the file.
    pub fn begin(path: &Path) -> FileWatch {
        let (stamp, hash) = (Stamp::read(path), hash(path));
        FileWatch { path: path.to_owned(), stamp, stamp_reliable: false, hash, unconfirmed: None }
    }

    /// Checks the file for a change.
    pub fn poll(&mut self, now: DateTime<Utc>) -> FileState {
        let stamp = Stamp::read(&self.path);
        let certain = stamp == self.stamp && self.stamp_reliable;
        self.stamp_reliable = !stamp.is_some_and(|stamp| stamp.is_young(now));
        if certain && self.unconfirmed.is_none() {
            return FileState::Same;
        }
        self.stamp = stamp;
        let found = hash(&self.path);
        let unconfirmed = self.unconfirmed.take();
        if found == self.hash {
            return FileState::Same;
        }
        if unconfirmed != Some(found) {
            self.unconfirmed = Some(found);
            return FileState::BeingWritten;
        }
        self.hash = found;
        if found.is_some() { FileState::Changed } else { FileState::Gone }
    }
}

/// Hashes the content, or the error if it is unreadable (too large, not a file). `None` if the path
/// does not exist.
fn hash(path: &Path) -> Option<[u8; 32]> {
    match sys::disk::fs::read_bounded(path, FILE_BYTES_MAX) {
        Ok(text) => Some(Sha256::digest(text).into()),
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => None,
        Err(cause) => Some(Sha256::digest(cause.to_string()).into()),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use chrono::{TimeDelta, Utc};

    use super::{FileState, FileWatch};

    /// Looks until there is news, at most three times.
    #[expect(clippy::disallowed_methods, reason = "files have the time of the system's clock")]
    fn news(watch: &mut FileWatch) -> FileState {
        let polls = (0..3).map(|_| watch.poll(Utc::now()));
        let mut polls =
            polls.filter(|seen| !matches!(seen, FileState::Same | FileState::BeingWritten));
        polls.next().unwrap_or(FileState::Same)
    }

    #[test]
    fn a_file_may_change_in_every_way() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("renew.json");
        let write = |text: &str| fs::write(&path, text).unwrap();
        write("one");
        let mut watch = FileWatch::begin(&path);
        assert_eq!(news(&mut watch), FileState::Same);
        write("two");
        assert_eq!(news(&mut watch), FileState::Changed, "in place, of the same size, at once");
        write("two");
        assert_eq!(news(&mut watch), FileState::Same, "touched");
        fs::write(dir.path().join("new"), "owt").unwrap();
        fs::rename(dir.path().join("new"), &path).unwrap();
        assert_eq!(news(&mut watch), FileState::Changed, "renamed over");
        fs::remove_file(&path).unwrap();
        assert_eq!(news(&mut watch), FileState::Gone);
        assert_eq!(news(&mut watch), FileState::Same);
        write("owt");
        assert_eq!(news(&mut watch), FileState::Changed, "back");
        fs::write(dir.path().join("other"), "three").unwrap();
        fs::remove_file(&path).unwrap();
        symlink(dir.path().join("other"), &path).unwrap();
        assert_eq!(news(&mut watch), FileState::Changed, "a link to another one");
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "files have the time of the system's clock")]
    fn a_file_that_is_being_written_is_checked_again() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("renew.json");
        fs::write(&path, "whole").unwrap();
        let mut watch = FileWatch::begin(&path);
        fs::write(&path, "").unwrap();
        assert_eq!(watch.poll(Utc::now()), FileState::BeingWritten);
        fs::write(&path, "wh").unwrap();
        assert_eq!(watch.poll(Utc::now()), FileState::BeingWritten);
        fs::write(&path, "whole").unwrap();
        assert_eq!(watch.poll(Utc::now()), FileState::Same, "truncated for a moment");
        // An old file is not even read.
        let later = Utc::now() + TimeDelta::hours(1);
        assert_eq!(watch.poll(later), FileState::Same);
        assert!(watch.stamp_reliable);
    }
}
