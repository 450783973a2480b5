//! What the opened row of a service shows.

use chrono::Local;

use super::aside::Aside;
use super::markup::{anchor, commit, escape, in_the_past, link, term, with_code, with_commands};
use super::tone::badges;
use crate::status::time::{ago, ahead, minute, took};
use crate::status::{HostStatus, ServiceStatus};
use renew_base::text::sanitize::short_id;
use renew_base::text::size::bytes;
use renew_core::config::Service;
use renew_core::decide::next_command::NextCommand;
use renew_core::decide::plan::Reason;
use renew_core::decide::timing::window::{Opening, opening};
use renew_core::state::DataCopy;
use renew_core::state::StoredKey::Known;
use renew_core::state::history::{ContainerEvidence, HistoryEntry, PastAction};
use renew_core::state::runs::compared::Position;

/// The page that a row stands on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    AmongOthers,
    OwnPage,
}

impl Place {
    /// The changes before the last one that a row lists.
    fn earlier_max(self) -> usize {
        match self {
            Place::AmongOthers => 4,
            Place::OwnPage => usize::MAX,
        }
    }
}

/// The description list that an opened row shows.
pub(super) fn list(
    aside: Aside<'_>,
    service: &Service,
    status: &HostStatus,
    stored: &ServiceStatus,
    place: Place,
) -> String {
    let now = status.at;
    let mut html = term("Now", compose_services(aside, stored));
    html += &term("Sites", sites(stored));
    // Any other failure has a card, and a line in the row.
    if let Some((undone, error)) = aside.undone(&stored.name).zip(stored.error()) {
        html += &term("Reason", [aside.html(&in_the_past(&error.message))]);
        let advice = &undone.resolution;
        html += &term("What to do", [with_commands(aside.config, advice) + &aside.buttons(advice)]);
    }
    html += &quotes(&stored.history.output);
    let jobs = stored.job_parts();
    html += &term("Jobs", jobs.iter().map(|job| aside.html(&job.describe(now))));
    html += &quotes(&Vec::from_iter(jobs.iter().filter_map(|job| job.output.cloned())));
    if let Some(pause) = &stored.paused {
        let until = pause.until.map_or("it is resumed".to_owned(), minute);
        let why = pause.reason.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
        let resume = aside.buttons(&NextCommand::Resume.command(&stored.name));
        html += &term("Paused", [escape(&format!("until {until}{why}")) + &resume]);
    }
    let waits = stored
        .waits_beside_approval()
        .filter(|wait| wait.reason != Known(Reason::Quarantined) || stored.error().is_none())
        .map(|wait| aside.html(&format!("{}: {}", wait.compose_service, wait.detail)));
    html += &term("Pending", waits);
    html += &term("Down", stored.record.left_down.iter().map(|entry| escape(&entry.describe())));
    let images = stored.images().into_iter().map(|part| {
        let shown = part.versions().map_or_else(
            || image(&part.declared, Some(part.running)),
            |it| with_version(&part.declared, &it),
        );
        format!("{}: {shown}{}", escape(part.compose_service), link(part.releases.as_deref()))
    });
    html += &term("Images", images);
    let released = Some(&stored.record.commit).filter(|id| !id.is_empty());
    html += &term("Released at", released.map(|id| commit(id, status.page_of(id))));
    html += &copies(aside, stored);
    if let Some(entry) = stored.last_change() {
        html += &last_change(status, entry);
        let earlier = stored.history.entries.iter().rev().skip(1).take(place.earlier_max());
        html += &term("History", earlier.map(|entry| with_commit(status, entry)));
    }
    if !service.windows.is_empty() {
        let window = match opening(&service.windows, now, &Local) {
            Opening::Open => "open".to_owned(),
            Opening::Closed { opens: Some(at) } => format!("closed until {}", minute(at)),
            Opening::Closed { opens: None } => "closed".to_owned(),
        };
        html += &term("Window", [window]);
    }
    html += &term("Last run", stored.last_run.map(|run| ago(run.at, now)));
    html += &term("Last result", [escape(&stored.state().replace('_', " "))]);
    html += &term("Next run", status.next_of(stored).map(|at| ahead(at, now)));
    html + &term("Schedule", [escape(&service.schedule_text)])
}

/// Both answers for each compose service.
fn compose_services(aside: Aside<'_>, stored: &ServiceStatus) -> Vec<String> {
    let answers = stored.answers.all().into_iter().filter_map(|answer| {
        let has_failed =
            matches!(answer.position, Some(Position::Failed(..) | Position::Broken(_)))
                || stored.error().is_some()
                    && matches!(answer.position, Some(Position::LacksUpdate(_)));
        let detail =
            aside.html(&answer.detail(&stored.name).filter(|_| !has_failed).unwrap_or_default());
        let (name, badges) = (escape(&answer.key?.service), badges(answer.git, answer.health));
        Some(format!("<b>{name}</b> {badges} {detail}"))
    });
    answers.collect()
}

/// Each site as a link, with the last reply that renew has got. One with a secret in it is no link.
fn sites(stored: &ServiceStatus) -> impl Iterator<Item = String> {
    stored.answers.sites.sites.iter().map(|(name, site)| {
        let text = escape(&stored.record.hide_secrets(name));
        let is_public =
            !site.link.is_empty() && stored.record.hide_secrets(&site.link) == site.link;
        let name = if is_public { anchor(&site.link, &text) } else { text };
        let lost = if site.loss.is_some() { "lost, " } else { "" };
        let reply = site.last.as_ref().map_or("not asked yet".to_owned(), |last| {
            format!("{lost}{}, {}", last.words, ago(last.at, stored.answers.at))
        });
        format!("{name} <small>{}</small>", escape(&reply))
    })
}

/// The summary of a change, in which its commit is a link.
fn with_commit(status: &HostStatus, entry: &HistoryEntry) -> String {
    if entry.beside_git {
        return summary(entry);
    }
    let id = entry.cause_commit();
    let (outcome, causes) = (escape(&outcome(entry)), escape(&causes(entry).join("; ")));
    format!("{outcome}: {} {causes}", commit(id, status.page_of(id)))
}

fn last_change(status: &HostStatus, entry: &HistoryEntry) -> String {
    let actions = entry.actions.iter().map(action);
    term("Last change", [with_commit(status, entry)].into_iter().chain(actions))
        + &quotes(&entry.evidence)
}

/// The last output of containers, without its repetitions.
fn quotes(all: &[ContainerEvidence]) -> String {
    let mut html = String::new();
    for evidence in all {
        for (name, lines) in
            [("Output", evidence.output_once()), ("Health check", &evidence.health)]
        {
            let text = lines.iter().map(|line| escape(line)).collect::<Vec<_>>().join("\n");
            let name = format!("{name} of {}", escape(&evidence.compose_service));
            html += &term(&name, (!text.is_empty()).then(|| format!("<pre>{text}</pre>")));
        }
    }
    html
}

/// The time, result and causes of a change.
pub(super) fn summary(entry: &HistoryEntry) -> String {
    let (outcome, causes) = (outcome(entry), causes(entry));
    escape(&match causes.join("; ") {
        all if !entry.beside_git => format!("{outcome}: {} {all}", short_id(entry.cause_commit())),
        _ if causes.is_empty() => outcome,
        all => format!("{outcome}: {all}"),
    })
}

/// The time and the result of a change.
fn outcome(entry: &HistoryEntry) -> String {
    format!("{}, {}", minute(entry.last_at), entry.result.to_string().replace('_', " "))
}

/// The causes of a change. If it has a commit, its subject comes first.
fn causes(entry: &HistoryEntry) -> Vec<String> {
    let mut causes = entry.causes.clone();
    if !entry.beside_git {
        let subject = entry.subject.as_deref().unwrap_or_default();
        let author = entry.author.as_ref().map(|name| format!(" ({name})")).unwrap_or_default();
        causes.insert(0, format!("{subject}{author}"));
    }
    causes.extend(entry.actions.iter().filter_map(|it| it.image.step()));
    causes.extend((!entry.set_aside.is_empty()).then(|| "its data went back".to_owned()));
    causes
}

fn action(action: &PastAction) -> String {
    let change = &action.image;
    let new_id = change.tried.as_deref().or(change.now.as_deref());
    let detail = match (&change.before, &change.declared, change.step()) {
        (Some(old), Some(new), Some(step)) if old == new => with_version(new, &step),
        (Some(old), Some(new), _) if old != new || change.running.as_deref() != new_id => {
            format!("{} &rarr; {}", image(old, change.running.as_deref()), image(new, new_id))
        }
        _ => with_code(&action.detail),
    };
    escape(&format!("{} {}: ", action.action, action.compose_service))
        + &detail
        + &action.down_ms.map(|ms| format!(", down for {}", took(ms))).unwrap_or_default()
}

fn with_version(reference: &str, version: &str) -> String {
    format!("<b>{}</b> <small>{}</small>", escape(version), escape(reference))
}

/// The snapshots of a service, and the data that restores have set aside.
fn copies(aside: Aside<'_>, ServiceStatus { name, copies, .. }: &ServiceStatus) -> String {
    let [mut snapshots, mut set_aside] = [&copies.earlier_snapshots, &copies.earlier_set_aside]
        .map(|tally| Vec::from_iter(tally.iter().map(|it| escape(it))));
    for copy @ DataCopy { of, release, .. } in &copies.current {
        let (taken, size) = (minute(copy.taken), bytes(copy.bytes));
        let Some(until) = copy.set_aside_at().map(minute) else {
            let text = format!("{of} has a snapshot of {taken}, for release {release} ({size})");
            snapshots.push(escape(&text));
            continue;
        };
        let mut text = format!(
            "{of} went back to {taken}. The data with the writes until {until} is set aside ({size})"
        );
        if copies.offered.as_ref() == Some(copy) {
            text += &format!(": {}", copy.offer(name));
        }
        set_aside.push(aside.html(&text));
    }
    term("Set aside", set_aside) + &term("Snapshots", snapshots)
}

fn image(reference: &str, id: Option<&str>) -> String {
    format!("{} <small>{}</small>", escape(reference), escape(short_id(id.unwrap_or_default())))
}
