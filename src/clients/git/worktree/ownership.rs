//! Keeps the owner and the permissions of the files that a checkout replaces.
//!
//! Git writes each file anew, as its own user and readable by all. But people give a mounted file to the user
//! of its container, or make it private. What is unusual is noted on disk first, so that it comes back after a
//! kill too, and when a rollback restores a file that a commit had deleted.

use std::ffi::{OsStr, OsString};
use std::fs::{File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::git::handle::Git;
use renew_base::sys::disk::beneath::Beneath;
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::read_own;
use renew_base::sys::process::child_record::ChildRecord;

/// The most deleted files that are remembered.
const DELETED_MAX: usize = 1_000;

/// The owner and the permissions of one file.
#[derive(Serialize, Deserialize)]
struct Ownership {
    name: OsString,
    uid: u32,
    gid: u32,
    mode: u32,
    /// The time of its last change of any kind, in seconds and nanoseconds. Its successor is no older.
    changed: (i64, i64),
}

/// The files that await their owners.
pub(in crate::git) struct Ownerships(Vec<Ownership>);

impl Ownerships {
    /// Notes the files at these paths, before git replaces or deletes them.
    pub fn note<'n>(git: &Git<'_>, names: impl Iterator<Item = &'n OsStr>) -> Ownerships {
        let mut all = Ownerships::load(git).give_back(git);
        let Ok(mut tree) = Beneath::at(&git.top) else { return all };
        for name in names {
            if let Ok(old) = tree.open(name.as_ref()).and_then(|file| file.metadata())
                && old.is_file()
            {
                all.0.push(Ownership {
                    name: name.to_owned(),
                    uid: old.uid(),
                    gid: old.gid(),
                    mode: old.mode() & 0o777,
                    changed: (old.ctime(), old.ctime_nsec()),
                });
            }
        }
        all.store(git);
        all
    }

    /// Reads the note of an earlier checkout.
    pub fn load(git: &Git<'_>) -> Ownerships {
        let text = note_path(git).and_then(|path| read_own(&path).ok()).unwrap_or_default();
        Ownerships(serde_json::from_slice(&text).unwrap_or_default())
    }

    /// Treats the files that git has written since. Returns those that are missing, which stay noted.
    pub fn give_back(mut self, git: &Git<'_>) -> Ownerships {
        let Ok(mut tree) = Beneath::at(&git.top) else { return self };
        self.0.retain(|old| match tree.open(old.name.as_ref()) {
            Err(cause) => cause.kind() == io::ErrorKind::NotFound,
            Ok(file) => {
                if let Err(cause) = old.apply(&file, git) {
                    let (path, Ownership { uid, gid, mode, .. }) = (git.top.join(&old.name), old);
                    log::warn!(
                        "cannot give {} its owner {uid}:{gid} and mode {mode:o} back: {cause}",
                        path.display()
                    );
                }
                false
            }
        });
        self.0.drain(..self.0.len().saturating_sub(DELETED_MAX));
        self.store(git);
        self
    }

    fn store(&self, git: &Git<'_>) {
        let (Some(path), Ok(top)) = (note_path(git), git.top.metadata()) else { return };
        let unusual = Vec::from_iter(self.0.iter().filter(|file| !file.is_usual(&top)));
        if !unusual.is_empty() {
            let text = serde_json::to_vec(&unusual).unwrap_or_default();
            if let Err(cause) = Files::OWN.write(&path, &text) {
                log::warn!("cannot note the owners of files in {}: {cause}", path.display());
            }
        } else if path.exists() {
            ChildRecord::clear(&path);
        }
    }
}

impl Ownership {
    fn is_usual(&self, top: &Metadata) -> bool {
        (self.uid, self.gid) == (top.uid(), top.gid()) && self.mode & 0o646 == 0o644
    }

    /// Containers may write in the tree, so root gives away only a new file with a single name. If the
    /// owner cannot be kept, the mode is not either: it could lock that user out.
    fn apply(&self, file: &File, git: &Git<'_>) -> io::Result<()> {
        let new = file.metadata()?;
        let is_from_git = new.is_file()
            && new.nlink() == 1
            && [crate::git::remote::permissions::git_user(git).uid, self.uid].contains(&new.uid())
            && (new.mtime(), new.mtime_nsec()) >= self.changed;
        if !is_from_git {
            return Ok(());
        }
        if (new.uid(), new.gid()) != (self.uid, self.gid) {
            fchown(file, Some(self.uid), Some(self.gid))?;
        }
        let mode = with_executable_bit(self.mode, new.mode());
        if mode != new.mode() & 0o777 {
            file.set_permissions(Permissions::from_mode(mode))?;
        }
        Ok(())
    }
}

/// The `old` mode with the executable bit of the `new`. Whoever may read a new program may run it.
fn with_executable_bit(old: u32, new: u32) -> u32 {
    match (old & 0o100, new & 0o100) {
        (0, 0o100) => old | 0o100 | (old & 0o044) >> 2,
        (0o100, 0) => old & !0o111,
        _ => old,
    }
}

fn note_path(git: &Git<'_>) -> Option<PathBuf> {
    git.beside_record("owners")
}
