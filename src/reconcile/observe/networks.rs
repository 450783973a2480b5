//! Finds the networks that a container has lost. Changes nothing.
//!
//! After a disconnect or a restart of the engine, a container can look healthy and be unreachable.

use std::collections::BTreeSet;

use serde_json::Value;

use super::definition::made_from;
use crate::context::Context;
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, Network, State};
use renew_core::decide::plan::{Definition, Join};
use renew_core::state::Record;
use renew_stacks::model::Model;
use renew_stacks::model::variables::plain;
use renew_stacks::model::views::ServiceView;
use renew_stacks::stack::{Stacks, declared};

/// The engine's names of the networks that a [`Model::definition`] asks for.
pub fn asked_for(definition: &Value, project: &str) -> BTreeSet<String> {
    let service = ServiceView::of(definition);
    match service.network_mode() {
        Some("none" | "host") => return BTreeSet::new(),
        // The engine's default network.
        Some("bridge" | "default") => return ["bridge".to_owned()].into(),
        Some(mode) if mode.contains(':') => return BTreeSet::new(),
        Some(name) => return [plain(name)].into(),
        None => {}
    }
    let mut names = BTreeSet::new();
    for key in service.network_keys() {
        let named = Model::new(definition).network(&key).name();
        names.insert(named.map_or_else(|| format!("{project}_{key}"), plain));
    }
    names
}

/// The networks of `asked_for` that a container is not in. Additional networks are ignored.
fn missing(asked_for: &BTreeSet<String>, state: &State, is_in: &[Network]) -> Vec<String> {
    let mut missing = asked_for.clone();
    // A stopped container has no interfaces; it is connected when it starts.
    for network in is_in.iter().filter(|network| network.is_connected || *state != State::Running) {
        missing.retain(|name| !network.is_called(name));
    }
    missing.into_iter().collect()
}

/// The networks of `definition` that a container is not in, except for those in `apart`, which it
/// already lacked when renew first saw it (the takeover).
///
/// # Errors
/// Fails if the engine does not answer. It is asked only if the container list shows a loss.
fn lost(
    clients: &Clients<'_>,
    definition: &Value,
    apart: &BTreeSet<String>,
    container: &Container,
) -> Result<Vec<String>, Problem> {
    let mut asked_for = asked_for(definition, &container.project);
    asked_for.retain(|name| !apart.contains(name));
    if missing(&asked_for, &container.state, &container.networks).is_empty() {
        return Ok(Vec::new());
    }
    // The container may have started since it was listed.
    let now = clients.engine()?.inspect(&container.id)?;
    Ok(now.map(|now| missing(&asked_for, &now.state, &now.networks)).unwrap_or_default())
}

/// The networks that a container has lost, according to its recorded definition, or to the
/// declared one if it was created from that.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn lost_by(
    cx: &Context<'_>,
    stacks: &Stacks,
    record: &Record,
    container: &Container,
    definition: Definition,
    joins: &[Join],
) -> Result<Vec<String>, Problem> {
    let recorded = record.service(&container.key());
    // The container has the recorded definition.
    if let (Definition::Known, Some(recorded)) = (definition, recorded) {
        return lost(cx.clients, &recorded.definition, &recorded.apart, container);
    }
    // Otherwise compare it with git, unless it was made from some other (`Foreign`) definition.
    let found = declared(&stacks.list, &container.key());
    let Some((stack, service)) = found.filter(|_| definition != Definition::Foreign) else {
        return Ok(Vec::new());
    };
    let lost = lost(cx.clients, &stack.model().definition(service), &BTreeSet::new(), container)?;
    // An unrecorded container may come from a definition that never had these networks.
    let is_declared = lost.is_empty()
        || definition == Definition::Declared
        || made_from(cx, stacks, recorded, container, joins) == Definition::Declared;
    Ok(if is_declared { lost } else { Vec::new() })
}

/// The networks of `definition` that containers lack at their takeover.
pub fn apart<'c>(definition: &Value, all: impl Iterator<Item = &'c Container>) -> BTreeSet<String> {
    all.flat_map(|c| missing(&asked_for(definition, &c.project), &c.state, &c.networks)).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{Network, State, asked_for, missing};

    #[test]
    fn the_networks_of_a_definition_are_read() {
        let networks = json!({
            "default": {"name": "p_default"}, "back": {}, "out": {"name": "a$$b", "external": true},
            "again": {"name": "p_default"},
        });
        for (service, expected) in [
            (json!({"networks": {"default": null}}), "p_default"),
            (json!({"networks": {"back": null, "out": {"aliases": ["x"]}}}), "a$b p_back"),
            (json!({"networks": {"default": null, "again": null}}), "p_default"),
            (json!({"network_mode": "host"}), ""),
            (json!({"network_mode": "none"}), ""),
            (json!({"network_mode": "service:x"}), ""),
            (json!({"network_mode": "container:x"}), ""),
            (json!({"network_mode": "bridge"}), "bridge"),
            (json!({"network_mode": "proxy"}), "proxy"),
            (json!({}), ""),
        ] {
            let definition = json!({"service": service, "networks": networks});
            let found: Vec<String> = asked_for(&definition, "p").into_iter().collect();
            assert_eq!(found.join(" "), expected, "{definition}");
        }
    }

    #[test]
    fn lost_networks_are_found() {
        let network = |text: &str| {
            let (name, is_connected) = match text.strip_suffix('!') {
                Some(name) => (name, false),
                None => (text, true),
            };
            let (id, mac) = (format!("id-{name}"), String::new());
            let name = name.to_owned();
            let (addresses, chosen) = (Vec::new(), Vec::new());
            Network { name, id, is_connected, addresses, chosen, mac }
        };
        for (asked_for, state, is_in, expected) in [
            ("a b", State::Running, "a b", ""),
            ("a b", State::Running, "a", "b"),
            ("a", State::Running, "a extra", ""),
            ("id-a", State::Running, "a", ""),
            ("a", State::Running, "a!", "a"),
            ("a", State::Exited, "a!", ""),
            ("a", State::Restarting, "a!", ""),
            ("a", State::Exited, "", "a"),
            ("", State::Running, "", ""),
        ] {
            let asked_for = asked_for.split_whitespace().map(str::to_owned).collect();
            let is_in: Vec<Network> = is_in.split_whitespace().map(network).collect();
            assert_eq!(missing(&asked_for, &state, &is_in).join(" "), expected, "{is_in:?}");
        }
    }
}
