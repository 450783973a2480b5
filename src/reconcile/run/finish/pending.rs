//! Notes the changes that a run leaves undone, and warns of those that compose by hand would make.
//! Changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use crate::decide::data::Keys;
use crate::decide::plan::{Action, Reason, Registry, ServiceKey, Step};
use crate::problem::{Cause, Problem};
use crate::reconcile::observe::local_image::parse;
use crate::reconcile::run::applied::Applied;
use crate::reconcile::run::plan::Plan;
use crate::reconcile::run::scope::RunScope;
use crate::reconcile::run::targets::stack_files;
use crate::reconcile::source::path_owners::overlaps;
use crate::reconcile::source::unmoved::Unmoved;
use crate::reconcile::stack::{Stack, declared};
use crate::state::pending::{Declaration, Pending, PendingChange, StackFiles};
use crate::state::{Record, ServiceRecord};
use crate::sys::sha256::sha256;

/// Finds what is pending after a run that has left the `new` record.
pub fn after_run(
    scope: RunScope<'_>,
    plan: &Plan,
    applied: &Applied,
    new: &Record,
) -> Result<Pending, Problem> {
    let record = &plan.observation.record;
    let Pending { networks, conduct, .. } = new.pending.clone();
    // A first deployment that has failed has no version to protect.
    if !record.is_release() && !plan.target.has_waits() {
        return Ok(Pending { networks, conduct, ..Pending::default() });
    }
    let left = left_undone(plan, applied);
    let redeclared = stack_files::redeclared(&plan.target, record, &left);
    // A revert ends a wait. But a closed window keeps the files in place that declare the reverted version.
    let were_in_tree = record.pending.changes.iter().filter(|change| change.in_tree.is_some());
    let mut in_doubt: Keys = were_in_tree.map(|change| change.key.clone()).collect();
    in_doubt.retain(|key| applied.action(key).is_none_or(|tried| !tried.makes()));
    in_doubt.extend(redeclared.clone());
    let mut files = files_ahead(scope, plan, applied, new);
    let mut in_tree = Vec::new();
    for stack in stack_files::with_any_of(&plan.target, &in_doubt) {
        let name = stack_files::name_of(stack);
        let mut present = match plan.stack_files.0.get(&name) {
            Some((older, _)) => older.clone(),
            None => stack_files::older_files(scope, &plan.target, stack, record)?,
        };
        if has_moved(stack, &present, &applied.unmoved) {
            present = stack_files::at_target(scope, stack, new);
        }
        in_tree.extend(present.declares.iter().flatten().cloned());
        files.insert(name, present);
    }
    in_tree.retain(|declared| in_doubt.contains(&declared.key) && !is_release(declared, record));

    let mut changes = Vec::new();
    for key in &left | &in_doubt {
        let in_tree = in_tree.iter().find(|declared| declared.key == key).cloned();
        let has_new_image = left.contains(&key) && has_new_image(plan, &key);
        let has_new_files = left.contains(&key) && !changed_mounts(scope, plan, &key).is_empty();
        if has_new_image || has_new_files || redeclared.contains(&key) || in_tree.is_some() {
            let left_by_rollback = left_by_rollback(plan, &key);
            changes.push(PendingChange { key, has_new_image, in_tree, left_by_rollback });
        }
    }
    Ok(Pending { changes, files, networks, conduct })
}

/// The containers that nobody has started by hand, although they may not be of the release. A rollback
/// leaves that of a one-shot on the failed version, and it is still there when the fix begins to wait.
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

/// The `pending` changes that no action of the run shows, each with a detail: those behind its healing, behind
/// a restore of data, and of containers that somebody has frozen.
pub fn still_deferred(
    plan: &Plan,
    applied: &Applied,
    record: &Record,
    pending: &Pending,
) -> BTreeMap<ServiceKey, String> {
    let mut deferred = BTreeMap::new();
    if pending.changes.is_empty() || record.hold.is_some() {
        return deferred;
    }
    for next in plan.target.actions(&plan.observation) {
        let key = next.key();
        let detail = match next.reason {
            _ if pending.of(&key).is_none() => continue,
            Reason::Deferred | Reason::Refused if applied.action(&key).is_some() => next.detail,
            Reason::Held if record.order.is_some() => "until the next run".to_owned(),
            Reason::Held if plan.target.follows_git(&key) => "until `docker unpause`".to_owned(),
            _ => continue,
        };
        deferred.insert(key, detail);
    }
    deferred
}

/// Says which of the `pending` changes compose by hand would make.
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
        "`docker compose up -d` by hand would start what renew holds back: {}",
        versions.join(", ")
    );
    let mut resolution = format!(
        "use `renew compose {} -- up -d` meanwhile, which keeps to the release",
        scope.name()
    );
    if !on_moved_files.is_empty() {
        let names = on_moved_files.join(", ");
        resolution += &format!(", but for mounted files: any new start of {names} reads those");
    }
    Ok(Some(Problem::setup(Cause::StartsByHand, message, resolution)))
}

/// The compose services that wait, are blocked, or keep their image.
fn left_undone(plan: &Plan, applied: &Applied) -> Keys {
    let undone = plan.actions.iter().filter(|action| {
        let was_made = applied.action(&action.key()).is_some_and(|tried| tried.step == action.step);
        plan.target.puts_off(action) || action.step != Step::Nothing && !was_made
    });
    let keeping = plan.observation.observed.images.values().flat_map(|image| image.kept.keys());
    let all = undone.map(Action::key).chain(keeping.cloned());
    all.filter(|key| !stack_files::is_observed(&plan.target, key)).collect()
}

/// The entries for the stacks that have followed git, while another part of the service has kept the
/// record's commit back. A change that is not verified yet may still return to the older files.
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

fn is_release(declared: &Declaration, record: &Record) -> bool {
    record.service(&declared.key).is_some_and(|past| {
        past.image == declared.image
            && past.replicas == declared.replicas
            && past.compared_sha256() == sha256(&declared.definition.to_string())
    })
}

fn has_new_image(plan: &Plan, key: &ServiceKey) -> bool {
    let Some(declared) = plan.target.desired.service(key) else { return false };
    let Some(image) = plan.observation.observed.images.get(&declared.image) else { return false };
    let past = plan.observation.record.service(key);
    past.is_none_or(|past| !past.image_id.is_empty() && !image.is(&past.image_id))
        || image.registry == Registry::Newer
        || image.awaits_build(declared)
}

/// The mounted paths of a compose service that have other content in git. No record has that of a ceded file.
fn changed_mounts<'p>(scope: RunScope<'_>, plan: &'p Plan, key: &ServiceKey) -> Vec<&'p String> {
    let versions = plan.observation.record.service(key).zip(plan.target.desired.service(key));
    let Some((past, declared)) = versions else { return Vec::new() };
    let changed = declared.files.iter().filter(|(path, id)| match past.files.get(*path) {
        Some(old) => old != *id,
        None => overlaps(&scope.cx.worktree.choice.ceded.paths, path),
    });
    changed.map(|(path, _)| path).collect()
}

/// Returns true if the release's own reference would give compose the waiting image: its tag has
/// moved or is gone, or compose pulls or builds it before every start.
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
