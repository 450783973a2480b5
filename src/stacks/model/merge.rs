//! Merges three versions of a definition, so that a person's edit of one can be applied to another.

use serde_json::Value;

/// The lists of a compose service whose order means nothing.
const SETS: [&str; 12] = [
    "cap_add",
    "cap_drop",
    "configs",
    "devices",
    "expose",
    "extra_hosts",
    "group_add",
    "ports",
    "secrets",
    "security_opt",
    "tmpfs",
    "volumes",
];

/// A three-way merge: returns `released` with the edits by which `typed` differs from `waiting`.
pub fn merge(typed: &Value, waiting: &Value, released: &Value) -> Value {
    if typed == waiting {
        return released.clone();
    }
    match typed {
        Value::Object(own) => {
            let mut merged = released.as_object().cloned().unwrap_or_default();
            merged.extend(own.clone());
            merged.retain(|key, value| {
                let merge_value = if SETS.contains(&key.as_str()) { merge_set } else { merge };
                *value = merge_value(&typed[key], &waiting[key], &released[key]);
                // A key that a person has edited exists if it was typed. Any other exists if it was
                // released.
                let is_edited = own.get(key) != waiting.get(key);
                if is_edited { own.contains_key(key) } else { released.get(key).is_some() }
            });
            Value::Object(merged)
        }
        // A list such as `command` is one value.
        _ => typed.clone(),
    }
}

/// Like `merge`, for a list whose order means nothing: returns the items of `released`, with those
/// added or removed that a person has added or removed.
fn merge_set(typed: &Value, waiting: &Value, released: &Value) -> Value {
    if typed == waiting || !typed.is_array() {
        return merge(typed, waiting, released);
    }
    let [typed, waiting, mut merged] =
        [typed, waiting, released].map(|list| list.as_array().cloned().unwrap_or_default());
    merged.retain(|item| typed.contains(item) || !waiting.contains(item));
    for added in typed.into_iter().filter(|item| !waiting.contains(item)) {
        // An added mount replaces the one at the same path in the container.
        let is_mount = added["target"].is_string();
        merged.retain(|item| *item != added && !(is_mount && item["target"] == added["target"]));
        merged.push(added);
    }
    Value::Array(merged)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::merge;

    #[test]
    fn a_hotfix_stays_and_what_waits_goes() {
        let released =
            json!({ "env": { "A": 1, "OLD": 1, "B": 1 }, "networks": { "default": null } });
        let waiting =
            json!({ "env": { "A": 2, "NEW": 1, "B": 1 }, "networks": { "default": null } });
        assert_eq!(merge(&waiting, &waiting, &released), released);
        let typed = json!({ "env": { "A": 2, "NEW": 1, "FIX": 1 }, "networks": { "default": null, "x": null } });
        let expected =
            json!({ "env": { "A": 1, "OLD": 1, "FIX": 1 }, "networks": typed["networks"] });
        assert_eq!(merge(&typed, &waiting, &released), expected);
    }

    #[test]
    fn a_further_mount_does_not_bring_the_waiting_ones_along() {
        let mounts = |all: &str| {
            let pairs = all.split(' ').filter_map(|mount| mount.split_once(':'));
            let list = pairs.map(|(source, target)| json!({ "source": source, "target": target }));
            json!({ "volumes": Vec::from_iter(list) })
        };
        let (released, waiting) = (mounts("db:/17 log:/log"), mounts("db:/18 log:/log"));
        for (typed, expected) in [
            ("db:/18 log:/log fix:/fix", "db:/17 log:/log fix:/fix"),
            ("db:/18", "db:/17"),
            ("db:/18 log:/log other:/17", "log:/log other:/17"),
        ] {
            assert_eq!(merge(&mounts(typed), &waiting, &released), mounts(expected), "{typed}");
        }
    }
}
