//! The files of the state, for `tests/fuzz`: a bad card or a power cut may have written anything into them,
//! and no run may end for that.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::time::Duration;

use chrono::{DateTime, Utc};

use super::{Entries, Record, StateDir};
use crate::fuzz::{Parser, folder, seen};

pub(crate) const PARSERS: &[Parser] = &[Parser {
    name: "state-file",
    sources: &[
        "state/anchors.rs",
        "state/known_services.rs",
        "state/commits.rs",
        "state/history.rs",
        "state/mod.rs",
        "state/pause.rs",
        "state/local_work.rs",
        "state/record.rs",
        "state/releases.rs",
        "state/reported.rs",
        "state/silent_registries.rs",
        "state/skipped.rs",
        "state/pass_problems.rs",
    ],
    words: &[
        "{\"seal\":\"",
        "\"format\"",
        "\"-262143-01-01T00:00:00Z\"",
        "\"+262142-12-31T23:59:59Z\"",
    ],
    pace_us: 10,
    read: state_file,
}];

/// The files of a state directory, with one service.
const FILES: [&str; 15] = [
    "accepted",
    "anchors/shop.json",
    "cache/head",
    "cache/shop.0.json",
    "entries.json",
    "first-head",
    "history/shop.json",
    "locks/shop~skipped",
    "paused/shop.json",
    "put-aside.json",
    "releases/shop.json",
    "said.json",
    "services/shop.json",
    "silent-registries.json",
    "troubles.json",
];

/// One text in the place of every file that there is. What is read of a record is what was written.
fn state_file(input: &[u8]) -> Option<u64> {
    let (root, file) = (folder().join("state"), folder().join("file"));
    if !root.exists() {
        for name in FILES.map(|name| root.join(name)) {
            fs::create_dir_all(name.parent().unwrap()).unwrap();
            symlink(&file, name).unwrap();
        }
    }
    fs::write(&file, input).unwrap();
    let (state, now) = (StateDir::at(&root), DateTime::<Utc>::UNIX_EPOCH);
    let record = state.record("shop").ok();
    if let Some(record) = &record {
        let again = Record::parse(&record.render(), Path::new("again")).expect("the same format");
        assert_eq!(&again, record, "a record is read as it was written");
    }
    let silences = state.silences();
    let resting: Vec<_> = silences.resting(now).collect();
    let put_aside = state.put_aside();
    let shown: Vec<String> = put_aside.iter().map(|one| one.seen_with()).collect();
    let cached = state.cached("shop", 0).map(|cached| (cached.holds(&cached.key, now), cached));
    let of_service = (
        state.history("shop").ok(),
        state.paused("shop", now).ok(),
        state.releases("shop"),
        state.stored_anchor("shop", "@every 1m"),
        state.overdue("shop", Duration::ZERO, now),
        cached,
    );
    let others = (
        state.troubles().ok(),
        state.said(),
        state.former(Path::new("/srv/renew.json"), &Entries::new()),
        (state.head(), state.accepted(), state.first_head()),
    );
    let is_json = serde_json::from_slice::<serde_json::Value>(input).is_ok();
    let hash = seen(&(record, resting, shown, of_service, others));
    if is_json { hash } else { None }
}
