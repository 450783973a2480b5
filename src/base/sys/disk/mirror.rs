//! Copies folders that programs are writing to, and tells when the copy is their content of one instant.
//!
//! The copy is made in rounds. Each lists the data, and brings the copy in line with what has changed.
//! A round is *quiet* if it finds nothing to do. Every file then had the content of the copy both before
//! and after the start of that round, so the copy is what a power cut at that instant would have left.
//!
//! Reading all files again in each round would take too long, but their stamps (inode, size and times)
//! do not show every write. A second write within a tick of the clock leaves the times as they are, and
//! so does one that was already under way. A write through a memory map changes them only if it is the
//! first to its page since that was written to the disk. So a file is trusted by its stamp only once it
//! is *settled*: its last change was old, and it was flushed before it was read, which makes the kernel
//! note the next write to each mapped page. All other files are compared byte by byte in each round.

#![expect(clippy::disallowed_methods, reason = "works on folders that belong to containers")]

mod changes;
mod divergence;
mod listing;
#[cfg(test)]
mod tests;
mod transfer;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{fs, io};

use super::beneath::Beneath;
use super::folders::{Limit, ONE_BY_ONE_MAX};
use crate::sys::threads::cancel::Cancel;
pub use changes::changes_after;
pub use divergence::{Divergence, divergence};
use listing::{Listing, Stamp, go_on, has_reliable_times, is_gone};
use transfer::Transfer;

/// The age from which a change is over, and a further one gets another time. Some file systems have
/// only whole seconds.
const SETTLING: Duration = Duration::from_secs(2);

/// A folder of data with its copy.
pub struct Mirror {
    data: PathBuf,
    copy: PathBuf,
    limit: Limit,
    /// The entries of the copy, by their paths below it.
    copied: BTreeMap<PathBuf, Copied>,
    /// Those that may not be on the disk yet.
    unflushed: BTreeSet<PathBuf>,
    /// The space that the data took in the last round.
    pub bytes: u64,
}

struct Copied {
    /// The stamp of the original from before it was read.
    stamp: Stamp,
    trust: Trust,
}

#[derive(Clone, Copy, PartialEq)]
enum Trust {
    /// The original has gone or shrunk while it was read.
    Torn,
    /// The original may change under the same stamp.
    Unsettled,
    Settled,
}

/// What a round has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Round {
    Quiet,
    Changed,
}

impl Mirror {
    /// Takes the `data`, which may not exceed the `limit`, and an empty folder for its `copy`.
    pub fn new(data: &Path, copy: &Path, limit: Limit) -> Mirror {
        let (data, copy) = (data.to_path_buf(), copy.to_path_buf());
        Mirror { data, copy, limit, copied: BTreeMap::new(), unflushed: BTreeSet::new(), bytes: 0 }
    }

    /// A round that settles what it can and flushes the copy, so that later rounds have less to do.
    ///
    /// # Errors
    /// As [`Mirror::round`].
    pub fn catch_up(&mut self, cancel: &Cancel) -> io::Result<Round> {
        let old = SystemTime::now() - SETTLING;
        let listing = listing::list(&self.data, self.limit, cancel)?;
        let mut settled = BTreeSet::new();
        if has_reliable_times(&self.data) {
            let due = listing.stamps.iter().filter(|(path, stamp)| self.is_due(path, stamp));
            let calm = due.filter(|(_, stamp)| stamp.is_file() && stamp.changed < old);
            settled.extend(calm.map(|(path, _)| path.clone()));
        }
        flush(&self.data, &settled, cancel)?;
        let round = self.follow(&listing, &settled, cancel)?;
        self.flush(cancel).map(|()| round)
    }

    /// Brings the copy in line with the data, and waits for no disk to write.
    ///
    /// # Errors
    /// Fails if the data is too large or was moved, if a disk fails, and on cancellation.
    pub fn round(&mut self, cancel: &Cancel) -> io::Result<Round> {
        let listing = listing::list(&self.data, self.limit, cancel)?;
        self.follow(&listing, &BTreeSet::new(), cancel)
    }

    /// Waits until the copy is on the disk.
    ///
    /// # Errors
    /// Fails if the disk does, and on cancellation.
    pub fn flush(&mut self, cancel: &Cancel) -> io::Result<()> {
        flush(&self.copy, &std::mem::take(&mut self.unflushed), cancel)
    }

    fn is_due(&self, path: &Path, stamp: &Stamp) -> bool {
        self.copied.get(path).is_none_or(|it| it.stamp != *stamp || it.trust != Trust::Settled)
    }

    /// Copies all that is due of a `listing`. The files in `settled` have been flushed since.
    fn follow(
        &mut self,
        listing: &Listing,
        settled: &BTreeSet<PathBuf>,
        cancel: &Cancel,
    ) -> io::Result<Round> {
        let mut round = self.remove_outdated(listing)?;
        let mut transfer = Transfer::new(&self.data, &self.copy, listing, cancel)?;
        let due = listing.stamps.iter().filter(|(path, stamp)| self.is_due(path, stamp));
        let (folders, others): (Vec<_>, Vec<_>) = due.partition(|(_, stamp)| stamp.is_folder());
        for (path, _) in folders.iter().filter(|(path, _)| !self.copied.contains_key(*path)) {
            transfer.make_folder(path)?;
        }
        // Folders get their times and rights last, since filling them changes the one and needs the other.
        for (path, stamp) in others.into_iter().chain(folders.into_iter().rev()) {
            let is_known = self
                .copied
                .get(path)
                .is_some_and(|it| it.stamp == *stamp && it.trust != Trust::Torn);
            let done = match is_known && transfer.is_still_equal(path, stamp) {
                true => Ok(false),
                false => transfer.entry(path, stamp),
            };
            let (has_differed, trust) = match done {
                Ok(wrote) if stamp.is_file() && !settled.contains(path) => {
                    (wrote, Trust::Unsettled)
                }
                Ok(wrote) => (wrote, Trust::Settled),
                Err(cause) if is_gone(&cause) => (true, Trust::Torn),
                Err(cause) => return Err(about(&self.data.join(path), &cause)),
            };
            self.copied.insert(path.clone(), Copied { stamp: *stamp, trust });
            if has_differed || !is_known {
                round = Round::Changed;
                self.unflushed.extend((stamp.is_file() || stamp.is_folder()).then(|| path.clone()));
            }
        }
        self.bytes = listing.bytes;
        Ok(round)
    }

    /// Removes the entries whose originals are gone, or have been replaced by other files.
    fn remove_outdated(&mut self, listing: &Listing) -> io::Result<Round> {
        let mut outdated: Vec<PathBuf> = Vec::new();
        self.copied.retain(|path, copied| {
            // The entries of a folder come right after it, and go with it.
            if outdated.last().is_some_and(|folder| path.starts_with(folder)) {
                return false;
            }
            let stays = listing.stamps.get(path).is_some_and(|now| now.is_same(&copied.stamp));
            outdated.extend((!stays).then(|| path.clone()));
            stays
        });
        for path in &outdated {
            if path.as_os_str().is_empty() {
                return Err(io::Error::other(format!("{} was replaced", self.data.display())));
            }
            transfer::remove(&self.copy.join(path))?;
        }
        Ok(if outdated.is_empty() { Round::Quiet } else { Round::Changed })
    }
}

/// Writes the files and folders at `paths` below `top` to the disk, as far as they are still there.
fn flush(top: &Path, paths: &BTreeSet<PathBuf>, cancel: &Cancel) -> io::Result<()> {
    if paths.len() > ONE_BY_ONE_MAX {
        return Ok(rustix::fs::syncfs(fs::File::open(top)?)?);
    }
    let mut tree = Beneath::at(top)?;
    for path in paths {
        go_on(cancel)?;
        match tree.open(path).and_then(|file| file.sync_all()) {
            Err(cause) if !is_gone(&cause) => return Err(about(&top.join(path), &cause)),
            Ok(()) | Err(_) => {}
        }
    }
    Ok(())
}

fn about(path: &Path, cause: &io::Error) -> io::Error {
    io::Error::new(cause.kind(), format!("{}: {cause}", path.display()))
}
