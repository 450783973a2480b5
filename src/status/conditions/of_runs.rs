//! The conditions that follow from the last run of a service, and from what a person has ordered.

use chrono::{DateTime, Local, Utc};

use super::circumstances::Circumstances;
use super::of_containers::is_known_to_run;
use crate::status::condition_words::ConditionWords;
use crate::status::service::ServiceStatus;
use renew_base::problem::Cause;
use renew_core::decide::answers::WaitsFor;
use renew_core::decide::next_command::NextCommand;
use renew_core::decide::outcome::{Gate, Outcome};
use renew_core::decide::plan::{Reason, ServiceKey};
use renew_core::state::StoredKey::Known;
use renew_core::state::history::{RunStatus, Sighting};
use renew_core::state::sites as known_sites;
use renew_core::state::{OrderStage, Pause};

pub(super) fn overdue(service: &ServiceStatus, _: &Circumstances<'_>) -> Option<ConditionWords> {
    Some(ConditionWords::from_stored(Some(&service.name), service.overdue.clone()?))
}

pub(super) fn held(service: &ServiceStatus, _: &Circumstances<'_>) -> Option<ConditionWords> {
    let hold = service.record.hold.as_ref()?;
    let message = format!("held on release {}", hold.release);
    let resolution =
        format!("push a fix first; then {}", NextCommand::Follow.advice(&service.name));
    Some(service.condition_words("held", message, resolution).began(hold.since))
}

pub(super) fn ordered(service: &ServiceStatus, _: &Circumstances<'_>) -> Option<ConditionWords> {
    let order = service.record.order.as_ref()?;
    let (state, advice) = match order.stage {
        OrderStage::Open => {
            let follow = NextCommand::Follow.command(&service.name);
            ("has not begun", format!(", unless {follow} calls it off"))
        }
        _ => ("is unfinished", String::new()),
    };
    let message = format!("{} is ordered, and {state}", order.describe());
    let resolution = format!("the next run goes on with it{advice}");
    Some(service.condition_words(Cause::RollbackOpen.key(), message, resolution).began(order.since))
}

pub(super) fn paused(service: &ServiceStatus, _: &Circumstances<'_>) -> Option<ConditionWords> {
    let pause = service.paused.as_ref().filter(|pause| pause.until.is_none())?;
    Some(describe_pause(service, pause, "without an end"))
}

pub(super) fn paused_for_a_time(
    service: &ServiceStatus,
    _: &Circumstances<'_>,
) -> Option<ConditionWords> {
    let pause = service.paused.as_ref().filter(|pause| pause.until.is_some())?;
    Some(describe_pause(service, pause, "for a time"))
}

/// A change has failed, and is not tried again for now.
pub(super) fn quarantined(
    service: &ServiceStatus,
    at: &Circumstances<'_>,
) -> Option<ConditionWords> {
    failure(service, last_run(service).filter(|last| is_quarantined(service, last))?, at)
}

/// Any other error of the last run.
pub(super) fn failed(service: &ServiceStatus, at: &Circumstances<'_>) -> Option<ConditionWords> {
    failure(service, last_run(service).filter(|last| !is_quarantined(service, last))?, at)
}

/// A lost site that the error of the last run does not tell of.
pub(super) fn lost_site(service: &ServiceStatus, _: &Circumstances<'_>) -> Option<ConditionWords> {
    let error = last_run(service).and_then(|last| last.error.as_ref());
    let is_told = error.is_some_and(|error| Cause::from_key(&error.reason) == Cause::SiteLost);
    let sites = &service.answers.sites;
    let lost = || sites.losses().filter(|(_, site, _)| !is_told || site.is_lost_by_itself());
    let problem = known_sites::problem(lost(), &NextCommand::Accept.command(&service.name))?;
    let since = lost().map(|(.., loss)| loss.at).min()?;
    let message = service.record.hide_secrets(&problem.message);
    Some(service.condition_words(Cause::SiteLost.key(), message, &problem.resolution).began(since))
}

pub(super) fn gate(service: &ServiceStatus, _: &Circumstances<'_>) -> Option<ConditionWords> {
    let last = last_run(service).filter(|it| is_refused(it) && it.gate == Known(Gate::Refused))?;
    let message = "too few of health.peer_urls answer for a change";
    let resolution = "check the other hosts; the next run asks again";
    Some(service.condition_words("gate", message, resolution).began(last.since))
}

pub(super) fn refused(service: &ServiceStatus, _: &Circumstances<'_>) -> Option<ConditionWords> {
    let name = &service.name;
    if is_accepted(service) {
        return None;
    }
    if let Some(request) = &service.record.consent.request {
        return refusal(service, request.describe(), request.advice(name));
    }
    let accept = NextCommand::Accept.command(name);
    let resolution = format!("`renew plan` says why; {accept} lets the next run make it");
    refusal(service, "a change is refused".to_owned(), resolution)
}

/// A refusal that has its answer, and no run since.
pub(super) fn accepted(service: &ServiceStatus, _: &Circumstances<'_>) -> Option<ConditionWords> {
    let resolution = format!("the next run makes it, or `renew sync {}` does now", service.name);
    let found = refusal(service, "a refused change was accepted".to_owned(), resolution);
    found.filter(|_| is_accepted(service))
}

pub(super) fn approval(service: &ServiceStatus, _: &Circumstances<'_>) -> Option<ConditionWords> {
    let request = service.record.approvals.request.as_ref()?;
    let (changes, advice) = (request.changes.join("; "), request.advice(&service.name));
    Some(service.condition_words(Cause::NeedsApproval.key(), changes, advice))
}

/// An image that a person has to build.
pub(super) fn build(service: &ServiceStatus, _: &Circumstances<'_>) -> Option<ConditionWords> {
    let wait = service.waits().iter().find(|it| it.reason == Known(Reason::NeedsBuild))?;
    Some(service.condition_words(Reason::NeedsBuild.name(), &wait.detail, ""))
}

fn describe_pause(service: &ServiceStatus, pause: &Pause, length: &str) -> ConditionWords {
    let why = pause.reason.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
    let resolution = NextCommand::Resume.advice(&service.name);
    service
        .condition_words("paused", format!("paused {length}{why}"), resolution)
        .began(pause.since)
}

/// The last run, unless a pause has put it aside.
fn last_run(service: &ServiceStatus) -> Option<&RunStatus> {
    service.history.last.as_ref().filter(|_| service.paused.is_none())
}

fn is_quarantined(service: &ServiceStatus, last: &RunStatus) -> bool {
    let cause = last.error.as_ref().map(|error| Cause::from_key(&error.reason));
    let is_not_tried = last.result == Known(Outcome::RolledBack)
        || matches!(cause, Some(Cause::Quarantined | Cause::RetriedLater));
    is_not_tried && !service.record.quarantine.is_empty()
}

fn failure(
    service: &ServiceStatus,
    last: &RunStatus,
    at: &Circumstances<'_>,
) -> Option<ConditionWords> {
    // `renew accept` has forgotten the site since.
    let has_lost_site = service.answers.sites.losses().next().is_some();
    let error = last
        .error
        .as_ref()
        .filter(|it| has_lost_site || Cause::from_key(&it.reason) != Cause::SiteLost)?;
    // The message is about a container that is gone by now.
    let is_undone = last.result == Known(Outcome::RolledBack);
    let lead = if is_undone { "a change was rolled back: " } else { "" };
    let mut part = service.condition_words(
        &error.reason,
        format!("{lead}{}", error.message),
        &error.resolution,
    );
    if let Some(seen) = seen_after_rollback(service) {
        for ServiceKey { service: member, .. } in &seen.down {
            part.message.push_str(&format!("; {member} is down"));
        }
        let runs = seen.release_runs && is_known_to_run(service, at);
        part.meanwhile = runs.then(|| running_version(service, at.status.at));
    }
    Some(part.began(last.since))
}

fn is_refused(last: &RunStatus) -> bool {
    last.error.is_none() && last.result == Known(Outcome::Refused)
}

fn is_accepted(ServiceStatus { record, answers, .. }: &ServiceStatus) -> bool {
    let awaits = |what| answers.all().iter().any(|it| it.waits_for() == Some(&Known(what)));
    // A run that has begun the accepted change may have been killed.
    let is_due = awaits(WaitsFor::NextRun) || !record.attempts.is_empty();
    !record.accepted.is_empty() && is_due && !awaits(WaitsFor::Accept)
}

/// Gives these words to the refusal of the last run, if it had one. An error may stand in front of it.
fn refusal(service: &ServiceStatus, message: String, resolution: String) -> Option<ConditionWords> {
    let last = last_run(service)?;
    let part = service.condition_words("refused", message, resolution);
    if is_refused(last) {
        return (last.gate != Known(Gate::Refused)).then(|| part.began(last.since));
    }
    let has_refusal = last.waits.iter().any(|it| it.reason == Known(Reason::Refused))
        || !service.answers.written_files.is_empty();
    let is_hidden = last.error.is_some() && has_refusal && service.record.consent.request.is_some();
    is_hidden.then_some(part)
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
