//! Changes a copy of a model or of a definition, before compose gets it or before it is compared.
//! Like the [views](super::views), these functions spare other crates the keys.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Map, Value, json};

use super::dollars::escaped;
use super::privileges::paths;
use super::storage::decrypted;
use super::storage::mounts::set_source;
use super::views::{MountKind, MountView, ServiceView};
use super::{Model, SECTIONS, referred};
use renew_clients::docker::engine::ContainerMount;
use renew_core::config::stack_settings::JobTiming;
use renew_core::decide::plan::Join;
use renew_core::state::ServiceRecord;

/// Gives the compose service `name` of a model this image, and adds the compose service if need be.
pub fn set_image(model: &mut Value, name: &str, image: &str) {
    model["services"][name]["image"] = image.into();
}

/// Gives the compose service `name` of a model the image `reference` of a container, if it names one.
pub fn replace_image(model: &mut Value, name: &str, reference: &str) {
    if let Some(image) = model["services"].get_mut(name).and_then(|it| it.get_mut("image")) {
        *image = escaped(reference);
    }
}

/// Lets compose pull the image of the compose service `name` if that is missing, and only then.
pub fn pull_if_missing(model: &mut Value, name: &str) {
    model["services"][name]["pull_policy"] = json!("missing");
}

/// Keeps compose from pulling the image of the compose service `name`.
pub fn never_pull(model: &mut Value, name: &str) {
    model["services"][name]["pull_policy"] = json!("never");
}

/// Makes the compose service `name` of a model mount `image` wherever it mounts the image `source`.
pub fn replace_mounted_image(model: &mut Value, name: &str, source: &str, image: &str) {
    for mount in model["services"][name]["volumes"].as_array_mut().into_iter().flatten() {
        let view = MountView(mount);
        if view.kind() == MountKind::Image && view.source() == Some(source) {
            mount["source"] = image.into();
        }
    }
}

/// Notes in a model the `ids` of the images that the compose service `name` mounts.
pub fn set_mounted_image_ids(model: &mut Value, name: &str, ids: Map<String, Value>) {
    model["services"][name][ServiceRecord::MOUNTED_IMAGES] = Value::Object(ids);
}

/// Copies the ids of mounted images from the `source` to those compose services that `model` has too.
pub fn copy_mounted_image_ids(source: Model<'_>, model: &mut Value) {
    for (name, service) in source.services() {
        if let Some(ids) = service.0.get(ServiceRecord::MOUNTED_IMAGES)
            && let Some(service) = model["services"].get_mut(name)
        {
            service[ServiceRecord::MOUNTED_IMAGES] = ids.clone();
        }
    }
}

/// Copies the compose service `name` from a `source` into a model, as a job that has no replicas. The
/// networks, volumes and other top-level entries that it refers to come with it.
pub fn add_job(model: &mut Value, source: Model<'_>, name: &str) {
    let mut job = source.0["services"][name].clone();
    if let Some(deploy) = job.get_mut("deploy").and_then(Value::as_object_mut) {
        deploy.remove("replicas");
    }
    job["scale"] = 0.into();
    job[ServiceRecord::JOB] = JobTiming::copy(source.settings(), name);
    for section in SECTIONS {
        for key in referred(&job[section]) {
            if let Some(entry) = source.0[section].get(&key) {
                model[section][key] = entry.clone();
            }
        }
    }
    model["services"][name] = job;
}

/// Makes the top-level volume `key` of a model the existing one that has this name in the engine.
pub fn make_volume_external(model: &mut Value, key: &str, engine_name: &str) {
    model["volumes"][key] = json!({ "name": escaped(engine_name), "external": true });
}

/// Makes the top-level network `key` of a model the existing one that has this name in the engine.
pub fn make_network_external(model: &mut Value, key: &str, engine_name: &str) {
    model["networks"][key] = json!({ "name": escaped(engine_name), "external": true });
}

/// Names in a model the containers whose namespaces a compose service has joined, by replacing
/// `service:NAME` with `container:ID`. Compose does the same before it hashes.
pub fn join(model: &mut Value, service: &str, joins: &[Join]) {
    let Some(service) = model["services"].get_mut(service) else { return };
    for join in joins {
        let mode = join.shared.mode_key().and_then(|key| service.get_mut(key));
        let Some(mode) = mode else { continue };
        if mode.as_str().is_some_and(|mode| mode.starts_with("service:")) {
            *mode = format!("container:{}", join.with).into();
        }
    }
}

/// Makes the binds of the compose service `name` name the plain texts that a container really mounts.
pub fn take_plain_texts(model: &mut Value, name: &str, mounts: &[ContainerMount]) {
    let Some(service) = model["services"].get_mut(name) else { return };
    let mut definition = json!({ "service": service.take() });
    decrypted::take_from_mounts(&mut definition, mounts);
    *service = definition["service"].take();
}

/// Takes `label_file` from each compose service of a model that names a file which is not on disk.
pub fn drop_missing_label_files(model: &mut Value) {
    for keys in services_mut(model) {
        let files = keys.get("label_file").map(paths).unwrap_or_default();
        if files.iter().any(|file| !Path::new(file).exists()) {
            keys.remove("label_file");
        }
    }
}

/// Takes `depends_on` from all compose services of a model.
pub fn drop_dependencies(model: &mut Value) {
    for keys in services_mut(model) {
        keys.remove("depends_on");
    }
}

/// Replaces the images of the hooks and mounts in a definition.
pub fn replace_helper_images(definition: &mut Value, replacements: &BTreeMap<String, String>) {
    let service = &mut definition["service"];
    for (list, key) in [("pre_start", "image"), ("volumes", "source")] {
        for entry in service.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten() {
            let names_image = key == "image" || MountView(entry).kind() == MountKind::Image;
            if names_image
                && let Some(name) = entry[key].as_str().and_then(|it| replacements.get(it))
            {
                entry[key] = json!(name);
            }
        }
    }
}

/// Gives the compose service of a definition a label.
pub fn set_label(definition: &mut Value, label: &str, value: &str) {
    definition["service"]["labels"][label] = value.into();
}

/// A definition without the labels of its compose service.
pub fn without_labels(mut definition: Value) -> Value {
    definition["service"]["labels"] = Value::Null;
    definition
}

/// A definition in which variables and secrets have only their names.
pub fn without_values(definition: &Value) -> Value {
    let mut bare = definition.clone();
    for pointer in ["/service/environment", "/secrets"] {
        if let Some(Value::Object(entries)) = bare.pointer_mut(pointer) {
            entries.values_mut().for_each(|value| *value = Value::Null);
        }
    }
    // Also drop the paths of decrypted files, which belong to the values.
    decrypted::forget(&mut bare);
    bare
}

/// A definition in which each variable that `is_replaced` has its value in the `environment` of a
/// container, and is dropped if that lacks it. Returns `None` if the definition has no environment.
pub fn with_variables_of(
    definition: &Value,
    environment: &[String],
    is_replaced: impl Fn(&str, Option<&str>) -> bool,
) -> Option<Value> {
    let mut definition = definition.clone();
    let variables = definition.pointer_mut("/service/environment")?.as_object_mut()?;
    variables.retain(|name, value| {
        if !is_replaced(name, value.as_str()) {
            return true;
        }
        let mut set = environment.iter().filter_map(|one| one.split_once('='));
        let found = set.find(|(key, _)| key == name);
        found.map(|(_, had)| *value = escaped(had)).is_some()
    });
    Some(definition)
}

/// Makes a version mount `source` at `target`, and hashes its definition anew.
pub fn move_mount(version: &mut ServiceRecord, target: &str, source: &str) {
    let mut whole = version.definition.clone();
    set_source(&mut whole, "/service", target, source);
    let (model, service) = (Model::new(&whole), ServiceView::of(&whole));
    version.definition = model.definition(service);
    version.definition_sha256 = model.definition_hash(service);
}

fn services_mut(model: &mut Value) -> impl Iterator<Item = &mut Map<String, Value>> {
    let all = model["services"].as_object_mut().into_iter().flatten();
    all.filter_map(|(_, service)| service.as_object_mut())
}
