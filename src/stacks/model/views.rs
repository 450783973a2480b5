//! Typed views of the parts of a model. In JSON a misspelt key reads as "there is none", so the
//! keys are spelt here, and other crates call methods.
//!
//! A view borrows the JSON that compose printed, which stays as it is for hashes and storage. A
//! value that is absent, null or of another type reads as absent, unless a method says otherwise.
//! Texts are as compose prints them, with `$$` for `$`, unless a method returns a `String`.

mod entries;
mod parts;
mod service;

use std::collections::BTreeSet;

use serde_json::Value;

use super::dollars::plain;

pub use entries::{AddressBlock, FileView, NetworkView, VolumeView};
pub use parts::{DeviceRequest, EndpointView, HostPathCreation, MountKind, MountView, PortView};
pub use service::{STOP_GRACE, ServiceView};

/// The key with the path of the plain text of an encrypted file, in a bind and in a top-level secret
/// or config.
pub(crate) const OPENED: &str = renew_core::state::ServiceRecord::OPENED;

/// The names that a service's section refers to: a map by name, or a list of `{source}`.
pub(crate) fn referred(section: &Value) -> BTreeSet<String> {
    match section {
        Value::Object(by_name) => by_name.keys().cloned().collect(),
        list => items(list).filter_map(|item| item["source"].as_str()).map(str::to_owned).collect(),
    }
}

/// The key with the host path, in a bind or in a top-level secret or config.
pub(crate) fn path_key(entry: &Value) -> &'static str {
    if entry["type"] == "bind" { "source" } else { "file" }
}

fn given_path(entry: &Value) -> Option<String> {
    entry.get(OPENED).unwrap_or(&entry[path_key(entry)]).as_str().map(plain)
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn texts(list: &Value) -> impl Iterator<Item = &str> {
    items(list).filter_map(Value::as_str)
}

fn members(map: &Value) -> impl DoubleEndedIterator<Item = (&String, &Value)> {
    map.as_object().into_iter().flatten()
}

#[cfg(test)]
mod tests;
