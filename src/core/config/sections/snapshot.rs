//! The data of a service that is copied before an image changes.

use crate::config::json::Value;
use crate::config::read::Reader;
use crate::config::value::{ValueError, plain};
use crate::decide::snapshots::Method;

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

/// A value of `snapshot`.
pub(in crate::config) enum Wanted {
    /// `true`.
    All,
    /// A list. `false` is an empty one.
    Listed(Vec<String>),
}

impl Wanted {
    /// Reads the value, if there is one. In quotes, `"true"` is the name of a volume.
    pub(in crate::config) fn read(reader: &mut Reader) -> Option<Wanted> {
        let found = reader.find("snapshot")?;
        for item in found.items() {
            let text = item.node.text().unwrap_or_default().trim();
            if ["true", "false", "yes", "no", "on", "off"].contains(&text.to_lowercase().as_str()) {
                let message = format!("{text:?} is taken as the name of a volume");
                let problem = ValueError::new(message, "write true or false, without quotes");
                reader.sink.warning(item.node.offset, item.path, problem);
            }
        }
        match found.node.value {
            Value::Bool(true) => Some(Wanted::All),
            Value::Bool(false) => Some(Wanted::Listed(Vec::new())),
            _ => reader.set("snapshot", parse_entry).map(Wanted::Listed),
        }
    }

    /// The way in which it has all data copied, if it does.
    pub(in crate::config) fn method_for_all(&self) -> Option<Method> {
        matches!(self, Wanted::All).then_some(Method::Stopped)
    }

    pub(in crate::config) fn into_list(self) -> Vec<String> {
        match self {
            Wanted::All => Vec::new(),
            Wanted::Listed(entries) => entries,
        }
    }
}

pub(in crate::config) fn read(reader: &mut Reader, wanted: Option<Wanted>) -> Snapshot {
    let is_inherited =
        reader.find("snapshot").is_some_and(|it| !it.path.starts_with(reader.path()));
    Snapshot {
        data: wanted.map(Wanted::into_list).unwrap_or_default(),
        is_inherited,
        required: Vec::new(),
        max_bytes: reader.size("snapshot_max_bytes"),
    }
}

fn parse_entry(text: &str) -> Result<String, ValueError> {
    match plain(text.trim())? {
        "" => Err("is empty".into()),
        entry if entry.contains(":/") && !entry.contains("${") => Err(ValueError::new(
            "has the target of a mount",
            "name only the volume or folder before the colon",
        )),
        entry => Ok(entry.to_owned()),
    }
}
