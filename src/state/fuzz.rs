//! Fuzz target for the state files: no content that bad storage leaves in them may end a run.

use std::fs;
use std::path::Path;
use std::time::Duration;

use chrono::{DateTime, Utc};

use super::{ComposeFilesByService, Record, StateDir};
use crate::fuzz::{Parser, folder, seen};
use crate::state::cache::footprint;
use crate::state::events::reported;
use crate::state::images::{manifests, silent_registries};
use crate::state::repository::{clean_tree, commits, local_work};
use crate::state::runs::{anchors, pass_problems, skipped};
use crate::state::{History, known_services, pause, releases};

pub(crate) const PARSERS: &[Parser] = &[Parser {
    name: "state-file",
    sources: &[
        "state/runs/anchors.rs",
        "state/known_services.rs",
        "state/repository/clean_tree.rs",
        "state/repository/commits.rs",
        "state/history.rs",
        "decide/named.rs",
        "state/storage/file.rs",
        "state/cache/footprint.rs",
        "state/pause.rs",
        "state/repository/local_work.rs",
        "state/images/manifests.rs",
        "state/record.rs",
        "state/releases.rs",
        "state/events/reported.rs",
        "state/images/silent_registries.rs",
        "state/runs/skipped.rs",
        "state/runs/pass_problems.rs",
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
const FILES: [&str; 18] = [
    "accepted",
    "anchors/shop.json",
    "cache/clean-tree",
    "cache/head",
    "cache/manifests~.json",
    "cache/shop.0.json",
    "cache/unchanged",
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

/// Reads `input` as every state file, and checks that a record survives a round trip.
fn state_file(input: &[u8]) -> Option<u64> {
    let (root, file) = (folder().join("state"), folder().join("file"));
    fs::write(&file, input).unwrap();
    if !root.exists() {
        for name in FILES.map(|name| root.join(name)) {
            fs::create_dir_all(name.parent().unwrap()).unwrap();
            // State files are never read through a symbolic link.
            fs::hard_link(&file, name).unwrap();
        }
    }
    let (state, now) = (StateDir::at(&root), DateTime::<Utc>::UNIX_EPOCH);
    let record = state.record("shop").ok();
    if let Some(record) = &record {
        let again = Record::parse(&record.render(), Path::new("again")).expect("the same format");
        assert_eq!(&again, record, "a record is read as it was written");
    }
    let silences = silent_registries::load(&state);
    let resting: Vec<_> = silences.resting(now).collect();
    let put_aside = local_work::load(&state);
    let shown: Vec<String> = put_aside.iter().map(|one| one.show_command()).collect();
    let cached = state.cached("shop", 0).map(|cached| (cached.is_valid(&cached.key, now), cached));
    let of_service = (
        History::read(&state, "shop").ok(),
        pause::active(&state, "shop", now).ok(),
        releases::load(&state, "shop"),
        anchors::load(&state, "shop", "@every 1m"),
        skipped::overdue(&state, "shop", Duration::ZERO, now),
        cached,
    );
    let others = (
        pass_problems::load(&state).ok(),
        reported::load(&state),
        manifests::find::<serde_json::Value>(&state, "key"),
        clean_tree::load(&state, ""),
        (footprint::load_unchanged(&state, ""), footprint::all(&state).count()),
        known_services::former(&state, Path::new("/srv/renew.json"), &ComposeFilesByService::new()),
        (commits::head(&state), commits::accepted(&state), commits::first_head(&state)),
    );
    let is_json = serde_json::from_slice::<serde_json::Value>(input).is_ok();
    let hash = seen(&(record, resting, shown, of_service, others));
    if is_json { hash } else { None }
}
