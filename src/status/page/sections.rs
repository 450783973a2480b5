//! The sections from which the page of the host and that of a service are put together.

use std::collections::BTreeSet;

use chrono::{DateTime, Local, Utc};

use super::aside::Aside;
use super::buttons::Visit;
use super::details::{self, Place};
use super::markup::{commit, escape, in_the_past, link, with_code, with_commands, with_links};
use super::{row, tone};
use crate::status::time::{ago, minute};
use crate::status::{ConditionWords, Conditions, HeadPart, HostStatus, Kind, Urgency};
use renew_core::decide::version::is_releases;
use renew_core::state::outdated::{CountedReport, TagState};

/// With more services than this, those that are not green come first.
const IN_ORDER_MAX: usize = 12;
/// The most services that the card of those which do not work names.
const FAILING_MAX: usize = 4;

/// The `links`, and the way out.
pub(super) fn navigation(visit: &Visit<'_>, links: &str) -> String {
    let name = escape(&visit.person.name);
    format!(
        "<nav>{links}<form method=\"post\" action=\"/logout\"><button>Log out {name}</button></form></nav>\n"
    )
}

pub(super) fn approvals(aside: Aside<'_>, now: DateTime<Utc>) -> String {
    let asking = Vec::from_iter(aside.conditions.with(Urgency::Decision).map(|it| &it.words));
    conditions(aside, "Waits for your approval", "wait", &asking, now)
}

/// The warnings and the newer tags.
pub(super) fn lesser_news(aside: Aside<'_>, status: &HostStatus) -> String {
    let mut html =
        conditions(aside, "Warnings", "wait", &Vec::from_iter(&status.warnings), status.at);
    html.extend(status.outdated().map(|it| newer_tags(&it, status.at)));
    html
}

/// What stands above the services. A failure that was undone is only a line in its row.
pub(super) struct Cards<'a> {
    /// What needs a human. That of a service which is down comes first.
    pub urgent: Vec<&'a ConditionWords>,
    /// The services that do not work, and have no other card. A deployment shows in its row.
    pub failing: Vec<&'a ConditionWords>,
}

impl<'a> Cards<'a> {
    pub fn of(status: &'a HostStatus, all: &'a Conditions) -> Cards<'a> {
        let bad = all.with(Urgency::Shown).filter(|it| it.kind == Kind::BadHealth);
        let mut failing = Vec::from_iter(bad.map(|it| &it.words));
        let mut urgent = Vec::from_iter(all.with(Urgency::Unknown).map(|it| &it.words));
        urgent.extend(status.needs_human.iter().filter(|it| it.meanwhile.is_none()));
        urgent.sort_by_key(|it| failing.iter().all(|down| down.service != it.service));
        failing.retain(|it| {
            !is_deployed(status, it) && urgent.iter().all(|card| card.service != it.service)
        });
        Cards { urgent, failing }
    }
}

fn is_deployed(status: &HostStatus, condition: &ConditionWords) -> bool {
    let mut deployed = status.services.iter().filter(|it| it.answers.is_deploying());
    deployed.any(|it| condition.service.as_ref() == Some(&it.name))
}

/// One card for all services that do not work.
pub(super) fn failing(aside: Aside<'_>, items: &[&ConditionWords]) -> String {
    if items.is_empty() {
        return String::new();
    }
    let mut html = String::new();
    for item in items.iter().take(FAILING_MAX) {
        let name = aside.name(item.service.as_deref().unwrap_or_default());
        html += &format!("<p><b>{name}</b>: {}</p>", escape(&item.message));
    }
    let more = items.len().checked_sub(FAILING_MAX).filter(|more| *more > 0);
    html.extend(more.map(|more| format!("<p>and {more} more</p>")));
    format!("<h2>Not working</h2>\n<article class=\"bad\">{html}</article>\n")
}

/// A longer subject would push the services off the first screen of a phone.
const SUBJECT_CHARS_MAX: usize = 80;

/// The newest commit, and whether it runs.
pub(super) fn head(aside: Aside<'_>, status: &HostStatus) -> String {
    let answer = status.answer();
    let mut html = format!("<article id=\"head\" class=\"{}\">", tone::of_commit(answer.result));
    if let Some(HeadPart { commit: id, subject, author, at, url }) = status.head_part() {
        let age = at.map(|at| format!(", {}", ago(at, status.at))).unwrap_or_default();
        let branch = if status.pushed.is_some() { "a push" } else { &aside.config.repo.branch };
        let origin = escape(&format!("{author}{age}, in {branch}"));
        let subject = match subject.char_indices().nth(SUBJECT_CHARS_MAX) {
            Some((end, _)) => format!("{}…", &subject[..end]),
            None => subject,
        };
        let (id, subject) = (commit(&id, url), escape(&subject));
        html += &format!("<p>{id} <b>{subject}</b> <small>{origin}</small></p>");
    }
    let is_undone = aside.conditions.with(Urgency::CanWait).next().is_some();
    let message =
        aside.html(&if is_undone { in_the_past(&answer.message) } else { answer.message });
    html += &format!("<p><strong>{}</strong> {message}</p>", answer.result);
    if let Some(push) = &status.pushed {
        let text = format!("The target is {} ({}).", push.message, ago(push.at, status.at));
        html += &format!("<p>{}</p>", with_code(&text));
    }
    html + "</article>\n"
}

pub(super) fn services(aside: Aside<'_>, status: &HostStatus, place: Place) -> String {
    let mut all = Vec::from_iter(&status.services);
    if all.len() > IN_ORDER_MAX {
        all.sort_by_cached_key(|it| {
            (it.answers.is_green(), !it.answers.is_ailing(), it.answers.git())
        });
    }
    let mut html = row::HEADINGS.to_owned();
    for stored in all {
        let Some(service) = aside.config.service(&stored.name) else { continue };
        let service = service.with_settings(&stored.record.settings.latest);
        let (name, row) = (escape(&stored.name), row::summary(aside, stored));
        let details = details::list(aside, &service, status, stored, place);
        let open = if place == Place::OwnPage { " open" } else { "" };
        html +=
            &format!("<details id=\"service-{name}\"{open}>{row}\n<dl>{details}</dl></details>\n");
    }
    html
}

/// Counts the services that are well, and names the gravest thing.
pub(super) fn headline(aside: Aside<'_>, status: &HostStatus, cards: &Cards<'_>) -> String {
    let Aside { config, conditions: all, visit } = aside;
    let answers = || status.services.iter().map(|stored| &stored.answers);
    let good = answers().filter(|it| it.is_green()).count();
    let deploying = answers().filter(|it| it.is_deploying()).count();
    let urgent = cards.urgent.iter().filter(|it| !is_deployed(status, it)).count();
    let later = all.with(Urgency::Decision).count();
    let went_back =
        BTreeSet::from_iter(all.with(Urgency::CanWait).flat_map(|it| &it.words.service));
    let is_unknown = all.with(Urgency::Shown).any(|it| it.kind == Kind::UnknownHealth);
    let is_shown = |name: &str| visit.is_none_or(|visit| visit.person.services.has(name));
    let total = config.here().filter(|it| is_shown(it.name.as_str())).count();
    let services = if total == 1 { "service" } else { "services" };
    let needs = match (urgent, cards.failing.len(), deploying, later) {
        (1, ..) => "1 thing needs you".to_owned(),
        (count @ 2.., ..) => format!("{count} things need you"),
        (0, count @ 1.., ..) => format!("{count} not working"),
        (0, 0, count @ 1.., _) => format!("{count} being deployed"),
        _ if is_unknown => "health not known".to_owned(),
        _ if went_back.len() > 1 => format!("{} were rolled back", went_back.len()),
        _ if let Some(name) = went_back.first() => format!("{name} was rolled back"),
        (.., 1) => "1 thing can wait".to_owned(),
        (.., count @ 2..) => format!("{count} things can wait"),
        _ if all.has_stop() => "something is stopped".to_owned(),
        _ if all.is_all_clear() => "nothing needs you".to_owned(),
        _ => "a change waits for you".to_owned(),
    };
    format!("{good} of {total} {services} as declared, {needs}")
}

pub(super) fn conditions(
    aside: Aside<'_>,
    heading: &str,
    class: &str,
    items: &[&ConditionWords],
    now: DateTime<Utc>,
) -> String {
    if items.is_empty() {
        return String::new();
    }
    let mut html = format!("<h2>{heading}</h2>\n");
    for item in items {
        let subject = item.service.as_deref().map_or("renew".to_owned(), |it| aside.name(it));
        let since = item.since.map(|at| format!(", {}", ago(at, now))).unwrap_or_default();
        html += &format!(
            "<article class=\"{class}\"><p><b>{subject}</b> <small>{}{since}</small></p>",
            escape(&item.reason)
        );
        for text in [&item.message].into_iter().chain(&item.meanwhile).chain([&item.resolution]) {
            html += &format!("<p>{}</p>", with_links(&with_commands(aside.config, text)));
        }
        html += &aside.buttons(&format!("{} {}", item.message, item.resolution));
        html += "</article>\n";
    }
    html
}

fn newer_tags(CountedReport { report, counts }: &CountedReport, now: DateTime<Utc>) -> String {
    let mut html = String::new();
    for entry in report.with(TagState::Outdated) {
        let [name, step, file] =
            [&entry.name(), &entry.step(), &entry.place()].map(|it| escape(it));
        let releases = link(entry.releases.as_deref().filter(|it| is_releases(it)));
        html += &format!("<p><b>{name}</b> {step} <small>{file}</small>{releases}</p>");
    }
    for entry in report.with(TagState::Unknown) {
        let why = escape(entry.reason.as_deref().unwrap_or_default());
        html += &format!("<p><b>{}</b> is unknown: {why}</p>", escape(&entry.name()));
    }
    let (counts, age) = (counts.in_words(), ago(report.checked_at, now));
    format!(
        "<h2>Newer tags</h2>\n<article>{html}<p><small>{counts}; checked {age}</small></p></article>\n"
    )
}

pub(super) fn footer(aside: Aside<'_>, status: &HostStatus) -> String {
    let mut lines = Vec::new();
    if let Some(live) = status.live.as_ref().filter(|_| aside.shows_host()) {
        let state =
            if live.config.rejected_since.is_some() { "does not load" } else { "is loaded" };
        let (version, since, path) = (&live.version, minute(live.since), &live.config.path);
        lines.push(format!("renew {version}, running since {since}; {path} {state}"));
        let parts = live.components.iter().map(|part| format!("{}: {}", part.name, part.state));
        lines.push(parts.collect::<Vec<_>>().join(", "));
    }
    lines.push(status.at.with_timezone(&Local).format("As of %Y-%m-%d %H:%M:%S %:z").to_string());
    let lines: String = lines.iter().map(|line| format!("<p>{}</p>", escape(line))).collect();
    format!("<footer>{lines}</footer>\n")
}
