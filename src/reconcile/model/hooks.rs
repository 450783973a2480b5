//! Compose's lifecycle hooks, and the model with which it runs them for an existing container.

use serde_json::{Map, Value, json};

/// Keys that may name other services or models, and matter only when a container is created.
const REFERENCES: [&str; 5] = ["links", "volumes_from", "ipc", "pid", "models"];

/// Returns true if compose runs a hook when it starts a container of the service.
pub fn run_at_start(service: &Value) -> bool {
    ["pre_start", "post_start"].iter().any(|key| service.get(*key).is_some())
}

/// The `pre_start` hooks of a service, in their order.
pub fn pre_start(service: &Value) -> &[Value] {
    service["pre_start"].as_array().map(Vec::as_slice).unwrap_or_default()
}

/// Takes the service's own `image` out of its hooks, where compose has copied it. They then follow
/// the service to any other name or id of an image.
pub fn inherit(service: &mut Value, image: &str) {
    for hook in pre_start_mut(service) {
        hook.retain(|key, value| key != "image" || value != image);
    }
}

/// The `pre_start` hooks of a service, to be changed.
pub fn pre_start_mut(service: &mut Value) -> impl Iterator<Item = &mut Map<String, Value>> {
    let hooks = service.get_mut("pre_start").and_then(Value::as_array_mut);
    hooks.into_iter().flatten().filter_map(Value::as_object_mut)
}

/// Makes a model of the one service `name` from its definition, without `pre_start`. `image` and
/// `network_mode` are those of its container: a hook runs that image by default, in that network.
pub fn model_of_one(name: &str, definition: &Value, image: &str, network_mode: &str) -> Value {
    let mut model = definition.as_object().cloned().unwrap_or_default();
    let mut own = definition["service"].as_object().cloned().unwrap_or_default();
    own.retain(|key, _| !REFERENCES.contains(&key.as_str()) && key != "pre_start");
    // Its failure would prevent a restart, and is likely in a container that has lost its network.
    own.remove("pre_stop");
    own.insert("image".to_owned(), json!(image));
    own.entry("network_mode").and_modify(|mode| *mode = json!(network_mode));
    model.remove("service");
    model.insert("services".to_owned(), json!({ name: own }));
    Value::Object(model)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{inherit, model_of_one, run_at_start};

    #[test]
    fn a_model_of_one_has_its_post_start_and_names_no_other_service() {
        let (hook, volumes) = (json!([{ "command": ["x"] }]), json!({ "data": { "name": "d" } }));
        let service = json!({
            "pre_start": hook, "post_start": hook, "pre_stop": hook, "links": ["db"],
            "volumes_from": ["db"], "network_mode": "service:vpn", "ipc": "service:db",
        });
        assert!(run_at_start(&service) && !run_at_start(&json!({ "pre_stop": hook })));
        let definition = json!({ "service": service, "volumes": volumes });
        let web =
            json!({ "image": "sha256:1", "post_start": hook, "network_mode": "container:1d" });
        assert_eq!(
            model_of_one("web", &definition, "sha256:1", "container:1d"),
            json!({ "services": { "web": web }, "volumes": volumes })
        );
    }

    #[test]
    fn only_the_image_of_the_service_is_inherited() {
        let mut service = json!({ "pre_start": [{ "image": "a", "user": "a" }, { "image": "b" }] });
        inherit(&mut service, "a");
        assert_eq!(service, json!({ "pre_start": [{ "user": "a" }, { "image": "b" }] }));
    }
}
