//! Keeps a container from being replaced while a paused service shares one of its namespaces.
//!
//! Suppose that `client` has `network_mode: "container:vpn"` and belongs to another service.
//! Replacing `vpn` leaves `client` with a dead network. Normally the service of `client` gets a run
//! right afterwards, which repairs that, but a paused service is not repaired. This is a check of
//! the admit step, and changes nothing.

use crate::preflight::Blocked;
use crate::run::pause::paused;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use renew_base::problem::{Cause, Problem};
use renew_clients::docker::engine::{Container, State};
use renew_core::decide::next_command::NextCommand;
use renew_core::decide::plan::{Action, Parent, Step};
use renew_stacks::model::sharing::ties;
use renew_stacks::model::views::ServiceView;

/// Finds the `actions` that would take a namespace from a running container of a paused service. A
/// repair, such as replacing an unhealthy container, goes ahead.
pub fn blocked(scope: RunScope<'_>, plan: &Plan, actions: &[&Action]) -> Result<Blocked, Problem> {
    let mut blocked = Blocked::new();
    for action in actions.iter().filter(|it| it.step == Step::Recreate && !it.reason.is_repair()) {
        let key = action.key();
        for parent in plan.observation.containers_of(&key).filter(|it| plan.observation.works(it)) {
            // These are the names of the services that refer to the container by its name.
            let dependents = scope.cx.worktree.ownership().dependents(&parent.name);
            for name in dependents {
                if let Some(service) = scope.cx.config.service(&name)
                    && paused(scope.cx, service)?.is_some()
                    && runs_within(scope, &name, parent)?
                {
                    let message =
                        format!("{name} shares a namespace of {}, and is paused", key.service);
                    let resolution = format!(
                        "run {}, or stop its containers",
                        NextCommand::Resume.command(&name)
                    );
                    blocked.insert(
                        key.clone(),
                        Problem::engine(Cause::NotReached, message, resolution),
                    );
                }
            }
        }
    }
    Ok(blocked)
}

/// Returns true if a container of a service runs in a namespace of `parent`.
fn runs_within(scope: RunScope<'_>, service: &str, parent: &Container) -> Result<bool, Problem> {
    let parent = Parent::Container(parent.name.clone());
    // The record (the service's state file) has each compose service as it was deployed.
    for (key, recorded) in scope.cx.state.record(service)?.services() {
        if ties(ServiceView::recorded(recorded))
            .iter()
            .any(|it| it.shared.is_namespace() && it.parent == parent)
        {
            let containers = scope.cx.clients.engine()?.containers(&key.project)?;
            if containers.iter().any(|it| it.belongs_to(&key) && it.state == State::Running) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}
