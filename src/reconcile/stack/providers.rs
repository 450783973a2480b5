//! The networks, volumes and containers that a stack creates, and those it takes from others.

use std::collections::BTreeSet;

use super::Stack;
use crate::reconcile::model::variables::plain;
use crate::reconcile::model::{Model, referred};

/// So many containers of a compose service are known by their names; a file may ask for any number.
const NUMBERED_MAX: u32 = 100;

/// What compose makes for the containers of a stack, as `network NAME` and `volume NAME`.
#[must_use]
pub fn made_by(stack: &Stack) -> BTreeSet<String> {
    used_by(stack, false)
}

/// The containers of a stack, as `container NAME`.
pub fn containers_of(model: Model<'_>) -> Vec<String> {
    let names = model.services().flat_map(|(name, service)| {
        let fixed = service["container_name"].as_str().map(plain);
        let numbered = move |n| format!("{}-{name}-{n}", model.project());
        let count = model.replicas(service).min(NUMBERED_MAX);
        (1..=count).map(move |n| fixed.clone().unwrap_or_else(|| numbered(n)))
    });
    names.map(|name| format!("container {name}")).collect()
}

/// What they take from others, likewise.
#[must_use]
pub fn taken_by(stack: &Stack) -> BTreeSet<String> {
    used_by(stack, true)
}

fn used_by(stack: &Stack, external: bool) -> BTreeSet<String> {
    let model = stack.model();
    let mut used = BTreeSet::new();
    for (_, service) in model.services().filter(|(_, service)| model.replicas(service) > 0) {
        for (section, word) in [("networks", "network"), ("volumes", "volume")] {
            let is_external = |key: &String| model.top(section, key)["external"] == true;
            let names = referred(&service[section]).into_iter();
            let names = names.filter(|key| is_external(key) == external);
            used.extend(names.map(|key| format!("{word} {}", model.real_name(section, &key))));
        }
    }
    used
}
