//! A compose service `db` with a volume and a folder, in which each version leaves a file of its name.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::support::{Output, Sandbox, text, wait_for};

/// Version `bad` also damages `tree/file`, and exits. Version `slow` never gets healthy. All exit on `/dead`.
const STACK: &str = r#"x-store: &store
  network_mode: none
  restart: "no"
  command:
    - sh
    - -c
    - |
      read -r image _ </VERSION; version=$${image#*:}
      for folder in /data /files; do
        true 2>/dev/null >$$folder/$$version
        [ $$version != bad ] || [ ! -e $$folder/tree ] || echo damage >>$$folder/tree/file
      done
      case $$version in bad) echo "cannot start"; exit 1 ;; slow) ;; *) : >/ready ;; esac
      trap 'exit 0' TERM
      until [ -e /dead ]; do sleep 0.3; done; exit 7
  healthcheck: { test: "[ -e /ready ] && [ ! -e /dead ]", interval: 1s, retries: 2, start_period: 10m }
volumes:
  dbdata: {}
services:
  db:
    <<: *store
    image: IMAGES/db:TAG
    volumes: [dbdata:/data, ./files:/files]
"#;

/// A compose service that only reads the volume, and has an anonymous one.
pub const READER: &str =
    "  reader: { <<: *store, image: 'IMAGES/db:1', volumes: ['dbdata:/data:ro', /scratch] }\n";

/// The compose file with `more` lines at its end.
pub fn stack(tag: &str, more: &str) -> String {
    format!("{}{more}", STACK.replace("TAG", tag))
}

pub fn push(sandbox: &Sandbox, tag: &str, more: &str) {
    sandbox.commit(&[("compose.yaml", &stack(tag, more))], &format!("Version {tag}"));
}

/// Takes snapshots of the volume and the folder, with further settings for the service. `null` takes
/// a setting away.
pub fn configure(sandbox: &Sandbox, settings: &Value) {
    let mut service = json!({
        "name": "app",
        "compose_files": ["compose.yaml"],
        "snapshot": ["dbdata", "./files"],
        "verify": { "timeout": "3m", "soak": "0s" },
    });
    for (key, value) in settings.as_object().into_iter().flatten() {
        service[key] = value.clone();
    }
    service.as_object_mut().expect("an object").retain(|_, value| !value.is_null());
    sandbox.config(json!([service]));
}

/// Settings with which a change lasts until the test kills it.
pub fn long_soak() -> Value {
    json!({ "verify": { "timeout": "20m", "soak": "10m" } })
}

/// A sandbox in which nothing runs yet.
pub fn published() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    for tag in ["1", "2", "3", "bad", "slow"] {
        sandbox.publish(&format!("db:{tag}"));
    }
    configure(&sandbox, &json!({}));
    Some(sandbox)
}

/// A sandbox in which version 1 runs.
pub fn running(more: &str) -> Option<Sandbox> {
    let sandbox = published()?;
    push(&sandbox, "1", more);
    sync(&sandbox, 0, "changed");
    Some(sandbox)
}

/// Syncs with this exit code and result.
#[track_caller]
pub fn sync(sandbox: &Sandbox, code: i32, result: &str) -> Output {
    let output = sandbox.renew(["sync", "--json"]).expect(code);
    assert_eq!(output.json()["services"][0]["result"], result, "{output}");
    output
}

/// Where the host has the volume and the folder.
pub fn places(sandbox: &Sandbox) -> [PathBuf; 2] {
    let volume = sandbox.fill("SANDBOX_dbdata");
    let volume = sandbox.docker(["volume", "inspect", "-f", "{{.Mountpoint}}", &volume]);
    [volume.into(), sandbox.host.join("files")]
}

/// The names in a folder, sorted and joined by blanks.
pub fn names(folder: &Path) -> String {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut names: Vec<_> = entries.map(|one| one.file_name().display().to_string()).collect();
    names.sort();
    names.join(" ")
}

/// Writes a file into the volume and the folder, as a user of the application would.
pub fn write(sandbox: &Sandbox, name: &str) {
    let script = format!("echo >/data/{name}; echo >/files/{name}");
    sandbox.docker(["exec", &sandbox.ids()["db"][0], "sh", "-c", &script]);
}

/// Fails unless `db` runs this version and sees these names in the volume and in the folder.
#[track_caller]
pub fn assert_runs_on(sandbox: &Sandbox, tag: &str, expected: &str) {
    sandbox.runs(&["db"]);
    assert_eq!(sandbox.version("db").split(' ').next(), Some(&*format!("db:{tag}")));
    let list = "cd /data; echo *; cd /files; echo *";
    let seen = sandbox.docker(["exec", &sandbox.ids()["db"][0], "sh", "-c", list]);
    assert_eq!(seen, format!("{expected}\n{expected}"));
}

/// The copies of this kind that `status` lists.
#[track_caller]
pub fn copies(sandbox: &Sandbox, kind: &str) -> Vec<Value> {
    let status = sandbox.renew(["status", "--json"]).json();
    let all = status["services"][0]["data"].as_array().into_iter().flatten();
    all.filter(|one| one["kind"] == kind).cloned().collect()
}

/// Fails unless the copies of this kind hold these names, each once for the volume and once for the folder.
#[track_caller]
pub fn assert_copies(sandbox: &Sandbox, kind: &str, expected: &[&str]) {
    let all = copies(sandbox, kind);
    let mut found: Vec<_> = all.iter().map(|one| names(Path::new(text(one, "/path")))).collect();
    let mut expected = expected.repeat(2);
    found.sort();
    expected.sort_unstable();
    assert_eq!(found, expected, "{all:#?}");
}

/// How many copies of the data are on the disk, whatever `status` says. Each has the file of version 1.
pub fn copies_on_disk(sandbox: &Sandbox) -> usize {
    fn count(folder: &Path) -> usize {
        let entries = fs::read_dir(folder).into_iter().flatten().flatten();
        let below: usize = entries.map(|entry| count(&entry.path())).sum();
        below + usize::from(folder.join("1").is_file())
    }
    places(sandbox).iter().map(|place| count(&place.with_file_name(".renew-data"))).sum()
}

/// The state and start time of each container by its id, which show a replacement and a restart.
pub fn lives(sandbox: &Sandbox) -> BTreeMap<String, [String; 2]> {
    let life = |one: &Value| {
        let state = ["/State/Status", "/State/StartedAt"].map(|at| text(one, at).to_owned());
        (text(one, "/Id").to_owned(), state)
    };
    sandbox.containers().iter().map(life).collect()
}

/// Waits until the container of `db` has this version, and this value at a JSON pointer.
pub fn await_db(sandbox: &Sandbox, tag: &str, pointer: &str, value: &str) {
    let is_it = |one: &Value| {
        text(one, "/Config/Labels/version").starts_with(&format!("db:{tag} "))
            && text(one, pointer) == value
    };
    wait_for(&format!("db:{tag} to be {value}"), 240, || {
        sandbox.inspect("db").iter().any(is_it).then_some(())
    });
}

/// Puts a `cp` first in renew's `PATH` that copies, and then runs `script` unless it was a trial.
/// Returns its path.
pub fn after_each_cp(sandbox: &Sandbox, script: &str) -> PathBuf {
    let path = sandbox.root().join("bin/cp");
    let copy = r#"/bin/cp "$@" || exit; case "$*" in *.renew-data/*) ;; *) exit 0 ;; esac"#;
    fs::write(&path, format!("#!/bin/sh\n{copy}\n{script}\n")).expect("a script");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("a mode");
    path
}
