//! The copies of a service's data in the status document.

use std::path::PathBuf;

use chrono::{DateTime, Utc};
use serde::Serialize;

use crate::state::DataCopy;

/// A snapshot, or data that was set aside.
#[derive(Debug, Serialize)]
pub(crate) struct DataPart {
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
        DataPart { of, path, kind, bytes, release, taken, until }
    }
}
