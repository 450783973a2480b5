//! Lists the access beyond its own container that a compose service requests, such as `privileged`,
//! a host path, a device or the host's network. Each request is an `Ask`.
//!
//! A service with `contained` in renew.json may only use what it owns or is allowed, and
//! `stack::containment` checks these requests against those limits. An unknown key counts as a
//! request for that key, so that a newer compose opens no hole. This module does not inspect the
//! host and allows nothing.

mod build;
mod resources;
mod tables;

use std::collections::BTreeSet;

use serde_json::Value;

use super::Model;
use super::variables::plain;
use renew_base::sys::container::Access;
use renew_core::config::value::choice::{Thing, Whole};
use renew_core::config::value::privilege::Ask;

use crate::model::views::ServiceView;
use tables::{
    DEFAULT_CAPABILITIES, HARMLESS, HOOK_KEYS, LOG_DRIVERS, NAMESPACED_SYSCTLS, SAFE_SECURITY_OPTS,
    SECTIONS,
};

/// The requests collected so far. A request is either for a `Whole` privilege that has no name,
/// such as the host's network, or for one named `Thing`, such as a path or a device. `Thing::Key`
/// stands for a compose key that is not known to be harmless.
#[derive(Default)]
struct Asks(BTreeSet<Ask>);

/// Lists all requests of an active compose service, including those for its own resources. Paths
/// are as written; networks, volumes and containers have their engine names.
pub fn asks(model: Model<'_>, name: &str) -> BTreeSet<Ask> {
    let mut asks = Asks::default();
    // An unknown top-level key counts as a request of every compose service.
    for (key, _) in members(model.0) {
        if !SECTIONS.contains(&key) {
            asks.add(Thing::Key, key);
        }
    }
    for (key, value) in members(model.service(name).unwrap_or_default().0) {
        asks.service_key(key, value, model);
    }
    asks.0
}

/// Lists the host paths among the [`asks`] of a compose service.
pub fn asked_paths(model: Model<'_>, name: &str) -> impl Iterator<Item = String> {
    asks(model, name).into_iter().filter_map(into_path)
}

/// Lists the [`asked_paths`] of all compose services.
pub fn all_asked_paths(model: Model<'_>) -> impl Iterator<Item = String> {
    model.services().flat_map(move |(name, _)| asked_paths(model, name))
}

/// Lists the host paths that a compose service mounts: binds, volumes backed by folders, and the
/// files of its secrets and configs.
pub fn mounted_paths(model: Model<'_>, service: ServiceView<'_>) -> Vec<(String, Access)> {
    let (mut read, mut written) = (Asks::default(), Asks::default());
    for mount in list(&service.0["volumes"]) {
        let asks = if mount["read_only"] == true { &mut read } else { &mut written };
        asks.mount(mount, model);
    }
    for key in ["secrets", "configs"] {
        read.service_key(key, &service.0[key], model);
    }
    let read = read.0.into_iter().filter_map(into_path).map(|path| (path, Access::Read));
    let written = written.0.into_iter().filter_map(into_path).map(|path| (path, Access::Write));
    read.chain(written).collect()
}

fn into_path(ask: Ask) -> Option<String> {
    if let Ask::One(Thing::Path, path) = ask { Some(path) } else { None }
}

impl Asks {
    fn add_whole(&mut self, whole: Whole) {
        self.0.insert(Ask::All(whole));
    }

    fn add(&mut self, thing: Thing, name: &str) {
        self.0.insert(Ask::One(thing, name.to_owned()));
    }

    fn service_key(&mut self, key: &str, value: &Value, model: Model<'_>) {
        match key {
            key if HARMLESS.contains(&key) => {}
            "privileged" => self.add_whole(Whole::Privileged),
            "use_api_socket" => self.add_whole(Whole::DockerSocket),
            "network_mode" => self.namespace(key, value, Whole::HostNetwork, &["none"]),
            "pid" => self.namespace(key, value, Whole::HostPid, &["private"]),
            "ipc" => self.namespace(key, value, Whole::HostIpc, &["none", "private", "shareable"]),
            "uts" => self.namespace(key, value, Whole::HostUts, &["private"]),
            "userns_mode" => self.namespace(key, value, Whole::HostUserns, &["private"]),
            "cgroup" => self.namespace(key, value, Whole::HostCgroup, &["private"]),
            "cap_add" => {
                for name in texts(value) {
                    let ask = Ask::capability(&name);
                    if !DEFAULT_CAPABILITIES.iter().any(|default| Ask::capability(default) == ask) {
                        self.0.insert(ask);
                    }
                }
            }
            "devices" => self.devices(value),
            "device_cgroup_rules" => self.add_each(Thing::DeviceRule, value),
            "gpus" => self.reserved(value),
            "deploy" => self.deploy(value),
            "security_opt" => self.security(value),
            "sysctls" => {
                for name in texts(&names(value)) {
                    if !NAMESPACED_SYSCTLS.iter().any(|prefix| name.starts_with(prefix)) {
                        self.add(Thing::Sysctl, &name);
                    }
                }
            }
            "runtime" if text(value) == "runc" => {}
            "runtime" => self.add_each(Thing::Runtime, value),
            "volumes" => list(value).for_each(|mount| self.mount(mount, model)),
            "volumes_from" => self.containers(value, "container:"),
            "external_links" => self.containers(value, ""),
            "networks" => self.networks(value, model),
            "configs" | "secrets" => self.files(key, value, model),
            "env_file" | "label_file" => {
                paths(value).iter().for_each(|path| self.add(Thing::Path, path))
            }
            "build" => self.build(value, model),
            "logging" => self.logs(value),
            "post_start" | "pre_stop" => self.hooks(key, value),
            other => self.add(Thing::Key, other),
        }
    }

    /// Adds a request for each string of a list, or for a single string.
    fn add_each(&mut self, thing: Thing, value: &Value) {
        texts(value).iter().for_each(|text| self.add(thing, text));
    }

    /// Checks a key that can join a namespace of the host or of another container. The mode `host`
    /// requests `of_host`. The modes in `own` need no permission, and neither does joining a
    /// compose service of the same stack.
    fn namespace(&mut self, key: &str, value: &Value, of_host: Whole, own: &[&str]) {
        let mode = text(value);
        match mode.split_once(':') {
            Some(("service", _)) => {}
            Some(("container", name)) => self.add(Thing::Container, name),
            _ if mode == "host" => self.add_whole(of_host),
            _ if own.contains(&mode.as_str()) => {}
            _ if key == "network_mode" => self.add(Thing::Network, &mode),
            _ => self.add(Thing::Key, key),
        }
    }

    fn devices(&mut self, value: &Value) {
        for device in list(value) {
            let source = if device.is_object() { text(&device["source"]) } else { text(device) };
            self.add(Thing::Device, source.split(':').next().unwrap_or_default());
        }
    }

    /// Checks the devices that an engine driver provides: `gpus: all`, or a list of requests.
    fn reserved(&mut self, value: &Value) {
        if !list(value).any(|entry| entry.is_object()) {
            return self.add_whole(Whole::Gpus);
        }
        for request in list(value) {
            match request["driver"].as_str() {
                Some("cdi") => self.add_each(Thing::Device, &request["device_ids"]),
                _ => self.add_whole(Whole::Gpus),
            }
        }
    }

    fn deploy(&mut self, value: &Value) {
        for (key, value) in members(value) {
            match key {
                "mode" | "replicas" | "endpoint_mode" | "labels" | "update_config"
                | "rollback_config" | "restart_policy" | "placement" => {}
                "resources" => {
                    for (key, value) in members(&value["reservations"]) {
                        match key {
                            "cpus" | "memory" | "pids" => {}
                            "devices" => self.reserved(value),
                            other => self.add(Thing::Key, &format!("deploy.resources.{other}")),
                        }
                    }
                }
                other => self.add(Thing::Key, &format!("deploy.{other}")),
            }
        }
    }

    fn security(&mut self, value: &Value) {
        for option in texts(value) {
            // Docker takes both `label=disable` and, from older days, `label:disable`.
            let option = match option.contains('=') {
                true => option,
                false => option.replacen(':', "=", 1),
            };
            if !SAFE_SECURITY_OPTS.contains(&option.as_str()) {
                self.add(Thing::SecurityOpt, &option);
            }
        }
    }

    /// Adds the containers named after `prefix`, as in `container:NAME:ro`, `NAME:alias`.
    fn containers(&mut self, value: &Value, prefix: &str) {
        for text in texts(value) {
            if let Some(name) = text.strip_prefix(prefix) {
                self.add(Thing::Container, name.split(':').next().unwrap_or_default());
            }
        }
    }

    /// Checks the configs or secrets of a service, which can come from host files.
    fn files(&mut self, section: &str, value: &Value, model: Model<'_>) {
        for entry in list(value) {
            let Some(name) = entry["source"].as_str().or(entry.as_str()) else { continue };
            for (key, value) in members(model.top(section, name)) {
                match key {
                    "name" | "content" | "environment" | "labels" => {}
                    "file" => self.add_each(Thing::Path, value),
                    other => self.add(Thing::Key, &format!("{section}.{other}")),
                }
            }
        }
    }

    fn logs(&mut self, value: &Value) {
        let driver = text(&value["driver"]);
        if !LOG_DRIVERS.contains(&driver.as_str()) {
            self.add(Thing::Driver, &driver);
        }
    }

    fn hooks(&mut self, hook: &str, value: &Value) {
        for (key, _) in list(value).flat_map(members) {
            match key {
                key if HOOK_KEYS.contains(&key) => {}
                "privileged" => self.add_whole(Whole::Privileged),
                other => self.add(Thing::Key, &format!("{hook}.{other}")),
            }
        }
    }
}

/// Iterates over the members of an object, without unset values and `x-` extensions.
fn members(value: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let all = value.as_object().into_iter().flatten();
    let all = all.map(|(key, value)| (key.as_str(), value));
    all.filter(|(key, value)| !key.starts_with("x-") && !is_unset(value))
}

/// Returns true if a value has the same effect as leaving its key out.
fn is_unset(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(flag) => !flag,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    }
}

/// Iterates over the items of a list, or over a single value.
fn list(value: &Value) -> impl Iterator<Item = &Value> {
    let alone = (!value.is_array() && !value.is_null()).then_some(value);
    value.as_array().into_iter().flatten().chain(alone)
}

/// Returns the unescaped string, or an empty one for any other value.
fn text(value: &Value) -> String {
    value.as_str().map(plain).unwrap_or_default()
}

/// Returns the unescaped strings of a list or of a single value.
fn texts(value: &Value) -> Vec<String> {
    list(value).filter_map(Value::as_str).map(plain).collect()
}

/// The names in `{name: value}` or `[name=value]`.
fn names(value: &Value) -> Value {
    match value.as_object() {
        Some(fields) => fields.keys().cloned().collect(),
        None => {
            let texts = list(value).filter_map(Value::as_str);
            texts.map(|entry| entry.split('=').next().unwrap_or_default()).collect()
        }
    }
}

/// Returns the unescaped paths of a string, an object with a `path`, or a list of either.
pub(crate) fn paths(value: &Value) -> Vec<String> {
    list(value)
        .flat_map(|entry| if entry.is_object() { paths(&entry["path"]) } else { texts(entry) })
        .collect()
}

#[cfg(test)]
mod tests;
