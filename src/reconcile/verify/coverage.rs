//! Finds the weak spots of verification, so that `renew doctor` and the report of a run can warn.
//!
//! If `web` has no health check and no port on which it must listen (`verify.ports`), renew sees
//! only that its process stays up, and a broken version can pass. The same goes for a health check
//! that has never passed, which renew ignores ("waives").

use std::collections::BTreeMap;

use crate::observe::health::waived_checks;
use crate::observe::listeners;
use renew_base::problem::{Cause, Problem};
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, Inspected, State};
use renew_core::config::Service;
use renew_core::state::Record;
use renew_core::state::containers::health_baseline::Checks;
use renew_stacks::model::network::routes::Routes;
use renew_stacks::stack::{Stack, Stacks, declared};

/// A gap in the verification of a compose service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Gap {
    /// `verify.ports` cannot see its processes.
    Unseen,
    /// It shares a network namespace, and renew cannot tell if a port that its compose file names
    /// is its own or another container's.
    UnknownHolder,
    /// It has no health check, and no port on which a new version would have to listen.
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

/// Warns of each health check of some stacks that has never passed.
pub fn broken_checks(
    clients: &Clients<'_>,
    service: &Service,
    stacks: &Stacks,
    record: &Record,
) -> Result<Vec<Problem>, Problem> {
    let mut containers = Vec::new();
    for project in stacks.projects() {
        containers.extend(clients.engine()?.containers(&project)?);
    }
    containers.retain(|container| declared(&stacks.list, &container.key()).is_some());
    let checks = waived_checks::review(clients, record, &containers, |_| false)?;
    let mut warnings = BTreeMap::new();
    for container in &containers {
        let Some(check) = waived_check(clients, &checks, container)? else { continue };
        let message = match waived_checks::needed_by(service, stacks, &container.key()) {
            Some(other) => format!("{check}, and {other} needs it, so an update must mend it"),
            None => format!("{check}, so an update is verified without it"),
        };
        let resolution = format!(
            "repair the check; `docker inspect -f '{{{{json .State.Health}}}}' {}` has its output",
            container.name
        );
        warnings.insert(container.key(), Problem::setup(Cause::Unchecked, message, resolution));
    }
    Ok(warnings.into_values().collect())
}

/// Returns a sentence that names the health check of a container, if renew ignores that check
/// because it has never passed.
pub fn waived_check(
    clients: &Clients<'_>,
    checks: &Checks,
    container: &Container,
) -> Result<Option<String>, Problem> {
    let key = container.key();
    if checks.waived(&key, &container.image_id.0).next().is_none() {
        return Ok(None);
    }
    let seen = clients.engine()?.inspect(&container.id)?;
    let check = seen.and_then(|mut seen| waived_checks::hide_waived_check(checks, &key, &mut seen));
    let command = check.as_ref().map(waived_checks::name_of);
    Ok(command.map(|it| format!("the health check of {} ({it}) has never passed", key.service)))
}

fn gap_of(
    clients: &Clients<'_>,
    service: &Service,
    container: &Inspected,
    routes: &Routes,
) -> Result<Option<Gap>, Problem> {
    let unless_checked = |gap| Ok(container.health.is_none().then_some(gap));
    // These are the ports that its compose file names. Only they can be required of a new version.
    let routed = routes.ports(&container.exposed_ports);
    if !service.verify.ports.is_on() {
        return unless_checked(Gap::PortsOff);
    }
    if routed.is_empty() {
        return unless_checked(Gap::Unchecked);
    }
    match listeners::poll(clients, container)? {
        None => Ok(Some(Gap::Unseen)),
        Some(sight) if !sight.uncertain.is_disjoint(&routed) => Ok(Some(Gap::UnknownHolder)),
        Some(sight) if sight.listened.all().is_disjoint(&routed) => unless_checked(Gap::Unchecked),
        Some(_) => Ok(None),
    }
}
