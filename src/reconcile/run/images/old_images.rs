//! Protects the images that a rollback needs, and warns if one is gone.
//!
//! Docker's containerd store drops an image when a build takes its only tag, even while containers
//! use it. So before a run pulls or builds, the images of the current release get a second tag. If
//! an old image is lost anyway and no registry has it, the report says that the change cannot be
//! undone.

use crate::images::second_tags::SecondTags;
use crate::observe::images::local_image::is_here;
use crate::run::comparison::Comparison;
use crate::run::plan::Plan;
use crate::run::scope::{LockedRecord, RunScope};
use renew_core::decide::plan::Action;
use renew_core::state::Record;

/// Makes sure that the engine keeps the images of the current release. Makes no request if the plan
/// creates no container and they are known to be kept.
pub fn secure(scope: RunScope<'_>, plan: &mut Plan, record: &mut LockedRecord<'_>) {
    replace_dropped(scope, plan, record);
    let tags = SecondTags::of(scope.cx.clients, scope.cx.config, scope.name());
    // Renew the second tags before containers are created, unless all are known to be there. Do so
    // too if one is seen to be missing, as after `docker image prune -a`.
    let makes = plan.actions.iter().any(Action::makes);
    if makes && !tags.cover_release(record) || tags.are_incomplete(record, &plan.observation) {
        tags.update(scope.service, record);
        plan.observation.record.images.made_here.extend(record.images.made_here.iter().cloned());
    }
}

/// Notes on the changes among `actions` that could not be rolled back.
pub fn notes(scope: RunScope<'_>, plan: &Plan, record: &Record, actions: &[Action]) -> Vec<String> {
    let (comparison, mut notes) = (Comparison::new(plan, record), Vec::new());
    // Only an action that creates containers of a new version matters. Its old image is lost if no
    // registry has it, and this host has neither it nor an equal one.
    for action in actions.iter().filter(|action| action.makes() && comparison.is_change(action)) {
        if let Some(recorded) =
            record.service(&action.key()).filter(|recorded| !recorded.image_id.is_empty())
            && record.images.pullable(recorded).is_none()
            && equal_image(plan, &recorded.image_id).is_none()
            && matches!(is_here(scope.cx.clients, &recorded.image_id), Ok(false))
        {
            notes.push(format!(
                "{} has no way back, and cannot be rolled back if this change fails: its old image \
                 is no longer on this host, and no registry is known to have it",
                action.compose_service
            ));
        }
    }
    notes
}

/// Records an equal image in place of one that the engine has dropped, as it does when a build by
/// hand changes nothing but the attestation.
fn replace_dropped(scope: RunScope<'_>, plan: &mut Plan, record: &mut Record) {
    let ids: Vec<String> = record.image_pairs().map(|(_, id)| id.to_owned()).collect();
    for id in ids {
        if let Some(equal) = equal_image(plan, &id).cloned()
            && matches!(is_here(scope.cx.clients, &id), Ok(false))
        {
            record.replace_image(&id, &equal);
            plan.observation.record.replace_image(&id, &equal);
        }
    }
}

/// The id of a declared image that is the same as the image `id` which containers run: the two ids
/// differ, but lead to the same manifest.
fn equal_image<'p>(plan: &'p Plan, id: &str) -> Option<&'p String> {
    let mut images = plan.observation.observed.images.values();
    images.find(|image| image.aliases.contains(id))?.local_id.as_ref()
}
