//! The two sides of a comparison, and their values as words.

use std::collections::BTreeSet;

use serde_json::Value;

pub type Words = BTreeSet<String>;

/// A definition beside a container.
pub struct Sides<'s> {
    /// The compose service with what it refers to, without doubled dollar signs.
    pub definition: &'s Value,
    pub service: &'s Value,
    pub container: &'s Value,
    /// The `Config` of the container's image.
    pub image: &'s Value,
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

    /// A limit under its own `key`, unless `deploy.resources` has it at a `pointer`.
    pub fn limit(&self, key: &str, pointer: &str) -> Words {
        words(self.service["deploy"]["resources"].pointer(pointer).unwrap_or(&self.service[key]))
    }
}

/// A value as words: one for each item of a list or a map, and none for a value that means "not set".
pub fn words(value: &Value) -> Words {
    match value {
        Value::Array(all) => all.iter().map(text).collect(),
        Value::Object(all) => all.iter().map(|(key, it)| format!("{key}={}", text(it))).collect(),
        _ => [text(value)]
            .into_iter()
            .filter(|it| !["", "0", "-1", "false"].contains(&&**it))
            .collect(),
    }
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
