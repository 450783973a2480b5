//! Finds out if anybody but the daemon runs renew, and if the runs have stopped.

use std::path::Path;

use chrono::{DateTime, Local, TimeDelta, Utc};

use super::condition_words::ConditionWords;
use super::host::HostStatus;
use super::service::ServiceStatus;
use renew_base::sys::timers;
use renew_core::config::{Config, Service, callers};
use renew_core::state::runs::last_run::Runner;

/// The silence after which runs count as stopped: an hourly timer has missed two by then.
const SILENCE_MAX: TimeDelta = TimeDelta::minutes(130);
/// The same after a run of a daemon that is gone. A restart takes far less.
const DAEMON_SILENCE_MAX: TimeDelta = TimeDelta::minutes(10);

/// Names the timer or cron job that runs `renew sync` with this configuration.
pub(super) fn timer(
    config: &Config,
    services: &[ServiceStatus],
    now: DateTime<Utc>,
) -> Option<String> {
    let mut jobs = timers::commands(Path::new("/")).into_iter();
    if let Some(job) = jobs.find(|job| callers::syncs(&job.line, &config.path)) {
        return Some(job.timer);
    }
    // A job that calls renew in a roundabout way shows only by its runs.
    let runs = services.iter().flat_map(|service| &service.last_runs);
    runs.filter(|run| now - run.at < SILENCE_MAX).find_map(|run| match run.by {
        Runner::Systemd => Some("a systemd unit".to_owned()),
        Runner::Cron => Some("a cron job".to_owned()),
        Runner::Daemon | Runner::Script | Runner::Hand => None,
    })
}

/// Returns the time since which a service has had no run, if it has missed two ticks of its
/// schedule and the silence is long. A service that never ran is not overdue.
fn overdue_since(
    service: &Service,
    status: &ServiceStatus,
    booted_at: DateTime<Utc>,
    now: DateTime<Utc>,
) -> Option<DateTime<Utc>> {
    let since = status.silent_since(booted_at)?;
    let by_daemon = status.last_run.is_some_and(|run| run.by == Runner::Daemon);
    let silence_max = if by_daemon { DAEMON_SILENCE_MAX } else { SILENCE_MAX };
    let first = service.schedule.next_after(since, &Local, since)?;
    let second = service.schedule.next_after(first, &Local, since)?;
    (now > second && now - since > silence_max).then_some(since)
}

/// Describes the end of the runs, if some service has had none for long.
pub(super) fn stopped(config: &Config, host: &HostStatus) -> Option<ConditionWords> {
    let (mut names, mut latest) = (Vec::new(), None);
    for stored in &host.services {
        let Some(service) = config.service(&stored.name) else { continue };
        let since = overdue_since(service, stored, host.booted_at, host.at);
        names.extend(since.map(|_| stored.name.as_str()));
        latest = latest.max(since);
    }
    let all = names.len() == host.services.len();
    let names = if all { "the services of this host".to_owned() } else { names.join(", ") };
    let resolution = match &host.timer {
        Some(timer) => {
            format!("check {timer}; if it is meant to run so rarely, say so in `schedule`")
        }
        None => "start the daemon (`renew run`); `renew doctor` checks its unit".to_owned(),
    };
    let message = format!("nobody updates or heals {names}");
    Some(ConditionWords::new(None, "not_running", message, resolution).began(latest?))
}
