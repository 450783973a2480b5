//! Runs the jobs of a service, which are compose services with a schedule.
//!
//! Nobody waits for a job. Whoever holds the lock of the jobs *tends* them: it compares their state
//! with their containers, judges those that have ended, and starts those that are due. The daemon
//! does that when a time has come, `renew sync` at its end, and a run before it changes the stack.
//!
//! The container is the journal of a run. The engine gives its name only once, and it is removed only
//! after its result is stored. So renew may be killed anywhere: a container that the state does not
//! know is a run that has begun, and one that never started is no run.

mod obstacles;
mod on_request;
mod tending;

use chrono::{DateTime, TimeDelta, Utc};

pub use on_request::{run_now, start_now};
use renew_base::problem::Problem;
use renew_base::secrets::SecretScope;
use renew_clients::connections::Clients;
use renew_core::config::{Config, Service};
use renew_core::state::StateDir;
use renew_core::state::jobs::{self, Job};
pub(crate) use tending::Tending;

/// The time between two looks at a job that runs or waits.
pub const PACE: TimeDelta = TimeDelta::seconds(2);

/// What the jobs of a service need next.
pub struct Outlook {
    /// The time of the next look; `None` if only a change of the state calls for one.
    pub next: Option<DateTime<Utc>>,
    /// True if a job waits for a run of the service: one that makes a change, or brings back an image.
    pub wants_run: bool,
}

/// Judges the jobs of a service that have ended, and starts those that are due.
///
/// # Errors
/// Fails if the state cannot be read or written.
pub fn tend(clients: &Clients<'_>, config: &Config, service: &Service) -> Result<Outlook, Problem> {
    let (state, name) = (StateDir::at(&config.state_dir), service.name.as_str());
    let soon = clients.clock.now() + PACE;
    let Some(lock) = state.lock_jobs(name)? else {
        return Ok(Outlook { next: Some(soon), wants_run: false });
    };
    let (_secrets, record) = (SecretScope::open(), state.record(name)?);
    record.keep_secret();
    let mut tending = Tending::new(clients, config, service, &record, &lock)?;
    let wants_run = tending.review().and_then(|()| tending.start_due());
    let wants_run = wants_run.unwrap_or_else(|problem| {
        tending.hold_up(&problem);
        false
    });
    let next_look = |job: &Job| match job.running.is_some() || job.waits_for.is_some() {
        true => Some(soon),
        false => job.next(),
    };
    let next = tending.jobs.all.iter().filter_map(next_look).min();
    tending.finish().map(|()| Outlook { next, wants_run })
}

/// Tends the jobs of those `services` that have any, and logs what fails.
pub fn tend_all(clients: &Clients<'_>, config: &Config, services: &[&Service]) {
    for (name, _) in jobs::services(&StateDir::at(&config.state_dir)) {
        if let Some(service) = services.iter().find(|it| it.name.as_str() == name)
            && !clients.cancel.is_set()
            && let Err(problem) = tend(clients, config, service)
        {
            log::warn!("{name}: cannot look at its jobs: {problem}");
        }
    }
}
