//! Lists the host paths that a compose service gets as bind mounts, by their place in the
//! container. Compose also mounts the files of secrets and configs in this way, so a comparison
//! with a container or with another version has to include them. This module reads no disk.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

use super::decrypted;
use super::mounts::clean;
use crate::model::Model;
use crate::model::dollars::plain;
use crate::model::views::ServiceView;
use renew_core::decide::plan::MountSource;

/// The host paths that the containers of a `definition` get as binds, by their path in the
/// container. That includes the files of secrets and configs, but none that renew decrypts.
pub fn binds_of(definition: &Value) -> BTreeMap<String, String> {
    let (service, mut binds) = (ServiceView::of(definition), BTreeMap::new());
    for (target, source) in Model::new(definition).mounts(service).declared {
        if let MountSource::Bind(path) = source {
            binds.insert(target, path);
        }
    }
    for section in ["secrets", "configs"] {
        for usage in service.0[section].as_array().into_iter().flatten() {
            let file = &definition[section][usage["source"].as_str().unwrap_or_default()]["file"];
            binds.extend(file.as_str().map(|file| (target_of(section, usage), plain(file))));
        }
    }
    let decrypted = decrypted::of_definition(definition);
    binds.retain(|_, path| !decrypted.contains_key(path));
    binds
}

/// The path in the container of a `usage` in the `section` `secrets` or `configs` of a service.
pub fn target_of(section: &str, usage: &Value) -> String {
    let folder = if section == "secrets" { "/run/secrets" } else { "/" };
    let name = usage["target"].as_str().or(usage["source"].as_str()).unwrap_or_default();
    clean(&Path::new(folder).join(plain(name)).to_string_lossy())
}
