//! Lists the files that a container has written outside its mounts, as `docker diff` does, and finds
//! the folder that has them.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;

use crate::docker::engine::client::{Engine, refusal};
use crate::docker::engine::error::EngineError;
use crate::docker::engine::types::ContainerId;
use renew_base::sys::disk::overlay::Overlay;
use renew_base::sys::net::http::{Method, escape};

/// The way in which a container has written a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Written {
    /// Its image has that path too.
    Changed,
    Added,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Change {
    path: String,
    kind: u8,
}

/// The paths that a container has added or changed. The engine walks all its files for that, so it gets a `limit`.
///
/// # Errors
/// See [`EngineError`].
pub fn written_paths(
    engine: &Engine,
    id: &ContainerId,
    limit: Duration,
) -> Result<BTreeMap<String, Written>, EngineError> {
    let route = format!("/containers/{}/changes", escape(id.as_str()));
    let answer = engine.send(&engine.request(Method::Get, &route, limit))?;
    let changes: Option<Vec<Change>> = match answer.head.status {
        200 => serde_json::from_slice(&answer.body)
            .map_err(|cause| EngineError::unexpected(&route, &cause.to_string()))?,
        // A container that is gone has nothing to lose. The status may also mean that a layer is missing.
        404 if engine.inspect(id)?.is_none() => None,
        _ => return Err(refusal(&route, &answer)),
    };
    let mut written = BTreeMap::new();
    for Change { path, kind } in changes.into_iter().flatten() {
        // The engine's `ChangeType`, in which 2 stands for a removal.
        let how = [Written::Changed, Written::Added].get(usize::from(kind)).copied();
        written.extend(how.map(|how| (path, how)));
    }
    Ok(written)
}

/// The folders of a container's file system; `None` if that is no overlay, or they are unknown.
///
/// # Errors
/// See [`EngineError`].
pub fn overlay_of(engine: &Engine, id: &ContainerId) -> Result<Option<Overlay>, EngineError> {
    // To tell the size, the engine would walk the container's files.
    let route = format!("/containers/{}/json?size=false", escape(id.as_str()));
    let details: Value = engine.read(&route)?;
    let folders = &details["GraphDriver"]["Data"];
    Ok(match (details["Driver"].as_str(), folders["UpperDir"].as_str()) {
        (Some("overlay2" | "overlay" | "fuse-overlayfs"), Some(upper)) => {
            let lowers = folders["LowerDir"].as_str().unwrap_or_default().split_terminator(':');
            Some(Overlay { upper: upper.into(), lowers: lowers.map(PathBuf::from).collect() })
        }
        // The containerd store names no folders, but mounts a running container on a folder with its id.
        _ => Overlay::mounted_on(id.as_str()),
    })
}
