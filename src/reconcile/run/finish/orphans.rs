//! Tells people of the orphans that are kept for their anonymous volumes. Changes no container.

use crate::decide::needs::Keys;
use crate::decide::plan::{Orphans, Reason, Step};
use crate::events::Event;
use crate::reconcile::record::publish;
use crate::reconcile::run::plan::Plan;
use crate::reconcile::run::scope::RunScope;
use crate::state::Record;
use crate::state::compared::remove_orphan;

/// The orphans that a plan keeps, and that have an anonymous volume.
pub fn with_volume(plan: &Plan) -> Keys {
    let kept =
        plan.actions.iter().filter(|it| (it.step, it.reason) == (Step::Nothing, Reason::Orphan));
    let keys = kept.map(|action| action.key());
    keys.filter(|key| plan.observation.observed.anonymous_volume(key).is_some()).collect()
}

/// Sends the notice of each that leaves the release with the `new` record, and would be removed otherwise.
pub fn announce(scope: RunScope<'_>, plan: &Plan, old: &Record, new: &Record) {
    if plan.target.desired.orphans != Orphans::Remove {
        return;
    }
    for key in with_volume(plan) {
        if old.service(&key).is_some() && new.service(&key).is_none() {
            let message = &format!(
                "git no longer declares {} of {}, but its container is kept, since it has an \
                 anonymous volume; if that data is not needed, run {}",
                key.service,
                scope.name(),
                remove_orphan(&key)
            );
            let event = Event::Announcement { reason: Reason::Orphan.name(), message };
            publish::event(scope.cx.clients, scope.cx.config, event);
        }
    }
}
