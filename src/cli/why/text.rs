//! The explanation of a service as text.

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use super::explanation::{Explanation, LaterIncident};
use crate::cli::history::images;
use crate::cli::printing::group::Explained;
use crate::cli::printing::screen::Screen;
use crate::cli::printing::{last_output, releases, untrusted_text};
use crate::status::time::{ago, minute, took};
use crate::status::{Condition, Kind, Overview, ServiceStatus};
use renew_base::problem::Cause;
use renew_core::decide::next_command::NextCommand;
use renew_core::decide::outcome::{Gate, Outcome};
use renew_core::decide::plan::Reason;
use renew_core::state::Release;
use renew_core::state::StoredKey::{self, Known};
use renew_core::state::history::{HistoryEntry, PastAction, StoredProblem};
use renew_core::state::snapshots::REPLACES;
use renew_reconcile::pause_in_words;
use renew_stacks::source::target::short;

/// Some lines of an explanation.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Passage {
    /// The words of renew, whose commands are completed for the reader.
    Said(Vec<String>),
    /// The output of a container.
    Quoted(Vec<String>),
}

pub fn render(
    passages: &[Passage],
    screen: Screen,
    render_own_words: impl Fn(&[String]) -> String,
) -> String {
    let parts = passages.iter().map(|passage| match passage {
        Passage::Said(lines) => render_own_words(lines),
        Passage::Quoted(lines) => screen.quote(lines),
    });
    parts.collect()
}

/// Words the state, the incidents, the last change and the releases.
pub fn explain(explanation: &Explanation<'_>, host: &Overview) -> Vec<Passage> {
    let (service, now) = (explanation.service, host.at);
    let mut lines = Vec::new();
    host.conditions.needs_human().for_each(|it| push_condition(it, &mut lines));
    push_state(service, host, &mut lines);
    let ServiceStatus { name, record, copies, .. } = service;
    let listed = record.shown_copies();
    let offered = copies.offered.as_ref();
    let last_offered = offered.and_then(|it| listed.iter().rposition(|copy| it.is_beside(copy)));
    for (at, copy) in listed.iter().enumerate() {
        lines.push(format!("  {}", copy.summary()));
        lines.push(format!("    as copy {} in {}", copy.id(), copy.path.display()));
        if Some(at) == last_offered {
            lines.extend(copy.commands(name).map(|command| format!("  -> {command}")));
        }
    }
    if let Some(copy) =
        record.data.going_back(record, &Release::of(record)).first().filter(|_| record.is_release())
    {
        let (release, taken) = (record.release, minute(copy.taken));
        lines.push(format!(
            "  -> `renew rollback {name} --to {release} --with-data` {REPLACES} that of {taken}"
        ));
    }
    let mut text = vec![Passage::Said(lines)];
    text.push(Passage::Quoted(last_output::lines(explanation.last_output, "  ")));
    let mut lines = Vec::from_iter(explanation.incidents.iter().map(|found| incident(found, now)));
    if let Some(problem) = &explanation.incidents_unknown {
        lines.push(format!("What happened since is not known: {}", problem.message));
    }
    if explanation.change.is_none() && service.removal.is_none() {
        lines.push("No run has changed anything yet.".to_owned());
    }
    text.push(Passage::Said(lines));
    let failed = explanation.failed_change.iter().chain(&explanation.other_failed_changes);
    let last = explanation.change.iter().map(|entry| ("Last change", entry));
    for (heading, entry) in last.chain(failed.map(|entry| ("Failed change", entry))) {
        let HistoryEntry { at, trigger, result, .. } = entry;
        let mut lines = vec![format!("{heading}: {}, by {trigger}: {result}", minute(*at))];
        push_change(entry, &mut lines);
        let error = entry.error.as_ref().filter(|error| service.error() != Some(*error));
        if service.history.last.as_ref().is_some_and(|last| last.result == Known(Outcome::Ok)) {
            // A revert has ended the failure, so the advice no longer applies.
            lines.extend(error.map(|error| format!("  over by now: {}", error.message)));
        } else {
            push_failure(service, entry, error, &mut lines);
        }
        text.extend([
            Passage::Said(lines),
            Passage::Quoted(last_output::lines(&entry.evidence, "  ")),
        ]);
    }
    text.push(Passage::Said(releases::lines(
        &service.name,
        service.record.release,
        &explanation.releases,
    )));
    text
}

fn incident(found: &LaterIncident, now: DateTime<Utc>) -> String {
    let at = found.at.map(|at| format!(" ({}, {})", minute(at), ago(at, now)));
    let what = format!("{}: {}{}", found.compose_service, found.message, at.unwrap_or_default());
    match found.by_renew {
        Some(why) => format!("Since then: {what}; {why}"),
        None => format!("Not caused by renew: {what}"),
    }
}

/// Appends a condition that the last run of the service does not explain.
fn push_condition(condition: &Condition, lines: &mut Vec<String>) {
    use Kind::{Held, MadeOtherwise, Ordered, Pass, StaysUnhealthy};
    if matches!(condition.kind, Pass | Held | Ordered | MadeOtherwise | StaysUnhealthy) {
        let name = condition.service.as_deref().unwrap_or("renew");
        let since = condition.since.filter(|_| condition.kind == Held);
        let since = since.map(|at| format!(" since {}", minute(at))).unwrap_or_default();
        lines.push(format!("{name}: {}{since}", untrusted_text::one_line(&condition.message)));
        lines.push(format!("  -> {}", condition.resolution));
    }
}

/// Appends the current state of the service.
fn push_state(service: &ServiceStatus, host: &Overview, lines: &mut Vec<String>) {
    let ServiceStatus { name, record, .. } = service;
    lines.extend(service.answers.progress().map(|progress| format!("{name}: {progress}")));
    if let Some(removal) = &service.removal {
        return lines.push(format!("{name}: removed: {removal}"));
    }
    if let Some(pause) = &service.paused {
        lines.push(format!("{name}: paused {}", pause_in_words(pause)));
        return;
    }
    match &service.history.last {
        Some(last) if last.result == Known(Outcome::Held) && record.hold.is_some() => {}
        None => lines.push(format!("{name}: never run")),
        Some(last) => {
            let since = minute(service.since().unwrap_or(last.since));
            lines.push(format!("{name}: {} since {since}", service.state()));
            push_error(last.error.as_ref(), lines);
            let delays = record.delays.notes(name, host.at).into_iter();
            let delays = delays.map(|note| record.hide_secrets(&host.conditions.beside(&note)));
            lines.extend(delays.map(|note| format!("  {note}")));
            // The error and the failed change explain a quarantine.
            let is_explained = last.result == Known(Outcome::Quarantined);
            let mut explained = Explained::default();
            for item in last
                .waits
                .iter()
                .filter(|item| !is_explained || item.reason != Known(Reason::Quarantined))
            {
                let detail =
                    host.conditions.beside(&explained.once(&item.compose_service, &item.detail));
                let what = format!("  {} ({}): {detail}", item.compose_service, item.reason);
                lines.push(what.trim_end_matches([' ', ':']).to_owned());
            }
            let asking = host.conditions.about(name).filter(|it| it.kind == Kind::Refused);
            lines.extend(asking.map(|it| format!("  -> {}", it.resolution)));
        }
    }
}

/// Appends a change: its causes, commit and actions.
fn push_change(entry: &HistoryEntry, lines: &mut Vec<String>) {
    if entry.times > 1 {
        let last = minute(entry.last_at);
        lines.push(format!("  done {} times, the last time {last}", entry.times));
    }
    let commit = short(entry.cause_commit());
    lines.extend(entry.causes.iter().map(|cause| format!("  {cause}")));
    lines.push(match (&entry.author, &entry.subject) {
        // The commit did not cause this change, so its author is not named.
        _ if entry.beside_git => format!("  at commit {commit}"),
        (Some(author), Some(subject)) => format!("  commit {commit} by {author}: {subject}"),
        _ => format!("  commit {commit}"),
    });
    if entry.caused_by.is_some() {
        lines.push(format!("  deployed with commit {}", short(&entry.commit)));
    }
    let from = entry.from.as_ref().filter(|from| **from != entry.commit && !entry.beside_git);
    if let Some(from) = from {
        lines.push(format!("  the previous release was at commit {}", short(from)));
    }
    if let Known(gate) = entry.gate {
        lines.extend(meaning(gate).map(|meaning| format!("  {meaning}")));
    }
    for done in &entry.actions {
        push_action(done, lines);
    }
}

fn meaning(gate: Gate) -> Option<&'static str> {
    match gate {
        Gate::Unasked => None,
        Gate::Open => Some("the other hosts could spare this one"),
        Gate::Bypassed => Some("the other hosts did not count: it was down here already"),
        Gate::Refused => Some("the other hosts could not spare this one"),
    }
}

/// Returns true if the advice for a result is to push a fix or to retry.
fn advises_retry(result: &StoredKey<Outcome>, error: Option<&StoredProblem>) -> bool {
    matches!(result, Known(Outcome::RolledBack | Outcome::Quarantined))
        && error.is_some_and(|it| !Cause::from_key(&it.reason).keeps_advice_after_rollback())
}

/// Appends the `error` of a change and what it left in quarantine, as far as the state has not said that.
fn push_failure(
    service: &ServiceStatus,
    entry: &HistoryEntry,
    error: Option<&StoredProblem>,
    lines: &mut Vec<String>,
) {
    let (name, above) = (&service.name, service.error());
    let is_advised = service.history.last.iter().any(|last| advises_retry(&last.result, above));
    let advises = advises_retry(&entry.result, error);
    if is_advised && advises {
        let news =
            error.filter(|it| above.is_none_or(|above| !above.message.contains(&it.message)));
        lines.extend(news.into_iter().flat_map(message_lines));
    } else {
        push_error(error, lines);
    }
    for failed in &entry.quarantined {
        let member = &failed.compose_service;
        lines.push(match (&failed.with, failed.until) {
            (Some(with), _) => format!("  {member} went back with {with} and is retried with it"),
            (None, Some(until)) => format!("  {member} is tried again from {} on", minute(until)),
            (None, None) if is_advised || advises => format!("  {member} is quarantined"),
            (None, None) => {
                let retry = NextCommand::Retry.command(name);
                format!("  {member} is quarantined until a new version or {retry}")
            }
        });
    }
}

/// Appends an error and its resolution.
fn push_error(error: Option<&StoredProblem>, lines: &mut Vec<String>) {
    let Some(error) = error else { return };
    lines.extend(message_lines(error));
    // The reader has just typed that command.
    let advice = error.resolution.split("; ").filter(|part| !part.starts_with("`renew why "));
    let advice = advice.collect::<Vec<_>>().join("; ");
    lines.extend((!advice.is_empty()).then(|| format!("  -> {advice}")));
}

fn message_lines(error: &StoredProblem) -> impl Iterator<Item = String> {
    untrusted_text::lines(&error.message).map(|line| format!("  {line}"))
}

fn push_action(done: &PastAction, lines: &mut Vec<String>) {
    let down = done.down_ms.map(|ms| format!(", down for {}", took(ms))).unwrap_or_default();
    let (action, compose_service) = (&done.action, &done.compose_service);
    lines.push(format!("  {action} {compose_service} ({}){down}", done.reason));
    lines.extend(done.stopped_first.as_ref().map(|why| format!("    stopped first: {why}")));
    let Some(images) = images(done) else {
        return lines.extend((!done.detail.is_empty()).then(|| format!("    {}", done.detail)));
    };
    let ran = short_id(done.image.running.as_deref());
    lines.push(match &done.image.tried {
        Some(tried) => format!("    {images} ({ran} -> {}, went back)", short_id(Some(tried))),
        None => format!("    {images} ({ran} -> {})", short_id(done.image.now.as_deref())),
    });
    lines.extend(done.image.releases().map(|address| format!("    releases: {address}")));
    if done.reason == Known(Reason::Image) {
        // The detail of an image change repeats that line, except for the changed keys.
        lines.extend(done.keys_beside_image().map(|keys| format!("    changed: {keys}")));
    } else {
        lines.push(format!("    {}", done.detail));
    }
}

fn short_id(image_id: Option<&str>) -> &str {
    image_id.map_or("none", renew_base::text::sanitize::short_id)
}
