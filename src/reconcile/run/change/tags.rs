//! Moves the local image tags of a service, right before containers are made from them.
//!
//! `docker compose up -d` by hand starts whatever image has the tag. So a new image of `db:latest`
//! waits under a private name after its pull or build, and gets the tag only here. A rollback gives
//! the tag back to the old image.

use crate::decide::plan::Action;
use crate::docker::reference::listed;
use crate::problem::Problem;
use crate::reconcile::images::{pulled_tags, tags};
use crate::reconcile::run::plan::Plan;
use crate::reconcile::run::scope::{LockedRecord, RunScope};
use crate::reconcile::run::targets::images::tags::{MoveKind, TagMove, moved_by_others, moves};
use crate::state::Record;

/// Puts each tag on the image that is to run once the `actions` are taken.
pub fn move_for(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &mut LockedRecord<'_>,
    actions: &[Action],
) -> Result<(), Problem> {
    let RunScope { cx, service, .. } = scope;
    let due = moves(scope, &plan.target, &plan.observation, actions)?;
    for TagMove { reference, id, kind } in &due {
        match kind {
            MoveKind::Built => {
                tags::publish(cx, service, &plan.observation.record.images, reference, id)?
            }
            MoveKind::Forward => {
                pulled_tags::move_forward(cx, record.lock, record, reference)?;
                // Another service whose change waits may use this tag. It gets another run, so that
                // it can warn of what compose by hand would start.
                scope.rerun_services(|other| other.has_untried_change() && uses(other, reference));
            }
            // If the tag cannot go back, the containers are created by the id of their image, and
            // the next run tries again.
            MoveKind::Back => {
                if let Err(problem) = pulled_tags::move_back(cx, record.lock, record, reference, id)
                {
                    log::warn!("{}: cannot give {reference} back: {problem}", scope.name());
                }
            }
        }
    }
    // The plan may count on a tag that another service had moved, and has given back since. Such a
    // tag moves forward again. From here on, the stored attempt keeps other services from giving it
    // back.
    for (reference, planned) in moved_by_others(&plan.observation, actions) {
        pulled_tags::regain(cx, record.lock, record, reference, planned)?;
    }
    // Without actions, the run would not observe again, and so would not see the moved tags.
    if actions.is_empty() && !due.is_empty() {
        plan.observe_again(scope, record)?;
    }
    Ok(())
}

fn uses(record: &Record, reference: &str) -> bool {
    record.image_pairs().any(|(image, _)| listed(image) == listed(reference))
}
