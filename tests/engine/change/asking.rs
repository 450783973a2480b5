//! A service whose changes need approval.

use std::fs;

use serde_json::{Value, json};

use crate::support::Sandbox;

pub fn configure(sandbox: &Sandbox, mut settings: Value) {
    (settings["name"], settings["compose_files"]) = (json!("app"), json!(["compose.yaml"]));
    sandbox.config(json!([settings]));
}

/// A sandbox in which this stack runs. The tag `latest` has version 1.4.
pub fn running(settings: Value, stack: &str) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    for image in ["web:1", "web:1.1", "web:2", "web:3"] {
        sandbox.publish(image);
    }
    sandbox.publish_version("web:latest", "1.4");
    configure(&sandbox, settings);
    push(&sandbox, stack);
    sandbox.renew(["sync"]).expect(0);
    Some(sandbox)
}

pub fn push(sandbox: &Sandbox, stack: &str) {
    sandbox.commit(&[("compose.yaml", stack)], "Change the stack");
}

pub fn web(tag: &str, more: &str) -> String {
    format!("services:\n  web:\n    image: IMAGES/web:{tag}\n{more}")
}

/// Syncs, and returns the ID of the change that waits then.
#[track_caller]
pub fn asked(sandbox: &Sandbox) -> String {
    let synced = sandbox.renew(["sync", "--json"]).expect(0).shows(&["needs_approval"]);
    let status = sandbox.renew(["status", "--json"]).json();
    status["services"][0]["approval"]["id"]
        .as_str()
        .unwrap_or_else(|| panic!("{synced}"))
        .to_owned()
}

/// The events of a type.
pub fn events(sandbox: &Sandbox, name: &str) -> Vec<Value> {
    let text = fs::read_to_string(sandbox.state().join("events.jsonl")).expect("events");
    text.lines()
        .map(|line| serde_json::from_str::<Value>(line).expect("JSON"))
        .filter(|it| it["event"] == name)
        .collect()
}
