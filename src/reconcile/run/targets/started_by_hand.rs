//! Recognises a version that somebody has started by hand, as with `docker compose up -d`: one that
//! waits, or the one that git declares. Changes nothing.
//!
//! That version may have migrated its data by now, so going back unasked would do more harm than
//! good. It gets the *attempt* that renew would have stored, the note in the record that a change
//! has begun. To the rest of the run it is then a change that was cut off before its verdict: it is
//! verified, and becomes a release or is rolled back.
//!
//! A *hotfix* is a container made by hand from any other definition. While the change of its
//! compose service waits, it is left alone as long as it runs. A hotfix that crashes is treated
//! like a waiting version, since nothing else would replace it.

use super::Target;
use crate::clients::Clients;
use crate::config::value::choice::Approval;
use crate::decide::needs::Keys;
use crate::decide::plan::{
    Action, Changes, ContainerFact, ContainerState, Definition, Reason, ServiceKey,
};
use crate::problem::Problem;
use crate::reconcile::observe::Observation;
use crate::reconcile::observe::condition::{KILLED, ORPHANED, TERMINATED};
use crate::reconcile::record::declared_record;
use crate::stacks::source::unmoved::Unmoved;
use crate::stacks::stack::declared;
use crate::state::record::pending::PendingChange;
use crate::state::{Attempt, Record};
use crate::sys::sha256::sha256;

/// The label that sets the recorded definition of a container that somebody made apart from all in git.
const MADE_BY_HAND: &str = "renew.made-by-hand";

/// Lists the compose services that were started by hand on a new version, or whose hotfix crashes.
/// Those under a quarantine or a hold (after `renew rollback`) are left out, since these undo such
/// a change.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn find(
    clients: &Clients<'_>,
    target: &Target,
    observation: &Observation,
) -> Result<Vec<ServiceKey>, Problem> {
    let record = &observation.record;
    let mut found = Vec::new();
    for key in Keys::from_iter(observation.observed.containers.iter().map(ContainerFact::key)) {
        let has_failed = target.decision.failures().any(|(failed, _)| *failed == key);
        if has_failed || target.restores(&key) || record.attempt(&key).is_some() {
            continue;
        }
        let is_by_hand = match record.pending.of(&key) {
            Some(change) if !observation.ids_of(&key).is_disjoint(&change.left_by_rollback) => {
                false
            }
            Some(change) => {
                is_made(target, observation, change)
                    || has_version_of_git(target, observation, &key)
                    || has_crashing_hotfix(clients, target, observation, &key)?
            }
            None => has_version_of_git(target, observation, &key),
        };
        if is_by_hand {
            found.push(key);
        }
    }
    Ok(found)
}

/// Returns true if containers that are not those of the release have git's image and definition,
/// and the release differs from git. With the setting `approval`, a new image alone is enough: no
/// later change may bring that image in unnoticed.
fn has_version_of_git(target: &Target, observation: &Observation, key: &ServiceKey) -> bool {
    let Observation { record, observed, .. } = observation;
    let Some((past, declared)) = record.service(key).zip(target.desired.service(key)) else {
        return false;
    };
    let may_be_left_by_rollback = past.completed && record.last_quarantine(key).is_some();
    if !observation.ids_of(key).is_disjoint(&past.containers)
        || may_be_left_by_rollback
        || declared.policy.changes == Changes::Observed
    {
        return false;
    }
    let Some(image) = observed.images.get(&declared.image) else { return false };
    let has_new_image = !past.image_id.is_empty() && !image.is(&past.image_id);
    let memory = target.stacks.memory(record);
    let is_redefined = memory.service(key).is_some_and(|it| it.definition != declared.definition);
    let skips_approval = has_new_image && asks_approval(target, key);
    // Mounted files have changed too, so the run replaces these containers anyway, and verifies
    // that.
    if past.files != declared.files && target.follows_git(key) && !skips_approval {
        return false;
    }
    observation.facts_of(key).all(|container| {
        let is_new_version = match container.definition {
            Definition::Declared => is_redefined || has_new_image,
            Definition::Known => has_new_image && !is_redefined || skips_approval,
            Definition::Foreign => false,
        };
        // The tag may have moved on since, to an image that waits.
        let has_image = image.is(&container.image_id)
            || container.definition == Definition::Declared
                && is_redefined
                && past.image == declared.image
                && past.image_id == container.image_id;
        is_new_version && has_image && container.state != ContainerState::Absent
    })
}

fn asks_approval(target: &Target, key: &ServiceKey) -> bool {
    target.service.for_compose_service(&key.service).approval != Approval::Never
}

/// Returns true if all containers of a compose service already have its waiting `change`.
fn is_made(target: &Target, observation: &Observation, change: &PendingChange) -> bool {
    let PendingChange { key, has_new_image, .. } = change;
    let Some(declared) = target.desired.service(key) else { return false };
    let is_new_version = |container: &ContainerFact| {
        let Some(past) = observation.record.service(key) else {
            return observation.record.awaits_first_start(key);
        };
        let has_other_image = *has_new_image && container.image_id != past.image_id;
        let is_redefined = container.definition == Definition::Declared
            && declared.definition != past.definition_sha256;
        (has_other_image || is_redefined) && !past.containers.contains(&container.id)
    };
    let mut containers = observation.facts_of(key).peekable();
    containers.peek().is_some()
        && containers.all(|it| it.state != ContainerState::Absent && is_new_version(it))
}

fn has_crashing_hotfix(
    clients: &Clients<'_>,
    target: &Target,
    observation: &Observation,
    key: &ServiceKey,
) -> Result<bool, Problem> {
    let is_hotfix = observation.facts_of(key).all(|it| it.definition == Definition::Foreign);
    if !is_hotfix || target.follows_git(key) || observation.record.service(key).is_none() {
        return Ok(false);
    }
    let has_crashed = observation.facts_of(key).any(|it| match it.state {
        ContainerState::Exited(code) => ![0, KILLED, TERMINATED, ORPHANED].contains(&code),
        _ => false,
    });
    Ok(has_crashed
        || observation.looping(clients, &target.service)?.iter().any(|it| it.belongs_to(key)))
}

/// The attempt that has led to the present containers of a compose service.
pub fn attempt(
    target: &Target,
    observation: &Observation,
    key: &ServiceKey,
    unmoved: &Unmoved,
) -> Option<Attempt> {
    let past = observation.record.service(key);
    let container = observation.containers_of(key).next()?;
    let definition = observation.facts_of(key).next()?.definition;
    let mut goal = match past.filter(|_| definition != Definition::Declared) {
        Some(past) => past.clone(),
        None => {
            let (stack, _) = declared(&target.stacks.list, key)?;
            declared_record(stack, &key.service, target.desired.service(key)?, past, unmoved)?
        }
    };
    // No run has noted this change, so it is unknown with which files the container started. Those
    // of the release are assumed.
    if let (Some(past), None) = (past, observation.record.pending.of(key)) {
        goal.files.clone_from(&past.files);
    }
    // No commit has this definition, so it counts as drift once the image is judged.
    if definition == Definition::Foreign {
        goal.definition["service"]["labels"][MADE_BY_HAND] = "true".into();
        goal.definition_sha256 = sha256(&goal.definition.to_string());
    }
    // The engine lists an id once the reference names another image.
    if !container.image_ref.starts_with("sha256:") {
        goal.image.clone_from(&container.image_ref);
    }
    goal.image_digests.clear();
    goal.labels = observation
        .containers_of(key)
        .filter_map(|container| container.config_hash.clone())
        .collect();
    Some(Attempt {
        goal,
        before: past.map(|past| past.containers.clone()).unwrap_or_default(),
        began: container.created,
        excused: true,
        by_hand: true,
        ..Attempt::default()
    })
}

/// Says how a change by hand has come about.
pub fn describe(target: &Target, record: &Record, action: &Action) -> &'static str {
    let key = action.key();
    if record.pending.of(&key).is_some() {
        "started by hand while its change waited"
    } else if action.reason == Reason::Image && asks_approval(target, &key) {
        "started by hand, before renew could ask for approval"
    } else {
        "started by hand"
    }
}
