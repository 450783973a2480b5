//! Lists the access to the host that a `build:` section requests, such as a context folder, SSH
//! keys or the host's network, for the limits of a `contained` service.
//!
//! The requests count even where the operator builds the image by hand, since that build follows
//! the commit too. This module only lists them, and allows nothing.

use std::path::Path;

use serde_json::Value;

use super::{Asks, members, text, texts};
use crate::model::Model;
use renew_base::sys::disk::path::normal;
use renew_core::config::value::choice::{Thing, Whole};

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
                // A Dockerfile inside a local context is covered by the request for that folder.
                "dockerfile" if context.starts_with('/') => {
                    let file = normal(&Path::new(&context).join(text(value)));
                    if !file.starts_with(&context) {
                        self.folder(&file.to_string_lossy());
                    }
                }
                // The Dockerfile of a remote context is remote too, unless its path is absolute.
                "dockerfile" => self.folder(&text(value)),
                "additional_contexts" => match value.as_object() {
                    Some(all) => all.values().for_each(|entry| self.folder(&text(entry))),
                    None => texts(value).iter().for_each(|entry| {
                        self.folder(entry.split_once('=').map_or("", |(_, context)| context));
                    }),
                },
                "cache_from" | "cache_to" => {
                    texts(value).iter().for_each(|entry| self.cache(key, entry))
                }
                // An entry such as `id=/path/key` also names files of the host.
                "ssh" => {
                    self.add(Thing::Key, "build.ssh");
                    for entry in texts(value) {
                        entry.split(['=', ',']).for_each(|path| self.folder(path));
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

    /// Adds a host path, also one behind a scheme. Any other value is a URL, an image or another
    /// stage.
    fn folder(&mut self, value: &str) {
        let (scheme, rest) =
            value.split_once("://").filter(|_| !value.starts_with('/')).unwrap_or(("", value));
        let path = match scheme.to_ascii_lowercase().as_str() {
            "" if rest.starts_with('/') => rest,
            // A digest and a tag may follow the folder.
            "oci-layout" => ['@', ':'].iter().fold(rest, |path, mark| {
                path.rsplit_once(*mark)
                    .filter(|(_, end)| !end.contains('/'))
                    .map_or(path, |it| it.0)
            }),
            "file" | "cwd" => rest,
            "" | "docker-image" | "http" | "https" | "git" | "ssh" => return,
            _ => "",
        };
        // An unknown scheme or a relative path cannot be judged, so it counts as an unknown key.
        match path.starts_with('/') {
            true => self.add(Thing::Path, path),
            false => self.add(Thing::Key, &format!("build.context.{scheme}")),
        }
    }

    /// Adds the host folders of a build cache. If a path is relative or the entry has quotes, the
    /// folder cannot be determined, so the key itself counts as a request.
    fn cache(&mut self, key: &str, entry: &str) {
        for (option, path) in entry.split(',').filter_map(|part| part.split_once('=')) {
            let is_folder = ["src", "dest"].contains(&option.trim().to_ascii_lowercase().as_str());
            match entry.contains('"') || is_folder && !path.starts_with('/') {
                true => self.add(Thing::Key, &format!("build.{key}")),
                false => self.folder(path),
            }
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

#[cfg(test)]
mod tests {
    use super::*;

    use serde_json::json;

    use crate::model::privileges::asks;

    #[test]
    fn every_path_of_a_build_is_asked_for() {
        for (build, wanted) in [
            (json!({ "additional_contexts": { "x": "oci-layout:///outside" } }), "path:/outside"),
            (
                json!({ "additional_contexts": ["x=oci-layout:///outside:v1@sha256:ab"] }),
                "path:/outside",
            ),
            (
                json!({ "additional_contexts": { "x": "oci-layout://../up" } }),
                "key:build.context.oci-layout",
            ),
            (json!({ "context": "cwd:///outside" }), "path:/outside"),
            (
                json!({ "context": "https://a.example/b.git", "dockerfile": "/outside" }),
                "path:/outside",
            ),
            (json!({ "cache_to": ["type=local,dest=../up"] }), "key:build.cache_to"),
            (json!({ "ssh": ["deploy=/outside"] }), "path:/outside"),
        ] {
            let model = json!({ "services": { "web": { "build": build } } });
            let asked: Vec<String> =
                asks(Model::new(&model), "web").iter().map(ToString::to_string).collect();
            assert!(asked.iter().any(|it| it == wanted), "{build}: {asked:?}");
        }
    }
}
