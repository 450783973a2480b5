//! The stored status of one service, and its part of the status document.

use chrono::{DateTime, Local, SecondsFormat, Utc};
use serde::Serialize;

use crate::config::Service;
use crate::decide::outcome::{Gate, Outcome};
use crate::problem::Problem;
use crate::state::history::{
    HistoryEntry, PendingService, ProblemSince, RunStatus, StoredProblem, UncheckedImage,
};
use crate::state::{History, Hold, Pause, Record, StateDir, StoredKey, anchors, pause};

/// The stored status of one service.
#[derive(Debug)]
pub struct ServiceStatus {
    /// Its name.
    pub name: String,
    /// The results of its last runs.
    pub history: History,
    /// Its current release.
    pub record: Record,
    /// Its pause, if one is active.
    pub paused: Option<Pause>,
    schedule: String,
    /// Its next tick according to the schedule.
    pub next: Option<DateTime<Utc>>,
}

/// A service in the document.
#[derive(Debug, Serialize)]
pub struct ServicePart<'s> {
    name: &'s str,
    state: String,
    since: Option<DateTime<Utc>>,
    error: Option<ProblemSince>,
    gate: Option<&'s StoredKey<Gate>>,
    waits: &'s [PendingService],
    unasked: &'s [UncheckedImage],
    inactive: Vec<InactivePart<'s>>,
    release: u64,
    commit: Option<&'s str>,
    images: Vec<ImagePart<'s>>,
    last_change: Option<ChangePart<'s>>,
    last_failure: Option<FailurePart<'s>>,
    held: Option<&'s Hold>,
    paused: Option<PausePart<'s>>,
    schedule: &'s str,
    next: Option<String>,
}

#[derive(Debug, Serialize)]
struct ImagePart<'s> {
    project: &'s str,
    compose_service: &'s str,
    declared: String,
    running: &'s str,
}

/// A compose service that runs although its profile is off.
#[derive(Debug, Serialize)]
struct InactivePart<'s> {
    project: &'s str,
    compose_service: &'s str,
}

#[derive(Debug, Serialize)]
struct ChangePart<'s> {
    id: u64,
    at: DateTime<Utc>,
    commit: &'s str,
    result: &'s StoredKey<Outcome>,
}

#[derive(Debug, Serialize)]
struct FailurePart<'s> {
    result: &'s StoredKey<Outcome>,
    error: Option<ProblemSince>,
    gate: &'s StoredKey<Gate>,
    waits: &'s [PendingService],
    since: DateTime<Utc>,
    until: Option<DateTime<Utc>>,
}

#[derive(Debug, Serialize)]
struct PausePart<'s> {
    since: DateTime<Utc>,
    until: Option<DateTime<Utc>>,
    reason: Option<&'s str>,
}

impl<'s> FailurePart<'s> {
    fn new(status: &'s RunStatus) -> FailurePart<'s> {
        let RunStatus { result, error, gate, waits, since, until } = status;
        let error = error.as_ref().map(|problem| with_since((problem, *since)));
        FailurePart { result, error, gate, waits, since: *since, until: *until }
    }
}

fn with_since((problem, since): (&StoredProblem, DateTime<Utc>)) -> ProblemSince {
    ProblemSince { problem: problem.clone(), since }
}

impl ServiceStatus {
    /// Reads the state files of a service. Fails if one is unreadable or too new.
    pub(super) fn read(
        state: &StateDir,
        service: &Service,
        now: DateTime<Utc>,
    ) -> Result<ServiceStatus, Problem> {
        let name = service.name.to_string();
        let anchor = anchors::load(state, &name, service.schedule.as_str()).unwrap_or(now);
        Ok(ServiceStatus {
            history: History::read(state, &name)?,
            record: state.record(&name)?,
            paused: pause::active(state, &name, now)?,
            schedule: service.schedule_text.clone(),
            next: service.schedule.next_after(now, &Local, anchor),
            name,
        })
    }

    /// Returns `paused`, `never_run`, or the result of the last run.
    #[must_use]
    pub fn state(&self) -> String {
        match (&self.paused, &self.history.last) {
            (Some(_), _) => Outcome::Paused.to_string(),
            (None, Some(last)) => last.result.to_string(),
            (None, None) => "never_run".to_owned(),
        }
    }

    /// Returns the time at which the service entered that state.
    #[must_use]
    pub fn since(&self) -> Option<DateTime<Utc>> {
        let paused = self.paused.as_ref().map(|pause| pause.since);
        paused.or_else(|| self.history.last.as_ref().map(|last| last.since))
    }

    /// Returns the problem of the last run, unless the service is paused.
    #[must_use]
    pub fn error(&self) -> Option<&StoredProblem> {
        self.history.last.as_ref().filter(|_| self.paused.is_none())?.error.as_ref()
    }

    /// Its last change.
    #[must_use]
    pub fn last_change(&self) -> Option<&HistoryEntry> {
        self.history.entries.back()
    }

    pub(super) fn part(&self, next: Option<DateTime<Utc>>) -> ServicePart<'_> {
        let of_record = self.record.projects.iter().flat_map(|(project, past)| {
            past.services.iter().map(move |(name, known)| ImagePart {
                project,
                compose_service: name,
                declared: self.record.hide_secrets(&known.image),
                running: &known.image_id,
            })
        });
        let inactive = self.history.inactive.iter();
        let inactive = inactive
            .map(|key| InactivePart { project: &key.project, compose_service: &key.service });
        ServicePart {
            name: &self.name,
            state: self.state(),
            since: self.since(),
            error: self.error().zip(self.since()).map(with_since),
            gate: self.history.last.as_ref().map(|last| &last.gate),
            waits: self.history.last.as_ref().map_or(&[], |last| &last.waits),
            unasked: &self.history.unasked,
            inactive: inactive.collect(),
            release: self.record.release,
            commit: Some(self.record.commit.as_str()).filter(|commit| !commit.is_empty()),
            images: of_record.collect(),
            last_change: self.last_change().map(|entry| ChangePart {
                id: entry.id,
                at: entry.last_at,
                commit: &entry.commit,
                result: &entry.result,
            }),
            last_failure: self.history.last_failure.as_ref().map(FailurePart::new),
            held: self.record.hold.as_ref(),
            paused: self.paused.as_ref().map(|pause| PausePart {
                since: pause.since,
                until: pause.until,
                reason: pause.reason.as_deref(),
            }),
            schedule: &self.schedule,
            next: next
                .map(|next| next.with_timezone(&Local).to_rfc3339_opts(SecondsFormat::Secs, false)),
        }
    }
}
