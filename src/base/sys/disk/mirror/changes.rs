//! Finds out when the files of some data were last changed. Changes nothing.

use std::io;
use std::path::{Path, PathBuf};

use chrono::{DateTime, Utc};

use super::listing::list;
use crate::sys::disk::folders::Limit;
use crate::sys::threads::cancel::Cancel;

/// Lists the files in `data` that were changed after a time, each with the time of its last change.
/// A folder is changed if it has gained or lost an entry. Its owner and mode do not count, since the
/// engine sets those of an empty volume for each new container.
///
/// # Errors
/// Fails if the data cannot be read.
pub fn changes_after(
    data: &Path,
    time: DateTime<Utc>,
) -> io::Result<Vec<(PathBuf, DateTime<Utc>)>> {
    let mut found = Vec::new();
    for (path, stamp) in list(data, Limit::NONE, &Cancel::default())?.stamps {
        let changed = DateTime::<Utc>::from(stamp.changed);
        let has_same_entries = stamp.is_folder()
            && stamp.modified <= (time.timestamp(), time.timestamp_subsec_nanos().into());
        if changed > time && !has_same_entries {
            found.push((data.join(path), changed));
        }
    }
    Ok(found)
}
