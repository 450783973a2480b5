//! Decides whether an unattended sync prints its report. Cron mails all output, and nobody reads
//! mail that comes every few minutes. A problem is therefore reported when it begins, changes or
//! ends, and in between at growing intervals. Prints nothing itself.
//!
//! The ledger of the event stream decides what is news, as it does for the notices and the log. But a daemon
//! or a typed sync may have been first to find that news, so `said.json` notes how far the mail has got.

use std::path::Path;

use chrono::{DateTime, Utc};

use super::render::is_news;
use super::untrusted_text::one_line;
use crate::status::time::ago;
use renew_base::problem::{Cause, Trouble};
use renew_core::decide::plan::Reason;
use renew_core::decide::repeat::is_due;
use renew_core::events::{Concern, EventName, LastingProblem, OpenProblem};
use renew_core::state::StateDir;
use renew_core::state::events::reported;
use renew_core::state::events::reported::{ReportedProblem, ReportedProblems};
use renew_reconcile::{Outcome, Report, ServiceReport};

/// The reader of a sync's output.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Audience {
    /// A person at a terminal or a program that asked for JSON. Always gets the full report.
    Attended,
    /// The reader of the mail or log that a timer leaves behind.
    Unattended,
}

/// The output that a sync should print.
#[derive(Debug, PartialEq, Eq)]
pub enum SyncOutput {
    /// Nothing, because nothing has changed since the last report.
    Nothing,
    /// The full report, followed by these lines about resolved problems, and those that it lacks.
    All(Vec<String>),
}

/// Compares a report with the problems reported before, and stores those that are reported now.
pub fn choose_output(
    report: &Report,
    requested_services: &[String],
    state: Option<&Path>,
    open_after_run: &[OpenProblem],
    audience: Audience,
    now: DateTime<Utc>,
) -> SyncOutput {
    let state =
        state.map(StateDir::at).filter(|state| state.root().exists() && state.check().is_ok());
    let before = state.as_ref().map(reported::load).unwrap_or_default();
    let (output, after) =
        compare(report, requested_services, &before, open_after_run, audience, now);
    if let Some(state) = state.filter(|_| after != before)
        && let Err(problem) = reported::save(&state, after)
    {
        log::debug!("{problem}");
    }
    output
}

fn compare(
    report: &Report,
    requested_services: &[String],
    before: &ReportedProblems,
    ledger: &[OpenProblem],
    audience: Audience,
    now: DateTime<Utc>,
) -> (SyncOutput, ReportedProblems) {
    let has_begun = report.commit.is_some() || report.problems.is_empty();
    // A pass may not begin because of a wrong name. Only the same command line can resolve that.
    let asked = requested_services.join(" ");
    let (mut found, mut further) = (ReportedProblems::new(), Vec::new());
    for (key, concern, lasting) in problems(report, if has_begun { "" } else { &asked }, ledger) {
        let open = ledger.iter().find(|it| it.concern == concern && !lasting.is_inconclusive());
        let known = before.get(&key).filter(|said| is_told(said, &lasting, open, now)).cloned();
        if known.is_none() {
            further.extend(lasting.beside().map(|it| format!("{key}: {}", one_line(&it))));
        }
        let news = open.map_or_else(|| lasting.reported(now), |open| open.problem.clone());
        found.insert(key, known.unwrap_or(ReportedProblem { since: news.reported_at, ..news }));
    }
    let mut watched = Vec::new();
    for (key, name, OpenProblem { problem, well_since, .. }) in watched_problems(report, ledger) {
        let known = before.get(&key).filter(|said| said.since == problem.since);
        watched.push(match well_since {
            Some(_) => format!("{name}: {}", LastingProblem::WAS_UNHEALTHY),
            None => format!("{name}: {}", one_line(&problem.message)),
        });
        found.insert(key, known.unwrap_or(problem).clone());
    }
    let mut after = before.clone();
    let mut resolved = Vec::new();
    for (key, entry) in before {
        let is_own = key.split_once(' ').is_none_or(|(_, names)| names == asked);
        let checked = has_begun && key.starts_with('~') && is_own
            || report.services.iter().any(|it| key.split(':').next() == Some(&it.name));
        let is_open = ledger.iter().any(|it| it.concern == Concern::Service(key.clone()));
        if checked && !is_open && !found.contains_key(key) {
            after.remove(key);
            if Cause::from_key(&entry.reason) != Cause::Busy {
                resolved.push(resolved_line(key, entry, now));
            }
        }
    }
    let remarks = new_remarks(report, &mut after, now);
    if audience == Audience::Attended {
        return (SyncOutput::All(watched), after);
    }
    let any_due = found.iter().any(|(key, entry)| {
        before.get(key) != Some(entry) || is_due(entry.since, entry.reported_at, now)
    });
    let prints = !resolved.is_empty()
        || any_due
        || !remarks.is_empty()
        || report.problems.iter().any(|problem| problem.trouble == Trouble::Interrupted)
        || report.services.iter().any(|it| made_progress(it) || it.has_wait_news());
    if !prints {
        return (SyncOutput::Nothing, after);
    }
    for (key, entry) in found {
        after.insert(key, ReportedProblem { reported_at: now, ..entry });
    }
    after.extend(remarks);
    (SyncOutput::All([resolved, further, watched].concat()), after)
}

/// Returns the images that are not followed, the requests for approval and the warnings about compose by
/// hand that were not `reported` yet, keyed `SERVICE/…`, and forgets those that are over.
/// Nothing is broken by them, so they are said only once.
fn new_remarks(
    report: &Report,
    reported: &mut ReportedProblems,
    now: DateTime<Utc>,
) -> ReportedProblems {
    let mut found = ReportedProblems::new();
    for service in report.services.iter().filter(|service| service.remarks.is_some()) {
        let prefix = format!("{}/", service.name);
        for (image, failure) in service.unchecked_images() {
            let lasting =
                LastingProblem::new(EventName::Stale, Cause::ImageUnknown.key(), &failure.why, "");
            found.insert(format!("{prefix}{image}"), lasting.reported(now));
        }
        if let Some(id) = service.approval_id() {
            let asked = LastingProblem::new(
                EventName::Deferred,
                Cause::NeedsApproval.key(),
                "a change needs approval",
                "",
            );
            found.insert(format!("{prefix}{id}"), asked.reported(now));
        }
        if let Some(warning) = service.starts_by_hand_warning() {
            let lasting = LastingProblem::of(warning, Outcome::Deferred);
            found.insert(format!("{prefix}{}", warning.message), lasting.reported(now));
        }
        reported.retain(|key, _| !key.starts_with(&prefix) || found.contains_key(key));
    }
    found.retain(|key, _| !reported.contains_key(key));
    found
}

/// The problems of a report, each with its key and its concern in the ledger. The key is the name of a
/// service or, for a problem of the pass, `~`, the reason and any `names`.
fn problems(
    report: &Report,
    names: &str,
    ledger: &[OpenProblem],
) -> Vec<(String, Concern, LastingProblem)> {
    let mut found = Vec::new();
    for problem in report.problems.iter().filter(|it| it.trouble != Trouble::Interrupted) {
        let key = format!("~{} {names}", problem.cause).trim_end().to_owned();
        let lasting = LastingProblem::of(problem, Outcome::Failed);
        found.push((key, Concern::Pass(lasting.reason.clone()), lasting));
    }
    for service in &report.services {
        let Some(lasting) = service.lasting() else { continue };
        found.push((service.name.clone(), concern_of(service, &lasting, ledger), lasting));
    }
    found
}

/// The place in the ledger of the problem that a run reports. What has kept the run from its work is not stored
/// with the service, whose own entry may be about an older problem.
fn concern_of(run: &ServiceReport, problem: &LastingProblem, ledger: &[OpenProblem]) -> Concern {
    let of_pass = Concern::Pass(problem.reason.clone());
    if run.baseline.commit.is_empty() && ledger.iter().any(|it| it.concern == of_pass) {
        of_pass
    } else if problem.is_of_engine() && run.tried.is_empty() {
        Concern::Engine
    } else {
        Concern::Service(run.name.clone())
    }
}

/// The open problems that fail no run, and so are in no report, each with its key and its subject.
fn watched_problems<'a>(
    report: &'a Report,
    ledger: &'a [OpenProblem],
) -> impl Iterator<Item = (String, &'a str, &'a OpenProblem)> {
    ledger.iter().filter_map(|open| match &open.concern {
        Concern::Component(name) if open.concern.is_of_disk() => {
            Some((format!("~{}", name.replace(' ', "_")), "renew", open))
        }
        concern @ (Concern::Component(name) | Concern::Service(name))
            if concern.sites_lost_at().is_some() =>
        {
            Some((
                format!("~{}", name.replace(' ', "_")),
                concern.service().unwrap_or("renew"),
                open,
            ))
        }
        // What is watched of a service, such as `shop/health`, has the key `shop:health`.
        Concern::Service(name) => {
            let (service, part) = name.split_once('/')?;
            let run = report.services.iter().find(|it| it.name == service)?;
            Some((format!("{service}:{part}"), run.name.as_str(), open))
        }
        _ => None,
    })
}

/// Returns true if a mail has `said` the latest news of a problem that is `open` in the ledger. That does not
/// hold a locked service or a wrong command line, so those are known by their words.
fn is_told(
    said: &ReportedProblem,
    found: &LastingProblem,
    open: Option<&OpenProblem>,
    now: DateTime<Utc>,
) -> bool {
    let Some(OpenProblem { problem: news, event, .. }) = open else {
        return Cause::from_key(&found.reason) == Cause::Busy || found.continues(said);
    };
    // Earlier releases noted the time of the mail, and not that of the news.
    let is_later = (news.reported_at..=now).contains(&said.reported_at)
        && [&news.reason, &found.reason].contains(&&said.reason);
    // The ledger renames a failure for the receivers that ask only for quarantines.
    let is_renamed =
        event.as_deref() == Some(EventName::Quarantined.name()) && found.continues(said);
    said.since == news.reported_at || is_later || is_renamed
}

/// Returns true if a run changed or adopted something successfully.
fn made_progress(service: &ServiceReport) -> bool {
    let changed = matches!(service.result, Some(Outcome::Changed | Outcome::Unverified));
    // The error of a quarantine says nothing against what went ahead beside it.
    let went_well = service.error.is_none()
        || service.awaits_other_hosts()
        || service.result == Some(Outcome::Quarantined);
    let done = went_well && !service.tried.is_empty();
    changed || done || service.actions.iter().any(|action| action.reason == Reason::Adopted)
}

fn resolved_line(key: &str, entry: &ReportedProblem, now: DateTime<Utc>) -> String {
    let name = if key.starts_with('~') { "renew" } else { key.split(':').next().unwrap_or(key) };
    let message = match entry.reason == EventName::Refused.name() {
        // Its message has advice, which is not to be followed any more.
        true => "a change was refused".to_owned(),
        false => one_line(entry.message.lines().next().unwrap_or_default()),
    };
    format!("{name}: resolved, it began {}: {message}", ago(entry.since, now))
}

/// Returns true if the report holds anything of interest to a person who is not watching.
pub fn has_news(report: &Report) -> bool {
    // These results last for a long time, and would cause a mail every few minutes.
    let quiet = [Outcome::Ok, Outcome::Deferred, Outcome::Observed, Outcome::Held, Outcome::Paused];
    !report.problems.is_empty()
        || report.services.iter().any(|service| {
            !service.result.is_some_and(|result| quiet.contains(&result))
                || service.actions.iter().any(is_news)
                || service.approval_id().is_some()
        })
}

#[cfg(test)]
mod tests;
