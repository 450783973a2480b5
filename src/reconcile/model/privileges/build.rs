//! What an image is built of. renew builds none, but a person is told to, and does as the commit says. Allows
//! nothing.

use std::path::Path;

use serde_json::Value;

use super::{Asks, members, text, texts};
use crate::config::value::choice::{Thing, Whole};
use crate::reconcile::model::Model;
use crate::sys::path::normal;

/// Keys that are about the image alone.
const HARMLESS: &[&str] = &[
    "args",
    "dockerfile_inline",
    "extra_hosts",
    "isolation",
    "labels",
    "no_cache",
    "no_cache_filter",
    "platforms",
    "provenance",
    "pull",
    "sbom",
    "shm_size",
    "tags",
    "target",
    "ulimits",
];

impl Asks {
    pub(super) fn build(&mut self, value: &Value, model: Model<'_>) {
        let context = if value.is_object() { text(&value["context"]) } else { text(value) };
        self.folder(&context);
        for (key, value) in members(value) {
            match key {
                key if HARMLESS.contains(&key) => {}
                "context" => {}
                "dockerfile" if context.starts_with('/') => {
                    let file = normal(&Path::new(&context).join(text(value)));
                    if !file.starts_with(&context) {
                        self.folder(&file.to_string_lossy());
                    }
                }
                // One of a remote context lies there.
                "dockerfile" => {}
                "additional_contexts" => match value.as_object() {
                    Some(all) => all.values().for_each(|one| self.folder(&text(one))),
                    None => texts(value).iter().for_each(|one| {
                        self.folder(one.split_once('=').map_or("", |(_, context)| context));
                    }),
                },
                "cache_from" | "cache_to" => {
                    let all = texts(value);
                    let parts = all.iter().flat_map(|one| one.split(','));
                    let values = parts.filter_map(|part| part.split_once('='));
                    values.for_each(|(_, value)| self.folder(value));
                }
                "entitlements" => texts(value).iter().for_each(|one| self.entitlement(one)),
                "network" => {
                    self.namespace("network_mode", value, Whole::HostNetwork, &["none", "default"])
                }
                "privileged" => self.all(Whole::Privileged),
                "secrets" => self.files("secrets", value, model),
                other => self.one(Thing::Key, &format!("build.{other}")),
            }
        }
    }

    /// A folder or file of the host; what is not absolute is an address, an image, or another stage.
    fn folder(&mut self, path: &str) {
        if path.starts_with('/') {
            self.one(Thing::Path, path);
        }
    }

    fn entitlement(&mut self, name: &str) {
        match name {
            "network.host" => self.all(Whole::HostNetwork),
            "security.insecure" => self.all(Whole::Privileged),
            other => self.one(Thing::Key, &format!("build.entitlements.{other}")),
        }
    }
}
