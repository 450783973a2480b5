//! Runs the user's `pre_script`, which may prepare for a stop (by draining a host, say) or object
//! to it. An objection vetoes every action that stops a running container. This is the last check
//! of the admit step, so the script hears only of actions that have passed the other checks.

use super::blocked;
use crate::preflight::quorum_gate::stops;
use crate::preflight::vetoes::{Extent, Source};
use crate::run::applied::Applied;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::run::snapshots::snapshot_need;
use crate::scripts::Scripts;
use renew_base::problem::Problem;
use renew_core::decide::plan::Action;
use renew_core::decide::snapshots::Method;

/// Runs the script, provided that a running container would stop to follow git or a snapshot is
/// due.
pub fn ask(scope: RunScope<'_>, plan: &mut Plan, applied: &mut Applied) -> Result<(), Problem> {
    let actions = blocked::expected(scope, plan, &applied.tried)?;
    // An action that goes back to the deployed version is no reason to ask.
    let mut forward = actions.iter().filter(|action| !plan.target.restores(&action.key()));
    // The first start of a service does not wait for a snapshot.
    let stops_any = forward.any(|action| stops(action, &plan.observation))
        || !plan.snapshot.is_first_start
            && !snapshot_need::due(scope, plan, &actions, Method::Stopped).is_empty();
    if stops_any { ask_about(scope, plan, &actions, applied) } else { Ok(()) }
}

/// Runs the script for `actions`, once in a run. A preview only checks that it could be run.
pub fn ask_about(
    scope: RunScope<'_>,
    plan: &mut Plan,
    actions: &[Action],
    applied: &mut Applied,
) -> Result<(), Problem> {
    let scripts = Scripts::new(scope.cx, scope.service, &applied.previous_commit);
    let objection = match scope.is_preview() {
        // The script has agreed or objected earlier in this run.
        _ if applied.script_agreed || plan.vetoes.has(Source::Script) => return Ok(()),
        // A preview skips the check if another error would hide its result.
        true => plan.vetoes.would_show(Source::Script).then(|| scripts.unusable()).flatten(),
        false => scripts.before(&plan.target.stacks, actions, &plan.observation.observed)?,
    };
    applied.script_agreed = objection.is_none() && scope.service.pre_script.is_some();
    plan.vetoes.add(Source::Script, Extent::Stops, objection);
    Ok(())
}
