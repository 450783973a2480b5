//! What a run writes down: the release that is now in force. What was not acted on and is not
//! settled keeps its old record.

pub mod attempt;
pub mod explanation;
pub mod history;

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};

use crate::decide::plan::{
    Action, Definition, Desired, DesiredService, FilesAction, Lifetime, Reason, Renamed,
    ServiceKey, Step,
};
use crate::reconcile::observe::{Observation, networks};
use crate::reconcile::source::unmoved::Unmoved;
use crate::reconcile::stack::{Stack, Stacks};
use crate::reconcile::verify::{Verdict, Verdicts};
use crate::state::{Attempt, Projects, Record, ServiceRecord};

/// Everything that a record is made of.
pub struct Deployment<'a> {
    /// The stacks.
    pub stacks: &'a Stacks,
    /// What they declare.
    pub desired: &'a Desired,
    /// What was decided.
    pub actions: &'a [Action],
    /// What became of it.
    pub verdicts: &'a Verdicts,
    /// The world after it.
    pub observation: &'a Observation,
    /// The target commit.
    pub commit: &'a str,
    /// Whether all of the service is at the target now, and nothing of it waits.
    pub arrived: bool,
    /// Files that did not move to it.
    pub unmoved: &'a Unmoved,
}

/// The record after a run. Equal to the old one when nothing happened.
#[must_use]
pub fn after_run(old: &Record, deployment: &Deployment<'_>, now: DateTime<Utc>) -> Record {
    let (projects, attempts) = (BTreeMap::new(), BTreeMap::new());
    let stopped = deployment.observation.record.stopped.clone();
    let mut record = Record { projects, attempts, stopped, ..old.clone() };
    for (stack, desired) in deployment.stacks.list.iter().zip(&deployment.desired.stacks) {
        let before = old.projects.get(&desired.project);
        let project = record.projects.entry(desired.project.clone()).or_default();
        let existed = deployment.observation.record.projects.get(&desired.project);
        for (name, hash) in &desired.topology {
            // A definition that changed was not applied: what exists is what was recorded.
            let existing = existed.and_then(|past| past.topology.get(name)).unwrap_or(hash);
            project.topology.insert(name.clone(), existing.clone());
        }
        for (name, service) in &desired.services {
            let past = before.and_then(|before| before.services.get(name));
            let key = ServiceKey::new(&desired.project, name);
            let fresh = one(deployment, stack, &key, service);
            if fresh.is_none() {
                carry_over_attempt(&mut record, old, &key, deployment.observation);
            }
            let project = record.projects.entry(desired.project.clone()).or_default();
            if let Some(mut now) = fresh.or_else(|| past.cloned()) {
                now.commit = match past {
                    Some(past) if past.files == now.files => past.commit.clone(),
                    _ if now.files.is_empty() => String::new(),
                    _ => deployment.commit.to_owned(),
                };
                project.services.insert(name.clone(), now);
            }
        }
    }
    carry_over_leaving(&mut record, old, deployment);
    carry_over_renamed(&mut record, old, deployment.desired, deployment.observation);
    record.left = left(old, &record, deployment);
    if deployment.stacks.fallen_back.is_none() {
        record.paths = deployment.stacks.paths();
        if !deployment.unmoved.0.is_empty() {
            // What runs still uses them.
            record.paths.extend(old.paths.iter().cloned());
        }
    }
    let changed = record.projects != old.projects || record.paths != old.paths;
    if changed {
        record.at = Some(now);
        record.behind = true;
    }
    if record.behind && (deployment.arrived || old.commit.is_empty()) {
        deployment.commit.clone_into(&mut record.commit);
        record.behind = false;
    }
    record
}

/// What git no longer declares is in force until it is gone: as long as its removal is only planned, it
/// is what a change that goes bad is undone to.
fn carry_over_leaving(record: &mut Record, old: &Record, deployment: &Deployment<'_>) {
    let leaving = deployment.actions.iter().filter(|action| {
        let reported = action.step == Step::Nothing && action.reason == Reason::Orphan;
        let declared = deployment.desired.service(&action.key());
        !reported
            && declared.is_none()
            && deployment.observation.containers_of(&action.key()).next().is_some()
    });
    for action in leaving {
        let key = action.key();
        if let (Some(past), Some(now)) = (old.service(&key), record.projects.get_mut(&key.project))
        {
            now.services.insert(key.service, past.clone());
        }
    }
}

/// What left git and still runs: should it come back, here or in another service of the configuration, it is
/// compared with that. What is no project of this service any more is not looked at.
fn left(old: &Record, now: &Record, deployment: &Deployment<'_>) -> Projects {
    let seen = deployment.stacks.projects();
    let mut left = Projects::new();
    for (project, past) in old.left.iter().chain(&old.projects) {
        for (name, one) in &past.services {
            let key = ServiceKey::new(project, name);
            let is_there = !seen.contains(project)
                || deployment.observation.containers_of(&key).next().is_some();
            if is_there && now.service(&key).is_none() {
                let of_project = left.entry(project.clone()).or_default();
                of_project.services.insert(name.clone(), one.clone());
            }
        }
    }
    left
}

/// A change that is not known to be good is remembered: the next run looks at it again, and does not
/// make it again. The hash of containers that are known to be made for it tells them from others later.
fn carry_over_attempt(record: &mut Record, old: &Record, key: &ServiceKey, sight: &Observation) {
    if let Some(attempt) = old.attempt(key) {
        let attempts = record.attempts.entry(key.project.clone()).or_default();
        let mut attempt = Attempt { ended: true, ..attempt.clone() };
        if sight.unproven.contains(key) {
            attempt.goal.labels =
                sight.containers_of(key).filter_map(|c| c.config_hash.clone()).collect();
            let made_from = sight.containers_of(key).next().map(|c| c.image_id.0.clone());
            attempt.goal.image_id = made_from.unwrap_or_default();
        }
        attempts.insert(key.service.clone(), attempt);
    }
}

/// The new record of one compose service, if this run has something to say about it.
fn one(
    deployment: &Deployment<'_>,
    stack: &Stack,
    key: &ServiceKey,
    declared: &DesiredService,
) -> Option<ServiceRecord> {
    let action = deployment.actions.iter().find(|a| a.belongs_to(key))?;
    let past = deployment.observation.record.service(key);
    let verdict = deployment.verdicts.get(key);
    if matches!(verdict, Some(Verdict::Bad(_))) {
        return None;
    }
    let standing = match (action.step, action.reason) {
        // Still starting counts: these containers are the ones in force.
        // It went since it is no part of what is in force.
        (Step::Remove, reason) if reason.is_fallback() => return None,
        (Step::Recreate | Step::Start | Step::Remove, _) if verdict.is_none() => return None,
        (Step::Recreate, _) => Standing::Applied,
        (Step::Start, _) if saw_files(deployment, key, action, declared) => Standing::Told,
        (Step::Start, _) if action.starts_again() || action.image.running.is_some() => {
            Standing::Kept
        }
        (Step::Start, _) => Standing::Applied,
        (Step::Remove, _) => Standing::Kept,
        (Step::Signal, _) if verdict.is_none() => return None,
        (Step::Signal, _) => Standing::Told,
        _ if deployment.observation.unproven.contains(key) && verdict.is_none() => return None,
        (_, Reason::Files) => Standing::Told,
        (_, reason) if reason.is_in_sync() || reason == Reason::Completed => Standing::Kept,
        _ => return None,
    };
    let mut now = current(deployment, stack, key, declared, past)?;
    now.apart = match (&standing, action.reason) {
        (_, Reason::Adopted) if past.is_none() => networks::apart(
            &now.definition,
            &deployment.observation.containers_of(key).collect::<Vec<_>>(),
        ),
        (Standing::Applied, _) => BTreeSet::new(),
        (Standing::Kept | Standing::Told, _) => past.map(|p| p.apart.clone()).unwrap_or_default(),
    };
    Some(match (standing, past) {
        (Standing::Applied, _) | (Standing::Kept, None) => now,
        (Standing::Kept, Some(past)) => keep(past, now, definition(deployment.observation, key)),
        (Standing::Told, past) => {
            let (files, whole) = (now.files.clone(), now.whole);
            let past = past.cloned().unwrap_or_else(|| now.clone());
            ServiceRecord {
                files,
                whole,
                ..keep(&past, now, definition(deployment.observation, key))
            }
        }
    })
}

/// Whether every container was started just now, and so sees the files that no recreate is wanted
/// for.
fn saw_files(
    deployment: &Deployment<'_>,
    key: &ServiceKey,
    action: &Action,
    declared: &DesiredService,
) -> bool {
    let started =
        deployment.observation.ids_of(key).iter().all(|id| action.containers.contains(id));
    declared.policy.files != FilesAction::Recreate && action.starts_again() && started
}

/// Whether a service took on the declared definition in this run, or had it before.
enum Standing {
    Applied,
    Kept,
    /// It had it before, and nothing more is due for its mounted files.
    Told,
}

/// Where the definition of what runs comes from: that of the strangest of the containers.
fn definition(sight: &Observation, key: &ServiceKey) -> Definition {
    let mine = |c: &&crate::decide::plan::ContainerFact| c.belongs_to(key);
    let all: Vec<Definition> =
        sight.observed.containers.iter().filter(mine).map(|c| c.definition).collect();
    match () {
        () if all.contains(&Definition::Foreign) => Definition::Foreign,
        () if all.iter().all(|one| *one == Definition::Declared) => Definition::Declared,
        () => Definition::Known,
    }
}

/// A settled service: what it runs is refreshed, what it was made from stays, since a drift that
/// `recreate_on` ignores has not been applied. A reading that only compose changed is taken over,
/// and so is the declared definition when somebody else applied it. The files stay as recorded, and
/// so does the env file that the containers were made with, unless it was not known.
fn keep(past: &ServiceRecord, now: ServiceRecord, definition: Definition) -> ServiceRecord {
    let same_meaning = past.definition_sha256 == now.definition_sha256;
    let by_compose_alone = past.inputs == now.inputs && past.compose_version != now.compose_version;
    let labels = match definition {
        Definition::Foreign => past.labels.clone(),
        Definition::Declared | Definition::Known => {
            past.labels.union(&now.labels).cloned().collect()
        }
    };
    if definition == Definition::Declared {
        return ServiceRecord { files: past.files.clone(), whole: past.whole, ..now };
    }
    let env_sha256 =
        now.env_sha256.as_ref().and(past.env_sha256.as_ref().or(now.env_sha256.as_ref()));
    let now = ServiceRecord { env_sha256: env_sha256.cloned(), ..now };
    let is_declared = past.unlike.is_none() || past.runs_as_declared(&now.definition_sha256);
    if is_declared && (same_meaning || by_compose_alone) {
        return ServiceRecord { labels, files: past.files.clone(), whole: past.whole, ..now };
    }
    let mut past = past.clone();
    if let Some(unlike) = past.unlike.as_mut().filter(|_| by_compose_alone) {
        unlike.declared_sha256.clone_from(&now.definition_sha256);
        past.compose_version.clone_from(&now.compose_version);
    }
    ServiceRecord {
        containers: now.containers,
        image: now.image,
        image_id: now.image_id,
        image_digests: now.image_digests,
        completed: now.completed,
        replicas: now.replicas,
        labels,
        env_sha256: now.env_sha256,
        first_seen: None,
        ..past
    }
}

fn current(
    deployment: &Deployment<'_>,
    stack: &Stack,
    key: &ServiceKey,
    declared: &DesiredService,
    past: Option<&ServiceRecord>,
) -> Option<ServiceRecord> {
    let containers: Vec<_> = deployment.observation.containers_of(key).collect();
    let image_id = containers.first().map(|c| c.image_id.0.clone()).unwrap_or_default();
    Some(ServiceRecord {
        completed: deployment.observation.is_completed(key)
            && declared.lifetime == Lifetime::OneShot,
        image_digests: digests(deployment, &image_id, past),
        image_id,
        containers: containers.iter().map(|c| c.id.0.clone()).collect(),
        labels: containers.iter().filter_map(|c| c.config_hash.clone()).collect(),
        ..declared_record(stack, &key.service, declared, past, deployment.unmoved)?
    })
}

/// Under which names registries have an image: what the engine says of one that has a name here, else
/// what was known.
fn digests(
    deployment: &Deployment<'_>,
    id: &str,
    past: Option<&ServiceRecord>,
) -> BTreeSet<String> {
    let mut named = deployment.observation.observed.images.values();
    let named = named.find(|image| image.local_id.as_deref() == Some(id));
    let known = past.filter(|past| past.image_id == id).map(|past| &past.image_digests);
    match (named.map(|image| &image.digests), known) {
        (Some(said), _) if !said.is_empty() => said.clone(),
        (_, Some(known)) => known.clone(),
        (_, None) => BTreeSet::new(),
    }
}

/// What a compose service is about to become.
#[must_use]
pub fn goal(
    stacks: &Stacks,
    desired: &Desired,
    record: &Record,
    action: &Action,
    held: &Unmoved,
) -> Option<ServiceRecord> {
    let name = &action.compose_service;
    let past = record.service(&action.key());
    let pairs = stacks.list.iter().zip(&desired.stacks);
    let (stack, declared) = pairs
        .filter(|(_, desired)| desired.project == action.project)
        .find_map(|(stack, desired)| Some((stack, desired.services.get(name)?)))?;
    declared_record(stack, name, declared, past, held)
}

/// A compose service as a stack declares it, with the files that it really sees. Who has its containers, and
/// from which image, is not known yet.
pub fn declared_record(
    stack: &Stack,
    name: &str,
    declared: &DesiredService,
    past: Option<&ServiceRecord>,
    held: &Unmoved,
) -> Option<ServiceRecord> {
    if stack.recorded.contains(name) {
        return past.cloned();
    }
    let value = stack.model().services().find(|(other, _)| *other == name)?.1;
    Some(ServiceRecord {
        image: declared.image.clone(),
        definition_sha256: declared.definition.clone(),
        definition: stack.model().definition(value),
        files: held.files_on_disk(&declared.files, past.map(|past| &past.files)),
        whole: stack.resolved.behind.is_some()
            && (held.0.is_empty() || past.is_none_or(|past| past.whole)),
        env_sha256: declared.env.clone(),
        replicas: declared.replicas,
        inputs: stack.inputs_to_record(),
        compose_version: stack.resolved.compose_version.clone(),
        ..ServiceRecord::default()
    })
}

/// Takes down what is in force under the old names for as long as the new ones are not, and forgets what has
/// moved.
pub fn carry_over_renamed(
    record: &mut Record,
    old: &Record,
    desired: &Desired,
    sight: &Observation,
) {
    for renamed in &desired.renamed {
        let Renamed { from, to, services } = renamed;
        let stays =
            |name: &String| sight.containers_of(&ServiceKey::new(from, name)).next().is_some();
        let is_missed = |name: &String| {
            desired.service(&ServiceKey::new(to, name)).is_some()
                && record.service(&ServiceKey::new(to, name)).is_none()
        };
        let is_through = !services.iter().any(|name| stays(name) || is_missed(name))
            && !record.attempts.contains_key(to)
            && record.projects.get(to).is_some_and(|project| !project.services.is_empty());
        let past = old.projects.get(from);
        let project = record.projects.entry(from.clone()).or_default();
        for name in services {
            let known = past.and_then(|past| past.services.get(name));
            match known {
                Some(known) if !is_through => {
                    project.services.entry(name.clone()).or_insert_with(|| known.clone());
                }
                _ => drop(project.services.remove(name)),
            }
        }
        if let Some(past) = past.filter(|_| !is_through) {
            project.topology.clone_from(&past.topology);
        }
        for name in [from, to] {
            if record.projects.get(name).is_some_and(|project| project.services.is_empty()) {
                record.projects.remove(name);
            }
        }
    }
}
