//! A stack that runs from the clone of another tool, for the tests of its first change.

use std::path::Path;

use serde_json::json;

use crate::fixtures::shell;
use crate::support::{Sandbox, text, wait_for};

/// `app` needs its settings, and notes each start in its data. Of these mounts git has only `site`, and a part of
/// `conf` and `spool`.
pub const STACK: &str = "\
services:
  app:
    image: IMAGES/app:1
    network_mode: none
    restart: unless-stopped
    stop_grace_period: 0s
    command: [sh, -c, 'echo one >>/data/starts; cat /app.toml && sleep 9999']
    env_file: [{path: ./made.env, required: false}, {path: ./never.env, required: false}]
    volumes:
      - ./app.toml:/app.toml:ro
      - ./data:/data
      - ./copied:/copied
      - ./copied.key:/copied.key:ro
      - ./site:/site:ro
      - ./conf:/conf:ro
      - ./spool:/spool
";

/// The mounts of [`STACK`] to which nothing is copied.
pub const UNCOPIED: [&str; 4] = ["/app.toml", "/conf", "/data", "/spool"];

/// What the old tool and its containers have written.
const MADE: &str = "mkdir data copied; echo TOKEN=1 >made.env; echo A=1 >.env
    for it in app.toml copied.key data/row copied/row conf/made spool/job; do echo kept >$it; done";

/// The version that fails, after it has written to its data.
pub fn failing(stack: &str) -> String {
    stack.replace("echo one", "echo two").replace("sleep 9999", "exit 3")
}

/// The version that works on any mounts, until `/dead` exists.
pub fn working(stack: &str) -> String {
    let end = "until [ -e /dead ]; do sleep 0.1; done; exit 7";
    stack.replace("echo one", "echo two").replace("cat /app.toml && sleep 9999", end)
}

/// A sandbox in which `stack` runs from the folder `tool`, and renew has not run.
pub fn run_by_tool(stack: &str) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("app:1");
    let tracked = [("site/page", "Hello\n"), ("conf/base", "A=1\n"), ("spool/.gitkeep", "")];
    sandbox.commit(&[&[("compose.yaml", stack)], &tracked[..]].concat(), "A stack");
    sandbox.host_pull();
    shell(
        &sandbox,
        &format!("git clone -q remote.git tool; cd tool; {MADE}; docker compose -p SANDBOX up -d"),
    );
    let verify = json!({ "soak": "2s" });
    sandbox.config(json!([{ "name": "app", "compose_files": ["compose.yaml"], "verify": verify }]));
    Some(sandbox)
}

/// The same after the takeover, with a part of the files copied and the `next` version accepted.
pub fn accepted(stack: &str, next: &str) -> Option<Sandbox> {
    let sandbox = run_by_tool(stack)?;
    sandbox.plan_then_sync(0);
    sandbox.commit(&[("compose.yaml", next)], "The first change");
    copy_and_accept(&sandbox);
    Some(sandbox)
}

pub fn copy_and_accept(sandbox: &Sandbox) {
    shell(sandbox, "cp -a tool/copied tool/copied.key SANDBOX");
    sandbox.renew(["accept", "app"]).expect(0);
}

/// Fails unless `app` runs its old version, with exactly these mounts in the old folder.
#[track_caller]
pub fn is_back(sandbox: &Sandbox, in_old_folder: &[&str]) {
    let app = sandbox.container("app");
    let mut found = Vec::new();
    for mount in app["Mounts"].as_array().expect("mounts") {
        if Path::new(text(mount, "/Source")).starts_with(sandbox.root().join("tool")) {
            found.push(text(mount, "/Destination"));
        }
    }
    found.sort_unstable();
    assert_eq!(found, in_old_folder);
    assert!(app["Config"]["Cmd"].to_string().contains("echo one"), "{app:#}");
    let files = "cat /app.toml /copied.key /data/row /copied/row /conf/made /spool/job";
    assert_eq!(
        sandbox.docker(["exec", text(&app, "/Id"), "sh", "-c", files]),
        ["kept"; 6].join("\n")
    );
}

/// Fails unless later runs, which end with `code`, leave `app` alone and heal it on the same mounts.
#[track_caller]
pub fn stays_back(sandbox: &Sandbox, code: i32, in_old_folder: &[&str]) {
    is_back(sandbox, in_old_folder);
    let before = sandbox.ids();
    sandbox.plan_then_sync(code);
    sandbox.only_changed(&before, &[]);
    sandbox.remove_by_force(&before["app"][0]);
    sandbox.renew(["sync"]).expect(code);
    is_back(sandbox, in_old_folder);
}

/// Lets a compose service of a [`working`] version crash until its probation has failed.
pub fn crash(sandbox: &Sandbox, service: &str) {
    sandbox.trigger(&sandbox.ids()[service][0], "echo >/dead");
    let restarts = || sandbox.container(service)["RestartCount"].as_u64().unwrap_or_default();
    wait_for("three restarts", 300, || (restarts() >= 3).then_some(()));
}
