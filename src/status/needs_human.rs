//! Conditions that need an operator, each with its resolution. Reads no file.

use chrono::{DateTime, Local, Utc};
use serde::Serialize;

use super::live::Live;
use super::service::ServiceStatus;
use crate::decide::answers::WaitsFor;
use crate::decide::outcome::{Gate, Outcome};
use crate::decide::plan::{Reason, ServiceKey};
use crate::problem::{Cause, Parts, Problem};
use crate::state::StoredKey::Known;
use crate::state::history::{ProblemSince, RunStatus, Sighting, UncheckedImage};
use crate::state::{OrderStage, Record};

/// A condition that an operator should look at.
#[derive(Debug, Serialize)]
pub struct Attention {
    /// The service concerned; `None` for renew as a whole.
    pub service: Option<String>,
    /// That of an [error](errors.md), or `not_running`, `down`, `held`, `paused`, `gate` (too
    /// few peers), `refused`, `backup_overdue`, `rerun_failed`, or `lease_` and the state of a slot.
    pub reason: String,
    /// Description of the condition.
    pub message: String,
    /// Advice for the operator.
    pub resolution: String,
    /// Start of the condition, if known.
    pub since: Option<DateTime<Utc>>,
    /// Why this can wait until the morning: the earlier version was seen running.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub meanwhile: Option<String>,
}

impl Attention {
    /// Describes a condition whose start is unknown.
    pub fn new(
        service: Option<&str>,
        reason: &str,
        message: impl Into<String>,
        resolution: impl Into<String>,
    ) -> Attention {
        Attention {
            service: service.map(str::to_owned),
            reason: reason.to_owned(),
            message: message.into(),
            resolution: resolution.into(),
            since: None,
            meanwhile: None,
        }
    }

    /// Returns true if a good version runs, so that this can wait.
    pub(crate) fn can_wait(&self) -> bool {
        self.meanwhile.is_some()
    }

    /// Describes a stored problem of a service, or of renew as a whole.
    pub fn from_stored(service: Option<&str>, stored: ProblemSince) -> Attention {
        let ProblemSince { problem, since } = stored;
        let part = Attention::new(service, &problem.reason, problem.message, problem.resolution);
        Attention { since: Some(since), ..part }
    }
}

impl From<Problem> for Attention {
    fn from(problem: Problem) -> Attention {
        let Parts { cause, message, resolution, .. } = problem.without_secrets().into_parts();
        Attention::new(None, cause.key(), message, resolution)
    }
}

/// Lists the conditions of the daemon: a rejected configuration, panics, failing components.
pub fn of_daemon(live: &Live) -> impl Iterator<Item = Attention> {
    let rejected = live.config.rejected_since.map(|since| {
        let message = format!("{} does not load: the one before it is in use", live.config.path);
        let part = Attention::new(None, "config", message, "`renew validate` says what is wrong");
        Attention { since: Some(since), ..part }
    });
    let broken = live.services.iter().filter_map(|service| {
        let end = service.last.as_ref().filter(|end| end.result == Known(Outcome::Panicked))?;
        Some(Attention::from_stored(Some(&service.name), end.error.clone()?))
    });
    let unwell = live.components.iter().filter_map(|component| {
        let part = Attention::from_stored(None, component.present_error()?.clone());
        let message = format!("{} is {}: {}", component.name, component.state, part.message);
        Some(Attention { message, since: Some(component.since), ..part })
    });
    rejected.into_iter().chain(broken).chain(unwell)
}

/// Describes the containers of a service that left the configuration, until a sync reports them.
pub fn of_removed(name: &str, record: &Record) -> Option<Attention> {
    let mut left = Vec::new();
    for (project, past) in &record.projects {
        let services: Vec<&str> = past.services.keys().map(String::as_str).collect();
        left.push(format!("{} of project {project}", services.join(", ")));
    }
    let project = record.projects.keys().next()?;
    let message = format!(
        "not in the configuration any more: nobody looks after {}, which may run on",
        left.join("; ")
    );
    let resolution =
        format!("`docker compose -p {project} down` removes the containers, but no volume");
    Some(Attention::new(Some(name), Cause::ServiceRemoved.key(), message, resolution))
}

/// Lists the conditions of one service.
pub fn of_service(status: &ServiceStatus, now: DateTime<Utc>) -> Vec<Attention> {
    let name = status.name.as_str();
    let mut parts = Vec::new();
    if let Some(hold) = &status.record.hold {
        let message = format!("held on release {}", hold.release);
        let resolution =
            format!("push a fix first; then `renew follow {name}` lets it follow git again");
        let part = Attention::new(Some(name), "held", message, resolution);
        parts.push(Attention { since: Some(hold.since), ..part });
    }
    if let Some(order) = &status.record.order {
        let (state, advice) = match order.stage {
            OrderStage::Open => {
                ("has not begun", format!(", unless `renew follow {name}` calls it off"))
            }
            _ => ("is unfinished", String::new()),
        };
        let (message, resolution) = (
            format!("{} is ordered, and {state}", order.describe()),
            format!("the next run goes on with it{advice}"),
        );
        let part = Attention::new(Some(name), Cause::RollbackOpen.key(), message, resolution);
        parts.push(Attention { since: Some(order.since), ..part });
    }
    if let Some(pause) = &status.paused {
        let why = pause.reason.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
        let resolution = format!("`renew resume {name}` ends the pause");
        let part =
            Attention::new(Some(name), "paused", format!("paused without an end{why}"), resolution);
        let forever = pause.until.is_none();
        parts.extend(forever.then_some(Attention { since: Some(pause.since), ..part }));
        return parts;
    }
    let troubled = status.history.last.as_ref().and_then(|last| trouble(status, last));
    if let Some(mut part) = troubled {
        part.since = status.result_since();
        if let Some(seen) = seen_after_rollback(status) {
            for ServiceKey { service: member, .. } in &seen.down {
                part.message.push_str(&format!("; {member} is down"));
            }
            part.meanwhile = seen.release_runs.then(|| running_version(status, now));
        }
        parts.push(part);
    }
    let failed = status.history.last.iter().filter(|last| last.error.is_some());
    let hides_refusal =
        failed.flat_map(|last| &last.waits).any(|it| it.reason == Known(Reason::Refused));
    if hides_refusal && status.record.pending.consent.request.is_some() {
        parts.push(refusal(status));
    }
    parts.extend(unasked(name, &status.history.unasked));
    for (compose_service, how) in status.record.unlike() {
        let message = format!("{compose_service} was made {how}: not as git declares");
        let is_own = status.history.warnings.iter().any(|it| it.reason == Cause::OwnStack.key());
        let remedy = match is_own {
            true => "the update of this stack".to_owned(),
            false => format!("`renew accept {name}`"),
        };
        let resolution = format!(
            "commit the settings that you want to keep; {remedy} recreates it as git declares"
        );
        parts.push(Attention::new(Some(name), "made_otherwise", message, resolution));
    }
    parts
}

/// The containers as the last run saw them, if its problem is a change that was rolled back, and no
/// other change has begun since.
fn seen_after_rollback(status: &ServiceStatus) -> Option<&Sighting> {
    let last = status.history.last.as_ref()?;
    let went_back = matches!(last.result, Known(Outcome::RolledBack | Outcome::Quarantined));
    let mut attempts = status.record.attempts.values().flatten();
    status.history.seen.as_ref().filter(|_| went_back && attempts.all(|(_, one)| one.ended))
}

/// Says that the current release runs, and how old it is.
fn running_version(status: &ServiceStatus, now: DateTime<Utc>) -> String {
    let (release, today) = (status.record.release, now.with_timezone(&Local).date_naive());
    let day = status.history.released.get(&release).map(|at| at.with_timezone(&Local).date_naive());
    let version = match day {
        Some(day) if day == today => "version of earlier today".to_owned(),
        Some(day) if day.succ_opt() == Some(today) => "version of yesterday".to_owned(),
        Some(day) => format!("version of {day}"),
        None => "last good version".to_owned(),
    };
    format!("the {version} runs (release {release})")
}

/// Describes the images whose tags could not be checked, grouped by cause.
fn unasked(name: &str, images: &[UncheckedImage]) -> Vec<Attention> {
    let mut causes: Vec<(&UncheckedImage, Vec<&str>)> = Vec::new();
    for image in images {
        match causes.iter_mut().find(|(first, _)| first.why == image.why) {
            Some((first, names)) => {
                names.push(&image.image);
                if image.since < first.since {
                    *first = image;
                }
            }
            None => causes.push((image, vec![&image.image])),
        }
    }
    let mut parts = Vec::new();
    for (first, images) in causes {
        let message = format!("cannot ask for {}: {}", images.join(", "), first.why);
        let resolution = format!("{}; renew asks again by itself", first.resolution);
        let part = Attention::new(Some(name), Cause::ImageUnknown.key(), message, resolution);
        parts.push(Attention { since: Some(first.since), ..part });
    }
    parts
}

/// Describes the failure or refusal of the last run.
fn trouble(status: &ServiceStatus, last: &RunStatus) -> Option<Attention> {
    let name = status.name.as_str();
    if let Some(error) = &last.error {
        // The message is about a container that is gone by now.
        let lead = if last.result == Known(Outcome::RolledBack) {
            "a change was rolled back: "
        } else {
            ""
        };
        return Some(Attention::new(
            Some(name),
            &error.reason,
            format!("{lead}{}", error.message),
            &error.resolution,
        ));
    }
    if last.result != Known(Outcome::Refused) {
        return None;
    }
    if last.gate == Known(Gate::Refused) {
        let message = "too few of health.peer_urls answer for a change";
        let resolution = "check the other hosts; the next run asks again";
        return Some(Attention::new(Some(name), "gate", message, resolution));
    }
    Some(refusal(status))
}

fn refusal(ServiceStatus { name, record, answers, .. }: &ServiceStatus) -> Attention {
    let awaits = |what| answers.all().iter().any(|it| it.waits_for() == Some(&Known(what)));
    if !record.accepted.is_empty() && awaits(WaitsFor::NextRun) && !awaits(WaitsFor::Accept) {
        let resolution = format!("the next run makes it, or `renew sync {name}` does now");
        return Attention::new(Some(name), "refused", "a refused change was accepted", resolution);
    }
    if let Some(request) = &record.pending.consent.request {
        return Attention::new(Some(name), "refused", request.describe(), request.advice(name));
    }
    let resolution =
        format!("`renew plan` says why; `renew accept {name}` lets the next run make it");
    Attention::new(Some(name), "refused", "a change is refused", resolution)
}
