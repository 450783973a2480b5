//! The words of a notice. Text from commits and containers never begins a line of its own, so it
//! cannot forge a mail header or a command to type.

use std::collections::BTreeSet;

use super::markup::Markup;
use crate::config::notify::PLACEHOLDERS;
use crate::events::{EventLevel, EventLine, EventName};
use crate::state::data::in_brief;
use crate::state::history::{ContainerEvidence, HistoryEntry, ImageChange};
use crate::text::sanitize::{one_line, short_id};

/// Length at which the message is cut, so that the advice fits Discord's limit too.
const MESSAGE_BYTES_MAX: usize = 1200;
/// The most lines of a program that are quoted, and the length of each.
const OUTPUT_LINES_MAX: usize = 5;
const OUTPUT_BYTES_MAX: usize = 200;
/// The most programs that are quoted, so that the advice after them is not cut off.
const PROGRAMS_MAX: usize = 2;

/// Host, instance, service and what happened.
pub(super) fn title(line: &EventLine) -> String {
    // A change without a service is news about renew or its working tree, which its reason names.
    let is_own = line.service.is_none() && line.is(EventName::Changed);
    let what =
        if is_own || line.asks_approval() { line.reason.clone() } else { line.event.to_string() };
    let what = line.title.as_deref().map_or(what.replace('_', " "), one_line);
    heading(&line.host, line.instance.as_deref(), line.service.as_deref().unwrap_or("renew"), &what)
}

/// A title from its parts.
pub(super) fn heading(host: &str, instance: Option<&str>, service: &str, what: &str) -> String {
    let instance = instance.map(|name| format!("/{name}")).unwrap_or_default();
    format!("{host}{instance}: {service} {what}")
}

/// The standard text. The most important lines come first, since a phone shows few and presets cut the end:
/// the problem, the program's own error, and one next step.
pub(super) fn body(line: &EventLine, markup: Markup) -> String {
    let mut lines = vec![cut(&line.msg.replace('\n', " "), MESSAGE_BYTES_MAX)];
    let change = line.change.as_ref().filter(|_| line.service.is_some());
    // A good change has the output of the container that it replaced, which is an earlier failure's.
    if let Some(change) = change.filter(|_| line.level != EventLevel::Info) {
        quote_programs(change, markup, &mut lines);
    }
    let has_output = lines.len() > 1;
    let advice = if has_output { next_step(&line.resolution) } else { line.resolution.clone() };
    lines.extend((!advice.is_empty()).then(|| format!("What to do: {advice}")));
    if line.reason != line.event.to_string() {
        lines.push(format!("Reason: {}", line.reason));
    }
    match change.zip(line.service.as_ref()) {
        Some((change, service)) => {
            describe_change(change, line.level, markup, &mut lines);
            let is_named = advice.contains("`renew why ");
            lines.extend((!is_named).then(|| format!("Details: `renew why {service}`")));
        }
        None => lines.extend(line.commit.as_deref().map(|id| format!("Commit: {}", short_id(id)))),
    }
    lines.iter().map(|text| one_line(text)).collect::<Vec<_>>().join("\n")
}

/// Advice without the parts that only lead to the output, which the notice quotes.
fn next_step(resolution: &str) -> String {
    let shows_output =
        |part: &&str| part.starts_with("`renew why ") || part.starts_with("look at `docker logs ");
    resolution.split("; ").filter(|part| !shows_output(part)).collect::<Vec<_>>().join("; ")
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
    level: EventLevel,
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
    } else if level != EventLevel::Info {
        lines.push(format!("At commit: {}", short_id(&change.commit)));
    }
    lines.extend(change.causes.iter().map(|cause| format!("Cause: {cause}")));
    for action in &change.actions {
        let images = image_change(&action.image);
        lines.extend(images.map(|images| format!("Image of {}: {images}", action.compose_service)));
        lines.extend(action.image.releases().map(|address| format!("Releases: {address}")));
        let why = action.stopped_first.as_ref().map(|why| markup.quote(why));
        lines.extend(why.map(|why| format!("{} stopped first: {why}", action.compose_service)));
    }
}

/// Adds the last lines of the program, and then the last one of its health check.
fn quote_output(
    name: &str,
    ContainerEvidence { output, health, .. }: &ContainerEvidence,
    markup: Markup,
    lines: &mut Vec<String>,
) {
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
    lines.extend(health.last().map(|last| format!("Health check of {name}: {}", quoted(last))));
}

fn image_change(image: &ImageChange) -> Option<String> {
    let (before, declared) = (image.before.as_ref()?, image.declared.as_ref()?);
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
pub(super) fn fill(template: &str, line: &EventLine, escape: impl Fn(&str) -> String) -> String {
    let event = line.event.to_string();
    let result = line.result.as_ref().map_or_else(|| event.clone(), ToString::to_string);
    let values: [&str; PLACEHOLDERS.len()] = [
        &line.host,
        line.service.as_deref().unwrap_or_default(),
        &event,
        &result,
        &line.reason,
        line.commit.as_deref().unwrap_or_default(),
        line.change.as_ref().and_then(|change| change.author.as_deref()).unwrap_or_default(),
        &line.msg,
        &line.resolution,
    ];
    let mut pieces = template.split('{');
    let mut filled = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (name, rest) = piece.split_once('}').unwrap_or_default();
        match PLACEHOLDERS.iter().position(|known| *known == name) {
            Some(index) => filled.extend([&escape(&one_line(values[index])), rest]),
            None => filled.extend(["{", piece]),
        }
    }
    filled
}

/// Cuts a text to `bytes_max`, which meets a limit in characters or UTF-16 units as well.
pub(super) fn cut(text: &str, bytes_max: usize) -> String {
    if text.len() <= bytes_max {
        return text.to_owned();
    }
    let room = bytes_max.saturating_sub('…'.len_utf8());
    let end = (0..=room).rfind(|end| text.is_char_boundary(*end)).unwrap_or_default();
    format!("{}…", &text[..end])
}
