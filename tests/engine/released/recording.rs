//! Lets each release write the state that `tests/golden/released` keeps of it, unless that is there.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use serde_json::json;

use super::host;
use super::release::{Release, for_each};
use crate::support::{project, run};

/// The releases that had no `snapshot`.
const BEFORE_SNAPSHOTS: [&str; 2] = ["e45d35a", "7066334"];

#[test]
fn each_release_leaves_its_state() {
    let mut missing = Release::selected();
    missing.retain(|release| !folder(*release).exists());
    for_each(&missing, record);
}

fn record(release: Release) {
    let name = rustix::system::uname().nodename().to_owned();
    assert_eq!(name.as_bytes(), b"node1", "the state names its host: run `make released-state`");
    let settings = match BEFORE_SNAPSHOTS.contains(&release.commit) {
        true => json!({}),
        false => json!({ "snapshot": ["data", "./files"] }),
    };
    let sandbox = host::deployed_by(release, &settings);
    let to = folder(release);
    fs::create_dir(&to).expect("a folder");
    fs::copy(sandbox.root().join("renew.json"), to.join("renew.json")).expect("a copy");
    // The state's own `.gitignore` would keep it out of git, and locks are empty.
    let script = r#"cp -r "$1/." state; rm state/.gitignore; find state -empty -delete"#;
    let mut shell = Command::new("sh");
    shell.args(["-ec", script, "sh"]).arg(host::state(&sandbox)).current_dir(to);
    run(shell).expect(0);
}

fn folder(release: Release) -> PathBuf {
    project().join("tests/golden/released").join(release.commit)
}
