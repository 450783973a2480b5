//! The observe step of a run, with a short cut for a *settled* service, one that needs no work.
//! Changes nothing.
//!
//! Most runs find nothing to do, so the runs of a round share one poll of the engine and one
//! reading of git. Such facts may be some seconds old. They are good enough to find that there is
//! nothing to do, and for nothing else: a run that finds work polls the engine itself, and has its
//! pass (the fetch and the runs after it) repeated if that has not asked the remote.

use std::sync::atomic::Ordering;

use super::files::stack_files;
use super::images::tags;
use super::{Target, started_by_hand};
use crate::observe::Observation;
use crate::run::scope::RunScope;
use renew_base::problem::Problem;
use renew_clients::connections::freshness::Freshness;
use renew_clients::docker::engine::Outgoing;
use renew_clients::wait::{Halt, Resumable};
use renew_core::decide::plan::{Action, Gist, Reason, RefusalKind, Step};
use renew_core::state::{Record, leases};
use renew_stacks::source::worktree::Moving;

/// Observes a service. If the result shows work to do, it comes from this run's own poll of the
/// engine and this pass's own request to the remote.
///
/// # Errors
/// Fails if the engine does not answer. Halts with [`Halt::Repeat`] if the run needs fresher facts
/// about the repository.
pub fn observe(
    scope: RunScope<'_>,
    target: &mut Target,
    record: &Record,
) -> Resumable<Observation> {
    if scope.is_preview() {
        return Ok(target.observe(scope, record, &[].into())?);
    }
    let round = &scope.cx.clients.round;
    // A fault that the engine has reported so far is covered by the observation that follows.
    scope.cx.clients.fault.store(false, Ordering::SeqCst);
    let is_shared = round.engine_poll().is_some();
    let observation = target.observe(scope, record, &[].into());
    round.end_engine_poll();
    let observation = observation?;
    // A step has found the shared facts insufficient, for example because it had to start git.
    if let Some(needed) = round.needed() {
        return Err(Halt::Repeat(needed));
    }
    // What is known about the repository comes from another pass (`Shared`), from reading it with a
    // recent answer of the remote (`Local`), or from asking the remote (`Own`).
    let freshness = round.freshness.get();
    if (is_shared || freshness != Freshness::Own) && !has_work(scope, target, &observation)? {
        if freshness == Freshness::Shared && needs_git(target) {
            return Err(Halt::Repeat(Freshness::Local));
        }
        return Ok(observation);
    }
    // The run may change something. Later runs must not use an earlier poll, and this one replaces
    // whatever shared facts it has used.
    round.expect_change();
    if freshness != Freshness::Own {
        return Err(Halt::Repeat(Freshness::Own));
    }
    Ok(if is_shared { target.observe(scope, record, &[].into())? } else { observation })
}

/// Returns true if the run may pull, move files, change containers or judge an earlier change.
fn has_work(
    scope: RunScope<'_>,
    target: &Target,
    observation: &Observation,
) -> Result<bool, Problem> {
    let actions = target.actions(observation);
    // The files that may move into the working tree, apart from those already kept back on purpose.
    let moving = target.moving().except(stack_files::kept_by_last_run(target, &observation.record));
    Ok(actions.iter().any(|action| action.pull || action.step != Step::Nothing)
        || actions.iter().any(|action| is_refused_elsewhere(&observation.record, action))
        // The run has to wait for a search, which may clear a change.
        || !target.unmounted.awaited.is_empty()
        // A container would get a secret that is still encrypted.
        || target.desired.stacks.iter().any(|stack| !stack.encrypted_files.is_empty())
        // A change has yet to be verified.
        || !observation.unverified.is_empty()
        // A container that git has dropped, and that is to be stopped, runs.
        || observation.containers.iter().any(|it| observation.stopped_orphans.is_up(it))
        // A rollback has yet to be checked, or to restore data.
        || observation.record.awaits_way_back()
        // An old container that was renamed to make way for its successor is still there.
        || observation.containers.iter().any(|container| Outgoing::of(container).is_some())
        // A build may have left temporary image names behind.
        || !observation.record.images.private.is_empty()
        || !tags::moves(scope, target, observation, &[])?.is_empty()
        // A compose file that was kept back has moved since.
        || stack_files::is_torn_apart(scope, target, &observation.record)?
        || !started_by_hand::find(scope.cx.clients, target, observation)?.is_empty()
        // A host that keeps a slot of the lease (which limits how many hosts change at once) needs
        // the newest commit: an older one would look like a revert.
        || scope.service.lease.is_some() && leases::path(&scope.cx.state, scope.name()).exists()
        // A file that may move is not yet as the target commit has it.
        || moving != Moving::Nothing && target.unmoved(scope)?.0.iter().any(|path| moving.includes(path)))
}

/// Returns true if even a run without work checks files with git: those that a rollback has
/// restored, and those in large file storage.
fn needs_git(target: &Target) -> bool {
    target.decision.going_back().next().is_some()
        || target.stacks.list.iter().any(|stack| !stack.resolved.large.is_empty())
}

/// Returns true if an action is refused because the release was made in another directory, or with
/// other mounts, networks or files of its build than git has. Nothing may be created from git then, since data
/// could stay behind, so only the current release can heal the compose service.
pub fn is_refused_elsewhere(record: &Record, action: &Action) -> bool {
    let is_for = |kind: RefusalKind| action.gist == Gist::Obstacle(kind.name().to_owned());
    let is_remade_otherwise =
        [RefusalKind::MountMoved, RefusalKind::Network, RefusalKind::UntrackedFiles]
            .into_iter()
            .any(is_for);
    action.reason == Reason::Refused
        && record.service(&action.key()).is_some_and(|recorded| {
            // Another directory always counts. Other mounts or networks count only if no image is
            // running, so that there is something to heal.
            recorded.elsewhere.is_some()
                || (is_remade_otherwise || !recorded.mounted_otherwise.is_empty())
                    && action.image.running.is_none()
        })
}
