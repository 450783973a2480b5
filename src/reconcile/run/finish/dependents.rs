//! Queues runs for the other services that a run may have broken. Changes no container.
//!
//! Suppose that a container of another service uses `network_mode: "container:vpn"`. Once this run
//! has replaced `vpn`, that container has no network, and must not wait for its own schedule.

use std::collections::BTreeSet;

use crate::run::applied::Applied;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use renew_clients::docker::engine::Container;
use renew_core::decide::plan::{Action, Step};

/// Gives a run to each service that shares a namespace or the volumes of a container which this run
/// has replaced or started. That run sees the damage in its own containers, and repairs it.
pub fn queue_repairs(scope: RunScope<'_>, plan: &Plan, applied: &Applied) {
    // Collect the compose services whose containers the run has restarted, acted on other than by a
    // signal, or stopped for a snapshot.
    let mut started = applied.restarted_dependents.clone();
    started.extend(applied.tried.iter().filter(|it| it.step != Step::Signal).map(Action::key));
    started.extend(applied.stopped_early.iter().map(Container::key));
    let mut dependents = BTreeSet::new();
    for container in started.iter().flat_map(|key| plan.observation.containers_of(key)) {
        dependents.extend(scope.cx.worktree.ownership().dependents(&container.name));
    }
    dependents.remove(scope.name());
    for dependent in dependents {
        log::debug!("{dependent} comes next: it shares with a container of {}", scope.name());
        scope.cx.queue.repair_next(scope.name(), &dependent);
    }
}
