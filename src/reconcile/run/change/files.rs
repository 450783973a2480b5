//! The step of a run that updates the files of a service in the working tree, right before its
//! containers change.
//!
//! Containers mount these files, so each has to match the version that runs. If a commit changes
//! `nginx.conf`, the file moves forward to the target (the commit to deploy) together with the
//! change of `web`, and stays while that change waits. If `web` is rolled back, the file moves back
//! to the commit of its release. The same goes for the compose files, since `docker compose up -d`
//! by hand reads them.
//!
//! Two kinds of files are told apart. Mounted files are read by containers. Stack files define a
//! stack, as `compose.yml` does. A file is "unmoved" while the working tree does not have it as the
//! target does. `Moving` says which files may move forward: none, or all but those of the compose
//! services that wait or are only observed.
//!
//! While a change waits, the plan has chosen for each stack that it concerns whether the stack
//! files stay or move. That choice is a `KeptFiles`, and has two parts:
//!
//! - `staying()` lists the stacks that keep their older files, each as a `StackFiles`. If a commit
//!   only gives `db` a new image, which waits for approval, the old `compose.yml` stays.
//! - `following` has the paths that move to the target in spite of the wait. If the commit also
//!   changes `web`, which goes ahead, the new `compose.yml` is needed. With it follow the other
//!   files that compose reads for that stack, the files that it newly mounts, and the paths that no
//!   stack uses any more.

use std::collections::{BTreeMap, BTreeSet};

use crate::moved_data::moves;
use crate::observe::Observation;
use crate::preflight::vetoes::{Extent, Source};
use crate::run::plan::Plan;
use crate::run::scope::{LockedRecord, RunScope};
use crate::run::targets::Target;
use crate::run::targets::files::stack_files::KeptFiles;
use crate::run::targets::files::{shared_files, stack_files};
use renew_base::problem::{Problem, Trouble};
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Action, Gist, ServiceKey};
use renew_core::state::Record;
use renew_core::state::record::pending::StackFiles;
use renew_stacks::source::path_owners::{covers, overlaps};
use renew_stacks::source::unmoved::Unmoved;
use renew_stacks::source::worktree::Moving;
use renew_stacks::source::worktree::going_back;
use renew_stacks::stack::containment::moves::refuse_redirected_mounts;

/// Moves the files of a service. They move forward only as far as no check has vetoed that. Returns
/// the files that still differ from the target. If a move fails, the run only starts containers.
pub fn move_for(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &LockedRecord<'_>,
) -> Result<Unmoved, Problem> {
    let hotfixed = losing_hotfix(plan);
    let Plan { target, observation, vetoes, moving, kept_files, .. } = plan;
    // The record of containers that renew takes over is stored first, while the files that they
    // were made from are still there.
    if record.memory().is_takeover()
        && let Err(problem) = record.store()
    {
        log::debug!("{problem}");
    }
    // First move forward. A veto (a check's objection to the change) may hold the mounted files
    // back and still let the stack files move. Then only the paths that follow git in any case
    // move.
    let mut to_move = target.unmoved(scope)?.0;
    let mut forward = Ok(());
    if vetoes.files_may_move() {
        to_move.retain(|path| moving.includes(path));
        forward = move_forward(scope, target, moving, &to_move);
    } else if vetoes.stack_files_may_move() {
        let mut staying = to_move.clone();
        staying.retain(|path| !covers(&kept_files.following_git, path));
        if staying != to_move {
            forward = move_forward(scope, target, &Moving::AllBut(staying), &to_move);
        }
    }
    // Other services get a run if they use a file with which this one has just failed or recovered.
    shared_files::tell_others(scope, record);
    // Then move back the files that have to match the release instead of the target.
    let back = move_back(scope, target, record, moving, kept_files)
        .and_then(|()| move_stacks_back(scope, target, record, kept_files, &hotfixed))
        .and_then(|()| repair_waiting(scope, target, observation));
    match forward.and(back).err() {
        Some(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
        problem => vetoes.add(Source::Move, Extent::Changes, problem),
    }
    target.unmoved(scope)
}

/// Moves files to the target.
///
/// Another service may use a moved file too. If it has kept that file back, or has a change
/// waiting, compose by hand would then start something else than it runs. So it gets one more run,
/// which warns of that.
fn move_forward(
    scope: RunScope<'_>,
    target: &Target,
    moving: &Moving,
    unmoved_before: &BTreeSet<String>,
) -> Result<(), Problem> {
    let used = target.stacks.used_paths(scope.top());
    scope.cx.worktree.move_files(scope.service, &used, moving, refuse_redirected_mounts)?;
    if !unmoved_before.is_empty() {
        let moved = unmoved_before - &target.unmoved(scope)?.0;
        scope.rerun_services(|other| {
            other.pending.files.values().any(|kept| !kept.paths.is_disjoint(&moved))
                || other.has_untried_change()
                    && moved.iter().any(|path| overlaps(&other.paths, path))
        });
    }
    Ok(())
}

/// The compose services that lose a hotfix: somebody has recreated their containers by hand, and
/// this run gives them git's definition again.
fn losing_hotfix(plan: &Plan) -> Keys {
    let replacing =
        plan.actions.iter().filter(|it| it.makes() && it.gist == Gist::RecreatedOutside);
    replacing.filter(|it| plan.vetoes.about(it).is_none()).map(Action::key).collect()
}

/// Restores the files that rolled-back compose services mount. If no compose service follows git,
/// it restores all other files of the service too.
fn move_back(
    scope: RunScope<'_>,
    target: &Target,
    record: &Record,
    moving: &Moving,
    kept_files: &KeptFiles,
) -> Result<(), Problem> {
    // Without a fallback, every compose service follows git, and nothing goes back.
    if target.fallback.is_none() {
        return Ok(());
    }
    // If `web` goes back and `worker` follows git, a file that both mount stays at the target.
    let shared = match moving {
        Moving::AllBut(_) => files_of_followers(target),
        Moving::Nothing => BTreeSet::new(),
    };
    // Collect the files that either version mounts, under the commit that they return to. A compose
    // service may have its files from another commit than the rest of its release.
    let mut by_commit: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    let mut mounted = BTreeSet::new();
    for key in target.decision.going_back() {
        let mut files = BTreeSet::new();
        let mut commit = record.commit.as_str();
        if let Some(recorded) = record.service(key) {
            files.extend(recorded.files.keys().cloned());
            commit = recorded.files_commit(commit);
        }
        // A new mount that follows git does not go back, since the compose file names it.
        if let Some(desired) = target.desired.service(key) {
            files.extend(
                desired.files.keys().filter(|it| !kept_files.following_git.contains(*it)).cloned(),
            );
        }
        by_commit.entry(commit).or_default().extend(&files - &shared);
        mounted.extend(files);
    }
    // If nothing moves forward, the other paths that the release uses (`record.paths`), such as its
    // compose files, go back to the record's commit too, unless they follow git in any case.
    if *moving == Moving::Nothing && !by_commit.is_empty() {
        let mut others = &(&record.paths - &mounted) - &kept_files.following_git;
        for stack in &target.stacks.list {
            // The record's commit advances only once the whole service has arrived, so it may be
            // too old for this stack. Say commit B changed `web` and `db`, and only `web` was
            // deployed: the record stays at A, but notes that this stack's files are those of B.
            // If commit C now fails, the `compose.yml` of A would declare an older `web` than the
            // one that runs. So leave alone the paths that the target no longer uses, and the files
            // that compose reads for this stack (`tracked`).
            if stack_files::recorded(stack, record)
                .is_some_and(|files| files.commit != record.commit)
            {
                others.retain(|path| target.stacks.paths().contains(path));
                others.retain(|path| !stack.resolved.tracked.contains_key(path));
            }
        }
        by_commit.entry(&record.commit).or_default().extend(others);
    }
    for (commit, paths) in by_commit {
        if !commit.is_empty() && !paths.is_empty() {
            restore_from(scope, record, commit, &paths)?;
        }
    }
    Ok(())
}

/// Restores the files that define a stack if they are at the target too early: after a failed
/// change, a kill, or `git pull` by hand. A local edit of these files is undone too if the stack
/// has one of the `hotfixed` compose services, because the edit may be that hotfix.
fn move_stacks_back(
    scope: RunScope<'_>,
    target: &Target,
    record: &Record,
    kept_files: &KeptFiles,
    hotfixed: &Keys,
) -> Result<(), Problem> {
    // Each entry describes the older files of one stack: their `commit`, the `paths` in which they
    // differ from the target, and what they declare for each compose service (`declares`).
    for StackFiles { commit, paths, declares, .. } in kept_files.staying() {
        let unmoved = target.unmoved(scope)?;
        // Files that declare `web:1` while the release has `web:2` would be no better than the
        // target's. So they are restored only if each compose service has the release's image in
        // them, or is declared as the working tree had it after the last run (`in_tree`). The
        // latter covers a waiting `db` whose new image had already come in with a change of `web`.
        let are_worth_restoring = declares.iter().flatten().all(|declaration| {
            let was_in_tree = record
                .pending
                .of(&declaration.key)
                .is_some_and(|change| change.in_tree.as_ref() == Some(declaration));
            was_in_tree
                || record
                    .service(&declaration.key)
                    .is_some_and(|recorded| recorded.image == declaration.image)
        });
        // All `paths` should still differ from the target. One that does not has moved too early.
        let has_moved_early = paths.iter().any(|path| !unmoved.touches(path));
        let may_be_edited = declares.iter().flatten().any(|it| hotfixed.contains(&it.key));
        if are_worth_restoring && (has_moved_early || may_be_edited) {
            restore_from(scope, record, commit, paths)?;
        }
    }
    Ok(())
}

fn restore_from(
    scope: RunScope<'_>,
    record: &Record,
    commit: &str,
    paths: &BTreeSet<String>,
) -> Result<(), Problem> {
    going_back::move_back(
        &scope.cx.worktree,
        scope.service,
        paths,
        &moves::followed_paths(record, scope.top()),
        commit,
        refuse_redirected_mounts,
    )
}

/// Repairs the files that a power cut has torn (left empty or incomplete) and that have not moved
/// because their change waits. They get the content of the release.
fn repair_waiting(
    scope: RunScope<'_>,
    target: &Target,
    Observation { observed, record, .. }: &Observation,
) -> Result<(), Problem> {
    for container in &observed.containers {
        let Some(torn) = observed.torn.get(&container.id) else { continue };
        let Some(recorded) = record.service(&container.key()) else { continue };
        let (commit, paths) =
            (recorded.files_commit(&record.commit), torn & &target.unmoved(scope)?.0);
        if !commit.is_empty() && !paths.is_empty() && !scope.service.is_observed() {
            restore_from(scope, record, commit, &paths)?;
        }
    }
    Ok(())
}

/// The files mounted by compose services that have no reason of their own to wait.
fn files_of_followers(target: &Target) -> BTreeSet<String> {
    let mut files = BTreeSet::new();
    for stack in &target.desired.stacks {
        for (name, service) in &stack.services {
            if target.waits().own(&ServiceKey::new(&stack.project, name)).is_none() {
                files.extend(service.files.keys().cloned());
            }
        }
    }
    files
}
