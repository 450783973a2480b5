//! Wakes waiters when a file lock is released. flock(2) has no timeout and cannot be cancelled, so
//! a helper thread blocks in it for all waiters. There is at most one for each lock file.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::sync::Mutex;
use std::{io, thread};

use crate::sys::threads::doorbell::{Doorbell, Waiters};
use crate::sys::threads::mutex::locked;

/// The waiters by device and inode of the lock file. Each entry has its helper.
static WAITERS: Mutex<BTreeMap<(u64, u64), Waiters>> = Mutex::new(BTreeMap::new());

/// Rings `doorbell` once the lock on `file` has been free.
///
/// # Errors
/// Fails if the system has no thread for the helper.
pub(super) fn ring_when_free(file: File, doorbell: &Doorbell) -> io::Result<()> {
    let meta = file.metadata()?;
    let key = (meta.dev(), meta.ino());
    let mut all = locked(&WAITERS);
    let waiters = match all.entry(key) {
        Entry::Occupied(entry) => entry.into_mut(),
        Entry::Vacant(entry) => {
            thread::Builder::new().name("lock".to_owned()).spawn(move || watch(&file, key))?;
            entry.insert(Waiters::default())
        }
    };
    waiters.add(doorbell);
    Ok(())
}

fn watch(file: &File, key: (u64, u64)) {
    // The helper never keeps the lock: its waiters may have given up.
    let was_free = file.lock().and_then(|()| file.unlock()).is_ok();
    let waiters = locked(&WAITERS).remove(&key).unwrap_or_default();
    if was_free {
        waiters.ring();
    }
}
