//! Lists the files that a container has written outside its mounts, as `docker diff` does.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;

use crate::docker::engine::client::{Engine, refusal};
use crate::docker::engine::error::EngineError;
use crate::docker::engine::types::ContainerId;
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
        404 => None,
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
