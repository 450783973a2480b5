//! Finds the *written files* that a commit would overwrite. A written file is tracked by git, but
//! was changed on the host in a writable mount, like an `acme.json` in which a proxy stores its
//! certificates. It counts as data, so git's new content replaces it only after a person has
//! consented. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::{git_wins, stack_files};
use crate::run::scope::RunScope;
use crate::run::targets::Target;
use renew_base::problem::Problem;
use renew_clients::git::{Move, Written};
use renew_core::decide::plan::{Refusal, RefusalKind, ServiceKey};
use renew_core::state::{OrderStage, Record, ServiceRecord, releases};
use renew_stacks::model::storage::mounts::writable_by;
use renew_stacks::model::views::ServiceView;
use renew_stacks::model::{Model, inside};
use renew_stacks::source::path_owners::overlaps;
use renew_stacks::source::tree_diff::written::Conflict;
use renew_stacks::source::unmoved::Unmoved;

/// Lists the written files for which git has other content, accepted or not. Nobody is asked about
/// a file that no compose service mounts, or whose users all stay as they are because they were
/// rolled back or are only observed.
pub fn conflicts(scope: RunScope<'_>, target: &Target) -> Vec<Conflict> {
    let stays = |key: &ServiceKey| target.restores(key) || stack_files::is_observed(target, key);
    let mut conflicts = scope.cx.worktree.diff().conflicts(scope.name());
    conflicts.retain(|conflict| !users_of(target, &conflict.path).iter().all(stays));
    conflicts
}

/// The `conflicts` as `Refusal`s: refused changes, which `renew accept` or a commit can accept. The
/// `fingerprint` is the key under which that consent is stored.
pub fn refusals(scope: RunScope<'_>, target: &Target) -> Vec<Refusal> {
    conflicts(scope, target).into_iter().map(|it| refusal_of(scope, target, it)).collect()
}

fn refusal_of(
    scope: RunScope<'_>,
    target: &Target,
    Conflict { path, fingerprint }: Conflict,
) -> Refusal {
    let users = users_of(target, &path);
    let offer = git_wins::offer(&target.stacks, scope.top(), &path);
    Refusal {
        kind: RefusalKind::WrittenFile,
        project: users.first().map(|key| key.project.clone()).unwrap_or_default(),
        services: users.into_iter().map(|key| key.service).collect(),
        topology: None,
        description: format!(
            "{path} was written on this host, and would be saved and replaced by git's content"
        ),
        way_out: format!("take the file out of git; {offer}"),
        fingerprint,
    }
}

/// The written files that `renew rollback` would have to replace, if the ordered release differs from
/// the present one in nothing else. Without them that rollback would change nothing.
///
/// # Errors
/// When git fails.
pub fn of_order(
    scope: RunScope<'_>,
    target: &Target,
    record: &Record,
) -> Result<Vec<Refusal>, Problem> {
    let order = record.order.as_ref().filter(|it| it.hold.is_some() && it.copies.is_empty());
    let Some(order) = order else { return Ok(Vec::new()) };
    let present = record.before_order(OrderStage::Open);
    let mut all = releases::load(&scope.cx.state, scope.name()).into_iter();
    let Some(ordered) = all.find(|it| it.id == order.release) else { return Ok(Vec::new()) };
    if !present.attempts.is_empty() || present.services().count() != ordered.services().count() {
        return Ok(Vec::new());
    }
    let mut found = BTreeMap::new();
    for (key, old) in ordered.services() {
        let is_alike = |now: &&ServiceRecord| {
            now.replicas == old.replicas
                && ServiceRecord { files: old.files.clone(), ..(*now).clone() }.runs_as(old)
        };
        let Some(now) = present.service(&key).filter(is_alike) else { return Ok(Vec::new()) };
        let mounts = old.files.keys().chain(now.files.keys());
        let differing = mounts.filter(|path| old.files.get(*path) != now.files.get(*path));
        let differing = BTreeSet::from_iter(differing.cloned());
        for change in differences(scope, old.files_commit(&ordered.commit), &differing)? {
            match change.written {
                Some(Written::Kept) => {}
                Some(_) if !target.git_wins.contains_key(&change.path) => {
                    found.insert(
                        change.path.clone(),
                        refusal_of(scope, target, Conflict::of(&change)),
                    );
                }
                Some(_) | None => return Ok(Vec::new()),
            }
        }
    }
    Ok(found.into_values().collect())
}

/// Lists the files below some `mounts` that differ from a `commit`; none if that is gone.
///
/// # Errors
/// When git fails.
pub fn differences(
    scope: RunScope<'_>,
    commit: &str,
    mounts: &BTreeSet<String>,
) -> Result<Vec<Move>, Problem> {
    if commit.is_empty() || mounts.is_empty() {
        return Ok(Vec::new());
    }
    let Some(commit) = scope.cx.git.commit(commit)? else { return Ok(Vec::new()) };
    let mut all = scope.cx.worktree.diff().compare_with(&commit)?;
    all.retain(|change| overlaps(mounts, &change.path));
    Ok(all)
}

/// The compose services that mount a file.
pub fn users_of(target: &Target, path: &str) -> BTreeSet<ServiceKey> {
    // `Unmoved` is only used as a set of paths here, which also matches a mounted parent folder.
    let file = Unmoved([path.to_owned()].into());
    let users = target.desired.services().filter(|(_, declared)| file.touches_any(&declared.files));
    users.map(|(key, _)| key).collect()
}

/// The writable mounts of a `version` that have tracked files, as paths of the repository.
pub fn writable_mounts(version: &ServiceRecord, top: &Path) -> BTreeSet<String> {
    let sources =
        writable_by(Model::new(&version.definition), ServiceView::of(&version.definition));
    let tracked = BTreeSet::from_iter(version.files.keys().cloned());
    let paths = sources.iter().filter_map(|source| inside(source.to_str()?, top));
    paths.filter(|path| overlaps(&tracked, path)).collect()
}
