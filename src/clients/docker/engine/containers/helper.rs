//! Creates and removes the helper, a copy of renew's own container that updates the original.

use serde_json::{Map, Value, json};

use super::idle::COMPOSE;
use crate::docker::engine::client::Engine;
use crate::docker::engine::error::EngineError;
use crate::docker::engine::types::ContainerId;
use renew_base::sys::container::HELPER;
use renew_base::sys::net::http::{Method, escape};

/// Creates a container with the image, the environment, the mounts and the rights of the `original`,
/// in which `command` runs. The engine starts it again until it is removed, or stopped by a person.
pub fn create_helper(
    engine: &Engine,
    original: &ContainerId,
    name: &str,
    command: &[String],
) -> Result<(), EngineError> {
    let original: Value =
        engine.read(&format!("/containers/{}/json", escape(original.as_str())))?;
    let path = format!("/containers/create?name={}", escape(name));
    engine.post_json(&path, &copy_of(&original, command)).map(drop)
}

/// Removes a helper. Unlike any other container, that may be the one of this process, which ends then.
pub fn remove_helper(engine: &Engine, helper: &ContainerId) -> Result<(), EngineError> {
    let path = format!("/containers/{}?v=false&force=true", escape(helper.as_str()));
    engine.change(Method::Delete, &path, Default::default())
}

fn copy_of(original: &Value, command: &[String]) -> Value {
    let (config, mut host) = (&original["Config"], original["HostConfig"].clone());
    host["RestartPolicy"] = json!({ "Name": "unless-stopped" });
    host["PortBindings"] = json!({});
    // Podman reports 0 for a container without a limit, and crun refuses that under cgroup v2.
    host["MemorySwappiness"] = Value::Null;
    host["Mounts"] = mounts_of(original).into();
    json!({
        "Image": original["Image"],
        "Entrypoint": command,
        "Env": config["Env"],
        "User": config["User"],
        "WorkingDir": config["WorkingDir"],
        "Labels": labels_of(original),
        "Healthcheck": { "Test": ["NONE"] },
        "HostConfig": host,
    })
}

/// The mounts in the long syntax. They name each anonymous volume, of which the engine would otherwise
/// make a new one that stays behind.
fn mounts_of(original: &Value) -> Vec<Value> {
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let mut mounts = list(&original["HostConfig"]["Mounts"]);
    mounts.retain(|it| {
        it["Type"] != "volume" || it["Source"].as_str().is_some_and(|it| !it.is_empty())
    });
    let binds = list(&original["HostConfig"]["Binds"]);
    let bound = Vec::from_iter(binds.iter().filter_map(|it| it.as_str()?.split(':').nth(1)));
    for volume in list(&original["Mounts"]).iter().filter(|it| it["Type"] == "volume") {
        let target = &volume["Destination"];
        if !bound.iter().any(|it| target == it) && !mounts.iter().any(|it| it["Target"] == *target)
        {
            let read_only = volume["RW"] == false;
            mounts.push(json!({ "Type": "volume", "Source": volume["Name"], "Target": target, "ReadOnly": read_only }));
        }
    }
    mounts
}

/// The labels by which the helper knows the original. It has none that a proxy or compose would act on.
fn labels_of(original: &Value) -> Map<String, Value> {
    let name = original["Name"].as_str().unwrap_or_default().trim_start_matches('/');
    let mut labels = Map::from_iter([(HELPER.to_owned(), name.into())]);
    for (label, value) in original["Config"]["Labels"].as_object().into_iter().flatten() {
        if let Some(rest) = label.strip_prefix(COMPOSE) {
            labels.insert(format!("{HELPER}.{rest}"), value.clone());
            // An image that compose has built has these two, and the helper would inherit them.
            if ["project", "service"].contains(&rest) {
                labels.insert(label.clone(), "".into());
            }
        }
    }
    labels
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn a_helper_has_the_rights_of_the_original_and_no_volume_or_route_of_its_own() {
        let original = json!({
            "Name": "/renew", "Image": "sha256:aa",
            "Config": { "Image": "renew", "Env": ["TZ=UTC"], "User": "7", "WorkingDir": "/srv",
                "Labels": { "com.docker.compose.project": "own", "traefik.enable": "true" } },
            "HostConfig": { "CapAdd": ["SYS_PTRACE"], "Privileged": false, "Binds": ["named:/named:rw"],
                "MemorySwappiness": 0, "RestartPolicy": { "Name": "always" }, "Mounts": [{ "Type": "volume", "Target": "/cache" }] },
            "Mounts": [
                { "Type": "volume", "Name": "named", "Destination": "/named", "RW": true },
                { "Type": "volume", "Name": "0f", "Destination": "/cache", "RW": false },
            ],
        });
        let copy = super::copy_of(&original, &["renew".to_owned()]);
        let host = json!({
            "CapAdd": ["SYS_PTRACE"], "Privileged": false, "Binds": ["named:/named:rw"],
            "RestartPolicy": { "Name": "unless-stopped" }, "PortBindings": {}, "MemorySwappiness": null,
            "Mounts": [{ "Type": "volume", "Source": "0f", "Target": "/cache", "ReadOnly": true }],
        });
        assert_eq!((&copy["Image"], &copy["User"]), (&json!("sha256:aa"), &json!("7")));
        assert_eq!(copy["HostConfig"], host);
        let labels = json!({
            "renew.helper": "renew", "renew.helper.project": "own", "com.docker.compose.project": "",
        });
        assert_eq!(copy["Labels"], labels);
    }
}
