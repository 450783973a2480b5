//! The two sides that the rules of `likeness` compare: a compose service's definition, and a
//! container as the engine shows it.
//!
//! Compose and the engine spell the same setting with different JSON types, or omit it when it is
//! zero. So values are compared as "words", which are sets of strings.

use std::collections::BTreeSet;

use serde_json::Value;

pub type Words = BTreeSet<String>;

/// A definition beside a container.
pub struct Sides<'s> {
    /// The compose service with what it refers to, without doubled dollar signs.
    pub definition: &'s Value,
    /// The keys of the compose service itself, which are a part of `definition`.
    pub service: &'s Value,
    /// The container as `docker inspect` prints it.
    pub container: &'s Value,
    pub image_config: &'s Value,
    /// The description of the engine, and the version of its API.
    pub engine: &'s Value,
    pub api: (u32, u32),
}

impl Sides<'_> {
    pub fn config(&self, field: &str) -> &Value {
        &self.container["Config"][field]
    }

    pub fn host_config(&self, field: &str) -> &Value {
        &self.container["HostConfig"][field]
    }

    pub fn host(&self, field: &str) -> Words {
        words(self.host_config(field))
    }

    /// Returns true if the engine says that its kernel lacks an `ability`.
    pub fn kernel_lacks(&self, ability: &str) -> bool {
        self.engine[ability] == false
    }

    /// Returns true if the container joins a namespace of the host, or of another container.
    pub fn joins_namespace(&self, mode_field: &str) -> bool {
        let mode = text(self.host_config(mode_field));
        mode == "host" || mode.starts_with("container:")
    }
}

/// A value as words: one for each item of a list or a map, and none for the zero value of its type,
/// which means "not set". The text "0" is a word, as in `user`.
pub fn words(value: &Value) -> Words {
    match value {
        Value::Array(all) => all.iter().map(text).collect(),
        Value::Object(all) => all.iter().map(|(key, it)| format!("{key}={}", text(it))).collect(),
        Value::Null | Value::Bool(false) => Words::new(),
        _ if *value == 0 || *value == "" => Words::new(),
        _ => [text(value)].into(),
    }
}

/// A whole number, or 0 for none. Compose prints sizes as text.
pub fn number(value: &Value) -> i64 {
    text(value).parse().unwrap_or(0)
}

pub fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

pub fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub fn entries(map: &Value) -> impl Iterator<Item = (&String, &Value)> {
    map.as_object().into_iter().flatten()
}
