//! Fuzz target for the state files: no content that bad storage leaves in them may end a run.

use std::fs;
use std::path::Path;
use std::time::Duration;

use chrono::{DateTime, Utc};

use crate::{Parser, folder, seen};
use renew_core::state::access::Access;
use renew_core::state::cache::input_set;
use renew_core::state::events::reported;
use renew_core::state::images::{manifests, silent_registries};
use renew_core::state::repository::{clean_tree, commits, local_work};
use renew_core::state::runs::{anchors, pass_problems, skipped};
use renew_core::state::{History, known_services, pause, releases};
use renew_core::state::{Record, StateDir};

pub(crate) const PARSERS: &[Parser] = &[Parser {
    name: "state-file",
    sources: &[
        "core/state/access.rs",
        "core/state/runs/anchors.rs",
        "core/state/known_services.rs",
        "core/state/repository/clean_tree.rs",
        "core/state/repository/commits.rs",
        "core/state/history.rs",
        "core/decide/named.rs",
        "core/state/storage/file.rs",
        "core/state/cache/input_set.rs",
        "core/state/pause.rs",
        "core/state/repository/local_work.rs",
        "core/state/images/manifests.rs",
        "core/state/record.rs",
        "core/state/releases.rs",
        "core/state/events/reported.rs",
        "core/state/images/silent_registries.rs",
        "core/state/runs/skipped.rs",
        "core/state/runs/pass_problems.rs",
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
const FILES: [&str; 19] = [
    "accepted",
    "access.json",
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
        Access::of(&state).ok().map(|it| Vec::from_iter(it.people.iter().map(|it| it.logins(now)))),
        pass_problems::load(&state).ok(),
        reported::load(&state),
        manifests::find::<serde_json::Value>(&state, "key"),
        clean_tree::load(&state, ""),
        (input_set::load_unchanged(&state, ""), input_set::all(&state).count()),
        known_services::former(&state, Path::new("/srv/renew.json"), &[].into(), &[].into()),
        (commits::head(&state), commits::accepted(&state), commits::first_head(&state)),
    );
    let is_json = serde_json::from_slice::<serde_json::Value>(input).is_ok();
    let hash = seen(&(record, resting, shown, of_service, others));
    if is_json { hash } else { None }
}
