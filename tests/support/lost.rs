//! Compares stored JSON with what has become of it.

use serde_json::Value;

/// Lists each key and value of `before` that `after` lacks. Keys may be added.
pub fn lost(before: &Value, after: &Value, place: &str) -> Vec<String> {
    let mut all = Vec::new();
    match (before, after) {
        (Value::Object(before), Value::Object(after)) => {
            for (key, value) in before {
                match after.get(key) {
                    Some(kept) => all.extend(lost(value, kept, &format!("{place}/{key}"))),
                    None => all.push(format!("{place}/{key}: {value} is gone")),
                }
            }
        }
        (Value::Array(before), Value::Array(after)) if before.len() == after.len() => {
            for (index, value) in before.iter().enumerate() {
                all.extend(lost(value, &after[index], &format!("{place}/{index}")));
            }
        }
        _ if before == after => {}
        _ => all.push(format!("{place}: {before} has become {after}")),
    }
    all
}
