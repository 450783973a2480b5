//! Blocks a change whose files cannot be updated in the working tree, since the new container would
//! start on the old content. There are three causes:
//!
//! - The owner of the tree may not read or replace the file, usually because a container has taken
//!   it over with `chown`.
//! - The file had left git, and git tracks it again with other content than this host has.
//! - The file was written on this host, and git has changed it too.
//!
//! In the last two cases the file is called contested, and the host's content stays until a person
//! decides. The admit step calls this module before any file moves. It changes nothing.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::preflight::Blocked;
use crate::preflight::vetoes::{Extent, Source};
use crate::run::comparison::Comparison;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::run::targets::files::{git_wins, written_files};
use renew_base::problem::{Cause, Problem};
use renew_base::text::sanitize::shell_word;
use renew_core::decide::next_command::NextCommand;
use renew_core::decide::plan::{Action, ServiceKey, Step};
use renew_stacks::source::unmoved::Unmoved;
use renew_stacks::stack::declared;

/// Reports the first file of the service that cannot be updated, if its files are about to move.
pub fn veto(scope: RunScope<'_>, plan: &mut Plan) {
    if plan.vetoes.files_may_move() {
        let first = paths(scope, plan).first().map(|path| problem(scope, plan, path));
        plan.vetoes.add(Source::DeniedFile, Extent::LeftOut, first);
    }
}

/// Finds the `actions` that would deploy a new version with a file that cannot be updated. Healing
/// the current release is never blocked.
pub fn blocked(scope: RunScope<'_>, plan: &Plan, actions: &[&Action]) -> Blocked {
    let mut blocked = Blocked::new();
    if actions.iter().all(|action| action.step == Step::Nothing) {
        return blocked;
    }
    let comparison = Comparison::new(plan, &plan.observation.record);
    // Ask again which files are contested, since one may have been written during this run.
    let (paths, contested) = (paths(scope, plan), scope.cx.worktree.contested(scope.name()));
    for action in actions {
        let key = action.key();
        // A contested file blocks each change that mounts it or is defined by it. Any other file
        // blocks only a container that mounts it, and that is replaced to follow git.
        let is_in_the_way = |path: &&String| match contested.0.contains(*path) {
            true => {
                (mounts(plan, &key, path) || defines(plan, &key, path))
                    && comparison.is_change(action)
            }
            false => action.follows() && mounts(plan, &key, path),
        };
        if action.step != Step::Nothing
            && let Some(path) = paths.iter().find(is_in_the_way)
        {
            blocked.insert(key, problem(scope, plan, path));
        }
    }
    blocked
}

/// Lists the files of the service that have to be updated and cannot be. A file that was written on
/// this host does not count if all its users were rolled back or are only observed.
fn paths(scope: RunScope<'_>, plan: &Plan) -> Vec<String> {
    // The step that moves the files reports a failure of git.
    let (worktree, unmoved) = (&scope.cx.worktree, plan.target.unmoved(scope).unwrap_or_default());
    let mut paths = worktree.denied(scope.name(), &unmoved);
    let (written, in_conflict) = (
        worktree.diff().written_files(scope.name()),
        written_files::conflicts(scope, &plan.target),
    );
    paths.retain(|path| !written.contains(path) || in_conflict.iter().any(|it| it.path == *path));
    paths
}

/// Returns true if git's version of a compose service mounts `path`.
fn mounts(plan: &Plan, key: &ServiceKey, path: &str) -> bool {
    let unmoved = Unmoved([path.to_owned()].into());
    plan.target.desired.service(key).is_some_and(|declared| unmoved.touches_any(&declared.files))
}

/// Returns true if compose reads `path` to resolve the stack of a compose service, as with `.env`.
fn defines(plan: &Plan, key: &ServiceKey, path: &str) -> bool {
    declared(&plan.target.stacks.list, key)
        .is_some_and(|(stack, _)| stack.resolved.tracked.contains_key(path))
}

/// Explains why `path` cannot be updated. It tells the three causes apart, the last one first.
fn problem(scope: RunScope<'_>, plan: &Plan, path: &str) -> Problem {
    let (top, file) = (scope.top(), scope.top().join(path));
    if scope.cx.worktree.diff().awaits_consent(scope.name(), path) {
        return Problem::setup(
            Cause::UntrackedInTheWay,
            format!("git has other content for {path}, but it was written on this host, and stays"),
            format!(
                "if git's content is meant, {} lets renew save the host's and replace it, so stop a \
                 database first; to keep the host's, take the file out of git (`git rm --cached {}` in \
                 your own clone); {}",
                NextCommand::Accept.command(scope.name()),
                shell_word(path),
                git_wins::offer(&plan.target.stacks, top, path)
            ),
        );
    }
    if plan.target.contested.0.contains(path) {
        return Problem::setup(
            Cause::UntrackedInTheWay,
            format!("git tracks {path} again, but this host has other content, which stays"),
            format!(
                "take it out of git again (`git rm --cached {}` in your own clone, and ignore it); or \
                 if git's content is meant, move {} aside",
                shell_word(path),
                file.display()
            ),
        );
    }
    // The cause is a missing permission.
    let user = owner(top).unwrap_or_default();
    // The advice names the topmost folder of the path that another user owns, or else the file.
    let places = file.ancestors().take_while(|place| *place != top);
    let foreign = places.filter(|place| owner(place).is_some_and(|uid| uid != user)).last();
    let place = foreign.unwrap_or(&file);
    let mut message = format!("the owner of the tree (user {user}) may not read or replace {path}");
    let place_name = place.display();
    if let Some(uid) = owner(place) {
        message.push_str(&format!(": {place_name} belongs to user {uid}"));
    }
    let containers = plan.observation.containers.iter();
    let mounting = containers.filter(|container| mounts(plan, &container.key(), path));
    let names: Vec<&str> = mounting.map(|container| container.name.as_str()).collect();
    if !names.is_empty() {
        message.push_str(&format!("; it is mounted by {}", names.join(", ")));
    }
    let resolution = format!(
        "give it back (`chown -R {user} {place_name}; chmod -R u+rwX {place_name}`); if a container \
         takes it at each start, mount it read-only, or keep that folder out of git"
    );
    Problem::setup(Cause::FileDenied, message, resolution)
}

fn owner(path: &Path) -> Option<u32> {
    path.symlink_metadata().ok().map(|meta| meta.uid())
}
