//! Tells the planner which containers of a project no stack runs. Changes nothing.
//!
//! Several services may share a project, so a container that this one does not declare may be
//! another's. And a container in a profile that is off is an orphan only if renew has deployed it:
//! `docker compose --profile debug up -d` by hand starts one that is to stay.

mod dropped_by_host;

use super::other_services;
use crate::observe::Observation;
use crate::run::scope::RunScope;
use renew_core::decide::plan::{Desired, Orphans, ServiceKey};
use renew_stacks::stack::Stacks;

/// Completes the known compose services of what is desired `in_git`, and of its `fallback`. It is
/// costly to resolve the other services, so that happens only if there may be an orphan.
pub fn learn(
    scope: RunScope<'_>,
    stacks: &Stacks,
    observation: &Observation,
    in_git: &mut Desired,
    fallback: Option<&mut Desired>,
) {
    // A run observes several times, and this search may start compose.
    if in_git.dropped_by_host.is_empty() {
        in_git.dropped_by_host = dropped_by_host::find(scope, stacks, &observation.record);
    }
    let is_inactive = |key: &&ServiceKey| {
        let mut own = stacks.list.iter().filter(|stack| stack.project() == key.project);
        !stacks.declares_in(key) && own.any(|stack| stack.resolved.services.contains(&key.service))
    };
    let may_remove = scope.service.orphans != Orphans::Keep;
    let inactive = observation.observed.tenures.keys().filter(is_inactive);
    let switched_off =
        Vec::from_iter(inactive.filter(|key| may_remove && !runs_for_other(scope, key)));

    for desired in [in_git].into_iter().chain(fallback) {
        let has_unknown = observation.containers.iter().any(|container| {
            let known = desired.known_services.get(&container.project);
            known.is_some_and(|names| !names.contains(&container.compose_service))
        });
        if has_unknown || !switched_off.is_empty() {
            desired.learn(&scope.cx.declared_by_others(scope.service, scope.lock));
        }
        for &key in &switched_off {
            // A fallback has it while its removal waits.
            if desired.service(key).is_none()
                && let Some(known) = desired.known_services.get_mut(&key.project)
            {
                known.remove(&key.service);
                desired.switched_off.insert(key.clone());
            }
        }
    }
}

/// Returns true if another service of this host has the compose service in an active profile.
fn runs_for_other(scope: RunScope<'_>, key: &ServiceKey) -> bool {
    let mut others = other_services::all(scope).filter_map(|it| other_services::resolve(scope, it));
    others.any(|(stacks, _)| stacks.declares_in(key))
}
