//! The requests in a `build:` section. They count also where the operator builds the image, since
//! that build follows the commit too. Allows nothing.

use std::path::Path;

use serde_json::Value;

use super::{Asks, members, text, texts};
use crate::config::value::choice::{Thing, Whole};
use crate::reconcile::model::Model;
use crate::sys::path::normal;

/// Keys that affect only the image.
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
                // The Dockerfile of a remote context is remote too.
                "dockerfile" => {}
                "additional_contexts" => match value.as_object() {
                    Some(all) => all.values().for_each(|entry| self.folder(&text(entry))),
                    None => texts(value).iter().for_each(|entry| {
                        self.folder(entry.split_once('=').map_or("", |(_, context)| context));
                    }),
                },
                "cache_from" | "cache_to" => {
                    for entry in texts(value) {
                        for (_, path) in entry.split(',').filter_map(|part| part.split_once('=')) {
                            self.folder(path);
                        }
                    }
                }
                "entitlements" => texts(value).iter().for_each(|entry| self.entitlement(entry)),
                "network" => {
                    self.namespace("network_mode", value, Whole::HostNetwork, &["none", "default"])
                }
                "privileged" => self.add_whole(Whole::Privileged),
                "secrets" => self.files("secrets", value, model),
                other => self.add(Thing::Key, &format!("build.{other}")),
            }
        }
    }

    /// Adds a host path. A value that is not absolute is a URL, an image or another stage.
    fn folder(&mut self, path: &str) {
        if path.starts_with('/') {
            self.add(Thing::Path, path);
        }
    }

    fn entitlement(&mut self, name: &str) {
        match name {
            "network.host" => self.add_whole(Whole::HostNetwork),
            "security.insecure" => self.add_whole(Whole::Privileged),
            other => self.add(Thing::Key, &format!("build.entitlements.{other}")),
        }
    }
}
