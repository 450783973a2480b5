//! The stream on real files: what gets a line, and what rotation, retention and damage leave.

use std::fs;
use std::path::PathBuf;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};

use super::{Event, EventLine, Findings, LastingProblem, RunEvent, publish, read_after, totals};
use crate::config::{self, Config};
use crate::decide::outcome::Outcome;
use crate::state::StateDir;
use crate::state::events::event_summary::EventSummary;
use crate::state::history::{HistoryEntry, UncheckedImage};
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::sys::disk::fs::Stamp;
use renew_base::sys::time::clock::{Clock, SystemClock};

const NOTE: Event<'_> = Event::Note { reason: "test", service: None, message: "a note" };
const SETTLED: RunEvent<'_> = RunEvent {
    service: "shop",
    result: Outcome::Ok,
    commit: "",
    problem: None,
    unchecked: Some(&[]),
    change: None,
    details: None,
};

struct Host {
    _dir: tempfile::TempDir,
    config: Config,
    state: StateDir,
    now: DateTime<Utc>,
}

impl Host {
    fn new(retention: Value) -> Host {
        let dir = tempfile::tempdir().unwrap();
        let services = json!([{ "name": "shop", "compose_files": ["c.yaml"] }]);
        let text =
            json!({ "state_dir": "s", "retention": retention, "services": services }).to_string();
        let config = config::parse(text.as_bytes(), &dir.path().join("renew.json")).unwrap().config;
        let state = StateDir::at(&config.state_dir);
        state.prepare().unwrap();
        Host { _dir: dir, config, state, now: SystemClock::default().now() }
    }

    /// Publishes an event, and returns the types of the lines that it adds.
    fn publish(&self, event: Event<'_>) -> String {
        let last = self.numbers(None, 1).pop();
        publish(&self.config, self.now, None, event);
        let added = read_after(&self.state, last, 9).unwrap();
        added.iter().map(|line| line.event.to_string()).collect::<Vec<_>>().join(" ")
    }

    fn numbers(&self, after: Option<u64>, limit: usize) -> Vec<u64> {
        read_after(&self.state, after, limit).unwrap().iter().map(|line| line.seq).collect()
    }

    fn path(&self, name: &str) -> PathBuf {
        self.state.root().join(name)
    }

    fn log_sizes(&self) -> Vec<u64> {
        let files = fs::read_dir(self.state.root()).unwrap().flatten();
        let logs = files.filter(|file| file.path().extension() == Some("jsonl".as_ref()));
        logs.map(|file| file.metadata().unwrap().len()).collect()
    }
}

#[test]
fn a_problem_gets_a_line_when_it_begins_changes_or_ends() {
    let host = Host::new(json!({}));
    let stamps = || ["events.jsonl", "events-summary.json"].map(|name| Stamp::of(&host.path(name)));
    for (result, error, expected) in [
        (Outcome::Ok, None, ""),
        (Outcome::RolledBack, Some((Cause::Exited, "web exited at 12:05")), "rolled_back"),
        (Outcome::Quarantined, Some((Cause::Quarantined, "known: web exited at 12:08")), ""),
        (Outcome::Skipped, Some((Cause::Busy, "locked")), ""),
        (Outcome::Failed, Some((Cause::Interrupted, "stopped")), ""),
        (Outcome::Paused, None, ""),
        (Outcome::Failed, Some((Cause::Exited, "db exited")), "failed"),
        (Outcome::Failed, Some((Cause::DiskLow, "no space")), "disk_low"),
        (Outcome::Failed, Some((Cause::EngineNotRunning, "no engine")), "failed"),
        (Outcome::Failed, Some((Cause::DiskLow, "no space")), "recovered"),
        (Outcome::Unverified, None, ""),
        (Outcome::Deferred, None, "recovered deferred"),
        (Outcome::Deferred, None, ""),
    ] {
        let problem = error
            .map(|(cause, text)| LastingProblem::of(&Problem::engine(cause, text, ""), result));
        let run = RunEvent { result, problem, ..SETTLED };
        let before = stamps();
        assert_eq!(host.publish(Event::Run(&run)), expected, "{run:?}");
        assert_eq!(stamps() == before, expected.is_empty(), "no news, no write: {run:?}");
    }
    assert_eq!(totals(&host.state).services["shop"].failures, 3);
    let lines = read_after(&host.state, None, 2).unwrap();
    let end = &lines[0].msg;
    assert!(end.ends_with("has ended") && !end.contains("no space"), "{end}");
}

#[test]
fn a_change_comes_before_the_restarts_that_it_causes() {
    let history: Value =
        serde_json::from_str(include_str!("../../../tests/golden/history-v1.json")).unwrap();
    let mut change: HistoryEntry = serde_json::from_value(history["entries"][0].clone()).unwrap();
    let mut db = change.actions[0].clone();
    (db.compose_service, db.reason) = ("db".into(), "dependent".into());
    change.actions.insert(0, db);
    let said = super::title::of_change(Outcome::Changed, &change);
    assert_eq!(said, "changed: web was recreated with another image, with a restart of db");
}

#[test]
fn a_second_failure_gets_one_line_and_the_end_of_one_gets_none() {
    let host = Host::new(json!({}));
    for (failing, expected) in [
        (&["db"][..], Some("db exited")),
        (&["db", "web"], Some("web fails too: web exited; as before: db exited")),
        (&["db", "web"], None),
        (&["web"], None),
        (&["db", "web"], Some("db exited")),
        (&["db:2", "web", "job"], Some("db exited; job fails too: job exited")),
        (&["web"], None),
    ] {
        let findings = Findings::exited(failing);
        let error = LastingProblem::of(&findings.all[0].problem, Outcome::Failed);
        let problem = Some(LastingProblem { findings: Some(findings), ..error });
        let run = RunEvent { result: Outcome::Failed, problem, ..SETTLED };
        let is_told = !host.publish(Event::Run(&run)).is_empty();
        let last = read_after(&host.state, None, 1).unwrap().remove(0);
        assert_eq!(is_told.then_some(&*last.msg), expected, "{failing:?}");
    }
    assert_eq!(super::open_problems(&host.state)[0].problem.message, "web exited");
}

#[test]
fn an_hour_without_the_repository_is_stale() {
    let mut host = Host::new(json!({}));
    let down = [Problem::setup(Cause::GitFetch, "no route", "")];
    let no_compose = Problem::setup(Cause::ComposeMissing, "no compose", "");
    for (minutes, event, expected) in [
        (0, Event::Pass(&down), "failed"),
        (59, Event::Pass(&down), ""),
        (1, Event::Pass(&down), "stale"),
        (600, Event::Pass(&down), ""),
        (1, Event::PassFailed(&no_compose), "failed"),
        (1, Event::Pass(&[]), "recovered recovered recovered"),
    ] {
        host.now += TimeDelta::minutes(minutes);
        assert_eq!(host.publish(event), expected);
    }
}

#[test]
fn an_hour_without_a_registry_is_stale() {
    let mut host = Host::new(json!({}));
    let [image, why, resolution] = ["web:1", "401", "log in"].map(str::to_owned);
    let images = [UncheckedImage { image, why, resolution, since: host.now }];
    for (minutes, unchecked, expected) in [
        (59, Some(&images[..]), ""),
        (1, Some(&images[..]), "stale"),
        (1, None, ""),
        (600, Some(&images[..]), ""),
        (1, Some(&images[..0]), "recovered"),
    ] {
        host.now += TimeDelta::minutes(minutes);
        assert_eq!(host.publish(Event::Run(&RunEvent { unchecked, ..SETTLED })), expected);
    }
}

#[test]
fn the_failure_of_an_overdue_holder_is_said_once() {
    let host = Host::new(json!({}));
    for (message, expected) in [
        ("for over 30 minutes one has been taken by alpha", "refused"),
        ("after a failure one is taken by alpha because web failed", "refused"),
        ("after a failure one is taken by alpha because web failed", ""),
    ] {
        let problem = Problem::new(Trouble::Refused, Cause::LeaseTaken, message, "");
        let run = RunEvent::stopped("shop", Outcome::Refused, &problem);
        assert_eq!(host.publish(Event::Run(&run)), expected);
    }
}

#[test]
fn the_problem_of_a_removed_service_ends() {
    let host = Host::new(json!({}));
    for service in ["shop", "gone"] {
        let problem = Problem::engine(Cause::Exited, "web exited", "");
        host.publish(Event::Run(&RunEvent::stopped(service, Outcome::Failed, &problem)));
    }
    assert_eq!(host.publish(Event::Pass(&[])), "recovered");
}

#[test]
fn a_torn_line_is_cut_off_and_a_damaged_one_is_skipped() {
    let host = Host::new(json!({}));
    host.publish(NOTE);
    let whole = fs::read_to_string(host.path("events.jsonl")).unwrap() + "damage\n";
    for torn in ["{", "{\"seq\":9}", &"\0".repeat(4096)] {
        fs::write(host.path("events.jsonl"), whole.clone() + torn).unwrap();
        fs::write(host.path("events-summary.json"), "{").unwrap();
        host.publish(NOTE);
        assert_eq!(host.numbers(None, 9), [1, 2]);
        let text = fs::read_to_string(host.path("events.jsonl")).unwrap();
        serde_json::from_str::<EventLine>(text.strip_prefix(&whole).unwrap()).unwrap();
    }
}

#[test]
fn readers_page_through_rotated_files_within_the_size_limit() {
    let host = Host::new(json!({ "bytes": 4000 }));
    for _ in 0..40 {
        host.publish(NOTE);
        assert!(host.log_sizes().iter().sum::<u64>() <= 4000);
    }
    let all = host.numbers(Some(0), 99);
    assert!(all[0] > 1 && all.len() > 12 && all.iter().copied().eq(all[0]..=40), "{all:?}");
    for start in 1..all.len() {
        assert_eq!(host.numbers(Some(all[start - 1]), 7), all[start..all.len().min(start + 7)]);
        assert_eq!(host.numbers(None, all.len() - start), all[start..]);
    }
    assert_eq!(totals(&host.state).events, 40);
}

#[test]
fn retention_keeps_the_count_and_the_age() {
    let mut host = Host::new(json!({ "bytes": 2000, "count": 2, "age": "1d" }));
    (0..12).for_each(|_| drop(host.publish(NOTE)));
    assert_eq!(host.log_sizes().len(), 3);
    host.now += TimeDelta::days(2);
    assert_eq!((host.publish(NOTE).as_str(), host.log_sizes().len()), ("note", 1));
}

#[test]
fn retention_spares_the_live_file_and_files_of_others() {
    let host = Host::new(json!({ "bytes": 0 }));
    let copies =
        ["events.jsonl.1", "events-20260301.jsonl", "events-00000000000000000009.jsonl.gz"]
            .map(|name| host.path(name));
    copies.iter().for_each(|path| fs::write(path, "{\"seq\":9}\n").unwrap());
    let [notes, link, folder] = [1, 2, 3].map(|seq| host.path(&format!("events-{seq:020}.jsonl")));
    fs::write(&notes, "somebody's notes").unwrap();
    std::os::unix::fs::symlink(&copies[0], &link).unwrap();
    fs::create_dir(&folder).unwrap();
    (0..6).for_each(|_| assert_eq!(host.publish(NOTE), "note"));
    assert_eq!(host.numbers(None, 9), [6]);
    assert!(copies.iter().all(|path| path.exists()) && link.is_symlink() && folder.is_dir());
    assert_eq!(fs::read(notes).unwrap(), b"somebody's notes");
}

#[test]
fn the_formats_are_pinned() {
    let line: Value = include_str!("../../../tests/golden/event-v1.json").parse().unwrap();
    assert_eq!(json!(serde_json::from_value::<EventLine>(line.clone()).unwrap()), line);
    for golden in [
        include_str!("../../../tests/golden/events-summary-v1.json"),
        include_str!("../../../tests/golden/events-summary-v1-watched.json"),
        include_str!("../../../tests/golden/events-summary-v1-faults.json"),
    ] {
        let summary: Value = golden.parse().unwrap();
        assert_eq!(
            json!(serde_json::from_value::<EventSummary>(summary.clone()).unwrap()),
            summary
        );
    }
}
