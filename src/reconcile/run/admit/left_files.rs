//! Blocks the first start of a stack in a renamed folder while a file that it needs has stayed
//! behind in the old folder.
//!
//! After `git mv shop store`, an untracked `shop/.env` is still in `shop`, since git moves only
//! what it tracks. The variables would fall to their defaults, and docker would make an empty
//! folder in place of a mounted file. This is a check of the admit step, and changes nothing.

use std::path::{Path, PathBuf};

use crate::preflight::Blocked;
use crate::run::comparison::Comparison;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use renew_base::maps::IntoMap;
use renew_base::problem::{Cause, Problem};
use renew_clients::git::objects::tracked;
use renew_core::decide::plan::Action;
use renew_stacks::model::views::{MountKind, MountView, ServiceView};
use renew_stacks::stack::{Stack, declared};

/// Finds the `actions` that would create the first containers in the new folder, if one of them
/// lacks a file that has stayed behind. They all wait, or a part of the stack would run twice.
///
/// # Errors
/// Fails if git cannot list its files.
pub fn blocked(scope: RunScope<'_>, plan: &Plan, actions: &[&Action]) -> Result<Blocked, Problem> {
    let Some(moved) = scope.service.discovered.as_ref().and_then(|it| it.moved.as_ref()) else {
        return Ok(Blocked::new());
    };
    let Plan { target, observation, .. } = plan;
    let (git, record) = (scope.cx.git, &observation.record);
    let (mut arriving, mut problems) = (Vec::new(), Vec::new());
    for action in actions.iter().filter(|it| it.makes() && target.follows_git(&it.key())) {
        let key = action.key();
        let Some((stack, service)) = declared(&target.stacks.list, &key) else { continue };
        let folder = stack.folder(scope.top());
        // Skip a compose service that has a container in the new folder already, or that is only
        // healed as it was deployed.
        let has_arrived =
            observation.facts_of(&key).any(|it| it.working_dir.as_deref() == folder.to_str());
        if has_arrived || record.is_release() && !Comparison::new(plan, record).is_change(action) {
            continue;
        }
        arriving.push(key);
        // Look for each missing file in all earlier folders of the stack.
        for (name, cause) in lacking(stack, service, scope.top()) {
            for former in moved.folders().map(|former| git.base().join(former).join(&name)) {
                if scope.top().join(&former).exists() && is_of_host(scope, &former)? {
                    problems.push(problem(&scope.top().join(former), &folder.join(&name), &cause));
                }
            }
        }
    }
    let Some(first) = problems.first() else { return Ok(Blocked::new()) };
    Ok(arriving.into_iter().map(|key| (key, first.clone())).into_map())
}

/// Lists the files that the compose service would read in the stack's folder, and that neither git
/// nor the host has there. The paths are relative to that folder. Writable mounts are left to the
/// data guard, which refuses a change that would leave data behind.
fn lacking(stack: &Stack, service: ServiceView<'_>, top: &Path) -> Vec<(PathBuf, Cause)> {
    let folder = stack.folder(top);
    let binds = service.mounts().filter(|it| it.kind() == MountKind::Bind && it.is_read_only());
    let mut files = vec![(folder.join(".env"), Cause::ComposeEnvFile)];
    files.extend(
        binds.filter_map(MountView::given_path).map(|path| (path.into(), Cause::MountMissing)),
    );

    // A file that the commit brings is not missing, even if the working tree lacks it so far.
    let comes = |path: &Path| {
        let path = path.strip_prefix(top).ok().and_then(Path::to_str).unwrap_or_default();
        stack.resolved.sources.contains_key(path) || stack.resolved.tracked.contains_key(path)
    };
    files.retain(|(path, _)| !path.exists() && !comes(path));
    let below =
        |(path, cause): (PathBuf, _)| Some((path.strip_prefix(&folder).ok()?.into(), cause));
    files.into_iter().filter_map(below).collect()
}

/// Returns true if git does not track a path, or is about to untrack it.
fn is_of_host(scope: RunScope<'_>, path: &Path) -> Result<bool, Problem> {
    let is_formerly_tracked =
        scope.cx.worktree.choice.formerly_tracked.leaving.contains(&*path.to_string_lossy());
    Ok(is_formerly_tracked || !tracked::list(scope.cx.git)?.has(path))
}

fn problem(former: &Path, new: &Path, cause: &Cause) -> Problem {
    Problem::setup(
        cause.clone(),
        format!("the stack's folder was renamed, and {} has stayed behind", former.display()),
        format!("move it to {}; or remove it, if the stack is to do without", new.display()),
    )
}
