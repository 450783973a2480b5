//! Finds the compose services for which a signal, or no action, would not deliver changed files, and
//! has them recreated whatever `files_action` says. Changes no container.
//!
//! A container in a crash loop is not there to take a signal, and its next restart would count against
//! the fix. A writer of a file under `git_wins` has to stop anyway, or it might overwrite git's content.

use crate::decide::needs::Keys;
use crate::decide::plan::FilesAction;
use crate::docker::engine::State;
use crate::problem::Problem;
use crate::reconcile::observe::Observation;
use crate::reconcile::run::scope::RunScope;
use crate::reconcile::run::targets::Target;

/// # Errors
/// Fails if the engine does not answer.
pub fn rule_out(
    scope: RunScope<'_>,
    target: &mut Target,
    seen: &Observation,
) -> Result<(), Problem> {
    let mut keys = Keys::from_iter(target.git_wins.values().flatten().cloned());
    let mut signalled = Keys::new();
    for (key, declared) in target.desired.services() {
        let has_other_files =
            seen.record.service(&key).is_some_and(|it| it.files != declared.files);
        if has_other_files && matches!(declared.policy.files, FilesAction::Signal(_)) {
            signalled.insert(key);
        }
    }
    if !signalled.is_empty() {
        let looping = seen.looping(scope.cx.clients, scope.service)?;
        let restarting = seen.containers.iter().filter(|it| it.state == State::Restarting);
        let crashing = restarting.chain(looping).map(|it| it.key());
        keys.extend(crashing.filter(|key| signalled.contains(key)));
    }
    let fallback = target.fallback.as_mut().map(|it| &mut it.desired);
    for stack in fallback.into_iter().chain([&mut target.desired]).flat_map(|it| &mut it.stacks) {
        for key in keys.iter().filter(|key| key.project == stack.project) {
            let Some(policy) = stack.services.get_mut(&key.service).map(|it| &mut it.policy) else {
                continue;
            };
            policy.recreate_on.files |= policy.files != FilesAction::Recreate;
            policy.files = FilesAction::Recreate;
        }
    }
    Ok(())
}
