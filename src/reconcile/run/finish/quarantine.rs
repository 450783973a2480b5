//! Brings the quarantine up to date with what a run has learned: from the changes that went ahead beside a
//! failed image, and from an old version that did no better.

use crate::decide::effective_version::Decision;
use crate::decide::needs::Keys;
use crate::decide::plan::ServiceKey;
use crate::decide::timing::backoff::CHANGE;
use crate::problem::Cause;
use crate::reconcile::run::applied::Applied;
use crate::reconcile::run::scope::RunScope;
use crate::reconcile::run::targets::images::start_outage;
use crate::state::{Quarantine, Record, ServiceRecord};

/// Gives a target that the engine could not start a later try, if the old version has not started either.
pub fn excuse_unstarted(
    scope: RunScope<'_>,
    decision: &Decision,
    applied: &Applied,
    new: &mut Record,
) {
    let is_unstarted = |entry: &Quarantine| Cause::from_key(&entry.reason) == Cause::CannotStart;
    let failed = applied.failed();
    for key in decision.going_back() {
        let entries = new.quarantine.get_mut(&key.project).and_then(|of| of.get_mut(&key.service));
        let Some((last, earlier)) = entries.and_then(|all| all.split_last_mut()) else { continue };
        let fails_likewise = failed.get(key).is_some_and(|it| it.cause == Cause::CannotStart);
        if !fails_likewise || !is_unstarted(last) || last.until.is_some() {
            continue;
        }
        last.until = Some(scope.now() + CHANGE.after(last.tries));
        // A compose service that stays down for a cause of its own must not hold the others again and again.
        let is_first =
            last.tries == 1 && !earlier.iter().any(|it| is_unstarted(it) && it.until.is_some());
        if is_first && let Err(problem) = start_outage::begin(scope, key) {
            log::warn!("{}: {problem}", scope.name());
        }
    }
}

/// Keeps such an image quarantined under the `new` definition. A companion that has had its change no
/// longer waits for its culprit.
pub fn carry_over(decision: &Decision, old: &Record, new: &mut Record) {
    let failed: Keys = decision.failures().map(|(key, _)| key.clone()).collect();
    let mut changed = Vec::new();
    for (key, now) in new.services() {
        if !failed.is_empty() && old.service(&key).is_none_or(|past| !past.runs_as(now)) {
            changed.push((key, now.clone()));
        }
    }
    for (key, now) in changed {
        let Some(services) = new.quarantine.get_mut(&key.project) else { continue };
        let Some(entries) = services.get_mut(&key.service) else { continue };
        entries.retain(|entry| {
            let has_culprit = entry.with.as_ref().is_some_and(|with| failed.contains(with));
            !(has_culprit && entry.holds() && entry.target.runs_as(&now))
        });
        if entries.is_empty() {
            services.remove(&key.service);
        } else if keeps_image(decision, &key)
            && let Some(entry) = redefined(entries, now)
        {
            new.quarantine(&key, entry);
        }
    }
    new.quarantine.retain(|_, services| !services.is_empty());
}

fn keeps_image(decision: &Decision, key: &ServiceKey) -> bool {
    decision.deferred_images().any(|(other, why)| other == key && why.is_failure())
}

/// The last failure of a moved tag, as if it had come with the definition of the `release`.
fn redefined(entries: &[Quarantine], release: ServiceRecord) -> Option<Quarantine> {
    let mut of_tag = entries.iter().filter(|entry| entry.target.image == release.image);
    let failed = of_tag.rfind(|entry| entry.target.image_id != release.image_id)?;
    let ServiceRecord { image_id, image_digests, containers, labels, .. } = failed.target.clone();
    let target = ServiceRecord { image_id, image_digests, containers, labels, ..release };
    Some(Quarantine { target, forward: None, ..failed.clone() })
}
