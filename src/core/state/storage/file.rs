//! Reading and atomic writing of the files in the state directory. Takes no lock.

use std::io;
use std::path::Path;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{checksum, read_cache};
use renew_base::problem::{Cause, MEND_DISK, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::{read_own, replace};
use renew_base::sys::disk::mount_table::is_read_only;

/// A JSON state file with a `format` field. An empty `impl` gives a type `load` and `save`.
pub trait StateFile: Default + Serialize + DeserializeOwned {
    /// The format this renew writes.
    const FORMAT: u32 = 1;
    /// The newest format this renew reads.
    const FORMAT_MAX: u32 = Self::FORMAT;
    /// True if a round needs the file more than once, so that its content is kept in memory.
    const IS_CACHED: bool = false;

    /// Reads the file; `None` if it does not exist. Fails if it is unreadable or too new.
    fn load(path: &Path) -> Result<Option<Self>, Problem> {
        let text = if Self::IS_CACHED { read_cached(path) } else { read(path) };
        text?.map(|text| Self::parse(&text, path)).transpose()
    }

    /// Reads a file that renew can do without: any failure gives the default.
    fn load_or_default(path: &Path) -> Self {
        Self::load(path).ok().flatten().unwrap_or_default()
    }

    /// Replaces the file, or removes it if it is not needed.
    fn save(&self, path: &Path) -> Result<(), Problem> {
        if self.is_needed() { write(path, &render(self)) } else { remove(path) }
    }

    /// Parses the content of the file. Fails only if its format is too new.
    fn parse(text: &[u8], path: &Path) -> Result<Self, Problem> {
        check_format(text, Self::FORMAT_MAX, path)?;
        Ok(serde_json::from_slice(text).unwrap_or_else(|cause| Self::recover(path, &cause)))
    }

    /// Returns the value that stands in for a broken file.
    fn recover(path: &Path, cause: &serde_json::Error) -> Self {
        log::debug!("{} is broken: {cause}", path.display());
        Self::default()
    }

    /// Returns false if the value is stored as the absence of the file.
    fn is_needed(&self) -> bool {
        true
    }
}

/// The `format` field of a file, with the default `N`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct FileFormat<const N: u32>(u32);

impl<const N: u32> Default for FileFormat<N> {
    fn default() -> Self {
        FileFormat(N)
    }
}

/// Reads a file; `None` if it does not exist.
pub fn read(path: &Path) -> Result<Option<Vec<u8>>, Problem> {
    if_found(read_own(path)).map_err(|cause| unreadable(path, &cause))
}

/// Like [`read`], from memory if the file has not changed.
pub fn read_cached(path: &Path) -> Result<Option<Vec<u8>>, Problem> {
    if_found(read_cache::read(path)).map_err(|cause| unreadable(path, &cause))
}

/// Reads a JSON file with a checksum; `None` if it is missing, unreadable or damaged.
pub fn read_checksummed<T: DeserializeOwned>(path: &Path) -> Option<T> {
    let text = read_own(path).ok().filter(|text| checksum::is_intact(text))?;
    serde_json::from_slice(&text).ok()
}

/// Replaces a file atomically. After a failure the old file is still in place.
pub fn write(path: &Path, text: &[u8]) -> Result<(), Problem> {
    replace(path, text).map_err(|cause| not_written(path, &cause))
}

/// Removes a file if it exists.
pub fn remove(path: &Path) -> Result<(), Problem> {
    if_found(Files::OWN.remove(path)).map(drop).map_err(|cause| not_written(path, &cause))
}

/// Renames a file if it exists.
pub fn rename(from: &Path, to: &Path) -> Result<(), Problem> {
    if_found(Files::OWN.rename(from, to)).map(drop).map_err(|cause| not_written(to, &cause))
}

/// Serialises a value as indented JSON with a final newline.
pub fn render(value: &impl Serialize) -> Vec<u8> {
    let mut text = serde_json::to_vec_pretty(value).unwrap_or_default();
    text.push(b'\n');
    text
}

/// Fails if the `format` of a file is above `format_max`: a newer renew wrote it.
pub fn check_format(text: &[u8], format_max: u32, path: &Path) -> Result<(), Problem> {
    #[derive(Deserialize)]
    struct Version {
        format: u32,
    }
    // renew writes the format on the second line, which spares parsing the file twice.
    if text.split(|byte| *byte == b'\n').nth(1) == Some(br#"  "format": 1,"#.as_slice()) {
        return Ok(());
    }
    let path = path.display();
    match serde_json::from_slice(text) {
        Ok(Version { format }) if format > format_max => Err(Problem::setup(
            Cause::StateNewer,
            format!("{path} has format {format}, and this renew knows formats up to {format_max}"),
            "upgrade renew; the file was left as it is",
        )),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Predicate for `skip_serializing_if`.
pub fn is_zero<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Turns "not found" into `None`.
pub fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

/// The problem of a file or folder that exists and cannot be read.
pub fn unreadable(path: &Path, cause: &io::Error) -> Problem {
    let message = format!("cannot read {}: {cause}", path.display());
    Problem::setup(Cause::StateUnreadable, message, "check the state directory")
}

/// The problem of a file that cannot be written.
pub fn not_written(path: &Path, cause: &io::Error) -> Problem {
    let remedy = match is_read_only(path) {
        true => MEND_DISK,
        false => "free space or make the state directory writable",
    };
    Problem::setup(
        Cause::StateWrite,
        format!("cannot write {}: {cause}", path.display()),
        format!("{remedy}; nothing was lost"),
    )
}
