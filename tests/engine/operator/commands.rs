//! The operator's commands `follow`, `retry`, `rollback` and `sync --now`, and their JSON output.

use serde_json::json;

use crate::change::window_setting;
use crate::fixtures::{web, web_running};
use crate::support::Sandbox;

#[test]
fn follow_ends_a_hold_and_only_retry_tries_a_failed_change_again() {
    for on_failure in ["rollback", "keep"] {
        let Some(sandbox) = web_running() else { return };
        sandbox.config(
            json!([{ "name": "app", "compose_files": ["compose.yaml"], "on_failure": on_failure }]),
        );
        let bad = sandbox.commit(&[("compose.yaml", &web("command: [sh, -c, exit 3]"))], "Bad");
        sandbox.renew(["sync"]).expect(2);
        let calm = sandbox.renew(["status"]).stdout.contains("Can wait:");
        assert_eq!(calm, on_failure == "rollback");
        sandbox.renew(["rollback", "app", "--to", "1"]).expect(0).shows(&["`renew follow app"]);
        let again = sandbox.renew(["rollback", "app"]).expect(1);
        assert!(again.stderr.contains("--to ID"), "{again}");

        let before = sandbox.ids();
        let followed = sandbox.renew(["follow", "app", "--json"]).expect(2).json();
        assert_eq!(followed["services"][0]["result"], "quarantined", "{on_failure}: {followed:#}");
        sandbox.renew(["sync", "--now"]).expect(2);
        sandbox.only_changed(&before, &[]);
        let announced = format!("deploying commit {}: recreate web with", &bad[..12]);
        sandbox.renew(["retry", "app"]).expect(2).shows(&[&announced]);
        sandbox.only_changed(&before, &["web"]);
    }
}

#[test]
fn sync_now_overrides_a_window_but_not_a_pause() {
    let Some(sandbox) = web_running() else { return };
    window_setting::app(&sandbox, false, &json!({}));
    sandbox.commit(&[("compose.yaml", &web("environment: [LEVEL=2]"))], "Two");
    sandbox.on_terminal((80, 24), "sync", &[]).expect(0).shows(&["app: deferred"]);
    sandbox
        .renew(["status", "--check"])
        .expect(0)
        .shows(&["app/web (deferred)", "`renew sync app --now"]);
    sandbox.renew(["plan", "app", "--now", "--exit-code"]).expect(2);

    let paused = sandbox.renew(["pause", "app", "--reason", "disk", "--json"]).expect(0).json();
    assert_eq!(paused["services"][0]["paused"]["reason"], "disk");
    sandbox.renew(["sync", "--now"]).expect(0);
    assert!(!sandbox.has_env("web", "LEVEL=2"));
    let resumed = sandbox.renew(["resume", "app", "--json"]).expect(0).json();
    assert_eq!(
        resumed,
        json!({ "services": [{ "name": "app", "was_paused": true }], "errors": [] })
    );
    sandbox.renew(["sync", "app", "--now"]).expect(0);
    assert!(sandbox.has_env("web", "LEVEL=2"));
}

#[test]
fn sync_now_and_a_sync_on_a_terminal_skip_the_backoff() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:latest");
    sandbox.commit(&[("compose.yaml", &web("command: [sh, -c, exit 3]"))], "Bad");
    for _ in 0..2 {
        sandbox.renew(["sync"]).expect(2);
    }
    let started = || sandbox.container("web")["State"]["StartedAt"].clone();
    let first = started();
    sandbox.renew(["sync", "--now"]).expect(2);
    let second = started();
    sandbox.on_terminal((80, 24), "sync", &[]).expect(2);
    let third = started();
    assert!(first != second && second != third, "both tried it: {first} {second} {third}");
    sandbox.renew(["sync"]).expect(2);
    assert_eq!(started(), third, "a timer waits");
}

#[test]
fn every_command_answers_in_json_even_when_it_fails() {
    let Some(sandbox) = web_running() else { return };
    for verb in
        ["status", "why", "history", "pause", "resume", "accept", "follow", "retry", "rollback"]
    {
        let answer = sandbox.renew([verb, "ap", "--json"]).expect(1).json();
        assert!(
            answer["errors"][0]["resolution"].to_string().contains("`app`"),
            "{verb}: {answer}"
        );
    }
    sandbox.commit(&[("compose.yaml", &web("volumes: ['.:/app']"))], "Mount the repository");
    for key in ["accepted", "accepted_before"] {
        let answer = sandbox.renew(["accept", "app", "--json"]).expect(0).json();
        assert_eq!(answer["services"][0][key][0]["reason"], "exposes_repository", "{answer:#}");
    }
}
