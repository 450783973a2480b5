//! `renew rollback` during a change returns to the release before that change.

use serde_json::{Value, json};

use crate::change::asking::{configure, push, running, web};
use crate::fixtures::shell;
use crate::support::{Sandbox, wait_for};

/// The stack with an image, which never gets healthy if its tag is 3.
fn stack(tag: &str) -> String {
    let check = "{test: '! grep -q web:3 /VERSION', interval: 1s, start_period: 1h}";
    web(tag, &format!("    network_mode: none\n    healthcheck: {check}\n"))
}

/// A sandbox that has had a release for each of these tags, and whose waits do not end by themselves.
fn with_releases(tags: &[&str]) -> Option<Sandbox> {
    let sandbox = running(json!({}), &stack(tags[0]))?;
    configure(&sandbox, json!({ "verify": { "timeout": "1h" } }));
    for tag in &tags[1..] {
        push(&sandbox, &stack(tag));
        sandbox.renew(["sync"]).expect(0);
    }
    Some(sandbox)
}

fn await_verification(sandbox: &Sandbox) {
    let verifies = || sandbox.renew(["status"]).stdout.contains("verifying").then_some(());
    wait_for("the verification", 300, verifies);
}

#[track_caller]
fn assert_is_held_on(sandbox: &Sandbox, release: usize, image: &Value) {
    assert_eq!(sandbox.record()["hold"]["release"], release);
    assert_eq!(sandbox.container("web")["Image"], *image);
    sandbox.runs(&["web"]);
}

#[test]
fn it_ends_the_wait_for_a_bump() {
    for tags in [&["1"][..], &["1", "2"]] {
        let Some(sandbox) = with_releases(tags) else { return };
        let good = sandbox.container("web")["Image"].clone();
        push(&sandbox, &stack("3"));
        let sync = sandbox.start_renew(["sync", "--json"]);
        await_verification(&sandbox);
        sandbox.renew(["rollback", "app"]).expect(0);
        sync.finish().shows(&["wait_ended"]);
        assert_is_held_on(&sandbox, tags.len(), &good);
    }
}

#[test]
fn it_skips_no_release_after_a_killed_change_of_a_moved_tag() {
    let Some(sandbox) = with_releases(&["1", "2"]) else { return };
    let good = sandbox.container("web")["Image"].clone();
    sandbox.publish("web:2");
    sandbox.kill_before_up(["sync"]);
    // A reboot loses the note of the progress, so only the attempt is left.
    shell(&sandbox, "find state -name 'change@app' -delete");
    sandbox.renew(["rollback", "app"]).expect(0);
    assert_is_held_on(&sandbox, 2, &good);
}

#[test]
fn it_lets_a_job_end_that_may_be_migrating() {
    let Some(sandbox) = with_releases(&["1", "2"]) else { return };
    let good = sandbox.container("web")["Image"].clone();
    let job = "    depends_on: {job: {condition: service_completed_successfully}}
  job:
    image: IMAGES/web:1
    network_mode: none
    healthcheck: {test: [NONE]}
    volumes: [../job:/job]
    command: [sh, -c, 'cd /job; : >begun; until [ -e go ]; do sleep 0.1; done; sleep 3; : >done']
";
    shell(&sandbox, "mkdir job");
    let await_file =
        |path| wait_for(path, 300, || sandbox.root().join(path).exists().then_some(()));
    push(&sandbox, &(stack("3") + job));
    let sync = sandbox.start_renew(["sync"]);
    await_file("job/begun");
    let rollback = sandbox.start_renew(["rollback", "app"]);
    await_file("state/running/rollback@app");
    sandbox.write("job/go", "");
    rollback.finish().expect(0);
    sync.finish();
    assert!(sandbox.root().join("job/done").exists(), "the job was cut short");
    assert_is_held_on(&sandbox, 2, &good);
}

#[test]
fn the_daemon_gives_way_too() {
    let Some(sandbox) = with_releases(&["1", "2"]) else { return };
    let good = sandbox.container("web")["Image"].clone();
    let _daemon = sandbox.start_listening();
    push(&sandbox, &stack("3"));
    sandbox.control("POST /services/app/sync", "");
    await_verification(&sandbox);
    assert_eq!(sandbox.control("POST /services/app/rollback", "").status, 202);
    wait_for("the end of the rollback", 300, || {
        let record = sandbox.record();
        (!record["hold"].is_null() && record["order"].is_null()).then_some(())
    });
    assert_is_held_on(&sandbox, 2, &good);
}
