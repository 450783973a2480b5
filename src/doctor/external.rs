//! Checks that the external networks and volumes of the stacks exist, or that a stack of this host
//! creates them.

use std::collections::{BTreeMap, BTreeSet};

use super::finding::{Finding, Host};
use renew_base::problem::{Cause, Problem};
use renew_core::decide::plan::Resource;
use renew_reconcile::{Inspection, create_by_hand};

/// Fails for each service and each resource that it lacks. Says nothing if no stack needs one.
pub fn check(host: Host<'_>, inspection: &Inspection) -> Vec<Finding> {
    // The check of the engine has reported if it does not answer.
    let Ok(engine) = host.clients.engine() else { return Vec::new() };
    let mut users: BTreeMap<&Resource, BTreeSet<&str>> = BTreeMap::new();
    let mut made = BTreeSet::new();
    for (service, facts) in &inspection.services {
        for stack in facts.iter().flat_map(|facts| &facts.stacks) {
            made.extend(&stack.makes);
            for resource in &stack.takes {
                users.entry(resource).or_default().insert(service.as_str());
            }
        }
    }
    // A swarm node sees a network of the swarm only after its first use on that node.
    let may_come = || host.clients.info().is_some_and(|info| info.in_a_swarm);
    let mut findings = Vec::new();
    for (resource, services) in users.iter().filter(|(resource, _)| !made.contains(**resource)) {
        let name = resource.name();
        let (cause, exists) = if resource.is_network() {
            (Cause::NetworkMissing, engine.network(name).map(|it| it.is_some() || may_come()))
        } else {
            (Cause::VolumeMissing, engine.has_volume(name))
        };
        match exists {
            Ok(true) => {}
            Ok(false) => {
                let message = format!("the external {resource} does not exist");
                // One that is made by hand would be in the way of the stack that declares it.
                let resolution = match inspection.providers.get(*resource) {
                    Some(owner) => {
                        format!("{owner} creates it once it resolves, so mend that first")
                    }
                    None => create_by_hand(resource),
                };
                let problem = Problem::engine(cause, message, resolution);
                let finding = Finding::fail("external", problem);
                findings.extend(services.iter().map(|service| finding.clone().about(service)));
            }
            Err(error) => return vec![Finding::fail("external", error.into())],
        }
    }
    if findings.is_empty() && !users.is_empty() {
        let message = "every external network and volume exists, or a stack creates it";
        findings.push(Finding::ok("external", message));
    }
    findings
}
