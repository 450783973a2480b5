//! Builds the record that a run leaves: the state file that describes a service's current release.
//!
//! Later runs compare git with the record to find what has changed, and a rollback recreates
//! containers from it. So it must say what has really been deployed, which may be less than git
//! declares. Suppose that a commit changes `web` and `db`, and also `nginx.conf`, which `proxy`
//! reloads on a signal. If `web` is good, `db` has to wait and `proxy` has reloaded, then `web`
//! gets a new entry, `db` keeps its old one, and `proxy` keeps its definition but gets the new
//! file. A change that is not known to be good stays an attempt, which the next run verifies.
//!
//! `after_run` first decides the entry of each declared compose service. It then adds those that
//! have left git or whose project is being renamed, since their fate depends on the new entries.
//! The commit comes last, and advances only once the whole service has arrived at it.
//!
//! The submodules build parts of the record, and turn a finished run into history and events.

pub mod attempt;
pub mod compared;
pub mod decrypted_files;
mod departures;
mod deployment;
pub mod downtime;
pub mod elsewhere;
pub mod explanation;
mod headline;
pub mod history;
pub mod publish;
mod sighting;

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};

use crate::observe::{Observation, networks};
use crate::verify::Verdict;
use renew_core::decide::plan::{
    Action, Definition, Desired, DesiredService, EnvRestart, FilesAction, Reason, Renamed,
    ServiceKey, Step,
};
use renew_core::state::{Record, ServiceRecord};
use renew_stacks::source::unmoved::Unmoved;
use renew_stacks::stack::{Stack, Stacks};

use departures::{carry_over_leaving, left_running};
pub use deployment::Deployment;

/// Returns the record after a run. It equals the `old` one if nothing happened.
pub fn after_run(old: &Record, deployment: &Deployment<'_>, now: DateTime<Utc>) -> Record {
    let mut record = without_entries(old, &deployment.observation.record);
    for (stack, desired) in deployment.stacks.list.iter().zip(&deployment.desired.stacks) {
        let project = record.projects.entry(desired.project.clone()).or_default();
        let existed = deployment.observation.record.projects.get(&desired.project);
        for (name, hash) in &desired.topology {
            // A network or volume keeps its recorded hash, as a changed definition was not applied.
            let existing = existed.and_then(|past| past.topology.get(name)).unwrap_or(hash);
            project.topology.insert(name.clone(), existing.clone());
        }
        for (name, service) in &desired.services {
            let key = ServiceKey::new(&desired.project, name);
            let past = old.service(&key);
            // Its next run would get more of the host than `contained` now allows.
            let is_unchanged = past.is_some_and(|it| it.definition_sha256 == service.definition);
            if service.is_job() && is_unchanged && !service.policy.beyond.is_empty() {
                continue;
            }
            let fresh = record_service(deployment, stack, &key, service);
            if fresh.is_none() {
                deployment.carry_over_attempt(&mut record, old, &key);
            }
            let project = record.projects.entry(desired.project.clone()).or_default();
            if let Some(mut now) = fresh.or_else(|| past.cloned()) {
                // An entry names a commit that has its mounted files.
                now.commit = match past {
                    Some(past) if past.files == now.files => past.commit.clone(),
                    _ if now.files.is_empty() => String::new(),
                    _ => deployment.commit.to_owned(),
                };
                // The ports on which it `listened` still apply to the same version or containers.
                let same =
                    past.filter(|past| past.runs_as(&now) || past.containers == now.containers);
                now.listened = same.and_then(|past| past.listened.clone());
                let Deployment { observation, desired, .. } = deployment;
                elsewhere::note(&mut now, &key, observation, &desired.directories);
                elsewhere::note_mounts(&mut now, &key, observation, service);
                if past.is_some_and(|past| past.containers != now.containers) {
                    elsewhere::note_healed(&mut now);
                }
                project.services.insert(name.clone(), now);
            }
        }
    }
    carry_over_leaving(&mut record, old, deployment);
    carry_over_renamed(&mut record, old, deployment);
    record.orphans = left_running(old, &record, deployment);
    deployment.stacks.contained.iter().for_each(|limits| limits.note_volumes(&mut record));
    // The repository paths in use stay if git's compose files do not resolve.
    if deployment.stacks.resolve_error.is_none() {
        record.paths = deployment.stacks.paths();
        // Some files of the working tree are not at the target, so the old paths are still in use.
        if !deployment.unmoved.0.is_empty() {
            record.paths.extend(old.paths.iter().cloned());
        }
    }
    let changed = record.projects != old.projects || record.paths != old.paths;
    if changed {
        record.at = Some(now);
        record.behind = true;
    }
    // `behind` means that the entries are newer than `commit`. A first record never waits.
    if record.behind && (deployment.arrived || old.commit.is_empty()) {
        deployment.commit.clone_into(&mut record.commit);
        record.behind = false;
    }
    record
}

/// The `old` record without its entries and attempts, which are rebuilt. Its notes on stops, approvals and
/// images are those that the run has `seen`.
fn without_entries(old: &Record, seen: &Record) -> Record {
    let (projects, attempts) = (BTreeMap::new(), BTreeMap::new());
    let stopped_by_hand = seen.stopped_by_hand.clone();
    let left_down = seen.left_down.clone();
    let look = seen.look.clone();
    let mut record = Record { projects, attempts, stopped_by_hand, left_down, look, ..old.clone() };
    record.approvals.clone_from(&seen.approvals);
    record.layer_databases.clone_from(&seen.layer_databases);
    record.slow_searches.clone_from(&seen.slow_searches);
    record.spared_by_upgrade.clone_from(&seen.spared_by_upgrade);
    record.images.tags.clone_from(&seen.images.tags);
    record.images.from_registry.clone_from(&seen.images.from_registry);
    record.images.made_here.clone_from(&seen.images.made_here);
    record
}

/// Returns the new entry of a compose service, or `None` if the old one stays.
fn record_service(
    deployment: &Deployment<'_>,
    stack: &Stack,
    key: &ServiceKey,
    declared: &DesiredService,
) -> Option<ServiceRecord> {
    let action = deployment.actions.iter().find(|a| a.belongs_to(key))?;
    let past = deployment.observation.record.service(key);
    // Somebody removed its containers while the run worked on others. The release keeps its image.
    if action.step == Step::Nothing
        && action.image.running.is_some()
        && deployment.observation.containers_of(key).next().is_none()
    {
        return None;
    }
    let change = definition_change(deployment, key, action, declared)?;
    // An earlier run's change was verified, but this run's has not begun.
    if action.makes()
        && deployment.observation.unverified.contains(key)
        && !deployment.tried.iter().any(|it| it.belongs_to(key))
    {
        return past.cloned();
    }
    let mut now = current(deployment, stack, key, declared, past)?;
    if declared.is_job() {
        // No container tells its image.
        let given = deployment.observation.observed.image_of(key, &declared.image);
        let given = given.filter(|_| action.schedules()).and_then(|it| it.local_id.clone());
        now.image_id = given.or_else(|| Some(past?.image_id.clone()))?;
        now.image_digests = digests(deployment.observation, &now.image_id, past);
    }
    // A one-shot stays completed while somebody else runs it again.
    now.completed |= action.step == Step::Nothing
        && declared.lifetime.may_end()
        && past.is_some_and(|past| past.completed && past.containers == now.containers);
    // An old container has started in place of a refused change. Git's image reference is not that
    // of its image, so the recorded reference stays.
    if let Some(past) = past.filter(|past| action.starts_again() && past.image_id == now.image_id) {
        now.image.clone_from(&past.image);
        now.image_digests.clone_from(&past.image_digests);
    }
    // `apart` lists the networks that containers lacked at their takeover. A recreation ends that.
    if action.reason == Reason::Adopted && past.is_none() {
        now.apart = networks::apart(&now.definition, deployment.observation.containers_of(key));
    } else if change == DefinitionChange::Applied {
        now.apart.clear();
    } else {
        now.apart = past.map(|past| past.apart.clone()).unwrap_or_default();
    }
    let origin = running_definition(deployment.observation, key);
    let env_restart = declared.policy.env_restart;
    Some(match (change, past) {
        (DefinitionChange::Applied, _) | (DefinitionChange::Unchanged, None) => now,
        (DefinitionChange::Unchanged, Some(past)) => refresh(past, now, origin, env_restart),
        (DefinitionChange::FilesDelivered, past) => {
            let (files, whole) = (now.files.clone(), now.whole);
            let past = past.cloned().unwrap_or_else(|| now.clone());
            ServiceRecord { files, whole, ..refresh(&past, now, origin, env_restart) }
        }
    })
}

/// Returns what an action means for the entry, or `None` if it failed, was not carried out, or is
/// `open` (left for the next run to judge). A verdict of "still starting" counts as success.
fn definition_change(
    deployment: &Deployment<'_>,
    key: &ServiceKey,
    action: &Action,
    declared: &DesiredService,
) -> Option<DefinitionChange> {
    let is_done = match action.step {
        Step::Nothing => true,
        // A removal gets a verdict only if it fails.
        Step::Remove => !deployment
            .observation
            .containers_of(key)
            .any(|it| action.containers.contains(&it.id.0)),
        Step::Start | Step::Recreate | Step::Signal => false,
    };
    let needs_verdict = !is_done || deployment.observation.unverified.contains(key);
    match deployment.verdicts.get(key) {
        _ if deployment.open.contains(key) => return None,
        Some(Verdict::Bad(_) | Verdict::Undecided(_)) => return None,
        None if needs_verdict => return None,
        Some(Verdict::Good | Verdict::Starting) | None => {}
    }
    Some(match action.step {
        // The service was removed because the current release does not have it.
        Step::Remove if action.reason.is_fallback() => return None,
        Step::Remove => DefinitionChange::Unchanged,
        Step::Start if saw_files(deployment.observation, action, declared) => {
            DefinitionChange::FilesDelivered
        }
        // Stopped containers were started, or replicas were added beside the existing ones.
        Step::Start if action.starts_again() || action.image.running.is_some() => {
            DefinitionChange::Unchanged
        }
        Step::Start | Step::Recreate => DefinitionChange::Applied,
        Step::Signal => DefinitionChange::FilesDelivered,
        Step::Nothing => match action.reason {
            Reason::Files => DefinitionChange::FilesDelivered,
            // This run has verified the rollback of a killed one.
            Reason::Quarantined if needs_verdict => DefinitionChange::Unchanged,
            Reason::Settled | Reason::Adopted | Reason::Unknown | Reason::Completed => {
                DefinitionChange::Unchanged
            }
            Reason::Image
            | Reason::Build
            | Reason::Env
            | Reason::Config
            | Reason::Dependent
            | Reason::Missing
            | Reason::Stopped
            | Reason::Unhealthy
            | Reason::Damaged
            | Reason::Orphan
            | Reason::NeedsBuild
            | Reason::Held
            | Reason::Refused
            | Reason::Observed
            | Reason::Deferred
            | Reason::Paused
            | Reason::Quarantined
            | Reason::Unverified
            | Reason::Blocked => return None,
        },
    })
}

/// Returns true if this action started every container, which delivers changed files unless the
/// policy asks for a recreate.
fn saw_files(observation: &Observation, action: &Action, declared: &DesiredService) -> bool {
    let started = observation.ids_of(&action.key()).iter().all(|id| action.containers.contains(id));
    declared.policy.files != FilesAction::Recreate && action.starts_again() && started
}

/// The effect of a run on the definition that a compose service runs.
#[derive(PartialEq, Eq)]
enum DefinitionChange {
    Applied,
    Unchanged,
    /// Unchanged, and the new mounted files count as delivered.
    FilesDelivered,
}

/// Says where the definition of the containers came from: `Foreign` if somebody else made any from
/// another definition than git's, `Declared` if somebody made all from git's, else `Known`.
fn running_definition(observation: &Observation, key: &ServiceKey) -> Definition {
    if observation.facts_of(key).any(|fact| fact.definition == Definition::Foreign) {
        Definition::Foreign
    } else if observation.facts_of(key).all(|fact| fact.definition == Definition::Declared) {
        Definition::Declared
    } else {
        Definition::Known
    }
}

/// Merges the `past` entry of a compose service that was not recreated with the one that it would
/// have `now`. Containers, image and replica count are updated, and the mounted files are not. The
/// definition stays, since a change that `recreate_on` ignores was not applied. It is replaced if
/// only the compose version changed it, or if somebody else applied the declared one.
fn refresh(
    past: &ServiceRecord,
    now: ServiceRecord,
    definition: Definition,
    env_restart: EnvRestart,
) -> ServiceRecord {
    let same_meaning = past.definition_sha256 == now.definition_sha256;
    let by_compose_alone = past.inputs == now.inputs && past.compose_version != now.compose_version;
    let known_config_hashes = match definition {
        Definition::Foreign => past.labels.clone(),
        Definition::Declared | Definition::Known => {
            past.labels.union(&now.labels).cloned().collect()
        }
    };
    if definition == Definition::Declared {
        return ServiceRecord { files: past.files.clone(), whole: past.whole, ..now };
    }
    // The old hash of the env file stays, so that a change of the file is still noticed. The new
    // one is taken if there was none, or if `env_restart` spares a service whose definition is
    // unchanged.
    let is_spared = env_restart == EnvRestart::Changed
        && (same_meaning || past.compared_sha256() == now.definition_sha256);
    let kept = past.env_sha256.as_ref().filter(|_| !is_spared);
    let env_sha256 = now.env_sha256.as_ref().and(kept.or(now.env_sha256.as_ref()));
    let now = ServiceRecord { env_sha256: env_sha256.cloned(), ..now };
    // `unlike` marks containers that differed from git at their takeover. Git may match them now.
    let is_declared = past.unlike.is_none() || past.runs_as_declared(&now.definition_sha256);
    if is_declared && (same_meaning || by_compose_alone) {
        let (files, whole) = (past.files.clone(), past.whole);
        return ServiceRecord { labels: known_config_hashes, files, whole, ..now };
    }
    let mut past = past.clone();
    // A new compose version must not look like a change in git to such containers either.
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
        labels: known_config_hashes,
        env_sha256: now.env_sha256,
        first_seen: None,
        ..past
    }
}

/// Returns the entry of a compose service as declared, with its present containers and their image.
fn current(
    deployment: &Deployment<'_>,
    stack: &Stack,
    key: &ServiceKey,
    declared: &DesiredService,
    past: Option<&ServiceRecord>,
) -> Option<ServiceRecord> {
    let containers: Vec<_> = deployment.observation.containers_of(key).collect();
    let ids = deployment.observation.ids_of(key);
    let image_id = match (containers.first(), past) {
        // The containers are the same, and the record may know their image by the id of an equal
        // image. That id stays.
        (Some(first), Some(past))
            if past.containers == ids && first.image_manifest_digest.is_some() =>
        {
            past.image_id.clone()
        }
        (first, _) => first.map(|c| c.image_id.0.clone()).unwrap_or_default(),
    };
    Some(ServiceRecord {
        completed: deployment.observation.is_completed(key) && declared.lifetime.may_end(),
        image_digests: digests(deployment.observation, &image_id, past),
        image_id,
        containers: ids,
        labels: containers.iter().filter_map(|c| c.config_hash.clone()).collect(),
        ..declared_record(stack, &key.service, declared, past, deployment.unmoved)?
    })
}

/// The registry digests of an image: from the engine if a declared reference names the image, else
/// from the old record.
fn digests(observation: &Observation, id: &str, past: Option<&ServiceRecord>) -> BTreeSet<String> {
    let mut named = observation.observed.images.values();
    let named = named.find(|image| image.local_id.as_deref() == Some(id));
    let known = past.filter(|past| past.image_id == id).map(|past| &past.image_digests);
    match (named.map(|image| &image.digests), known) {
        (Some(digests), _) if !digests.is_empty() => digests.clone(),
        (_, Some(known)) => known.clone(),
        (_, None) => BTreeSet::new(),
    }
}

/// Returns the entry that a compose service will have once the action is applied.
pub fn goal(
    stacks: &Stacks,
    desired: &Desired,
    record: &Record,
    action: &Action,
    unmoved: &Unmoved,
) -> Option<ServiceRecord> {
    let name = &action.compose_service;
    let past = record.service(&action.key());
    let pairs = stacks.list.iter().zip(&desired.stacks);
    let (stack, declared) = pairs
        .filter(|(_, desired)| desired.project == action.project)
        .find_map(|(stack, desired)| Some((stack, desired.services.get(name)?)))?;
    let goal = declared_record(stack, name, declared, past, unmoved)?;
    // Containers that are recreated for a change, and not for a repair, keep the directory from
    // which somebody else had started them only along with its bind mounts.
    let keeps_directory = !action.follows() || !goal.binds_elsewhere.is_empty();
    let elsewhere = goal.elsewhere.clone().filter(|_| keeps_directory);
    Some(ServiceRecord { elsewhere, ..goal })
}

/// Returns the entry of a compose service as declared, with the files that it really sees. Those
/// differ from git where paths are `unmoved`. Container ids and the image id are left empty.
pub fn declared_record(
    stack: &Stack,
    name: &str,
    declared: &DesiredService,
    past: Option<&ServiceRecord>,
    unmoved: &Unmoved,
) -> Option<ServiceRecord> {
    // Its change has to wait, so the stack has its recorded definition in place of git's.
    if stack.kept_at_release.contains(name) {
        return past.cloned();
    }
    let value = stack.model().service(name)?;
    Some(ServiceRecord {
        image: declared.image.clone(),
        definition_sha256: declared.definition.clone(),
        definition: stack.model().definition(value),
        files: unmoved.files_on_disk(&declared.files, past.map(|past| &past.files)),
        // False if `files` may lack details that an older renew did not record, such as links.
        whole: stack.resolved.behind.is_some()
            && (unmoved.0.is_empty() || past.is_none_or(|past| past.whole)),
        env_sha256: declared.env.clone(),
        unset: stack.unset_in(name).iter().map(|variable| variable.id.clone()).collect(),
        replicas: declared.replicas,
        inputs: stack.inputs_to_record(),
        compose_version: stack.resolved.compose_version.clone(),
        ..ServiceRecord::default()
    })
}

/// Keeps the entries of a renamed project under its old name only until the move is complete.
fn carry_over_renamed(record: &mut Record, old: &Record, deployment: &Deployment<'_>) {
    let Deployment { desired, observation, .. } = deployment;
    for Renamed { from, to, services } in &desired.renamed {
        // An old container is left, or a compose service is not yet deployed under the new name.
        let is_moving = services.iter().any(|name| {
            let new = ServiceKey::new(to, name);
            observation.containers_of(&ServiceKey::new(from, name)).next().is_some()
                || desired.service(&new).is_some() && record.service(&new).is_none()
        });
        let is_complete = !is_moving
            && !record.attempts.contains_key(to)
            && record.projects.get(to).is_some_and(|project| !project.services.is_empty());
        let past = old.projects.get(from);
        let project = record.projects.entry(from.clone()).or_default();
        for name in services {
            let known = past.and_then(|past| past.services.get(name));
            match known {
                Some(known) if !is_complete => {
                    project.services.entry(name.clone()).or_insert_with(|| known.clone());
                }
                _ => drop(project.services.remove(name)),
            }
        }
        if let Some(past) = past.filter(|_| !is_complete) {
            project.topology.clone_from(&past.topology);
        }
        for name in [from, to] {
            if record.projects.get(name).is_some_and(|project| project.services.is_empty()) {
                record.projects.remove(name);
            }
        }
    }
}
