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
            model["services"][name]["pull_policy"] = json!("missing");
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
                *value = merge(&typed[key], &waiting[key], &released[key]);
                let is_edited = own.get(key) != waiting.get(key);
                if is_edited { own.contains_key(key) } else { released.get(key).is_some() }
            });
            Value::Object(merged)
        }
        // The items of a list have no names by which they could be told apart.
        _ => typed.clone(),
    }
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
}
