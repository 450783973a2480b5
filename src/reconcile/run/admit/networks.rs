//! The check of the networks that a plan has to recreate. Changes nothing.
//!
//! It looks at all actions together, since a network goes only if every container on it does.

use super::blocked;
use crate::decide::plan::{Action, ServiceKey};
use crate::problem::Problem;
use crate::reconcile::apply::changed_networks::changes;
use crate::reconcile::preflight::changed_networks::{Renewal, examine, stranded};
use crate::reconcile::preflight::vetoes::Source;
use crate::reconcile::preflight::{Blocked, Preflight};
use crate::reconcile::run::plan::Plan;
use crate::reconcile::run::scope::RunScope;

/// Vetoes what cannot be created because a network stays. That may keep a further network from going.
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

/// Finds the `actions` that follow git onto an accepted network which cannot be recreated.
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
    for stack in target.stacks.list.iter().zip(&target.desired.stacks) {
        for network in examine(&preflight, stack, &observation.record)? {
            if let Renewal::Impossible(_, problem) = network.renewal
                && observation.record.accepted.contains(&network.danger.fingerprint)
            {
                let keys =
                    network.members.iter().map(|it| ServiceKey::new(&network.danger.project, it));
                blocked.extend(keys.map(|key| (key, problem.clone())));
            }
        }
    }
    Ok(blocked)
}

/// Finds the `actions` that cannot do with a network which a rollback has to leave as it is.
fn on_the_way_back(
    scope: RunScope<'_>,
    Plan { target, observation, .. }: &Plan,
    actions: &[Action],
) -> Result<Blocked, Problem> {
    let (stacks, mut blocked) = (target.effective_stacks(), Blocked::new());
    let preflight = Preflight::new(scope.cx.clients, stacks, observation, actions, scope.top());
    for stack in stacks.list.iter().zip(&target.effective().stacks) {
        for network in examine(&preflight, stack, &observation.record)? {
            if let Renewal::Impossible(staying, why) = &network.renewal
                && (network.goes_back || scope.is_rollback())
            {
                blocked.extend(stranded(&preflight, staying, why));
            }
        }
    }
    Ok(blocked)
}

fn has_any(Plan { target, observation, actions, .. }: &Plan) -> bool {
    actions.iter().filter(|action| action.makes()).any(|action| {
        let mut versions = [&target.desired, target.effective()].into_iter();
        versions.any(|desired| changes(desired, &observation.record, &action.project))
    })
}
