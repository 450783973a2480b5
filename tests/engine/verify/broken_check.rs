//! A health check that has never passed is not owed, and every other is.

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};

use super::slow_start::{CHECK, IDLE, host, push, running, script_of, service, sync, verify};
use crate::fixtures::shell;
use crate::support::{Sandbox, wait_for};

const PASSES: &str = ": >/ready";

/// A version of `web` that runs `first`, and has a check that fails unless that is [`PASSES`].
pub fn web(version: u32, first: &str) -> String {
    service("web", &format!(": {version}; {first}; {IDLE}"), &[CHECK])
}

pub fn await_health(sandbox: &Sandbox, health: &str) {
    wait_for(health, 120, || {
        let all = sandbox.inspect("web");
        all.iter().all(|web| web["State"]["Health"]["Status"] == health).then_some(())
    });
}

/// Starts `services` by hand, and waits until `web` is unhealthy.
pub fn start_unhealthy(sandbox: &Sandbox, services: &[&str]) {
    push(sandbox, services);
    sandbox.host_pull();
    sandbox.compose(["up", "-d"]);
    await_health(sandbox, "unhealthy");
}

fn taken_over(mut settings: Value) -> Option<Sandbox> {
    settings["verify"] = json!({ "timeout": "8s" });
    let sandbox = host(&settings)?;
    start_unhealthy(&sandbox, &[&web(1, ":")]);
    sandbox.renew(["sync"]).expect(0);
    Some(sandbox)
}

#[track_caller]
fn fails_its_check(sandbox: &Sandbox) {
    assert_eq!(sync(sandbox, 2, "rolled_back")["error"]["reason"], "unhealthy");
    sync(sandbox, 2, "quarantined");
}

#[test]
fn doctor_and_the_notice_name_it_and_a_crash_still_fails() {
    let Some(sandbox) = host(&verify("8s", "0s")) else { return };
    start_unhealthy(&sandbox, &[&web(1, ":")]);
    let named = "the health check of web ([ -e /ready ]) has never passed";
    let doctor = sandbox.renew(["doctor", "--json"]).shows(&[named]).stdout;
    let advice = doctor.split('`').find(|part| part.starts_with("docker inspect"));
    shell(&sandbox, advice.expect("a command")).expect(0).shows(&["FailingStreak"]);

    // The first run takes the container over, and replaces it at once.
    push(&sandbox, &[&web(2, ":")]);
    sync(&sandbox, 0, "changed");
    shell(&sandbox, "grep changed state/events.jsonl").shows(&[named]);
    await_health(&sandbox, "unhealthy");
    sandbox.settled();

    push(&sandbox, &[&web(3, "exit 1")]);
    sync(&sandbox, 2, "rolled_back");
    await_health(&sandbox, "unhealthy");
    sync(&sandbox, 2, "quarantined");
    assert!(!sandbox.renew(["status"]).stdout.contains("Needs a human:"));
}

#[test]
fn it_is_owed_once_it_has_passed_but_not_by_the_images_before() {
    let Some(sandbox) = taken_over(json!({})) else { return };
    sandbox.publish("base:2");
    push(&sandbox, &[&web(2, PASSES).replace("base:1", "base:2")]);
    sync(&sandbox, 0, "changed");
    await_health(&sandbox, "healthy");
    sync(&sandbox, 0, "ok");
    push(&sandbox, &[&web(3, ":").replace("base:1", "base:2")]);
    fails_its_check(&sandbox);
    sandbox.renew(["rollback", "app", "--to", "1"]).expect(0);
    assert!(script_of(&sandbox, "web").starts_with(": 1;"));
}

#[test]
fn another_command_is_owed_and_another_interval_is_not() {
    let Some(sandbox) = taken_over(json!({})) else { return };
    push(&sandbox, &[&web(2, ":").replace("/ready", "/mended")]);
    fails_its_check(&sandbox);
    push(&sandbox, &[&web(3, ":").replace("interval: 1s", "interval: 2s")]);
    sync(&sandbox, 0, "changed");
}

#[test]
fn start_first_and_a_dependent_need_it() {
    let Some(sandbox) = taken_over(json!({ "update_order": "start_first" })) else { return };
    sandbox.renew(["doctor", "--json"]).shows(&["start_first needs it"]);
    push(&sandbox, &[&web(2, ":")]);
    fails_its_check(&sandbox);
    sandbox.amend_config(|config| config["services"][0]["update_order"] = "together".into());
    let proxy = service("proxy", IDLE, &["depends_on: {web: {condition: service_healthy}}"]);
    push(&sandbox, &[&web(3, ":"), &proxy]);
    fails_its_check(&sandbox);
}

#[test]
fn it_causes_no_recreating_until_it_is_repaired() {
    let Some(sandbox) = taken_over(json!({ "recreate_on": ["config", "unhealthy"] })) else {
        return;
    };
    await_health(&sandbox, "unhealthy");
    sandbox.settled();
    sandbox.amend_config(|config| config["defaults"]["verify"]["probation"] = "0s".into());
    push(&sandbox, &[&web(2, PASSES).replace("/ready", "/mended")]);
    sync(&sandbox, 0, "changed");
    sandbox.docker(["exec", &sandbox.ids()["web"][0], "busybox", "rm", "/mended"]);
    await_health(&sandbox, "unhealthy");
    sync(&sandbox, 0, "changed");
}

/// Makes the failures in the record a day older, syncs, and returns the exit code.
fn sync_a_day_later(sandbox: &Sandbox) -> i32 {
    let mut record = sandbox.record();
    let checks = &mut record["pending"]["conduct"]["checks"]["failing"];
    for check in checks.as_array_mut().expect("a failing check") {
        let until = &mut check["debt"]["owed"]["until"];
        let time: DateTime<Utc> = until.as_str().expect("a debt").parse().expect("a time");
        *until = json!(time - TimeDelta::days(1));
    }
    sandbox.store_record(&record);
    sandbox.renew(["sync", "--now"]).code
}

#[test]
fn a_day_of_failures_waives_it_unless_it_was_seen_to_pass() {
    let settings = json!({ "verify": { "timeout": "8s", "probation": "0s" } });
    let Some(sandbox) = running(&settings, &[&web(1, PASSES)]) else { return };
    sandbox.docker(["exec", &sandbox.ids()["web"][0], "busybox", "rm", "/ready"]);
    wait_for("the engine to forget the pass", 120, || {
        (sandbox.container("web")["State"]["Health"]["FailingStreak"].as_u64() > Some(5))
            .then_some(())
    });
    sync(&sandbox, 0, "ok");
    let mut record = sandbox.record();
    assert_eq!(record["pending"]["conduct"]["checks"], json!({ "passed": [[sandbox.id, "web"]] }));

    // An earlier release has noted nothing.
    record.as_object_mut().expect("an object").remove("pending");
    sandbox.store_record(&record);
    sync(&sandbox, 0, "ok");
    assert!(!sandbox.renew(["doctor", "--json"]).stdout.contains("never passed"));
    push(&sandbox, &[&web(2, ":")]);
    assert_eq!(sync_a_day_later(&sandbox), 0);
    assert!(script_of(&sandbox, "web").starts_with(": 2;"));
}

#[test]
fn a_first_start_owes_it_even_a_day_later() {
    let Some(sandbox) = host(&verify("3s", "0s")) else { return };
    push(&sandbox, &[&web(1, ":")]);
    sync(&sandbox, 2, "failed");
    sync(&sandbox, 2, "failed");
    assert_eq!(sync_a_day_later(&sandbox), 2);
}

#[test]
fn a_kept_version_whose_check_fails_in_probation_is_not_called_well() {
    let Some(sandbox) = running(&json!({ "on_failure": "keep" }), &[&web(1, PASSES)]) else {
        return;
    };
    push(&sandbox, &[&web(2, PASSES)]);
    sync(&sandbox, 0, "changed");
    let container = &sandbox.ids()["web"][0];
    sandbox.docker(["exec", container, "busybox", "rm", "/ready"]);
    await_health(&sandbox, "unhealthy");
    assert_eq!(sync(&sandbox, 2, "failed")["error"]["reason"], "unhealthy");
    sandbox.docker(["exec", container, "sh", "-c", PASSES]);
    await_health(&sandbox, "healthy");
    sync(&sandbox, 0, "ok");
}
