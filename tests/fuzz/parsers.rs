//! The table of all fuzz targets, collected from each layer. A source file that parses input must
//! be covered by a target or listed as exempt.

mod config;
mod control;
mod docker;
mod doctor;
mod engine;
mod events;
mod git;
mod health;
mod http;
mod init;
mod lease;
mod push;
mod reconcile;
mod registry;
mod state;
mod update;
mod web;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use super::{Parser, corpus, seen, text};
use renew_base::secrets::Secrets;
use renew_base::text::normalize::normalize;
use renew_base::text::sanitize::{one_line, uncoloured};
use renew_core::state::history::last_lines;

/// All of them.
pub(super) fn all() -> impl Iterator<Item = &'static Parser> {
    let layers = [
        config::PARSERS,
        control::PARSERS,
        docker::PARSERS,
        doctor::PARSERS,
        engine::PARSERS,
        events::PARSERS,
        git::PARSERS,
        health::PARSERS,
        http::PARSERS,
        init::PARSERS,
        lease::PARSERS,
        push::PARSERS,
        reconcile::PARSERS,
        registry::PARSERS,
        state::PARSERS,
        update::PARSERS,
        web::PARSERS,
        SHOWN,
    ];
    layers.into_iter().flatten()
}

const SHOWN: &[Parser] = &[Parser {
    name: "shown-text",
    sources: &[
        "base/text/sanitize.rs",
        "core/state/history/evidence.rs",
        "base/text/normalize.rs",
        "base/secrets/entities.rs",
    ],
    words: &[
        "&amp;",
        "&#x3c;",
        "mysql -p",
        "redis-cli -a ",
        "\u{1b}[31m",
        "\u{1b}]0;",
        "\u{7}",
        " after 12 ms",
        "10.0.0.2:42353->10.0.0.3:443",
        "password: ",
        "token=\\\"",
    ],
    pace_us: 5,
    read: shown_text,
}];

/// Checks that sanitised text has no control characters, and that normalising is idempotent.
fn shown_text(input: &[u8]) -> Option<u64> {
    let text = text(input);
    let shown = one_line(&text);
    assert!(!shown.contains(char::is_control), "{shown:?} drives a terminal");
    assert_eq!(one_line(&shown), shown, "sanitizing twice changes nothing");
    let told = normalize(text.to_string());
    assert_eq!(normalize(told.clone()), told, "normalizing twice changes nothing");
    let mut secrets = Secrets::default();
    secrets.add_credential("a&b<c");
    secrets.add_credentials_in("", &text);
    let hidden = secrets.hide_in_output(&uncoloured(&text));
    let lines = last_lines(&hidden, one_line);
    assert!(lines.iter().all(|line| !line.contains(char::is_control)), "{lines:?}");
    seen(&(shown, told, lines))
}

/// Strings that indicate that a source file parses input.
const SIGNS: &[&str] =
    &["serde_json::from_", "Deserializer::from_", "from_utf8", "fn parse", "FromStr for"];

/// Source files that parse input but need no fuzzing, with the reason.
const OTHERS: &[(&str, &[&str])] = &[
    (
        "passes its input to parsers that are fuzzed",
        &[
            "clients/docker/registry/mod.rs",
            "reconcile/apply/from_worktree.rs",
            "stacks/resolve/decrypt.rs",
            "stacks/resolve/env_command.rs",
            "stacks/resolve/env_file.rs",
            "stacks/resolve/export/filtered.rs",
            "stacks/resolve/export/lay_out.rs",
            "reconcile/takeover/origin.rs",
            "reconcile/operator/by_hand.rs",
            "reconcile/operator/leave.rs",
            "init/running.rs",
            "reconcile/handover/partners.rs",
            "reconcile/observe/images/local_image.rs",
            "stacks/stack/working_tree.rs",
            "stacks/resolve/export.rs",
            "stacks/resolve/inputs/file_scan.rs",
            "stacks/resolve/inputs/file_scan/texts.rs",
            "stacks/resolve/inputs/outside_paths.rs",
            "stacks/resolve.rs",
            "stacks/resolve/inputs/host_files.rs",
            "stacks/stack/secrets.rs",
            "base/secrets/reading.rs",
            "reconcile/run/change/evidence.rs",
            "reconcile/jobs/on_request.rs",
            "stacks/resolve/spec.rs",
            "stacks/source/outlines.rs",
            "stacks/source/folders.rs",
            "stacks/source/choices.rs",
            "stacks/source/formerly_tracked.rs",
            "stacks/stack/settings.rs",
            "reconcile/run/targets/images/untracked.rs",
            "reconcile/run/targets/files/encrypted_files.rs",
            "reconcile/takeover/later_additions.rs",
            "reconcile/operator/outdated/places.rs",
            "base/sys/exec.rs",
            "base/sys/exec/background.rs",
            "base/sys/disk/fs.rs",
        ],
    ),
    (
        "reads what whoever runs it says",
        &[
            "cli/common/args.rs",
            "core/config/sections/snapshot.rs",
            "core/config/value/lease.rs",
            "core/config/value/privilege.rs",
        ],
    ),
    (
        "splits a list of paths, and only hashes their metadata",
        &["clients/git/worktree/fingerprint.rs"],
    ),
    ("compares two versions of a file by their lines", &["stacks/resolve/tree_change.rs"]),
    ("picks ids from git's log of a branch, which git then checks", &["clients/git/repair.rs"]),
    ("drops the lines that have the mark of ciphertext", &["stacks/stack/dry_run/copy.rs"]),
    ("hands on the end of a file, to be searched for a mark", &["clients/git/objects/ending.rs"]),
    ("takes the target of a link as it is", &["clients/git/objects/write_out.rs"]),
    (
        "cuts a file out of an archive, with checked arithmetic",
        &["clients/docker/engine/containers/archive.rs"],
    ),
    (
        "reads the plan of another renew as a plain JSON value",
        &["reconcile/run/verify/own_daemon.rs"],
    ),
    (
        "drops entries from a JSON list of the engine",
        &["clients/docker/engine/view.rs", "clients/docker/engine/containers/written.rs"],
    ),
    (
        "takes or edits keys of the JSON that compose writes",
        &[
            "clients/docker/compose.rs",
            "clients/docker/compose/build.rs",
            "clients/docker/engine/containers/hooks.rs",
        ],
    ),
    ("looks for words in a text, to tell them", &["clients/docker/compose/unresolved.rs"]),
    ("reads one period in a single pass, with checked arithmetic", &["stacks/stack/policy.rs"]),
    (
        "reads what renew itself says",
        &[
            "cli/common/notices.rs",
            "clients/git/worktree/memo.rs",
            "core/config/discover/catalogue.rs",
            "core/config/field_type.rs",
            "control/client.rs",
            "core/decide/timing/supervisor.rs",
            "clients/git/worktree/ownership.rs",
            "stacks/model/likeness.rs",
            "core/state/cache.rs",
            "core/state/containers/departed.rs",
            "core/state/runs/running_build.rs",
            "core/state/runs/running_change.rs",
            "core/state/runs/wanted_rollback.rs",
            "core/state/self_update/slot_dir.rs",
            "base/sys/process/child_record.rs",
            "update/trial.rs",
        ],
    ),
    (
        "reads files of the host that only their owner writes",
        &[
            "clients/git/remote/access.rs",
            "clients/git/remote/login.rs",
            "clients/git/handle.rs",
            "clients/git/discovery.rs",
            "clients/git/worktree/partial_checkout.rs",
            "clients/git/worktree/position.rs",
            "core/config/sections/notify.rs",
            "notices/preset.rs",
            "push/host/keys.rs",
            "push/sender/fleet.rs",
            "base/sys/net/dns.rs",
            "base/sys/disk/mount_table.rs",
            "base/sys/net/ports.rs",
            "base/sys/net/ports/inside.rs",
            "base/sys/process/processes.rs",
            "base/sys/time/zone.rs",
        ],
    ),
];

/// Returns the path and text of every source file, except those of tests.
fn sources() -> Vec<(String, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let (mut found, mut open) = (Vec::new(), vec![root.clone()]);
    while let Some(folder) = open.pop() {
        for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            let name = path.strip_prefix(&root).unwrap().to_str().unwrap().to_owned();
            let of_tests = ["tests", "tests.rs"];
            if of_tests.iter().any(|test| path.ends_with(test)) {
                continue;
            }
            if path.is_dir() {
                open.push(path);
            } else if name.ends_with(".rs") {
                found.push((name, fs::read_to_string(&path).unwrap()));
            }
        }
    }
    found
}

#[test]
fn every_source_that_parses_is_fuzzed_or_exempt() {
    let fuzzed: BTreeSet<&str> = all().flat_map(|parser| parser.sources).copied().collect();
    let others: BTreeSet<&str> = OTHERS.iter().flat_map(|(_, sources)| *sources).copied().collect();
    let sources = sources();
    for name in fuzzed.union(&others) {
        assert!(sources.iter().any(|(known, _)| known == name), "there is no source {name}");
    }
    for (name, text) in &sources {
        let product = text.split("#[cfg(test)]\nmod tests").next().unwrap();
        let sign = SIGNS.iter().find(|sign| product.contains(**sign));
        let is_known = fuzzed.contains(name.as_str()) || others.contains(name.as_str());
        assert!(
            is_known || sign.is_none(),
            "src/{name} parses input ({sign:?}): fuzz it in tests/fuzz/parsers, or say here \
             why that input is trusted"
        );
    }
}

#[test]
fn every_parser_has_examples_and_every_example_a_parser() {
    let mut names = BTreeSet::new();
    for parser in all() {
        assert!(names.insert(parser.name), "{} is there twice", parser.name);
        assert!(!corpus::examples(parser.name).is_empty(), "{} has no example", parser.name);
    }
    let folders = fs::read_dir(corpus::folder("")).unwrap();
    let folders: Vec<PathBuf> = folders.map(|entry| entry.unwrap().path()).collect();
    let name = |folder: &PathBuf| folder.file_name().unwrap().to_str().unwrap().to_owned();
    let strange: Vec<_> = folders.iter().filter(|one| !names.contains(&*name(one))).collect();
    assert!(strange.is_empty(), "{strange:?} belong to no parser");
}
