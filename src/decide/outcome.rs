//! The result of a run and the decision of its quorum gate. Plain values.

use super::named::named_enum;

named_enum! {
    /// The result of a run.
    pub enum Outcome {
        /// Nothing had to be done.
        Ok = "ok",
        /// Something was changed and is good.
        Changed = "changed",
        /// Something could not be done or is not good.
        Failed = "failed",
        /// Changed; its health is not yet known.
        Unverified = "unverified",
        /// Not done, because that would not be safe.
        Refused = "refused",
        /// A change waits for its window.
        Deferred = "deferred",
        /// There is drift, and the mode is `observe`.
        Observed = "observed",
        /// An operator paused the service, so it was not examined.
        Paused = "paused",
        /// The change failed, and the previous release runs again.
        RolledBack = "rolled_back",
        /// The target has failed before and is not tried again.
        Quarantined = "quarantined",
        /// An operator rolled the service back and holds it there.
        Held = "held",
        /// Another run works on it.
        Skipped = "skipped",
        /// A fault in renew ended the run. Only the live status of the daemon shows this.
        Panicked = "panicked",
    }
}

named_enum! {
    /// The decision of the quorum gate on stopping a running container.
    #[derive(Default)]
    pub enum Gate {
        /// It was not asked: nothing would stop, or none is configured.
        #[default]
        Unasked = "unasked",
        /// Enough peers are healthy.
        Open = "open",
        /// The service is down here, so that stopping it takes nothing away.
        Bypassed = "bypassed",
        /// Too few peers are healthy, so the containers keep running.
        Refused = "refused",
    }
}

/// The results of services. The first one that occurs stands for the host.
const WORST_FIRST: &[Outcome] = &[
    Outcome::Panicked,
    Outcome::Failed,
    Outcome::RolledBack,
    Outcome::Quarantined,
    Outcome::Refused,
    Outcome::Skipped,
    Outcome::Unverified,
    Outcome::Deferred,
    Outcome::Held,
    Outcome::Paused,
    Outcome::Observed,
    Outcome::Changed,
];

impl Outcome {
    /// The result that stands for a host whose services have these `results`.
    pub(crate) fn worst(results: impl Iterator<Item = Outcome>) -> Outcome {
        let results: Vec<Outcome> = results.collect();
        WORST_FIRST.iter().copied().find(|result| results.contains(result)).unwrap_or(Outcome::Ok)
    }
}
