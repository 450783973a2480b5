//! What a compose service asks for beyond a container of its own, read from compose's model: keys that reach
//! out of the container, each with what it names. A key that is in no table here is asked for by its name, so that a
//! newer compose opens no hole. It looks at nothing of the host, and allows nothing.

mod build;
mod networks;
mod tables;
mod volumes;

use std::collections::BTreeSet;

use serde_json::Value;

use super::Model;
use super::variables::plain;
use crate::config::value::choice::{Thing, Whole};
use crate::config::value::privilege::Ask;

pub use volumes::{Access, mounted_paths};

use tables::{HARMLESS, LOG_DRIVERS, OF_A_NAMESPACE, OF_HOOKS, SAFE, SECTIONS, USUAL};

/// What was found so far.
#[derive(Default)]
struct Asks(BTreeSet<Ask>);

/// Everything that an active compose service asks for. Paths are as they are written, also those in its own tree;
/// networks, volumes and containers go by the engine's names, also those of its own.
#[must_use]
pub fn asks(model: Model<'_>, name: &str) -> BTreeSet<Ask> {
    let mut asks = Asks::default();
    for (key, _) in members(model.whole()) {
        if !SECTIONS.contains(&key) {
            asks.one(Thing::Key, key);
        }
    }
    for (key, value) in model.service(name).into_iter().flat_map(members) {
        asks.of_key(key, value, model);
    }
    asks.0
}

impl Asks {
    fn all(&mut self, whole: Whole) {
        self.0.insert(Ask::All(whole));
    }

    fn one(&mut self, thing: Thing, name: &str) {
        self.0.insert(Ask::One(thing, name.to_owned()));
    }

    fn of_key(&mut self, key: &str, value: &Value, model: Model<'_>) {
        match key {
            key if HARMLESS.contains(&key) => {}
            "privileged" => self.all(Whole::Privileged),
            "use_api_socket" => self.all(Whole::DockerSocket),
            "network_mode" => self.namespace(key, value, Whole::HostNetwork, &["none"]),
            "pid" => self.namespace(key, value, Whole::HostPid, &["private"]),
            "ipc" => self.namespace(key, value, Whole::HostIpc, &["none", "private", "shareable"]),
            "uts" => self.namespace(key, value, Whole::HostUts, &["private"]),
            "userns_mode" => self.namespace(key, value, Whole::HostUserns, &["private"]),
            "cgroup" => self.namespace(key, value, Whole::HostCgroup, &["private"]),
            "cap_add" => {
                let all = texts(value).into_iter().map(|one| Ask::capability(&one));
                let is_usual = |ask: &Ask| USUAL.iter().any(|name| Ask::capability(name) == *ask);
                self.0.extend(all.filter(|ask| !is_usual(ask)));
            }
            "devices" => self.devices(value),
            "device_cgroup_rules" => self.each(Thing::DeviceRule, value),
            "gpus" => self.reserved(value),
            "deploy" => self.deploy(value),
            "security_opt" => self.security(value),
            "sysctls" => {
                let own = |name: &String| OF_A_NAMESPACE.iter().any(|own| name.starts_with(own));
                let all = texts(&names(value)).into_iter().filter(|name| !own(name));
                all.for_each(|name| self.one(Thing::Sysctl, &name));
            }
            "runtime" if text(value) == "runc" => {}
            "runtime" => self.each(Thing::Runtime, value),
            "volumes" => self.mounts(value, model),
            "volumes_from" => self.containers(value, "container:"),
            "external_links" => self.containers(value, ""),
            "networks" => self.networks(value, model),
            "configs" | "secrets" => self.files(key, value, model),
            "env_file" | "label_file" => self.each(Thing::Path, &paths(value)),
            "build" => self.build(value, model),
            "logging" => self.logs(value),
            "post_start" | "pre_stop" => self.hooks(key, value),
            other => self.one(Thing::Key, other),
        }
    }

    /// Every text in a list, or the only one.
    fn each(&mut self, thing: Thing, value: &Value) {
        texts(value).iter().for_each(|text| self.one(thing, text));
    }

    /// What a key says whose namespace may be that of the host or of another container. Those of services of
    /// the stack are its own.
    fn namespace(&mut self, key: &str, value: &Value, of_host: Whole, own: &[&str]) {
        let mode = text(value);
        match mode.split_once(':') {
            Some(("service", _)) => {}
            Some(("container", name)) => self.one(Thing::Container, name),
            _ if mode == "host" => self.all(of_host),
            _ if own.contains(&mode.as_str()) => {}
            _ if key == "network_mode" => self.one(Thing::Network, &mode),
            _ => self.one(Thing::Key, key),
        }
    }

    fn devices(&mut self, value: &Value) {
        for device in list(value) {
            let source = if device.is_object() { text(&device["source"]) } else { text(device) };
            self.one(Thing::Device, source.split(':').next().unwrap_or_default());
        }
    }

    /// Devices that a driver of the engine hands out: `gpus: all`, or a list of requests.
    fn reserved(&mut self, value: &Value) {
        if !list(value).any(|one| one.is_object()) {
            return self.all(Whole::Gpus);
        }
        for request in list(value) {
            match request["driver"].as_str() {
                Some("cdi") => self.each(Thing::Device, &request["device_ids"]),
                _ => self.all(Whole::Gpus),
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
                            other => self.one(Thing::Key, &format!("deploy.resources.{other}")),
                        }
                    }
                }
                other => self.one(Thing::Key, &format!("deploy.{other}")),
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
            if !SAFE.contains(&option.as_str()) {
                self.one(Thing::SecurityOpt, &option);
            }
        }
    }

    /// Containers by their names, as in `container:NAME:ro` behind `lead`, or `NAME:alias`.
    fn containers(&mut self, value: &Value, lead: &str) {
        for text in texts(value) {
            if let Some(name) = text.strip_prefix(lead) {
                self.one(Thing::Container, name.split(':').next().unwrap_or_default());
            }
        }
    }

    /// Configs and secrets out of files.
    fn files(&mut self, section: &str, value: &Value, model: Model<'_>) {
        for one in list(value) {
            let Some(name) = one["source"].as_str().or(one.as_str()) else { continue };
            for (key, value) in members(model.top(section, name)) {
                match key {
                    "name" | "content" | "environment" | "labels" => {}
                    "file" => self.each(Thing::Path, value),
                    other => self.one(Thing::Key, &format!("{section}.{other}")),
                }
            }
        }
    }

    fn logs(&mut self, value: &Value) {
        let driver = text(&value["driver"]);
        if !LOG_DRIVERS.contains(&driver.as_str()) {
            self.one(Thing::Driver, &driver);
        }
    }

    fn hooks(&mut self, of: &str, value: &Value) {
        for (key, _) in list(value).flat_map(members) {
            match key {
                key if OF_HOOKS.contains(&key) => {}
                "privileged" => self.all(Whole::Privileged),
                other => self.one(Thing::Key, &format!("{of}.{other}")),
            }
        }
    }
}

/// The members of an object that say something and are not somebody's own.
fn members(value: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let all = value.as_object().into_iter().flatten();
    let all = all.map(|(key, value)| (key.as_str(), value));
    all.filter(|(key, value)| !key.starts_with("x-") && !says_nothing(value))
}

/// Whether a value is the same as none.
fn says_nothing(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(flag) => !flag,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    }
}

/// The items of a list, or the value itself where it is the only one.
fn list(value: &Value) -> impl Iterator<Item = &Value> {
    let alone = (!value.is_array() && !value.is_null()).then_some(value);
    value.as_array().into_iter().flatten().chain(alone)
}

/// A text as it is meant; empty where there is none.
fn text(value: &Value) -> String {
    value.as_str().map(plain).unwrap_or_default()
}

/// The texts in a list, or the only one.
fn texts(value: &Value) -> Vec<String> {
    list(value).filter_map(Value::as_str).map(plain).collect()
}

/// The names in `{name: value}` or `[name=value]`.
fn names(value: &Value) -> Value {
    match value.as_object() {
        Some(fields) => fields.keys().cloned().collect(),
        None => {
            let texts = list(value).filter_map(Value::as_str);
            texts.map(|one| one.split('=').next().unwrap_or_default()).collect()
        }
    }
}

/// Files that a key names: one, a list of them, or of objects with a `path`.
#[must_use]
pub fn paths(value: &Value) -> Value {
    let of = |one: &Value| match one {
        Value::Object(fields) => fields.get("path").map(paths).unwrap_or_default(),
        other => other.clone(),
    };
    let nested: Vec<Value> = list(value).map(of).collect();
    nested.iter().flat_map(list).cloned().collect()
}

#[cfg(test)]
mod tests;
