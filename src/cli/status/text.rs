//! A status for a person, in tables that fit a terminal.

use chrono::{DateTime, Utc};

use crate::cli::table::{Table, WIDTH};
use crate::cli::time::{ago, ahead, minute};
use crate::cli::untrusted_text::{self, fold_lines, one_line};
use crate::reconcile::short;
use crate::state::SavedWorkEntry;
use crate::status::{Attention, HostStatus, Live, LiveWorkers, ServiceStatus};

/// Renders the whole status.
#[must_use]
pub fn text(status: &HostStatus, now: DateTime<Utc>) -> String {
    let mut text = status.live.as_ref().map(|live| daemon(live, now)).unwrap_or_default();
    if !status.services.is_empty() {
        text.push_str(&format!("{}\n{}", table(status, now), images(&status.services)));
    }
    for service in &status.services {
        for key in &service.history.inactive {
            let name = &key.service;
            let line = format!(
                "{}: {name} runs and is not active: none of its profiles is on",
                service.name
            );
            text.push_str(&fold_lines(&[line]));
        }
    }
    text.push_str(&put_aside(&status.put_aside));
    if !status.warnings.is_empty() {
        text.push_str(&list("Warnings:", &status.warnings));
    }
    if !status.needs_human.is_empty() {
        text.push_str(&list("Needs a human:", &status.needs_human));
    } else if status.problems.is_empty() {
        // This is only certain if all state could be read.
        text.push_str("Nothing needs a human.\n");
    }
    text
}

/// A line about the daemon.
fn daemon(live: &Live, now: DateTime<Utc>) -> String {
    let Live { version, pid, workers: LiveWorkers { size, busy, waiting }, .. } = live;
    let doing = match (live.stopping, busy, waiting) {
        (true, ..) => "stopping".to_owned(),
        (false, 0, 0) => "idle".to_owned(),
        (false, _, 0) => format!("{busy} of {size} workers busy"),
        (false, ..) => format!("{busy} of {size} workers busy, {waiting} waiting"),
    };
    let started = ago(live.since, now);
    format!("The daemon runs (renew {version}, pid {pid}, started {started}): {doing}.\n\n")
}

/// The NEXT column: the time of the next run, or the run in progress.
fn next(status: &HostStatus, service: &ServiceStatus, now: DateTime<Utc>) -> String {
    let live = status.live_of(&service.name);
    if let Some(run) = live.and_then(|live| live.running.as_ref()) {
        return format!("running, started {}", ago(run.since, now));
    }
    if live.is_some_and(|live| live.wanted.is_some()) {
        return "waits for a worker".to_owned();
    }
    status.next_of(service).map(|next| ahead(next, now)).unwrap_or_else(|| "never".to_owned())
}

/// A line for each service.
fn table(status: &HostStatus, now: DateTime<Utc>) -> String {
    let head = ["SERVICE", "STATE", "SINCE", "COMMIT", "CHANGED", "FAILED", "NEXT"];
    let mut table = Table::new(&head);
    for service in &status.services {
        let state = service.state().replace('_', " ");
        let state = match service.error() {
            Some(error) if error.reason != state => format!("{state}:\n{}", error.reason),
            _ => state,
        };
        let past = |at: Option<DateTime<Utc>>| at.map(|at| ago(at, now)).unwrap_or_default();
        let failure = service.history.last_failure.as_ref();
        table.row(&[
            service.name.clone(),
            state,
            past(service.since()),
            short(&service.record.commit).to_owned(),
            past(service.last_change().map(|entry| entry.last_at)),
            past(failure.map(|failure| failure.since)),
            next(status, service, now),
        ]);
    }
    table.render(WIDTH)
}

/// A table of the images of the current releases, and a blank line; nothing without an image.
fn images(services: &[ServiceStatus]) -> String {
    let mut table = Table::new(&["SERVICE", "COMPOSE SERVICE", "RUNNING IMAGE", "PENDING"]);
    for service in services {
        for (project, past) in &service.record.projects {
            for (name, known) in &past.services {
                let mut waits = service.history.last.iter().flat_map(|last| &last.waits);
                let pending =
                    waits.find(|wait| wait.project == *project && wait.compose_service == *name);
                let why = pending.map(|wait| wait.reason.to_string()).unwrap_or_default();
                let image = one_line(&service.record.hide_secrets(&known.image));
                table.row(&[&service.name, name, &image, &why]);
            }
        }
    }
    if table.is_empty() { String::new() } else { table.render(WIDTH) + "\n" }
}

/// Number of entries of saved local work that are listed; the rest is counted.
const ASIDE_SHOWN: usize = 3;

/// Lists the local work that was saved before a checkout, newest first, with the command to view
/// it.
fn put_aside(all: &[SavedWorkEntry]) -> String {
    let mut lines = Vec::new();
    for saved in all.iter().rev().take(ASIDE_SHOWN) {
        let parts = [saved.edited.join(", "), saved.commits.join("; ")];
        let parts: Vec<&str> = parts.iter().map(String::as_str).filter(|s| !s.is_empty()).collect();
        lines.push(format!("Put aside at {}: {}", minute(saved.at), one_line(&parts.join("; "))));
        lines.push(format!("  -> `{}`", saved.show_command()));
    }
    if let (Some(rest @ 1..), Some(saved)) = (all.len().checked_sub(ASIDE_SHOWN), all.first()) {
        let tree = saved.tree.display();
        lines.push(format!("{rest} more: `git -C {tree} for-each-ref refs/renew/saved`"));
    }
    fold_lines(&lines)
}

/// Lists problems and their resolutions under a heading.
fn list(heading: &str, parts: &[Attention]) -> String {
    let mut lines = vec![heading.to_owned()];
    for part in parts {
        let name = part.service.as_deref().unwrap_or("renew");
        let since = part.since.map(|at| format!(" (since {})", minute(at))).unwrap_or_default();
        let message: Vec<String> = untrusted_text::lines(&part.message).collect();
        let line = format!("  {name}: {}{since}", message.join("\n    "));
        lines.extend(line.lines().map(str::to_owned));
        if !part.resolution.is_empty() {
            lines.push(format!("    -> {}", one_line(&part.resolution)));
        }
    }
    fold_lines(&lines)
}
