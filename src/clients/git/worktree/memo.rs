//! Remembers what was found out about many files, for as long as none of them changes.
//!
//! A stack that is held or rolled back may keep thousands of files behind the branch for weeks. Each pass
//! has to know how they differ, and would read them all. A *memo* is a file with that result. Its name is
//! a hash of the metadata of the files and of all that git converts them by. Every write moves the change
//! time of a file, which no program can set, so a memo that is found still holds.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::git::handle::Git;
use crate::git::objects::{Commit, attributes};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::{read_bounded, replace};
use renew_base::sys::sha256::sha256;
use renew_base::sys::time::clock::{Clock, SystemClock};

/// Fewer files are simply read.
const FILES_MIN: usize = 100;
/// A pass needs two for the branch, and three for each commit at which files are kept.
const MEMOS_MAX: usize = 32;
const BYTES_MAX: u64 = 64 << 20;
/// A file that was written more recently may be written again with the same time.
const SETTLED_AFTER_S: i64 = 2;

/// The metadata of a path, which was not written just before. All is zero for one that is absent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Seen {
    identity: [u64; 4],
    changed: [u64; 2],
    /// The size, if it is a regular file.
    pub file_bytes: Option<u64>,
}

impl Seen {
    /// Looks at these paths of the working tree. Returns `None` if they are too few for a memo, if one has just
    /// been written, or in a preview.
    pub fn all<'n>(
        git: &Git<'_>,
        names: impl ExactSizeIterator<Item = &'n OsStr>,
    ) -> Option<Vec<Seen>> {
        folder(git).filter(|_| names.len() >= FILES_MIN)?;
        let now = SystemClock::default().now().timestamp();
        names.map(|name| Seen::at(&git.top.join(name), now)).collect()
    }

    fn at(path: &Path, now: i64) -> Option<Seen> {
        let Ok(meta) = path.symlink_metadata() else { return Some(Seen::default()) };
        let identity = [meta.mode().into(), meta.uid().into(), meta.gid().into(), meta.ino()];
        // Untracked files change the times of a folder.
        let changed = if meta.is_dir() { [0; 2] } else { [meta.ctime(), meta.ctime_nsec()] };
        let file_bytes = meta.is_file().then_some(meta.len());
        (changed[0] < now - SETTLED_AFTER_S).then(|| Seen {
            identity,
            changed: changed.map(i64::cast_unsigned),
            file_bytes,
        })
    }

    fn add_to(self, facts: &mut Vec<u8>) {
        for number in self.identity.into_iter().chain(self.changed) {
            facts.extend_from_slice(&number.to_le_bytes());
        }
    }
}

pub struct Memo(PathBuf);

impl Memo {
    /// The memo for a `question` about how some `files` stand to a `commit`, if there can be one.
    pub(super) fn of(
        git: &Git<'_>,
        commit: &str,
        question: &str,
        files: &[(&OsStr, Seen)],
    ) -> Option<Memo> {
        let folder = folder(git).filter(|_| files.len() >= FILES_MIN)?;
        let mut facts =
            format!("{} {question}\0{}\0", env!("CARGO_PKG_VERSION"), git.top.display())
                .into_bytes();
        let mut parents = Vec::new();
        for (name, seen) in files {
            facts.extend_from_slice(name.as_bytes());
            facts.push(0);
            seen.add_to(&mut facts);
            let slash = name.as_bytes().iter().rposition(|byte| *byte == b'/').unwrap_or(0);
            parents.push(OsStr::from_bytes(&name.as_bytes()[..slash]));
        }
        parents.dedup();
        let above =
            BTreeSet::from_iter(parents.into_iter().flat_map(|it| Path::new(it).ancestors()));
        let mut others = git.config_files().to_vec();
        others.extend(
            above.iter().flat_map(|it| [git.top.join(it), git.top.join(it).join(attributes::FILE)]),
        );
        others.extend(["index", "info/sparse-checkout"].map(|name| git.git_dir.join(name)));
        others.push(git.common_dir().join("info/attributes"));
        let now = SystemClock::default().now().timestamp();
        for path in others {
            Seen::at(&path, now)?.add_to(&mut facts);
        }
        Some(Memo(folder.join(format!("{commit}-{}", sha256(&facts)))))
    }

    pub fn recall<T: DeserializeOwned>(&self) -> Option<T> {
        serde_json::from_slice(&read_bounded(&self.0, BYTES_MAX).ok()?).ok()
    }

    /// Stores the `answer`, and removes the oldest memos. A failure only costs time.
    pub fn keep(&self, answer: &impl Serialize) {
        let Some(folder) = self.0.parent() else { return };
        let mut older = Files::OWN.list(folder).unwrap_or_default();
        older.sort_by_cached_key(|file| file.metadata().and_then(|it| it.modified()).ok());
        older.iter().rev().skip(MEMOS_MAX - 1).for_each(|file| drop(Files::OWN.remove(file)));
        let text = serde_json::to_vec(answer).unwrap_or_default();
        if let Err(cause) =
            Files::OWN.create_private_dirs(folder).and_then(|()| replace(&self.0, &text))
        {
            log::debug!("cannot write {}: {cause}", self.0.display());
        }
    }
}

/// Returns true if many files differed from a `commit` when they were last compared with it.
pub(super) fn exists_for(git: &Git<'_>, commit: &str) -> bool {
    !all_for(git, commit).is_empty()
}

/// Removes the memos for a `commit` from which no file differs any more.
pub(super) fn forget(git: &Git<'_>, commit: &Commit) {
    all_for(git, &commit.id).iter().for_each(|file| drop(Files::OWN.remove(file)));
}

fn all_for(git: &Git<'_>, commit: &str) -> Vec<PathBuf> {
    let mut all = folder(git).and_then(|it| Files::OWN.list(&it).ok()).unwrap_or_default();
    all.retain(|file| {
        file.file_name().is_some_and(|it| it.as_bytes().starts_with(commit.as_bytes()))
    });
    all
}

fn folder(git: &Git<'_>) -> Option<PathBuf> {
    git.beside_record("compared")
}
