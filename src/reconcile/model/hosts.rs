//! The hosts that a compose service names, and the names that it has itself.

use serde_json::Value;

use crate::decide::rollback::mentions;
use crate::docker::engine::Container;

/// Returns true if the `definition` of a compose service names a container as a host.
pub fn calls(definition: &Value, container: &Container) -> bool {
    names(definition, &container.name) || names(definition, &container.compose_service)
}

/// Returns true if the environment or the command in a `definition` names a host.
pub fn names(definition: &Value, host: &str) -> bool {
    let variables = definition["environment"].as_object().into_iter().flat_map(|all| all.values());
    let lines = ["command", "entrypoint"].map(|key| &definition[key]);
    let words = lines.into_iter().flat_map(|line| line.as_array().into_iter().flatten());
    variables.chain(lines).chain(words).filter_map(Value::as_str).any(|text| mentions(text, host))
}

/// The further names that a `definition` gives its containers.
pub fn aliases(definition: &Value) -> impl Iterator<Item = &str> {
    let networks = definition["networks"].as_object().into_iter().flat_map(|all| all.values());
    let aliases = networks.flat_map(|network| network["aliases"].as_array().into_iter().flatten());
    aliases.chain([&definition["hostname"]]).filter_map(Value::as_str)
}
