//! Watches for the outages that fail no run: a container that stays unhealthy or stopped, a site that
//! dies, and a disk that fills up. It only publishes what it finds, and changes nothing.
//!
//! A pass (one fetch and a run of each chosen service) checks for these when it ends, and asks the
//! engine only if its runs have given a reason. The daemon also polls the health checks whenever
//! the engine reports an unhealthy container, and then for as long as a container is unhealthy.

mod excuses;
mod sites;
mod stops;
mod unhealthy;

use std::time::Duration;

use crate::observe::engine_outage::is_unreachable;
use crate::report::{Outcome, Report, ServiceReport};
use renew_base::problem::Cause;
use renew_clients::connections::Clients;
use renew_core::config::{Config, Service};
use renew_core::events::{self, Concern, OpenProblem};
use renew_core::state::StateDir;
use renew_core::state::images::engine_folder;
pub use sites::watch_sites;

/// The time between two polls of a service that has an unhealthy container, or an open problem of
/// that kind.
const POLL_EVERY: Duration = Duration::from_secs(60);

/// Polls the health checks and the stops of all services. Returns the time until the next poll, if
/// one is needed.
pub fn watch_checks(clients: &Clients<'_>, config: &Config) -> Option<Duration> {
    let (services, open) = (Vec::from_iter(config.here()), events::own_problems(config));
    let of_stops =
        services.iter().filter_map(|it| poll_stops(clients, config, it.name.as_str(), &open));
    of_stops.chain(poll(clients, config, &services)).min()
}

/// After a pass, polls the services that may have an unhealthy container, or for which one was
/// announced and may have recovered. Does the same for stops on purpose and for sites.
pub(super) fn checks_after(clients: &Clients<'_>, config: &Config, report: &Report) {
    let open = events::own_problems(config);
    let is_suspect = |run: &&ServiceReport| {
        let is_open = open.iter().any(|it| it.concern == Concern::of_health(&run.name));
        // A run has no `condition` if it ended before it observed the containers.
        match &run.condition {
            Some(condition) => condition.has_unhealthy || is_open,
            None => has_failed_blindly(config, run),
        }
    };
    let suspects = report.services.iter().filter(is_suspect);
    let suspects = Vec::from_iter(suspects.filter_map(|run| config.service(&run.name)));
    if !suspects.is_empty() && !clients.cancel.is_set() {
        poll(clients, config, &suspects);
    }
    for run in report.services.iter().filter(|_| !clients.cancel.is_set()) {
        if run.condition.as_ref().is_none_or(|it| it.has_stops)
            || open.iter().any(|it| it.concern == Concern::of_stops(&run.name))
        {
            poll_stops(clients, config, &run.name, &open);
        }
    }
    sites::after(clients, config, report);
}

/// Checks the free disk space after a pass. The engine's image folder is kept in the state
/// directory, so that later passes need not ask the engine for it.
pub(super) fn disks(clients: &Clients<'_>, config: &Config, report: &Report) {
    let state = StateDir::at(&config.state_dir);
    if !state.root().exists() || state.check().is_err() {
        return;
    }
    // A run with a `condition` has observed containers, so the engine answers.
    let has_engine = report.services.iter().any(|run| run.condition.is_some());
    let stored_folder = engine_folder::load(&state);
    let is_needed = stored_folder.is_none() && config.disk_floor_bytes > 0 && has_engine;
    // Ask the engine only if the folder is needed and unknown. Otherwise use an answer that it has
    // given anyway, in case the folder has moved.
    let info = if is_needed { clients.info() } else { clients.known_info() };
    let new_folder =
        info.map(|info| info.image_folder()).filter(|it| Some(it) != stored_folder.as_ref());
    new_folder.iter().for_each(|folder| engine_folder::save(&state, folder));
    events::publish_disks(config, clients.clock.now(), new_folder.or(stored_folder).as_deref());
}

/// Returns true if a run that has observed no containers may have missed an unhealthy one: its
/// service has a health check that has passed before. A paused or skipped run does not count, and
/// neither does one that could not use the engine.
fn has_failed_blindly(config: &Config, run: &ServiceReport) -> bool {
    let is_of_engine =
        run.error.iter().any(|it| is_unreachable(it) || it.cause == Cause::EngineDenied);
    let record = || StateDir::at(&config.state_dir).record(&run.name);
    !matches!(run.result, Some(Outcome::Paused | Outcome::Skipped))
        && !is_of_engine
        && record().is_ok_and(|it| !it.health_baseline.checks.passed.is_empty())
}

fn poll(clients: &Clients<'_>, config: &Config, services: &[&Service]) -> Option<Duration> {
    unhealthy::review(clients, config, services, POLL_EVERY).unwrap_or_else(|problem| {
        log::debug!("cannot look at the health checks: {problem}");
        Some(POLL_EVERY)
    })
}

fn poll_stops(
    clients: &Clients<'_>,
    config: &Config,
    service: &str,
    open: &[OpenProblem],
) -> Option<Duration> {
    match stops::review(clients, config, service, open) {
        Ok(next) => next.map(|at| (at - clients.clock.now()).to_std().unwrap_or_default()),
        Err(problem) => {
            log::debug!("{service}: cannot look at its stops: {problem}");
            Some(POLL_EVERY)
        }
    }
}
