//! Warns other services that a run has moved a local tag which they use too. Changes no container.
//!
//! Suppose that `shop` and `wiki` both use `postgres:17`, and that the run of `shop` has deployed a
//! newer image under that tag. The next run of `wiki` may be a week away, and until then
//! `docker compose up` by hand would give it the new image. This is checked when the record of
//! `shop` is stored.

use crate::record::publish;
use crate::report::ServiceReport;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use renew_base::problem::Cause;
use renew_clients::docker::reference::listed;
use renew_core::config::Service;
use renew_core::decide::snapshots::Method;
use renew_core::events::Event;
use renew_core::state::record::pending::SharedTag;
use renew_core::state::{Record, pause};

/// Notes in the `new` record which tags the run has moved away from the images of other services,
/// for `renew status`, and sends a notice about each service that needs one.
pub fn note(
    scope: RunScope<'_>,
    plan: &Plan,
    old: &Record,
    new: &mut Record,
    report: &mut ServiceReport,
) {
    // Keep the earlier entries while this service still has the image to which the tag went.
    let mut entries = new.shared_tags.clone();
    entries.retain(|tag| new.image_pairs().any(|(_, id)| id == tag.to));
    // Find the pairs of reference and image id for which this run has moved the tag: the local tag
    // names that image now, renew has pulled it, and the old release did not have the pair.
    let mut moved = Vec::from_iter(new.image_pairs());
    moved.retain(|&(reference, id)| {
        let fact = plan.observation.observed.images.get(reference);
        fact.is_some_and(|fact| fact.is(id) && !fact.is_untagged)
            && old.images.pulled_tags.contains_key(reference)
            && !old.image_pairs().any(|pair| pair == (reference, id))
    });
    if moved.is_empty() {
        new.shared_tags = entries;
        return;
    }
    let others = scope.cx.config.here().filter(|other| other.name.as_str() != scope.name());
    for other in others {
        // The status shows a record that cannot be read as a failure of its own.
        let Ok(theirs) = scope.cx.state.record(other.name.as_str()) else { continue };
        // Does the other release have another image under one of these tags? `listed` gives a
        // reference the spelling that the engine uses.
        let mut affected = Vec::new();
        for (reference, from) in theirs.image_pairs() {
            let new =
                moved.iter().find(|(own, to)| listed(own) == listed(reference) && *to != from);
            if let Some(&(_, to)) = new {
                affected.push(SharedTag {
                    reference: reference.into(),
                    from: from.into(),
                    to: to.into(),
                });
            }
        }
        if let Some(warning) = theirs.warning_of(other.name.as_str(), &affected)
            && needs_notice(scope, other, &theirs)
        {
            let message = &warning.to_string();
            let service = Some(other.name.as_str());
            let event = Event::Note { reason: warning.cause.key(), service, message };
            publish::event(scope.cx.clients, scope.cx.config, event);
            report.notes.push(format!("{}: {message}", other.name));
        }
        affected.retain(|tag| !entries.contains(tag));
        entries.extend(affected);
    }
    new.shared_tags = entries;
}

/// Returns true if another service may keep the new image waiting, and no run of it in this pass
/// will warn of that.
fn needs_notice(scope: RunScope<'_>, other: &Service, other_record: &Record) -> bool {
    let name = other.name.as_str();
    let other = other.with_settings(&other_record.settings.latest);
    let is_paused = !matches!(pause::active(&scope.cx.state, name, scope.now()), Ok(None));
    // It would not simply deploy the image: it needs an approval or a snapshot first, or has
    // changes that wait already.
    let is_guarded = other.asks_approval()
        || other.takes_snapshots(Method::Stopped)
        || !other_record.pending.changes.is_empty();
    let will_run = scope.cx.queue.is_pending(name) || scope.cx.queue.has_partner(name);
    (is_paused || is_guarded && !will_run)
        && !scope.cx.config.acknowledges(Some(&other), &Cause::StartsByHand)
}
