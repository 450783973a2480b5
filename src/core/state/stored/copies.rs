//! Reads the snapshots of an earlier renew. It took one of all listed data, and noted the number of its
//! release but no `writers`.

use crate::decide::needs::Keys;
use crate::decide::plan::ServiceKey;
use crate::state::{CopyStage, DataCopy, Record, Release};

impl DataCopy {
    /// The compose services that last used its content, out of `all` that the service has.
    pub fn users(&self, all: impl IntoIterator<Item = ServiceKey>) -> Keys {
        match self.writers.is_empty() {
            true => all.into_iter().collect(),
            false => self.writers.iter().map(|(key, _)| key.clone()).collect(),
        }
    }

    /// Returns true if it may have been used by a compose service that `changes`.
    pub fn is_tied_to(&self, changes: impl Fn(&ServiceKey) -> bool) -> bool {
        self.writers.is_empty() || self.writers.iter().any(|(key, _)| changes(key))
    }

    /// Returns true if a release has all the images that are known to have written it.
    pub fn is_written_by(&self, release: &Release) -> bool {
        if self.writers.is_empty() && self.is_snapshot() {
            return self.release == release.id;
        }
        self.writers
            .iter()
            .all(|(key, id)| release.service(key).map_or("", |it| &it.image_id) == id)
    }
}

/// Cancels a restore that an earlier renew has ordered, unless a snapshot has taken the place of its data.
/// It stored no order, but a hold, and marked the snapshots as `Restoring` at once.
pub fn cancel_unbegun_restore(record: &mut Record) {
    if record.order.is_some()
        || record.hold.is_none()
        || record.data.at(CopyStage::Restoring).any(DataCopy::is_back)
    {
        return;
    }
    for snapshot in &mut record.data.copies {
        if snapshot.stage == CopyStage::Restoring && snapshot.writers.is_empty() {
            snapshot.stage = CopyStage::Kept;
            record.data.removed.clear();
        }
    }
}
