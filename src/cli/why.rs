//! `renew why`: explains the last change of a service, and later incidents that renew did not
//! cause. Reads stored state, and asks docker if it is reachable.

use chrono::{DateTime, Utc};

use super::clients::clients;
use super::command::{Args, Command, Operands, Usage};
use super::history::images;
use super::last_output;
use super::load::{self, UsableConfig};
use super::output;
use super::signals::Signals;
use super::time::{ago, minute, took};
use super::untrusted_text::{self, fold_lines};
use crate::config::ConfigFile;
use crate::decide::outcome::{Gate, Outcome};
use crate::decide::plan::{Reason, changed_keys_in};
use crate::problem::Problem;
use crate::reconcile::{Incident, IncidentKind, find_incidents, pause_in_words, short};
use crate::state::StoredKey::Known;
use crate::state::history::{HistoryEntry, PastAction, StoredProblem};
use crate::state::{History, Pause, Record, pause};
use crate::sys::clock::{Clock, SystemClock};

/// The `why` command.
pub(super) const COMMAND: Command = Command {
    name: "why",
    summary: "explain the last change of a service",
    help: HELP,
    options: &[],
    operands: Operands::Service,
    run,
};

const HELP: &str = "Usage: renew [--config PATH] why NAME

Explains the last change of service NAME: its time, commit and author, the
action on each compose service and its reason, the old and the new image, the
keys that changed (never their values), the downtime, the decision of the
health gate, and the result. Above that it shows the last error and pending
changes. If docker is reachable, it also reports containers that have exited or
disappeared since then, and whether renew had a part in that.

Exit codes: 0; 1 if the configuration or the state cannot be read.

Example:
  renew why shop
";

/// Digits of an image id that are shown.
const ID_CHARS: usize = 12;

/// The stored and observed state of the service.
struct ServiceState {
    name: String,
    history: History,
    paused: Option<Pause>,
    record: Record,
    /// The incidents that docker reports, or the problem with asking it.
    found: Result<Vec<Incident>, Problem>,
    now: DateTime<Utc>,
}

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    let name = args.service()?;
    let signals = Signals::listen();
    let (text, problems) = match load::load(file) {
        Ok(usable) => match collect(&usable, name, &signals) {
            Ok(service) => (explain(&service), usable.file_errors),
            Err(problem) => (String::new(), vec![problem]),
        },
        Err(problems) => (String::new(), problems),
    };
    Ok(signals.exit_code().unwrap_or_else(|| output::print_text(&text, problems)))
}

fn collect(usable: &UsableConfig, name: &str, signals: &Signals) -> Result<ServiceState, Problem> {
    let clock = SystemClock::default();
    let now = clock.now();
    let clients = clients(&clock, &usable.config, signals.stop.clone());
    let name = usable.config.service_here(name)?.name.to_string();
    let state = usable.state()?;
    let record = state.record(&name)?;
    let found = find_incidents(&clients, &record);
    let (history, paused) = (History::read(&state, &name)?, pause::active(&state, &name, now)?);
    Ok(ServiceState { name, history, paused, record, found, now })
}

fn explain(service: &ServiceState) -> String {
    let mut lines = Vec::new();
    let newest = service.history.entries.back();
    push_state(service, &mut lines);
    for (name, how) in service.record.unlike() {
        lines.push(format!("  {name} was made {how}: not as git declares"));
    }
    match &service.found {
        Ok(findings) => {
            for finding in findings {
                // An incident before the end of the last change is part of that change.
                if finding.at.zip(newest).is_some_and(|(at, entry)| at <= entry.last_at) {
                    continue;
                }
                let what = describe_incident(finding, service.now);
                lines.push(match by_renew(finding, service) {
                    Some(why) => format!("Since then: {what}; {why}"),
                    None => format!("Not renew: {what}"),
                });
            }
        }
        Err(problem) => {
            lines.push(format!("What happened since is not known: {}", problem.message));
        }
    }
    match newest {
        Some(entry) => {
            push_change(entry, &mut lines);
            let shown = service.history.last.as_ref().filter(|_| service.paused.is_none());
            let shown = shown.and_then(|last| last.error.as_ref());
            push_error(entry.error.as_ref().filter(|error| shown != Some(*error)), &mut lines);
            push_quarantine(entry, &service.name, &mut lines);
            lines.extend(last_output::lines(&entry.evidence, "  "));
        }
        None => lines.push("No run has changed anything yet.".to_owned()),
    }
    fold_lines(&lines)
}

/// Appends the current state of the service.
fn push_state(service: &ServiceState, lines: &mut Vec<String>) {
    let ServiceState { name, record, .. } = service;
    if let Some(pause) = &service.paused {
        lines.push(format!("{name}: paused {}", pause_in_words(pause)));
        return;
    }
    if let Some(hold) = &record.hold {
        let since = minute(hold.since);
        lines.push(format!("{name}: held on release {} since {since}", hold.release));
        lines.push(format!("  -> `renew retry {name}` lets it follow git again"));
    }
    match &service.history.last {
        Some(last) if last.result == Known(Outcome::Held) && record.hold.is_some() => {}
        None => lines.push(format!("{name}: never run")),
        Some(last) => {
            lines.push(format!("{name}: {} since {}", last.result, minute(last.since)));
            push_error(last.error.as_ref(), lines);
            let delays = record.delays.notes(name, service.now);
            lines.extend(delays.iter().map(|note| format!("  {}", record.hide_secrets(note))));
            for item in &last.waits {
                let what = format!("  {} ({}): {}", item.compose_service, item.reason, item.detail);
                lines.push(what.trim_end_matches([' ', ':']).to_owned());
            }
        }
    }
}

/// Describes renew's part in an incident, if any: an interrupted change or a failed one.
fn by_renew(finding: &Incident, service: &ServiceState) -> Option<&'static str> {
    let name = &finding.compose_service;
    let mut attempts = service.record.attempts.values().flatten();
    if attempts.any(|(other, attempt)| other == name && !attempt.ended) {
        return Some("its change is unfinished, and the next run continues it");
    }
    let newest = service.history.entries.back()?;
    let failed = !matches!(newest.result, Known(Outcome::Ok | Outcome::Changed));
    let tried = newest.actions.iter().any(|done| done.compose_service == *name);
    (failed && tried).then_some("it failed after the last change")
}

/// Describes an incident, as in `web: exit 137, OOM`.
fn describe_incident(finding: &Incident, now: DateTime<Utc>) -> String {
    let what = match finding.what {
        IncidentKind::Exited { code, oom, restarts, runs } => {
            let mut what = format!("exit {code}");
            if oom {
                what.push_str(", OOM");
            }
            if restarts > 0 {
                let now = if runs { "runs again" } else { "is being started again" };
                what.push_str(&format!(", {now} after {restarts} restarts by docker"));
            }
            what
        }
        IncidentKind::Stopped => "stopped by a person or a program".to_owned(),
        IncidentKind::Paused => "frozen by `docker pause`".to_owned(),
        IncidentKind::Unhealthy => "its health check fails".to_owned(),
        IncidentKind::Gone => "its container is gone".to_owned(),
    };
    let at = finding.at.map(|at| format!(" ({}, {})", minute(at), ago(at, now)));
    format!("{}: {what}{}", finding.compose_service, at.unwrap_or_default())
}

/// Appends a change: its trigger, result, commit and actions.
fn push_change(entry: &HistoryEntry, lines: &mut Vec<String>) {
    let when = minute(entry.at);
    lines.push(format!("Last change: {when}, by {}: {}", entry.trigger, entry.result));
    if entry.times > 1 {
        let last = minute(entry.last_at);
        lines.push(format!("  done {} times, the last time {last}", entry.times));
    }
    let commit = short(&entry.commit);
    lines.extend(entry.causes.iter().map(|cause| format!("  {cause}")));
    lines.push(match (&entry.author, &entry.subject) {
        // The commit did not cause this change, so its author is not named.
        _ if entry.beside_git => format!("  at commit {commit}"),
        (Some(author), Some(subject)) => format!("  commit {commit} by {author}: {subject}"),
        _ => format!("  commit {commit}"),
    });
    let from = entry.from.as_ref().filter(|from| **from != entry.commit && !entry.beside_git);
    if let Some(from) = from {
        lines.push(format!("  the previous release was at commit {}", short(from)));
    }
    if entry.gate != Known(Gate::Unasked) {
        lines.push(format!("  gate {}", entry.gate));
    }
    for done in &entry.actions {
        push_action(done, lines);
    }
}

/// Appends the compose services that the change left in quarantine.
fn push_quarantine(entry: &HistoryEntry, name: &str, lines: &mut Vec<String>) {
    for failed in &entry.quarantined {
        let member = &failed.compose_service;
        lines.push(match (&failed.with, failed.until) {
            (Some(with), _) => format!("  {member} went back with {with} and is retried with it"),
            (None, Some(until)) => format!("  {member} is tried again from {} on", minute(until)),
            (None, None) => format!(
                "  {member} is quarantined: not tried again before its target changes, or \
                 `renew retry {name}`"
            ),
        });
    }
}

/// Appends an error and its resolution.
fn push_error(error: Option<&StoredProblem>, lines: &mut Vec<String>) {
    let Some(error) = error else { return };
    lines.extend(untrusted_text::lines(&error.message).map(|line| format!("  {line}")));
    lines.push(format!("  -> {}", error.resolution));
}

fn push_action(done: &PastAction, lines: &mut Vec<String>) {
    let down = done.down_ms.map(|ms| format!(", down for {}", took(ms))).unwrap_or_default();
    let (action, compose_service) = (&done.action, &done.compose_service);
    lines.push(format!("  {action} {compose_service} ({}){down}", done.reason));
    let Some(images) = images(done) else {
        return lines.extend((!done.detail.is_empty()).then(|| format!("    {}", done.detail)));
    };
    let ran = short_id(done.image.running.as_deref());
    lines.push(match &done.image.tried {
        Some(tried) => format!("    {images} ({ran} -> {}, went back)", short_id(Some(tried))),
        None => format!("    {images} ({ran} -> {})", short_id(done.image.now.as_deref())),
    });
    if done.reason == Known(Reason::Image) {
        // The detail of an image change repeats that line, except for the changed keys.
        lines.extend(changed_keys_in(&done.detail).map(|keys| format!("    changed: {keys}")));
    } else {
        lines.push(format!("    {}", done.detail));
    }
}

fn short_id(image_id: Option<&str>) -> &str {
    let hex = image_id.unwrap_or("none");
    let hex = hex.strip_prefix("sha256:").unwrap_or(hex);
    hex.get(..ID_CHARS).unwrap_or(hex)
}
