//! A stack whose `web` somebody has joined to the network `edge` by hand.

use serde_json::{Value, json};

use crate::fixtures::subnet;
use crate::support::{Sandbox, text};

/// Makes `web` fail.
pub const CRASH: &str = "environment: {CRASH: 'yes'}";

/// A sandbox with the network, in which renew runs `web` with these settings and further `lines`.
pub fn running(mut settings: Value, lines: &[&str]) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    settings["name"] = json!("app");
    settings["compose_files"] = json!(["compose.yaml"]);
    settings["verify"] = json!({ "timeout": "20s", "soak": "2s" });
    sandbox.config(json!([settings]));
    docker(&sandbox, &format!("network create --subnet {}.0/24 SANDBOX-edge", subnet(&sandbox, 0)));
    commit(&sandbox, lines);
    sandbox.renew(["sync"]).expect(0);
    Some(sandbox)
}

/// The same, after `web` was joined with an alias and a fixed address.
pub fn joined(settings: Value, lines: &[&str]) -> Option<Sandbox> {
    let sandbox = running(settings, lines)?;
    let options = format!("--alias shop --alias web --ip {}", address(&sandbox));
    docker(&sandbox, &format!("network connect {options} SANDBOX-edge SANDBOX-web-1"));
    Some(sandbox)
}

/// Commits the stack with these further lines of `web`, which prints its addresses when it starts.
pub fn commit(sandbox: &Sandbox, lines: &[&str]) {
    let external = match lines.concat().contains("edge") {
        true => "networks: {edge: {external: true, name: SANDBOX-edge}}",
        false => "",
    };
    let stack = format!(
        "services:
  db: {{image: 'IMAGES/web:1'}}
  web:
    image: IMAGES/web:1
    restart: always
    stop_grace_period: 0s
    command: [sh, -c, 'busybox ip addr; [ -z $$CRASH ] && sleep 9999']
    {}
volumes: {{data: }}
{external}\n",
        lines.join("\n    ")
    );
    sandbox.commit(&[("compose.yaml", &stack)], "A version");
}

pub fn docker(sandbox: &Sandbox, command: &str) -> String {
    sandbox.docker(sandbox.fill(command).split(' '))
}

pub fn address(sandbox: &Sandbox) -> String {
    format!("{}.50", subnet(sandbox, 0))
}

/// The endpoint of a container in `edge`; null if it has none.
pub fn endpoint(sandbox: &Sandbox, container: &Value) -> Value {
    container["NetworkSettings"]["Networks"][sandbox.fill("SANDBOX-edge")].clone()
}

/// Fails unless `web` had its address when it started, and a neighbour finds it under its alias.
#[track_caller]
pub fn assert_joined(sandbox: &Sandbox) {
    let at_start = docker(sandbox, "logs SANDBOX-web-1");
    assert!(at_start.contains(&address(sandbox)), "{at_start}");
    let image = text(&sandbox.container("db"), "/Image").to_owned();
    let lookup = format!("run --rm --network SANDBOX-edge {image} busybox nslookup -type=a shop.");
    assert!(docker(sandbox, &lookup).contains(&address(sandbox)));
}

#[track_caller]
pub fn assert_outside(sandbox: &Sandbox) {
    sandbox.runs(&["web"]);
    assert_eq!(endpoint(sandbox, &sandbox.container("web")), Value::Null);
}
