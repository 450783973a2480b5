//! A service whose changes need approval.

use std::fs;

use chrono::{TimeDelta, Utc};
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

/// The image that has the local tag `web:latest`, as [`Sandbox::version`] names it.
pub fn tagged(sandbox: &Sandbox) -> String {
    let reference = sandbox.fill("IMAGES/web:latest");
    sandbox.docker(["image", "inspect", "-f", "{{.Config.Labels.version}}", &reference])
}

/// Returns true if an image waits under a private name.
pub fn has_waiting_image(sandbox: &Sandbox) -> bool {
    sandbox
        .labelled("images")
        .iter()
        .any(|image| image["RepoTags"].to_string().contains("renew-waiting"))
}

/// Windows of which none is open.
pub fn closed_window() -> String {
    (Utc::now() + TimeDelta::days(3)).format("%a 01:00-02:00").to_string()
}

/// More of a [`web`] that fails with the first image which a test pushes, or with `LEVEL=bad`.
pub const CHOOSY: &str = "    stop_grace_period: 0s\n    healthcheck: {test: [NONE]}\n    \
    command: [sh, -c, 'case $$(cat /VERSION)$$LEVEL in *push?6*|*bad) exit 1; esac; sleep 999']\n";
