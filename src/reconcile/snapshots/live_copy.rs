//! Takes a live snapshot: copies data while its containers run, on a thread of its own.
//!
//! The thread first catches up with the data, which may take minutes and stops nothing. It then waits
//! until the changed containers have stopped, and copies what has changed until it has the data of one
//! instant (`sys::disk::mirror`). Only that part adds to the outage, so the caller bounds it. Last, it
//! flushes the copy.

use std::io;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, TryRecvError, channel};
use std::thread;
use std::time::Duration;

use super::copy::{failed, make_folder};
use super::data_scan::FILES_MAX;
use renew_base::problem::Problem;
use renew_base::sys::disk::folders::{self, Limit};
use renew_base::sys::disk::mirror::{Mirror, Round};
use renew_base::sys::threads::cancel::Cancel;
use renew_core::state::DataCopy;

/// The most rounds of catching up. Each has only what was written during the one before.
const CATCH_UP_ROUNDS_MAX: usize = 3;
/// The bytes by which data may grow beyond a quarter more than was measured.
const GROWTH_BYTES_MAX: u64 = 64 << 20;

/// A live snapshot in progress. Dropping it gives the snapshot up.
pub struct LiveCopy {
    /// One entry for each volume or folder.
    pub copies: Vec<DataCopy>,
    caught_up: Receiver<()>,
    finish: Sender<()>,
    /// The sizes of the copies, once they are of one instant.
    sizes: Receiver<io::Result<Vec<u64>>>,
    flushed: Receiver<io::Result<()>>,
    cancel: Cancel,
}

/// The time that a live snapshot has before its last part.
#[derive(Clone, Copy, PartialEq)]
pub enum Lead {
    /// All that it needs.
    Full,
    /// None, since something is down already.
    None,
}

impl LiveCopy {
    /// Makes the folders of `copies`, and begins to fill them.
    ///
    /// # Errors
    /// Fails if a folder cannot be made, or there is no thread.
    pub fn start(copies: Vec<DataCopy>, lead: Lead) -> Result<LiveCopy, Problem> {
        copies.iter().try_for_each(make_folder)?;
        let mut mirrors = Vec::new();
        for copy in &copies {
            let bytes = copy.bytes + copy.bytes / 4 + GROWTH_BYTES_MAX;
            let limit = Limit { bytes, entries: 2 * FILES_MAX };
            mirrors.push(Mirror::new(&copy.place, &copy.path, limit));
        }
        let ((catching_up, caught_up), (finish, is_due)) = (channel(), channel());
        let ((tell_sizes, sizes), (tell_flushed, flushed)) = (channel(), channel());
        let cancel = Cancel::default();
        let given_up = cancel.clone();
        let work = move || {
            let early = if lead == Lead::Full { catch_up(&mut mirrors, &given_up) } else { Ok(()) };
            drop::<Sender<()>>(catching_up);
            if is_due.recv().is_ok() {
                // Nobody listens any more if this has taken too long.
                let _ = tell_sizes.send(early.and_then(|()| find_instant(&mut mirrors, &given_up)));
                let _ =
                    tell_flushed.send(mirrors.iter_mut().try_for_each(|it| it.flush(&given_up)));
            }
        };
        thread::Builder::new().spawn(work).map_err(failed)?;
        Ok(LiveCopy { copies, caught_up, finish, sizes, flushed, cancel })
    }

    /// The space that the data took when it was measured.
    pub fn bytes(&self) -> u64 {
        self.copies.iter().map(|copy| copy.bytes).sum()
    }

    /// Returns true once the first part is over, with whatever result.
    pub fn has_caught_up(&self) -> bool {
        self.caught_up.try_recv() == Err(TryRecvError::Disconnected)
    }

    /// Begins the last part.
    pub fn finish(&self) {
        // A thread that has panicked shows in the result.
        let _ = self.finish.send(());
    }

    /// Waits for the last part, and gives the entries their inodes and sizes.
    ///
    /// # Errors
    /// Fails if copying has, or if it has not ended within `patience`.
    pub fn await_instant(&mut self, patience: Duration) -> Result<(), Problem> {
        let sizes = match self.sizes.recv_timeout(patience) {
            Ok(sizes) => sizes.map_err(failed)?,
            Err(RecvTimeoutError::Disconnected) => return Err(failed("the copy was cut off")),
            Err(RecvTimeoutError::Timeout) => {
                let names = Vec::from_iter(self.copies.iter().map(|it| it.of.as_str())).join(", ");
                let why = format!("{names} could not be copied at one instant within two seconds");
                return Err(failed(why));
            }
        };
        for (copy, bytes) in self.copies.iter_mut().zip(sizes) {
            let inode = folders::inode(&copy.place).and(folders::inode(&copy.path));
            let moved = || failed(format!("{} was moved meanwhile", copy.of));
            (copy.inode, copy.bytes) = (Some(inode.ok_or_else(moved)?), bytes);
        }
        Ok(())
    }

    /// Waits until the finished copy is on the disk; `None` if that takes longer than `patience`.
    pub fn await_flush(&self, patience: Duration) -> Option<Result<(), Problem>> {
        match self.flushed.recv_timeout(patience) {
            Err(RecvTimeoutError::Timeout) => None,
            Err(RecvTimeoutError::Disconnected) => Some(Err(failed("the copy was cut off"))),
            Ok(flushed) => Some(flushed.map_err(failed)),
        }
    }
}

impl Drop for LiveCopy {
    /// The thread may be waiting for a disk, so it is left to end by itself.
    fn drop(&mut self) {
        self.cancel.set();
    }
}

fn catch_up(mirrors: &mut [Mirror], cancel: &Cancel) -> io::Result<()> {
    for mirror in mirrors {
        for _ in 0..CATCH_UP_ROUNDS_MAX {
            if mirror.catch_up(cancel)? == Round::Quiet {
                break;
            }
        }
    }
    Ok(())
}

/// Copies until one round is quiet in all folders, and returns their sizes.
fn find_instant(mirrors: &mut [Mirror], cancel: &Cancel) -> io::Result<Vec<u64>> {
    let mut last = Round::Changed;
    while last == Round::Changed {
        last = Round::Quiet;
        for mirror in mirrors.iter_mut() {
            last = last.max(mirror.round(cancel)?);
        }
    }
    Ok(mirrors.iter().map(|mirror| mirror.bytes).collect())
}
