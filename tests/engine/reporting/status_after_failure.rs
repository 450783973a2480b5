//! After a failed change, `status` says what really runs, and a quarantine hides no later failure.

use serde_json::{Value, json};

use crate::support::{Sandbox, text};

const CRASHES: &str = "command: [sh, -c, 'grep -qv bad /VERSION || exit 3; exec sleep 9999']";

/// A compose service that runs this tag, and exits at once if the tag is `bad`.
fn service(name: &str, tag: &str) -> String {
    format!("  {name}:\n    image: IMAGES/{name}:{tag}\n    stop_signal: SIGKILL\n    {CRASHES}\n")
}

fn push(sandbox: &Sandbox, services: &[(&str, &str)]) {
    let services: String = services.iter().map(|(name, tag)| service(name, tag)).collect();
    sandbox.commit(&[("compose.yaml", &format!("services:\n{services}"))], "Other tags");
}

/// A sandbox in which `web:1` runs, and `web:bad` exists.
fn web_running(on_failure: &str) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.config(json!([{
        "name": "app", "compose_files": ["compose.yaml"], "on_failure": on_failure,
    }]));
    sandbox.publish("web:1");
    sandbox.publish("web:bad");
    push(&sandbox, &[("web", "1")]);
    sandbox.renew(["sync"]).expect(0);
    sandbox.amend_config(|config| config["defaults"]["verify"]["soak"] = json!("3s"));
    Some(sandbox)
}

fn status(sandbox: &Sandbox) -> Value {
    sandbox.renew(["status", "--check", "--json"]).expect(2).json()
}

#[test]
fn a_missing_tag_is_reported_although_another_tag_is_in_quarantine() {
    let Some(sandbox) = web_running("rollback") else { return };
    push(&sandbox, &[("web", "bad")]);
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    let calm =
        sandbox.renew(["status", "--check"]).expect(2).shows(&["Can wait: app:", "release 1"]);
    assert!(!calm.stdout.to_lowercase().contains("needs a human"), "{calm}");
    assert_eq!(status(&sandbox)["needs_human"][0]["reason"], "exited");

    let before = sandbox.ids();
    push(&sandbox, &[("web", "typo")]);
    let plan = sandbox.renew(["plan", "--json"]).json();
    assert_eq!(plan["services"][0]["error"]["reason"], "image_not_found", "{plan}");
    let synced = sandbox.renew(["sync"]).expect(2);
    assert!(synced.stderr.contains("web:typo"), "{synced}");
    sandbox.renew(["status"]).shows(&["Needs a human: app:", "web:typo", "(image_not_found"]);

    push(&sandbox, &[("web", "bad")]);
    sandbox.plan_then_sync(2).result("app", "quarantined");
    sandbox.renew(["sync"]).expect(2);
    sandbox.writes_nothing(|| drop(sandbox.renew(["sync"]).expect(2)));
    sandbox.only_changed(&before, &[]);
}

#[test]
fn status_shows_the_image_of_a_failed_change_that_is_kept() {
    let Some(sandbox) = web_running("keep") else { return };
    push(&sandbox, &[("web", "bad")]);
    for _ in 0..2 {
        sandbox.renew(["sync"]).expect(2);
        let (status, web) = (status(&sandbox), sandbox.container("web"));
        let images = status["services"][0]["images"].as_array().expect("a list");
        assert_eq!(images.len(), 1, "{status}");
        assert_eq!(images[0]["declared"], sandbox.fill("IMAGES/web:bad"), "{status}");
        assert_eq!(images[0]["running"], text(&web, "/Image"), "{status}");
    }
    sandbox.renew(["status"]).shows(&["web:bad", "Needs a human"]);

    push(&sandbox, &[("web", "1")]);
    sandbox.renew(["sync"]).expect(0);
    let mended = sandbox.renew(["status", "--check"]).expect(0).shows(&["web:1"]);
    assert!(!mended.stdout.contains("web:bad"), "{mended}");
}

#[test]
fn a_new_service_that_was_rolled_back_is_reported_as_down() {
    let Some(sandbox) = web_running("rollback") else { return };
    sandbox.publish("api:bad");
    push(&sandbox, &[("web", "1"), ("api", "bad")]);
    for _ in 0..2 {
        sandbox.renew(["sync"]).expect(2);
        sandbox.renew(["status"]).shows(&["Needs a human", "api is down"]);
        assert_eq!(status(&sandbox)["needs_human"][0].get("meanwhile"), None);
    }
}

#[test]
fn a_paused_container_is_reported_as_down_after_a_rollback() {
    let Some(sandbox) = web_running("rollback") else { return };
    sandbox.amend_config(|config| config["services"][0]["schedule"] = json!("@every 1s"));
    push(&sandbox, &[("web", "bad")]);
    sandbox.renew(["sync"]).expect(2);
    sandbox.docker(["pause", &sandbox.ids()["web"][0]]);
    // With a daemon, `status` relies on the last run.
    let daemon = sandbox.start_renew(["run"]);
    sandbox.wait_for_runs(1);
    let shown = sandbox.renew(["status"]).shows(&["Needs a human", "web is down"]);
    assert!(!shown.stdout.contains("runs (release"), "{shown}");
    daemon.terminate();
    daemon.finish().expect(0);
}
