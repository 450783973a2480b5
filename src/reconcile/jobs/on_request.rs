//! Runs one job now, and follows it to its end.

use std::time::Duration;

use super::PACE;
use super::tending::Tending;
use crate::observe::last_output::know_variables;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::secrets::{self, SecretScope};
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{ContainerId, LiveLog, log_tail};
use renew_core::config::{Config, Service};
use renew_core::state::jobs::{Job, JobRun, Jobs};
use renew_core::state::{Record, StateDir};
use renew_stacks::stack::credentials;

/// The time between two looks at the output.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The time that the rest of the output gets once the job has ended.
const LAST_OUTPUT: Duration = Duration::from_secs(2);

/// The time for which a request waits for the lock. A change holds it for longer.
const LOCK_PATIENCE: Duration = Duration::from_secs(5);

/// Starts the job `name`, tells of that as `started`, and gives each piece of its output to `show`,
/// with secrets hidden. Returns its run.
///
/// # Errors
/// Fails if there is no such job, or if it has to wait. After a request to stop renew, it goes on running.
pub fn run_now(
    clients: &Clients<'_>,
    config: &Config,
    service: &Service,
    name: &str,
    started: impl FnOnce(),
    mut show: impl FnMut(&str),
) -> Result<JobRun, Problem> {
    let (_secrets, state) = (SecretScope::open(), StateDir::at(&config.state_dir));
    let (id, mut log) = match start(clients, config, service, name, None)? {
        Start::Failed(run) => return Ok(*run),
        Start::Running(id, log) => (id, log),
    };
    started();
    secrets::know(credentials::of_host(config));
    let (clock, mut text) = (clients.clock, Vec::new());
    let mut show_output = |is_last: bool| {
        let has_ended = log.poll(&mut text);
        // A secret may arrive in two pieces, so only whole lines are shown.
        let lines = text.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
        let ready = text.drain(..if has_ended || is_last { text.len() } else { lines });
        show(&secrets::hide_in_output(&String::from_utf8_lossy(ready.as_slice())));
        has_ended
    };
    let (mut reviewed, mut last_open) = (clock.now(), clock.now());
    loop {
        // The end of the log is only a hint: that of a removed container may stay open, and one that
        // cannot be read ends at once. So after it the looks begin quickly, and grow rarer.
        let (has_ended, now) = (show_output(false), clock.now());
        last_open = if has_ended { last_open } else { now };
        let pause = if has_ended { PACE.min(reviewed - last_open) } else { PACE };
        if now - reviewed >= pause {
            reviewed = now;
            review(clients, config, service)?;
            if let Some(run) = result(&state, service, name, &id)? {
                let deadline = clock.monotonic() + LAST_OUTPUT;
                while !show_output(false) && clock.monotonic() < deadline {
                    clock.sleep(POLL_INTERVAL);
                }
                show_output(true);
                return Ok(run);
            }
        }
        if clients.cancel.is_set() {
            let left =
                Problem::interrupted().with_message(format!("the job {name} goes on running"));
            return Err(left.with_resolution("`renew status` shows its result".to_owned()));
        }
        clock.sleep(POLL_INTERVAL);
    }
}

/// Starts the job `name` for the `person` who has asked on a page, and leaves it to whoever tends the jobs.
///
/// # Errors
/// Fails if there is no such job, or if it has to wait.
pub fn start_now(
    clients: &Clients<'_>,
    config: &Config,
    service: &Service,
    name: &str,
    person: Option<&str>,
) -> Result<(), Problem> {
    let _secrets = SecretScope::open();
    start(clients, config, service, name, person).map(drop).map_err(Problem::without_secrets)
}

/// The run in the container `id`, once this process or another has judged it.
fn result(
    state: &StateDir,
    service: &Service,
    name: &str,
    id: &ContainerId,
) -> Result<Option<JobRun>, Problem> {
    let jobs = Jobs::of(state, service.name.as_str())?.unwrap_or_default().all;
    if jobs.iter().filter_map(|it| it.running.as_ref()).any(|it| it.container == id.0) {
        return Ok(None);
    }
    let message = format!("the result of the job {name} is no longer stored");
    let run = jobs.into_iter().filter_map(|it| it.last).find(|it| it.container == id.0);
    run.map(Some).ok_or_else(|| Problem::setup(Cause::Busy, message, "see `renew status`"))
}

enum Start {
    Running(ContainerId, Box<LiveLog>),
    Failed(Box<JobRun>),
}

fn start(
    clients: &Clients<'_>,
    config: &Config,
    service: &Service,
    name: &str,
    person: Option<&str>,
) -> Result<Start, Problem> {
    let (state, clock) = (StateDir::at(&config.state_dir), clients.clock);
    let must_wait = |obstacle: &str| {
        let message = format!("the job {name} waits for {obstacle}");
        Problem::new(Trouble::Refused, Cause::Busy, message, "try again after that")
    };
    let record = state.record(service.name.as_str())?;
    if record.jobs().all(|(key, _)| key.service != name) {
        return Err(unknown(service, &record, name));
    }
    let began = clock.monotonic();
    let lock = loop {
        match state.lock_jobs(service.name.as_str())? {
            Some(lock) => break lock,
            None if clock.monotonic() < began + LOCK_PATIENCE => clock.sleep(POLL_INTERVAL),
            None => return Err(must_wait(Job::CHANGE)),
        }
    };
    // A run may have stored another release meanwhile.
    let record = state.record(service.name.as_str())?;
    record.keep_secret();
    let mut tending = Tending::new(clients, config, service, &record, &lock)?;
    let is_it = |key: &_| record.jobs().any(|(it, _)| it == *key && it.service == name);
    let index = tending.jobs.all.iter().position(|job| is_it(&job.key));
    let index = index.ok_or_else(|| unknown(service, &record, name))?;
    let obstacle = tending.review().and_then(|()| tending.start(index, person));
    let job = tending.jobs.all[index].clone();
    tending.finish()?;
    match (obstacle?, job.running, job.last) {
        (Some(obstacle), ..) => Err(must_wait(&obstacle.to_string())),
        (None, None, Some(run)) => Ok(Start::Failed(Box::new(run))),
        // The log is opened under the lock, before anybody can remove the container.
        (None, running, _) => {
            let id = ContainerId(running.map(|it| it.container).unwrap_or_default());
            log_tail(clients.engine()?, &id, 0)?.inspect(know_variables);
            let log = LiveLog::open(clients.engine()?, &id)?;
            Ok(Start::Running(id, Box::new(log)))
        }
    }
}

/// Judges the jobs that have ended, unless somebody else is at it.
fn review(clients: &Clients<'_>, config: &Config, service: &Service) -> Result<(), Problem> {
    let (state, name) = (StateDir::at(&config.state_dir), service.name.as_str());
    let Some(lock) = state.lock_jobs(name)? else { return Ok(()) };
    let record = state.record(name)?;
    let mut tending = Tending::new(clients, config, service, &record, &lock)?;
    tending.review().and_then(|()| tending.finish())
}

fn unknown(service: &Service, record: &Record, name: &str) -> Problem {
    let names = Vec::from_iter(record.jobs().map(|(key, _)| key.service));
    let resolution = match names.is_empty() {
        true => "a sync has to deploy it first; see `x-renew.jobs` and its `hosts` in docs/jobs.md"
            .to_owned(),
        false => format!("its jobs are: {}", names.join(", ")),
    };
    let message = format!("the release of {} has no job {name} on this host", service.name);
    Problem::setup(Cause::Config, message, resolution)
}
