//! Assigns ids to runs, and tracks the requested, current and last run of each service.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chrono::{DateTime, Utc};

use crate::status::{LiveEnd, LiveRun, LiveService};
use renew_base::maps::IntoMap;
use renew_base::problem::Problem;
use renew_core::decide::outcome::Outcome;
use renew_core::state::StoredKey::Known;
use renew_core::state::history::ProblemSince;

/// The runs of one daemon process.
#[derive(Debug)]
pub struct RunTracker {
    id_prefix: String,
    count: u64,
    /// The runs of each service. [`RunTracker::live`] adds the name and the next tick.
    services: BTreeMap<String, LiveService>,
    /// The ids that were given to callers, by service, until those runs end.
    requested: BTreeMap<String, BTreeSet<String>>,
}

impl RunTracker {
    /// Creates a tracker whose ids begin with the start time, so they differ between processes.
    pub fn begin(at: DateTime<Utc>) -> RunTracker {
        let id_prefix = at.format("%Y%m%dT%H%M%SZ").to_string();
        RunTracker { id_prefix, count: 0, services: BTreeMap::new(), requested: BTreeMap::new() }
    }

    /// Tracks these services and forgets all others.
    pub fn keep<'s>(&mut self, services: impl Iterator<Item = &'s str>) {
        let mut before = std::mem::take(&mut self.services);
        let kept = services.map(|name| (name.to_owned(), before.remove(name).unwrap_or_default()));
        self.services = kept.into_map();
        // A removed service is tracked until its run ends.
        self.services.extend(before.into_iter().filter(|(_, entry)| entry.running.is_some()));
    }

    /// Records a request for a run and returns the run's id. All requests before it begins share
    /// it.
    pub fn wanted(&mut self, service: &str) -> String {
        let id = self.take_id(service);
        self.services.entry(service.to_owned()).or_default().wanted = Some(id.clone());
        self.requested.entry(service.to_owned()).or_default().insert(id.clone());
        id
    }

    /// Records the start of a run and returns its id.
    pub fn begins(&mut self, service: &str, trigger: &str, at: DateTime<Utc>) -> String {
        let id = self.take_id(service);
        let run = LiveRun { run: id.clone(), trigger: trigger.to_owned(), since: at };
        self.services.entry(service.to_owned()).or_default().running = Some(run);
        id
    }

    /// The id of the run of a service that is in progress.
    pub fn current(&self, service: &str) -> Option<String> {
        Some(self.services.get(service)?.running.as_ref()?.run.clone())
    }

    /// The time for which the current run of a service has been in progress.
    pub fn age(&self, service: &str, now: DateTime<Utc>) -> Duration {
        let running = self.services.get(service).and_then(|runs| runs.running.as_ref());
        running.and_then(|run| (now - run.since).to_std().ok()).unwrap_or_default()
    }

    /// Takes the ids that callers were given for the run in progress. A run that started over may
    /// serve two.
    pub fn take_requests(&mut self, service: &str) -> Vec<String> {
        let next = self.services.get(service).and_then(|entry| entry.wanted.as_ref());
        let ids = self.requested.remove(service).unwrap_or_default();
        let (later, served): (BTreeSet<_>, _) = ids.into_iter().partition(|id| Some(id) == next);
        if !later.is_empty() {
            self.requested.insert(service.to_owned(), later);
        }
        served.into_iter().collect()
    }

    /// The services whose last run had a problem, other than being locked out.
    pub fn failing(&self) -> impl Iterator<Item = &str> {
        self.services.iter().filter_map(|(name, runs)| {
            let last = runs.last.as_ref()?;
            (last.error.is_some() && last.result != Known(Outcome::Skipped))
                .then_some(name.as_str())
        })
    }

    /// Counts a skipped tick.
    pub fn skipped(&mut self, service: &str) {
        self.services.entry(service.to_owned()).or_default().skipped += 1;
    }

    /// Records the end of a run. A repeated problem keeps the time of its first occurrence.
    pub fn ended(
        &mut self,
        service: &str,
        result: Outcome,
        problem: Option<&Problem>,
        at: DateTime<Utc>,
    ) {
        let Some(entry) = self.services.get_mut(service) else { return };
        if let Some(run) = entry.running.take() {
            let known = entry.last.take().and_then(|last| last.error);
            let error =
                problem.map(|problem| ProblemSince::continuing(known.as_slice(), problem, at));
            entry.last = Some(LiveEnd { run: run.run, result: Known(result), at, error });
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
    pub fn live(&self, name: &str, next: Option<DateTime<Utc>>) -> LiveService {
        let runs = self.services.get(name).cloned().unwrap_or_default();
        LiveService { name: name.to_owned(), next, ..runs }
    }

    /// Takes the id of the requested run of a service, or else a new one.
    fn take_id(&mut self, service: &str) -> String {
        if let Some(id) = self.services.get_mut(service).and_then(|entry| entry.wanted.take()) {
            return id;
        }
        self.count += 1;
        format!("{}-{}", self.id_prefix, self.count)
    }
}

#[cfg(test)]
mod tests {
    use chrono::DateTime;

    use super::RunTracker;
    use renew_base::problem::{Cause, Problem};

    #[test]
    fn every_request_is_answered_once_even_across_a_restart() {
        let at = chrono::DateTime::UNIX_EPOCH;
        let mut runs = RunTracker::begin(at);
        let first = runs.wanted("app");
        runs.begins("app", "request", at);
        let second = runs.wanted("app");
        runs.restarts("app");
        runs.begins("app", "request", at);
        let third = runs.wanted("app");
        assert_eq!(runs.take_requests("app"), [first, second]);
        runs.begins("app", "request", at);
        assert_eq!(runs.take_requests("app"), [third]);
        assert!(runs.take_requests("app").is_empty());
    }

    #[test]
    fn a_lasting_failure_keeps_its_start_time() {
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
            runs.ended("app", super::Outcome::Failed, problem, at);
            let error = runs.live("app", None).last.and_then(|last| last.error);
            assert_eq!(error.map(|error| error.since.timestamp()), since, "{second}");
        }
    }

    #[test]
    fn a_request_gets_the_id_of_the_next_run_to_begin() {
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
        runs.ended("app", super::Outcome::Changed, None, at);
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
        runs.ended("app", super::Outcome::Changed, None, at);
        runs.keep(["side"].into_iter());
        assert!(runs.live("app", None).last.is_none());
    }
}
