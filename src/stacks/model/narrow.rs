//! Finds out how much of a stack is needed to create or start only some of its compose services.
//!
//! renew changes compose services selectively, but compose creates or requires every network and
//! volume that it is given. A missing external network that only `db` uses would thus block a
//! change to `web`, unless the model (the resolved stack) is narrowed to what `web` uses.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{Model, referred};
use renew_core::decide::closure::closure;

impl Model<'_> {
    /// Returns the model with only the networks and volumes that the named services use. Compose
    /// creates or requires all of them, so an unavailable one would block unrelated services.
    pub fn narrowed_to(&self, names: &[&str]) -> Value {
        let mut model = self.0.clone();
        for section in ["networks", "volumes"] {
            let named = names.iter().filter_map(|name| self.service(name));
            let used: BTreeSet<String> =
                named.flat_map(|service| referred(&service.0[section])).collect();
            if let Some(all) = model.get_mut(section).and_then(Value::as_object_mut) {
                all.retain(|key, _| used.contains(key));
            }
            // The other services stay in the model, so they must not refer to what was removed.
            let others = model["services"].as_object_mut().into_iter().flatten();
            for (_, other) in others.filter(|(name, _)| !names.contains(&name.as_str())) {
                leave_out(other, section, &used);
            }
        }
        model
    }

    /// Returns the transitive dependencies of the named services, excluding those services.
    pub fn below(&self, names: &[&str]) -> BTreeSet<String> {
        let mut found = closure(names.iter().map(|name| (*name).to_owned()), |name| {
            let needed = self.service(name).unwrap_or_default().dependencies();
            needed.filter(|other| self.service(other).is_some_and(|it| !it.is_job())).cloned()
        });
        found.retain(|name| !names.contains(&name.as_str()));
        found
    }

    /// Returns true if a container of the service can be started without compose. Compose is needed
    /// to run hooks, and to copy in configs and secrets that are not files.
    pub fn is_simply_started(&self, name: &str) -> bool {
        let Some(service) = self.service(name) else { return false };
        let is_provided = ["provider", "models"].iter().any(|key| service.0.get(*key).is_some());
        let needs_copy = self.files_of(service).iter().any(|it| it.0["file"].is_null());
        !needs_copy && !is_provided && !service.has_start_hooks()
    }
}

/// Removes a service's references to the networks or volumes that are not in `kept`.
fn leave_out(service: &mut Value, section: &str, kept: &BTreeSet<String>) {
    match service.get_mut(section) {
        Some(Value::Object(by_name)) => {
            by_name.retain(|key, _| kept.contains(key));
            // Otherwise compose would create the default network for this service.
            if by_name.is_empty() {
                service["network_mode"] = json!("none");
            }
        }
        Some(Value::Array(list)) => list.retain(|item| {
            item["type"] != "volume" || item["source"].as_str().is_none_or(|key| kept.contains(key))
        }),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::Model;

    #[test]
    fn resources_of_other_services_are_left_out() {
        let volume = |name: &str| json!({"type": "volume", "source": name, "target": "/d"});
        let bind = json!({"type": "bind", "source": "/data", "target": "/e"});
        let web = json!({
            "networks": {"back": null, "default": null},
            "volumes": [volume("data"), volume("shared"), bind],
        });
        let db = json!({"networks": {"default": null}, "volumes": [volume("shared")]});
        let model = json!({
            "services": {"web": web, "db": db, "side": {"networks": {"back": null}},
                "vpn": {"network_mode": "host"}},
            "networks": {"back": {"external": true, "name": "real"}, "default": {"name": "p_default"}},
            "volumes": {"data": {"name": "p_data"}, "shared": {"name": "p_shared"}},
        });
        let expected = json!({
            "services": {
                "web": {"networks": {"default": null}, "volumes": [volume("shared"), bind]},
                "db": db,
                "side": {"networks": {}, "network_mode": "none"},
                "vpn": {"network_mode": "host"},
            },
            "networks": {"default": {"name": "p_default"}},
            "volumes": {"shared": {"name": "p_shared"}},
        });
        assert_eq!(Model::new(&model).narrowed_to(&["db"]), expected);
        assert_eq!(Model::new(&model).narrowed_to(&["db", "web"]), model);
    }
}
