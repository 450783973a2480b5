//! Archives the current release (the verified version of a service) right before a change replaces
//! it, so that a rollback can return to it. Also says how many earlier releases are kept.

use crate::run::scope::{LockedRecord, RunScope};
use renew_base::problem::Problem;
use renew_core::state::{Probation, Record, releases};

/// Archives the current release, unless it was never verified.
pub fn add(scope: RunScope<'_>, record: &LockedRecord<'_>) -> Result<(), Problem> {
    // A probation is the time in which later runs still check a new release.
    let unverified = active_probation(scope, record).is_some_and(|probation| probation.unverified);
    if !record.is_release() || unverified {
        return Ok(());
    }
    // One more than configured, so that a change which fails does not push a release out.
    releases::add(&scope.cx.state, record.lock, record, n_archived(scope) + 1)
}

/// Number of releases that are kept beside the current one: at least one.
fn n_archived(scope: RunScope<'_>) -> usize {
    scope.service.keep_releases.saturating_sub(1).max(1)
}

fn active_probation<'a>(scope: RunScope<'_>, record: &'a Record) -> Option<&'a Probation> {
    record.probation.as_ref().filter(|probation| scope.now() < probation.until)
}

/// The number of earlier releases that stay after a run. It is one more while the release of the
/// `old` record is on probation (still being checked by later runs), because the release before it
/// is the last good one if that check fails.
pub fn n_kept(scope: RunScope<'_>, old: &Record) -> usize {
    n_archived(scope) + usize::from(active_probation(scope, old).is_some())
}
