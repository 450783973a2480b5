//! The settings with which a container has joined its networks, and the request that joins one.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::client::Engine;
use super::containers::outgoing::usual_name;
use super::error::EngineError;
use super::types::Container;
use crate::docker::temporary_name::real_name;
use renew_base::sys::net::http::escape;

/// The keys of an endpoint that `docker network connect` can set. The engine fills in the others.
const CHOSEN: [&str; 5] = ["Aliases", "IPAMConfig", "Links", "DriverOpts", "GwPriority"];

/// The networks of a container.
#[derive(Debug, Default)]
pub struct Endpoints {
    /// The network in which it was created.
    pub first: String,
    /// The settings of those that somebody other than compose has added, by the name of the network.
    pub added: BTreeMap<String, Value>,
}

impl Endpoints {
    /// Inspects a container. One that is gone has no networks.
    pub fn read(engine: &Engine, container: &Container) -> Result<Endpoints, EngineError> {
        let path = format!("/containers/{}/json", container.id.as_str());
        let shown: Value = engine.read_optional(&path)?.unwrap_or_default();
        let first = match shown["HostConfig"]["NetworkMode"].as_str() {
            Some("default") | None => "bridge",
            Some(name) => name,
        };
        // During a change, the name of a container has a prefix or a suffix.
        let own_name = usual_name(container);
        let own_name = real_name(own_name).unwrap_or(own_name);
        let mut added = BTreeMap::new();
        for (name, endpoint) in
            shown["NetworkSettings"]["Networks"].as_object().into_iter().flatten()
        {
            let is_first = name == first || endpoint["NetworkID"] == first;
            if !is_first && !is_joined_by_compose(endpoint, own_name, &container.compose_service) {
                added.insert(name.clone(), chosen(endpoint, container));
            }
        }
        Ok(Endpoints { first: first.to_owned(), added })
    }
}

/// Joins a container to a network, with settings from [`Endpoints::added`].
pub fn connect(
    engine: &Engine,
    container: &Container,
    network: &str,
    settings: &Value,
) -> Result<(), EngineError> {
    let body = json!({ "Container": container.id.as_str(), "EndpointConfig": settings });
    engine.post_json(&format!("/networks/{}/connect", escape(network)), &body).map(drop)
}

/// Compose begins the aliases of each endpoint with the names of the container and of its service
/// (docker/compose `getAliases`), which `docker network connect` does not add.
pub fn is_joined_by_compose(endpoint: &Value, container: &str, service: &str) -> bool {
    let aliases = &endpoint["Aliases"];
    aliases[0] == container && aliases[1] == service
}

/// The settings of an endpoint, without the alias that the engine makes of the container's id.
fn chosen(endpoint: &Value, container: &Container) -> Value {
    let mut settings = endpoint.as_object().cloned().unwrap_or_default();
    settings.retain(|key, value| CHOSEN.contains(&key.as_str()) && !value.is_null());
    if let Some(Value::Array(aliases)) = settings.get_mut("Aliases") {
        aliases.retain(|alias| alias.as_str() != container.id.as_str().get(..12));
    }
    Value::Object(settings)
}
