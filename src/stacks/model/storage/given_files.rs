//! Lists the files that a container gets from the configs and secrets in its compose definition.
//!
//! Compose mounts some of them and copies the others into the container. Its hash label does not
//! vouch for these files, so renew uses this list to compare them with a container that it does not
//! know. This module reads no disk.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

use super::mounts::clean;
use crate::model::dollars::plain;
use crate::model::variables;
use crate::model::views::FileView;

/// A config or a secret. It has no `Debug`, which would print the content of a secret.
pub struct GivenFile {
    /// Its place in the compose file, such as `secrets.password`.
    pub key: String,
    pub supply: Supply,
}

/// The way in which compose gives a container a file (docker/compose `pkg/compose/secrets.go`).
pub enum Supply {
    /// Compose mounts this path of the host.
    Mounted(String),
    /// Compose copies this content into the container.
    Copied(String),
}

/// Lists the configs and secrets of a `definition` by their paths in the container. Empty content
/// is left out, since compose does not copy it.
pub fn of_definition(definition: &Value) -> BTreeMap<String, GivenFile> {
    let service = &definition["service"];
    let mut files = BTreeMap::new();
    for (section, folder) in [("secrets", "/run/secrets"), ("configs", "/")] {
        for usage in service[section].as_array().into_iter().flatten() {
            let name = usage["source"].as_str().unwrap_or_default();
            let entry = &definition[section][name];
            let supply = match (FileView(entry).given_path(), variables::content(entry)) {
                (_, Some(content)) if !content.is_empty() => Supply::Copied(content),
                (Some(path), _) => Supply::Mounted(path),
                (None, _) => continue,
            };
            let target = Path::new(folder).join(plain(usage["target"].as_str().unwrap_or(name)));
            let key = format!("{section}.{name}");
            files.insert(clean(&target.to_string_lossy()), GivenFile { key, supply });
        }
    }
    // A volume with the same target takes the place of the config or secret.
    for volume in service["volumes"].as_array().into_iter().flatten() {
        files.remove(&clean(&plain(volume["target"].as_str().unwrap_or_default())));
    }
    files
}
