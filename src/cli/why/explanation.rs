//! The facts that `renew why` adds to the status of a service, for both its text and its JSON.

use chrono::{DateTime, Utc};
use serde::Serialize;

use crate::status::{KeptRelease, ServiceStatus};
use renew_base::problem::Problem;
use renew_core::answers::{Incident, IncidentKind};
use renew_core::decide::outcome::Outcome;
use renew_core::decide::plan::Reason;
use renew_core::state::StateDir;
use renew_core::state::StoredKey::Known;
use renew_core::state::history::{ContainerEvidence, HistoryEntry, StoredProblem};

/// The explanation of a service's state.
#[derive(Serialize)]
pub struct Explanation<'s> {
    /// The stored status.
    #[serde(skip)]
    pub service: &'s ServiceStatus,
    /// The last change.
    pub change: Option<&'s HistoryEntry>,
    /// An earlier change that failed, if the service has not got past it.
    pub failed_change: Option<&'s HistoryEntry>,
    /// The changes before that one which left other compose services in quarantine, newest first.
    pub other_failed_changes: Vec<&'s HistoryEntry>,
    /// The last output of the containers that fail without a change, as in a crash loop.
    pub last_output: &'s [ContainerEvidence],
    /// What happened to containers after the last change.
    pub incidents: Vec<LaterIncident>,
    /// The reason why docker could not be asked for incidents.
    pub incidents_unknown: Option<StoredProblem>,
    /// The releases that it can go back to.
    pub releases: Vec<KeptRelease>,
}

/// An incident after the last change.
#[derive(Serialize)]
pub struct LaterIncident {
    /// The compose service concerned.
    pub compose_service: String,
    /// Description of the incident.
    pub message: String,
    /// Its time, if known.
    pub at: Option<DateTime<Utc>>,
    /// The part that renew had in it, if any.
    pub by_renew: Option<&'static str>,
}

impl<'s> Explanation<'s> {
    /// Combines the stored state with the incidents that docker reports.
    pub fn new(
        state: &StateDir,
        service: &'s ServiceStatus,
        found: Result<Vec<Incident>, Problem>,
    ) -> Explanation<'s> {
        let ServiceStatus { name, record, history, .. } = service;
        let change = service.last_change();
        let mut incidents = Vec::new();
        for finding in found.iter().flatten() {
            // An incident before the end of the last change is part of that change.
            if finding.at.zip(change).is_none_or(|(at, entry)| at > entry.last_at) {
                incidents.push(LaterIncident {
                    compose_service: finding.compose_service.clone(),
                    message: finding.what.describe(),
                    at: finding.at,
                    by_renew: by_renew(finding, service),
                });
            }
        }
        // Healing another container must not hide the change that is still quarantined.
        let is_quarantined =
            history.last.as_ref().is_some_and(|last| last.result == Known(Outcome::Quarantined));
        let failed = history.entries.iter().rfind(|entry| !entry.quarantined.is_empty());
        let failed =
            failed.or_else(|| history.entries.iter().rfind(|entry| !entry.evidence.is_empty()));
        let mut others = still_quarantined(service);
        others.retain(|entry| ![change, failed.filter(|_| is_quarantined)].contains(&Some(entry)));
        let is_quoted =
            change.is_some_and(|it| it.error.is_some() && it.error.as_ref() == service.error());
        Explanation {
            service,
            last_output: if is_quoted { &[] } else { &history.output },
            other_failed_changes: others,
            change,
            failed_change: failed.filter(|_| is_quarantined && failed != change),
            incidents,
            incidents_unknown: found.as_ref().err().map(StoredProblem::from),
            releases: KeptRelease::list(state, name, record, history),
        }
    }
}

/// The last failed change of each compose service that is in quarantine, newest first.
fn still_quarantined(service: &ServiceStatus) -> Vec<&HistoryEntry> {
    let waits = service.waits().iter();
    let mut open: Vec<_> = waits.filter(|wait| wait.reason == Known(Reason::Quarantined)).collect();
    let mut found = Vec::new();
    for entry in service.history.entries.iter().rev() {
        let before = open.len();
        for failed in &entry.quarantined {
            open.retain(|it| {
                it.project != failed.project || it.compose_service != failed.compose_service
            });
        }
        found.extend((open.len() < before).then_some(entry));
    }
    found
}

/// Describes renew's part in an incident, if any: an interrupted change or a failed one.
fn by_renew(finding: &Incident, service: &ServiceStatus) -> Option<&'static str> {
    let name = &finding.compose_service;
    if finding.what == IncidentKind::StoppedForData {
        return Some("that run or the next starts it again");
    }
    let mut attempts = service.record.attempts.values().flatten();
    if attempts.any(|(other, attempt)| other == name && !attempt.ended) {
        return Some("its change is unfinished, and the next run continues it");
    }
    let newest = service.history.entries.back()?;
    let failed = !matches!(newest.result, Known(Outcome::Ok | Outcome::Changed));
    let tried = newest.actions.iter().any(|done| done.compose_service == *name);
    (failed && tried).then_some("it failed after the last change")
}
