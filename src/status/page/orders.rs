//! Who has given which order to a service, and what came of it. That follows from the events, so it
//! outlasts a restart and includes the commands on the host.

use chrono::TimeDelta;

use super::aside::Aside;
use super::markup::{escape, with_code, with_commands};
use super::tone;
use crate::status::time::ago;
use crate::status::{HostStatus, ServiceStatus};
use renew_base::problem::Cause;
use renew_core::events::{EventLine, EventName, JOB};
use renew_core::state::StoredKey::Known;
use renew_core::state::jobs::Job;

/// The most orders that are listed.
const LISTED_MAX: usize = 10;
/// The time for which the last order stands at the top, and for which it stays in view there.
const SHOWN_FOR: TimeDelta = TimeDelta::minutes(10);
const IN_VIEW_FOR: TimeDelta = TimeDelta::seconds(30);

/// The orders among the events of a service.
pub(super) struct Orders<'a> {
    pub status: &'a HostStatus,
    pub service: &'a str,
    pub lines: &'a [EventLine],
}

/// What has come of an order.
struct Fate {
    class: &'static str,
    words: String,
    /// What its run has reported.
    news: String,
}

impl Fate {
    fn new(class: &'static str, words: impl Into<String>) -> Fate {
        Fate { class, words: words.into(), news: String::new() }
    }
}

impl Orders<'_> {
    /// The card of the last order from a page, while that is news.
    pub fn latest(&self, aside: Aside<'_>) -> String {
        let last = self.all().next().filter(|it| it.run.is_some() && it.uid.is_none());
        let Some(order) = last else { return String::new() };
        let Fate { class, words, news } = self.fate(order);
        let age = self.status.at - self.of_run(order).last().unwrap_or(order).ts;
        let is_superseded = self
            .lines
            .iter()
            .any(|it| it.seq > order.seq && it.run != order.run && it.change.is_some());
        if class != "busy" && (age > SHOWN_FOR || is_superseded) {
            return String::new();
        }
        let text = format!("{words} {news}");
        format!(
            "<article id=\"order\" class=\"{class}{}\" role=\"status\"><p><b>{}</b></p><p>{}</p>{}</article>\n",
            if age < IN_VIEW_FOR { " recent" } else { "" },
            escape(&order.msg),
            with_commands(aside.config, &text),
            aside.buttons(&text),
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

    /// `None` if the service has left, or cannot be read.
    fn stored(&self) -> Option<&ServiceStatus> {
        self.status.services.first()
    }

    /// The newest first.
    fn all(&self) -> impl Iterator<Item = &EventLine> {
        self.lines.iter().rev().filter(|line| line.is(EventName::Operator))
    }

    /// What has followed an order.
    fn of_run<'l>(&'l self, order: &'l EventLine) -> impl Iterator<Item = &'l EventLine> {
        self.lines.iter().filter(|line| line.run == order.run && !line.is(EventName::Operator))
    }

    fn fate(&self, order: &EventLine) -> Fate {
        // An order that fails says so with its cause, before its run reports anything.
        if let Some(first) = self.of_run(order).next().filter(|it| it.is(EventName::Note))
            && !matches!(Cause::from_key(&first.reason), Cause::Unknown(_))
        {
            return Fate::new("bad", &first.msg);
        }
        let Some(end) = self.of_run(order).find(|line| line.is(EventName::RunEnded)) else {
            return self.progress(order);
        };
        match &end.result {
            _ if order.reason == JOB => self.of_job(order, end),
            Some(Known(result)) => {
                let report = self.of_run(order).find(|it| it.result.is_some() && it.seq != end.seq);
                // A failure that was known before gets no line.
                let known = self.stored().and_then(ServiceStatus::error).map(|it| &it.message);
                let news = report.map(|line| &line.msg).or(known).map_or("", String::as_str);
                Fate {
                    news: news.trim_start_matches(&format!("{result}: ")).to_owned(),
                    ..Fate::new(
                        tone::of_run(*result),
                        format!("Result: {}.", result.name().replace('_', " ")),
                    )
                }
            }
            _ => Fate::new("wait", &end.msg),
        }
    }

    fn progress(&self, order: &EventLine) -> Fate {
        let live = self.status.live_of(self.service);
        match live.map(|it| (&it.wanted, it.running.as_ref().map(|run| &run.run))) {
            Some((_, running)) if running == order.run.as_ref() => Fate::new(
                "busy",
                self.stored()
                    .and_then(|it| it.answers.progress())
                    .unwrap_or("It is under way.".to_owned()),
            ),
            Some((wanted, _)) if *wanted == order.run => {
                Fate::new("busy", "It waits for its turn.")
            }
            _ => Fate::new("wait", "Its result is not known: renew was stopped meanwhile."),
        }
    }

    /// The state of a job has only its last run, so an earlier order gets no result.
    fn of_job(&self, order: &EventLine, end: &EventLine) -> Fate {
        let is_own = |began| (order.ts..=end.ts).contains(&began);
        for Job { key, running, last, .. } in self.stored().iter().flat_map(|it| &it.jobs) {
            let name = &key.service;
            if running.as_ref().is_some_and(|it| is_own(it.since)) {
                return Fate::new("busy", format!("{name} runs."));
            }
            match last.as_ref().filter(|it| is_own(it.began)).map(|it| &it.failure) {
                Some(Some(why)) => return Fate::new("bad", format!("{name} {why}.")),
                Some(None) => return Fate::new("good", format!("{name} has succeeded.")),
                None => {}
            }
        }
        Fate::new("idle", "It was started.")
    }
}
