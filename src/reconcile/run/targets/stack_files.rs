//! Decides which commit the files that define a stack stay at, while one of its changes waits. Changes
//! nothing.
//!
//! `docker compose up -d` by hand starts whatever the working tree declares, so the compose file of a
//! waiting major must not get there. But one file declares several compose services. If a neighbour goes
//! ahead, the old file would take that one back, and then the newer file wins. Compose resolves the old
//! files to tell which is the case, once for each target.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::Target;
use crate::decide::data::Keys;
use crate::decide::plan::{Changes, ServiceKey};
use crate::key_text::KeyText;
use crate::problem::{Problem, Trouble};
use crate::reconcile::model::Model;
use crate::reconcile::run::scope::RunScope;
use crate::reconcile::source::path_owners::overlaps;
use crate::reconcile::stack::Stack;
use crate::reconcile::takeover::origin::resolve_at;
use crate::state::pending::{Declaration, StackFiles};
use crate::state::{Record, Resolved, ServiceRecord};
use crate::sys::sha256::sha256;

/// The stacks in which a waiting change is declared, by [`name_of`].
#[derive(Default)]
pub struct KeptFiles(pub BTreeMap<PathBuf, (StackFiles, Winner)>);

/// The version of a stack's files that the working tree is to have.
#[derive(Clone, Copy, PartialEq)]
pub enum Winner {
    Older,
    Newer,
}

impl KeptFiles {
    /// Decides for each stack, if these compose services are `left` on the release.
    pub fn choose(
        scope: RunScope<'_>,
        target: &Target,
        record: &Record,
        left: &Keys,
    ) -> Result<KeptFiles, Problem> {
        let mut kept = KeptFiles::default();
        let waiting = redeclared(target, record, left);
        for stack in with_any_of(target, &waiting) {
            let files = older_files(scope, target, stack, record)?;
            let Some(older) = &files.declares else {
                kept.0.insert(name_of(stack), (files, Winner::Newer));
                continue;
            };
            let newer = declarations(stack.model());
            let mut changed = older
                .iter()
                .chain(&newer)
                .filter(|one| !older.contains(one) || !newer.contains(one));
            let is_needed = changed
                .any(|Declaration { key, .. }| !waiting.contains(key) && !is_observed(target, key));
            let is_mounted =
                mounted_by_followers(target, left).iter().any(|path| overlaps(&files.paths, path));
            let winner = if is_needed || is_mounted { Winner::Newer } else { Winner::Older };
            kept.0.insert(name_of(stack), (files, winner));
        }
        Ok(kept)
    }

    /// The files that stay behind the target.
    pub fn staying(&self) -> impl Iterator<Item = &StackFiles> {
        self.0.values().filter(|(_, winner)| *winner == Winner::Older).map(|(files, _)| files)
    }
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

/// Selects the compose services that git declares otherwise than the release has them.
pub fn redeclared(target: &Target, record: &Record, keys: &Keys) -> Keys {
    let mut keys = keys.clone();
    if keys.is_empty() {
        return keys;
    }
    let memory = target.stacks.memory(record);
    keys.retain(|key| {
        match (target.desired.service(key), record.service(key).zip(memory.service(key))) {
            (Some(new), Some((old, remembered))) => {
                new.image != old.image
                    || new.replicas != old.replicas
                    || new.definition != remembered.definition
            }
            (new, old) => new.is_some() || old.is_some(),
        }
    });
    keys
}

/// The stacks that declare one of these compose services, or may have. A person updates renew's own stack
/// from the working tree, so that one follows git.
pub fn with_any_of<'t>(target: &'t Target, keys: &'t Keys) -> impl Iterator<Item = &'t Stack> {
    target.stacks.list.iter().filter(|stack| {
        let mut own = keys.iter().filter(|key| key.project == stack.project());
        own.any(|key| {
            stack.model().service(&key.service).is_some() || !target.stacks.declares_in(key)
        }) && !stack.resolved.services.is_empty()
            && !stack.runs_renew()
    })
}

/// The files that a stack had before the target.
pub fn older_files(
    scope: RunScope<'_>,
    target: &Target,
    stack: &Stack,
    record: &Record,
) -> Result<StackFiles, Problem> {
    let known = recorded(stack, record);
    let is_unusable = target.stacks.fallen_back.is_some();
    if let Some(known) = known.filter(|known| is_unusable || known.inputs == inputs_of(stack)) {
        return Ok(known.clone());
    }
    let mut files = at_target(scope, stack, record);
    files.release = known.map_or(record.release, |known| known.release);
    files.commit.clone_from(known.map_or(&record.commit, |known| &known.commit));
    if is_unusable {
        return Ok(StackFiles { inputs: String::new(), declares: None, ..files });
    }
    if files.commit == scope.cx.target.id || !record.is_release() {
        return Ok(files);
    }
    files.declares = None;
    match resolve(scope, target, stack, &files.commit) {
        Ok(Some(older)) => {
            files.paths = differing_paths(scope, &files.commit, &older, &stack.resolved)?;
            files.declares = Some(declarations(Model::new(&older.model)));
        }
        Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
        Err(problem) => log::debug!("cannot resolve the stack at {}: {problem}", files.commit),
        Ok(None) => {}
    }
    Ok(files)
}

/// The entry for a stack whose files are those of the target.
pub fn at_target(scope: RunScope<'_>, stack: &Stack, record: &Record) -> StackFiles {
    StackFiles {
        commit: scope.cx.target.id.clone(),
        release: record.release,
        inputs: inputs_of(stack),
        paths: BTreeSet::new(),
        declares: Some(declarations(stack.model())),
    }
}

/// The entry of a stack in a record, unless the service has gone back to an earlier release since.
pub fn recorded<'r>(stack: &Stack, record: &'r Record) -> Option<&'r StackFiles> {
    record.pending.files.get(&name_of(stack)).filter(|files| files.release <= record.release)
}

/// The first compose file of a stack.
pub fn name_of(stack: &Stack) -> PathBuf {
    stack.spec.files.first().cloned().unwrap_or_default()
}

/// Returns true if renew leaves a compose service to a person.
pub fn is_observed(target: &Target, key: &ServiceKey) -> bool {
    target.desired.service(key).is_some_and(|declared| declared.policy.changes == Changes::Observed)
}

fn inputs_of(stack: &Stack) -> String {
    let Resolved { sources, compose_version, .. } = &stack.resolved;
    sha256(&format!("{} {} {compose_version}", stack.inputs_to_record(), sources.key_text()))
}

/// Resolves a stack at a commit, if git still has that.
fn resolve(
    scope: RunScope<'_>,
    target: &Target,
    stack: &Stack,
    commit: &str,
) -> Result<Option<Resolved>, Problem> {
    let Some(commit) = scope.cx.git.commit(commit)? else { return Ok(None) };
    let mut older = resolve_at(scope.cx, scope.service, stack, &target.stacks.env, &commit)?;
    // The ids of mounted images are in no file, so they make no difference between two commits.
    for (name, service) in stack.model().services() {
        if let Some(ids) = service.get(ServiceRecord::MOUNTED_IMAGES)
            && let Some(service) = older.model["services"].get_mut(name)
        {
            service[ServiceRecord::MOUNTED_IMAGES] = ids.clone();
        }
    }
    Ok(Some(older))
}

fn declarations(model: Model<'_>) -> Vec<Declaration> {
    let services = model.services().map(|(name, service)| Declaration {
        key: ServiceKey::new(model.project(), name),
        image: model.image(name, service),
        definition: model.definition(service),
        replicas: model.replicas(service),
    });
    services.collect()
}

/// The files that define a stack at an older `commit`, and that the target has otherwise: what compose
/// reads, sealed files, and the mounts that the target drops.
fn differing_paths(
    scope: RunScope<'_>,
    commit: &str,
    older: &Resolved,
    newer: &Resolved,
) -> Result<BTreeSet<String>, Problem> {
    let mut defining = older.sources.clone();
    defining.retain(|path, _| older.opened.contains_key(path) || !newer.sources.contains_key(path));
    defining.extend(older.tracked.clone());
    let ceded = &scope.cx.worktree.choice.ceded.paths;
    let mut paths = BTreeSet::new();
    for (path, old_id) in defining {
        let differs = match newer.tracked.get(&path).or(newer.sources.get(&path)) {
            Some(new_id) => *new_id != old_id,
            None if ceded.contains(&path) => false,
            None => {
                scope.cx.git.differ_in((commit, &scope.cx.target.id), &[path.clone()].into())?
            }
        };
        paths.extend(differs.then_some(path));
    }
    // Compose reads a new `.env` although the old files do not name it. A reclaimed file replaces
    // one that they do name.
    let appearing = newer.tracked.keys().filter(|path| !older.tracked.contains_key(*path));
    paths.extend(
        appearing
            .filter(|path| Path::new(path).ends_with(".env") || ceded.contains(*path))
            .cloned(),
    );
    Ok(paths)
}

/// The mounted paths of the compose services that are not `left` on the release.
fn mounted_by_followers(target: &Target, left: &Keys) -> BTreeSet<String> {
    let followers =
        target.desired.services().filter(|(key, _)| !left.contains(key) && target.follows_git(key));
    followers.flat_map(|(_, declared)| declared.files.keys().cloned()).collect()
}
