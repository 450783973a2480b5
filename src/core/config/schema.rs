//! The JSON Schema of renew.json, made from the field table, for editors and other tools. It is a
//! little wider than the parser, never narrower: what renew accepts, the schema accepts.

use serde_json::{Map, Value as Json, json};

use super::field_type::DefaultValue;
use super::stack_settings;
use super::unknown_keys::{self, Shape};

/// The whole schema as text, with a newline at its end.
pub fn text() -> String {
    let mut schema = object(unknown_keys::document());
    if let Json::Object(map) = &mut schema {
        map.insert("$schema".to_owned(), json!("https://json-schema.org/draft/2020-12/schema"));
        map.insert("title".to_owned(), json!("renew.json"));
        map.insert("required".to_owned(), json!(["services"]));
        // For editors that build on the JSON service of Visual Studio Code.
        map.insert("allowComments".to_owned(), json!(true));
        map.insert("allowTrailingCommas".to_owned(), json!(true));
    }
    // A tree of strings and numbers always serialises.
    let text = serde_json::to_string_pretty(&schema).unwrap_or_default();
    text + "\n"
}

/// The schema of a compose file as far as renew reads it: its `x-renew`.
pub fn of_stack_settings() -> String {
    let mut block = object(stack_settings::allowed());
    allow_null(&mut block["type"]);
    let schema = json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "x-renew in a compose file",
        "type": "object",
        "properties": {stack_settings::KEY: block},
    });
    serde_json::to_string_pretty(&schema).unwrap_or_default() + "\n"
}

fn value_schema(shape: &Shape) -> Json {
    let mut schema = match &shape.items {
        Some(items) => {
            let mut entry = object(items);
            if items.keys.contains_key("compose_files")
                && let Json::Object(map) = &mut entry
            {
                let kinds = [json!(["name", "compose_files"]), json!(["discover"])];
                map.insert("anyOf".to_owned(), json!(kinds.map(|keys| json!({"required": keys}))));
            }
            json!({"type": "array", "items": entry})
        }
        None if shape.field.is_none() => object(shape),
        None => json!({}),
    };
    if let (Some(field), Json::Object(map)) = (shape.field, &mut schema) {
        if let (Json::Object(kind), None) = (field.kind.schema(), &shape.items) {
            map.extend(kind);
        }
        map.insert("description".to_owned(), json!(field.doc));
        if let DefaultValue::Is(text) = field.default_value {
            map.insert("default".to_owned(), field.kind.default_json(text));
        }
        if field.path == "services" {
            map.insert("minItems".to_owned(), json!(1));
        }
    }
    if shape.field.is_none_or(|field| field.default_value != DefaultValue::Required) {
        allow_null(&mut schema["type"]);
    }
    schema
}

/// Adds `null` to a type, or to a list of types.
fn allow_null(types: &mut Json) {
    match types {
        Json::Array(list) => list.push(json!("null")),
        one => *one = Json::Array(vec![one.take(), json!("null")]),
    }
}

fn object(shape: &Shape) -> Json {
    let mut properties: Map<String, Json> =
        shape.keys.iter().map(|(key, below)| ((*key).to_owned(), value_schema(below))).collect();
    properties.insert("$schema".to_owned(), json!(true));
    let rest = match &shape.any_key {
        Some(any) => value_schema(any),
        None => json!(false),
    };
    json!({
        "type": "object",
        "properties": properties,
        "patternProperties": {"^x-": true},
        "additionalProperties": rest,
    })
}
