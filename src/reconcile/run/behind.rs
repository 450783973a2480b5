//! Finds the compose services that stand behind an address: those that the container which takes a
//! request needs for its answer. Changes nothing.

use super::plan::Plan;
use renew_clients::docker::engine::Container;
use renew_core::decide::closure::closure;
use renew_core::decide::needs::{Edge, Keys};
use renew_core::decide::plan::{Desired, ServiceKey, ties};
use renew_stacks::model::network::hosts::HostNames;
use renew_stacks::stack::{Stacks, declared};

/// The relations that lead from a compose service to those that it needs for an answer.
const BEHIND: &[Edge] = &[Edge::DependsOn, Edge::Joins, Edge::Follows, Edge::Names];

/// Returns the compose services in `front`, and all that they depend on or name as a host.
pub fn behind(plan: &Plan, front: impl IntoIterator<Item = ServiceKey>) -> Keys {
    let Plan { target, observation, .. } = plan;
    behind_in(&target.stacks, &target.desired, &observation.containers, front)
}

/// The same for any service, with these `containers`.
pub fn behind_in<'c>(
    stacks: &Stacks,
    desired: &Desired,
    containers: impl IntoIterator<Item = &'c Container>,
    front: impl IntoIterator<Item = ServiceKey>,
) -> Keys {
    let mut graph = stacks.dependencies().with_parents(ties(desired));
    for other in containers {
        let hosts = host_names(stacks, other);
        for stack in &stacks.list {
            for (name, _) in stack.model().services().filter(|(_, it)| hosts.are_in_definition(*it))
            {
                graph.add(&ServiceKey::new(stack.project(), name), Edge::Names, [other.key()]);
            }
        }
    }
    closure(front, |key| graph.targets(key, BEHIND))
}

/// The names under which other containers reach this one.
pub fn host_names(stacks: &Stacks, container: &Container) -> HostNames {
    let definition = declared(&stacks.list, &container.key()).map(|(_, it)| it);
    HostNames::declared(&container.compose_service, definition, [container])
}
