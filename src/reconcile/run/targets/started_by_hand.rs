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
use crate::observe::Observation;
use crate::observe::condition::{KILLED, ORPHANED, TERMINATED};
use crate::record::declared_record;
use renew_base::problem::Problem;
use renew_base::sys::sha256::sha256;
use renew_clients::connections::Clients;
use renew_core::config::value::choice::Approval;
use renew_core::decide::effective_version::{EffectiveVersion, Why};
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{
    Action, Changes, ContainerFact, ContainerState, Definition, Reason, ServiceKey,
};
use renew_core::state::record::pending::PendingChange;
use renew_core::state::{Attempt, Record};
use renew_stacks::model::edit;
use renew_stacks::source::unmoved::Unmoved;
use renew_stacks::stack::declared;

/// A label that is added to the recorded definition of a hotfix, so that this definition differs
/// from every one in git.
const MADE_BY_HAND: &str = "renew.made-by-hand";

/// Lists the compose services that were started by hand on a new version, or whose hotfix crashes.
///
/// Left out are those whose new version has already failed, and those that are held on their
/// release (the last verified version) after `renew rollback`. renew undoes a start by hand for
/// these.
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
        let is_repaired =
            matches!(target.decision.of(&key), EffectiveVersion::Stays(Why::Repaired));
        if has_failed || is_repaired || target.restores(&key) || record.attempt(&key).is_some() {
            continue;
        }
        let is_by_hand = match record.pending.of(&key) {
            // A rollback keeps the container of a failed one-shot job. It has the new version, but
            // no person has started it.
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

/// Returns true if somebody has replaced all containers of the release by ones with the new version
/// that git declares. With the setting `approval`, git's new image alone is enough, even under the
/// old definition: no later change may bring that image in unnoticed.
fn has_version_of_git(target: &Target, observation: &Observation, key: &ServiceKey) -> bool {
    let Observation { record, observed, .. } = observation;
    let Some((recorded, declared)) = record.service(key).zip(target.desired.service(key)) else {
        return false;
    };
    // A one-shot job with a failure on record may still have the container of that failure.
    let may_be_left_by_rollback = recorded.completed && record.last_quarantine(key).is_some();
    // Also out of the question: a container of the release still exists, or renew only observes
    // this compose service.
    if !observation.ids_of(key).is_disjoint(&recorded.containers)
        || may_be_left_by_rollback
        || declared.policy.changes == Changes::Observed
    {
        return false;
    }
    let Some(image) = observed.images.get(&declared.image) else { return false };
    let has_new_image = !recorded.image_id.is_empty() && !image.is(&recorded.image_id);
    let memory = target.stacks.memory(record);
    let is_redefined = memory.service(key).is_some_and(|it| it.definition != declared.definition);
    let skips_approval = has_new_image && asks_approval(target, key);
    // Mounted files have changed too, so the run replaces these containers anyway, and verifies
    // that.
    if recorded.files != declared.files && target.follows_git(key) && !skips_approval {
        return false;
    }
    observation.facts_of(key).all(|container| {
        // The container was made from git's present definition (`Declared`), from the recorded one
        // (`Known`), or from neither (`Foreign`).
        let is_new_version = match container.definition {
            Definition::Declared => is_redefined || has_new_image,
            Definition::Known => has_new_image && !is_redefined || skips_approval,
            Definition::Foreign => false,
        };
        // It must run the image that the reference names. If only the definition is new, the
        // release's image will do too: the tag may have moved on since, to an image that waits.
        let has_image = image.is(&container.image_id)
            || container.definition == Definition::Declared
                && is_redefined
                && recorded.image == declared.image
                && recorded.image_id == container.image_id;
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
        let Some(recorded) = observation.record.service(key) else {
            // Git adds this compose service and renew has held it back, so any container is new.
            return observation.record.awaits_first_start(key);
        };
        let has_other_image = *has_new_image && container.image_id != recorded.image_id;
        let is_redefined = container.definition == Definition::Declared
            && declared.definition != recorded.definition_sha256;
        (has_other_image || is_redefined) && !recorded.containers.contains(&container.id)
    };
    let mut containers = observation.facts_of(key).peekable();
    containers.peek().is_some()
        && containers.all(|it| it.state != ContainerState::Absent && is_new_version(it))
}

/// Returns true if a waiting compose service has only hotfix containers, and one of them has
/// crashed or keeps restarting.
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
    // A clean exit, a stop by a signal and a power cut (`ORPHANED`) are no crashes.
    let has_crashed = observation.facts_of(key).any(|it| match it.state {
        ContainerState::Exited(code) => ![0, KILLED, TERMINATED, ORPHANED].contains(&code),
        _ => false,
    });
    Ok(has_crashed
        || observation.looping(clients, &target.service)?.iter().any(|it| it.belongs_to(key)))
}

/// Makes the attempt that renew would have stored if it had created the present containers of a
/// compose service itself. Returns `None` if there is no container, or no version to describe.
pub fn attempt(
    target: &Target,
    observation: &Observation,
    key: &ServiceKey,
    unmoved: &Unmoved,
) -> Option<Attempt> {
    let recorded = observation.record.service(key);
    let container = observation.containers_of(key).next()?;
    let definition = observation.facts_of(key).next()?.definition;
    // The goal is the version that has been started: git's if the container has git's definition or
    // there is no release, and else the release's, which is corrected below.
    let mut goal = match recorded.filter(|_| definition != Definition::Declared) {
        Some(recorded) => recorded.clone(),
        None => {
            let (stack, _) = declared(&target.stacks.list, key)?;
            declared_record(stack, &key.service, target.desired.service(key)?, recorded, unmoved)?
        }
    };
    // No run has noted this change, so it is unknown with which files the container started. Those
    // of the release are assumed.
    if let (Some(recorded), None) = (recorded, observation.record.pending.of(key)) {
        goal.files.clone_from(&recorded.files);
    }
    // No commit has a hotfix's definition. The label makes it differ from git, so that it counts as
    // drift once its image has been verified.
    if definition == Definition::Foreign {
        edit::set_label(&mut goal.definition, MADE_BY_HAND, "true");
        goal.definition_sha256 = sha256(&goal.definition.to_string());
    }
    // Take the reference from the container, unless the engine lists an id in its place. It does so
    // once the reference names another image.
    if !container.image_ref.starts_with("sha256:") {
        goal.image.clone_from(&container.image_ref);
    }
    goal.image_digests.clear();
    // Compose's config hashes let later runs recognise these containers as having this definition.
    goal.labels = observation
        .containers_of(key)
        .filter_map(|container| container.config_hash.clone())
        .collect();
    Some(Attempt {
        goal,
        before: recorded.map(|recorded| recorded.containers.clone()).unwrap_or_default(),
        began: container.created,
        // This does not count as an interrupted try.
        excused: true,
        by_hand: true,
        ..Attempt::default()
    })
}

/// Says, for the history and the notice, under which circumstances a version was started by hand.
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
