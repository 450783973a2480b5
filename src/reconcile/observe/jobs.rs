//! Reads the result of a job from its container. Changes nothing.

use std::time::Duration;

use chrono::{DateTime, Utc};

use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{ContainerId, Inspected};
use renew_core::config::stack_settings::JobTiming;
use renew_core::decide::plan::ServiceKey;
use renew_core::state::jobs::{Job, JobRun, Jobs, RunningJob};
use renew_core::state::{Record, StateDir};

/// Returns true if the run of a `job` had exceeded its `timeout` at this time.
pub fn is_overdue(job: &Job, record: &Record, at: DateTime<Utc>) -> bool {
    let lasted = job.running.as_ref().and_then(|it| (at - it.since).to_std().ok());
    let timing = record.service(&job.key).and_then(|it| it.job_timing());
    let timeout: Option<Duration> = timing.and_then(|it| JobTiming(it).timeout());
    lasted.zip(timeout).is_some_and(|(lasted, timeout)| lasted > timeout)
}

/// The run of a `job` without its output, if the container that was `seen` has ended.
pub fn ended_run(job: &Job, record: &Record, seen: &Inspected) -> Option<JobRun> {
    let running = job.running.clone().filter(|_| !seen.has_process())?;
    let ended = seen.finished_at.unwrap_or(running.since);
    let failure = match (running.stopped, seen.exit_code) {
        (Some(why), _) => Some(format!("was stopped {why}")),
        // Between two syncs nobody is there to stop it.
        (None, 0) if is_overdue(job, record, ended) => {
            Some("has exceeded its `timeout`".to_owned())
        }
        (None, 0) => None,
        (None, _) if seen.oom_killed => Some("ran out of memory".to_owned()),
        (None, code) => Some(format!("has failed with exit code {code}")),
    };
    let (container, began, exit_code) = (running.container, running.since, Some(seen.exit_code));
    Some(JobRun { container, began, ended, exit_code, failure, output: None })
}

/// The run whose container somebody has removed before it was judged.
pub fn lost_run(running: RunningJob, now: DateTime<Utc>) -> JobRun {
    let RunningJob { container, since: began, output, .. } = running;
    let failure = Some("has lost its container, so its result is unknown".to_owned());
    JobRun { container, began, ended: now, exit_code: None, failure, output }
}

/// The runs that have ended, and that the state of a `service` does not show yet.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn unjudged_runs(
    clients: &Clients<'_>,
    state: &StateDir,
    service: &str,
    record: &Record,
) -> Result<Vec<(ServiceKey, JobRun)>, Problem> {
    // The caller reports a state that cannot be read.
    let jobs = || Jobs::of(state, service).ok().flatten().unwrap_or_default().all;
    let mut found = Vec::new();
    for job in jobs() {
        let Some(running) = &job.running else { continue };
        let run = match clients.engine()?.inspect(&ContainerId(running.container.clone()))? {
            Some(seen) => ended_run(&job, record, &seen),
            // Another process may have judged it just now, and has then stored that before the removal.
            None => {
                let mut still = jobs().into_iter().filter_map(|it| it.running);
                let lost = still.find(|it| it.container == running.container);
                lost.map(|it| lost_run(it, clients.clock.now()))
            }
        };
        found.extend(run.map(|it| (job.key, it)));
    }
    Ok(found)
}
