//! Collects the values that a container gets from its compose definition, and finds those that sops
//! has encrypted. The checks for unset variables and for values that were not decrypted both search
//! these values, and name a place in them by a JSON pointer such as
//! `/service/environment/PASSWORD`.

use serde_json::Value;

use super::Model;
use super::dollars::plain;
use renew_base::problem::foreign::decrypt::{ciphertexts, is_document};

/// The pointer to the environment in a definition, up to the name of a variable.
pub const ENVIRONMENT: &str = "/service/environment/";

/// The definition of a compose service together with its image. Null if the model lacks it.
pub fn of_service(model: Model<'_>, name: &str) -> Value {
    let Some(service) = model.service(name) else { return Value::Null };
    with_image(model.definition(service), &model.image(name, service))
}

/// Adds the image to a definition.
pub fn with_image(mut definition: Value, image: &str) -> Value {
    definition.as_object_mut().map(|whole| whole.insert("image".to_owned(), image.into()));
    definition
}

/// The JSON pointer to the member `key` of the value at `pointer` (RFC 6901).
pub fn below(pointer: &str, key: &str) -> String {
    format!("{pointer}/{}", key.replace('~', "~0").replace('/', "~1"))
}

/// Returns true if two definitions have the same value at a `pointer`, or both have none.
pub fn are_same_at(one: &Value, other: &Value, pointer: &str) -> bool {
    one.pointer(pointer) == other.pointer(pointer)
}

/// A text of a definition that a container shows too, without escapes.
pub enum ShownValue {
    Variable {
        name: String,
        value: String,
    },
    Label {
        name: String,
        value: String,
    },
    /// The absolute path at either end of a mount.
    MountPath(String),
}

/// The text of a definition at a `pointer`, if the engine shows it for a container.
pub fn shown_at(definition: &Value, pointer: &str) -> Option<ShownValue> {
    let value = plain(definition.pointer(pointer)?.as_str()?);
    let (section, key) = pointer.strip_prefix("/service/")?.split_once('/')?;
    // Undo the escapes of the JSON pointer.
    let name = key.replace("~1", "/").replace("~0", "~");
    match section {
        "environment" => Some(ShownValue::Variable { name, value }),
        "labels" => Some(ShownValue::Label { name, value }),
        "volumes" if value.starts_with('/') => Some(ShownValue::MountPath(value)),
        _ => None,
    }
}

/// Lists the strings of a definition that hold ciphertext of sops, with their pointers. A whole
/// sops document outside the environment, as in a config or a label, is skipped: decrypting it is
/// left to the program that reads it.
pub fn encrypted(definition: &Value) -> Vec<(String, &str)> {
    let (mut found, mut open) = (Vec::new(), vec![(String::new(), definition)]);
    while let Some((pointer, value)) = open.pop() {
        match value {
            Value::Object(all) => open.extend(all.iter().map(|(k, v)| (below(&pointer, k), v))),
            Value::Array(all) => open.extend(all.iter().map(|item| (pointer.clone(), item))),
            Value::String(text)
                if ciphertexts(text).next().is_some()
                    && (pointer.starts_with(ENVIRONMENT) || !is_document(text)) =>
            {
                found.push((pointer, text.as_str()));
            }
            _ => {}
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::encrypted;

    #[test]
    fn ciphertext_is_found_in_any_value_but_a_whole_file() {
        let value = "ENC[AES256_GCM,data:eA==,type:str]";
        let file = format!("key: {value}\nsops:\n  lastmodified: then\n");
        let definition = json!({
            "service": {
                "environment": { "URL": format!("db://u:{value}@db"), "PLAIN": "ENC", "NONE": null },
                "command": ["run", value],
            },
            "configs": { "a": { "content": file }, "b/c": { "content": format!("key={value}") } },
        });
        let mut found: Vec<String> = encrypted(&definition).into_iter().map(|it| it.0).collect();
        found.sort();
        assert_eq!(
            found,
            ["/configs/b~1c/content", "/service/command", "/service/environment/URL"]
        );
    }
}
