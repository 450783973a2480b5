//! The obstacle of tracked files that the owner of the tree may not read or replace, usually
//! because a container took them over with `chown`. Changes nothing.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::decide::plan::{Action, ServiceKey};
use crate::problem::{Cause, Problem};
use crate::reconcile::preflight::Blocked;
use crate::reconcile::preflight::vetoes::{Extent, Source};
use crate::reconcile::run::plan::Plan;
use crate::reconcile::run::scope::RunScope;
use crate::reconcile::source::unmoved::Unmoved;

/// Reports the first such file that the service uses, if its files are about to move.
pub fn veto(scope: RunScope<'_>, plan: &mut Plan) {
    if plan.vetoes.files_may_move() {
        let first = paths(scope, plan).first().map(|path| problem(scope, plan, path));
        plan.vetoes.add(Source::DeniedFile, Extent::LeftOut, first);
    }
}

/// The `actions` that would give such a file to a new version. Healing is never among them.
pub fn blocked(scope: RunScope<'_>, plan: &Plan, actions: &[&Action]) -> Blocked {
    let mut blocked = Blocked::new();
    for action in actions.iter().filter(|action| action.follows()) {
        let key = action.key();
        if let Some(path) = paths(scope, plan).iter().find(|path| mounts(plan, &key, path)) {
            blocked.insert(key, problem(scope, plan, path));
        }
    }
    blocked
}

fn paths(scope: RunScope<'_>, plan: &Plan) -> Vec<String> {
    // The step that moves the files reports a failure of git.
    scope.cx.worktree.denied(&plan.target.unmoved(scope).unwrap_or_default())
}

fn mounts(plan: &Plan, key: &ServiceKey, path: &str) -> bool {
    let unmoved = Unmoved([path.to_owned()].into());
    plan.target.desired.service(key).is_some_and(|declared| unmoved.touches_any(&declared.files))
}

fn problem(scope: RunScope<'_>, plan: &Plan, path: &str) -> Problem {
    let (top, file) = (scope.top(), scope.top().join(path));
    let user = owner(top).unwrap_or_default();
    // The highest place that is somebody else's, or else the file itself.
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
