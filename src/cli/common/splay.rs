//! `repo.splay` for a `renew sync` that cron or a timer has started: it heals at once, and waits
//! before it asks the remote.

use std::time::Duration;

use super::clients::clients;
use super::signals::Signals;
use super::starter;
use renew_base::sys::time::clock::SystemClock;
use renew_core::config::{Config, splay};
use renew_core::decide::timing::scheduler::Trigger;
use renew_core::state::runs::last_run::Runner;
use renew_core::state::{History, StateDir};
use renew_reconcile::{PassRequest, Report, Synced};

/// The time for which this process has to put its fetch off; `None` if there is none, or no
/// schedule has started it.
pub(in crate::cli) fn delay(config: &Config) -> Option<Duration> {
    let delay = splay::own_share(config, config.repo.splay);
    let is_scheduled = || matches!(starter::of_this_process(), Runner::Cron | Runner::Systemd);
    (!delay.is_zero() && is_scheduled()).then_some(delay)
}

/// Runs a pass that asks no remote and no registry. Returns its report if it has acted.
pub(in crate::cli) fn heal(mut request: PassRequest<'_>, signals: &Signals) -> Option<Report> {
    let state = StateDir::at(&request.config.state_dir);
    request.services.retain(|service| History::awaits_nothing(&state, service.name.as_str()));
    request.services.first()?;
    let clock = SystemClock::default();
    let clients = clients(&clock, request.config, signals.stop.clone());
    match renew_reconcile::sync(&clients.triggered_by(Trigger::Engine.name()), &request) {
        Synced::Done(mut report) if report.services.iter().any(|it| !it.tried.is_empty()) => {
            // No registry was asked, which is nothing to report.
            for service in &mut report.services {
                (service.remarks, service.condition, service.wait_report) = (None, None, None);
            }
            Some(report)
        }
        Synced::Done(_) | Synced::ConfigMoved(_) | Synced::FoldersChanged(_) => None,
    }
}
