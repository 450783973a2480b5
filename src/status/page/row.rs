//! The row of a service: both answers, its recent changes, and the steps of a deployment.

use super::aside::Aside;
use super::markup::escape;
use super::{details, tone};
use crate::status::ServiceStatus;
use crate::status::time::{ago, rounded};
use renew_core::answers::ServiceAnswers;
use renew_core::decide::answers::AgainstGit;
use renew_core::state::runs::running_change::RunningChange;

/// The most changes in the strip of a row.
const STRIP_MAX: usize = 10;

pub(super) const HEADINGS: &str = "<div class=\"columns\"><span>Service</span><span>Git</span>\
    <span>Health</span><span>Version</span><span>Recent changes</span></div>\n";

pub(super) const LEGEND: &str = "<p class=\"legend\"><small>Recent changes, the newest last: \
    <span class=\"tick good\"></span>went well, <span class=\"tick wait\"></span>was not \
    verified or is held, <span class=\"tick bad\"></span>failed</small></p>\n";

pub(super) fn summary(aside: Aside<'_>, stored: &ServiceStatus) -> String {
    let answers = &stored.answers;
    let went_back = stored.record.data.listed().any(|it| it.set_aside_at().is_some());
    let data = if went_back { " <small>data set aside</small>" } else { "" };
    let paused = if stored.paused.is_some() { " <small>paused</small>" } else { "" };
    let below = match &answers.change {
        Some(change) => steps(answers, change),
        None => undone(aside, stored).or_else(|| note(aside, answers)).unwrap_or_default(),
    };
    format!(
        "<summary><b>{}{paused}{data}</b>{}<span class=\"version\">{}</span>\
         <span class=\"strip\">{}</span>{below}</summary>",
        aside.name(&stored.name),
        tone::badges(answers.git(), answers.health()),
        escape(&stored.named_versions()),
        strip(stored),
    )
}

/// A mark for each recent change, the newest last.
fn strip(stored: &ServiceStatus) -> String {
    let entries = &stored.history.entries;
    let mut html = String::new();
    for entry in entries.iter().skip(entries.len().saturating_sub(STRIP_MAX)) {
        let (class, title) = (tone::of_change(entry), details::summary(entry));
        html += &format!("<span class=\"tick {class}\" role=\"img\" title=\"{title}\"></span>");
    }
    let last = entries.back().map(|entry| ago(entry.last_at, stored.answers.at));
    html + &last.map(|last| format!(" <small>{last}</small>")).unwrap_or_default()
}

/// The steps of a deployment, each with the time that it took or has taken so far.
fn steps(answers: &ServiceAnswers, change: &RunningChange) -> String {
    let mut html = String::new();
    for (index, step) in change.steps.iter().enumerate() {
        let (class, words, end) = match change.steps.get(index + 1) {
            Some(next) => ("idle", step.words(), next.since),
            None => ("busy", change.line(answers.at), answers.at),
        };
        let (words, time) = (escape(&words), rounded(end.max(step.since) - step.since));
        html += &format!("<span class=\"step {class}\">{words} <small>({time})</small></span>");
    }
    format!("<span class=\"below\">{html}</span>")
}

/// Tells of a failure that is over.
fn undone(aside: Aside<'_>, stored: &ServiceStatus) -> Option<String> {
    let runs = aside.undone(&stored.name)?.meanwhile.as_deref()?;
    let failed = stored.history.entries.iter().rfind(|entry| !entry.quarantined.is_empty());
    let when = failed.map(|entry| format!(" {}", ago(entry.last_at, stored.answers.at)));
    let text = format!("A change failed{} and was rolled back; {runs}.", when.unwrap_or_default());
    Some(format!("<small class=\"below\">{}</small>", escape(&text)))
}

/// Explains the gravest answer among the compose services.
fn note(aside: Aside<'_>, answers: &ServiceAnswers) -> Option<String> {
    let notes = answers.all().into_iter().filter_map(|answer| {
        let name = answer.key.map_or(&answers.name, |key| &key.service);
        let text = match answer.detail(&answers.name) {
            Some(detail) if answer.git == AgainstGit::Failed => detail,
            Some(detail) => format!("{name}: {detail}"),
            None if answer.is_stopped => format!("{name} was stopped on purpose"),
            None => answer.health.is_bad().then(|| format!("{name} is {}", answer.health))?,
        };
        Some((answer.git, answer.health, text))
    });
    let (.., text) = notes.min()?;
    Some(format!("<small class=\"below\">{}</small>", aside.html(&text)))
}
