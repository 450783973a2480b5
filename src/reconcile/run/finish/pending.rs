//! Works out which changes a run leaves undone, for the record and the report. Changes nothing.
//!
//! Suppose that git has `web:2`, which waits for a window, while the release, the version that was
//! last deployed, has `web:1`. The record then lists `web` as pending, and notes at which commit
//! the compose files in the working tree stay. If those files or a local tag already lead to
//! `web:2`, `docker compose up -d` by hand would deploy it past the wait, so the report warns of
//! that.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use crate::observe::images::local_image::parse;
use crate::run::applied::Applied;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::run::targets::difference;
use crate::run::targets::files::stack_files;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::sha256::sha256;
use renew_core::decide::effective_version::Decision;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Action, Registry, ServiceKey};
use renew_core::state::record::pending::{
    Declaration, Pending, PendingChange, StackFiles, use_renew_compose,
};
use renew_core::state::{Record, ServiceRecord};
use renew_stacks::source::path_owners::overlaps;
use renew_stacks::source::unmoved::Unmoved;
use renew_stacks::stack::{Stack, declared};

/// Decides, now that the actions are over, whether each compose service has git's version or still
/// that of the release.
///
/// If the run has deployed `db` while `web` waits for approval, the `pending` set of the result has
/// only `web`.
pub fn effective_versions(scope: RunScope<'_>, plan: &Plan, applied: &Applied) -> Decision {
    let Plan { target, observation, .. } = plan;
    // A planned action counts as carried out only if the run has tried that very step. Starting the
    // old container again does not carry out a planned recreate.
    let mut carried_out = applied.tried.clone();
    carried_out.retain(|tried| {
        plan.actions.iter().any(|it| it.key() == tried.key() && it.step == tried.step)
    });
    let mut remaining = plan.remaining(&carried_out);
    // A compose service that waits does not follow git, so an action on it has only repaired the
    // old version. The change from git is still to be made, and planning again finds it.
    carried_out.retain(|action| !target.follows_git(&action.key()));
    if !carried_out.is_empty() {
        let replanned = target.actions(observation).into_iter();
        remaining
            .extend(replanned.filter(|it| carried_out.iter().any(|tried| tried.key() == it.key())));
    }
    // Collect the compose services that may lag behind: those with an action still to do, and those
    // that have `kept` their image although its tag has moved. With `mode: "observe"` renew makes
    // no changes, so none can be pending.
    let mut unsettled: Keys =
        remaining.iter().filter(|it| !it.is_idle()).map(Action::key).collect();
    unsettled.extend(observation.observed.images.values().flat_map(|it| it.kept.keys().cloned()));
    unsettled.retain(|key| !stack_files::is_observed(target, key));
    // Of these, the outdated ones differ from the release in their declaration, their image or a
    // mounted file. One that is merely down is not outdated.
    let mut outdated =
        difference::redeclared(&target.stacks, &target.desired, &observation.record, &unsettled);
    for key in unsettled {
        if has_new_image(plan, &key) || !changed_mounts(scope, plan, &key).is_empty() {
            outdated.insert(key);
        }
    }
    plan.effective_versions(&remaining, &outdated)
}

/// Builds the `pending` part of the `new` record: the changes that are left undone, and the commit at
/// which the compose files of each stack are in the working tree.
pub fn after_run(
    scope: RunScope<'_>,
    plan: &Plan,
    applied: &Applied,
    decision: &Decision,
    new: &Record,
) -> Result<Pending, Problem> {
    let target = &plan.target;
    let record = &plan.observation.record;
    let redeclared =
        difference::redeclared(&target.stacks, &target.desired, record, &decision.pending);
    let mut pending = Pending::default();
    // Without a release, as after a failed first deployment, there is no old version that compose
    // by hand could replace. So no change is listed, unless something waits.
    if !record.is_release() && !target.has_waits() {
        return Ok(pending);
    }
    // Choose the compose services for which the working tree may declare something else than the
    // release. These are the ones whose change in git is pending, and the ones for which the last
    // run found such a declaration (`in_tree`), unless this run has created their containers. The
    // latter matter after a revert: git has `web:1` again, but a closed window keeps the compose
    // file with `web:2` in place.
    let were_in_tree = record.pending.changes.iter().filter(|change| change.in_tree.is_some());
    let mut to_check: Keys = were_in_tree.map(|change| change.key.clone()).collect();
    to_check.retain(|key| applied.action(key).is_none_or(|tried| !tried.makes()));
    to_check.extend(redeclared.clone());
    pending.files = files_ahead(scope, plan, applied, new);
    // Find out for each stack which compose files the working tree has, and what they declare.
    // Stacks that have left git, and an observed one of renew itself, keep no older files (`may_stay`).
    let mut in_tree = Vec::new();
    for stack in
        target.stacks.list.iter().filter(|stack| stack_files::may_stay(scope, target, stack))
    {
        let name = stack_files::name_of(stack);
        let needs_check = stack_files::has_any_of(target, stack, &to_check);
        // Start from the files that the stack had before the target commit. The plan has them
        // already if a wait concerns the stack.
        let mut tree_files = match plan.kept_files.stacks.get(&name) {
            Some((older, _)) => older.clone(),
            None if needs_check => stack_files::older_files(scope, target, stack, record)?,
            None => continue,
        };
        if has_moved(stack, &tree_files, &applied.unmoved) {
            tree_files = stack_files::at_target(scope, stack, new);
        }
        in_tree.extend(tree_files.declares.iter().flatten().cloned());
        pending.files.insert(name, tree_files);
    }
    // Only a declaration that differs from the release could start a wrong version.
    in_tree.retain(|declared| to_check.contains(&declared.key) && !is_release(declared, record));

    let now = scope.now();
    // List each compose service that lacks a part of git's version, or that the working tree
    // declares otherwise than the release.
    for key in &decision.pending | &in_tree.iter().map(|it| it.key.clone()).collect() {
        // A change that is only a moved tag is in no commit, and so gets no `target`.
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
    // Remember the first few paths of the working tree that stay behind git for these changes.
    if !scope.service.is_observed() && (target.has_waits() || !pending.changes.is_empty()) {
        pending.unmoved.extend(applied.unmoved.0.iter().take(Pending::UNMOVED_MAX).cloned());
    }
    Ok(pending)
}

/// Returns the `depends_on` of the `new` release, by project and compose service. A compose service
/// that git has redeclared, and whose change is pending, keeps its old dependencies. A dependency
/// on a compose service that has left git is remembered, since a rollback may bring both back.
pub fn dependencies(
    plan: &Plan,
    decision: &Decision,
    new: &Record,
) -> BTreeMap<String, BTreeMap<String, BTreeSet<String>>> {
    let (target, record) = (&plan.target, &plan.observation.record);
    let redeclared =
        difference::redeclared(&target.stacks, &target.desired, record, &decision.pending);
    let in_git = target.stacks.depends_on();
    let mut all: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
    for (key, _) in new.services() {
        let mut names = new.dependencies_of(&key).cloned().unwrap_or_default();
        if let Some(of_project) = in_git.get(&key.project)
            && let Some(declared) = of_project.get(&key.service)
            && !redeclared.contains(&key)
        {
            // Of the old names, keep only those that git no longer declares in this project.
            names.retain(|name| !of_project.contains_key(name));
            names.extend(declared.keys().cloned());
        }
        if !names.is_empty() {
            all.entry(key.project).or_default().insert(key.service, names);
        }
    }
    all
}

/// Returns the ids of the containers of a compose service that a rollback may have left on the
/// failed version. They differ from the release, but must not be taken for ones started by hand.
///
/// For example, a rollback does not run the one-shot `migrate` again, so its exited container still
/// has the failed image when the fix arrives and begins to wait.
fn left_by_rollback(plan: &Plan, key: &ServiceKey) -> BTreeSet<String> {
    let record = &plan.observation.record;
    let present = plan.observation.ids_of(key);
    match record.pending.of(key) {
        // The compose service is being rolled back, or is kept on the release after that.
        _ if plan.target.restores(key) => present,
        // The change was pending before: keep the listed containers that still exist.
        Some(earlier) => &present & &earlier.left_by_rollback,
        // A finished one-shot whose change begins to wait, as in the example.
        None if record.service(key).is_some_and(|recorded| recorded.completed) => present,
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
    let (mut would_start, mut with_new_mounts) = (Vec::new(), Vec::new());
    for PendingChange { key, has_new_image, in_tree, .. } in &pending.changes {
        if plan.target.desired.service(key).is_some_and(|it| it.is_job()) {
            continue;
        }
        let name = &key.service;
        // Look for a changed mount whose new content has already reached the working tree.
        let moved_mount = changed_mounts(scope, plan, key)
            .into_iter()
            .find(|path| !applied.unmoved.touches(path));
        with_new_mounts.extend(moved_mount.map(|_| name.as_str()));
        // Name the most telling difference. A change has the working tree's declaration only if
        // that is not the release's.
        would_start.extend(match (in_tree, plan.observation.record.service(key)) {
            (Some(new), recorded)
                if recorded.is_none_or(|recorded| recorded.image != new.image) =>
            {
                Some(format!("{name} as {}", new.image))
            }
            (_, Some(recorded))
                if *has_new_image && gets_other_image(scope, plan, key, recorded)? =>
            {
                Some(format!("{name} with the new image of {}", recorded.image))
            }
            (Some(_), _) => Some(format!("{name} with its new settings")),
            (None, _) => moved_mount.map(|path| format!("{name} with the new {path}")),
        });
    }
    // The user can silence this warning with the setting `acknowledge`.
    if would_start.is_empty()
        || scope.cx.config.acknowledges(Some(scope.service), &Cause::StartsByHand)
    {
        return Ok(None);
    }
    let message = format!(
        "`docker compose up -d` by hand would start what renew has not deployed: {}",
        would_start.join(", ")
    );
    let mut resolution = use_renew_compose(scope.name());
    if !with_new_mounts.is_empty() {
        let names = with_new_mounts.join(", ");
        resolution += &format!(", but for mounted files: any new start of {names} reads those");
    }
    Ok(Some(Problem::setup(Cause::StartsByHand, message, resolution)))
}

/// Returns, by stack, the commit of the compose files in the working tree, for a service that has
/// moved only in part (`new.behind`). If the stack `shop` is at commit B while `wiki` keeps the
/// record at commit A, the entry of `shop` says B.
///
/// No entry advances while a change is unverified, since a rollback may return to the older files.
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
        // No change is unverified, and all files that compose reads for this stack are the
        // target's.
        if new.attempts.is_empty() && !applied.unmoved.touches_any(&stack.resolved.tracked) {
            let target = stack_files::at_target(scope, stack, new);
            // An entry for the same files stays, so that an unrelated commit does not alter it.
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
    // The older files could not be resolved, so it is unknown which paths differ. They count as
    // gone once all files that compose reads are the target's.
    if older.declares.is_none() {
        return !unmoved.touches_any(&stack.resolved.tracked);
    }
    // `paths` are those in which the target differs. If one has moved, the old set is incomplete.
    older.paths.iter().any(|path| !unmoved.touches(path))
}

/// Returns true if compose files declare a compose service just as the release has it.
fn is_release(declared: &Declaration, record: &Record) -> bool {
    record.service(&declared.key).is_some_and(|recorded| {
        recorded.image == declared.image
            && recorded.replicas == declared.replicas
            && recorded.compared_sha256() == sha256(&declared.definition.to_string())
    })
}

/// Returns true if the target gives a compose service another image than the release has, be it on
/// this host already, in the registry, or still to be built.
pub fn has_new_image(plan: &Plan, key: &ServiceKey) -> bool {
    let Some(declared) = plan.target.desired.service(key) else { return false };
    let Some(image) = plan.observation.observed.images.get(&declared.image) else { return false };
    let recorded = plan.observation.record.service(key);
    // A compose service that the release lacks always counts. One without a recorded image id has
    // nothing to compare the local image with.
    recorded.is_none_or(|recorded| !recorded.image_id.is_empty() && !image.is(&recorded.image_id))
        || image.registry == Registry::Newer
        || image.awaits_build(declared)
}

/// Returns the mounted paths of a compose service whose content in git differs from the release. A
/// formerly tracked file (one that git has dropped and that stayed on the host) counts too, because
/// no record knows its content.
pub fn changed_mounts<'p>(
    scope: RunScope<'_>,
    plan: &'p Plan,
    key: &ServiceKey,
) -> Vec<&'p String> {
    let versions = plan.observation.record.service(key).zip(plan.target.desired.service(key));
    let Some((recorded, declared)) = versions else { return Vec::new() };
    let changed = declared.files.iter().filter(|(path, id)| match recorded.files.get(*path) {
        Some(old) => old != *id,
        None => overlaps(&scope.cx.worktree.choice.formerly_tracked.paths, path),
    });
    changed.map(|(path, _)| path).collect()
}

/// Returns true if compose by hand would start a new image although the reference, say
/// `web:latest`, is still that of the release. That happens if the local tag has moved or is gone,
/// or if compose pulls or builds the image before every start.
fn gets_other_image(
    scope: RunScope<'_>,
    plan: &Plan,
    key: &ServiceKey,
    recorded: &ServiceRecord,
) -> Result<bool, Problem> {
    let Some((stack, service)) = declared(&plan.target.stacks.list, key) else { return Ok(false) };
    if stack.model().image(&key.service, service) != recorded.image {
        return Ok(false);
    }
    let tagged = scope.cx.clients.observed_image(&parse(&recorded.image)?)?;
    Ok(service.fetches_at_start() || tagged.is_none_or(|image| image.id.0 != recorded.image_id))
}
