//! Work on parts of renew's own files, for which a replacement of the whole is too costly or needs
//! space that is not there. Follows no link.

use std::fs::OpenOptions;
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

use super::fs::open_plain;

/// Cuts a file to `length` bytes, appends `content` and syncs it. A new file gets mode 0600.
///
/// # Errors
/// Fails if the content is not on the disk. The file is then cut to `length` again.
pub fn append_at(path: &Path, length: u64, content: &[u8]) -> io::Result<()> {
    let file = open_plain(OpenOptions::new().write(true).create(true).mode(0o600), path)?;
    if file.metadata()?.len() > length {
        file.set_len(length)?;
    }
    let written = file.write_all_at(content, length).and_then(|()| file.sync_data());
    written.inspect_err(|_| drop(file.set_len(length)))
}

/// Overwrites a file with `content` and fills the rest with blanks. Unless the file system copies
/// on write, this needs no free space. It is not atomic.
///
/// # Errors
/// Fails if the file is missing, shorter than `content`, or not writable.
pub fn overwrite(path: &Path, mut content: Vec<u8>) -> io::Result<()> {
    let file = open_plain(OpenOptions::new().write(true), path)?;
    let room = usize::try_from(file.metadata()?.len()).ok().filter(|room| *room >= content.len());
    content.resize(room.ok_or(io::ErrorKind::StorageFull)?, b' ');
    file.write_all_at(&content, 0)?;
    file.sync_data()
}

/// Like [`overwrite`], but creates or extends the file, and does not wait for the disk.
///
/// # Errors
/// Fails if the file cannot be written.
pub fn jot(path: &Path, mut content: Vec<u8>) -> io::Result<()> {
    let file = open_plain(OpenOptions::new().write(true).create(true).mode(0o600), path)?;
    let length = usize::try_from(file.metadata()?.len()).unwrap_or_default();
    content.resize(content.len().max(length), b' ');
    file.write_all_at(&content, 0)
}

/// Returns true if `path` is a regular file that begins with `start`.
pub fn starts_with(path: &Path, start: &[u8]) -> bool {
    if !path.symlink_metadata().is_ok_and(|meta| meta.is_file()) {
        return false;
    }
    let mut found = vec![0; start.len()];
    let file = open_plain(OpenOptions::new().read(true), path);
    file.and_then(|mut file| file.read_exact(&mut found)).is_ok() && found == start
}
