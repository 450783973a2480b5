//! Pushes: the main path, enrolment, the listener, the host's rules, and a fleet in network namespaces.

mod enrolment;
mod following;
mod hashes;
mod leases;
mod listener;
mod main_path;
mod namespaces;
mod packs;
mod peer;
mod remedies;
mod several;
mod ticks;

use std::process::Command;

use serde_json::Value;

use crate::support::{Running, Sandbox, run, text};

/// A stack whose container shows its release.
fn stack(release: &str) -> String {
    format!(
        "services:\n  web:\n    image: IMAGES/web:1\n    network_mode: none\n    \
         environment: [RELEASE={release}]\n"
    )
}

/// A stack whose container exits at once.
fn dying_stack() -> String {
    stack("bad") + "    command: [sh, -c, 'exit 3']\n    healthcheck: {test: [CMD, 'false']}\n"
}

/// An enrolled host that runs release `a` of its branch.
fn running() -> Option<(Sandbox, Running)> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    sandbox.commit(&[("compose.yaml", &stack("a"))], "Release a");
    sandbox.renew(["sync"]).expect(0);
    let daemon = sandbox.start_enrolled();
    Some((sandbox, daemon))
}

/// Changes the configuration, and restarts the daemon with it.
fn restart(sandbox: &Sandbox, daemon: Running, change: impl FnOnce(&mut Value)) -> Running {
    daemon.terminate();
    daemon.finish().expect(0);
    sandbox.amend_config(change);
    sandbox.start_listener(&[])
}

/// Runs a script in the author's checkout.
#[track_caller]
fn shell(sandbox: &Sandbox, script: &str) -> String {
    let mut shell = Command::new("sh");
    shell.args(["-ec", script]).current_dir(sandbox.root().join("author"));
    run(shell).expect(0).stdout.trim().to_owned()
}

/// The status and the reason of a refusal.
fn refusal((status, document): (u16, Value)) -> String {
    format!("{status} {}", text(&document, "/errors/0/reason"))
}

/// The events of one type in the host's stream.
fn events(sandbox: &Sandbox, name: &str) -> Vec<Value> {
    let stream = std::fs::read_to_string(sandbox.state().join("events.jsonl")).expect("a stream");
    let lines = stream.lines().filter_map(|line| line.parse::<Value>().ok());
    lines.filter(|line| line["event"] == name).collect()
}
