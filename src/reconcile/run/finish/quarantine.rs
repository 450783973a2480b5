//! Updates the quarantine, the list of failed versions that are not tried again, before a run
//! stores its record. Two things call for that:
//!
//! - A change has gone ahead beside a failed image. If the new image of a moved tag has failed and
//!   a commit then changes a variable, the image must stay quarantined under the new definition.
//! - The engine has started neither the new version nor the old one. That is no evidence against
//!   the new version, which therefore gets another try.

use crate::run::applied::Applied;
use crate::run::scope::RunScope;
use crate::run::targets::images::start_outage;
use renew_base::problem::Cause;
use renew_core::decide::effective_version::Decision;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::timing::backoff::CHANGE;
use renew_core::state::{Quarantine, Record, ServiceRecord};

/// Schedules a retry of a quarantined version that the engine could not start, if the old version
/// has not started either.
pub fn retry_if_old_cannot_start(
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
        // Go on only if neither version could be started, and no retry is scheduled (`until`) yet.
        if !fails_likewise || !is_unstarted(last) || last.until.is_some() {
            continue;
        }
        last.until = Some(scope.now() + CHANGE.after(last.tries));
        // The engine may be unable to start anything, so moved tags on this host are held back.
        // That happens only the first time: a compose service that stays down for a cause of its
        // own must not hold the others back again and again.
        let is_first =
            last.tries == 1 && !earlier.iter().any(|it| is_unstarted(it) && it.until.is_some());
        if is_first && let Err(problem) = start_outage::begin(scope, key) {
            log::warn!("{}: {problem}", scope.name());
        }
    }
}

/// Adapts the quarantine of the compose services that have changed while a failed version waits.
///
/// A failed image stays quarantined under the `new` definition. A companion, which only went back
/// with a failed compose service (its culprit), loses its entry once it has had its change.
pub fn carry_over(decision: &Decision, old: &Record, new: &mut Record) {
    let failed: Keys = decision.failures().map(|(key, _)| key.clone()).collect();
    // If a failure holds anything back, find the compose services that have a new version even so.
    let mut changed = Vec::new();
    for (key, now) in new.services() {
        if !failed.is_empty() && old.service(&key).is_none_or(|recorded| !recorded.runs_as(now)) {
            changed.push((key, now.clone()));
        }
    }
    for (key, now) in changed {
        let Some(services) = new.quarantine.get_mut(&key.project) else { continue };
        let Some(entries) = services.get_mut(&key.service) else { continue };
        // Drop a companion's entry (`with` names its culprit) for the version that it now runs.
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

/// Returns true if a compose service stays on its old image because the new one has failed.
fn keeps_image(decision: &Decision, key: &ServiceKey) -> bool {
    decision.deferred_images().any(|(other, why)| other == key && why.is_failure())
}

/// Returns the last failure of a moved tag as a new entry, which combines the failed image with the
/// definition of the `release`.
fn redefined(entries: &[Quarantine], release: ServiceRecord) -> Option<Quarantine> {
    let mut of_tag = entries.iter().filter(|entry| entry.target.image == release.image);
    let failed = of_tag.rfind(|entry| entry.target.image_id != release.image_id)?;
    let ServiceRecord { image_id, image_digests, containers, labels, .. } = failed.target.clone();
    let target = ServiceRecord { image_id, image_digests, containers, labels, ..release };
    Some(Quarantine { target, forward: None, ..failed.clone() })
}
