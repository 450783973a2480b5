//! What has become of the jobs of a service: when each is due, whether it runs, and how it last
//! ended. The release says what a job is, and the engine has its container while it runs.
//!
//! A service has this file only while it has jobs. Its writers hold the lock of its jobs.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use chrono::{DateTime, Local, TimeDelta, Utc};
use serde::{Deserialize, Serialize};

use super::history::ContainerEvidence;
use super::record::Record;
use super::record::projects::ServiceRecord;
use super::storage::dir::{StateDir, service_name};
use super::storage::file::{self, FileFormat, StateFile};
use super::storage::locks::JobsLock;
use crate::decide::plan::ServiceKey;
use crate::decide::timing::job::{JobTimes, RUNNING_MAX};
use crate::decide::timing::schedule::Schedule;
use renew_base::problem::Problem;
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::Stamp;

pub(super) const FOLDER: &str = "jobs";

/// How long jobs keep back for a change that has waited for them. It takes a run to make that
/// change, and a host on which no run begins must still get its backups.
const RIGHT_OF_WAY: TimeDelta = TimeDelta::minutes(10);

/// The content of the file.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Jobs {
    format: FileFormat<{ Jobs::FORMAT }>,
    /// The time since which a change is ready, and waits for a job.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub change_waits_since: Option<DateTime<Utc>>,
    pub all: Vec<Job>,
}

/// One job.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Job {
    pub key: ServiceKey,
    pub schedule: String,
    /// The time at which it got that schedule.
    pub scheduled_at: DateTime<Utc>,
    /// It owes no run for any time up to this one.
    pub served_until: DateTime<Utc>,
    /// What keeps it from starting although it is due, in words that continue "waits for".
    pub waits_for: Option<String>,
    pub running: Option<RunningJob>,
    /// The person who has started it from a page, until that run has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_by: Option<String>,
    pub last: Option<JobRun>,
    pub last_success: Option<JobSuccess>,
    /// The reason why it needs a human, until it next succeeds.
    pub alarm: Option<JobAlarm>,
    /// The named volumes and host paths that its containers have mounted. `None` until its first start,
    /// and in the file of a renew that did not note them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mounted: Option<BTreeSet<String>>,
}

/// A run that has not been judged.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RunningJob {
    /// The id of its container.
    pub container: String,
    pub since: DateTime<Utc>,
    /// Set before renew stops it, in words that continue "was stopped". It has failed then, with any exit code.
    pub stopped: Option<String>,
    /// What it had written when it began to need a human.
    pub output: Option<ContainerEvidence>,
}

/// A run that has ended.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct JobRun {
    /// The id of its container; empty if it had none.
    pub container: String,
    pub began: DateTime<Utc>,
    pub ended: DateTime<Utc>,
    /// `None` if it did not start, or its container was lost.
    pub exit_code: Option<i64>,
    /// Why it has failed, in words that follow its name.
    pub failure: Option<String>,
    pub output: Option<ContainerEvidence>,
}

/// A run that has succeeded.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct JobSuccess {
    /// Its end.
    pub at: DateTime<Utc>,
    /// The time that it took.
    pub duration_ms: u64,
}

/// A reason why a job needs a human.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct JobAlarm {
    /// Its stable key.
    pub reason: String,
    pub message: String,
    pub since: DateTime<Utc>,
}

impl StateFile for Jobs {
    fn recover(path: &Path, cause: &serde_json::Error) -> Jobs {
        log::warn!("{} is broken ({cause}): each job waits for its next time", path.display());
        Jobs::default()
    }
}

impl Jobs {
    /// Reads the file of a service; `None` if it has no jobs.
    ///
    /// # Errors
    /// Fails if the file is unreadable or too new.
    pub fn of(state: &StateDir, service: &str) -> Result<Option<Jobs>, Problem> {
        Jobs::load(&state.file_of(FOLDER, service))
    }

    /// Writes the file, or removes it with the last job.
    ///
    /// # Errors
    /// Fails if the file cannot be replaced.
    pub fn store(&self, state: &StateDir, lock: &JobsLock) -> Result<(), Problem> {
        if self.all.is_empty() {
            file::remove(&state.file_of(FOLDER, lock.service()))?;
            // This fails while another service has jobs.
            let _ = Files::OWN.remove_dir(&state.root().join(FOLDER));
            return Ok(());
        }
        let folder = state.root().join(FOLDER);
        let created = Files::OWN.create_private_dirs(&folder);
        created.map_err(|cause| file::not_written(&folder, &cause))?;
        self.save(&state.file_of(FOLDER, lock.service()))
    }

    /// Takes the jobs and schedules of a `release`. One that it lacks stays until its run is judged.
    pub fn follow(&mut self, release: &Record, now: DateTime<Utc>) {
        let is_released = |key| release.service(key).is_some_and(ServiceRecord::is_job);
        let kept = self.all.iter().filter(|job| job.running.is_some() || is_released(&job.key));
        self.all = kept.cloned().collect();
        for (key, released) in release.jobs() {
            let schedule =
                released.job_timing().and_then(|it| it["schedule"].as_str()).unwrap_or_default();
            match self.all.iter_mut().find(|job| job.key == key) {
                Some(job) => job.follow(schedule, now),
                None => self.all.push(Job::new(key, schedule, now)),
            }
        }
    }

    /// The first job that runs.
    pub fn running(&self) -> Option<&Job> {
        self.all.iter().find(|job| job.running.is_some())
    }

    /// Returns true if no job may start, so that a change which has waited goes first. Jobs do start
    /// while one runs that is older than the wait, since the change could not be made anyway.
    pub fn yield_to_change(&self, now: DateTime<Utc>) -> bool {
        let Some(since) = self.change_waits_since else { return false };
        let oldest = self.all.iter().filter_map(|job| Some(job.running.as_ref()?.since)).min();
        let ends = self.all.iter().filter_map(|job| Some(job.last.as_ref()?.ended));
        oldest.map_or(now - ends.fold(since, DateTime::max) < RIGHT_OF_WAY, |began| began > since)
    }
}

/// Returns true if any service of the host may have jobs.
pub fn are_in_use(state: &StateDir) -> bool {
    state.root().join(FOLDER).exists()
}

/// The services that have jobs, each with a value that changes with its jobs and with its release.
pub fn services(state: &StateDir) -> Vec<(String, [Stamp; 2])> {
    let files = fs::read_dir(state.root().join(FOLDER)).into_iter().flatten().flatten();
    let stamps = |name: &str| [state.file_of(FOLDER, name), state.record_path(name)];
    let names = files.filter_map(|file| service_name(&file));
    names.map(|name| (name.clone(), stamps(&name).map(|path| Stamp::of(&path)))).collect()
}

impl Job {
    /// What a job waits for while its stack is being changed.
    pub const CHANGE: &str = "the end of a change of its stack";

    /// A job that waits for its first time.
    pub fn new(key: ServiceKey, schedule: &str, now: DateTime<Utc>) -> Job {
        Job {
            key,
            schedule: schedule.to_owned(),
            scheduled_at: now,
            served_until: now,
            waits_for: None,
            running: None,
            started_by: None,
            last: None,
            last_success: None,
            alarm: None,
            mounted: None,
        }
    }

    /// Returns true if a container of it is known to have started.
    pub fn has_run(&self) -> bool {
        self.running.is_some()
            || self.last_success.is_some()
            || self.last.as_ref().is_some_and(|run| run.exit_code.is_some())
    }

    /// Takes the `schedule` of the release. A new one counts from now on, but a run that is owed
    /// stays so. A clock that was a day or more ahead does not keep the job waiting for that date.
    pub fn follow(&mut self, schedule: &str, now: DateTime<Utc>) {
        let is_new = self.schedule != schedule;
        if is_new && !self.is_due(now) || self.served_until - now >= TimeDelta::days(1) {
            (self.scheduled_at, self.served_until) = (now, now);
        }
        schedule.clone_into(&mut self.schedule);
    }

    /// The time of its next run, which lies in the past while it waits. All times that have passed
    /// meanwhile make one run.
    pub fn next(&self) -> Option<DateTime<Utc>> {
        self.times()?.next(self.served_until)
    }

    pub fn is_due(&self, now: DateTime<Utc>) -> bool {
        self.next().is_some_and(|next| next <= now)
    }

    /// Notes that its `container` runs `since` a time.
    pub fn begin(&mut self, container: &str, since: DateTime<Utc>) {
        let container = container.to_owned();
        self.running = Some(RunningJob { container, since, stopped: None, output: None });
        (self.served_until, self.waits_for) = (self.served_until.max(since), None);
    }

    /// Notes the end of a run.
    pub fn end(&mut self, run: JobRun) {
        let since = self.alarm.as_ref().map_or(run.ended, |alarm| alarm.since);
        self.alarm = run.failure.as_ref().map(|why| self.alarm_for("job_failed", why, since));
        if run.failure.is_none() {
            let duration_ms = (run.ended - run.began).num_milliseconds().try_into().unwrap_or(0);
            self.last_success = Some(JobSuccess { at: run.ended, duration_ms });
        }
        self.served_until = self.served_until.max(run.began);
        (self.running, self.started_by, self.waits_for, self.last) = (None, None, None, Some(run));
    }

    /// The reason why it needs a human now.
    pub fn alarm_at(&self, now: DateTime<Utc>) -> Option<JobAlarm> {
        if self.alarm.is_some() {
            return self.alarm.clone();
        }
        if let Some(running) = &self.running {
            let (since, what) = (running.since + RUNNING_MAX, "has run for over six hours");
            return (since <= now).then(|| self.alarm_for("job_too_long", what, since));
        }
        // The times that have passed during a run are not missed.
        let idle_since = self.last.iter().map(|it| it.ended).fold(self.served_until, DateTime::max);
        let first = self.times()?.missed(idle_since, now)?;
        let cause =
            String::from_iter(self.waits_for.iter().map(|it| format!(", waiting for {it}")));
        let what = format!("has missed its times from {} on{cause}", first.format("%F %R UTC"));
        Some(self.alarm_for("job_missed", &what, first))
    }

    /// The last output that is known of it.
    pub fn output(&self) -> Option<&ContainerEvidence> {
        let of_running = self.running.as_ref().and_then(|it| it.output.as_ref());
        of_running.or(self.last.as_ref().and_then(|it| it.output.as_ref()))
    }

    /// What a person can do about its alarm.
    pub fn advice(&self, service: &str) -> String {
        let ServiceKey { service: name, .. } = &self.key;
        let has_failed = self.last.as_ref().is_some_and(|it| it.failure.is_some());
        match &self.running {
            Some(_) if has_failed => "it is running again, and a success ends this".to_owned(),
            Some(_) => {
                let container = container_name(&self.key);
                format!(
                    "`docker logs {container}` shows how far it is, and `docker stop {container}` ends it"
                )
            }
            None => format!("`renew job {service} {name}` runs it now, and a success ends this"),
        }
    }

    fn alarm_for(&self, reason: &str, what: &str, since: DateTime<Utc>) -> JobAlarm {
        let by = self.started_by.as_ref().map(|person| format!(", started by {person},"));
        let message = format!("the job {}{} {what}", self.key.service, by.unwrap_or_default());
        JobAlarm { reason: reason.to_owned(), message, since }
    }

    fn times(&self) -> Option<JobTimes<'static, Local>> {
        let schedule = Schedule::parse(&self.schedule).ok()?;
        Some(JobTimes { schedule, anchor: self.scheduled_at, zone: &Local })
    }
}

/// The name of the container of a job. The engine gives a name only once, so no job runs twice.
pub fn container_name(ServiceKey { project, service }: &ServiceKey) -> String {
    format!("{project}-{service}-job")
}

#[cfg(test)]
mod tests;
