//! Lists the networks, volumes and containers that a stack creates, and the `external` networks and
//! volumes that it needs. If `shop` joins a network that `proxy` creates, these lists show that
//! `shop` depends on `proxy`. They also show what a contained service owns.

use std::collections::BTreeSet;

use super::Stack;
use crate::model::Model;
use crate::model::variables::plain;
use renew_core::decide::plan::Resource;

/// Limit on the container names listed per compose service, since `replicas` is unbounded.
const NUMBERED_MAX: u32 = 100;

/// Lists the resources that compose creates for a stack, by engine name.
pub fn made_by(stack: &Stack) -> BTreeSet<Resource> {
    used_by(stack, false)
}

/// The containers of a stack, by name.
pub fn containers_of(model: Model<'_>) -> Vec<Resource> {
    let mut containers = Vec::new();
    for (name, service) in model.services() {
        for number in 1..=service.replicas().min(NUMBERED_MAX) {
            containers.push(match service.container_name() {
                // `plain` turns the `$$` of a model back into `$`.
                Some(fixed) => Resource::Container(plain(fixed)),
                None => Resource::Container(format!("{}-{name}-{number}", model.project())),
            });
        }
    }
    containers
}

/// Lists the external resources that a stack uses, by engine name.
pub fn taken_by(stack: &Stack) -> BTreeSet<Resource> {
    used_by(stack, true)
}

/// Lists the networks and volumes that compose services with at least one replica use: either the
/// `external` ones, or all the others.
fn used_by(stack: &Stack, external: bool) -> BTreeSet<Resource> {
    let model = stack.model();
    let mut used = BTreeSet::new();
    for (_, service) in model.services().filter(|(_, service)| service.replicas() > 0) {
        for key in service.network_keys() {
            if model.network(&key).is_external() == external {
                used.insert(Resource::Network(model.network_name(&key)));
            }
        }
        for key in service.volume_keys() {
            if model.volume(&key).is_external() == external {
                used.insert(Resource::Volume(model.volume_name(&key)));
            }
        }
    }
    used
}
