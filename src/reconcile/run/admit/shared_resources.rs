//! Keeps the runs of related services from overlapping, so that neither is blamed for the other's
//! change. Changes no container.
//!
//! While one run waits, for a health check say, other runs go ahead. But if `db` replaced its
//! container while `shop`, which uses its network, is being verified, `shop` might fail and be
//! rolled back. So each run tells the queue which resources it owns (may change) and uses, and
//! waits for an unfinished run if one of the two owns a resource that the other owns or uses.

use crate::apply::changed_networks;
use crate::context::run_queue::{Contested, SharedResources};
use crate::preflight::quorum_gate::stops;
use crate::report::Gate;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use renew_core::decide::plan::{Parent, Resource, Step};
use renew_stacks::stack::providers::containers_of;

/// Registers the resources of this run. Returns true if the run has to begin again once a related
/// run of its pass has ended.
pub fn follows_another_run(scope: RunScope<'_>, plan: &Plan) -> bool {
    let queue = &scope.cx.queue;
    // A run is settled if it has nothing to do, and no earlier change is left to verify. It
    // registers nothing if no other run has registered resources.
    let is_settled = plan.observation.unverified.is_empty()
        && plan.actions.iter().all(|action| action.step == Step::Nothing && !action.pull);
    if is_settled && !queue.has_registrations() {
        return false;
    }
    queue.register_resources(scope.name(), resources(scope, plan));
    // A run that takes over a port never waits: the container that had the port has stopped
    // already, so nobody serves the port until this run is done.
    !scope.cx.clients.stop.is_changing() && queue.defer_if_related(scope.name())
}

/// Lists the resources that this run may change, and those that it relies on.
fn resources(scope: RunScope<'_>, plan: &Plan) -> SharedResources {
    let Plan { target, observation, actions, .. } = plan;
    let SharedResources { mut owns, mut uses } = SharedResources::default();
    uses.insert(Contested::Subnets);
    for project in target.stacks.projects() {
        if changed_networks::changes_topology(&target.desired, &observation.record, &project) {
            owns.insert(Contested::Subnets);
        }
        owns.insert(Contested::Project(project));
    }
    for stack in &target.stacks.list {
        owns.extend(containers_of(stack.model()).into_iter().map(Contested::Resource));
    }
    // Both git's version and the effective one count, which differ if a change waits. A stack
    // `makes` its own networks and volumes, and `takes` the external ones. A tie is a shared
    // namespace or `volumes_from`.
    for stack in target.desired.stacks.iter().chain(&target.effective().stacks) {
        owns.extend(stack.makes.iter().cloned().map(Contested::Resource));
        uses.extend(stack.takes.iter().cloned().map(Contested::Resource));
        for tie in stack.services.values().flat_map(|service| &service.ties) {
            if let Parent::Container(name) = &tie.parent {
                uses.insert(Contested::Resource(Resource::Container(name.clone())));
            }
        }
    }
    let service = scope.service;
    let needs_consent = service.pre_script.is_some() || service.health.peers_required > 0;
    // The gate refuses a stop if too few peers are healthy. That may only be because another run of
    // this pass is just replacing a peer, so a refused run waits for the consent too.
    let is_refused = plan.gate(scope).decision() == Gate::Refused;
    if is_refused || needs_consent && actions.iter().any(|action| stops(action, observation)) {
        owns.insert(Contested::Consent);
    }
    // Services of one lease group would refuse each other.
    if actions.iter().any(|action| stops(action, observation)) {
        owns.extend(service.lease.iter().map(|lease| Contested::Lease(lease.group.to_string())));
    }
    SharedResources { owns, uses }
}
