//! Compares the mounts of a container with those in its compose definition.
//!
//! These rules of `likeness` serve containers whose hash label is of no use, as when another
//! version of compose made them. Each returns true if the declared mounts agree with those that the
//! engine shows. Configs and secrets from files count as read-only bind mounts.

use std::collections::BTreeMap;

use serde_json::Value;

use super::sides::{Sides, Words, items, number, text, words};
use crate::model::storage::data::is_anonymous;
use crate::model::storage::given_files;
use crate::model::storage::given_files::Supply;
use crate::model::storage::mounts::clean;
use crate::model::views::MountView;

/// Older engines drop the subpath of a volume without a word.
const API_WITH_SUBPATH: (u32, u32) = (1, 45);

/// What is mounted at one target.
#[derive(PartialEq)]
struct Mount {
    kind: String,
    source: String,
    is_writable: bool,
}

impl Mount {
    fn new(kind: &str, source: &str, is_writable: bool) -> Mount {
        let is_writable = is_writable && !source.is_empty();
        Mount { kind: kind.to_owned(), source: clean(source), is_writable }
    }
}

/// Compares all mounts and their options. An anonymous volume counts only if it is declared, since
/// a container also gets such volumes from its image and from its predecessor.
pub(super) fn mounts(it: &Sides<'_>) -> bool {
    let expected = declared_mounts(it);
    let mut actual = shown_mounts(it);
    let inherits = items(&it.service["volumes_from"]).next().is_some();
    // The two differ if only one of them has `volumes_from`.
    if inherits == it.host("VolumesFrom").is_empty() {
        return false;
    }
    // The engine does not say which mounts are those of the other container.
    if inherits {
        actual.retain(|target, _| expected.contains_key(target));
    }
    expected == actual && items(&it.service["volumes"]).all(|volume| has_options(it, volume))
}

fn declared_mounts(it: &Sides<'_>) -> BTreeMap<String, Mount> {
    let mut mounts = BTreeMap::new();
    for volume in items(&it.service["volumes"]) {
        let kind = text(&volume["type"]);
        let source = text(&volume["source"]);
        let source = match kind.as_str() {
            // For a file that renew decrypts, the container mounts the plain text.
            "bind" => MountView(volume).given_path().unwrap_or(source),
            "volume" if source.is_empty() => continue,
            "volume" => text(&it.definition["volumes"][&source]["name"]),
            _ => String::new(),
        };
        let mount = Mount::new(&kind, &source, volume["read_only"] != true);
        mounts.insert(path(&volume["target"]), mount);
    }
    for (target, file) in given_files::of_definition(it.definition) {
        if let Supply::Mounted(source) = file.supply {
            mounts.insert(target, Mount::new("bind", &source, false));
        }
    }
    mounts
}

fn shown_mounts(it: &Sides<'_>) -> BTreeMap<String, Mount> {
    let mut mounts = BTreeMap::new();
    for one in items(&it.container["Mounts"]) {
        let kind = text(&one["Type"]);
        let target = text(&one["Destination"]);
        let source = match kind.as_str() {
            "bind" => text(&one["Source"]),
            "volume" if is_anonymous(&text(&one["Name"])) => continue,
            "volume" => text(&one["Name"]),
            // This mount comes from the key `tmpfs`, which has a rule of its own.
            "tmpfs" if it.host_config("Tmpfs").get(&target).is_some() => continue,
            _ => String::new(),
        };
        mounts.insert(clean(&target), Mount::new(&kind, &source, one["RW"] == true));
    }
    mounts
}

/// Returns true if the container mounts a declared `volume` with the declared options. Most options
/// are visible only in compose's request, which the engine keeps in the `HostConfig`.
fn has_options(it: &Sides<'_>, volume: &Value) -> bool {
    let target = path(&volume["target"]);
    let shown = items(&it.container["Mounts"]).find(|one| path(&one["Destination"]) == target);
    let Some(shown) = shown else { return false };
    let request = items(it.host_config("Mounts")).find(|one| path(&one["Target"]) == target);
    let request = request.unwrap_or(&Value::Null);
    match text(&volume["type"]).as_str() {
        "volume" if it.api >= API_WITH_SUBPATH => {
            path(&volume["volume"]["subpath"]) == path(&request["VolumeOptions"]["Subpath"])
        }
        "image" => path(&volume["image"]["subpath"]) == path(&request["ImageOptions"]["Subpath"]),
        "tmpfs" => {
            number(&volume["tmpfs"]["size"]) == number(&request["TmpfsOptions"]["SizeBytes"])
                && number(&volume["tmpfs"]["mode"]) == number(&request["TmpfsOptions"]["Mode"])
        }
        // The engine's default depends on the source.
        "bind" => words(&volume["bind"]["propagation"]).is_subset(&words(&shown["Propagation"])),
        _ => true,
    }
}

pub(super) fn tmpfs(it: &Sides<'_>) -> bool {
    let mut expected = Words::new();
    for entry in words(&it.service["tmpfs"]) {
        let (target, options) = entry.split_once(':').unwrap_or((&entry, ""));
        expected.insert(format!("{target}={options}"));
    }
    expected == it.host("Tmpfs")
}

fn path(value: &Value) -> String {
    clean(&text(value))
}
