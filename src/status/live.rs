//! The status that only a running daemon knows. It is served on the control socket, never stored.

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use renew_base::problem::Cause;
use renew_core::decide::outcome::Outcome;
use renew_core::decide::timing::supervisor::SupervisedState;
use renew_core::state::StoredKey;
use renew_core::state::history::ProblemSince;

/// A running daemon.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Live {
    /// Its version.
    pub version: String,
    /// Its process id.
    pub pid: u32,
    /// Its start time.
    pub since: DateTime<Utc>,
    /// True once it was asked to stop.
    pub stopping: bool,
    /// The configuration that it works from.
    pub config: LiveConfig,
    /// Its workers.
    pub workers: LiveWorkers,
    /// Its components with their states.
    pub components: Vec<LiveComponent>,
    /// The services, in the order of the configuration.
    pub services: Vec<LiveService>,
}

impl Live {
    /// This process, in which nothing has happened yet.
    pub fn of_this_process(since: DateTime<Utc>) -> Live {
        let version = env!("CARGO_PKG_VERSION").to_owned();
        Live { version, pid: std::process::id(), since, ..Live::default() }
    }
}

/// The configuration of a daemon.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveConfig {
    /// The file.
    pub path: String,
    /// Time since which the file does not load, so that its last good version is in use.
    pub rejected_since: Option<DateTime<Utc>>,
}

/// The worker pool.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveWorkers {
    /// Number of services that may run at once.
    pub size: usize,
    /// Number of runs that work now. [Parked](rules/daemon.md#waiting) ones are not counted.
    pub busy: usize,
    /// Number of services that wait for a worker.
    pub waiting: usize,
}

/// A part of the daemon.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveComponent {
    /// Its name.
    pub name: String,
    /// [`running`, `degraded`, `backoff` or `stopped`](daemon.md#the-control-socket).
    pub state: StoredKey<SupervisedState>,
    /// Time at which it entered that state.
    pub since: DateTime<Utc>,
    /// Its current or most recent problem.
    pub error: Option<ProblemSince>,
}

impl LiveComponent {
    /// Its last error, unless it has been restarted since and works.
    pub fn present_error(&self) -> Option<&ProblemSince> {
        use SupervisedState::{Degraded, Running};
        let error = self.error.as_ref()?;
        let is_stuck = Cause::from_key(&error.problem.reason) == Cause::WorkerStuck;
        (is_stuck || !matches!(self.state, StoredKey::Known(Running | Degraded))).then_some(error)
    }
}

/// A service in the daemon.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveService {
    /// Its name.
    pub name: String,
    /// Time of its next scheduled run.
    pub next: Option<DateTime<Utc>>,
    /// The run in progress.
    pub running: Option<LiveRun>,
    /// The id of the run that was asked for and has not begun.
    pub wanted: Option<String>,
    /// Number of runs skipped since the daemon started, because a run was in progress.
    pub skipped: u64,
    /// The last run that ended.
    pub last: Option<LiveEnd>,
}

/// A run in progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveRun {
    /// Its id.
    pub run: String,
    /// `schedule`, `start` (of the daemon), `engine` (an event) or `request`.
    pub trigger: String,
    /// Its start time.
    pub since: DateTime<Utc>,
}

/// A run that ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveEnd {
    /// Its id.
    pub run: String,
    /// Its result.
    pub result: StoredKey<Outcome>,
    /// Its end time.
    pub at: DateTime<Utc>,
    /// The problem, if it failed.
    pub error: Option<ProblemSince>,
}
