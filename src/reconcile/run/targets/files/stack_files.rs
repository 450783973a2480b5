//! Decides at which commit the files that define a stack (compose files, `.env`) stay in the
//! working tree while one of its changes waits. Changes nothing.
//!
//! `docker compose up -d` by hand starts whatever the working tree declares. If a commit gives `db`
//! a major version that waits for approval, the new compose file must not get there, or a backup
//! script could start that version. But files stay back only in the simple case: as the complete
//! set of one commit, in which nothing else has changed. If the commit also changes `web`, which
//! goes ahead, the old file would take `web` back. Old files would not fit a shared `.env` that
//! another service has moved, either. In such cases all files of the stack follow git.
//!
//! `KeptFiles::choose` runs among the checks of a sync, before files move. For each stack, it has
//! compose resolve the old files, and compares what they declare with the target commit. The record
//! (the state file of the service) caches the old declarations, so compose runs once for each
//! target. Only when each stack has its answer can the choice spread to stacks that share a file,
//! and to new mounts.
//!
//! One limit: after a rollback to a release that was made while a moved tag waited for approval,
//! the compose file may be that from before the wait. The containers are right.

mod inactive;
mod new_mounts;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::shared_files::is_same;
use crate::run::scope::RunScope;
use crate::run::targets::Target;
use crate::run::targets::difference::redeclared;
use crate::takeover::origin::resolve_at;
use renew_base::key_text::KeyText;
use renew_base::problem::{Problem, Trouble};
use renew_base::sys::sha256::sha256;
use renew_core::decide::effective_version::Decision;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Changes, ServiceKey};
use renew_core::state::record::pending::{Declaration, InactiveChange, StackFiles};
use renew_core::state::{Record, Resolved};
use renew_stacks::model::{Model, edit};
use renew_stacks::source::path_owners::overlaps;
use renew_stacks::source::unmoved::Unmoved;
use renew_stacks::source::worktree::Moving;
use renew_stacks::stack::{Stack, own};

/// The choice for the stacks whose files are concerned by a wait.
#[derive(Default)]
pub struct KeptFiles {
    /// The older files of each such stack, and which version wins, by [`name_of`].
    pub stacks: BTreeMap<PathBuf, (StackFiles, Winner)>,
    /// These paths move whatever waits, because the newer version has won.
    pub following_git: BTreeSet<String>,
}

/// The version of a stack's files that the working tree is to have.
#[derive(Clone, Copy, PartialEq)]
pub enum Winner {
    Older,
    Newer,
    /// Nothing speaks for either version, so the files move with the others of their service.
    Either,
}

impl KeptFiles {
    /// Chooses between the older and the newer files for each stack that a wait concerns.
    pub fn choose(
        scope: RunScope<'_>,
        target: &Target,
        record: &Record,
        decision: &Decision,
    ) -> Result<KeptFiles, Problem> {
        let mut kept = KeptFiles::default();
        if decision.on_release.is_empty() && !target.has_waits() {
            return Ok(kept);
        }
        let waiting = redeclared(&target.stacks, &target.desired, record, &decision.on_release);
        let choice = Choice { scope, target, decision, unmoved: target.unmoved(scope)?, waiting };
        for stack in target.stacks.list.iter().filter(|stack| choice.concerns(stack)) {
            let files = older_files(scope, target, stack, record)?;
            let winner = choice.winner(stack, &files)?;
            // Nothing is forced to move for a service that renew only observes.
            if winner == Winner::Newer && target.desired.changes != Changes::Observed {
                kept.following_git.extend(stack.resolved.tracked.keys().cloned());
                // The paths that the stacks no longer use follow git too.
                kept.following_git.extend(&(&record.paths | &files.paths) - &target.stacks.paths());
            }
            kept.stacks.insert(name_of(stack), (files, winner));
        }
        // Spread the choice to stacks that share a file, and then to the new mounts of each stack
        // whose compose file follows git.
        kept.follow_shared(target);
        for stack in &target.stacks.list {
            if kept.is_at_target(stack) && target.desired.changes != Changes::Observed {
                kept.following_git.extend(new_mounts::of(scope, stack, record, &choice.unmoved));
            }
        }
        // No path is forced to follow if another stack keeps it back, the release mounts it, or it
        // has a wait of its own.
        let mut staying = BTreeSet::from_iter(kept.staying().flat_map(|files| files.paths.clone()));
        staying.extend(record.services().flat_map(|(_, recorded)| recorded.files.keys().cloned()));
        staying.extend(target.found_waits.files().cloned());
        kept.following_git.retain(|path| !overlaps(&staying, path));
        Ok(kept)
    }

    /// Lets a stack follow git if it shares a changed file with a stack that follows git, since its
    /// old set would be incomplete. That can spread from stack to stack, hence the repetition.
    fn follow_shared(&mut self, target: &Target) {
        for _ in 1..target.stacks.list.len() {
            let mut needed = BTreeSet::new();
            for stack in &target.stacks.list {
                if matches!(self.stacks.get(&name_of(stack)), Some((_, Winner::Newer))) {
                    needed.extend(stack.resolved.tracked.keys().cloned());
                }
            }
            for stack in &target.stacks.list {
                if let Some((files, winner)) = self.stacks.get_mut(&name_of(stack))
                    && !files.paths.is_disjoint(&needed)
                {
                    *winner = Winner::Newer;
                    self.following_git.extend(stack.resolved.tracked.keys().cloned());
                }
            }
        }
    }

    /// Returns true if the files of a stack with a wait follow git: the newer ones win, or the
    /// older ones are known and do not differ from them, as when an earlier run has moved them.
    fn is_at_target(&self, stack: &Stack) -> bool {
        self.stacks.get(&name_of(stack)).is_some_and(|(files, winner)| {
            *winner == Winner::Newer || files.declares.is_some() && files.paths.is_empty()
        })
    }

    /// Corrects the set of files that are `moving` with their compose services: the paths that
    /// follow git move in any case, and the files of a stack whose older version wins do not.
    pub fn adjust(&self, mut moving: Moving) -> Moving {
        if let Moving::AllBut(staying) = &mut moving {
            staying.retain(|path| !self.following_git.contains(path));
        }
        moving.except(self.staying().flat_map(|files| &files.paths))
    }

    /// The files that stay behind the target.
    pub fn staying(&self) -> impl Iterator<Item = &StackFiles> {
        self.stacks.values().filter(|(_, winner)| *winner == Winner::Older).map(|(files, _)| files)
    }
}

/// The facts that are the same for all stacks of a service.
struct Choice<'a> {
    scope: RunScope<'a>,
    target: &'a Target,
    decision: &'a Decision,
    unmoved: Unmoved,
    /// The compose services that stay on their release although git declares something else for
    /// them.
    waiting: Keys,
}

impl Choice<'_> {
    /// Returns true if a stack needs a choice: it has a waiting compose service, or its files may
    /// be behind the target.
    fn concerns(&self, stack: &Stack) -> bool {
        let going_back = self.decision.going_back().cloned().collect();
        // `tracked` has the files of the repository that compose reads for the stack.
        let may_be_behind = self.unmoved.touches_any(&stack.resolved.tracked)
            || has_any_of(self.target, stack, &going_back);
        may_stay(self.scope, self.target, stack)
            && (has_any_of(self.target, stack, &self.waiting)
                || may_be_behind && self.target.stacks.resolve_error.is_none())
    }

    /// Chooses between the older `files` of a stack and those of the target.
    fn winner(&self, stack: &Stack, files: &StackFiles) -> Result<Winner, Problem> {
        let Choice { scope, target, decision, waiting, .. } = self;
        let Some(older) = &files.declares else {
            // What the older files declare is unknown, so there is no set to go back to. If some
            // changed files have moved already, the rest join them.
            let mut moved = BTreeSet::from_iter(stack.resolved.tracked.keys().cloned());
            moved.retain(|path| !self.unmoved.touches(path));
            let has_begun = target.stacks.resolve_error.is_none()
                && !moved.is_empty()
                && !is_same(*scope, &files.commit, &scope.cx.target.id, &moved)?;
            return Ok(if has_begun { Winner::Newer } else { Winner::Either });
        };
        let newer = declarations(stack.model());
        // The declarations of compose services that only one of the two versions has.
        let mut changed =
            older.iter().chain(&newer).filter(|one| !older.contains(one) || !newer.contains(one));
        let mounted = mounted_by_followers(target, &decision.on_release);
        // The newer files are needed if they change a compose service that neither waits nor is
        // only observed, if one that goes ahead mounts any of them, or if they change an inactive
        // profile.
        let is_needed = changed
            .any(|it| !waiting.contains(&it.key) && !is_observed(target, &it.key))
            || mounted.iter().any(|path| overlaps(&files.paths, path))
            || self.has_inactive_change(files);
        // The newer files win if the older set cannot be completed, or if they are needed. But
        // while the whole service waits, a need counts only for a stack with a waiting change.
        // Failing that, such a stack keeps its older files.
        let declares_wait = has_any_of(target, stack, waiting);
        Ok(
            if self.is_incomplete(files)
                || is_needed && (declares_wait || !decision.holds_everything())
            {
                Winner::Newer
            } else if declares_wait {
                Winner::Older
            } else {
                Winner::Either
            },
        )
    }

    /// Returns true if the target changes a compose service of an inactive profile, which
    /// `docker compose run` reads from the working tree. A job that only gets the image of a
    /// waiting compose service does not count, and nothing counts while the whole service waits.
    fn has_inactive_change(&self, files: &StackFiles) -> bool {
        let held = self.waiting.iter().filter_map(|key| self.target.desired.service(key));
        let held = Vec::from_iter(held.map(|it| InactiveChange::Image(it.image.clone())));
        !self.decision.holds_everything() && files.inactive.iter().any(|it| !held.contains(it))
    }

    /// Returns true if one of the older files has moved to the target, and cannot come back because
    /// another service uses it.
    fn is_incomplete(&self, files: &StackFiles) -> bool {
        let ownership = self.scope.cx.worktree.ownership();
        let mut moved = files.paths.iter().filter(|path| !self.unmoved.touches(path));
        moved.any(|path| !ownership.others(self.scope.name(), path).is_empty())
    }
}

/// Returns true if a file that the last run kept back has moved since, as by the run of another
/// service. The old set is then incomplete, and the choice has to be made again.
pub fn is_torn_apart(
    scope: RunScope<'_>,
    target: &Target,
    record: &Record,
) -> Result<bool, Problem> {
    for path in kept_by_last_run(target, record) {
        if !target.unmoved(scope)?.touches(path) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The paths that the last run has kept back from this very target.
pub fn kept_by_last_run<'r>(target: &Target, record: &'r Record) -> Vec<&'r String> {
    let mut paths = Vec::new();
    for stack in target.stacks.list.iter().filter(|_| target.has_waits()) {
        let files = recorded(stack, record).filter(|files| files.inputs == inputs_of(stack));
        paths.extend(files.into_iter().flat_map(|files| &files.paths));
    }
    paths
}

/// Returns true if a stack declares one of the `keys`. A compose service that git has removed
/// counts for every stack of its project, since any of them may have declared it.
pub fn has_any_of(target: &Target, stack: &Stack, keys: &Keys) -> bool {
    let mut own = keys.iter().filter(|key| key.project == stack.project());
    own.any(|key| stack.model().service(&key.service).is_some() || !target.stacks.declares_in(key))
}

/// Returns true if the files of a stack may ever stay back. They may not for a stack that has left
/// git, nor for renew's own stack if a person updates that from the working tree.
pub fn may_stay(scope: RunScope<'_>, target: &Target, stack: &Stack) -> bool {
    !stack.resolved.services.is_empty()
        && !own::is_observed(scope.cx.config, &target.service, stack)
}

/// Describes the files that a stack had before the target: their commit, what they declare, and in
/// which paths the target differs. The entry in the record is reused while the inputs of the target
/// are the same, or the target does not resolve.
pub fn older_files(
    scope: RunScope<'_>,
    target: &Target,
    stack: &Stack,
    record: &Record,
) -> Result<StackFiles, Problem> {
    let known = recorded(stack, record);
    let is_unusable = target.stacks.resolve_error.is_some();
    if let Some(known) = known.filter(|known| is_unusable || known.inputs == inputs_of(stack)) {
        return Ok(known.clone());
    }
    // The older files are those of the commit at which an earlier run has kept the stack, or else
    // those of the release.
    let mut files = at_target(scope, stack, record);
    files.release = known.map_or(record.release, |known| known.release);
    files.commit.clone_from(known.map_or(&record.commit, |known| &known.commit));
    if is_unusable {
        // Nothing can be compared. Empty `inputs` make a later run compute the entry again.
        return Ok(StackFiles { inputs: String::new(), declares: None, ..files });
    }
    // There is no older version.
    if files.commit == scope.cx.target.id || !record.is_release() {
        return Ok(files);
    }
    // What the older files declare stays unknown unless compose can resolve them.
    files.declares = None;
    match resolve(scope, target, stack, &files.commit) {
        Ok(Some(older)) => {
            files.paths = differing_paths(scope, &files.commit, &older, &stack.resolved)?;
            files.declares = Some(declarations(Model::new(&older.model)));
            if !files.paths.is_empty() {
                let commits = [&files.commit, &scope.cx.target.id];
                files.inactive = inactive::changes(stack, &older, |whole| {
                    commits.map(|commit| resolve(scope, target, whole, commit))
                })?;
            }
        }
        Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
        Err(problem) => log::debug!("cannot resolve the stack at {}: {problem}", files.commit),
        Ok(None) => {}
    }
    Ok(files)
}

/// The entry of the record for a stack whose files are those of the target.
pub fn at_target(scope: RunScope<'_>, stack: &Stack, record: &Record) -> StackFiles {
    StackFiles {
        commit: scope.cx.target.id.clone(),
        release: record.release,
        inputs: inputs_of(stack),
        paths: BTreeSet::new(),
        inactive: BTreeSet::new(),
        declares: Some(declarations(stack.model())),
    }
}

/// The entry of a stack in a record, unless the service has gone back to an earlier release since.
pub fn recorded<'r>(stack: &Stack, record: &'r Record) -> Option<&'r StackFiles> {
    record.pending.files.get(&name_of(stack)).filter(|files| files.release <= record.release)
}

/// The key of a stack in the record, which is its first compose file.
pub fn name_of(stack: &Stack) -> PathBuf {
    stack.spec.files.first().cloned().unwrap_or_default()
}

/// Returns true if a compose service has `mode: "observe"`, so that renew leaves it to a person.
pub fn is_observed(target: &Target, key: &ServiceKey) -> bool {
    target.desired.service(key).is_some_and(|declared| declared.policy.changes == Changes::Observed)
}

/// A hash of the inputs of a stack in the target. A cached entry is valid while it is the same.
fn inputs_of(stack: &Stack) -> String {
    let Resolved { sources, compose_version, .. } = &stack.resolved;
    // An entry that an earlier version of renew wrote says nothing about inactive compose services.
    // The suffix makes such an entry stale for a stack that has any.
    let profiles = if inactive::names(&stack.resolved).next().is_some() { " *" } else { "" };
    sha256(&format!(
        "{} {} {compose_version}{profiles}",
        stack.inputs_to_record(),
        sources.key_text()
    ))
}

/// Has compose resolve a stack at a commit. Returns `None` if git no longer has that commit.
fn resolve(
    scope: RunScope<'_>,
    target: &Target,
    stack: &Stack,
    commit: &str,
) -> Result<Option<Resolved>, Problem> {
    let Some(commit) = scope.cx.git.commit(commit)? else { return Ok(None) };
    let mut older = resolve_at(scope.cx, scope.service, stack, &target.stacks.env, &commit)?;
    // The ids of mounted images are in no file, so they make no difference between two commits.
    edit::copy_mounted_image_ids(stack.model(), &mut older.model);
    Ok(Some(older))
}

/// What a model (the output of `docker compose config`) declares for each compose service.
fn declarations(model: Model<'_>) -> Vec<Declaration> {
    let services = model.services().map(|(name, service)| Declaration {
        key: ServiceKey::new(model.project(), name),
        image: model.image(name, service),
        definition: model.definition(service),
        replicas: service.replicas(),
    });
    services.collect()
}

/// The files that define a stack at an older `commit`, and that differ in the target. Those are the
/// files that compose reads, encrypted files, and the mounts that the target drops.
fn differing_paths(
    scope: RunScope<'_>,
    commit: &str,
    older: &Resolved,
    newer: &Resolved,
) -> Result<BTreeSet<String>, Problem> {
    // `sources` has the mounted paths, `opened` the files that renew decrypts, and `tracked` the
    // files that compose reads. `sources` and `tracked` map each path to its git object id.
    let mut defining = older.sources.clone();
    defining.retain(|path, _| {
        older.plain_places.contains_key(path) || !newer.sources.contains_key(path)
    });
    defining.extend(older.tracked.clone());
    // Files that git has stopped tracking and that stay on the host, as after `git rm --cached`.
    let formerly_tracked = &scope.cx.worktree.choice.formerly_tracked.paths;
    let mut paths = BTreeSet::new();
    for (path, old_id) in defining {
        let differs = match newer.tracked.get(&path).or(newer.sources.get(&path)) {
            Some(new_id) => *new_id != old_id,
            None if formerly_tracked.contains(&path) => false,
            None => scope.cx.git.differ_in(commit, &scope.cx.target.id, &[path.clone()].into())?,
        };
        paths.extend(differs.then_some(path));
    }
    // Two kinds of file that only the target tracks must stay back too. Compose reads a new `.env`
    // although the old files do not name it. And a formerly tracked file that git tracks again is
    // one that the old files do name.
    let appearing = newer.tracked.keys().filter(|path| !older.tracked.contains_key(*path));
    paths.extend(
        appearing
            .filter(|path| Path::new(path).ends_with(".env") || formerly_tracked.contains(*path))
            .cloned(),
    );
    Ok(paths)
}

/// The paths that are mounted by compose services which follow git and are not among those that
/// stay `on_release`.
fn mounted_by_followers(target: &Target, on_release: &Keys) -> BTreeSet<String> {
    let followers = target
        .desired
        .services()
        .filter(|(key, _)| !on_release.contains(key) && target.follows_git(key));
    followers.flat_map(|(_, declared)| declared.files.keys().cloned()).collect()
}
