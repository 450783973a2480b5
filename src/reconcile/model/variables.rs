//! Configs and secrets out of variables. Compose prints the names of the variables and not what is in
//! them, and does not take all back that it prints: what is missing is asked for, is a part of what is
//! declared, and goes to compose in its environment, never in a file or an argument.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Map, Value, json};

use crate::docker::compose::{Compose, Scope};
use crate::problem::{Cause, Problem};
use crate::sys::fs::replace;
use crate::sys::temp::TempDir;

/// Under which key the value stands beside the variable. Compose ignores `x-` everywhere.
const VALUE: &str = "x-value";
/// Under which key compose answers.
const ANSWERS: &str = "x-renew-values";
/// What is made from variables.
const SECTIONS: &[&str] = &["configs", "secrets"];

/// Compose writes a dollar of a model as two.
#[must_use]
pub fn plain(text: &str) -> String {
    text.replace("$$", "$")
}

/// Asks compose for the values of the variables that configs and secrets are made from, and writes them
/// into the model. Gives what compose warned about: a variable that nothing sets. A model without any
/// costs nothing.
///
/// # Errors
/// When the question cannot be written below `temp`, or compose cannot answer it.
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
    let ask = || {
        let folder = TempDir::create_in(temp)?;
        let path = folder.path().join("values.json");
        replace(&path, question(&variables).to_string().as_bytes())?;
        std::io::Result::Ok((folder, path))
    };
    let (_folder, path) = ask().map_err(|cause| {
        let message = format!("cannot write below {}: {cause}", temp.display());
        Problem::setup(Cause::TempDir, message, "free space or make it writable")
    })?;
    let files = scope.files.iter().cloned().chain([path]).collect();
    let (text, warnings) = compose.config(&Scope { files, ..scope.clone() }, deadline)?;
    let answer: Value = serde_json::from_slice(&text).unwrap_or_default();
    enter(model, &answer[ANSWERS]);
    Ok(warnings)
}

/// The variables that configs and secrets are made from.
fn variables(model: &Value) -> BTreeSet<String> {
    let each =
        SECTIONS.iter().flat_map(|section| model[*section].as_object().into_iter().flatten());
    let named = each.filter_map(|(_, one)| one["environment"].as_str());
    named.filter(|name| is_name(name)).map(str::to_owned).collect()
}

/// Whether compose can be asked for a variable of this name: others would mean something else in `${}`.
fn is_name(name: &str) -> bool {
    !name.starts_with(|c: char| c.is_ascii_digit())
        && !name.is_empty()
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// A compose file whose answer has the values.
fn question(variables: &BTreeSet<String>) -> Value {
    let each = variables.iter().map(|name| (name.clone(), json!(format!("${{{name}}}"))));
    json!({ ANSWERS: each.collect::<Map<_, _>>() })
}

fn enter(model: &mut Value, answers: &Value) {
    for one in definitions(model) {
        let name = one.get("environment").and_then(Value::as_str).unwrap_or_default();
        if let Some(value) = answers.get(name).cloned() {
            // Later versions of compose print it there.
            one.remove("content");
            one.insert(VALUE.to_owned(), value);
        }
    }
}

fn definitions(model: &mut Value) -> impl Iterator<Item = &mut Map<String, Value>> {
    let sections = model.as_object_mut().into_iter().flat_map(|model| model.iter_mut());
    let sections = sections.filter(|(name, _)| SECTIONS.contains(&name.as_str()));
    let all = sections.filter_map(|(_, section)| section.as_object_mut());
    all.flat_map(|section| section.values_mut()).filter_map(Value::as_object_mut)
}

/// The values in a model, which are to be hidden.
pub fn hidden(model: &Value) -> impl Iterator<Item = String> {
    let each =
        SECTIONS.iter().flat_map(|section| model[*section].as_object().into_iter().flatten());
    each.filter_map(|(_, one)| one[VALUE].as_str().map(plain))
}

/// Adds to a recorded definition without values those of another one. Returns whether there was any to add.
pub fn complete(definition: &mut Value, other: &Value) -> bool {
    let mut found = false;
    for section in SECTIONS {
        for (name, one) in other[*section].as_object().into_iter().flatten() {
            let Some(value) = one.get(VALUE) else { continue };
            let old = definition.get_mut(*section).and_then(|all| all.get_mut(name));
            let Some(old) = old.and_then(Value::as_object_mut) else { continue };
            if old.get("environment") == one.get("environment") && !old.contains_key(VALUE) {
                let printed = old.remove("content");
                old.insert(VALUE.to_owned(), printed.unwrap_or_else(|| value.clone()));
                found = true;
            }
        }
    }
    found
}

/// A definition as it was without values: some versions of compose print those of configs by themselves.
#[must_use]
pub fn as_before(definition: &Value) -> [Value; 2] {
    let mut silent = definition.clone();
    definitions(&mut silent).for_each(|one| drop(one.remove(VALUE)));
    let mut printed = silent.clone();
    for (name, one) in definition["configs"].as_object().into_iter().flatten() {
        if let Some(value) = one.get(VALUE) {
            printed["configs"][name]["content"] = value.clone();
        }
    }
    [silent, printed]
}

/// A model as compose takes it, and the variables to give it: each value has one of its own, since what is
/// in force may have another one than what is declared. What depends on somebody who is not there, since
/// a profile is off, does not.
#[must_use]
pub fn for_compose(model: &Value) -> (Value, BTreeMap<String, String>) {
    let mut model = model.clone();
    let mut variables = BTreeMap::new();
    for one in definitions(&mut model) {
        if let Some(Value::String(value)) = one.remove(VALUE) {
            let name = format!("RENEW_VALUE_{}", variables.len());
            one.insert("environment".to_owned(), json!(name));
            variables.insert(name, plain(&value));
        }
    }
    let Some(services) = model["services"].as_object_mut() else { return (model, variables) };
    services.values_mut().for_each(make_readable);
    let there: BTreeSet<String> = services.keys().cloned().collect();
    for on in services.values_mut().filter_map(|one| one.get_mut("depends_on")) {
        if let Some(on) = on.as_object_mut() {
            on.retain(|name, _| there.contains(name));
        }
    }
    (model, variables)
}

/// Mends what compose prints of a service and does not read again (seen with 2.26): it leaves out a limit of zero,
/// writes "unlimited" as a text, and the keys of block devices with capitals.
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
