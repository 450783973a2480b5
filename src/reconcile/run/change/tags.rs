//! Moves the local image tags of a service, right before containers are made from them.
//!
//! `docker compose up -d` by hand starts whatever image has the tag. So a new image of `db:latest`
//! waits under a private name after its pull or build, and gets the tag only here. A rollback gives
//! the tag back to the old image.
//!
//! A tag belongs to the whole host. If the services `shop` and `wiki` both use `db:latest`, a move
//! by one of them concerns the other too.

use crate::images::{pulled_tags, tags};
use crate::run::plan::Plan;
use crate::run::scope::{LockedRecord, RunScope};
use crate::run::targets::images::tags::{MoveKind, TagMove, moved_by_others, moves};
use renew_base::problem::Problem;
use renew_clients::docker::reference::listed;
use renew_core::decide::plan::Action;
use renew_core::state::Record;

/// Puts each tag on the image that is to run once the actions are taken. The run calls this after
/// it has stored the attempt, which is an entry in the service's state file that says what is about
/// to be created.
pub fn move_for(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &mut LockedRecord<'_>,
    actions: &[Action],
) -> Result<(), Problem> {
    let RunScope { cx, service, .. } = scope;
    let tag_moves = moves(scope, &plan.target, &plan.observation, actions)?;
    for TagMove { reference, id, kind } in &tag_moves {
        match kind {
            // An image that renew has built gets its public names. In a rollback, that is the old
            // build.
            MoveKind::Built => {
                tags::publish(cx, service, &plan.observation.record.images, reference, id)?
            }
            // A pulled image that has waited under its private name gets the tag.
            MoveKind::Forward => {
                pulled_tags::move_forward(cx, record.lock, record, reference)?;
                // Suppose that `wiki` uses this tag too, and its own update has to wait. From here
                // on, compose by hand would start the new image there. So `wiki` gets another run,
                // which warns of that.
                scope.rerun_services(|other| other.has_untried_change() && uses(other, reference));
            }
            // The tag returns to the pulled image of the current release. A failure does not end
            // the run: the containers are created by the id of their image, and the next run tries
            // the move again.
            MoveKind::Back => {
                if let Err(problem) = pulled_tags::move_back(cx, record.lock, record, reference, id)
                {
                    log::warn!("{}: cannot give {reference} back: {problem}", scope.name());
                }
            }
        }
    }
    // Suppose that `wiki` had moved `db:latest` to the new image when this plan was made, so the
    // plan has no move for it. If `wiki` has been rolled back since, the tag is on the old image
    // again, and has to move forward once more. No later rollback takes it away, because other
    // services see the stored attempt and leave its tag alone.
    for (reference, planned) in moved_by_others(&plan.observation, actions) {
        pulled_tags::regain(cx, record.lock, record, reference, planned)?;
    }
    // A run observes the host again after its actions. If it has none, that has to happen here, or
    // the rest of the run would not see the moved tags.
    if actions.is_empty() && !tag_moves.is_empty() {
        plan.observe_again(scope, record)?;
    }
    Ok(())
}

/// Returns true if the release in a record has an image of this reference, however it is spelled.
fn uses(record: &Record, reference: &str) -> bool {
    record.image_pairs().any(|(image, _)| listed(image) == listed(reference))
}
