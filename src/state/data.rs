//! The part of a record about copies of users' data. Each step is stored before it is taken.

use std::collections::BTreeSet;
use std::path::PathBuf;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use super::ServiceRecord;
use crate::decide::plan::ServiceKey;
use crate::sys::folders;
use crate::text::size::bytes;

/// The copies of a service's data, and the compose services that are down for their sake.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct DataRecord {
    /// The copies, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub copies: Vec<DataCopy>,
    /// The compose services that renew has taken down for a snapshot or a restore, until they run again.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub stopped: BTreeSet<ServiceKey>,
    /// The compose services whose containers are removed for a restore, until they run again.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub removed: BTreeSet<ServiceKey>,
}

/// A folder beside the data: its snapshot, or after a restore the data that was replaced.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct DataCopy {
    /// The name of the data for people.
    pub of: String,
    /// The folder that containers mount, without links.
    pub place: PathBuf,
    /// The folder of the copy.
    pub path: PathBuf,
    /// The inode of a complete snapshot, which shows on which side of an exchange it is.
    pub inode: Option<u64>,
    /// Its size. Reflinks share a part of that with the data.
    pub bytes: u64,
    /// The release that ran until the snapshot.
    pub release: u64,
    /// True if a failed change had been left in place by then, so that the release may refuse it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub after_failure: bool,
    /// The time of the snapshot.
    pub taken: DateTime<Utc>,
    /// Its purpose.
    pub stage: CopyStage,
}

/// The purpose of a copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CopyStage {
    /// It is unfinished, or no longer needed. The next run deletes it.
    Unused,
    /// It is restored if the change in progress fails.
    Fresh,
    /// It is restored only on request.
    Kept,
    /// It is about to be exchanged with the data, or just was.
    Restoring,
    /// It holds the data that was replaced at this time. Only a person deletes it.
    SetAside(DateTime<Utc>),
}

impl DataRecord {
    /// The copies at one stage.
    pub(crate) fn at(&self, stage: CopyStage) -> impl Iterator<Item = &DataCopy> {
        self.copies.iter().filter(move |copy| copy.stage == stage)
    }

    /// Returns true for a one-shot whose container a restore has removed, and which has not run since.
    pub(crate) fn is_undone(&self, key: &ServiceKey, past: &ServiceRecord) -> bool {
        past.completed && self.stopped.contains(key)
    }

    /// Moves all copies from one stage to another.
    pub(crate) fn advance(&mut self, from: CopyStage, to: CopyStage) {
        self.copies.iter_mut().filter(|copy| copy.stage == from).for_each(|copy| copy.stage = to);
    }

    /// The parts of the newest snapshot of a release, if possible of data that it has run on.
    pub(crate) fn snapshot_of(&self, release: u64) -> Vec<&DataCopy> {
        let own = self.copies.iter().filter(|copy| copy.release == release && copy.is_snapshot());
        let newest = own.clone().max_by_key(|copy| !copy.after_failure).map(|copy| copy.taken);
        own.filter(|copy| Some(copy.taken) == newest).collect()
    }

    /// Orders a restore of the copies at these `paths`, for which the containers of `removed` go.
    /// Those that were `resting` are left to `heal` afterwards.
    pub(crate) fn restore(
        &mut self,
        paths: &BTreeSet<PathBuf>,
        removed: &BTreeSet<ServiceKey>,
        resting: &BTreeSet<ServiceKey>,
    ) {
        self.advance(CopyStage::Fresh, CopyStage::Kept);
        for copy in self.copies.iter_mut().filter(|copy| paths.contains(&copy.path)) {
            copy.stage = CopyStage::Restoring;
        }
        self.removed.extend(removed.iter().cloned());
        self.stopped.extend(removed - resting);
    }

    /// Gives up the snapshots whose release is not among the `kept`. Of several for one release and
    /// place the first stays, which no later version has touched, and the last.
    pub(crate) fn expire(&mut self, kept: impl Fn(u64) -> bool) {
        let all: Vec<DataCopy> = self.at(CopyStage::Kept).cloned().collect();
        for copy in self.copies.iter_mut().filter(|copy| copy.stage == CopyStage::Kept) {
            let kind = |it: &DataCopy| (it.release, it.place.clone(), it.after_failure);
            let alike = || all.iter().filter(|it| kind(it) == kind(copy));
            if !kept(copy.release) || ![alike().next(), alike().next_back()].contains(&Some(copy)) {
                copy.stage = CopyStage::Unused;
            }
        }
    }

    /// The copies that are of use to a person, and that nobody has deleted.
    pub(crate) fn listed(&self) -> impl Iterator<Item = &DataCopy> {
        self.copies.iter().filter(|copy| copy.stage != CopyStage::Unused && !copy.is_gone())
    }
}

impl DataCopy {
    fn is_snapshot(&self) -> bool {
        matches!(self.stage, CopyStage::Fresh | CopyStage::Kept)
    }

    /// Returns true if its folder no longer exists, as after `docker volume rm`.
    pub(crate) fn is_gone(&self) -> bool {
        folders::is_missing(&self.path)
    }

    /// Returns true if the snapshot lies in its own folder, and there is data to exchange it with.
    pub(crate) fn is_restorable(&self) -> bool {
        self.inode.is_some()
            && folders::inode(&self.path) == self.inode
            && folders::inode(&self.place).is_some()
    }

    /// The time until which it was the data in use, if it was.
    pub(crate) fn set_aside_at(&self) -> Option<DateTime<Utc>> {
        if let CopyStage::SetAside(until) = self.stage { Some(until) } else { None }
    }

    /// Says what it is and where, with the command for it.
    pub(crate) fn describe(&self, service: &str) -> String {
        let DataCopy { of, release, .. } = self;
        let (size, path, taken) = (bytes(self.bytes), self.path.display(), second(self.taken));
        match self.set_aside_at().map(second) {
            Some(until) => format!(
                "{of} went back to {taken}; the data with the writes from then until {until} is set \
                 aside in {path} ({size}) until `renew discard {service}`"
            ),
            None => {
                format!("{of} has a snapshot of {taken} for release {release} in {path} ({size})")
            }
        }
    }
}

fn second(at: DateTime<Utc>) -> String {
    at.format("%Y-%m-%d %H:%M:%S UTC").to_string()
}

#[cfg(test)]
mod tests {
    use chrono::DateTime;

    use super::{CopyStage, DataCopy, DataRecord};

    #[test]
    fn only_snapshots_expire_and_never_the_first_or_the_last_of_a_kept_release() {
        let aside = CopyStage::SetAside(DateTime::UNIX_EPOCH);
        let table = [
            (1, "/a", CopyStage::Kept, CopyStage::Unused),
            (1, "/a", aside, aside),
            (1, "/b", CopyStage::Restoring, CopyStage::Restoring),
            (2, "/a", CopyStage::Kept, CopyStage::Kept),
            (2, "/a", CopyStage::Kept, CopyStage::Unused),
            (2, "/b", CopyStage::Kept, CopyStage::Kept),
            (2, "/a", CopyStage::Kept, CopyStage::Kept),
        ];
        let copies = table.iter().zip(0..).map(|(&(release, place, stage, _), second)| DataCopy {
            of: String::new(),
            place: place.into(),
            path: format!("/{second}").into(),
            inode: Some(1),
            bytes: 0,
            release,
            after_failure: false,
            taken: DateTime::from_timestamp(second, 0).unwrap(),
            stage,
        });
        let mut data = DataRecord { copies: copies.collect(), ..DataRecord::default() };
        data.expire(|release| release == 2);
        let stages: Vec<CopyStage> = data.copies.iter().map(|copy| copy.stage).collect();
        assert_eq!(stages, table.map(|(.., after)| after));
        assert_eq!(data.snapshot_of(2), [&data.copies[6]]);
        assert!(data.snapshot_of(1).is_empty());
        data.copies[6].after_failure = true;
        assert_eq!(data.snapshot_of(2), [&data.copies[5]]);
    }
}
