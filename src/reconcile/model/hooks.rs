//! Compose's lifecycle hooks, and the model with which it runs them for an existing container.

use serde_json::{Value, json};

use crate::decide::plan::{Join, Shared};

/// Keys that name other services or models, and so matter only when a container is created.
const REFERENCES: [&str; 3] = ["links", "volumes_from", "models"];

/// Returns true if compose runs a hook when it starts a container of the service.
pub fn run_at_start(service: &Value) -> bool {
    ["pre_start", "post_start"].iter().any(|key| service.get(*key).is_some())
}

/// Makes a model of the one service `name` from its definition. `image` and `joins` are those of
/// its container: a `pre_start` runs that image by default, and in the same network.
pub fn model_of_one(name: &str, definition: &Value, image: &str, joins: &[Join]) -> Value {
    let mut model = definition.as_object().cloned().unwrap_or_default();
    let mut own = definition["service"].as_object().cloned().unwrap_or_default();
    own.retain(|key, _| !REFERENCES.contains(&key.as_str()));
    // Its failure would prevent a restart, and is likely in a container that has lost its network.
    own.remove("pre_stop");
    own.insert("image".to_owned(), json!(image));
    for shared in [Shared::Network, Shared::Ipc, Shared::Processes] {
        let mode = shared.mode_key().and_then(|key| own.get_mut(key));
        if let Some(mode) = mode
            && mode.as_str().is_some_and(|mode| mode.starts_with("service:"))
        {
            let join = joins.iter().find(|join| join.shared == shared);
            *mode = json!(join.map_or("none".to_owned(), |it| format!("container:{}", it.with)));
        }
    }
    model.remove("service");
    model.insert("services".to_owned(), json!({ name: own }));
    Value::Object(model)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{model_of_one, run_at_start};
    use crate::decide::plan::{Join, Joined, Shared};

    #[test]
    fn a_model_of_one_has_its_start_hooks_and_names_no_other_service() {
        let (hook, volumes) = (json!([{ "command": ["x"] }]), json!({ "data": { "name": "d" } }));
        let service = json!({
            "post_start": hook, "pre_stop": hook, "links": ["db"], "volumes_from": ["db"],
            "network_mode": "service:vpn", "ipc": "service:db", "pid": "host",
        });
        assert!(run_at_start(&service) && !run_at_start(&json!({ "pre_stop": hook })));
        let definition = json!({ "service": service, "volumes": volumes });
        let with = "1d".to_owned();
        let join = Join { shared: Shared::Network, with, state: Joined::ParentRestarted };
        let web = json!({
            "image": "sha256:1", "post_start": hook,
            "network_mode": "container:1d", "ipc": "none", "pid": "host",
        });
        assert_eq!(
            model_of_one("web", &definition, "sha256:1", &[join]),
            json!({ "services": { "web": web }, "volumes": volumes })
        );
    }
}
