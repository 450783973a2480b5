//! The data of a service that is copied before an image changes.

use crate::config::read::Reader;
use crate::config::value::{ValueError, plain};

/// `snapshot` and its limit.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Snapshot {
    /// The keys of volumes and the sources of folders, as they were written.
    pub data: Vec<String>,
    /// The most that is copied without reflinks.
    pub max_bytes: u64,
    /// True if the list is that of `defaults`, and so meant for other stacks too.
    pub is_inherited: bool,
    /// The entries that a stack has listed for itself, and so has to mount in any case.
    pub required: Vec<String>,
}

pub(super) fn read(reader: &mut Reader) -> Snapshot {
    let data = reader.set("snapshot", parse_entry).unwrap_or_default();
    let is_inherited =
        reader.find("snapshot").is_some_and(|it| !it.path.starts_with(reader.path()));
    Snapshot {
        data,
        is_inherited,
        required: Vec::new(),
        max_bytes: reader.size("snapshot_max_bytes"),
    }
}

pub(super) fn parse_entry(text: &str) -> Result<String, ValueError> {
    match plain(text.trim())? {
        "" => Err("is empty".into()),
        entry if entry.contains(":/") && !entry.contains("${") => Err(ValueError::new(
            "has the target of a mount",
            "name only the volume or folder before the colon",
        )),
        entry => Ok(entry.to_owned()),
    }
}
