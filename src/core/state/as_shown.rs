//! Binds a button to what its page has shown.
//!
//! A page may be hours old when somebody presses "Retry", and another change may have failed since.
//! So each button carries a hash of all that an order could be about: the release, the changes that
//! wait or have failed, and the orders of others. Whoever carries the order out computes the hash
//! again under the lock of the service, and does nothing if it differs. A run that changes none of
//! this leaves the hash as it is.

use chrono::{DateTime, Utc};
use serde_json::json;

use super::record::Record;
use super::sites::KnownSites;
use super::snapshots::DataCopy;
use super::storage::dir::StateDir;
use super::storage::locks::ServiceLock;
use super::{Pause, pause};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::sha256::sha256;

/// The hash of what a page has shown of one service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AsShown(String);

impl AsShown {
    pub fn of(record: &Record, pause: Option<&Pause>, sites: &KnownSites) -> AsShown {
        let pending = record.pending.changes.iter();
        let failed = record.quarantine.values().flat_map(|all| all.values().flatten());
        let shown = json!([
            (record.release, record.newest_release, &record.hold, pause),
            record.order.as_ref().map(|order| (order.release, order.since)),
            Vec::from_iter(pending.map(|it| (&it.key, it.target.as_ref().map(|to| &to.sha256)))),
            Vec::from_iter(failed.map(|it| (it.since, &it.target.image_id))),
            record.approvals.request.as_ref().map(|request| &request.id),
            Vec::from_iter(record.consent.open.iter().map(|refusal| &refusal.stake)),
            Vec::from_iter(record.stops().iter().map(|stop| (&stop.key, stop.since))),
            Vec::from_iter(record.data.listed().map(DataCopy::id)),
            Vec::from_iter(record.unlike()),
            (&record.left_networks, &record.spared_by_upgrade),
            Vec::from_iter(sites.losses().map(|(name, ..)| name)),
        ]);
        AsShown(format!("{:.16}", sha256(&shown.to_string())))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Checks that the service of the `lock` is still as it was seen.
    ///
    /// # Errors
    /// Fails if it is not, or if its state cannot be read.
    pub fn check(
        &self,
        state: &StateDir,
        lock: &ServiceLock,
        now: DateTime<Utc>,
    ) -> Result<(), Problem> {
        let name = lock.service();
        let (pause, sites) = (pause::active(state, name, now)?, KnownSites::of(state, name)?);
        let is_same = *self == AsShown::of(&state.record(name)?, pause.as_ref(), &sites);
        if is_same { Ok(()) } else { Err(AsShown::outdated(name)) }
    }

    /// The problem of an order from a page that no longer shows the truth.
    pub fn outdated(service: &str) -> Problem {
        let message = format!("{service} has changed since the page showed this");
        Problem::setup(Cause::PageOutdated, message, "look at the page again")
    }

    /// The same if the page shows what the last run has found, and git or a registry has moved on since.
    pub fn overtaken(service: &str) -> Problem {
        let message = format!("{service} has another change by now than the page has shown");
        let resolution = format!("`renew sync {service}` brings it to the page");
        Problem::setup(Cause::PageOutdated, message, resolution)
    }
}
