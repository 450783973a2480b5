//! Decides to which image each local tag of a service has to point. Changes nothing: `change::tags`
//! makes the moves.
//!
//! `docker compose up -d` by hand starts whatever `db:latest` names. So that tag stays on the image
//! of the release (the last verified version) while a newer image waits, moves forward when the
//! change begins, and goes back in a rollback.

use std::collections::{BTreeMap, BTreeSet};

use crate::images::pulled_tags;
use crate::images::tags::as_tag;
use crate::observe::Observation;
use crate::observe::images::local_image::{is_here, parse};
use crate::run::scope::RunScope;
use crate::run::targets::Target;
use renew_base::problem::Problem;
use renew_core::decide::plan::{Action, Builder, Changes, ContainerState, ImageFact, Lifetime};
use renew_core::state::Record;

/// A tag that has to go to another image.
pub struct TagMove {
    pub reference: String,
    /// The id of that image.
    pub id: String,
    pub kind: MoveKind,
}

pub enum MoveKind {
    /// To an image that renew has built, new or old.
    Built,
    /// To a pulled image that does not have the tag yet.
    Forward,
    /// Back to the pulled image of the release.
    Back,
}

/// Lists the tags that have to move before the actions are taken, forward or back.
pub fn moves(
    scope: RunScope<'_>,
    target: &Target,
    observation: &Observation,
    actions: &[Action],
) -> Result<Vec<TagMove>, Problem> {
    let staying = staying(target, &observation.record);
    // First the forward moves. A wanted image that is here without its tag gets the tag if a
    // container is about to be created from it, or if all users of the tag have that image already.
    let mut moves = Vec::new();
    for (reference, image) in &observation.observed.images {
        if let Some(id) = image.local_id.clone().filter(|_| image.is_untagged)
            && !staying.contains_key(reference)
            && (actions.iter().any(|action| creates_from(action, reference, image))
                || is_effective(target, observation, reference, image))
        {
            let kind =
                if is_built(target, reference) { MoveKind::Built } else { MoveKind::Forward };
            moves.push(TagMove { reference: reference.clone(), id, kind });
        }
    }
    // Then the moves back, for the tags that are to name the image of the release.
    for (reference, id) in staying {
        let fact = observation.observed.images.get(&reference);
        // The tag is in place already, or the reference is no tag that could be moved.
        if fact.is_some_and(|fact| fact.is(&id) && !fact.is_untagged) || as_tag(&reference).is_err()
        {
            continue;
        }
        // Ask the engine what the tag names now. It cannot go back to an image that is gone.
        let tagged = scope.cx.clients.observed_image(&parse(&reference)?)?.map(|image| image.id.0);
        if tagged.as_ref() == Some(&id) || !is_here(scope.cx.clients, &id)? {
            continue;
        }
        let record = &observation.record;
        if is_built(target, &reference) {
            moves.push(TagMove { reference, id, kind: MoveKind::Built });
        } else if tagged.is_none_or(|tagged| {
            pulled_tags::may_go_back(scope.cx, scope.name(), record, &reference, &tagged)
        }) {
            // The tag is missing, or renew itself has moved it and no other service needs it on the
            // newer image.
            moves.push(TagMove { reference, id, kind: MoveKind::Back });
        }
    }
    Ok(moves)
}

/// Lists the tags from which `actions` create containers, and which already named another image
/// than the release's when these were planned, as after a `docker pull` by hand. Each comes with
/// the id of that image.
pub fn moved_by_others<'o>(
    observation: &'o Observation,
    actions: &[Action],
) -> Vec<(&'o str, &'o str)> {
    let mut tags = Vec::new();
    for (reference, image) in &observation.observed.images {
        let mut released = observation.record.image_pairs().filter(|(name, _)| name == reference);
        if let Some(id) = image.local_id.as_deref().filter(|_| !image.is_untagged)
            && actions.iter().any(|action| creates_from(action, reference, image))
            && released.any(|(_, old)| !image.is(old))
        {
            tags.push((reference.as_str(), id));
        }
    }
    tags
}

/// The tags that are to stay on the image of the release, each with the id of that image. A tag
/// stays only if all its compose services wait: if one of them goes ahead, the newer image wins.
fn staying(target: &Target, record: &Record) -> BTreeMap<String, String> {
    // These compose services get git's definition, but their new image waits.
    let keeping = BTreeSet::from_iter(target.decision.deferred_images().map(|(key, _)| key));
    let mut staying = BTreeMap::new();
    let mut following = BTreeSet::new();
    for (key, declared) in target.effective().services() {
        // renew starts no container for these, so they have no say.
        if declared.policy.changes == Changes::Observed || !declared.is_run() {
            continue;
        }
        if target.follows_git(&key) && !keeping.contains(&key) {
            following.insert(&declared.image);
        } else if let Some(recorded) = record.service(&key) {
            // Two waiting compose services may have different images under one tag, if one of them
            // was updated earlier. The tag cannot stay on both, so it is not held.
            if *staying.entry(recorded.image.clone()).or_insert(recorded.image_id.clone())
                != recorded.image_id
            {
                following.insert(&recorded.image);
            }
        }
    }
    staying.retain(|reference, _| !following.contains(reference));
    staying
}

/// Returns true if renew builds the image of this `reference`.
fn is_built(target: &Target, reference: &str) -> bool {
    let mut users = target.desired.services().filter(|(_, user)| user.image == reference);
    users.any(|(_, user)| user.policy.builder == Builder::Renew)
}

/// Returns true if an action creates a container from the `image` under `reference`. A compose
/// service that is pinned to an older image by its id does not use the tag.
fn creates_from(action: &Action, reference: &str, image: &ImageFact) -> bool {
    action.makes()
        && action.image.declared.as_deref() == Some(reference)
        && image.pinned_for(&action.key()).is_none()
}

/// Returns true if all compose services that use `reference` have this `image` already, so that
/// moving the tag to it changes nothing.
fn is_effective(
    target: &Target,
    observation: &Observation,
    reference: &str,
    image: &ImageFact,
) -> bool {
    let mut users = target.desired.services().filter(|(_, user)| user.image == reference);
    users.all(|(key, user)| {
        let containers = observation.facts_of(&key).filter(|container| match container.state {
            ContainerState::Absent => false,
            // A rollback leaves the container of a failed one-shot, for its output.
            ContainerState::Exited(1..) => user.lifetime != Lifetime::OneShot,
            _ => true,
        });
        let mut ids: Vec<&String> = containers.map(|container| &container.image_id).collect();
        // Without containers, the image of the release counts.
        if ids.is_empty() && user.is_run() {
            let Some(recorded) = observation.record.service(&key) else { return false };
            ids.push(&recorded.image_id);
        }
        ids.iter().all(|id| image.is(id))
    })
}
