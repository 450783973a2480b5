//! The copies of a service's data and the order to go back, in the status document.

use std::path::PathBuf;

use chrono::{DateTime, Utc};
use serde::Serialize;

use crate::state::{DataCopy, RollbackOrder};

/// A snapshot, or data that was set aside.
#[derive(Debug, Serialize)]
pub(crate) struct DataPart {
    id: String,
    of: String,
    pub path: PathBuf,
    kind: &'static str,
    pub bytes: u64,
    release: u64,
    taken: DateTime<Utc>,
    until: Option<DateTime<Utc>>,
}

impl From<&DataCopy> for DataPart {
    fn from(copy: &DataCopy) -> DataPart {
        let (DataCopy { of, path, bytes, release, taken, .. }, until) =
            (copy.clone(), copy.set_aside_at());
        let kind = if until.is_some() { "set_aside" } else { "snapshot" };
        DataPart { id: copy.id(), of, path, kind, bytes, release, taken, until }
    }
}

/// An order of `renew rollback` or `renew restore` that no run has finished.
#[derive(Debug, Serialize)]
pub(crate) struct OrderPart {
    release: u64,
    with_data: bool,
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
