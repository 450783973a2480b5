//! Reads one file of a container, as `docker cp` does. The container need not run.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use chrono::{DateTime, Utc};
use serde::Deserialize;

use crate::docker::engine::client::{Engine, refusal};
use crate::docker::engine::error::EngineError;
use crate::docker::engine::types::ContainerId;
use crate::sys::net::http::{Method, escape};

/// Far more than a compose file or a variable holds. A container may have put anything at the path.
const ARCHIVE_BYTES_MAX: u64 = 8 * 1024 * 1024;
/// The unit of an archive (`tar(5)`).
const BLOCK_BYTES: usize = 512;
/// The bits of Go's `fs.ModeType`, of which a regular file has none.
const TYPE_BITS: u32 = 0x8f28_0000;

/// An entry of a container's file system. It has no `Debug`, which would print secrets.
pub(crate) struct ContainerFile {
    /// Empty unless it is a regular file.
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

impl ContainerFile {
    /// Reads the entry at a `path`; `None` if the container has none.
    pub fn read(
        engine: &Engine,
        id: &ContainerId,
        path: &str,
    ) -> Result<Option<ContainerFile>, EngineError> {
        let route = format!("/containers/{}/archive?path={}", escape(id.as_str()), escape(path));
        let request = engine.request(Method::Get, &route, engine.limits.read);
        let answer = engine.send(&request.body_bytes_max(ARCHIVE_BYTES_MAX))?;
        let stat = answer.head.header("X-Docker-Container-Path-Stat").unwrap_or_default();
        match answer.head.status {
            200 => match unpack(stat, &answer.body) {
                Some(file) => Ok(Some(file)),
                None => Err(EngineError::unexpected(&route, "no archive of one file")),
            },
            404 => Ok(None),
            _ => Err(refusal(&route, &answer)),
        }
    }
}

/// The archive of one file ends with the blocks of its content and two empty ones. So its headers, whose
/// number depends on the name and the attributes, need not be read.
fn unpack(stat: &str, archive: &[u8]) -> Option<ContainerFile> {
    let stat: PathStat = serde_json::from_slice(&STANDARD.decode(stat).ok()?).ok()?;
    let size = if stat.mode & TYPE_BITS == 0 { stat.size } else { 0 };
    let end = archive.len().checked_sub(2 * BLOCK_BYTES)?;
    let start = end.checked_sub(size.checked_next_multiple_of(BLOCK_BYTES)?)?;
    let content = archive.get(start..start + size)?.to_vec();
    Some(ContainerFile { content, modified: stat.mtime })
}
