//! Brings a compose service that is down back in its last deployed version (the current release),
//! if git's version cannot be created.
//!
//! Suppose that `web` has stopped, and the newest commit gives it a port that is taken. A plain
//! veto would leave `web` down until somebody fixes the commit, so this check of the admit step
//! plans the old `web` instead. A container that has started on a file which a power cut has torn
//! counts as down. The check only changes the plan.

use std::collections::BTreeSet;

use super::handover::{PredictRun, waiting_givers};
use super::preflight::denied_privileges;
use super::{missing_images, networks};
use crate::preflight::vetoes::{Extent, Source};
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::run::targets::settled::is_refused_elsewhere;
use renew_base::problem::Problem;
use renew_core::decide::effective_version::{Waiter, Why};
use renew_core::decide::plan::{Action, Memory, Reason, RefusalKind, ServiceKey, Step, refusals};
use renew_core::state::Record;

/// Finds the compose services that are down and cannot follow git, and plans to heal them. Those
/// that this run has `tried` already are left out.
pub fn fall_back(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &Record,
    tried: &[Action],
    predict_run: PredictRun,
) -> Result<(), Problem> {
    let mut down = plan.remaining(tried);
    down.retain(|action| {
        is_down_and_wanted(plan, record, action) || needs_release(plan, record, action)
    });
    if down.is_empty() {
        return Ok(());
    }
    // Collect the reasons for which git's version of these containers cannot be created.
    let mut impossible = networks::on_the_way_forward(scope, plan, &plan.remaining(tried))?;
    impossible.extend(super::preflight::impossible(scope, plan, &down, &[])?);
    // A container that hands a port or data to another service (a giver) keeps it while that
    // service is not ready. The point of that is to go on serving, so the giver must not stay down
    // meanwhile.
    if down.iter().any(|action| action.step == Step::Recreate) {
        impossible.extend(waiting_givers(scope, plan, &plan.remaining(tried), predict_run)?);
    }
    // These wait because they belong with another change, whose image could not be pulled.
    let tied = missing_images::blocked(plan, &down);
    let mut blocked = BTreeSet::new();
    for action in &down {
        let key = action.key();
        let denied = denied_privileges(&plan.target, record, std::slice::from_ref(action));
        // The first of these is reported: a missing image, a failed check, a denied privilege.
        let obstacles = [plan.image_problem(action), impossible.get(&key), denied.as_ref()];
        let obstacle = obstacles.into_iter().flatten().next().cloned();
        if tied.contains_key(&key) {
            // The missing image is the error of the run.
            blocked.insert(key);
        } else if obstacle.is_some()
            || is_refused_its_content(plan, action)
            || needs_release(plan, record, action)
        {
            // The veto carries the error, if there is one. It does not stop the healing action.
            plan.vetoes.add(Source::Down, Extent::LeftOut, obstacle);
            blocked.insert(key);
        }
    }
    if blocked.is_empty() { Ok(()) } else { plan_healing(scope, plan, record, blocked) }
}

/// Replaces the actions of the `blocked` compose services, and no others, by actions that heal them
/// from the current release.
///
/// A finished one-shot is not healed, and neither is a compose service whose old image is
/// unavailable. These are taken off the wait list again, and keep their blocked action.
fn plan_healing(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &Record,
    mut blocked: BTreeSet<ServiceKey>,
) -> Result<(), Problem> {
    let waiters = blocked.iter().cloned().map(Waiter::ComposeService);
    // Plan again with the blocked ones on the wait list, which keeps them on their release. `wait`
    // puts the new plan into `plan.actions`, and returns the old actions.
    let mut old_actions = plan.wait(scope, record, &[], waiters, &Why::Down)?;
    // Take each usable healing action over into the old plan. Those without one stay in `blocked`.
    for action in &mut old_actions {
        if let Some(healing) = plan.actions.iter().find(|healing| healing.key() == action.key())
            && healing.step != Step::Nothing
            && (!healing.pull || plan.image_problem(action).is_none())
            && blocked.remove(&action.key())
        {
            action.clone_from(healing);
        }
    }
    plan.actions = old_actions;
    if blocked.is_empty() {
        return Ok(());
    }
    for key in blocked {
        plan.target.found_waits.remove(&Waiter::ComposeService(key), &Why::Down);
    }
    plan.observe_again(scope, record)
}

/// Returns true if a compose service was deployed before and is down, and git wants new containers
/// for it. That includes a change which is refused for its content or its privileges.
fn is_down_and_wanted(plan: &Plan, record: &Record, action: &Action) -> bool {
    let key = action.key();
    let is_wanted = action.makes()
        || is_refused_its_content(plan, action)
        || denied_privileges(&plan.target, record, std::slice::from_ref(action)).is_some();
    is_wanted
        && record.service(&key).is_some()
        && plan.target.follows_git(&key)
        && (!plan.is_running(&key) || is_on_torn_file(plan, &key))
}

/// Returns true if an action is refused, and only the release can repair its compose service.
/// Either the release was made in another directory or with other mounts or networks than git
/// declares, or a container has started on a torn file.
fn needs_release(plan: &Plan, record: &Record, action: &Action) -> bool {
    is_refused_elsewhere(record, action)
        || action.reason == Reason::Refused && is_on_torn_file(plan, &action.key())
}

fn is_on_torn_file(Plan { observation, .. }: &Plan, key: &ServiceKey) -> bool {
    observation.facts_of(key).any(|fact| observation.observed.torn.contains_key(&fact.id))
}

/// Returns true if the data guard refuses an action because the new image has moved its `VOLUME`,
/// or for an encrypted secret. The data guard is the planner's check for changes that could harm
/// data.
fn is_refused_its_content(plan: &Plan, action: &Action) -> bool {
    let Plan { target, observation, .. } = plan;
    action.reason == Reason::Refused
        && refusals(&target.desired, &Memory::default(), &observation.observed).iter().any(
            |refusal| {
                matches!(
                    refusal.kind,
                    RefusalKind::VolumeMoved
                        | RefusalKind::EncryptedSecret
                        | RefusalKind::EncryptedInPlace
                ) && refusal.project == action.project
                    && refusal.services.contains(&action.compose_service)
            },
        )
}
