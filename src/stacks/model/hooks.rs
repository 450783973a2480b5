//! Handles the lifecycle hooks of a compose service, such as `pre_start` and `post_start`.
//!
//! The engine knows nothing of hooks, so renew needs `compose start` to start an existing container
//! that has some. That command has no `--no-deps`, and so `model_of_one` builds a compose file with
//! just that one compose service. `inherit` cleans the hooks after a stack is resolved.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use crate::model::views::ServiceView;

/// The keys that `model_of_one` leaves out. The first three name other services or models, and
/// matter only when the container is created. `pre_start` is replaced by the caller's hooks. A
/// failure of `pre_stop` would prevent a restart, and is likely in a container that has lost its
/// network.
const LEFT_OUT: [&str; 5] = ["links", "volumes_from", "models", "pre_start", "pre_stop"];

/// The name of one container of each compose service of a project.
pub type ContainerNames = BTreeMap<String, String>;

/// Removes from the `pre_start` hooks what compose has copied into them from their service: the
/// `image`, and from compose 5.6 on most of the other keys.
///
/// Compose copies these keys again whenever it reads the model. Without the copies, the hooks
/// therefore follow the service to another image, another network or a decrypted value.
pub fn inherit(service: &mut Value, image: &str) {
    if ServiceView(service).pre_start().is_empty() {
        return;
    }
    let parent = service.clone();
    for hook in pre_start_mut(service) {
        if let Some(Value::Object(variables)) = hook.get_mut("environment") {
            variables.retain(|name, value| parent["environment"].get(name) != Some(value));
        }
        hook.retain(|key, value| match key.as_str() {
            "image" => value != image,
            "environment" => *value != json!({}),
            // Compose prints the paths and reads neither. The service has their content.
            "env_file" | "label_file" => false,
            // Before compose 5.6 a hook has these only if it names them.
            "command" | "user" | "working_dir" | "privileged" => true,
            _ => *value != parent[key],
        });
    }
}

/// The `pre_start` hooks of a service, to be changed.
pub fn pre_start_mut(service: &mut Value) -> impl Iterator<Item = &mut Map<String, Value>> {
    let hooks = service.get_mut("pre_start").and_then(Value::as_array_mut);
    hooks.into_iter().flatten().filter_map(Value::as_object_mut)
}

/// Makes a model that has only the compose service `name`, from its `definition` and with only
/// these `hooks` as its `pre_start`.
///
/// A hook runs `service_image` by default. The model lacks the other compose services, so
/// `network_mode: service:vpn` becomes `container:NAME`, and likewise for other shared namespaces
/// and volumes.
pub fn model_of_one(
    name: &str,
    definition: &Value,
    hooks: &[Value],
    service_image: &str,
    container_by_service: &ContainerNames,
) -> Value {
    let mut own = definition["service"].as_object().cloned().unwrap_or_default();
    own.retain(|key, _| !LEFT_OUT.contains(&key.as_str()));
    own.insert("image".to_owned(), json!(service_image));
    refer_to_containers(&mut own, container_by_service);
    let mut own = Value::Object(own);
    if !hooks.is_empty() {
        own["pre_start"] = hooks.into();
    }
    for hook in pre_start_mut(&mut own) {
        refer_to_containers(hook, container_by_service);
    }
    let mut model = definition.as_object().cloned().unwrap_or_default();
    model.remove("service");
    model.insert("services".to_owned(), json!({ name: own }));
    Value::Object(model)
}

/// Makes the model from which compose creates the container of the job `name`, with its `definition`
/// and this `image`. It has no other compose service, so compose can start none.
pub fn model_of_job(
    name: &str,
    definition: &Value,
    image: &str,
    container_by_service: &ContainerNames,
) -> Value {
    let declared = ServiceView::of(definition);
    let mut model =
        model_of_one(name, definition, declared.pre_start(), image, container_by_service);
    let Some(own) = model["services"][name].as_object_mut() else { return model };
    own.insert("pull_policy".to_owned(), json!("never"));
    for key in ["volumes_from", "models"] {
        own.extend(declared.0.get(key).map(|value| (key.to_owned(), value.clone())));
    }
    refer_to_containers(own, container_by_service);
    let links = declared.links().filter_map(|link| {
        let (service, alias) = link.split_once(':').unwrap_or((link, link));
        Some(format!("{}:{alias}", container_by_service.get(service)?))
    });
    let links = Vec::from_iter(links.chain(declared.external_links().map(str::to_owned)));
    own.insert("external_links".to_owned(), links.into());
    model
}

/// Lets the `keys` of a service or a hook name containers in place of compose services.
fn refer_to_containers(keys: &mut Map<String, Value>, containers: &ContainerNames) {
    let reference = |service: &str| {
        format!("container:{}", containers.get(service).map_or(service, String::as_str))
    };
    for key in ["network_mode", "ipc", "pid"] {
        if let Some(Value::String(mode)) = keys.get_mut(key)
            && let Some(service) = mode.strip_prefix("service:")
        {
            *mode = reference(service);
        }
    }
    for entry in keys.get_mut("volumes_from").and_then(Value::as_array_mut).into_iter().flatten() {
        let text = entry.as_str().unwrap_or_default();
        let (source, access) = text.split_at(text.find(':').unwrap_or(text.len()));
        if source != "container" {
            *entry = json!(reference(source) + access);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{inherit, model_of_one};
    use crate::model::views::ServiceView;

    #[test]
    fn a_model_of_one_has_its_post_start_and_names_no_other_service() {
        let (hook, volumes) = (json!([{ "command": ["x"] }]), json!({ "data": { "name": "d" } }));
        let service = json!({
            "pre_start": hook, "post_start": hook, "pre_stop": hook, "links": ["db"],
            "volumes_from": ["db"], "network_mode": "service:vpn", "ipc": "service:db",
        });
        assert!(
            ServiceView::new(&service).has_start_hooks()
                && !ServiceView::new(&json!({ "pre_stop": hook })).has_start_hooks()
        );
        let definition = json!({ "service": service, "volumes": volumes });
        let containers = ["vpn", "db"].map(|it| (it.to_owned(), format!("p-{it}-1"))).into();
        let web = json!({
            "image": "sha256:1", "post_start": hook,
            "network_mode": "container:p-vpn-1", "ipc": "container:p-db-1",
        });
        assert_eq!(
            model_of_one("web", &definition, &[], "sha256:1", &containers),
            json!({ "services": { "web": web }, "volumes": volumes })
        );
        let sharing = json!({ "pid": "service:db", "volumes_from": ["db:ro", "container:x"] });
        let model = model_of_one("web", &definition, &[sharing], "sha256:1", &containers);
        assert_eq!(
            model["services"]["web"]["pre_start"],
            json!([{ "pid": "container:p-db-1", "volumes_from": ["container:p-db-1:ro", "container:x"] }])
        );
    }

    #[test]
    fn a_hook_keeps_only_what_compose_would_not_copy_again() {
        let mut service = json!({
            "user": "5", "dns": ["a"], "environment": { "A": "1", "B": "1" },
            "pre_start": [
                { "image": "a", "user": "5", "dns": ["a"], "entrypoint": null, "environment": { "A": "1" } },
                { "image": "b", "dns": ["a", "b"], "env_file": ["e"], "environment": { "A": "1", "B": "2" } },
            ],
        });
        inherit(&mut service, "a");
        assert_eq!(
            service["pre_start"],
            json!([{ "user": "5" }, { "image": "b", "dns": ["a", "b"], "environment": { "B": "2" } }])
        );
    }
}
