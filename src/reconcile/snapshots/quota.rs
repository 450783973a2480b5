//! Keeps the live snapshots of all services within a quarter of the space that their disk would have
//! free without them. Nobody has asked for them, so they must not fill a disk.
//!
//! The oldest give way, whichever service has them. Those that may still be needed never do
//! (`is_needed`), and neither do those of a service whose lock another run has.

use std::collections::BTreeSet;
use std::path::Path;

use chrono::{DateTime, Utc};

use super::{announce_deletion, delete_unused};
use crate::context::Context;
use renew_base::secrets::SecretScope;
use renew_base::sys::disk::folders::device;
use renew_base::sys::disk::fs::free_bytes;
use renew_core::state::{CopyStage, DataCopy, Probation, Record};

/// The live snapshots get one part in so many.
const SHARE: u64 = 4;

/// The live snapshots on one disk.
pub struct Quota {
    /// The most that they may take.
    limit: u64,
    /// What they take.
    used: u64,
    disk: Option<u64>,
    /// Those that may give way, oldest first, each with its service.
    spare: Vec<(String, DataCopy)>,
}

impl Quota {
    /// Finds those on the disk of a `folder`. The record of the service `name` is `own`.
    pub fn of(cx: &Context<'_>, name: &str, own: &Record, folder: &Path) -> Quota {
        let (disk, now) = (device(folder), cx.clients.clock.now());
        let mut quota = Quota { limit: 0, used: 0, disk, spare: Vec::new() };
        // A disk that does not tell has no room.
        let mut free_without = free_bytes(folder).unwrap_or_default();
        free_without += quota.count(name, own, now);
        for other in cx.state.recorded().iter().filter(|other| *other != name) {
            if cx.state.record_mentions(other, "is_live")
                && let Ok(record) = cx.state.record(other)
            {
                free_without += quota.count(other, &record, now);
            }
        }
        let above_floor = free_without.saturating_sub(cx.config.disk_floor_bytes);
        quota.limit = above_floor.min(free_without / SHARE);
        quota.spare.sort_by_key(|(_, copy)| copy.taken);
        quota
    }

    /// Adds the copies of a service, and returns the space that they have taken from the disk for sure.
    fn count(&mut self, service: &str, record: &Record, now: DateTime<Utc>) -> u64 {
        let mut written = 0;
        for copy in record.data.copies.iter().filter(|copy| copy.is_live) {
            if copy.stage == CopyStage::Unused {
                // Another run may be taking it at this moment.
                self.used += if device(&copy.place) == self.disk { copy.bytes } else { 0 };
            } else if device(&copy.path) == self.disk {
                (self.used, written) = (self.used + copy.bytes, written + copy.bytes);
                let is_spare = !is_needed(record, copy, now);
                self.spare.extend(is_spare.then(|| (service.to_owned(), copy.clone())));
            }
        }
        written
    }

    /// The space for new snapshots, if all gave way that may.
    pub fn room(&self) -> u64 {
        let spare: u64 = self.spare.iter().map(|(_, copy)| copy.bytes).sum();
        self.limit.saturating_sub(self.used - spare)
    }

    /// Lets the oldest give way until so many more `bytes` fit, and returns true if they do. The own
    /// snapshots are only marked as unused, each with a note.
    pub fn make_room(
        mut self,
        cx: &Context<'_>,
        name: &str,
        own: &mut Record,
        bytes: u64,
        notes: &mut Vec<String>,
    ) -> bool {
        for (service, copy) in &self.spare {
            if self.used.saturating_add(bytes) <= self.limit {
                break;
            }
            if service == name {
                let (freed, mut said) = self.give_up(cx, name, own, copy);
                self.used = self.used.saturating_sub(freed);
                notes.append(&mut said);
            } else if let Ok(lock) = cx.state.lock(service)
                && let Ok(mut record) = cx.state.record(service)
            {
                // The event names the folder, which may have a secret of that service in it.
                let _secrets = SecretScope::open();
                record.keep_secret();
                let (freed, _) = self.give_up(cx, service, &mut record, copy);
                // The record is stored first, so that a half deleted folder never passes for a snapshot.
                if cx.state.store(&lock, &record).is_ok() && delete_unused(&mut record.data) {
                    self.used = self.used.saturating_sub(freed);
                    let _ = cx.state.store(&lock, &record);
                }
            }
        }
        self.used.saturating_add(bytes) <= self.limit
    }

    /// Marks a snapshot as unused, with its other parts, since half of one is of no use. Returns the
    /// space that this frees on the disk, and a note on each part.
    fn give_up(
        &self,
        cx: &Context<'_>,
        service: &str,
        record: &mut Record,
        oldest: &DataCopy,
    ) -> (u64, Vec<String>) {
        let (mut freed, mut notes) = (0, Vec::new());
        // Another run may have failed since the record was read.
        if is_needed(record, oldest, cx.clients.clock.now()) {
            return (freed, notes);
        }
        for copy in record.data.copies.iter_mut().filter(|copy| copy.is_beside(oldest)) {
            freed += if device(&copy.path) == self.disk { copy.bytes } else { 0 };
            notes.push(announce_deletion(cx, service, copy));
            copy.stage = CopyStage::Unused;
        }
        (freed, notes)
    }
}

/// Returns true if a copy must not give way to others: it is data that was set aside, or a part of
/// the snapshot of a change that is under way, has failed or is on probation.
pub fn is_needed(record: &Record, copy: &DataCopy, now: DateTime<Utc>) -> bool {
    let probation = record.probation.iter().filter(|it| now < it.until);
    let on_probation = BTreeSet::from_iter(probation.flat_map(Probation::keys));
    let is_wanted = |part: &DataCopy| {
        let mut later = record.data.listed().filter(|it| it.is_snapshot() && it.taken > part.taken);
        let is_newest = later.all(|it| it.place != part.place);
        part.writers.iter().any(|(key, _)| {
            let failure = record.last_quarantine(key).filter(|it| it.since > part.taken);
            let has_failed = failure.is_some() || record.attempt(key).is_some();
            has_failed && (is_newest || part.release == record.release)
                || is_newest && on_probation.contains(key)
        })
    };
    copy.stage != CopyStage::Kept
        || record.order.is_some()
        || record.data.copies.iter().filter(|it| it.is_beside(copy)).any(is_wanted)
}

/// Lets live snapshots give way on the disks that have filled since. All do on the disk that is `full`.
pub fn enforce(cx: &Context<'_>, name: &str, own: &mut Record, full: Option<u64>) -> Vec<String> {
    let live = Vec::from_iter(own.data.listed().filter(|copy| copy.is_live).cloned());
    let own_bytes: u64 = live.iter().map(|copy| copy.bytes).sum();
    // A settled run must not read the records of all services. If together they exceed the quota, then
    // one of them has at least the average, and its run gets past this estimate.
    let at_most = own_bytes.saturating_mul(cx.config.services.len() as u64);
    let least_free = at_most.saturating_mul(SHARE - 1).max(cx.config.disk_floor_bytes);
    let (mut notes, mut disks) = (Vec::new(), Vec::new());
    for DataCopy { path, .. } in &live {
        let is_full = full.is_some() && device(path) == full;
        if (is_full || free_bytes(path).is_ok_and(|free| free < least_free))
            && !disks.contains(&device(path))
        {
            disks.push(device(path));
            let needed = if is_full { u64::MAX } else { 0 };
            Quota::of(cx, name, own, path).make_room(cx, name, own, needed, &mut notes);
        }
    }
    notes
}
