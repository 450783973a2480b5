//! The copies of a service's data and the order to go back, in the status document.

use std::collections::BTreeSet;
use std::path::PathBuf;

use chrono::{DateTime, Utc};
use serde::Serialize;

use crate::state::restore_target::release_for;
use crate::state::{DataCopy, Record, RollbackOrder, StateDir, releases};

/// The ids of the set-aside copies of a service that their release still mounts.
pub(super) fn restorable(state: &StateDir, name: &str, record: &Record) -> BTreeSet<String> {
    let set_aside = record.data.listed().filter(|copy| copy.set_aside_at().is_some());
    let mut ids: BTreeSet<String> = set_aside.map(DataCopy::id).collect();
    if !ids.is_empty() {
        let earlier = releases::load(state, name);
        ids.retain(|id| release_for(record, &record.data.named(id), &earlier).is_ok());
    }
    ids
}

/// A snapshot, or data that was set aside.
#[derive(Debug, Serialize)]
pub(crate) struct DataPart {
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

impl From<&DataCopy> for DataPart {
    fn from(copy: &DataCopy) -> DataPart {
        let (DataCopy { of, path, bytes, release, taken, left_out, .. }, until) =
            (copy.clone(), copy.set_aside_at());
        let kind = if until.is_some() { "set_aside" } else { "snapshot" };
        DataPart {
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
pub(crate) struct OrderPart {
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
