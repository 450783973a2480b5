//! Tells who started this process, and notes its runs for `renew status`.

use std::path::Path;

use crate::cli::printing::logging;
use renew_base::sys::env;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_core::state::runs::last_run;
use renew_core::state::runs::last_run::{LastRun, Runner};

/// Number of ancestors that are looked at: a shell, a script and `flock` may stand in between.
const ANCESTORS_MAX: usize = 5;

/// The starter of a `renew sync`.
pub fn of_this_process() -> Runner {
    if logging::is_typed() {
        return Runner::Hand;
    }
    let ancestors: Vec<String> = env::ancestors().take(ANCESTORS_MAX).collect();
    if ancestors.iter().any(|name| matches!(name.as_str(), "cron" | "crond" | "anacron")) {
        return Runner::Cron;
    }
    // All processes of a unit inherit the variable (systemd.exec(5)), even the jobs of a CI agent.
    let is_unit = env::text("INVOCATION_ID").is_some()
        && ancestors.iter().take(2).any(|name| name == "systemd");
    if is_unit { Runner::Systemd } else { Runner::Script }
}

/// Notes that a service has a run now.
pub fn note_run(state_dir: &Path, service: &str, by: Runner) {
    last_run::note(state_dir, service, LastRun { at: SystemClock::default().now(), by });
}
