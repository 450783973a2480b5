//! Assigns ids to runs, and tracks the requested, current and last run of each service.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};

use crate::problem::Problem;
use crate::state::history::ProblemSince;
use crate::status::{LiveEnd, LiveRun, LiveService};

/// The runs of one daemon process.
#[derive(Debug)]
pub struct RunTracker {
    /// The prefix of all ids.
    start: String,
    count: u64,
    services: BTreeMap<String, ServiceRuns>,
}

#[derive(Debug, Default)]
struct ServiceRuns {
    wanted: Option<String>,
    running: Option<LiveRun>,
    skipped: u64,
    last: Option<LiveEnd>,
}

impl RunTracker {
    /// Creates a tracker whose ids begin with the start time, so they differ between processes.
    #[must_use]
    pub fn begin(at: DateTime<Utc>) -> RunTracker {
        let start = at.format("%Y%m%dT%H%M%SZ").to_string();
        RunTracker { start, count: 0, services: BTreeMap::new() }
    }

    /// Tracks these services and forgets all others.
    pub fn keep<'s>(&mut self, services: impl Iterator<Item = &'s str>) {
        let mut before = std::mem::take(&mut self.services);
        let kept = services.map(|name| (name.to_owned(), before.remove(name).unwrap_or_default()));
        self.services = kept.collect();
        // A removed service is tracked until its run ends.
        self.services.extend(before.into_iter().filter(|(_, entry)| entry.running.is_some()));
    }

    /// Records a request for a run and returns the run's id. All requests before it begins share
    /// it.
    pub fn wanted(&mut self, service: &str) -> String {
        if let Some(id) = self.services.get(service).and_then(|entry| entry.wanted.clone()) {
            return id;
        }
        let id = self.id();
        self.services.entry(service.to_owned()).or_default().wanted = Some(id.clone());
        id
    }

    /// Records the start of a run and returns its id.
    pub fn begins(&mut self, service: &str, trigger: &str, at: DateTime<Utc>) -> String {
        let wanted = self.services.get_mut(service).and_then(|entry| entry.wanted.take());
        let id = wanted.unwrap_or_else(|| self.id());
        let run = LiveRun { run: id.clone(), trigger: trigger.to_owned(), since: at };
        self.services.entry(service.to_owned()).or_default().running = Some(run);
        id
    }

    /// Counts a skipped tick.
    pub fn skipped(&mut self, service: &str) {
        self.services.entry(service.to_owned()).or_default().skipped += 1;
    }

    /// Records the end of a run. A repeated problem keeps the time of its first occurrence.
    pub fn ended(
        &mut self,
        service: &str,
        result: &str,
        problem: Option<&Problem>,
        at: DateTime<Utc>,
    ) {
        let Some(entry) = self.services.get_mut(service) else { return };
        if let Some(run) = entry.running.take() {
            let known = entry.last.take().and_then(|last| last.error);
            let error =
                problem.map(|problem| ProblemSince::continuing(known.as_slice(), problem, at));
            entry.last = Some(LiveEnd { run: run.run, result: result.to_owned(), at, error });
        }
    }

    /// Records that a run starts over under the same id.
    pub fn restarts(&mut self, service: &str) {
        let Some(entry) = self.services.get_mut(service) else { return };
        if let Some(run) = entry.running.take() {
            entry.wanted.get_or_insert(run.run);
        }
    }

    /// The live status of a service whose next tick is `next`.
    #[must_use]
    pub fn live(&self, name: &str, next: Option<DateTime<Utc>>) -> LiveService {
        let entry = self.services.get(name);
        LiveService {
            name: name.to_owned(),
            next,
            running: entry.and_then(|entry| entry.running.clone()),
            wanted: entry.and_then(|entry| entry.wanted.clone()),
            skipped: entry.map_or(0, |entry| entry.skipped),
            last: entry.and_then(|entry| entry.last.clone()),
        }
    }

    fn id(&mut self) -> String {
        self.count += 1;
        format!("{}-{}", self.start, self.count)
    }
}

#[cfg(test)]
mod tests {
    use chrono::DateTime;

    use super::RunTracker;
    use crate::problem::{Cause, Problem};

    #[test]
    fn what_goes_on_being_wrong_is_so_since_it_began() {
        let mut runs = RunTracker::begin(DateTime::UNIX_EPOCH);
        let [gone, full] =
            ["gone", "full"].map(|reason| Problem::engine(Cause::from_key(reason), reason, "wait"));
        for (second, problem, since) in [
            (10, Some(&gone), Some(10)),
            (20, Some(&gone), Some(10)),
            (30, Some(&full), Some(30)),
            (40, None, None),
            (50, Some(&full), Some(50)),
        ] {
            let at = DateTime::from_timestamp(second, 0).unwrap();
            runs.begins("app", "schedule", at);
            runs.ended("app", "failed", problem, at);
            let error = runs.live("app", None).last.and_then(|last| last.error);
            assert_eq!(error.map(|error| error.since.timestamp()), since, "{second}");
        }
    }

    #[test]
    fn who_asks_before_a_run_begins_gets_that_one_and_who_asks_later_the_next() {
        let at = DateTime::UNIX_EPOCH;
        let mut runs = RunTracker::begin(at);
        runs.keep(["app", "side"].into_iter());
        let first = runs.wanted("app");
        assert_eq!(first, "19700101T000000Z-1");
        assert_eq!(runs.wanted("app"), first);
        assert_eq!(runs.begins("app", "request", at), first);
        let second = runs.wanted("app");
        assert_ne!(second, first);
        runs.skipped("app");
        runs.ended("app", "changed", None, at);
        let live = runs.live("app", None);
        assert_eq!(live.last.map(|end| (end.run, end.result)), Some((first, "changed".into())));
        assert_eq!((live.wanted.as_ref(), live.skipped), (Some(&second), 1));
        assert_eq!(runs.begins("app", "schedule", at), second);
        runs.restarts("app");
        assert!(runs.live("app", None).running.is_none());
        assert_eq!(runs.begins("app", "schedule", at), second, "it goes on under its id");
        // It leaves the configuration while it runs.
        runs.keep(["side"].into_iter());
        assert!(runs.live("app", None).running.is_some());
        runs.ended("app", "changed", None, at);
        runs.keep(["side"].into_iter());
        assert!(runs.live("app", None).last.is_none());
    }
}
