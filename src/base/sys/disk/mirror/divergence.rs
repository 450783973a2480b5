//! Finds out what has happened to some data since it was copied. Changes nothing.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;
use std::time::{Duration, SystemTime};

use rustix::fs::FileType;

use super::listing::{Stamp, has_reliable_times, list};
use super::transfer::CHUNK_BYTES;
use crate::sys::disk::beneath::Beneath;
use crate::sys::disk::folders::Limit;
use crate::sys::threads::cancel::Cancel;

/// The time by which the stamp of a mapped file may lag behind its content. The kernel writes a page
/// out within about 35 s (`dirty_expire_centisecs`), and notes the next write to it.
const STAMP_LAG_MAX: Duration = Duration::from_secs(60);

/// The endings of the logs in which SQLite and DuckDB keep the newest changes of a database.
const LOGS: [&str; 2] = ["-wal", ".wal"];

/// The difference between data and its copy, from the least on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Divergence {
    None,
    /// The data has further files, and all of the copy as they were.
    Additions,
    /// A file of the copy was changed or removed.
    Changes,
}

/// Compares `data` with the `copy` that was `taken` of it. A new time alone is no change.
///
/// # Errors
/// Fails if either cannot be read.
pub fn divergence(data: &Path, copy: &Path, taken: SystemTime) -> io::Result<Divergence> {
    let [now, then] = [data, copy].map(|top| list(top, Limit::NONE, &Cancel::default()));
    let (mut now, then) = (now?.stamps, then?.stamps);
    let calm_before = has_reliable_times(data).then(|| taken - STAMP_LAG_MAX);
    let mut in_doubt = Vec::new();
    for (path, old) in &then {
        // A program makes its sockets and pipes anew at each start.
        let is_data = matches!(old.kind(), FileType::RegularFile | FileType::Symlink);
        match now.remove(path) {
            Some(new) if old.is_folder() && !is_alike(old, &new) => return Ok(Divergence::Changes),
            _ if !is_data => {}
            Some(new) if is_alike(old, &new) && new.len == old.len => {
                let is_calm = calm_before.is_some_and(|at| new.changed < at);
                in_doubt.extend((!is_calm).then_some((new.modified == old.modified, path, old)));
            }
            Some(_) | None => return Ok(Divergence::Changes),
        }
    }
    // A database in such a mode is changed by a new log beside it, while its own file stays the same.
    let has_new_log = |path: &Path| {
        let logs = LOGS.map(|ending| OsString::from_iter([path.as_os_str(), ending.as_ref()]));
        logs.iter().any(|log| now.get(Path::new(log)).is_some_and(|it| it.len > 0))
    };
    if then.keys().any(|path| has_new_log(path)) {
        return Ok(Divergence::Changes);
    }
    // The files that have another time are the likeliest to differ.
    in_doubt.sort_by_key(|(has_same_time, ..)| *has_same_time);
    let mut tree = Beneath::at(data)?;
    for (_, path, stamp) in in_doubt {
        let is_equal = match stamp.is_file() {
            true => has_same_content(&tree.open(path)?, &File::open(copy.join(path))?)?,
            false => tree.read_link(path)? == fs::read_link(copy.join(path))?,
        };
        if !is_equal {
            return Ok(Divergence::Changes);
        }
    }
    Ok(if now.values().any(Stamp::is_file) { Divergence::Additions } else { Divergence::None })
}

fn is_alike(one: &Stamp, other: &Stamp) -> bool {
    one.mode == other.mode && one.owner == other.owner
}

fn has_same_content(one: &File, other: &File) -> io::Result<bool> {
    let mut chunks = [Vec::with_capacity(CHUNK_BYTES), Vec::with_capacity(CHUNK_BYTES)];
    loop {
        for (file, chunk) in [one, other].into_iter().zip(&mut chunks) {
            chunk.clear();
            file.take(CHUNK_BYTES as u64).read_to_end(chunk)?;
        }
        if chunks[0] != chunks[1] || chunks[0].is_empty() {
            return Ok(chunks[0] == chunks[1]);
        }
    }
}
