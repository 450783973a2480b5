//! Notes in a model (a resolved stack) where the decrypted versions of its mounted files are.
//!
//! With `decrypt_files`, renew decrypts ("opens") a file such as `secrets/db.key` into the state
//! directory. The model keeps the path of the encrypted file, and gets the path of the plain text
//! beside it, under `x-opened`. That path changes with the content, so a new secret changes the
//! definition of the compose service and recreates its container. `substitute` swaps the paths just
//! before compose gets the model.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::Value;

use super::mounts::clean;
use crate::model::dollars::{escaped, plain};
use crate::model::values::below;
use crate::model::views::{OPENED, path_key};
use crate::model::{Model, referred};
use renew_base::maps::IntoMap;
use renew_clients::docker::engine::ContainerMount;

/// The ways in which a compose service gets a file.
#[derive(Clone, Copy, PartialEq)]
pub enum Delivery {
    /// Under `secrets` or `configs`.
    Secret,
    /// Under `volumes`.
    Bind,
    /// As a secret of its build.
    Build,
}

/// A path of the host that a compose service gets.
pub struct FileUse {
    /// The JSON pointer to its entry in the model.
    pub pointer: String,
    pub path: String,
    pub delivery: Delivery,
}

/// Lists the paths that a compose service gets, files and folders alike.
pub fn uses(model: Model<'_>, name: &str) -> Vec<FileUse> {
    let (service, mut entries) = (model.top("services", name), Vec::new());
    for (section, list, delivery) in [
        ("/secrets", &service["secrets"], Delivery::Secret),
        ("/configs", &service["configs"], Delivery::Secret),
        ("/secrets", &service["build"]["secrets"], Delivery::Build),
    ] {
        entries.extend(referred(list).iter().map(|key| (below(section, key), delivery)));
    }
    let volumes = service["volumes"].as_array().into_iter().flatten().enumerate();
    for (index, _) in volumes.filter(|(_, volume)| volume["type"] == "bind") {
        entries.push((format!("{}/volumes/{index}", below("/services", name)), Delivery::Bind));
    }
    let with_path = |(pointer, delivery): (String, Delivery)| {
        let entry = model.0.pointer(&pointer)?;
        Some(FileUse { path: plain(entry[path_key(entry)].as_str()?), pointer, delivery })
    };
    entries.into_iter().filter_map(with_path).collect()
}

/// Sets the path of the plain text in the entry at `pointer`, or removes it for `None`.
pub fn enter(model: &mut Value, pointer: &str, plain_path: Option<&str>) {
    if let Some(Value::Object(entry)) = model.pointer_mut(pointer) {
        entry.remove(OPENED);
        entry.extend(plain_path.map(|path| (OPENED.to_owned(), escaped(path))));
    }
}

/// Maps the path of each encrypted file in a definition to the path of its plain text.
pub fn of_definition(definition: &Value) -> BTreeMap<String, String> {
    let sections = ["secrets", "configs"].into_iter().filter_map(|it| definition[it].as_object());
    let volumes = definition["service"]["volumes"].as_array().into_iter().flatten();
    let entries = sections.flat_map(|all| all.values()).chain(volumes);
    entries
        .filter_map(|it| Some((plain(it[path_key(it)].as_str()?), plain(it[OPENED].as_str()?))))
        .into_map()
}

/// Takes the paths of all plain texts out of a definition.
pub fn forget(definition: &mut Value) {
    match definition {
        Value::Object(entry) => {
            entry.remove(OPENED);
            entry.values_mut().for_each(forget);
        }
        Value::Array(list) => list.iter_mut().for_each(forget),
        _ => {}
    }
}

/// The encrypted files whose plain text differs between two definitions.
pub fn rotated(old: &Value, new: &Value) -> Vec<String> {
    let (mut before, now) = (of_definition(old), of_definition(new));
    before.retain(|file, plain| now.get(file).is_some_and(|other| other != plain));
    before.into_keys().collect()
}

/// Returns true unless a container mounts another file in place of a plain text that a definition
/// names. Compose's hash label does not show that, since it lacks the path of a secret.
pub fn are_mounted(definition: &Value, mounts: &[ContainerMount]) -> bool {
    mounted_instead(definition, mounts).is_empty()
}

/// Changes a definition to name the plain texts that a container really mounts.
pub fn take_from_mounts(definition: &mut Value, mounts: &[ContainerMount]) {
    for (pointer, source) in mounted_instead(definition, mounts) {
        let name = source.rsplit('/').next().unwrap_or_default();
        // renew names a plain text by a SHA-256. Any other file is the encrypted one, or the work
        // of another tool.
        if name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            enter(definition, &pointer, Some(source));
        }
    }
}

/// Finds the entries of a definition at whose target the container mounts something other than
/// their plain text. Returns the JSON pointer of each entry, with the source that is mounted.
fn mounted_instead<'m>(definition: &Value, mounts: &'m [ContainerMount]) -> Vec<(String, &'m str)> {
    let mut found = Vec::new();
    for (section, folder) in [("secrets", "/run/secrets"), ("configs", "/"), ("volumes", "/")] {
        let uses = definition["service"][section].as_array().into_iter().flatten();
        for (index, usage) in uses.enumerate() {
            let source = usage["source"].as_str().unwrap_or_default();
            let pointer = match section {
                "volumes" => format!("/service/volumes/{index}"),
                _ => below(&format!("/{section}"), source),
            };
            let Some(opened) = definition.pointer(&pointer).and_then(|it| it[OPENED].as_str())
            else {
                continue;
            };
            let target = Path::new(folder).join(plain(usage["target"].as_str().unwrap_or(source)));
            let target = clean(&target.to_string_lossy());
            let mount = mounts.iter().find(|mount| clean(&mount.destination) == target);
            let other = mount.filter(|mount| clean(&mount.source) != clean(&plain(opened)));
            found.extend(other.map(|mount| (pointer, mount.source.as_str())));
        }
    }
    found
}

/// Replaces the path of each encrypted file by that of its plain text, which compose is to mount.
pub fn substitute(model: &mut Value) {
    for pointer in pointers(model) {
        if let Some(entry) = model.pointer_mut(&pointer)
            && let Some(path) = entry.as_object_mut().and_then(|keys| keys.remove(OPENED))
        {
            let key = path_key(entry);
            entry[key] = path;
        }
    }
}

/// Returns a model without the paths of plain texts, as `docker compose config` by hand prints it.
pub fn without(model: &Value) -> Value {
    let mut encrypted = model.clone();
    pointers(model).iter().for_each(|pointer| enter(&mut encrypted, pointer, None));
    encrypted
}

fn pointers(model: &Value) -> BTreeSet<String> {
    let model = Model::new(model);
    model.services().flat_map(|(name, _)| uses(model, name)).map(|it| it.pointer).collect()
}
