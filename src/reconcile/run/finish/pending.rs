//! Works out which changes a run leaves undone, for the record and the report. Changes nothing.
//!
//! Suppose that git has `web:2`, which waits for a window, while the release, the version that was
//! last deployed, has `web:1`. The record then lists `web` as pending, and notes at which commit
//! the compose files in the working tree stay. If those files or a local tag already lead to
//! `web:2`, `docker compose up -d` by hand would deploy it past the wait, so the report warns of
//! that.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use crate::decide::effective_version::Decision;
use crate::decide::needs::Keys;
use crate::decide::plan::{Action, Registry, ServiceKey};
use crate::problem::{Cause, Problem};
use crate::reconcile::observe::images::local_image::parse;
use crate::reconcile::run::applied::Applied;
use crate::reconcile::run::plan::Plan;
use crate::reconcile::run::scope::RunScope;
use crate::reconcile::run::targets::files::stack_files;
use crate::reconcile::run::targets::{Target, difference};
use crate::stacks::source::path_owners::overlaps;
use crate::stacks::source::unmoved::Unmoved;
use crate::stacks::stack::{Stack, declared};
use crate::state::record::pending::{
    Declaration, Pending, PendingChange, StackFiles, use_renew_compose,
};
use crate::state::{Record, ServiceRecord};
use crate::sys::sha256::sha256;

/// Says which versions are in effect after the actions of a run.
pub fn effective_versions(scope: RunScope<'_>, plan: &Plan, applied: &Applied) -> Decision {
    let Plan { target, observation, .. } = plan;
    let mut made = applied.tried.clone();
    made.retain(|done| {
        plan.actions.iter().any(|it| it.key() == done.key() && it.step == done.step)
    });
    let mut remaining = plan.remaining(&made);
    // An action on a compose service that does not follow git has only healed its release. The
    // change from git still waits, and planning again brings it back into view.
    made.retain(|action| !target.follows_git(&action.key()));
    if !made.is_empty() {
        let next = target.actions(observation).into_iter();
        remaining.extend(next.filter(|it| made.iter().any(|done| done.key() == it.key())));
    }
    let mut unsettled: Keys =
        remaining.iter().filter(|it| !it.is_idle()).map(Action::key).collect();
    unsettled.extend(observation.observed.images.values().flat_map(|it| it.kept.keys().cloned()));
    unsettled.retain(|key| !stack_files::is_observed(target, key));
    let mut outdated =
        difference::redeclared(&target.stacks, &target.desired, &observation.record, &unsettled);
    for key in unsettled {
        if has_new_image(plan, &key) || !changed_mounts(scope, plan, &key).is_empty() {
            outdated.insert(key);
        }
    }
    plan.effective_versions(&remaining, &outdated)
}

/// Finds what is pending after a run that has left the `new` record.
pub fn after_run(
    scope: RunScope<'_>,
    plan: &Plan,
    (applied, decision): (&Applied, &Decision),
    new: &Record,
) -> Result<Pending, Problem> {
    let target = &plan.target;
    let record = &plan.observation.record;
    let redeclared =
        difference::redeclared(&target.stacks, &target.desired, record, &decision.pending);
    let mut pending = Pending {
        changes: Vec::new(),
        files: BTreeMap::new(),
        unmoved: BTreeSet::new(),
        depends_on: dependencies(target, new, &redeclared),
        ..new.pending.clone()
    };
    // A first deployment that has failed has no version to protect.
    if !record.is_release() && !target.has_waits() {
        return Ok(pending);
    }
    // A revert in git ends a pending change. But a closed window keeps the compose files in place
    // that declare the reverted version, so the changes that the working tree had are checked
    // again.
    let were_in_tree = record.pending.changes.iter().filter(|change| change.in_tree.is_some());
    let mut in_doubt: Keys = were_in_tree.map(|change| change.key.clone()).collect();
    in_doubt.retain(|key| applied.action(key).is_none_or(|tried| !tried.makes()));
    in_doubt.extend(redeclared.clone());
    pending.files = files_ahead(scope, plan, applied, new);
    let mut in_tree = Vec::new();
    for stack in target.stacks.list.iter().filter(|stack| stack_files::may_stay(stack)) {
        let name = stack_files::name_of(stack);
        let is_in_doubt = stack_files::has_any_of(target, stack, &in_doubt);
        let mut present = match plan.stack_files.stacks.get(&name) {
            Some((older, _)) => older.clone(),
            None if is_in_doubt => stack_files::older_files(scope, target, stack, record)?,
            None => continue,
        };
        if has_moved(stack, &present, &applied.unmoved) {
            present = stack_files::at_target(scope, stack, new);
        }
        in_tree.extend(present.declares.iter().flatten().cloned());
        pending.files.insert(name, present);
    }
    in_tree.retain(|declared| in_doubt.contains(&declared.key) && !is_release(declared, record));

    let now = scope.now();
    for key in &decision.pending | &in_tree.iter().map(|it| it.key.clone()).collect() {
        let is_in_git = redeclared.contains(&key) || !changed_mounts(scope, plan, &key).is_empty();
        pending.changes.push(PendingChange {
            has_new_image: decision.pending.contains(&key) && has_new_image(plan, &key),
            in_tree: in_tree.iter().find(|declared| declared.key == key).cloned(),
            left_by_rollback: left_by_rollback(plan, &key),
            target: is_in_git
                .then(|| record.pending.target_of(&key, target.desired.service(&key), now)),
            key,
        });
    }
    if !scope.service.is_observed() && (target.has_waits() || !pending.changes.is_empty()) {
        pending.unmoved.extend(applied.unmoved.0.iter().take(Pending::UNMOVED_MAX).cloned());
    }
    Ok(pending)
}

/// Returns the `depends_on` of the `new` release, by project and compose service. A compose service
/// that git has `redeclared`, and whose change is pending, keeps its old dependencies. A dependency
/// on a compose service that has left git is remembered, since a rollback may bring both back.
fn dependencies(
    target: &Target,
    new: &Record,
    redeclared: &Keys,
) -> BTreeMap<String, BTreeMap<String, BTreeSet<String>>> {
    let in_git = target.stacks.depends_on();
    let mut all: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
    for (key, _) in new.services() {
        let mut names = new.pending.dependencies_of(&key).cloned().unwrap_or_default();
        if let Some(of_project) = in_git.get(&key.project)
            && let Some(declared) = of_project.get(&key.service)
            && !redeclared.contains(&key)
        {
            names.retain(|name| !of_project.contains_key(name));
            names.extend(declared.keys().cloned());
        }
        if !names.is_empty() {
            all.entry(key.project).or_default().insert(key.service, names);
        }
    }
    all
}

/// Returns the containers that must not be taken for ones started by hand, although they may differ
/// from the release. A rollback leaves the container of a one-shot on the failed version, and that
/// container is still there when the fix begins to wait.
fn left_by_rollback(plan: &Plan, key: &ServiceKey) -> BTreeSet<String> {
    let record = &plan.observation.record;
    let present = plan.observation.ids_of(key);
    match record.pending.of(key) {
        _ if plan.target.restores(key) => present,
        Some(earlier) => &present & &earlier.left_by_rollback,
        None if record.service(key).is_some_and(|past| past.completed) => present,
        None => BTreeSet::new(),
    }
}

/// Returns a warning that names the `pending` changes which `docker compose up -d` by hand would
/// make.
pub fn warning(
    scope: RunScope<'_>,
    plan: &Plan,
    applied: &Applied,
    pending: &Pending,
) -> Result<Option<Problem>, Problem> {
    let (mut versions, mut on_moved_files) = (Vec::new(), Vec::new());
    for PendingChange { key, has_new_image, in_tree, .. } in &pending.changes {
        let name = &key.service;
        let moved_mount = changed_mounts(scope, plan, key)
            .into_iter()
            .find(|path| !applied.unmoved.touches(path));
        on_moved_files.extend(moved_mount.map(|_| name.as_str()));
        versions.extend(match (in_tree, plan.observation.record.service(key)) {
            (Some(new), past) if past.is_none_or(|past| past.image != new.image) => {
                Some(format!("{name} as {}", new.image))
            }
            (_, Some(past)) if *has_new_image && gets_other_image(scope, plan, key, past)? => {
                Some(format!("{name} with the new image of {}", past.image))
            }
            (Some(_), _) => Some(format!("{name} with its new settings")),
            (None, _) => moved_mount.map(|path| format!("{name} with the new {path}")),
        });
    }
    if versions.is_empty()
        || scope.cx.config.acknowledges(Some(scope.service), &Cause::StartsByHand)
    {
        return Ok(None);
    }
    let message = format!(
        "`docker compose up -d` by hand would start what renew has not deployed: {}",
        versions.join(", ")
    );
    let mut resolution = use_renew_compose(scope.name());
    if !on_moved_files.is_empty() {
        let names = on_moved_files.join(", ");
        resolution += &format!(", but for mounted files: any new start of {names} reads those");
    }
    Ok(Some(Problem::setup(Cause::StartsByHand, message, resolution)))
}

/// Notes the commit of each stack whose files have followed git, while another part of the service
/// keeps the record at an older commit. No entry advances while a change is unverified, since that
/// change may still return to the older files.
fn files_ahead(
    scope: RunScope<'_>,
    plan: &Plan,
    applied: &Applied,
    new: &Record,
) -> BTreeMap<PathBuf, StackFiles> {
    let mut all = BTreeMap::new();
    for stack in plan
        .target
        .stacks
        .list
        .iter()
        .filter(|stack| new.behind && !stack.resolved.services.is_empty())
    {
        let mut files = stack_files::recorded(stack, new).cloned();
        if new.attempts.is_empty() && !applied.unmoved.touches_any(&stack.resolved.tracked) {
            let target = stack_files::at_target(scope, stack, new);
            let is_known = files
                .as_ref()
                .is_some_and(|known| known.inputs == target.inputs && known.paths.is_empty());
            files = if is_known { files } else { Some(target) };
        }
        all.extend(files.map(|files| (stack_files::name_of(stack), files)));
    }
    all
}

/// Returns true if the working tree no longer has the `older` files of a stack.
fn has_moved(stack: &Stack, older: &StackFiles, unmoved: &Unmoved) -> bool {
    if older.declares.is_none() {
        return !unmoved.touches_any(&stack.resolved.tracked);
    }
    older.paths.iter().any(|path| !unmoved.touches(path))
}

/// Returns true if compose files declare a compose service just as the release has it.
fn is_release(declared: &Declaration, record: &Record) -> bool {
    record.service(&declared.key).is_some_and(|past| {
        past.image == declared.image
            && past.replicas == declared.replicas
            && past.compared_sha256() == sha256(&declared.definition.to_string())
    })
}

/// Returns true if the target gives a compose service another image than the release has, be it on
/// this host already, in the registry, or still to be built.
pub fn has_new_image(plan: &Plan, key: &ServiceKey) -> bool {
    let Some(declared) = plan.target.desired.service(key) else { return false };
    let Some(image) = plan.observation.observed.images.get(&declared.image) else { return false };
    let past = plan.observation.record.service(key);
    past.is_none_or(|past| !past.image_id.is_empty() && !image.is(&past.image_id))
        || image.registry == Registry::Newer
        || image.awaits_build(declared)
}

/// Returns the mounted paths of a compose service whose content in git differs from the release. A
/// formerly tracked file counts too, because no record knows its content.
pub fn changed_mounts<'p>(
    scope: RunScope<'_>,
    plan: &'p Plan,
    key: &ServiceKey,
) -> Vec<&'p String> {
    let versions = plan.observation.record.service(key).zip(plan.target.desired.service(key));
    let Some((past, declared)) = versions else { return Vec::new() };
    let changed = declared.files.iter().filter(|(path, id)| match past.files.get(*path) {
        Some(old) => old != *id,
        None => overlaps(&scope.cx.worktree.choice.formerly_tracked.paths, path),
    });
    changed.map(|(path, _)| path).collect()
}

/// Returns true if compose by hand would start the waiting image under the reference that the
/// release has: the local tag has moved or is gone, or compose pulls or builds the image before
/// every start.
fn gets_other_image(
    scope: RunScope<'_>,
    plan: &Plan,
    key: &ServiceKey,
    past: &ServiceRecord,
) -> Result<bool, Problem> {
    let Some((stack, service)) = declared(&plan.target.stacks.list, key) else { return Ok(false) };
    if stack.model().image(&key.service, service) != past.image {
        return Ok(false);
    }
    let tagged = scope.cx.clients.observed_image(&parse(&past.image)?)?;
    Ok(stack.model().fetches_at_start(service)
        || tagged.is_none_or(|image| image.id.0 != past.image_id))
}
