//! The summary of the event stream: its last number, its open problems and its counters. No run
//! decides by it; if it is lost, open problems are reported once more.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use super::reported::ReportedProblem;
use crate::decide::plan::ServiceKey;
use crate::state::record::faults::KnownFaults;
use crate::state::storage::dir::StateDir;
use crate::state::storage::file;
use crate::state::storage::file::{FileFormat, StateFile};
use renew_base::sys::disk::fs::Stamp;
use renew_base::sys::disk::in_place;
use renew_base::sys::disk::lock::Lock;

const NAME: &str = "events-summary.json";

/// The beginning of the name of a disk among the components.
const DISK: &str = "disk of ";

/// What stands before the time in the name of sites that were lost together.
const SITES: &str = "sites lost at ";

/// What stands between the service and the key in the name of a job.
const JOB: &str = "/job@";

/// Blank space at the end of the file. On a full disk the summary grows into it, or else every
/// `renew sync` would send the same notice again.
const RESERVE_BYTES: usize = 16 << 10;

/// The content of the file.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct EventSummary {
    format: FileFormat<{ EventSummary::FORMAT }>,
    /// The number of the last event.
    pub seq: u64,
    /// The problems that were reported and have not ended.
    pub open: Vec<OpenProblem>,
    /// The counters.
    pub totals: Totals,
}

impl StateFile for EventSummary {}

/// A reported problem that has not ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenProblem {
    /// The thing that has the problem.
    pub concern: Concern,
    /// All values of `notify[].on` under which the concern was reported since it was last well.
    pub topics: Vec<String>,
    /// The last report.
    pub problem: ReportedProblem,
    /// The configuration file that reported it. Several may share a state directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config: Option<PathBuf>,
    /// The instance in the identity of its alert. A problem from before there were any has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance: Option<String>,
    /// The type of its last line, if that was noted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub event: Option<String>,
    /// True while it is a single missed poll, of which people have had no notice.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub quiet: bool,
    /// The compose services that have it, if that was noted.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub compose_services: BTreeSet<String>,
    /// The failures of a service's compose services. Earlier releases did not note them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub faults: Option<KnownFaults>,
    /// The first poll that found a problem gone, which ends only once it has stayed away.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub well_since: Option<DateTime<Utc>>,
}

/// A thing that has at most one open problem.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Concern {
    /// A service.
    Service(String),
    /// The pending changes of a service.
    Pending(String),
    /// The checks of a service's tags at their registries.
    Tags(String),
    /// The docker engine.
    Engine,
    /// The receiver at this position of `notify`.
    Receiver(usize),
    /// The passes, for one reason.
    Pass(String),
    /// The configuration file.
    Config,
    /// The age of the last commit that could be followed.
    Stale,
    /// A part of renew that works outside of runs.
    Component(String),
}

impl Concern {
    /// The health checks of a service. No name of a service has a slash.
    pub fn of_health(service: &str) -> Concern {
        Concern::Service(format!("{service}/health"))
    }

    /// The stops on purpose in a service.
    pub fn of_stops(service: &str) -> Concern {
        Concern::Service(format!("{service}/stops"))
    }

    /// A job of a service.
    pub fn of_job(service: &str, job: &ServiceKey) -> Concern {
        Concern::Service(format!("{service}{JOB}{}/{}", job.project, job.service))
    }

    pub fn is_of_job(&self) -> bool {
        matches!(self, Concern::Service(name) if name.contains(JOB))
    }

    /// The free space on the disk of a folder.
    pub fn of_disk(folder: &Path) -> Concern {
        Concern::Component(format!("{DISK}{}", folder.display()))
    }

    pub fn is_of_disk(&self) -> bool {
        matches!(self, Concern::Component(name) if name.starts_with(DISK))
    }

    /// The sites that were lost together `at` one time, and between changes. They may all be of one `service`.
    pub fn of_sites(service: Option<&str>, at: DateTime<Utc>) -> Concern {
        let name = format!("{SITES}{}", at.to_rfc3339());
        service
            .map_or(Concern::Component(name.clone()), |it| Concern::Service(format!("{it}/{name}")))
    }

    /// The time that was given to [`Concern::of_sites`].
    pub fn sites_lost_at(&self) -> Option<DateTime<Utc>> {
        let (Concern::Service(name) | Concern::Component(name)) = self else { return None };
        name.split_once(SITES)?.1.parse().ok()
    }

    /// The service that it belongs to.
    pub fn service(&self) -> Option<&str> {
        match self {
            Concern::Service(name) | Concern::Pending(name) | Concern::Tags(name) => {
                name.split('/').next()
            }
            Concern::Engine
            | Concern::Receiver(_)
            | Concern::Pass(_)
            | Concern::Config
            | Concern::Stale
            | Concern::Component(_) => None,
        }
    }
}

/// Counters over all events of a state directory.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Totals {
    /// Events that were published.
    pub events: u64,
    /// Events that could not be stored.
    pub events_lost: u64,
    /// Notices that were given up.
    pub notices_failed: u64,
    /// The counters of each configured service that has had an event.
    pub services: BTreeMap<String, ServiceTotals>,
}

/// Counters over the events of one service.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServiceTotals {
    /// Runs that applied a change.
    pub changes: u64,
    /// Failures that began or changed.
    pub failures: u64,
    /// Runs that rolled a change back.
    pub rollbacks: u64,
    /// The sum of the longest measured downtime of each change.
    pub downtime_ms: u64,
}

/// A process's copy of the summary. It stands in for the file while that cannot be written.
#[derive(Debug, Default)]
pub struct SummaryFile {
    summary: EventSummary,
    /// The version of the file for which the copy holds.
    stamp: Option<Stamp>,
}

impl SummaryFile {
    /// The summary, read again if the file has changed.
    pub fn current(&mut self, state: &StateDir) -> &EventSummary {
        let path = state.root().join(NAME);
        if self.stamp != Some(Stamp::of(&path)) && state.check().is_ok() {
            self.stamp = Stamp::unless_racy(&path);
            self.summary = EventSummary::load_or_default(&path);
        }
        &self.summary
    }

    /// Replaces the summary; in the file too if the caller has the lock of the event log.
    pub fn store(&mut self, state: &StateDir, summary: EventSummary, lock: Option<&Lock>) {
        let (path, text) = (state.root().join(NAME), file::render(&summary));
        let padded = [text.clone(), vec![b' '; RESERVE_BYTES]].concat();
        // The load fails for a newer format, which is never overwritten.
        let saved = lock.is_some()
            && EventSummary::load(&path).is_ok()
            && (file::write(&path, &padded).is_ok() || in_place::overwrite(&path, text).is_ok());
        *self = SummaryFile { summary, stamp: (!saved).then(|| Stamp::of(&path)) };
    }
}
