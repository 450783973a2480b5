//! Resolves declared ties to compose services, and orders stacks by them.

use std::collections::BTreeMap;

use super::key::ServiceKey;
use super::sharing::{Parent, Shared};
use super::types::{Desired, DesiredStack};

/// For each compose service, the resources it shares and their owners in the same plan.
pub type Ties = BTreeMap<ServiceKey, Vec<(Shared, ServiceKey)>>;

/// Resolves the ties between the compose services of all stacks. Ties to foreign containers are
/// left out, because they can only be observed.
pub fn ties(desired: &Desired) -> Ties {
    let mut ties = Ties::new();
    for stack in &desired.stacks {
        for (name, service) in &stack.services {
            let mut own = Vec::new();
            for tie in &service.ties {
                let parent = match &tie.parent {
                    Parent::Service(other) => Some(ServiceKey::new(&stack.project, other)),
                    Parent::Container(container) => owner(desired, container),
                };
                own.extend(parent.map(|parent| (tie.shared, parent)));
            }
            if !own.is_empty() {
                ties.insert(ServiceKey::new(&stack.project, name), own);
            }
        }
    }
    ties
}

fn owner(desired: &Desired, container: &str) -> Option<ServiceKey> {
    for stack in &desired.stacks {
        for (name, service) in &stack.services {
            let key = ServiceKey::new(&stack.project, name);
            if is_name_of(container, &key, service.container_name.as_deref()) {
                return Some(key);
            }
        }
    }
    None
}

/// Returns true if compose gives a container of `key` this name. A `container_name` replaces the
/// numbered names.
pub fn is_name_of(container: &str, key: &ServiceKey, declared_name: Option<&str>) -> bool {
    if let Some(declared_name) = declared_name {
        return container == declared_name;
    }
    let number = container.strip_prefix(&format!("{}-{}-", key.project, key.service));
    number.is_some_and(|number| number.parse::<u32>().is_ok())
}

/// The direction in which the stacks of a service are applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sequence {
    /// As they are listed.
    Forward,
    /// In reverse, for a rollback.
    Backward,
}

/// The order in which stacks are applied: as configured, except that a stack comes after the stacks
/// whose containers, networks or volumes it uses.
pub fn stack_order(desired: &Desired, sequence: Sequence) -> Vec<usize> {
    let ties = ties(desired);
    let stacks = &desired.stacks;
    let count = stacks.len();
    let mut order: Vec<usize> = Vec::with_capacity(count);
    while order.len() < count {
        let mut open: Vec<usize> = (0..count).filter(|index| !order.contains(index)).collect();
        if sequence == Sequence::Backward {
            open.reverse();
        }
        let free = |index: &&usize| {
            open.iter().all(|o| o == *index || !needs(&stacks[**index], &stacks[*o], &ties))
        };
        // In a cycle the configured order decides.
        order.extend(open.iter().find(free).or(open.first()));
    }
    order
}

/// Returns true if `stack` uses a network, a volume or a container of `other`.
pub fn needs(stack: &DesiredStack, other: &DesiredStack, ties: &Ties) -> bool {
    !stack.takes.is_disjoint(&other.makes)
        || ties.iter().any(|(key, parents)| {
            stack.service(key).is_some()
                && parents.iter().any(|(_, parent)| other.service(parent).is_some())
        })
}
