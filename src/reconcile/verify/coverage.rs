//! Finds the compose services of which a verification can see little, for `renew doctor`.

use std::collections::BTreeMap;

use crate::config::Service;
use crate::docker::engine::{Inspected, State};
use crate::problem::Problem;
use crate::reconcile::clients::Clients;
use crate::reconcile::model::routes::Routes;
use crate::reconcile::observe::listeners;
use crate::reconcile::stack::Stack;

/// A gap in the verification of a compose service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Gap {
    /// `verify.ports` cannot see its processes.
    Unseen,
    /// It may or may not hold a named port of a network that it shares.
    UnknownHolder,
    /// It has no health check, and owes no port.
    Unchecked,
    /// It has no health check, and `verify.ports` is off.
    PortsOff,
}

/// The names of the running compose services of some stacks, by their gap.
pub fn gaps(
    clients: &Clients<'_>,
    service: &Service,
    stacks: &[Stack],
) -> Result<BTreeMap<Gap, Vec<String>>, Problem> {
    let engine = clients.engine()?;
    let mut found: BTreeMap<Gap, Vec<String>> = BTreeMap::new();
    for stack in stacks.iter().filter(|stack| !stack.runs_renew()) {
        let containers = engine.containers(stack.project())?;
        for (name, declared) in stack.model().services() {
            let mut own = containers.iter().filter(|it| it.compose_service == *name);
            if let Some(container) = own.find(|it| it.state == State::Running)
                && let Some(container) = engine.inspect(&container.id)?
                && let routes = Routes::of(stack.model(), declared)
                && let Some(gap) = gap_of(clients, service, &container, &routes)?
            {
                found.entry(gap).or_default().push(name.clone());
            }
        }
    }
    Ok(found)
}

fn gap_of(
    clients: &Clients<'_>,
    service: &Service,
    container: &Inspected,
    routes: &Routes,
) -> Result<Option<Gap>, Problem> {
    let unless_checked = |gap| Ok(container.health.is_none().then_some(gap));
    let routed = routes.ports(&container.exposed_ports);
    if !service.verify.ports {
        return unless_checked(Gap::PortsOff);
    }
    if routed.is_empty() {
        return unless_checked(Gap::Unchecked);
    }
    match listeners::look(clients, container)? {
        None => Ok(Some(Gap::Unseen)),
        Some(sight) if !sight.uncertain.is_disjoint(&routed) => Ok(Some(Gap::UnknownHolder)),
        Some(sight) if sight.listened.all().is_disjoint(&routed) => unless_checked(Gap::Unchecked),
        Some(_) => Ok(None),
    }
}
