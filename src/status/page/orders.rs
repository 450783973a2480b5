//! Who has given which order to a service, and what came of it. That follows from the events, so it
//! outlasts a restart and includes the commands on the host.

use chrono::TimeDelta;

use super::markup::{escape, with_code};
use super::tone;
use crate::status::time::ago;
use crate::status::{HostStatus, ServiceStatus};
use renew_core::decide::outcome::Outcome;
use renew_core::events::{EventLine, EventName};
use renew_core::state::StoredKey::Known;

/// The most orders that are listed.
const LISTED_MAX: usize = 10;
/// The time for which the last order stands at the top, and for which it stays in view there.
const SHOWN_FOR: TimeDelta = TimeDelta::minutes(10);
const IN_VIEW_FOR: TimeDelta = TimeDelta::seconds(30);

/// The orders among the events of a service.
pub(super) struct Orders<'a> {
    pub status: &'a HostStatus,
    pub stored: &'a ServiceStatus,
    pub lines: &'a [EventLine],
}

/// What has come of an order.
struct Fate {
    class: &'static str,
    words: String,
}

impl Orders<'_> {
    /// The card of the last order that has asked for a run, while that is news.
    pub fn latest(&self) -> String {
        let Some(order) = self.all().find(|it| it.run.is_some()) else { return String::new() };
        let Fate { class, words } = self.fate(order);
        let age = self.status.at - self.of_run(order).last().unwrap_or(order).ts;
        if class != "busy" && age > SHOWN_FOR {
            return String::new();
        }
        format!(
            "<article id=\"order\" class=\"{class}{}\" role=\"status\"><p><b>{}</b></p><p>{}</p></article>\n",
            if age < IN_VIEW_FOR { " recent" } else { "" },
            escape(&order.msg),
            with_code(&words)
        )
    }

    /// The list of the last ones.
    pub fn list(&self) -> String {
        let mut html = String::new();
        for order in self.all().take(LISTED_MAX) {
            let fate = order.run.as_ref().map(|_| self.fate(order).words).unwrap_or_default();
            let aside = with_code(&format!("{}. {fate}", ago(order.ts, self.status.at)));
            html += &format!("<p>{} <small>{aside}</small></p>", escape(&order.msg));
        }
        if html.is_empty() {
            html
        } else {
            format!("<h2>Who has acted</h2>\n<article class=\"idle\">{html}</article>\n")
        }
    }

    fn all(&self) -> impl Iterator<Item = &EventLine> {
        self.lines.iter().rev().filter(|line| line.is(EventName::Operator))
    }

    fn of_run<'l>(&'l self, order: &'l EventLine) -> impl Iterator<Item = &'l EventLine> {
        self.lines.iter().filter(|line| line.run == order.run)
    }

    fn fate(&self, order: &EventLine) -> Fate {
        let fate = |class, words: &str| Fate { class, words: words.to_owned() };
        let Some(end) = self.of_run(order).find(|line| line.is(EventName::RunEnded)) else {
            let live = self.status.live_of(&self.stored.name);
            return match live.map(|it| (&it.wanted, it.running.as_ref().map(|run| &run.run))) {
                Some((_, running)) if running == order.run.as_ref() => fate(
                    "busy",
                    &self.stored.answers.progress().unwrap_or("It is under way.".to_owned()),
                ),
                Some((wanted, _)) if *wanted == order.run => fate("busy", "It waits for its turn."),
                _ => fate("wait", "Its result is not known: renew was stopped meanwhile."),
            };
        };
        let failure = self
            .of_run(order)
            .find(|it| it.is(EventName::Note) && end.result == Some(Known(Outcome::Skipped)));
        if let Some(failure) = failure {
            return fate("bad", &failure.msg);
        }
        let jobs = self.stored.job_parts();
        let job = jobs.iter().find(|it| {
            order.reason == "job" && order.msg.ends_with(&format!(": {}", it.compose_service))
        });
        match (job, &end.result) {
            (Some(_), _) if self.all().next().is_some_and(|last| last.seq != order.seq) => {
                fate("good", "It was started.")
            }
            (Some(job), _) if job.running_since.is_some() => {
                fate("busy", &job.describe(self.status.at))
            }
            (Some(job), _) => job.failure.as_ref().map_or_else(
                || fate("good", &job.describe(self.status.at)),
                |why| fate("bad", why),
            ),
            (None, Some(Known(result))) => {
                let news =
                    self.of_run(order).find(|line| line.result.is_some() && line.seq != end.seq);
                let news = news.map(|line| format!(": {}", line.msg)).unwrap_or_default();
                fate(
                    tone::of_run(*result),
                    &format!("Its run has ended as {}{news}.", result.name().replace('_', " ")),
                )
            }
            (None, _) => fate("wait", &end.msg),
        }
    }
}
