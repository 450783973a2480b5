//! The problems that are found by watching, and fail no run. Each is told once, whatever its words are
//! later, and so is its end.

use chrono::{DateTime, TimeDelta, Utc};

use super::News;
use crate::events::condition::LastingProblem;
use crate::events::disks::Disk;
use crate::events::line::{EventLine, EventName};
use crate::events::title::Ending;
use crate::state::events::event_summary::{Concern, OpenProblem};
use crate::state::jobs::{Job, JobAlarm};
use renew_base::problem::Cause;

/// The time for which a service must be well before its problem ends, so that a check which flaps is one problem.
const WELL_FOR: TimeDelta = TimeDelta::minutes(10);

/// The health checks of a service at one poll.
#[derive(Debug)]
pub enum Checks {
    /// A container has stayed unhealthy, and nothing excuses it.
    Failed(LastingProblem),
    /// One is unhealthy, but that is known or no reason for a notice yet.
    Failing,
    /// None is, and one has no result yet.
    Starting,
    /// Those that failed pass.
    Passing,
    /// One that failed does not run any more.
    Gone,
    /// The owner does not want to hear of them.
    Acknowledged,
}

/// The state of some sites that were lost together.
#[derive(Debug)]
pub struct SiteGroup {
    /// The problem of those that are still lost.
    pub lost: Option<LastingProblem>,
    /// The service of all those, if they have one.
    pub service: Option<String>,
    /// The time at which the last of the others answered again.
    pub answered_at: Option<DateTime<Utc>>,
}

impl News<'_> {
    /// Takes note of the sites that were `lost_at` one time.
    pub(in crate::events) fn sites(&mut self, lost_at: DateTime<Utc>, group: &SiteGroup) {
        let open = self.open.iter_mut().find(|it| it.concern.sites_lost_at() == Some(lost_at));
        let Some(OpenProblem { concern, problem, .. }) = open else {
            if let Some(found) = &group.lost {
                let concern = Concern::of_sites(group.service.as_deref(), lost_at);
                self.begin(concern, found, "has lost a site");
            }
            return;
        };
        let (concern, has_answered) =
            (concern.clone(), group.answered_at >= Some(problem.reported_at));
        match &group.lost {
            Some(found) => {
                problem.message.clone_from(&found.message);
                // The ending is that of the sites which stay lost now.
                if has_answered {
                    problem.reported_at = self.at.now;
                }
                self.repeat(&concern);
            }
            None if has_answered => self.close(&concern, Ending::Recovered),
            None => self.close(&concern, Ending::SiteDropped),
        }
    }

    /// Takes note of the health `checks` of a service.
    pub(in crate::events) fn checks(&mut self, service: &str, checks: &Checks) {
        let (concern, now) = (Concern::of_health(service), self.at.now);
        let Some(open) = self.open.iter_mut().find(|it| it.concern == concern) else {
            if let Checks::Failed(found) = checks {
                self.begin(concern, found, "is unhealthy");
            }
            return;
        };
        let ending = match checks {
            Checks::Failed(found) => {
                open.problem.message.clone_from(&found.message);
                open.compose_services.extend(found.compose_services.iter().cloned());
                open.well_since = None;
                return;
            }
            Checks::Failing => {
                open.well_since = None;
                return self.repeat(&concern);
            }
            Checks::Starting => return,
            Checks::Acknowledged => return self.close(&concern, Ending::Acknowledged),
            Checks::Passing => Ending::Recovered,
            Checks::Gone => Ending::SubjectGone,
        };
        if (now - *open.well_since.get_or_insert(now)).abs() >= WELL_FOR {
            self.close(&concern, ending);
        }
    }

    /// Takes note of the `overdue` stops of a service.
    pub(in crate::events) fn stops(&mut self, service: &str, overdue: Option<&LastingProblem>) {
        let concern = Concern::of_stops(service);
        match overdue {
            Some(_) if self.open.iter().any(|it| it.concern == concern) => self.repeat(&concern),
            Some(found) => self.begin(concern, found, "is still stopped"),
            None => self.close(&concern, Ending::NoLongerStopped),
        }
    }

    /// Takes note of all `jobs` of a service.
    pub(in crate::events) fn jobs(&mut self, service: &str, jobs: &[Job]) {
        let concern_of = |job: &Job| Concern::of_job(service, &job.key);
        for concern in Vec::from_iter(self.open.iter().map(|it| it.concern.clone())) {
            if concern.is_of_job()
                && concern.service() == Some(service)
                && jobs.iter().all(|job| concern_of(job) != concern)
            {
                self.close(&concern, Ending::SubjectGone);
            }
        }
        for job in jobs {
            let (concern, name) = (concern_of(job), &job.key.service);
            match (&job.alarm, self.open.iter_mut().find(|it| it.concern == concern)) {
                (None, _) => self.close(&concern, Ending::Recovered),
                (Some(alarm), Some(open)) => open.problem.message.clone_from(&alarm.message),
                (Some(JobAlarm { reason, message, .. }), None) => {
                    let advice = job.advice(service);
                    let mut found =
                        LastingProblem::new(EventName::Failed, reason, message, &advice);
                    found.compose_services.insert(name.clone());
                    self.begin(concern, &found, &format!("needs a human for its job {name}"));
                    if let Some(line) = self.lines.last_mut() {
                        line.output = job.output().cloned();
                    }
                }
            }
        }
    }

    /// Takes note of all `disks`.
    pub(in crate::events) fn disks(&mut self, disks: &[Disk]) {
        for concern in Vec::from_iter(self.open.iter().map(|it| it.concern.clone())) {
            let is_low = |disk: &Disk| disk.concern == concern && disk.shortage.is_some();
            if concern.is_of_disk() && !disks.iter().any(is_low) {
                self.close(&concern, Ending::HasRoom);
            }
        }
        let refuses_pull = |open: &OpenProblem| {
            open.concern.service().is_some()
                && Cause::from_key(&open.problem.reason) == Cause::DiskLow
        };
        for Disk { concern, shortage, has_images, .. } in disks {
            match shortage {
                Some(_) if self.open.iter().any(|it| it.concern == *concern) => {
                    self.repeat(concern)
                }
                // The notice of the service has said it.
                Some(found) if *has_images && self.open.iter().any(refuses_pull) => {
                    self.set(concern.clone(), Some(found));
                    self.lines.pop();
                }
                Some(found) => self.begin(concern.clone(), found, "is short of disk space"),
                None => {}
            }
        }
    }

    fn begin(&mut self, concern: Concern, found: &LastingProblem, title: &str) {
        self.set(concern, Some(found));
        if let Some(line) = self.lines.last_mut() {
            line.title = Some(title.to_owned());
        }
    }

    /// Lets the log remind of an open problem.
    fn repeat(&mut self, concern: &Concern) {
        let Some(open) = self.open.iter().find(|it| it.concern == *concern) else { return };
        let name =
            open.event.as_deref().and_then(|it| it.parse().ok()).unwrap_or(EventName::Failed);
        let line = self.line(name, concern.service(), &open.problem.message);
        let (reason, since) = (open.problem.reason.clone(), Some(open.problem.since));
        self.repeated.push(EventLine { reason, since, ..line });
    }
}
