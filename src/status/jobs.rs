//! The jobs of a service in the status: as a part of the document, and in words.

use chrono::{DateTime, Utc};
use serde::Serialize;

use super::time::{ago, ahead, took};
use renew_core::answers::ServiceAnswers;
use renew_core::state::history::ContainerEvidence;
use renew_core::state::jobs::{Job, JobSuccess};

/// A [job](jobs.md) in the document.
#[derive(Debug, Serialize)]
pub struct JobPart<'s> {
    /// Its compose project.
    pub project: &'s str,
    /// Its name in the compose file.
    pub compose_service: &'s str,
    /// As under `x-renew.jobs`.
    schedule: &'s str,
    /// The beginning of a run that has not been judged.
    pub running_since: Option<DateTime<Utc>>,
    /// What keeps it from starting although it is due.
    waits_for: Option<&'s str>,
    /// When it is due next. That lies in the past while it waits.
    pub next: Option<DateTime<Utc>>,
    /// Its last run that has succeeded.
    pub last_success: Option<JobSuccess>,
    /// Why it needs a human, until it next succeeds.
    pub failure: Option<String>,
    /// Its last output, while it needs a human.
    pub output: Option<&'s ContainerEvidence>,
}

impl<'s> JobPart<'s> {
    pub(super) fn of(job: &'s Job, answers: &ServiceAnswers) -> JobPart<'s> {
        let now = answers.at;
        // Nobody can note that while a change holds the lock of the jobs.
        let is_delayed = job.running.is_none() && job.is_due(now) && answers.is_deploying();
        JobPart {
            project: &job.key.project,
            compose_service: &job.key.service,
            schedule: &job.schedule,
            running_since: job.running.as_ref().map(|it| it.since),
            waits_for: is_delayed.then_some(Job::CHANGE).or(job.waits_for.as_deref()),
            next: job.next(),
            last_success: job.last_success,
            failure: job.alarm_at(now).map(|it| it.message),
            output: job.output(),
        }
    }

    /// Says what it does, and when it last succeeded.
    pub fn describe(&self, now: DateTime<Utc>) -> String {
        let present = match (self.running_since, self.waits_for, self.next) {
            (Some(since), ..) => format!("started {}", ago(since, now)),
            (None, Some(obstacle), _) => format!("waits for {obstacle}"),
            (None, None, Some(next)) if next > now => format!("runs {}", ahead(next, now)),
            (None, None, Some(_)) => "is due".to_owned(),
            (None, None, None) => "has no further time".to_owned(),
        };
        let past = self.last_success.map_or("no success yet".to_owned(), |it| {
            format!("last success {}, which took {}", ago(it.at, now), took(it.duration_ms))
        });
        format!("{} {present}; {past}", self.compose_service)
    }
}
