//! The result of a run and the decision of its quorum gate. Plain values.

use crate::decide::named::named_enum;

named_enum! {
    /// The result of a run.
    pub enum Outcome {
        /// Nothing had to be done.
        /// - exit code: 0
        Ok = "ok",
        /// Something was changed and is good.
        /// - exit code: 0
        Changed = "changed",
        /// Something could not be done, or is not good.
        /// - exit code: 1 or 2, by its cause
        Failed = "failed",
        /// Changed, and left alone without a verdict: still starting or [at
        /// work](rules/failures.md#a-container-at-work) when `verify.timeout` was over, or stopped on
        /// purpose.
        /// - exit code: 0
        Unverified = "unverified",
        /// At least one change was refused, for too few healthy peers, by the [lease](fleet.md#lease), by `pre_script` or
        /// by renew itself; nothing failed.
        /// - exit code: 3
        Refused = "refused",
        /// At least one change waits, mostly for its window; nothing failed.
        /// - exit code: 0
        Deferred = "deferred",
        /// Something differs from git, and the service is only observed.
        /// - exit code: 0
        Observed = "observed",
        /// A person paused the service: nothing was observed, pulled, moved or healed.
        /// - exit code: 0
        Paused = "paused",
        /// A change failed, and the service went back to the release before.
        /// - exit code: 2
        RolledBack = "rolled_back",
        /// A target that failed before is not tried again; the current release is kept running and healed.
        /// - exit code: 2
        Quarantined = "quarantined",
        /// A person rolled the service back, and it stays on that release.
        /// - exit code: 0
        Held = "held",
        /// Another run works on this service, or takes its change over.
        /// - exit code: 0
        Skipped = "skipped",
        /// A fault in renew ended the run; only the status of a daemon shows this.
        /// - exit code: none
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
    pub fn worst(results: impl Iterator<Item = Outcome>) -> Outcome {
        let results: Vec<Outcome> = results.collect();
        WORST_FIRST.iter().copied().find(|result| results.contains(result)).unwrap_or(Outcome::Ok)
    }
}
