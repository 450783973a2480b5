//! The time of the last run of each service, and who started it. A settled run writes nothing to
//! disk, so this is kept in memory and lost at a boot. No run decides by it.

use std::path::Path;

use chrono::{DateTime, Utc};
use serde::Serialize;

use renew_base::sys::disk::fs::real;
use renew_base::sys::sha256::sha256;
use renew_base::sys::time::marks::Marks;

/// The starter of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Runner {
    /// `renew run`.
    Daemon,
    /// A unit of systemd.
    Systemd,
    /// A cron job.
    Cron,
    /// A command without a terminal.
    Script,
    /// A person.
    Hand,
}

/// Each runner, with the ending of its marks' names.
const RUNNERS: [(Runner, &str); 5] = [
    (Runner::Daemon, "daemon"),
    (Runner::Systemd, "systemd"),
    (Runner::Cron, "cron"),
    (Runner::Script, "script"),
    (Runner::Hand, "hand"),
];

/// The last run of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct LastRun {
    /// Its time.
    pub at: DateTime<Utc>,
    /// Its starter: `daemon`, `systemd`, `cron`, `hand` or another `script`.
    pub by: Runner,
}

/// Notes a run of a service. A failure is only logged.
pub fn note(state_dir: &Path, service: &str, run: LastRun) {
    let ending = RUNNERS.iter().find(|(by, _)| *by == run.by).map_or("", |(_, ending)| ending);
    let name = format!("{}.{ending}", key(state_dir, service));
    if let Err(cause) = Marks::create().and_then(|marks| marks.set(&name, run.at)) {
        log::debug!("cannot note the time of this run: {cause}");
    }
}

/// Loads the last run of a service by each runner, the newest last.
pub fn load(state_dir: &Path, service: &str) -> Vec<LastRun> {
    let Ok(marks) = Marks::open() else { return Vec::new() };
    let key = key(state_dir, service);
    let mut runs = Vec::new();
    for (by, ending) in RUNNERS {
        runs.extend(marks.get(&format!("{key}.{ending}")).map(|at| LastRun { at, by }));
    }
    runs.sort_by_key(|run| run.at);
    runs
}

fn key(state_dir: &Path, service: &str) -> String {
    sha256(&real(state_dir).join(service).display().to_string())
}
