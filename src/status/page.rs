//! The status as one read-only HTML document. It is complete without its script, and refers to no
//! other resource. Every text passes through [`escape`].

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use chrono::{DateTime, Local, Utc};
use sha2::{Digest, Sha256};

use super::time::{ago, ahead, localize, minute, took};
use super::{Attention, HostStatus, ServiceStatus};
use crate::config::{Config, Service, hints};
use crate::decide::outcome::Outcome;
use crate::decide::version::is_releases;
use crate::decide::window::{Opening, opening};
use crate::problem::Cause;
use crate::secrets::hide;
use crate::state::DataCopy;
use crate::state::history::{HistoryEntry, PastAction};
use crate::sys::env::hostname;
use crate::text::sanitize::{one_line, short_id};
use crate::text::size::bytes;

/// The media type of the page.
pub const CONTENT_TYPE: &str = "text/html; charset=utf-8";

/// The changes before the last one that a row lists.
const EARLIER_MAX: usize = 4;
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
    let unreadable: Vec<Attention> = status.problems.iter().cloned().map(Attention::from).collect();
    let asking: Vec<Attention> = status.services.iter().filter_map(approval).collect();
    let (later, urgent): (Vec<_>, Vec<_>) =
        unreadable.iter().chain(&status.needs_human).partition(|part| part.can_wait());
    let (host, headline) =
        (escape(&hostname()), headline(config, status, urgent.len(), later.len() + asking.len()));
    let mut main = format!("<header><small>renew on {host}</small><h1>{headline}</h1></header>\n");
    main += &conditions(config, "Needs a human", "bad", &urgent, status.at);
    main += &conditions(config, "Can wait", "wait", &later, status.at);
    main +=
        &conditions(config, "Waits for your approval", "wait", &Vec::from_iter(&asking), status.at);
    main += "<h2>Services</h2>\n";
    if let Some(push) = &status.pushed {
        let (commit, when) = (short_id(&push.commit), ago(push.at, status.at));
        let text = with_code(&format!("The target is `{commit}`, {} ({when}).", push.message));
        main += &format!("<article class=\"wait\"><p>{text}</p></article>\n");
    }
    main += "<div class=\"columns\"><span>Service</span><span>State</span>\
             <span>Version</span><span>Commit</span><span>Last change</span><span>Next run</span></div>\n";
    for stored in &status.services {
        let Some(service) = config.service(&stored.name) else { continue };
        let (name, row) = (escape(&stored.name), row(status, stored));
        let details = details(
            config,
            &service.with_settings(&stored.record.settings.latest),
            stored,
            status.at,
        );
        main += &format!("<details id=\"service-{name}\">{row}\n<dl>{details}</dl></details>\n");
    }
    main += &conditions(config, "Warnings", "wait", &Vec::from_iter(&status.warnings), status.at);
    main += &footer(status);
    TEMPLATE.replacen("{main}", &main, 1).replacen("{title}", &format!("{host}: {headline}"), 1)
}

fn headline(config: &Config, status: &HostStatus, urgent: usize, later: usize) -> String {
    let results = status.services.iter().map(|stored| stored.state().parse());
    let good =
        results.filter(|result| matches!(result, Ok(Outcome::Ok | Outcome::Changed))).count();
    let all = config.here().count();
    let services = if all == 1 { "service" } else { "services" };
    let needs = match (urgent, later) {
        (0, 0) => "nothing needs you".to_owned(),
        (0, 1) => "1 thing can wait".to_owned(),
        (0, count) => format!("{count} things can wait"),
        (1, _) => "1 thing needs you".to_owned(),
        (count, _) => format!("{count} things need you"),
    };
    format!("{good} of {all} {services} as declared, {needs}")
}

/// The CSS class for a state.
fn tone(state: &str) -> &'static str {
    use Outcome::{
        Changed, Deferred, Failed, Held, Observed, Panicked, Paused, Quarantined, Refused,
        RolledBack, Skipped, Unverified,
    };
    match state.parse() {
        Ok(Outcome::Ok | Changed) => "good",
        Ok(Failed | Refused | RolledBack | Quarantined | Panicked) => "bad",
        Ok(Unverified | Deferred | Observed | Paused | Held | Skipped) | Err(()) => "wait",
    }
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

fn row(status: &HostStatus, stored: &ServiceStatus) -> String {
    let (state, commit) = (stored.state(), &stored.record.commit);
    let entry = stored.history.entries.iter().rfind(|entry| entry.cause_commit() == commit);
    let author = escape(entry.and_then(|entry| entry.author.as_deref()).unwrap_or_default());
    let commit = match commit.is_empty() {
        true => "none".to_owned(),
        false => format!("<code>{}</code> <small>{author}</small>", escape(short_id(commit))),
    };
    let version = escape(&stored.named_versions());
    let went_back = stored.record.data.listed().any(|it| it.set_aside_at().is_some());
    let aside = if went_back { " <small>data set aside</small>" } else { "" };
    let changed = stored.last_change().map_or("none".into(), |entry| ago(entry.last_at, status.at));
    let next = match status.live_of(&stored.name).is_some_and(|live| live.running.is_some()) {
        true => "running now".to_owned(),
        false => status.next_of(stored).map_or("none".into(), |at| ahead(at, status.at)),
    };
    format!(
        "<summary><b>{}{aside}</b><strong class=\"{}\">{}</strong>\
         <span data-label=\"Version\">{version}</span>\
         <span data-label=\"Commit\">{commit}</span>\
         <span data-label=\"Last change\">{changed}</span>\
         <span data-label=\"Next run\">{next}</span></summary>",
        escape(&stored.name),
        tone(&state),
        escape(&state.replace('_', " ")),
    )
}

/// The description list that an opened row shows.
fn details(
    config: &Config,
    service: &Service,
    stored: &ServiceStatus,
    now: DateTime<Utc>,
) -> String {
    let mut html =
        term("Reason", stored.error().map(|error| with_commands(config, &error.message)));
    if let Some(pause) = &stored.paused {
        let until = pause.until.map_or("it is resumed".to_owned(), minute);
        let why = pause.reason.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
        html += &term("Paused", [escape(&format!("until {until}{why}"))]);
    }
    let waits = stored
        .waits_beside_approval()
        .map(|wait| with_commands(config, &format!("{}: {}", wait.compose_service, wait.detail)));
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
    html += &term(
        "Building",
        stored
            .building
            .iter()
            .map(|it| escape(&format!("{}, begun {}", it.compose_service, ago(it.since, now)))),
    );
    html += &copies(config, stored);
    if let Some(entry) = stored.last_change() {
        html += &last_change(entry);
        let earlier = stored.history.entries.iter().rev().skip(1).take(EARLIER_MAX).map(summary);
        html += &term(
            "History",
            [stored.history.entries.iter().map(tick).collect::<String>()]
                .into_iter()
                .chain(earlier),
        );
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
    html + &term("Schedule", [escape(&service.schedule_text)])
}

fn last_change(entry: &HistoryEntry) -> String {
    let actions = entry.actions.iter().map(action);
    let mut html = term("Last change", [summary(entry)].into_iter().chain(actions));
    for evidence in &entry.evidence {
        for (name, lines) in [("Output", &evidence.output), ("Health check", &evidence.health)] {
            let text = lines.iter().map(|line| escape(line)).collect::<Vec<_>>().join("\n");
            let name = format!("{name} of {}", escape(&evidence.compose_service));
            html += &term(&name, (!text.is_empty()).then(|| format!("<pre>{text}</pre>")));
        }
    }
    html
}

/// The time, result and causes of a change.
fn summary(entry: &HistoryEntry) -> String {
    let mut causes = entry.causes.clone();
    if !entry.beside_git {
        let subject = entry.subject.as_deref().unwrap_or_default();
        causes.insert(0, format!("{} {subject}", short_id(entry.cause_commit())));
    }
    causes.extend(entry.actions.iter().filter_map(|it| it.image.step()));
    causes.extend((!entry.set_aside.is_empty()).then(|| "its data went back".to_owned()));
    let result = entry.result.to_string().replace('_', " ");
    escape(&format!("{}, {result}: {}", minute(entry.last_at), causes.join("; ")))
}

fn tick(entry: &HistoryEntry) -> String {
    let class = tone(&entry.result.to_string());
    format!("<span class=\"tick {class}\" role=\"img\" title=\"{}\"></span>", summary(entry))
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

fn link(releases: Option<&str>) -> String {
    releases
        .map(|it| format!(" <a href=\"{}\" rel=\"noreferrer\">releases</a>", escape(it)))
        .unwrap_or_default()
}

fn approval(ServiceStatus { name, record, .. }: &ServiceStatus) -> Option<Attention> {
    let request = record.approvals.request.as_ref()?;
    Some(Attention::new(
        Some(name),
        Cause::NeedsApproval.key(),
        request.changes.join("; "),
        request.advice(name),
    ))
}

/// The snapshots of a service, and the data that restores have set aside.
fn copies(config: &Config, ServiceStatus { name, copies, .. }: &ServiceStatus) -> String {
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
        set_aside.push(with_commands(config, &text));
    }
    term("Set aside", set_aside) + &term("Snapshots", snapshots)
}

fn image(reference: &str, id: Option<&str>) -> String {
    format!("{} <small>{}</small>", escape(reference), escape(short_id(id.unwrap_or_default())))
}

/// A term with its descriptions, which are HTML already; nothing if there are none.
fn term(name: &str, descriptions: impl IntoIterator<Item = String>) -> String {
    let list: String = descriptions.into_iter().map(|html| format!("<dd>{html}</dd>")).collect();
    if list.is_empty() { list } else { format!("<dt>{name}</dt>{list}\n") }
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

/// Like [`with_code`], and completes the commands so that they work in any directory.
fn with_commands(config: &Config, text: &str) -> String {
    with_code(&hints::with_path(text, &config.path))
}

/// Makes a link of each address of release notes that stands in brackets in some HTML.
fn with_links(html: &str) -> String {
    let linked = |part: &str| match part.split_once(')') {
        Some((address, rest)) if is_releases(address) => {
            format!("{}){rest}", link(Some(address)).trim_start())
        }
        _ => part.to_owned(),
    };
    html.split('(').map(linked).collect::<Vec<_>>().join("(")
}

/// Escapes a message, and marks the commands between its backticks.
fn with_code(text: &str) -> String {
    let (escaped, mut html) = (escape(&localize(text)), String::new());
    let mut rest = escaped.as_str();
    while let Some((before, tail)) = rest.split_once('`')
        && let Some((code, after)) = tail.split_once('`')
    {
        html += &format!("{before}<code>{code}</code>");
        rest = after;
    }
    html + rest
}

/// Makes a text safe as element content and inside double quotes, and hides secrets.
fn escape(text: &str) -> String {
    let text = one_line(&hide(text));
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_release_notes_become_links() {
        let html = super::with_links(
            "a (https://github.com/a/b/releases) (https://example.org/a/b/releases)",
        );
        let link = r#"<a href="https://github.com/a/b/releases" rel="noreferrer">releases</a>"#;
        assert_eq!(html, format!("a ({link}) (https://example.org/a/b/releases)"));
    }

    #[test]
    fn only_pairs_of_backticks_become_markup() {
        assert_eq!(
            super::with_code("<b a=\"&\"> `x <y>` and ` more"),
            "&lt;b a=&quot;&amp;&quot;&gt; <code>x &lt;y&gt;</code> and ` more"
        );
    }
}
