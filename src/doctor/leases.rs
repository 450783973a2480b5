//! Checks that the lease server of each service answers, and names the hosts that block a change.

use std::collections::BTreeSet;

use super::finding::{Finding, Host};
use renew_base::problem::{Cause, Problem};
use renew_core::state::{StateDir, leases};

/// Fails if a server cannot be asked, and warns if no slot is free or this host keeps one.
pub fn check(Host { config, clients }: Host<'_>) -> Vec<Finding> {
    let state = StateDir::at(&config.state_dir);
    let (mut findings, mut silent) = (Vec::new(), BTreeSet::new());
    for service in config.here() {
        let Some(url) = service.lease.as_ref().map(|lease| lease.url.as_str()) else { continue };
        // Each further service of a silent server would cost the same timeouts.
        if silent.contains(url) {
            continue;
        }
        let name = service.name.as_str();
        let finding = match clients.slot(config, &state, name).probe() {
            Ok(message) => match kept(&state, name) {
                Some(problem) => Finding::warn("lease", problem),
                None => Finding::ok("lease", message),
            },
            Err(problem) if problem.cause == Cause::LeaseTaken => Finding::warn("lease", problem),
            Err(problem) => {
                silent.extend((problem.cause == Cause::LeaseUnreachable).then_some(url));
                Finding::fail("lease", problem)
            }
        };
        findings.push(finding.about(name));
    }
    findings
}

/// Describes a slot that this host keeps. A FleetLock server cannot be asked for its holders.
fn kept(state: &StateDir, name: &str) -> Option<Problem> {
    let journal = leases::load(state, name).ok()?;
    let (entry, why) = (journal.slots.last()?, journal.kept?);
    let since = entry.since.format("%Y-%m-%d %H:%M UTC");
    let message = format!("this host (id {}) has kept a slot since {since}: {why}", entry.id);
    let resolution = format!("push a fix, or run `renew unlock {name}`");
    Some(Problem::setup(Cause::LeaseTaken, message, resolution))
}
