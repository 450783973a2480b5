//! Words the errors and warnings of a configuration file, grouped by cause.

use super::group::{Detail, Item, Line, by_cause};
use super::untrusted_text::one_line;
use renew_core::config::Diagnostic;

/// The advice below warnings that can be silenced.
pub const HOW_TO_SILENCE: &str =
    "To silence a warning, add its key to \"acknowledge\" in renew.json.";

/// Findings with one cause.
pub struct Paragraph<'d> {
    /// A line for each finding that is shown: `file:line:column: service: path: message (key)`.
    pub headlines: Vec<String>,
    /// The line about those that are not.
    pub rest: Option<String>,
    /// The hint; may be empty.
    pub hint: &'d str,
}

/// Groups findings. Services that have the same finding at the same place share a line.
pub fn paragraphs(findings: &[Diagnostic], detail: Detail) -> Vec<Paragraph<'_>> {
    let items: Vec<Item<'_>> = findings.iter().map(item).collect();
    let mut paragraphs = Vec::new();
    for group in by_cause(&items, detail) {
        let mut headlines = Vec::new();
        for Line { item_index, services: names } in &group.lines {
            let service = (!names.is_empty()).then(|| names.join(", "));
            let finding = Diagnostic { service, ..findings[*item_index].clone() };
            let key = finding.reason.as_deref().map(|key| key_behind(&finding.message, key));
            headlines.push(one_line(&finding.headline()) + &key.unwrap_or_default());
        }
        let (rest, hint) =
            (group.omitted.map(|omitted| omitted.line()), items[group.first_index].remedy);
        paragraphs.push(Paragraph { headlines, rest, hint });
    }
    paragraphs
}

/// The key in brackets, to follow a message that does not begin with it.
pub fn key_behind(message: &str, key: &str) -> String {
    if message.split(": ").next() == Some(key) { String::new() } else { format!(" ({key})") }
}

/// Logs warnings without their hints.
pub fn log_warnings(warnings: &[Diagnostic], detail: Detail) {
    for Paragraph { headlines, rest, .. } in paragraphs(warnings, detail) {
        headlines.into_iter().chain(rest).for_each(|line| log::warn!("{line}"));
    }
}

fn item(finding: &Diagnostic) -> Item<'_> {
    let Diagnostic { file, line, column, path, message, hint, reason, service, .. } = finding;
    Item {
        // An error has no key.
        cause: reason.as_ref().or(hint.as_ref()).unwrap_or(message).clone(),
        service: service.as_deref(),
        message: format!("{}:{line}:{column}: {path}: {message}", file.display()),
        remedy: hint.as_deref().unwrap_or_default(),
    }
}
