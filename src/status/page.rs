//! The status as one read-only HTML document. It is complete without its script, and refers to no
//! other resource.

mod details;
mod markup;
mod row;
mod tone;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use chrono::{DateTime, Local, Utc};
use sha2::{Digest, Sha256};

use super::time::{ago, minute};
use super::{Attention, Conditions, HeadPart, HostStatus, Kind, Urgency};
use crate::config::Config;
use crate::sys::env::hostname;
use markup::{Aside, commit, escape, with_code, with_commands, with_links};

/// The media type of the page.
pub const CONTENT_TYPE: &str = "text/html; charset=utf-8";

/// With more services than this, those that are not green come first.
const IN_ORDER_MAX: usize = 12;
const TEMPLATE: &str = include_str!("page/page.html");

/// The content security policy, which allows exactly the style and the script of the template.
pub fn security_policy() -> String {
    let [style, script] = ["style", "script"].map(|tag| {
        let (_, rest) = TEMPLATE.split_once(&format!("<{tag}>")).unwrap_or_default();
        let (content, _) = rest.split_once(&format!("</{tag}>")).unwrap_or_default();
        STANDARD.encode(Sha256::digest(content))
    });
    format!(
        "default-src 'none'; style-src 'sha256-{style}'; script-src 'sha256-{script}'; \
         connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; \
         frame-ancestors 'none'"
    )
}

/// Renders the page.
pub fn html(config: &Config, status: &HostStatus) -> String {
    render(config, status, &Conditions::of(status, &[], None))
}

/// The same with the conditions that the lists of the `status` leave out.
pub(crate) fn render(config: &Config, status: &HostStatus, all: &Conditions) -> String {
    let with = |urgency| Vec::from_iter(all.with(urgency).map(|it| &it.words));
    let (later, urgent): (Vec<_>, Vec<_>) =
        status.needs_human.iter().partition(|it| it.meanwhile.is_some());
    let (urgent, asking) = ([with(Urgency::Unknown), urgent].concat(), with(Urgency::Decision));
    let headline = headline(config, status, all, (urgent.len(), later.len() + asking.len()));
    let host = escape(&hostname());
    let mut main = format!("<header><small>renew on {host}</small><h1>{headline}</h1></header>\n");
    let aside = Aside { config, conditions: all };
    main += &head(aside, status);
    main += &conditions(config, "Needs a human", "bad", &urgent, status.at);
    main += &conditions(config, "Can wait", "wait", &later, status.at);
    main += &conditions(config, "Waits for your approval", "wait", &asking, status.at);
    main += "<h2>Services</h2>\n";
    main += &services(aside, status);
    main += &conditions(config, "Warnings", "wait", &Vec::from_iter(&status.warnings), status.at);
    main += &footer(status);
    TEMPLATE.replacen("{main}", &main, 1).replacen("{title}", &format!("{host}: {headline}"), 1)
}

/// The newest commit, and whether it runs.
fn head(aside: Aside<'_>, status: &HostStatus) -> String {
    let answer = status.answer();
    let mut html = format!("<article id=\"head\" class=\"{}\">", tone::of_commit(answer.result));
    if let Some(HeadPart { commit: id, subject, author, at, url }) = status.head_part() {
        let age = at.map(|at| format!(", {}", ago(at, status.at))).unwrap_or_default();
        let branch = if status.pushed.is_some() { "a push" } else { &aside.config.repo.branch };
        let origin = escape(&format!("{author}{age}, in {branch}"));
        let (id, subject) = (commit(&id, url), escape(&subject));
        html += &format!("<p>{id} <b>{subject}</b> <small>{origin}</small></p>");
    }
    let message = aside.html(&answer.message);
    html += &format!("<p><strong>{}</strong> {message}</p>", answer.result);
    if let Some(push) = &status.pushed {
        let text = format!("The target is {} ({}).", push.message, ago(push.at, status.at));
        html += &format!("<p>{}</p>", with_code(&text));
    }
    html + "</article>\n"
}

fn services(aside: Aside<'_>, status: &HostStatus) -> String {
    let mut all = Vec::from_iter(&status.services);
    if all.len() > IN_ORDER_MAX {
        all.sort_by_cached_key(|it| {
            (it.answers.is_green(), !it.answers.health().is_bad(), it.answers.git())
        });
    }
    let mut html = row::HEADINGS.to_owned();
    for stored in all {
        let Some(service) = aside.config.service(&stored.name) else { continue };
        let service = service.with_settings(&stored.record.settings.latest);
        let (name, row) = (escape(&stored.name), row::summary(aside, stored));
        let details = details::list(aside, &service, status, stored);
        html += &format!("<details id=\"service-{name}\">{row}\n<dl>{details}</dl></details>\n");
    }
    html
}

fn headline(
    config: &Config,
    status: &HostStatus,
    all: &Conditions,
    (urgent, later): (usize, usize),
) -> String {
    let answers = || status.services.iter().map(|stored| &stored.answers);
    let good = answers().filter(|it| it.is_green()).count();
    let deploying = answers().filter(|it| it.is_deploying()).count();
    let failing = all.with(Urgency::Shown).filter(|it| it.kind == Kind::BadHealth).count();
    let total = config.here().count();
    let services = if total == 1 { "service" } else { "services" };
    let needs = match (urgent, later) {
        _ if deploying > 0 => format!("{deploying} being deployed"),
        (0, _) if failing > 0 => format!("{failing} not working"),
        (0, 0) if all.is_all_clear() => "nothing needs you".to_owned(),
        (0, 0) => "a change waits for you".to_owned(),
        (0, 1) => "1 thing can wait".to_owned(),
        (0, count) => format!("{count} things can wait"),
        (1, _) => "1 thing needs you".to_owned(),
        (count, _) => format!("{count} things need you"),
    };
    format!("{good} of {total} {services} as declared, {needs}")
}

fn conditions(
    config: &Config,
    heading: &str,
    class: &str,
    items: &[&Attention],
    now: DateTime<Utc>,
) -> String {
    if items.is_empty() {
        return String::new();
    }
    let mut html = format!("<h2>{heading}</h2>\n");
    for item in items {
        let subject = escape(item.service.as_deref().unwrap_or("renew"));
        let since = item.since.map(|at| format!(", {}", ago(at, now))).unwrap_or_default();
        html += &format!(
            "<article class=\"{class}\"><p><b>{subject}</b> <small>{}{since}</small></p>",
            escape(&item.reason)
        );
        for text in [&item.message].into_iter().chain(&item.meanwhile).chain([&item.resolution]) {
            html += &format!("<p>{}</p>", with_links(&with_commands(config, text)));
        }
        html += "</article>\n";
    }
    html
}

fn footer(status: &HostStatus) -> String {
    let mut lines = Vec::new();
    if let Some(live) = &status.live {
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
