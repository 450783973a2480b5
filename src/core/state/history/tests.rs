//! The first format, and what is worth a write.

use std::path::Path;

use chrono::{DateTime, TimeDelta, Utc};

use super::{
    ENTRIES_MAX, History, HistoryEntry, ImageChange, PastAction, RunEnding, RunStatus, StateFile,
    StoredProblem,
};

const GOLDEN: &str = include_str!("../../../../tests/golden/history-v1.json");

fn at(minutes: i64) -> DateTime<Utc> {
    DateTime::UNIX_EPOCH + TimeDelta::minutes(minutes)
}

fn standing(result: &str, message: &str, minutes: i64) -> RunStatus {
    let error = (!message.is_empty()).then(|| StoredProblem {
        reason: "exited".to_owned(),
        message: message.to_owned(),
        resolution: "look".to_owned(),
    });
    let (result, gate) = (result.into(), "unasked".into());
    RunStatus { result, error, gate, waits: Vec::new(), since: at(minutes), until: None }
}

fn entry(commit: &str, result: &str, minutes: i64) -> HistoryEntry {
    let done = PastAction {
        project: "shop".to_owned(),
        compose_service: "web".to_owned(),
        action: "start".into(),
        reason: "stopped".into(),
        detail: "exited with code 1".to_owned(),
        went_back: None,
        changed_keys: None,
        image: ImageChange::default(),
        down_ms: Some(minutes.unsigned_abs()),
        stopped_first: None,
    };
    HistoryEntry {
        id: 1,
        at: at(minutes),
        last_at: at(minutes),
        times: 1,
        commit: commit.to_owned(),
        from: Some(minutes.to_string()),
        author: None,
        subject: None,
        trigger: "sync".to_owned(),
        result: result.into(),
        gate: "unasked".into(),
        error: None,
        actions: vec![done],
        quarantined: Vec::new(),
        causes: Vec::new(),
        set_aside: Vec::new(),
        beside_git: false,
        caused_by: None,
        evidence: Vec::new(),
    }
}

#[test]
fn the_first_format_is_read_for_ever() {
    let history = History::parse(GOLDEN.as_bytes(), Path::new("golden")).unwrap();
    let newest = history.entries.back().unwrap();
    assert_eq!((newest.id, newest.actions.len()), (7, 1));
    assert_eq!(newest.actions[0].image.before.as_deref(), Some("registry.example/web:1"));
    assert_eq!(newest.actions[0].down_ms, Some(2140));
    assert_eq!(newest.quarantined[0].reason, "exited");
    assert_eq!(history.last.as_ref().unwrap().error.as_ref().unwrap().reason, "quarantined");
    let written = serde_json::to_string_pretty(&history).unwrap();
    assert_eq!(written + "\n", GOLDEN, "and written so");
}

#[test]
fn a_newer_format_is_refused_and_a_broken_file_is_lost() {
    let newer = format!("{{\"format\": {}}}", History::FORMAT + 1);
    assert_eq!(
        History::parse(newer.as_bytes(), Path::new("f")).unwrap_err().cause.key(),
        "state_newer"
    );
    for cut in 0..GOLDEN.trim_end().len() {
        let history = History::parse(&GOLDEN.as_bytes()[..cut], Path::new("f")).unwrap();
        assert_eq!(history, History::default(), "cut at byte {cut}");
    }
}

#[test]
fn an_entry_that_differs_only_in_time_is_a_repeat() {
    let mut history = History::default();
    history.end(standing("failed", "code 3", 1), RunEnding::Failure);
    let first = history.clone();
    history.end(standing("failed", "code 3", 2), RunEnding::Failure);
    assert_eq!(history, first, "it fails as before");
    history.end(standing("failed", "code 4", 3), RunEnding::Failure);
    assert_eq!(history.last.as_ref().unwrap().since, at(3));
    assert_eq!(history.last_failure.as_ref().unwrap().until, None, "it goes on");
    history.end(standing("ok", "", 4), RunEnding::Success);
    history.end(standing("ok", "", 5), RunEnding::Success);
    assert_eq!(history.last.as_ref().unwrap().since, at(4));
    let failure = history.last_failure.as_ref().unwrap();
    assert_eq!((failure.since, failure.until), (at(3), Some(at(4))), "what is over is kept");
    history.end(standing("observed", "", 6), RunEnding::Success);
    assert_eq!(history.last_failure.as_ref().unwrap().until, Some(at(4)));
}

#[test]
fn repeated_entries_displace_no_history() {
    let mut history = History::default();
    history.add(entry("a", "failed", 1), RunEnding::Failure);
    let first = history.clone();
    history.add(entry("a", "failed", 2), RunEnding::Failure);
    assert_eq!(history, first, "a failure that repeats itself is no news");
    for minutes in 3..99 {
        history.add(entry("a", "changed", minutes), RunEnding::Success);
    }
    let newest = history.entries.back().unwrap();
    assert_eq!((history.entries.len(), newest.times), (2, 96));
    assert_eq!((newest.at, newest.last_at), (at(3), at(98)));
    for count in 0..30 {
        history.add(entry(&count.to_string(), "changed", 100), RunEnding::Success);
    }
    let commits: Vec<&str> = history.entries.iter().map(|entry| entry.commit.as_str()).collect();
    assert_eq!(
        (commits.len(), commits[0], commits[19]),
        (ENTRIES_MAX, "10", "29"),
        "the oldest go"
    );
}

#[test]
fn only_an_old_history_has_its_details_parsed() {
    let golden = include_str!("../../../../tests/golden/history-v1-actions.json");
    let actions: Vec<PastAction> = serde_json::from_str(golden).unwrap();
    let read =
        Vec::from_iter(actions.iter().map(|it| (it.has_gone_back(), it.keys_beside_image())));
    assert_eq!(read, [(true, Some("command")), (false, None), (true, None), (false, Some("user"))]);
    assert_eq!(serde_json::json!(actions), golden.parse::<serde_json::Value>().unwrap());
}
