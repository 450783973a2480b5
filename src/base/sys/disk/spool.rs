//! Files that are too large for memory, and are therefore streamed. Only for renew's own private
//! folders.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use super::fs::open_plain;

/// Creates a new file with mode 0600.
///
/// # Errors
/// Fails if it exists or cannot be created.
pub fn create(path: &Path) -> io::Result<File> {
    open_plain(OpenOptions::new().write(true).create_new(true).mode(0o600), path)
}

/// Opens a file for reading.
///
/// # Errors
/// Fails if it cannot be read, or is a link.
pub fn open(path: &Path) -> io::Result<File> {
    open_plain(OpenOptions::new().read(true), path)
}

/// Copies a file to the new file `to`, with its time of modification.
///
/// # Errors
/// As [`open`] and [`create`].
pub fn copy_with_time(from: &Path, to: &Path) -> io::Result<()> {
    let (mut from, mut to) = (open(from)?, create(to)?);
    io::copy(&mut from, &mut to)?;
    to.set_modified(from.metadata()?.modified()?)
}
