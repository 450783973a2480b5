//! Commands over the control socket: each gets a run id, and its outcome is an event.

use std::os::unix::fs::PermissionsExt;
use std::thread;

use serde_json::{Value, json};

use crate::support::http::ask_socket;
use crate::support::{Sandbox, wait_for};

fn push(sandbox: &Sandbox, settings: &str) {
    let stack = format!("services:\n  web:\n    image: IMAGES/web:1\n    {settings}\n");
    sandbox.commit(&[("compose.yaml", &stack)], "A version");
}

/// Gives a command, and returns the id of its run.
#[track_caller]
fn command(sandbox: &Sandbox, verb: &str, body: &str) -> Value {
    let answer = sandbox.control(&format!("POST /services/app/{verb}"), body);
    assert_eq!(answer.status, 202, "{answer:?}");
    answer.json()["run"].take()
}

/// Follows the events until a run has ended, and returns those of that run.
fn events_of(sandbox: &Sandbox, run: &Value) -> Vec<Value> {
    let (mut after, mut found) = (0, Vec::new());
    wait_for("the end of the run", 300, || {
        let answer = sandbox.control(&format!("GET /events?after={after}"), "").json();
        for event in answer["events"].as_array().expect("events") {
            after += 1;
            assert_eq!(event["seq"], after);
            found.extend((event["run"] == *run).then(|| event.clone()));
        }
        found.last().filter(|event| event["event"] == "run_ended").map(drop)
    });
    found
}

/// Gives a command, and returns the result of its run.
#[track_caller]
fn result(sandbox: &Sandbox, verb: &str, body: &str) -> Value {
    let mut events = events_of(sandbox, &command(sandbox, verb, body));
    let uid = rustix::process::geteuid().as_raw();
    assert!(events[0]["reason"] == verb && events[0]["uid"] == uid, "{events:#?}");
    events.pop().expect("an end")["result"].take()
}

#[test]
fn every_command_does_what_its_counterpart_on_the_command_line_does() {
    let Some(sandbox) = Sandbox::open() else { return };
    let hostname = || sandbox.container("web")["Config"]["Hostname"].clone();
    sandbox.publish("web:1");
    push(&sandbox, "hostname: one");
    let _daemon = sandbox.start_listening();
    assert_eq!(result(&sandbox, "sync", ""), "changed");

    push(&sandbox, "hostname: two");
    assert_eq!(sandbox.control("POST /services/app/pause", r#"{"for": "soon"}"#).status, 422);
    assert_eq!(sandbox.control("POST /services/../pause", "").status, 404);
    assert_eq!(result(&sandbox, "pause", r#"{"for": "2h", "reason": "moving"}"#), "paused");
    let pause = sandbox.renew(["status", "--json"]).json()["services"][0]["paused"].take();
    assert!(pause["reason"] == "moving" && pause["until"].is_string(), "{pause}");
    assert_eq!(result(&sandbox, "resume", ""), "changed");

    let events = events_of(&sandbox, &command(&sandbox, "rollback", r#"{"to": 99}"#));
    assert!(events[1]["reason"] == "no_release" && events[2]["result"] == "failed", "{events:#?}");
    result(&sandbox, "rollback", "");
    assert_eq!((result(&sandbox, "sync", ""), hostname()), (json!("held"), json!("one")));
    assert_eq!((result(&sandbox, "follow", ""), hostname()), (json!("changed"), json!("two")));

    push(&sandbox, "command: [/missing]");
    assert_eq!(result(&sandbox, "sync", ""), "rolled_back");
    assert_eq!(result(&sandbox, "sync", ""), "quarantined");
    assert_eq!(result(&sandbox, "retry", ""), "rolled_back");

    push(&sandbox, "volumes: ['.:/app']");
    assert_eq!(result(&sandbox, "sync", ""), "refused");
    assert_eq!(result(&sandbox, "accept", ""), "changed");
}

#[test]
fn a_hundred_readers_are_answered_and_a_command_is_queued_while_a_run_hangs() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    push(&sandbox, "hostname: one");
    // The remote answers only once the file `go` exists.
    let (script, root) = (sandbox.root().join("slow"), sandbox.root().display());
    let wait = format!("while [ -d {root} -a ! -e {root}/go ]; do sleep 0.1; done");
    sandbox.write("slow", &format!("#!/bin/sh\n{wait}\nexec git upload-pack \"$@\"\n"));
    std::fs::set_permissions(&script, PermissionsExt::from_mode(0o755)).expect("a mode");
    sandbox.git(&sandbox.host, &["config", "remote.origin.uploadpack", &script.to_string_lossy()]);
    let _daemon = sandbox.start_listening();
    let hanging = command(&sandbox, "sync", "");

    let routes = ["GET /status", "GET /metrics", "GET /events", "GET /health"];
    let state = sandbox.state();
    thread::scope(|scope| {
        for _ in 0..100 {
            scope
                .spawn(|| assert_eq!(routes.map(|it| ask_socket(&state, it, "").status), [200; 4]));
        }
    });
    let waiting = command(&sandbox, "retry", "");
    assert_eq!(command(&sandbox, "retry", ""), waiting);
    assert_eq!(sandbox.control("POST /services/app/rollback", "").status, 409);
    let status = sandbox.control("GET /status", "").json();
    assert_eq!(status["daemon"]["services"][0]["running"]["run"], hanging);
    sandbox.write("go", "");
    assert_eq!(events_of(&sandbox, &waiting).pop().expect("an end")["result"], "ok");
}
