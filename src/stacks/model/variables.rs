//! Handles the configs and secrets whose content comes from a variable
//! (`environment: DB_PASSWORD`).
//!
//! Compose prints only the names of these variables, so renew could neither notice a new value nor
//! restore the old one in a rollback. [`learn`] writes a temporary file and runs compose to get the
//! values, which become part of the compose service's definition. When `for_compose` prepares a
//! model for compose to read, the values return in its environment, never in a file or an argument.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Map, Value, json};

use renew_base::problem::Problem;
use renew_clients::docker::compose::{Compose, Scope, TempFile};

pub use super::dollars::plain;

/// Key of a variable's value in the model. Compose ignores `x-` keys everywhere.
pub(crate) const VALUE: &str = renew_core::state::ServiceRecord::VALUE;
/// Top-level key under which compose prints the requested values.
const ANSWERS: &str = "x-renew-values";
/// Sections whose entries can come from variables.
pub(crate) const SECTIONS: &[&str] = &["configs", "secrets"];

/// Asks compose for the variables behind configs and secrets, and writes the values into the model.
/// Returns compose's warnings about unset variables. Starts no process if there are no variables.
///
/// # Errors
/// Fails if the query cannot be written below `temp`, or compose fails.
pub fn learn(
    compose: &Compose<'_>,
    scope: &Scope,
    model: &mut Value,
    temp: &std::path::Path,
    deadline: Duration,
) -> Result<String, Problem> {
    let variables = variables(model);
    if variables.is_empty() {
        return Ok(String::new());
    }
    let query = TempFile::write(temp, "values.json", question(&variables).to_string().as_bytes())?;
    let files = scope.files.iter().chain([&query.path]).cloned().collect();
    let (text, warnings) = compose.config(&Scope { files, ..scope.clone() }, deadline)?;
    let answer: Value = serde_json::from_slice(&text).unwrap_or_default();
    enter(model, &answer[ANSWERS]);
    Ok(warnings)
}

/// The variables that configs and secrets are made from.
fn variables(model: &Value) -> BTreeSet<String> {
    let named = definitions(model).filter_map(|entry| entry["environment"].as_str());
    named.filter(|name| is_name(name)).map(str::to_owned).collect()
}

/// Returns true for a valid variable name. Other text would have a special meaning in `${}`.
fn is_name(name: &str) -> bool {
    !name.starts_with(|c: char| c.is_ascii_digit())
        && !name.is_empty()
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// Builds a compose file that makes compose print the values of the variables.
fn question(variables: &BTreeSet<String>) -> Value {
    let each = variables.iter().map(|name| (name.clone(), json!(format!("${{{name}}}"))));
    json!({ ANSWERS: each.collect::<Map<_, _>>() })
}

fn enter(model: &mut Value, answers: &Value) {
    for entry in definitions_mut(model) {
        let name = entry.get("environment").and_then(Value::as_str).unwrap_or_default();
        if let Some(value) = answers.get(name).cloned() {
            // Later versions of compose print the value as `content`.
            entry.remove("content");
            entry.insert(VALUE.to_owned(), value);
        }
    }
}

/// Iterates over the top-level configs and secrets.
fn definitions(model: &Value) -> impl Iterator<Item = &Value> {
    SECTIONS.iter().filter_map(|section| model[*section].as_object()).flat_map(Map::values)
}

pub(crate) fn definitions_mut(model: &mut Value) -> Vec<&mut Map<String, Value>> {
    let mut all = Vec::new();
    for (name, section) in model.as_object_mut().into_iter().flatten() {
        if SECTIONS.contains(&name.as_str())
            && let Some(section) = section.as_object_mut()
        {
            all.extend(section.values_mut().filter_map(Value::as_object_mut));
        }
    }
    all
}

/// Returns the values of the variables in a model, for redaction.
pub fn hidden(model: &Value) -> impl Iterator<Item = String> {
    definitions(model).filter_map(|entry| entry[VALUE].as_str().map(plain))
}

/// The text of a top-level config or secret, from its variable or its `content`.
pub fn content(entry: &Value) -> Option<String> {
    entry.get(VALUE).unwrap_or(&entry["content"]).as_str().map(plain)
}

/// Returns a model that compose can read, and the variables to pass with it.
///
/// Each value gets its own variable, because the current release and the target may have different
/// values for one name. Dependencies on services of inactive profiles are removed.
pub fn for_compose(model: &Value) -> (Value, BTreeMap<String, String>) {
    let mut model = model.clone();
    // Compose is to mount the plain text of each file that renew has decrypted.
    super::storage::decrypted::substitute(&mut model);
    let mut variables = BTreeMap::new();
    for entry in definitions_mut(&mut model) {
        if let Some(Value::String(value)) = entry.remove(VALUE) {
            let name = format!("RENEW_VALUE_{}", variables.len());
            entry.insert("environment".to_owned(), json!(name));
            variables.insert(name, plain(&value));
        }
    }
    let Some(services) = model["services"].as_object_mut() else { return (model, variables) };
    services.values_mut().for_each(make_readable);
    let active: BTreeSet<String> = services.keys().cloned().collect();
    for on in services.values_mut().filter_map(|entry| entry.get_mut("depends_on")) {
        if let Some(on) = on.as_object_mut() {
            on.retain(|name, _| active.contains(name));
        }
    }
    (model, variables)
}

/// As [`for_compose`], but as the text of a file from which compose creates containers.
pub fn as_compose_file(model: &Value) -> (String, BTreeMap<String, String>) {
    let (mut model, variables) = for_compose(model);
    // The model has the labels already. Compose 5 prints the files too, and would read them again.
    for (_, service) in model["services"].as_object_mut().into_iter().flatten() {
        service.as_object_mut().map(|keys| keys.remove("label_file"));
    }
    (model.to_string(), variables)
}

/// Fixes output that compose cannot read back (seen with 2.26): it omits a limit of zero, prints
/// "unlimited" as a string, and capitalises the keys of block devices.
fn make_readable(service: &mut Value) {
    for place in ["/ulimits", "/build/ulimits"] {
        for limit in members_mut(service, place).filter_map(Value::as_object_mut) {
            limit.entry("soft").or_insert(json!(0));
            limit.entry("hard").or_insert(json!(0));
        }
    }
    for place in ["/memswap_limit", "/mem_swappiness", "/mem_limit", "/mem_reservation"] {
        if let Some(size) = service.pointer_mut(place).filter(|size| **size == "-1") {
            *size = json!(-1);
        }
    }
    let devices = members_mut(service, "/blkio_config").filter_map(Value::as_array_mut).flatten();
    for device in devices.filter_map(Value::as_object_mut) {
        let keys = std::mem::take(device).into_iter();
        *device = keys.map(|(key, value)| (key.to_lowercase(), value)).collect();
    }
}

/// The values of the object at a JSON pointer, if there is one.
fn members_mut<'v>(value: &'v mut Value, place: &str) -> impl Iterator<Item = &'v mut Value> {
    let object = value.pointer_mut(place).and_then(Value::as_object_mut);
    object.into_iter().flat_map(|object| object.values_mut())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{enter, for_compose, hidden, question, variables};

    #[test]
    fn values_are_asked_for_and_given_back() {
        let mut model = json!({
            "services": { "web": { "depends_on": {
                "db": { "required": true }, "off": { "required": false },
            } }, "db": {} },
            "secrets": { "a": { "environment": "A" }, "f": { "file": "/f" } },
            "configs": { "b": { "environment": "B", "content": "printed" },
                         "odd": { "environment": "A-x" }, "t": { "content": "text" } },
        });
        let asked = variables(&model);
        assert_eq!(asked.iter().collect::<Vec<_>>(), ["A", "B"]);
        assert_eq!(question(&asked), json!({ "x-renew-values": { "A": "${A}", "B": "${B}" } }));
        enter(&mut model, &json!({ "A": "s$$1", "B": "" }));
        assert_eq!(hidden(&model).collect::<Vec<_>>(), ["", "s$1"]);
        let (given, environment) = for_compose(&model);
        assert_eq!(
            given,
            json!({
                "services": { "web": { "depends_on": { "db": { "required": true } } }, "db": {} },
                "secrets": { "a": { "environment": "RENEW_VALUE_1" }, "f": { "file": "/f" } },
                "configs": { "b": { "environment": "RENEW_VALUE_0" },
                             "odd": { "environment": "A-x" }, "t": { "content": "text" } },
            })
        );
        let environment: Vec<String> = environment.values().cloned().collect();
        assert_eq!(environment, ["", "s$1"]);
    }
}
