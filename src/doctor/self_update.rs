//! Checks that a self-update could be found and installed. Downloads nothing.

use super::finding::{Finding, Host};
use super::runners::is_restarted;
use crate::update::Updater;
use renew_base::problem::{Cause, Problem};
use renew_core::config::UpdateMode;

/// Warns of everything that stops updates. Says nothing on a host without a source.
pub fn check(host: Host<'_>) -> Vec<Finding> {
    let settings = &host.config.self_update;
    let Some(source) = &settings.source else { return Vec::new() };
    if let Err(problem) = Updater::refuse_container() {
        return vec![Finding::warn("self_update", problem)];
    }
    let updater = Updater::new(host.config, host.clients.clock, &host.clients.cancel);
    let mut problems = Vec::from_iter(updater.find_newer().err());
    problems.extend(updater.dir.load().unwrap_or_default().setback());
    problems.extend(updater.dir.damage());
    if settings.mode == UpdateMode::Apply || settings.from_push {
        problems.extend(updater.check_host().err());
        if updater.has_daemon() && !settings.supervised.unwrap_or_else(|| is_restarted(host)) {
            problems.push(Problem::setup(
                Cause::UnitRestart,
                "nothing restarts the daemon, so an update waits for its next start",
                "use a unit with Restart=always, or set self_update.supervised",
            ));
        }
    }
    Finding::warnings("self_update", problems, &format!("{source} lists its versions"))
}
