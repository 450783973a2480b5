//! The words of a notice. Text from commits and containers never begins a line of its own, so it
//! cannot forge a mail header or a command to type.

use std::collections::BTreeSet;

use super::fit::{Piece, Role, cut};
use super::markup::Markup;
use renew_base::text::sanitize::{one_line, short_id};
use renew_core::events::{EventLevel, EventLine, EventName};
use renew_core::state::history::{ContainerEvidence, HistoryEntry, ImageChange};
use renew_core::state::snapshots::in_brief;

/// Length at which the title is cut. A header of a mail ends at 998 (RFC 5322, section 2.1.1).
const TITLE_BYTES_MAX: usize = 250;
/// Length at which the message is cut, so that a reader gets to the advice.
const MESSAGE_BYTES_MAX: usize = 1200;
/// The most lines of a program that are quoted, and the length of each.
const OUTPUT_LINES_MAX: usize = 5;
const OUTPUT_BYTES_MAX: usize = 200;
/// The most programs that are quoted.
const PROGRAMS_MAX: usize = 2;

/// Host, instance, service and what happened, in one line.
pub(super) fn title(line: &EventLine) -> String {
    // A change without a service is news about renew or its working tree, which its reason names.
    let is_own = line.service.is_none() && line.is(EventName::Changed);
    let what =
        if is_own || line.asks_approval() { line.reason.clone() } else { line.event.to_string() };
    let what = line.title.clone().unwrap_or_else(|| what.replace('_', " "));
    let service = line.service.as_deref().unwrap_or("renew");
    let whole = heading(&line.host, line.instance.as_deref(), service, &what);
    cut(&one_line(&whole), TITLE_BYTES_MAX)
}

/// A title from its parts.
pub(super) fn heading(host: &str, instance: Option<&str>, service: &str, what: &str) -> String {
    let instance = instance.map(|name| format!("/{name}")).unwrap_or_default();
    format!("{host}{instance}: {service} {what}")
}

/// The first line of the standard text.
pub(super) fn summary(line: &EventLine) -> Vec<Piece> {
    let mut pieces = message_pieces(&line.msg.replace('\n', " "));
    for piece in &mut pieces {
        piece.text = cut(&piece.text, MESSAGE_BYTES_MAX);
    }
    pieces
}

/// The standard text. The most important lines come first, since a phone shows few: the problem, the
/// program's own error, and one next step.
pub(super) fn body(line: &EventLine, markup: Markup) -> Vec<Piece> {
    let change = line.change.as_ref().filter(|_| line.service.is_some());
    let mut output = Vec::new();
    // A good change has the output of the container that it replaced, which is an earlier failure's.
    if let Some(change) = change.filter(|_| line.level != EventLevel::Info) {
        quote_programs(change, markup, &mut output);
    }
    if let Some(of_job) = &line.output {
        quote_output(&of_job.compose_service, of_job, markup, &mut output);
    }
    // Advice is left out if the message has it already, or if it only leads to the quoted output.
    let is_said = |part: &&str| {
        part.starts_with('`') && line.msg.ends_with(part)
            || !output.is_empty() && shows_output(part)
    };
    let advice =
        Vec::from_iter(line.resolution.split("; ").filter(|part| !is_said(part))).join("; ");
    let mut details = Vec::new();
    if line.reason != line.event.to_string() {
        details.push(format!("Reason: {}", line.reason_for_people()));
    }
    match change {
        Some(change) => describe_change(change, line, markup, &mut details),
        None => {
            details.extend(line.commit.as_deref().map(|id| format!("Commit: {}", short_id(id))))
        }
    }

    let next_line = |text: &String| format!("\n{}", one_line(text));
    let mut pieces = summary(line);
    pieces.extend(output.iter().map(|text| Piece::new(Role::Quotation, next_line(text))));
    if !advice.is_empty() {
        pieces.push(Piece::new(Role::Command, "\nWhat to do: "));
        pieces.extend(advice_pieces(&advice));
    }
    pieces.push(Piece::new(Role::Detail, String::from_iter(details.iter().map(next_line))));
    if let Some(service) = change.and(line.service.as_ref())
        && !advice.contains("`renew why ")
    {
        let pointer = format!("Details: `renew why {service}`");
        pieces.push(Piece::new(Role::Command, next_line(&pointer)));
    }
    pieces.extend(line.url.iter().map(|url| Piece::new(Role::Command, format!("\nPage: {url}"))));
    pieces
}

/// Sets the clause with the last command of a message apart. The command begins a piece, to outlast a cut.
fn message_pieces(text: &str) -> Vec<Piece> {
    let text = one_line(text);
    let Some(command) = text.rfind("`renew ") else { return vec![Piece::new(Role::Message, text)] };
    let clause = text[..command].rfind("; ").unwrap_or(command);
    vec![
        Piece::new(Role::Message, &text[..clause]),
        Piece::new(Role::InlineAdvice, &text[clause..command]),
        Piece::new(Role::InlineAdvice, &text[command..]),
    ]
}

/// Sets what advice has in backquotes apart from the words around it.
fn advice_pieces(text: &str) -> Vec<Piece> {
    let text = one_line(text);
    let mut rest = text.as_str();
    let mut pieces = Vec::new();
    while let Some((words, quoted)) = rest.split_once('`')
        && let Some((command, after)) = quoted.split_once('`')
    {
        pieces.push(Piece::new(Role::Advice, words));
        pieces.push(Piece::new(Role::Command, format!("`{command}`")));
        rest = after;
    }
    pieces.push(Piece::new(Role::Advice, rest));
    pieces
}

fn shows_output(advice: &str) -> bool {
    advice.starts_with("`renew why ") || advice.starts_with("look at `docker logs ")
}

fn quote_programs(change: &HistoryEntry, markup: Markup, lines: &mut Vec<String>) {
    let mut quoted = BTreeSet::new();
    for evidence in &change.evidence {
        let name = evidence.subject(&change.evidence);
        if quoted.len() < PROGRAMS_MAX && quoted.insert((&evidence.project, name.clone())) {
            quote_output(&name, evidence, markup, lines);
        }
    }
}

fn describe_change(
    change: &HistoryEntry,
    line: &EventLine,
    markup: Markup,
    lines: &mut Vec<String>,
) {
    lines.extend(change.set_aside.iter().map(|line| format!("Data: {}", in_brief(line))));
    if !change.beside_git {
        let about = change.author.as_ref().zip(change.subject.as_ref());
        let about = about.map(|(author, subject)| {
            format!(" by {}: {}", markup.quote(author), markup.quote(subject))
        });
        lines.push(format!(
            "Commit: {}{}",
            short_id(change.cause_commit()),
            about.unwrap_or_default()
        ));
    } else if let Some(commit) = line.commit.as_ref().filter(|_| line.level != EventLevel::Info) {
        lines.push(format!("At commit: {}", short_id(commit)));
    }
    lines.extend(change.causes.iter().map(|cause| format!("Cause: {cause}")));
    let mut listed = Vec::new();
    for action in &change.actions {
        if let Some(images) = image_change(&action.image).filter(|it| !listed.contains(it)) {
            let alike = change
                .actions
                .iter()
                .filter(|it| image_change(&it.image).as_ref() == Some(&images));
            let names = Vec::from_iter(alike.map(|it| it.compose_service.as_str())).join(", ");
            lines.push(format!("Image of {names}: {images}"));
            listed.push(images);
        }
        let link = action.image.releases().map(|address| format!("Releases: {address}"));
        lines.extend(link.filter(|link| !lines.contains(link)));
        let why = action.stopped_first.as_ref().map(|why| markup.quote(why));
        lines.extend(why.map(|why| format!("{} stopped first: {why}", action.compose_service)));
    }
}

/// Adds the last lines of the program, and then the last one of its failed health check.
fn quote_output(name: &str, evidence: &ContainerEvidence, markup: Markup, lines: &mut Vec<String>) {
    let (output, health) = (evidence.output_once(), &evidence.health);
    let quoted = |line: &String| markup.quote(&cut(line, OUTPUT_BYTES_MAX));
    let mut worded: Vec<String> =
        output.iter().filter(|it| it.contains(char::is_alphanumeric)).map(quoted).collect();
    match &worded.split_off(worded.len().saturating_sub(OUTPUT_LINES_MAX))[..] {
        [] => {}
        [only] => lines.push(format!("Last output of {name}: {only}")),
        several => {
            lines.push(format!("Last output of {name}:"));
            lines.extend(several.iter().map(|line| format!("| {line}")));
        }
    }
    // The check of renew's own container prints its advice below the error.
    let error = health.iter().rfind(|line| !line.trim_start().starts_with("-> "));
    lines.extend(error.map(|error| format!("Health check of {name}: {}", quoted(error))));
}

fn image_change(image: &ImageChange) -> Option<String> {
    let (before, declared) = (image.before.as_ref()?, image.declared.as_ref()?);
    if image.tried.is_none() && image.now.is_some() && image.now == image.running {
        return None;
    }
    if before != declared {
        return Some(format!("{before} → {declared}"));
    }
    if let Some(step) = image.step() {
        return Some(format!("{declared} {step}"));
    }
    let (old, new) = (image.running.as_ref()?, image.tried.as_ref().or(image.now.as_ref())?);
    (old != new).then(|| format!("{declared} {} → {}", short_id(old), short_id(new)))
}

/// Fills a template in one pass, so that a value cannot bring placeholders of its own.
pub(super) fn fill(
    template: &str,
    line: &EventLine,
    escape: impl Fn(&str) -> String,
) -> Vec<Piece> {
    let mut parts = template.split('{');
    let mut pieces = vec![Piece::new(Role::Frame, parts.next().unwrap_or_default())];
    for part in parts {
        let (name, rest) = part.split_once('}').unwrap_or_default();
        let Some(value) = value_of(name, line) else {
            pieces.push(Piece::new(Role::Frame, format!("{{{part}")));
            continue;
        };
        pieces.extend(value.iter().map(|piece| Piece::new(piece.role, escape(&piece.text))));
        pieces.push(Piece::new(Role::Frame, rest));
    }
    pieces
}

/// The value of a placeholder, in one line; `None` for any other name.
fn value_of(name: &str, line: &EventLine) -> Option<Vec<Piece>> {
    let event = line.event.to_string();
    let value = match name {
        "detail" => return Some(message_pieces(&line.msg)),
        "remedy" => return Some(advice_pieces(&line.resolution)),
        "title" => title(line),
        "url" => line.url.clone().unwrap_or_default(),
        "host" => line.host.clone(),
        "service" => line.service.clone().unwrap_or_default(),
        "event" => event,
        "result" => line.result.as_ref().map_or(event, ToString::to_string),
        "reason" => line.reason.clone(),
        "commit" => line.commit.clone().unwrap_or_default(),
        "author" => line.change.as_ref().and_then(|it| it.author.clone()).unwrap_or_default(),
        _ => return None,
    };
    Some(vec![Piece::new(Role::Frame, one_line(&value))])
}
