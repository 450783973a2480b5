//! Finds the compose services for which a signal, or no action, would not deliver changed files, and
//! has them recreated whatever `files_action` says. Changes no container.
//!
//! A container in a crash loop is not there to take a signal, and its next restart would count against
//! the fix. A writer of a file under `git_wins` has to stop anyway, or it might overwrite git's content.

use super::git_wins::Writers;
use crate::observe::Observation;
use crate::run::scope::RunScope;
use renew_base::problem::Problem;
use renew_clients::docker::engine::State;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Desired, FilesAction};

/// Finds those compose services.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn ruled_out(
    scope: RunScope<'_>,
    git_wins: &Writers,
    desired: &Desired,
    seen: &Observation,
) -> Result<Keys, Problem> {
    let mut keys = Keys::from_iter(git_wins.values().flatten().cloned());
    let mut signalled = Keys::new();
    for (key, declared) in desired.services() {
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
    Ok(keys)
}

/// Has changed files recreate the compose services with these `keys`.
pub fn recreate(desired: &mut Desired, keys: &Keys) {
    for stack in &mut desired.stacks {
        for key in keys.iter().filter(|key| key.project == stack.project) {
            let Some(policy) = stack.services.get_mut(&key.service).map(|it| &mut it.policy) else {
                continue;
            };
            policy.recreate_on.files |= policy.files != FilesAction::Recreate;
            policy.files = FilesAction::Recreate;
        }
    }
}
