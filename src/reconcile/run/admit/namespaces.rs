//! Blocks the changes that renew cannot carry out or verify because it runs in a container that
//! lacks a namespace of the host.
//!
//! Without the host's network namespace, for example, `health.local_url` would not reach this host,
//! and so could not verify a change. This is a check of the admit step, and changes nothing.

use crate::preflight::Blocked;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::sites::named;
use renew_base::maps::IntoMap;
use renew_base::problem::Problem;
use renew_base::sys::container::{self, Namespace};
use renew_clients::docker::own_container::require_namespace;
use renew_core::config::Check;
use renew_core::decide::plan::{Action, Step};

/// Finds the `actions` that could not be carried out or verified as configured. Only a signal or a
/// replacement that follows git counts, so healing is never among them.
pub fn blocked(scope: RunScope<'_>, plan: &Plan, actions: &[&Action]) -> Blocked {
    let changes = actions.iter().filter(|action| action.follows() || action.step == Step::Signal);
    changes
        .filter_map(|action| Some((action.key(), check(scope, plan, action.step).err()?)))
        .into_map()
}

fn check(scope: RunScope<'_>, plan: &Plan, step: Step) -> Result<(), Problem> {
    let service = scope.service;
    if service.health.local_url.is_some() {
        require_namespace(Namespace::Network, "health.local_url would not reach this host")?;
    }
    let (stacks, blocks) =
        (plan.target.effective_stacks(), &plan.observation.record.settings.latest);
    if service.verify.sites == Check::Demanded
        && container::lacks(Namespace::Network)
        && !named::of_stacks(&stacks.list, blocks).is_empty()
    {
        require_namespace(Namespace::Network, "verify.sites would not reach this host's proxy")?;
    }
    match step {
        Step::Signal => require_namespace(
            Namespace::Pid,
            "a signal would end the restart policy of its container",
        ),
        Step::Recreate if service.verify.ports == Check::Demanded => {
            require_namespace(Namespace::Pid, "verify.ports cannot see who listens")
        }
        _ => Ok(()),
    }
}
