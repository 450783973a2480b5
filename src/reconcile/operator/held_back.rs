//! Takes the pending changes out of a model that a person is about to give to compose.
//!
//! The working tree may declare a waiting version, and beside it the person's hotfix. So each value that
//! is still the waiting one gets that of the release, and every other value stays as it was typed.

use serde_json::{Value, json};

use crate::problem::Problem;
use crate::reconcile::clients::Clients;
use crate::reconcile::model::Model;
use crate::reconcile::observe::local_image::{fixed_name, local_id};
use crate::reconcile::stack::recorded::overlay;
use crate::state::pending::PendingChange;
use crate::state::{Record, ServiceRecord};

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

/// Rewrites a model. Returns the names of the compose services that this has changed.
pub fn keep_to_release(
    clients: &Clients<'_>,
    record: &Record,
    model: &mut Value,
) -> Result<Vec<String>, Problem> {
    let mut changed = Vec::new();
    let as_typed = model.clone();
    let tree = Model::new(&as_typed);
    for PendingChange { key, has_new_image, in_tree, .. } in &record.pending.changes {
        let name = &key.service;
        let Some(service) = tree.service(name).filter(|_| key.project == tree.project()) else {
            continue;
        };
        let typed = ServiceRecord {
            image: tree.image(name, service),
            definition: tree.definition(service),
            replicas: tree.replicas(service),
            ..ServiceRecord::default()
        };
        // The release has no container of a new compose service.
        let absent = ServiceRecord { replicas: 0, ..typed.clone() };
        let past = record.service(key).unwrap_or(&absent);
        let mut kept = typed.clone();
        if let Some(waiting) = in_tree {
            kept.definition = merge(&typed.definition, &waiting.definition, &past.definition);
            if typed.image == waiting.image {
                kept.image.clone_from(&past.image);
            }
            if typed.replicas == waiting.replicas {
                kept.replicas = past.replicas;
            }
        }
        let keeps_image = *has_new_image && kept.image == past.image && !past.image_id.is_empty();
        if keeps_image {
            kept.image = name_of_image(clients, record, past)?;
        }
        if kept != typed || keeps_image && tree.fetches_at_start(service) {
            overlay(model, name, &kept, &kept.image);
            // Compose pulls whatever the scale, and no registry has an image that was built here.
            let may_pull = kept.replicas > 0
                && service["build"].is_null()
                && service["pull_policy"] != "never";
            model["services"][name]["pull_policy"] =
                json!(if may_pull { "missing" } else { "never" });
            changed.push(name.clone());
        }
    }
    Ok(changed)
}

/// A name for the image of a release: its reference, unless that has moved.
fn name_of_image(
    clients: &Clients<'_>,
    record: &Record,
    past: &ServiceRecord,
) -> Result<String, Problem> {
    if local_id(clients, &past.image)?.is_some_and(|tagged| tagged.0 == past.image_id) {
        return Ok(past.image.clone());
    }
    fixed_name(clients, &record.images, past)
}

/// Applies the step from `waiting` to `released` to all that was not `typed` otherwise.
fn merge(typed: &Value, waiting: &Value, released: &Value) -> Value {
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
                let is_edited = own.get(key) != waiting.get(key);
                if is_edited { own.contains_key(key) } else { released.get(key).is_some() }
            });
            Value::Object(merged)
        }
        // A list such as `command` is one value.
        _ => typed.clone(),
    }
}

/// The same for a list whose items stand for themselves: the release's, with what was typed in or taken out.
fn merge_set(typed: &Value, waiting: &Value, released: &Value) -> Value {
    if typed == waiting || !typed.is_array() {
        return merge(typed, waiting, released);
    }
    let [typed, waiting, mut merged] =
        [typed, waiting, released].map(|list| list.as_array().cloned().unwrap_or_default());
    merged.retain(|item| typed.contains(item) || !waiting.contains(item));
    for added in typed.into_iter().filter(|item| !waiting.contains(item)) {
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
