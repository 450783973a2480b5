//! Reads one file of a container, as `docker cp` does. The container need not run.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use chrono::{DateTime, Utc};
use serde::Deserialize;

use crate::docker::engine::client::{Engine, refusal};
use crate::docker::engine::error::EngineError;
use crate::docker::engine::types::ContainerId;
use renew_base::sys::net::http::{Method, Response, escape};

/// Far more than a compose file or a variable holds. A container may have put anything at the path.
const ARCHIVE_BYTES_MAX: u64 = 8 * 1024 * 1024;
/// The unit of an archive (`tar(5)`).
const BLOCK_BYTES: usize = 512;
/// Room for the headers of a file with a long name and many attributes, and for its first block.
const START_BYTES: u64 = 32 * 1024;
/// The place of an entry's size in its header, as octal digits, and that of its type (`tar(5)`).
const SIZE_FIELD: std::ops::Range<usize> = 124..135;
const TYPE_FIELD: usize = 156;
/// The types of the entries that only describe the next one.
const EXTENSIONS: &[u8] = b"xgLK";
/// The bits of Go's `fs.ModeType`, of which a regular file has none.
const TYPE_BITS: u32 = 0x8f28_0000;

/// An entry of a container's file system. It has no `Debug`, which would print secrets.
pub struct ContainerFile {
    /// Empty unless it is a regular file.
    pub content: Vec<u8>,
    pub modified: DateTime<Utc>,
}

/// The same with only the beginning of its content, so that its size does not matter.
pub struct FileStart {
    /// At most one block. Empty unless it is a regular file.
    pub content: Vec<u8>,
    pub modified: DateTime<Utc>,
}

/// The header `X-Docker-Container-Path-Stat`.
#[derive(Deserialize)]
struct PathStat {
    size: usize,
    mode: u32,
    mtime: DateTime<Utc>,
}

impl PathStat {
    fn of(answer: &Response) -> Option<PathStat> {
        let encoded = answer.head.header("X-Docker-Container-Path-Stat")?;
        serde_json::from_slice(&STANDARD.decode(encoded).ok()?).ok()
    }

    fn content_bytes(&self) -> usize {
        if self.mode & TYPE_BITS == 0 { self.size } else { 0 }
    }
}

impl ContainerFile {
    /// Reads the entry at a `path`; `None` if the container has none.
    pub fn read(
        engine: &Engine,
        id: &ContainerId,
        path: &str,
    ) -> Result<Option<ContainerFile>, EngineError> {
        let route = route(id, path);
        let request = engine.request(Method::Get, &route, engine.limits.read);
        entry_in(&route, &engine.send(&request.body_bytes_max(ARCHIVE_BYTES_MAX))?, Self::unpack)
    }

    /// The archive of one file ends with the blocks of its content and two empty ones. So its headers, whose
    /// number depends on the name and the attributes, need not be read.
    fn unpack(stat: PathStat, archive: &[u8]) -> Option<ContainerFile> {
        let size = stat.content_bytes();
        let end = archive.len().checked_sub(2 * BLOCK_BYTES)?;
        let start = end.checked_sub(size.checked_next_multiple_of(BLOCK_BYTES)?)?;
        let content = archive.get(start..start + size)?.to_vec();
        Some(ContainerFile { content, modified: stat.mtime })
    }
}

impl FileStart {
    /// Reads the entry at a `path` within a time `limit`; `None` if the container has none.
    pub fn read(
        engine: &Engine,
        id: &ContainerId,
        path: &str,
        limit: Duration,
    ) -> Result<Option<FileStart>, EngineError> {
        let route = route(id, path);
        let request = engine.request(Method::Get, &route, limit).body_bytes_max(START_BYTES);
        entry_in(&route, &engine.send_for_start(&request)?, Self::unpack)
    }

    fn unpack(stat: PathStat, mut archive: &[u8]) -> Option<FileStart> {
        while EXTENSIONS.contains(archive.get(TYPE_FIELD)?) {
            let size = usize::from_str_radix(str::from_utf8(&archive[SIZE_FIELD]).ok()?, 8).ok()?;
            archive =
                archive.get(BLOCK_BYTES..)?.get(size.checked_next_multiple_of(BLOCK_BYTES)?..)?;
        }
        let content = archive.get(BLOCK_BYTES..)?.get(..stat.content_bytes().min(BLOCK_BYTES))?;
        Some(FileStart { content: content.to_vec(), modified: stat.mtime })
    }
}

fn route(id: &ContainerId, path: &str) -> String {
    format!("/containers/{}/archive?path={}", escape(id.as_str()), escape(path))
}

fn entry_in<T>(
    route: &str,
    answer: &Response,
    unpack: fn(PathStat, &[u8]) -> Option<T>,
) -> Result<Option<T>, EngineError> {
    match answer.head.status {
        200 => match PathStat::of(answer).and_then(|stat| unpack(stat, &answer.body)) {
            Some(file) => Ok(Some(file)),
            None => Err(EngineError::unexpected(route, "no archive of one file")),
        },
        404 => Ok(None),
        _ => Err(refusal(route, answer)),
    }
}
