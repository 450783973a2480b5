//! The daemon's log as a reader of the event stream. A lasting problem is also logged once after a
//! start, and then again at growing intervals.

use std::collections::BTreeMap;
use std::sync::Mutex;

use chrono::{DateTime, Utc};
use log::Level;

use crate::status::time::localize;
use renew_base::problem::Cause;
use renew_base::sys::threads::mutex::locked;
use renew_core::decide::repeat::is_due;
use renew_core::events::{self, EventLevel, EventLine, EventName, Novelty};

/// Logs the events of this process from now on.
pub fn log_events() {
    let lines = Mutex::new(LogLines::default());
    events::subscribe(move |_, event, novelty| {
        let level = if event.level == EventLevel::Info { Level::Info } else { Level::Warn };
        if let Some(text) = locked(&lines).text(event, novelty) {
            log::log!(level, "{}", localize(&text));
        }
    });
}

/// The time at which each open problem was last logged: by service, or by `~` and the reason.
#[derive(Default)]
struct LogLines(BTreeMap<String, DateTime<Utc>>);

impl LogLines {
    fn text(&mut self, event: &EventLine, novelty: Novelty) -> Option<String> {
        // The reloader logs all errors of the file, and the event has only the first.
        if event.is(EventName::ConfigRejected) {
            return None;
        }
        let mut text = event.service.as_ref().map(|name| format!("{name}: ")).unwrap_or_default();
        if event.is(EventName::RolledBack) {
            text.push_str("a change was rolled back: ");
        }
        text.push_str(&event.msg);
        if !event.resolution.is_empty() {
            text = format!("{text}; {}", event.resolution);
        }
        let mut key = event.service.clone().unwrap_or_else(|| format!("~{}", event.reason));
        key.extend((Cause::from_key(&event.reason) == Cause::StaysUnhealthy).then_some("/health"));
        if event.is(EventName::Recovered) {
            self.0.remove(&key);
        }
        let Some(since) = event.since.filter(|_| event.level != EventLevel::Info) else {
            return (novelty == Novelty::New).then_some(text);
        };
        if novelty == Novelty::Repeated {
            if self.0.get(&key).is_some_and(|logged| !is_due(since, *logged, event.ts)) {
                return None;
            }
            text = format!("{text} (since {})", since.format("%Y-%m-%d %H:%M UTC"));
        }
        self.0.insert(key, event.ts);
        Some(text)
    }
}

#[cfg(test)]
mod tests {
    use chrono::TimeDelta;

    use super::LogLines;
    use renew_core::events::{EventLine, Novelty};

    #[test]
    fn a_lasting_problem_is_logged_less_and_less_often_and_after_a_start() {
        let mut event: EventLine =
            serde_json::from_str(include_str!("../../tests/golden/event-v1.json")).unwrap();
        let mut lines = LogLines::default();
        assert_eq!(
            lines.text(&event, Novelty::New).unwrap(),
            "shop: a change was rolled back: web exited; push a fix"
        );
        let mut logged = Vec::new();
        for minute in 1..=300 {
            event.ts += TimeDelta::minutes(1);
            logged.extend(lines.text(&event, Novelty::Repeated).map(|_| minute));
        }
        assert_eq!(logged, [60, 120, 240]);
        assert!(lines.text(&event, Novelty::New).is_some(), "news is always logged");
        let after_start = LogLines::default().text(&event, Novelty::Repeated).unwrap();
        assert!(after_start.ends_with("(since 2026-03-01 03:00 UTC)"), "{after_start}");
    }
}
