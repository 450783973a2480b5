//! The checks of the admit step that look at the plan of one service, and arrange nothing with
//! other services. They run before any container stops, and change no container.
//!
//! `impossible` gathers every reason for which a new container is known to fail, such as a taken
//! port or a file that cannot be updated. The other functions turn what the plan already shows into
//! vetoes (reasons not to take an action), or wait for the repository.

use super::{
    blocked, denied, left_files, missing_images, namespaces, own_stack, paused_dependents, writers,
};
use crate::apply::sequence::blocked_by_unhealthy;
use crate::preflight::accepted::refuses;
use crate::preflight::exposure::not_accepted;
use crate::preflight::handover_sequence::{inner_handovers, unready};
use crate::preflight::vetoes::{Extent, Source};
use crate::preflight::{Blocked, Preflight};
use crate::run::images::pull_jobs;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::run::snapshots::snapshot_need;
use crate::run::targets::Target;
use crate::run::targets::files::stack_files::KeptFiles;
use renew_base::problem::{Cause, Problem};
use renew_clients::docker::engine::ContainerId;
use renew_clients::wait::{LockWait, Resumable};
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Action, Reason, ServiceKey};
use renew_core::state::Record;
use renew_stacks::source::worktree::Moving;
use renew_stacks::stack::Stack;
use renew_stacks::stack::containment::not_allowed;

/// Finds the handovers within the plan, in which one compose service gives a port, a name, an
/// address or data to another. If one side cannot change, the other side gets a veto too.
pub fn line_up_turns(scope: RunScope<'_>, plan: &mut Plan, tried: &[Action]) {
    // New containers come from the effective stacks, which have the deployed version in place of
    // each change that waits. A handover is called a turn, and its receiving side the taker.
    let (remaining, effective) = (plan.remaining(tried), &plan.target.effective_stacks().list);
    let declared: &[Stack] = if scope.is_rollback() { &[] } else { &plan.target.stacks.list };
    plan.handovers = inner_handovers(effective, declared, &plan.observation, &remaining);
    // If the plan puts a taker off until a later run, its giver keeps the resource until then.
    let (later, now): (Vec<_>, Vec<_>) =
        plan.handovers.iter().cloned().partition(|it| it.taker_waits);
    let waiting_takers = later.iter().map(|turn| turn.taker.clone()).collect();
    plan.vetoes.add_services(Source::Delay, unready(&later, &waiting_takers));
    // A rollback restores each side of a handover even if the other side is blocked.
    if !scope.is_rollback() {
        plan.vetoes.add_services(Source::Preflight, unready(&now, &plan.vetoed(&remaining)));
    }
}

/// Adds vetoes for the changes that the planner or the quorum gate has refused or deferred. Their
/// containers stay as they are, so their files in the working tree have to stay too. Also chooses
/// the files that may move to the new commit.
pub fn veto_refused(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &Record,
    tried: &[Action],
) -> Result<(), Problem> {
    let Plan { target, observation, actions, vetoes, .. } = plan;
    if refuses(actions, &target.stacks, &target.desired, observation) {
        vetoes.add_without_error(Source::Refusal);
    }
    vetoes.add(Source::Privilege, Extent::LeftOut, denied_privileges(target, record, actions));
    // Work out which version each compose service has once the possible changes are made. That
    // decides which of the files that define a stack, such as its compose file, move.
    if !scope.is_preview() {
        let mut going_ahead = blocked::expected(scope, plan, tried)?;
        going_ahead.extend_from_slice(tried);
        going_ahead.retain(|action| plan.target.follows_git(&action.key()));
        let decision = plan.effective_versions(&plan.remaining(&going_ahead), &Keys::new());
        plan.kept_files =
            KeptFiles::choose(scope, &plan.target, &plan.observation.record, &decision)?;
    }
    let Plan { target, actions, vetoes, moving, kept_files, .. } = plan;
    *moving = kept_files.adjust(target.moving());
    // A stack that was deleted from git keeps its files for as long as it keeps its containers.
    let lingers =
        target.desired.leaving.is_some() && actions.iter().any(|it| it.reason == Reason::Deferred);
    if lingers || *moving == Moving::Nothing {
        vetoes.add_without_error(Source::Deferral);
    }
    Ok(())
}

/// Waits while another run holds the lock of the repository, if files are to move. The step that
/// moves them takes the lock itself, and reports any failure.
pub fn await_repository(
    scope: RunScope<'_>,
    target: &Target,
    wait: &mut LockWait,
) -> Resumable<()> {
    // No wait is needed if all files are up to date. There is none either if a compose service
    // stays on its deployed version (the target has a `fallback`).
    let may_move =
        target.fallback.is_none() && target.unmoved(scope).is_ok_and(|it| !it.0.is_empty());
    let repository = scope.cx.worktree.repository.filter(|_| may_move);
    repository.map_or(Ok(()), |repository| repository.await_free(wait))
}

/// Finds the `actions` that are known to fail, assuming that the containers `leaving` give way.
pub fn impossible(
    scope: RunScope<'_>,
    plan: &Plan,
    actions: &[Action],
    leaving: &[ContainerId],
) -> Result<Blocked, Problem> {
    let Plan { target, observation, .. } = plan;
    let preflight = Preflight::new(
        scope.cx.clients,
        target.effective_stacks(),
        observation,
        actions,
        scope.top(),
    );
    // Check names, images, networks, volumes, paths and ports.
    let mut impossible = preflight.in_pass(scope.cx, scope.name()).giving_way(leaving).blocked()?;
    if !scope.is_rollback() {
        // These checks do not hold up a return to the deployed version.
        let forward: Vec<&Action> = actions.iter().filter(|a| !target.restores(&a.key())).collect();
        impossible.extend(blocked_by_unhealthy(&forward, &target.stacks.depends_on(), observation));
        impossible.extend(denied::blocked(scope, plan, &forward));
        impossible.extend(left_files::blocked(scope, plan, &forward)?);
        impossible.extend(namespaces::blocked(scope, plan, &forward));
        impossible.extend(paused_dependents::blocked(scope, plan, &forward)?);
        // Unlike those, this holds up `renew rollback` too.
        impossible.extend(own_stack::blocked(scope, plan, actions));
    }
    // Check the further images that a container needs, and for blank or encrypted values.
    impossible.extend(pull_jobs::without_helpers(scope, plan, actions));
    impossible.extend(plan.bad_values(scope, actions)?);
    // These last problems count only for a compose service that has no other.
    for (key, problem) in snapshot_need::blocked(scope, plan, actions)
        .into_iter()
        .chain(missing_images::blocked(plan, actions))
        .chain(writers::blocked(scope, plan, actions, leaving)?)
    {
        impossible.entry(key).or_insert(problem);
    }
    Ok(impossible)
}

/// The problem of `actions` that were refused for privileges which are neither allowed nor
/// accepted.
pub fn denied_privileges(target: &Target, record: &Record, actions: &[Action]) -> Option<Problem> {
    let refused = actions.iter().filter(|action| action.reason == Reason::Refused);
    let refused: Vec<ServiceKey> = refused.map(Action::key).collect();
    not_allowed(&target.desired, refused.iter().cloned())
        .or_else(|| not_accepted(&target.desired, record, &refused))
}

/// The problem of a compose service that cannot be rolled back because its old image is
/// unavailable.
pub fn missing_rollback_image(plan: &Plan) -> Option<Problem> {
    plan.actions.iter().filter(|action| plan.target.restores(&action.key())).find_map(|action| {
        let problem = plan.vetoes.image(action.image.declared.as_ref()?)?;
        let name = &action.compose_service;
        let message = format!("{name} cannot go back to the version before: {}", problem.message);
        Some(Problem::engine(Cause::RollbackImpossible, message, problem.resolution.clone()))
    })
}
