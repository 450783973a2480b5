//! Lists the networks, volumes and containers that a stack creates, and the `external` networks and
//! volumes that it needs. If `shop` joins a network that `proxy` creates, these lists show that
//! `shop` depends on `proxy`. They also show what a contained service owns.

use std::collections::BTreeSet;

use super::Stack;
use crate::model::variables::plain;
use crate::model::{Model, referred};

/// Limit on the container names listed per compose service, since `replicas` is unbounded.
const NUMBERED_MAX: u32 = 100;

/// Lists the resources that compose creates for a stack, as `network NAME` and `volume NAME`.
pub fn made_by(stack: &Stack) -> BTreeSet<String> {
    used_by(stack, false)
}

/// The containers of a stack, as `container NAME`.
pub fn containers_of(model: Model<'_>) -> Vec<String> {
    let mut containers = Vec::new();
    for (name, service) in model.services() {
        for number in 1..=service.replicas().min(NUMBERED_MAX) {
            containers.push(match service.container_name() {
                // `plain` turns the `$$` of a model back into `$`.
                Some(fixed) => format!("container {}", plain(fixed)),
                None => format!("container {}-{name}-{number}", model.project()),
            });
        }
    }
    containers
}

/// Lists the external resources that a stack uses, as `network NAME` and `volume NAME`.
pub fn taken_by(stack: &Stack) -> BTreeSet<String> {
    used_by(stack, true)
}

/// Lists the networks and volumes that compose services with at least one replica use: either the
/// `external` ones, or all the others.
fn used_by(stack: &Stack, external: bool) -> BTreeSet<String> {
    let model = stack.model();
    let mut used = BTreeSet::new();
    for (_, service) in model.services().filter(|(_, service)| service.replicas() > 0) {
        for (section, kind) in [("networks", "network"), ("volumes", "volume")] {
            for key in referred(&service.0[section]) {
                let is_external = model.top(section, &key)["external"] == true;
                if is_external == external {
                    used.insert(format!("{kind} {}", model.real_name(section, &key)));
                }
            }
        }
    }
    used
}
