//! The snapshots and set-aside data of a service, and the order to go back, in the status document.

use std::collections::BTreeSet;
use std::path::PathBuf;

use chrono::{DateTime, Utc};
use serde::Serialize;

use renew_base::problem::Cause;
use renew_base::text::size::bytes;
use renew_core::state::snapshots::restore_target::release_for;
use renew_core::state::{DataCopy, History, Record, RollbackOrder, StateDir, releases};

/// The snapshots and set-aside data of a service, as a person gets to see them.
#[derive(Debug, Default)]
pub struct ShownSnapshots {
    /// Those that no later release has followed: snapshots, then data that was set aside, each oldest first.
    pub current: Vec<DataCopy>,
    /// The number and the size of the other snapshots.
    pub earlier_snapshots: Option<String>,
    /// The same for the other data that was set aside.
    pub earlier_set_aside: Option<String>,
    /// A part of the data that was set aside last, if it is current and nothing speaks against its restore.
    pub offered: Option<DataCopy>,
}

impl ShownSnapshots {
    pub(super) fn of(
        state: &StateDir,
        name: &str,
        record: &Record,
        history: &History,
    ) -> ShownSnapshots {
        let mut all = record.shown_copies();
        all.sort_by_key(|copy| (copy.set_aside_at(), copy.taken));
        let last_restore = history.entries.iter().rfind(|entry| !entry.set_aside.is_empty());
        let error = last_restore.and_then(|entry| entry.error.as_ref());
        let was_undone = error.is_some_and(|it| it.reason == Cause::RollbackFailed.key());
        let is_mounted = |copy: &DataCopy| {
            release_for(record, &record.data.named(&copy.id()), &releases::load(state, name))
                .is_ok()
        };
        let last = all.last().filter(|copy| copy.set_aside_at().is_some() && !was_undone);
        // A later snapshot is that of another change, which restoring this data would not undo.
        let last = last.filter(|copy| all.iter().all(|it| Some(it.taken) <= copy.set_aside_at()));
        let offered = last.filter(|copy| is_current(record, copy) && is_mounted(copy)).cloned();
        let (current, earlier): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|it| is_current(record, it));
        let (set_aside, snapshots): (Vec<_>, Vec<_>) =
            earlier.iter().partition(|copy| copy.set_aside_at().is_some());
        ShownSnapshots {
            current,
            earlier_snapshots: tally(&snapshots, ["snapshot", "snapshots"]),
            earlier_set_aside: tally(&set_aside, ["copy set aside", "copies set aside"]),
            offered,
        }
    }
}

/// Returns false once a later release runs. A person's restore may lead to any release, and holds it.
fn is_current(record: &Record, copy: &DataCopy) -> bool {
    match record.hold.as_ref().zip(copy.set_aside_at()) {
        Some((hold, until)) => hold.since <= until,
        None => record.release <= copy.release,
    }
}

/// The number and the size of the snapshots or set-aside data that have these `parts`; `None` if
/// there are none.
fn tally(parts: &[&DataCopy], [one, many]: [&str; 2]) -> Option<String> {
    let count = parts.iter().map(|part| part.id()).collect::<BTreeSet<_>>().len();
    let size = bytes(parts.iter().map(|part| part.bytes).sum());
    let noun = if count == 1 { one } else { many };
    (count > 0).then(|| format!("{count} {noun} ({size})"))
}

/// A snapshot, or data that was set aside.
#[derive(Debug, Serialize)]
pub struct SnapshotPart {
    /// Its name for `--copy`.
    id: String,
    /// The volume or folder that it is a copy of.
    of: String,
    /// Its place on this host.
    pub path: PathBuf,
    /// `snapshot` or `set_aside`.
    kind: &'static str,
    /// Its size.
    pub bytes: u64,
    /// The release that it belongs to.
    release: u64,
    /// The time of the snapshot.
    taken: DateTime<Utc>,
    /// Data that was set aside has the writes from `taken` to this time.
    until: Option<DateTime<Utc>>,
    /// The other writable mounts of the same containers, which do not go back with it.
    left_out: Vec<String>,
}

impl From<&DataCopy> for SnapshotPart {
    fn from(copy: &DataCopy) -> SnapshotPart {
        let (DataCopy { of, path, bytes, release, taken, left_out, .. }, until) =
            (copy.clone(), copy.set_aside_at());
        let kind = if until.is_some() { "set_aside" } else { "snapshot" };
        SnapshotPart {
            id: copy.id(),
            of,
            path,
            kind,
            bytes,
            release,
            taken,
            until,
            left_out: Vec::from_iter(left_out),
        }
    }
}

/// An order of `renew rollback` or `renew restore` that no run has finished.
#[derive(Debug, Serialize)]
pub struct OrderPart {
    /// The release to go to.
    release: u64,
    /// True if data goes back too.
    with_data: bool,
    /// The time of the command.
    since: DateTime<Utc>,
}

impl From<&RollbackOrder> for OrderPart {
    fn from(order: &RollbackOrder) -> OrderPart {
        OrderPart {
            release: order.release,
            with_data: !order.copies.is_empty(),
            since: order.since,
        }
    }
}
