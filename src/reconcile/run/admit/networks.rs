//! Vetoes the containers that need a changed network which cannot be recreated.
//!
//! A network gets a new definition, such as another subnet, only by being removed and created
//! again, and it can be removed only if every container on it goes too. So this check of the admit
//! step looks at all actions together, after the checks of single containers. It changes nothing.

use super::blocked;
use crate::apply::changed_networks::changes_topology;
use crate::preflight::changed_networks::{Recreation, blocked_by_fixed_address, examine};
use crate::preflight::vetoes::Source;
use crate::preflight::{Blocked, Preflight};
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use renew_base::problem::Problem;
use renew_core::decide::plan::{Action, ServiceKey};

/// Vetoes the compose services that cannot be created because a network has to stay as it is. Their
/// old containers stay too, and may keep a further network from going, so the check repeats until
/// it finds nothing new.
pub fn veto(scope: RunScope<'_>, plan: &mut Plan, tried: &[Action]) -> Result<(), Problem> {
    while has_any(plan) {
        let todo = blocked::expected(scope, plan, tried)?;
        let mut blocked = on_the_way_forward(scope, plan, &todo)?;
        blocked.extend(on_the_way_back(scope, plan, &todo)?);
        if blocked.is_empty() {
            break;
        }
        plan.vetoes.add_services(Source::Network, blocked);
    }
    Ok(())
}

/// Finds the `actions` that follow git onto a changed network which cannot be recreated. Only a
/// change that an operator has accepted counts, since the planner refuses the others anyway.
pub fn on_the_way_forward(
    scope: RunScope<'_>,
    Plan { target, observation, .. }: &Plan,
    actions: &[Action],
) -> Result<Blocked, Problem> {
    let mut blocked = Blocked::new();
    if scope.is_rollback() {
        return Ok(blocked);
    }
    let following =
        Vec::from_iter(actions.iter().filter(|it| target.follows_git(&it.key())).cloned());
    let preflight =
        Preflight::new(scope.cx.clients, &target.stacks, observation, &following, scope.top());
    for (stack, desired) in target.stacks.list.iter().zip(&target.desired.stacks) {
        for network in examine(&preflight, stack, desired, &observation.record)? {
            // `renew accept` stores the fingerprint of the refusal.
            if let Recreation::Impossible(_, problem) = network.recreation
                && observation.record.accepted.contains(&network.refusal.fingerprint)
            {
                let keys = network
                    .services_to_create
                    .iter()
                    .map(|it| ServiceKey::new(&network.refusal.project, it));
                blocked.extend(keys.map(|key| (key, problem.clone())));
            }
        }
    }
    Ok(blocked)
}

/// Finds the `actions` whose fixed address lies outside a network that a rollback cannot recreate.
fn on_the_way_back(
    scope: RunScope<'_>,
    Plan { target, observation, .. }: &Plan,
    actions: &[Action],
) -> Result<Blocked, Problem> {
    let (stacks, mut blocked) = (target.effective_stacks(), Blocked::new());
    let preflight = Preflight::new(scope.cx.clients, stacks, observation, actions, scope.top());
    for (stack, desired) in stacks.list.iter().zip(&target.effective().stacks) {
        for network in examine(&preflight, stack, desired, &observation.record)? {
            // The network stays as it is, which blocks only an address outside it.
            if let Recreation::Impossible(staying, why) = &network.recreation
                && (network.returns_to_release || scope.is_rollback())
            {
                blocked.extend(blocked_by_fixed_address(&preflight, staying, why));
            }
        }
    }
    Ok(blocked)
}

/// Returns true if the plan creates a container in a project that has a changed network.
fn has_any(Plan { target, observation, actions, .. }: &Plan) -> bool {
    actions.iter().filter(|action| action.makes()).any(|action| {
        // The effective version has the deployed definition in place of each change that waits.
        let mut versions = [&target.desired, target.effective()].into_iter();
        versions.any(|desired| changes_topology(desired, &observation.record, &action.project))
    })
}
