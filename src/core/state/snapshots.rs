//! The part of a record about snapshots of users' data. Each step is stored before it is taken.
//!
//! A `DataCopy` is one folder of a snapshot, or of the data that a restore has set aside.

pub mod relocation;
pub mod restore_target;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use chrono::{DateTime, TimeDelta, Utc};
use serde::{Deserialize, Serialize};

use super::ServiceRecord;
use super::releases::values::SecretValues;
use super::storage::file::is_zero;
use crate::decide::plan::ServiceKey;
use crate::decide::served::ActivityLog;
use crate::decide::snapshots::Method;
use renew_base::sys::disk::folders;
use renew_base::text::size::bytes;

/// The time for which the newest snapshot and the previous version outlast `keep_releases`.
pub(super) const REGRET: TimeDelta = TimeDelta::days(7);

/// The words that follow each command which is offered to restore data.
pub const REPLACES: &str = "replaces the present data with";

/// Snapshots or set-aside data by their paths, each with the inode that it has to have: an exchange
/// gives a path other data.
pub type ChosenSnapshots = BTreeMap<PathBuf, u64>;

/// Compose services, each with the id of its image; empty for one that did not exist.
pub type Writers = BTreeSet<(ServiceKey, String)>;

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
    /// Those of the stopped ones that stay down while the data may go back.
    #[serde(skip_serializing_if = "is_zero")]
    pub held: BTreeSet<ServiceKey>,
    /// The copies that are restored once the way back has passed its checks.
    #[serde(skip_serializing_if = "is_zero")]
    pub due: ChosenSnapshots,
    /// Owners and clients, each with a container beside it or a name for all other callers. The due copies
    /// are restored only if no such pair has talked.
    #[serde(skip_serializing_if = "is_zero")]
    pub silences: BTreeSet<(ServiceKey, String)>,
    /// What has happened to the data of each snapshot that is fresh or due.
    #[serde(skip_serializing_if = "is_zero")]
    pub activity: Vec<ActivityLog>,
    /// The copies that are restored only if the old version fails on the present data.
    #[serde(skip_serializing_if = "is_zero")]
    pub last_resort: ChosenSnapshots,
    /// For each compose service, the sources of its mounts whose data a person has moved, each with its
    /// new place. A volume goes by its name. The project is left out, since a move may rename it.
    #[serde(skip_serializing_if = "is_zero")]
    pub moves: BTreeMap<String, BTreeMap<String, String>>,
    /// The new sources of mounts that began without the old data.
    #[serde(skip_serializing_if = "is_zero")]
    pub fresh_starts: BTreeSet<String>,
    /// Build contexts, each with a folder of copies that lies in it.
    #[serde(skip_serializing_if = "is_zero")]
    pub contexts: BTreeSet<(PathBuf, PathBuf)>,
    /// The containers that still see a folder which a restore has replaced, by their ids.
    #[serde(skip_serializing_if = "is_zero")]
    pub stale_readers: BTreeMap<String, StaleReader>,
}

/// A container that ran through a restore. It keeps the folder that was in place at its start.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct StaleReader {
    pub name: String,
    /// The time of that start. Another one shows that it has been restarted.
    pub started_at: Option<DateTime<Utc>>,
}

/// A folder on the disk of the data: its snapshot, or after a restore the data that was replaced.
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
    /// The owners and clients that last used its content. Empty for a copy of an earlier renew.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub writers: Writers,
    /// The secrets with which its content was last used. Empty for a copy of an earlier renew, and for data
    /// that an automatic rollback has set aside.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub secrets: SecretValues,
    /// True if it has outlasted `keep_releases`, and gives way when the disk gets full.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub is_spare: bool,
    /// The names of the other data of its owners and clients, which has no copy of that moment.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub left_out: BTreeSet<String>,
    /// True if renew has left some of that out, and not a person's list. It never goes back by itself then.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub is_partial: bool,
    /// The folders that renew has left out, and that were empty. Each makes it partial once it has content.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub empty_left_out: BTreeSet<PathBuf>,
    /// True if it was taken without a setting, while containers ran.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub is_live: bool,
    /// The owners and clients whose old version ran on after it, until a later step of the change.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub old_versions: BTreeSet<ServiceKey>,
    /// The path to which its folder is about to be renamed, or just was.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub moving_to: Option<PathBuf>,
    /// A container that can read it through a parent mount, if it could not be moved away.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub readable_by: Option<String>,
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
    /// The entries at one stage.
    pub fn at(&self, stage: CopyStage) -> impl Iterator<Item = &DataCopy> {
        self.copies.iter().filter(move |copy| copy.stage == stage)
    }

    /// Returns true for a one-shot whose container a restore has removed, and which has not run since.
    pub fn is_undone(&self, key: &ServiceKey, past: &ServiceRecord) -> bool {
        past.completed && self.stopped.contains(key)
    }

    /// Moves all entries from one stage to another.
    pub fn advance(&mut self, from: CopyStage, to: CopyStage) {
        self.copies.iter_mut().filter(|copy| copy.stage == from).for_each(|copy| copy.stage = to);
    }

    /// All parts of the listed snapshot or set-aside data that has this id, or a part at this path
    /// or with this time in its name.
    pub fn named(&self, name: &str) -> Vec<&DataCopy> {
        let found = self.listed().find(|copy| copy.id() == name || copy.path == Path::new(name));
        let found = found.or_else(|| self.listed().find(|copy| copy.folder_stamp() == name));
        self.copies.iter().filter(|copy| found.is_some_and(|it| it.is_beside(copy))).collect()
    }

    /// Gives up the snapshots that `is_kept` does not keep, except the newest of each place for a week,
    /// while its disk `has_room`. Of several for one release and place the first stays, which no later
    /// version has touched, and the last. Returns those that it gave up.
    pub fn expire(
        &mut self,
        is_kept: impl Fn(&DataCopy) -> bool,
        has_room: impl Fn(&DataCopy) -> bool,
        now: DateTime<Utc>,
    ) -> Vec<DataCopy> {
        let (all, mut expired) = (Vec::from_iter(self.at(CopyStage::Kept).cloned()), Vec::new());
        let is_between = |copy: &DataCopy| {
            let kind = |it: &DataCopy| (it.place.clone(), it.release, it.after_failure);
            let mut alike = all.iter().filter(|it| kind(it) == kind(copy));
            ![alike.next(), alike.next_back()].contains(&Some(copy))
        };
        let is_recent = |copy: &DataCopy| {
            let newest = all.iter().rfind(|it| it.place == copy.place);
            newest.is_some_and(|it| it.release == copy.release && now - it.taken < REGRET)
        };
        for copy in self.copies.iter_mut().filter(|copy| copy.stage == CopyStage::Kept) {
            copy.is_spare = !is_kept(copy);
            // Half of a snapshot is of no use.
            let parts = || all.iter().filter(|it| it.is_beside(copy));
            if parts().all(is_between)
                || copy.is_spare && !(parts().any(is_recent) && parts().all(&has_room))
            {
                copy.stage = CopyStage::Unused;
                expired.push(copy.clone());
            }
        }
        expired
    }

    /// Returns true if a release has a snapshot.
    pub fn has_snapshot(&self, release: u64) -> bool {
        self.copies.iter().any(|copy| copy.release == release && copy.is_snapshot())
    }

    /// The snapshots and set-aside data that are of use to a person, and that nobody has deleted.
    pub fn listed(&self) -> impl Iterator<Item = &DataCopy> {
        self.copies.iter().filter(|copy| copy.stage != CopyStage::Unused && !copy.is_gone())
    }
}

impl DataCopy {
    /// Its name for commands: the end of the name of its folder, or the time at which it was set aside.
    /// So a command from before a restore cannot hit the data that the folder has since.
    pub fn id(&self) -> String {
        self.set_aside_at().map_or(self.folder_stamp().to_owned(), stamp)
    }

    /// The time in the name of its folder, which is that of the snapshot for which the folder was made.
    fn folder_stamp(&self) -> &str {
        let name = self.path.to_str().unwrap_or_default();
        name.rmatch_indices('.').nth(1).map_or(name, |(at, _)| &name[at + 1..])
    }

    /// Names all that the `parts` of a snapshot leave out, if there is any.
    pub fn left_out_of<'c>(parts: impl IntoIterator<Item = &'c DataCopy>) -> Option<String> {
        let names: BTreeSet<&str> =
            parts.into_iter().flat_map(|copy| &copy.left_out).map(String::as_str).collect();
        (!names.is_empty()).then(|| Vec::from_iter(names).join(", "))
    }

    /// Returns true if both are parts of the data of one moment.
    pub fn is_beside(&self, other: &DataCopy) -> bool {
        self.stage == other.stage && (self.taken == other.taken || self.set_aside_at().is_some())
    }

    /// Its entry in `ChosenSnapshots`; `None` unless its folder is in place, and can be exchanged.
    pub fn choice(&self) -> Option<(PathBuf, u64)> {
        let inode =
            folders::inode(&self.path).filter(|_| folders::is_beside(&self.path, &self.place))?;
        (self.inode == Some(inode) || self.set_aside_at().is_some())
            .then(|| (self.path.clone(), inode))
    }

    /// Returns true if renew has left out data that belongs with it, apart from folders that are still empty.
    pub fn lacks_data(&self) -> bool {
        self.is_partial || !self.empty_left_out.iter().all(|folder| folders::is_empty(folder))
    }

    /// Returns true if it has taken the place of the data.
    pub fn is_back(&self) -> bool {
        self.inode.is_some() && folders::inode(&self.place) == self.inode
    }

    /// The way in which it was taken.
    pub fn method(&self) -> Method {
        if self.is_live { Method::Live } else { Method::Stopped }
    }

    pub fn is_snapshot(&self) -> bool {
        matches!(self.stage, CopyStage::Fresh | CopyStage::Kept)
    }

    /// Returns true if its folder no longer exists, as after `docker volume rm`.
    pub fn is_gone(&self) -> bool {
        folders::is_missing(&self.path)
    }

    /// The time until which it was the data in use, if it was.
    pub fn set_aside_at(&self) -> Option<DateTime<Utc>> {
        if let CopyStage::SetAside(until) = self.stage { Some(until) } else { None }
    }

    /// The same with `hide` applied to its names, for people to read. It keeps its id, and may not lead to its folder.
    pub fn masked(&self, hide: impl Fn(&str) -> String) -> DataCopy {
        let (path, stamp) = (self.path.to_string_lossy(), self.folder_stamp());
        let path = path.strip_suffix(stamp).map_or_else(|| hide(&path), |head| hide(head) + stamp);
        let left_out = self.left_out.iter().map(|name| hide(name)).collect();
        let readable_by = self.readable_by.as_deref().map(&hide);
        DataCopy { of: hide(&self.of), path: path.into(), left_out, readable_by, ..self.clone() }
    }

    /// Says what it is.
    fn what(&self) -> String {
        let (DataCopy { of, release, .. }, taken) = (self, second(self.taken));
        match self.set_aside_at().map(second) {
            Some(until) => {
                format!(
                    "{of} went back; the data with writes from {taken} until {until} is set aside"
                )
            }
            None => format!("{of} has a snapshot of {taken} for release {release}"),
        }
    }

    /// Says what it is and how large.
    pub fn summary(&self) -> String {
        format!("{} ({})", self.what(), bytes(self.bytes))
    }

    /// Says all about it, for the history.
    pub fn describe(&self) -> String {
        let (what, path) = (self.what(), self.path.display());
        format!("{what} in {path} ({}), as copy {}", bytes(self.bytes), self.id())
    }

    /// The same for data that was just set aside, with the commands for it.
    pub fn describe_with_commands(&self, service: &str) -> String {
        format!("{}; {}", self.describe(), self.commands(service).join(", and "))
    }

    /// The commands that restore and delete it, with all its other parts.
    pub fn commands(&self, service: &str) -> [String; 2] {
        [self.offer(service), format!("`renew discard {service} --copy {}` deletes it", self.id())]
    }

    /// The command that restores it, with its effect.
    pub fn offer(&self, service: &str) -> String {
        format!("`renew restore {service} --copy {}` {REPLACES} it", self.id())
    }
}

/// A [description](DataCopy::describe_with_commands) for a notice, without the folder and with one command.
pub fn in_brief(description: &str) -> String {
    let head = description.split_once(" is set aside in ").map(|(head, _)| head);
    match (head, description.rsplit('`').nth(3)) {
        (Some(head), Some(restore)) => format!("{head} is set aside; `{restore}` {REPLACES} it"),
        (Some(head), None) => format!("{head} is set aside"),
        (None, _) => description.to_owned(),
    }
}

/// Such a description for the history, where its commands would be out of date.
pub fn without_commands(description: &str) -> &str {
    description.split_once("; `").map_or(description, |(what, _)| what)
}

/// A time as part of the name of a snapshot.
pub fn stamp(at: DateTime<Utc>) -> String {
    at.format("%Y%m%dT%H%M%S%.3fZ").to_string()
}

fn second(at: DateTime<Utc>) -> String {
    at.format("%Y-%m-%d %H:%M:%S UTC").to_string()
}

#[cfg(test)]
mod tests;
