//! Makes git ignore a name in this clone only (gitrepository-layout(5), `info/exclude`).

use std::io;

use crate::git::handle::Git;

/// Far above any list that people write.
const BYTES_MAX: u64 = 1 << 20;

/// Adds a line, unless the list has it. The owner's lines stay as they are, also under a kill.
///
/// # Errors
/// Fails if the list cannot be read or written.
pub fn add(git: &Git<'_>, pattern: &str) -> io::Result<()> {
    let (files, folder) = (git.files(), git.common_dir().join("info"));
    let path = folder.join("exclude");
    let list = match files.read(&path, BYTES_MAX) {
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => Vec::new(),
        read => read?,
    };
    if list.split(|byte| *byte == b'\n').any(|line| line == pattern.as_bytes()) {
        return Ok(());
    }
    let gap = if list.last().is_none_or(|last| *last == b'\n') { "" } else { "\n" };
    files.create_dirs(&folder)?;
    files.append(&path, format!("{gap}{pattern}\n").as_bytes())
}
