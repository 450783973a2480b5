//! Loads the state that each released commit has really written, in `tests/golden/released`, and writes it
//! back.

#[path = "../support/lost.rs"]
mod lost;

use std::fs;
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use renew_core::config::discover::catalogue;
use renew_core::config::last_good::LastGood;
use renew_core::events::EventLine;
use renew_core::state::cache::input_set::Unchanged;
use renew_core::state::containers::arrivals;
use renew_core::state::events::{event_summary::EventSummary, reported::Said};
use renew_core::state::images::{engine_folder, manifests};
use renew_core::state::repository::{clean_tree::CleanTree, commits, head};
use renew_core::state::runs::compared::Compared;
use renew_core::state::{History, Pause, Record, Resolved, StateDir, known_services, releases};

#[test]
fn every_key_and_value_is_written_back() {
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/released");
    let mut losses = Vec::new();
    for commit in fs::read_to_string(golden.join("commits.txt")).unwrap().lines() {
        let root = golden.join(commit).join("state");
        for path in files_below(&root) {
            let name = path.strip_prefix(&root).unwrap().to_str().unwrap();
            let place = format!("{commit}/{name}");
            match written_back(&StateDir::at(&root), name, &fs::read_to_string(&path).unwrap()) {
                Ok(RoundTrip { before, after }) => {
                    losses.extend(lost::lost(&before, &after, &place))
                }
                Err(error) => losses.push(format!("{place}: {error}")),
            }
        }
    }
    // This only kept cron from mailing a fault twice, which the summary of events has taken over.
    losses.retain(|loss| !loss.starts_with("95a612ae/said.json/faults:"));
    // No release after 63e57174 has read this.
    losses.retain(|loss| !loss.contains("/probation/ran_before:"));
    assert!(losses.is_empty(), "{}", losses.join("\n"));
}

struct RoundTrip {
    before: Value,
    after: Value,
}

/// Reads the file of this `name` as renew does. One that it does not know fails the test.
fn written_back(state: &StateDir, name: &str, text: &str) -> serde_json::Result<RoundTrip> {
    let line =
        |after: Option<String>| Ok(RoundTrip { before: json!(text.trim()), after: json!(after) });
    let joined = |(first, second)| format!("{first} {second}");
    match name.split_once('/').unwrap_or(("", name)) {
        ("services", _) => {
            let record = Record::parse(text.as_bytes(), Path::new(name)).unwrap();
            Ok(RoundTrip {
                before: unsealed(text)?,
                after: serde_json::from_slice(&record.render())?,
            })
        }
        ("releases", _) => through::<releases::File>(text),
        ("history", _) => through::<History>(text),
        ("paused", _) => through::<Pause>(text),
        ("arrivals", _) => through::<arrivals::File>(text),
        // Only compose reads these.
        ("models", _) => through::<Value>(text),
        // This is a plain path, which has no key to lose.
        ("", "tree") => line(Some(text.trim().to_owned())),
        ("", "entries.json") => through::<known_services::File>(text),
        ("", "folders.json") => through::<catalogue::File>(text),
        ("", "said.json") => through::<Said>(text),
        ("", "last-good-config.json") => through::<LastGood>(text),
        ("", "events-summary.json") => through::<EventSummary>(text),
        ("", "events.jsonl") => {
            through::<Vec<EventLine>>(&format!("[{}]", Vec::from_iter(text.lines()).join(",")))
        }
        ("", "first-head") => line(commits::first_head(state)),
        ("", "restored") => line(commits::restored(state).map(joined)),
        ("cache", "head") => line(commits::head(state).map(joined)),
        ("cache", "clean-tree") => through::<CleanTree>(text),
        ("cache", "engine-folder") => through::<engine_folder::File>(text),
        ("cache", "manifests~.json") => through::<manifests::File>(text),
        ("cache", "newest") => through::<head::File>(text),
        ("cache", "unchanged") => through::<Unchanged>(text),
        ("cache", file) if file.ends_with(".compared") => through::<Compared>(text),
        ("cache", file) if file.ends_with(".0.json") => through::<Resolved>(text),
        _ => panic!("{name} needs a row here"),
    }
}

fn through<T: Serialize + DeserializeOwned>(text: &str) -> serde_json::Result<RoundTrip> {
    let after = serde_json::to_value(serde_json::from_str::<T>(text)?)?;
    Ok(RoundTrip { before: unsealed(text)?, after })
}

/// The content of a file without its checksum, which is made anew with each write.
fn unsealed(text: &str) -> serde_json::Result<Value> {
    let mut content: Value = serde_json::from_str(text)?;
    if let Some(keys) = content.as_object_mut() {
        keys.remove("seal");
    }
    Ok(content)
}

fn files_below(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).expect("state: make released-state") {
        let path = entry.unwrap().path();
        files.extend(if path.is_dir() { files_below(&path) } else { vec![path] });
    }
    files
}
