//! The step of a run that moves the files of a service: forward to the target, and back for compose
//! services that are rolled back.

use std::collections::{BTreeMap, BTreeSet};

use super::applied::Applied;
use super::checks::Checks;
use super::scope::{LockedRecord, RunScope};
use super::shared_files;
use super::target::Target;
use crate::decide::plan::ServiceKey;
use crate::problem::{Problem, Trouble};
use crate::reconcile::source::unmoved::Unmoved;
use crate::reconcile::source::worktree::Moving;
use crate::reconcile::stack::containment::moves::refuse_redirected_mounts;
use crate::reconcile::wait::{LockWait, Resumable};
use crate::state::Record;

/// The result of moving the files.
pub(super) struct Moved {
    /// Files that are not as the target has them.
    pub unmoved: Unmoved,
    /// The reason why a move failed.
    pub problem: Option<Problem>,
}

/// Waits while another run has the repository, if files are to move. The move takes the lock itself,
/// and reports any failure.
pub(super) fn await_repository(
    scope: RunScope<'_>,
    target: &Target,
    wait: &mut LockWait,
) -> Resumable<()> {
    let may_move =
        target.fallback.is_none() && target.unmoved(scope).is_ok_and(|it| !it.0.is_empty());
    let repository = scope.cx.worktree.repository.filter(|_| may_move);
    repository.map_or(Ok(()), |repository| repository.await_free(wait))
}

/// Moves the files of a service. Nothing moves forward if the preflight or `pre_script` objects.
///
/// # Errors
/// Fails if renew is asked to stop, or git cannot compare the files.
pub(super) fn move_for(
    scope: RunScope<'_>,
    target: &Target,
    record: &LockedRecord<'_>,
    checks: &Checks,
    applied: &Applied,
) -> Result<Moved, Problem> {
    // A takeover is stored while the files that its containers were made from are still there.
    if record.memory().is_takeover()
        && let Err(problem) = record.store()
    {
        log::debug!("{problem}");
    }
    let mut forward = Ok(());
    if checks.may_move && applied.objection.is_none() {
        let used = target.stacks.used_paths(scope.top());
        forward = scope.cx.worktree.move_files(
            scope.service,
            &used,
            &checks.moving,
            refuse_redirected_mounts,
        );
    }
    shared_files::tell_others(scope, record);
    let back = move_back(scope, target, record, &checks.moving);
    match forward.and(back).err() {
        Some(problem) if problem.trouble == Trouble::Interrupted => Err(problem),
        problem => Ok(Moved { unmoved: target.unmoved(scope)?, problem }),
    }
}

/// Restores the files that rolled-back compose services mount. If no compose service follows git,
/// it restores all other files of the service too.
fn move_back(
    scope: RunScope<'_>,
    target: &Target,
    record: &Record,
    moving: &Moving,
) -> Result<(), Problem> {
    if target.fallback.is_none() {
        return Ok(());
    }
    // A file that a following compose service mounts as well stays at the target.
    let shared = match moving {
        Moving::AllBut(_) => files_of_followers(target),
        Moving::Nothing => BTreeSet::new(),
    };
    let mut by_commit: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    let mut mounted = BTreeSet::new();
    for key in target.waits().by_service.keys().filter(|key| target.restores(key)) {
        let mut files = BTreeSet::new();
        let mut commit = record.commit.as_str();
        if let Some(recorded) = record.service(key) {
            files.extend(recorded.files.keys().cloned());
            commit = recorded.files_commit(commit);
        }
        if let Some(desired) = target.desired.service(key) {
            files.extend(desired.files.keys().cloned());
        }
        by_commit.entry(commit).or_default().extend(&files - &shared);
        mounted.extend(files);
    }
    if *moving == Moving::Nothing && !by_commit.is_empty() {
        by_commit.entry(&record.commit).or_default().extend(&record.paths - &mounted);
    }
    for (commit, paths) in by_commit {
        if !commit.is_empty() && !paths.is_empty() {
            scope.cx.worktree.move_back(scope.service, &paths, commit, refuse_redirected_mounts)?;
        }
    }
    Ok(())
}

/// The files mounted by compose services that have no reason of their own to wait.
fn files_of_followers(target: &Target) -> BTreeSet<String> {
    let mut files = BTreeSet::new();
    for stack in &target.desired.stacks {
        for (name, service) in &stack.services {
            if !target.waits().by_service.contains_key(&ServiceKey::new(&stack.project, name)) {
                files.extend(service.files.keys().cloned());
            }
        }
    }
    files
}
