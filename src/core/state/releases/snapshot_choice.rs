//! Chooses the snapshots that go back with a release. Reads no file.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::decide::plan::ServiceKey;
use crate::state::{DataCopy, DataRecord, Record, Release};

impl DataRecord {
    /// The snapshots of data that a release has written, each with all its parts: the best for each place.
    /// A later release with the same images counts too.
    pub fn snapshots_of(&self, release: &Release) -> Vec<Vec<&DataCopy>> {
        let suits = |copy: &&DataCopy| match copy.release == release.id {
            true => !copy.after_failure || copy.is_written_by(release),
            false => copy.release > release.id && copy.is_written_by(release),
        };
        let mut all: Vec<_> =
            self.copies.iter().filter(|it| it.is_snapshot()).filter(suits).collect();
        all.sort_by_key(|copy| (copy.after_failure, copy.release, Reverse(copy.taken)));
        let mut places = BTreeSet::new();
        let snapshots = all.chunk_by(|one, other| one.taken == other.taken);
        snapshots
            .filter(|parts| parts.iter().all(|it| places.insert(&it.place)))
            .map(<[_]>::to_vec)
            .collect()
    }

    /// The snapshots that go back with a service from its `current` record to a release: those that
    /// are tied to a compose service which changes, or else those of the change that it has left
    /// already.
    pub fn going_back(&self, current: &Record, release: &Release) -> Vec<&DataCopy> {
        let changes = |key: &ServiceKey| match (current.service(key), release.service(key)) {
            (Some(now), Some(then)) => !now.runs_as(then) || current.attempt(key).is_some(),
            (now, then) => now.or(then).is_some(),
        };
        let is_tied = |copy: &&DataCopy| copy.is_tied_to(changes);
        let has_failed = |copy: &&DataCopy| {
            let mut entries =
                copy.writers.iter().filter_map(|(key, _)| current.last_quarantine(key));
            entries.any(|entry| entry.since > copy.taken)
        };
        let snapshots = self.snapshots_of(release).into_iter();
        let (tied, mut others): (Vec<_>, Vec<_>) =
            snapshots.partition(|parts| parts.iter().any(is_tied));
        if !tied.is_empty() {
            return tied.concat();
        }
        others.retain(|parts| current.release == release.id || parts.iter().any(has_failed));
        others.dedup_by_key(|parts| parts[0].release);
        others.concat()
    }
}
