//! The containers of `pre_start` hooks: how they are recognised, and how compose is made to create
//! one without running it. Makes no request.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::docker::engine::types::{Container, State};
use renew_base::sys::net::http::escape;

/// Set on the container of a hook, from compose 5.5.1 on.
pub const HOOK: &str = "com.docker.compose.hook";

/// Returns true for the labels of a hook. Up to compose 5.5.0 they name its compose service, and
/// only lack what every other container of that service has.
pub(super) fn is_hook(labels: &BTreeMap<String, String>) -> bool {
    let has = |name: &str| labels.contains_key(&format!("com.docker.compose.{name}"));
    has("hook") || has("service") && !has("config-hash") && !has("container-number")
}

/// Returns true for the container of a hook that runs or has run. From 5.6 on, compose also makes one
/// for each hook together with the service, which renew never starts.
pub fn has_begun(hook: &Container) -> bool {
    hook.labels.contains_key(HOOK) && hook.state != State::Created
}

/// The container that compose is to create for a hook.
#[derive(Clone)]
pub struct NewHook {
    /// Its name.
    pub name: String,
    /// The names under which other containers find it.
    pub aliases: Aliases,
}

/// The names of a hook in its networks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Aliases {
    /// Those of its compose service, as compose gives them.
    OfService,
    /// None, and no labels for a proxy either, so that it takes no requests away from containers that
    /// serve meanwhile.
    None,
}

impl NewHook {
    /// Rewrites the target and the body of a request by which compose changes something. Returns
    /// `None` unless it creates the container or connects it to a network.
    pub(in crate::docker::engine) fn rewrite(
        &self,
        target: &str,
        body: &[u8],
    ) -> Option<(String, String)> {
        let mut body: Value = serde_json::from_slice(body).ok()?;
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        if path.ends_with("/connect") {
            self.set_aliases(body.get_mut("EndpointConfig").into_iter());
            return Some((target.to_owned(), body.to_string()));
        }
        if !path.ends_with("/containers/create") {
            return None;
        }
        let mut labels =
            serde_json::from_value(body.get_mut("Labels")?.take()).ok().filter(is_hook)?;
        labels.insert(HOOK.to_owned(), "pre_start".to_owned());
        if self.aliases == Aliases::None {
            labels.retain(|name, _| name.starts_with("com.docker.compose."));
        }
        body["Labels"] = json!(labels);
        // Its exit code has to outlast a kill of renew.
        body.get_mut("HostConfig")?.as_object_mut()?.remove("AutoRemove");
        let endpoints = body.pointer_mut("/NetworkingConfig/EndpointsConfig");
        let endpoints = endpoints.and_then(Value::as_object_mut).into_iter();
        self.set_aliases(endpoints.flat_map(|all| all.values_mut()));
        // Of two names the engine takes the first.
        Some((format!("{path}?name={}&{query}", escape(&self.name)), body.to_string()))
    }

    fn set_aliases<'v>(&self, endpoints: impl Iterator<Item = &'v mut Value>) {
        if self.aliases == Aliases::None {
            for endpoint in endpoints.filter_map(Value::as_object_mut) {
                endpoint.remove("Aliases");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{Aliases, HOOK, NewHook, is_hook};

    #[test]
    fn a_hook_is_known_by_its_label_or_by_its_missing_hash_and_number() {
        for (names, expected) in [
            ("project service version hook", true),
            ("project service version", true),
            ("project service config-hash container-number", false),
            ("project service config-hash", false),
            ("project service container-number", false),
            ("project", false),
        ] {
            let labels =
                names.split(' ').map(|it| (format!("com.docker.compose.{it}"), "x".into()));
            assert_eq!(is_hook(&labels.collect()), expected, "{names}");
        }
    }

    #[test]
    fn compose_may_only_create_a_hook_that_stays_after_its_exit() {
        let endpoint = json!({ "Aliases": ["web"] });
        for (aliases, left) in [(Aliases::None, &json!({})), (Aliases::OfService, &endpoint)] {
            let hook = NewHook { name: "h".to_owned(), aliases };
            let asked = json!({
                "Labels": { HOOK: "x" }, "HostConfig": { "AutoRemove": true },
                "NetworkingConfig": { "EndpointsConfig": { "a": endpoint } },
            });
            let sent = json!({
                "Labels": { HOOK: "pre_start" }, "HostConfig": {},
                "NetworkingConfig": { "EndpointsConfig": { "a": left } },
            });
            let rewritten = hook.rewrite("/v1/containers/create", asked.to_string().as_bytes());
            assert_eq!(rewritten, Some(("/v1/containers/create?name=h&".into(), sent.to_string())));
            let [asked, sent] =
                [&endpoint, left].map(|it| json!({ "EndpointConfig": it }).to_string());
            assert_eq!(hook.rewrite("/v1/networks/b/connect", asked.as_bytes()).unwrap().1, sent);
            let replica = br#"{"Labels": {}, "HostConfig": {}}"#;
            assert_eq!(hook.rewrite("/v1/containers/create", replica), None);
            for target in ["/v1/containers/1/start", "/v1/containers/1?force=1"] {
                assert_eq!(hook.rewrite(target, b"{}"), None, "{target}");
            }
        }
    }
}
