//! A status for a person, on one screen.

use chrono::{DateTime, TimeDelta, Utc};

use super::{answers, headline};
use crate::cli::printing::group::{Detail, Explained};
use crate::cli::printing::render::subject;
use crate::cli::printing::screen::{Screen, Tone};
use crate::cli::printing::table::Table;
use crate::cli::printing::untrusted_text;
use crate::cli::printing::untrusted_text::one_line;
use crate::status::jobs::JobPart;
use crate::status::time::{ago, ahead, day, minute};
use crate::status::{
    Condition, HostStatus, Overview, PushStatus, ServiceStatus, UpdateStatus, Urgency,
};
use renew_base::problem::Cause;
use renew_base::text::sanitize::short_id;
use renew_base::text::size::bytes;
use renew_core::decide::outcome::Outcome;
use renew_core::decide::plan::Reason;
use renew_core::state::StoredKey::Known;
use renew_core::state::record::pending::Pending;
use renew_core::state::{DataCopy, SavedWorkEntry};
use renew_reconcile::pause_in_words;
use renew_stacks::source::target::short;

/// Renders the status. If it is higher than the screen, the services that are well give way: first
/// their images, then their rows. The other images go last, if that helps. Problems always stay.
pub fn text(status: &Overview, screen: Screen, detail: Detail) -> String {
    let changed_at =
        |it: &ServiceStatus| it.last_change().filter(|it| it.from.is_some()).map(|it| it.last_at);
    let newest = status
        .services
        .iter()
        .filter_map(changed_at)
        .max()
        .filter(|at| status.at - *at < TimeDelta::days(1));
    let is_news = |it: &ServiceStatus| newest.is_some() && changed_at(it) == newest;
    let all: Vec<&ServiceStatus> = status.services.iter().collect();
    let (well, others): (Vec<_>, Vec<_>) = all
        .iter()
        .copied()
        .partition(|service| tone(status, service) == Tone::Good && !is_news(service));
    let mut text = page(status, screen, detail, &all, &all, None);
    let without_rows = format!("{} of {} services are ok and left out", well.len(), all.len());
    for (rows, omission) in
        [(&all, "Images of services that are ok are left out"), (&others, without_rows.as_str())]
    {
        if text.lines().count() >= screen.height && !well.is_empty() {
            text = page(status, screen, detail, rows, &others, Some(omission));
        }
    }
    if text.lines().count() < screen.height {
        return text;
    }
    let omission = format!("Images are left out, and {} services that are ok", well.len());
    let omission = if well.is_empty() { "Images are left out" } else { &omission };
    let shortest = page(status, screen, detail, &others, &[], Some(omission));
    if shortest.lines().count() < screen.height { shortest } else { text }
}

fn page(
    status: &Overview,
    screen: Screen,
    detail: Detail,
    rows: &[&ServiceStatus],
    with_images: &[&ServiceStatus],
    omission: Option<&str>,
) -> String {
    let is_unreadable = status.services.is_empty() && !status.problems.is_empty();
    let omission = omission.map(|omission| format!("{omission}: `renew status --all`"));
    let with = |urgency| Vec::from_iter(status.conditions.with(urgency));
    let mut with_answers = rows.to_vec();
    with_answers.retain(|service| omission.is_none() || !service.answers.is_green());
    let mut parts = vec![
        if is_unreadable {
            String::new()
        } else {
            screen.say(&headline::lines(status)) + &answers::head(status, screen)
        },
        table(status, rows, screen),
        answers::table(&with_answers, &status.conditions, screen),
        images(with_images, screen) + &screen.say(omission.as_slice()),
        screen.say(status.pushed.as_ref().map(pushed).as_slice()),
        screen.say(&status.self_update.as_ref().map(UpdateStatus::lines).unwrap_or_default()),
        screen.say(&release_notes(with_images, detail)),
        screen.say(&pending(status)),
        screen.say(&suspended(status)),
        screen.say(&inactive(status)),
        screen.say(&jobs(rows, status)),
        screen.say(&copies(status, rows, detail)),
        screen.say(&put_aside(&status.put_aside)),
        list("Warnings:\n", Tone::Waiting, &with(Urgency::Warning), screen),
        list("Can wait:\n", Tone::Waiting, &with(Urgency::CanWait), screen),
        list("Needs a human:\n", Tone::Bad, &with(Urgency::Urgent), screen),
    ];
    if status.conditions.is_all_clear() {
        parts.push(screen.paint("Nothing needs a human.\n", Tone::Good));
    }
    parts.retain(|part| !part.is_empty());
    parts.join("\n")
}

/// Lists the jobs of the services that have `rows`.
fn jobs(rows: &[&ServiceStatus], status: &Overview) -> Vec<String> {
    let of_service = |service: &&ServiceStatus| {
        let describe =
            |job: &JobPart<'_>| format!("{}: the job {}", service.name, job.describe(status.at));
        Vec::from_iter(service.job_parts().iter().map(describe))
    };
    rows.iter().flat_map(of_service).collect()
}

fn pushed(PushStatus { commit, at, message, .. }: &PushStatus) -> String {
    format!("The target is {} ({}): {message}.", short(commit), minute(*at))
}

fn tone(status: &Overview, service: &ServiceStatus) -> Tone {
    let needs_human = status.conditions.about(&service.name).any(Condition::needs_human);
    match service.state().parse() {
        _ if service.answers.is_ailing() => Tone::Bad,
        Ok(Outcome::Ok) if !needs_human && service.answers.is_green() => Tone::Good,
        _ if service.error().is_some() => Tone::Bad,
        _ => Tone::Waiting,
    }
}

/// A line for each service. Only a daemon has a NEXT.
fn table(status: &Overview, services: &[&ServiceStatus], screen: Screen) -> String {
    if services.is_empty() {
        return String::new();
    }
    let mut head = vec!["SERVICE", "STATE", "SINCE", "COMMIT", "CHANGED", "FAILED"];
    head.extend(status.live.is_some().then_some("NEXT"));
    let mut table = Table::new(&head);
    for service in services {
        let past = |at: Option<DateTime<Utc>>| at.map_or("-".to_owned(), |at| ago(at, status.at));
        table.row(&[
            service.name.clone(),
            service.state().replace('_', " "),
            past(service.since()),
            Some(short(&service.record.commit))
                .filter(|id| !id.is_empty())
                .unwrap_or("-")
                .to_owned(),
            past(service.last_change().map(|entry| entry.last_at)),
            past(failed_at(service)),
            next(status, service, status.at),
        ]);
    }
    let mut blocks = table.blocks(screen.width);
    for (block, service) in blocks.iter_mut().skip(1).zip(services) {
        *block = screen.paint(block, tone(status, service));
    }
    blocks.concat()
}

/// The time of the last failure. A run that only finds a quarantine is no new one.
fn failed_at(service: &ServiceStatus) -> Option<DateTime<Utc>> {
    let failure = service.history.last_failure.as_ref()?;
    match service.history.entries.iter().rfind(|entry| !entry.quarantined.is_empty()) {
        Some(entry) if failure.result == Known(Outcome::Quarantined) => Some(entry.last_at),
        Some(_) | None => Some(failure.since),
    }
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

/// A table of the images that the services run.
fn images(services: &[&ServiceStatus], screen: Screen) -> String {
    let has_versions = services.iter().flat_map(|it| it.images()).any(|it| it.version.is_some());
    let mut table = Table::new(&[
        "RUNNING",
        "IMAGE",
        if has_versions { "VERSION OR ID" } else { "IMAGE ID" },
        "DATE",
    ]);
    for service in services {
        for image in service.images() {
            if service.record.left_down.iter().any(|it| it.compose_service == image.compose_service)
            {
                continue;
            }
            let built = image.built.map(|built| format!("built {}", day(built)));
            let date = built.or_else(|| Some(format!("since {}", day(image.since?))));
            let reference = match image.declared.split_once('@') {
                Some((name, digest)) => format!("{name}@{}", short_id(digest)),
                None => image.declared.clone(),
            };
            table.row(&[
                one_line(&format!("{}/{}", service.name, image.compose_service)),
                one_line(&reference),
                image.versions().unwrap_or_else(|| short_id(image.running).to_owned()),
                date.unwrap_or_default(),
            ]);
        }
    }
    if table.is_empty() { String::new() } else { table.render(screen.width) }
}

/// Names the release notes of the images; in brief, only of those whose version has changed.
fn release_notes(services: &[&ServiceStatus], detail: Detail) -> Vec<String> {
    let mut lines = Vec::new();
    for service in services {
        let images = service.images().into_iter();
        let shown = images.filter(|it| detail == Detail::Full || it.previous_version.is_some());
        lines.extend(shown.filter_map(|it| {
            Some(format!("Releases of {}/{}: {}", service.name, it.compose_service, it.releases?))
        }));
    }
    lines
}

/// Lists the changes that wait, each with its reason, and the pauses and back-offs.
fn pending(status: &Overview) -> Vec<String> {
    let mut lines = vec!["Pending:".to_owned()];
    for service in &status.services {
        let ServiceStatus { name, record, .. } = service;
        if let Some(pause) = &service.paused {
            lines.push(format!("  {name}: paused {}", pause_in_words(pause)));
            lines.extend(unmoved_files(service));
            continue;
        }
        if service.answers.is_deploying() {
            // What the last run left pending may be under way.
            continue;
        }
        let waits = service.waits();
        if let Some(request) = &record.approvals.request {
            lines.extend(
                request.changes.iter().map(|it| format!("  {name} needs approval for {it}")),
            );
            let is_asked = |member: &str| {
                request.changes.iter().any(|it| it.starts_with(&format!("{member}:")))
            };
            let waiting = waits
                .iter()
                .filter(|it| record.approvals.is_awaited_by(&it.project, &it.compose_service));
            let tied =
                Vec::from_iter(waiting.map(|it| &*it.compose_service).filter(|it| !is_asked(it)));
            lines.extend(
                (!tied.is_empty()).then(|| format!("    waiting with it: {}", tied.join(", "))),
            );
            lines.push(format!("    -> {} ({})", request.advice(name), Cause::NeedsApproval.key()));
        }
        lines.extend(other_waits(service).iter().map(|line| status.conditions.beside(line)));
        let awaits_tool = record.left_down.iter().any(|entry| entry.stopped_by.is_some());
        if service.is_outside_windows
            && record.approvals.request.is_none()
            && !awaits_tool
            && waits.iter().any(|wait| wait.reason == Known(Reason::Deferred))
        {
            lines.push(format!("    -> `renew sync {name} --now` does not wait for the window"));
        }
        if !service.is_own_stack()
            && waits.iter().any(|wait| wait.reason == Known(Reason::Observed))
        {
            lines.push(
                "    -> remove `\"mode\": \"observe\"` from renew.json to let renew act".to_owned(),
            );
        }
        lines.extend(unmoved_files(service));
        for note in record.delays.notes(name, status.at) {
            lines.push(format!(
                "  {name}: {}",
                record.hide_secrets(&status.conditions.beside(&note))
            ));
        }
    }
    if lines.len() == 1 { Vec::new() } else { lines }
}

/// Lists the compose services that wait for something other than an approval.
fn other_waits(service: &ServiceStatus) -> Vec<String> {
    let ServiceStatus { name, record, history, .. } = service;
    let was_held = history.last.iter().any(|last| last.result == Known(Outcome::Held));
    let (mut lines, mut explained) = (Vec::new(), Explained::default());
    for wait in service.waits_beside_approval() {
        // A hold and a quarantine are explained among the problems, as long as they last.
        let detail = match wait.reason {
            Known(Reason::Held) if record.hold.is_some() || was_held => continue,
            Known(Reason::Quarantined) => failed_change(service, &wait.compose_service),
            _ => explained.once(&wait.compose_service, &wait.detail),
        };
        let colon = if detail.is_empty() { "" } else { ": " };
        lines.push(format!("  {name}/{} ({}){colon}{detail}", wait.compose_service, wait.reason));
    }
    lines
}

/// Names the files that stay at the release. A commit of them would take back what waits.
fn unmoved_files(ServiceStatus { name, record, .. }: &ServiceStatus) -> Option<String> {
    let paths = Vec::from_iter(record.pending.unmoved.iter().map(|path| one_line(path)));
    let more = if paths.len() == Pending::UNMOVED_MAX { ", and perhaps more" } else { "" };
    let advice = "git shows them as modified, but do not commit them";
    (!paths.is_empty()).then(|| {
        format!("  {name}: these files stay at the release: {}{more}; {advice}", paths.join(", "))
    })
}

/// Names the causes of the change for which a compose service is quarantined.
fn failed_change(service: &ServiceStatus, compose_service: &str) -> String {
    let mut entries = service.history.entries.iter();
    let failed = entries
        .rfind(|entry| entry.quarantined.iter().any(|one| one.compose_service == compose_service));
    // A change that failed in its probation is quarantined by a later run, which only rolls back.
    let failed = failed.filter(|entry| entry.actions.iter().any(|done| !done.has_gone_back()));
    failed.map_or_else(|| "a change that failed".to_owned(), |entry| entry.all_causes().join("; "))
}

/// Lists the containers that a tool has stopped.
fn suspended(status: &HostStatus) -> Vec<String> {
    let mut lines = Vec::new();
    for ServiceStatus { name, record, .. } in &status.services {
        for entry in record.left_down.iter().filter(|entry| entry.stopped_by.is_some()) {
            lines.push(format!("{name}: {} (since {})", entry.describe(), minute(entry.since)));
        }
    }
    lines.dedup();
    lines
}

/// Lists the compose services that run although their profile is off.
fn inactive(status: &HostStatus) -> Vec<String> {
    let mut lines = Vec::new();
    for ServiceStatus { name, history, .. } in &status.services {
        for key in &history.inactive {
            let member = &key.service;
            lines.push(format!(
                "{name}: {member} runs and is not active: none of its profiles is on"
            ));
        }
    }
    lines
}

/// Lists the data that was set aside, and the snapshots of the services that have `rows`. Those from
/// before the present release are only counted.
fn copies(status: &HostStatus, rows: &[&ServiceStatus], detail: Detail) -> Vec<String> {
    let mut lines = Vec::new();
    for ServiceStatus { name, copies, .. } in &status.services {
        let has_row = rows.iter().any(|it| it.name == *name);
        let snapshots = copies.earlier_snapshots.iter().filter(|_| has_row);
        let earlier = Vec::from_iter(snapshots.chain(&copies.earlier_set_aside).cloned());
        if !earlier.is_empty() {
            lines.push(format!("{name}: {}", earlier.join(", ")));
        }
        let all: Vec<&DataCopy> =
            copies.current.iter().filter(|it| has_row || it.set_aside_at().is_some()).collect();
        for parts in all.chunk_by(|one, other| one.is_beside(other)) {
            let (first, id, size) =
                (parts[0], parts[0].id(), bytes(parts.iter().map(|it| it.bytes).sum()));
            lines.push(match first.set_aside_at() {
                Some(until) => {
                    format!("{name}: copy {id}, set aside at {} ({size})", minute(until))
                }
                None => {
                    format!("{name}: copy {id}, a snapshot for release {} ({size})", first.release)
                }
            });
            lines.extend(
                parts
                    .iter()
                    .filter(|_| detail == Detail::Full)
                    .map(|it| format!("  {} ({})", it.path.display(), bytes(it.bytes))),
            );
        }
        if let Some(id) = all.iter().rfind(|it| it.set_aside_at().is_some()).map(|it| it.id()) {
            lines.extend(copies.offered.iter().map(|copy| format!("  -> {}", copy.offer(name))));
            lines.push(format!("  -> `renew discard {name} --copy {id}` deletes it"));
        }
    }
    lines
}

/// Number of entries of saved local work that are listed; the rest is counted.
const ASIDE_SHOWN: usize = 3;

/// Lists the local work that was saved before a checkout, newest first, with the command to view
/// it.
fn put_aside(all: &[SavedWorkEntry]) -> Vec<String> {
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
    lines
}

/// Lists problems and their resolutions under a heading. One that services share is listed once.
fn list(heading: &str, tone: Tone, parts: &[&Condition], screen: Screen) -> String {
    let mut groups: Vec<(&Condition, Vec<&str>)> = Vec::new();
    for part in parts {
        let name = part.service.as_deref().unwrap_or("renew");
        match groups.iter_mut().find(|(other, _)| wording(other) == wording(part)) {
            Some((_, names)) => names.push(name),
            None => groups.push((part, vec![name])),
        }
    }
    let mut text = screen.paint(if parts.is_empty() { "" } else { heading }, tone);
    for (part, names) in groups {
        let name = subject(&names);
        let since = part.since.map(|at| format!(", since {}", minute(at))).unwrap_or_default();
        let message: Vec<String> = untrusted_text::lines(&part.message).collect();
        let entry = format!("  {name}: {} ({}{since})", message.join("\n    "), part.reason);
        text.push_str(&screen.say(&entry.lines().map(str::to_owned).collect::<Vec<_>>()));
        if let Some(meanwhile) = &part.meanwhile {
            text.push_str(&screen.paint(&screen.say(&[format!("    {meanwhile}")]), Tone::Good));
        }
        if !part.resolution.is_empty() {
            text.push_str(&screen.say(&[format!("    -> {}", part.resolution)]));
        }
    }
    text
}

fn wording(part: &Condition) -> (&str, &str) {
    (&part.message, &part.resolution)
}
