//! A `pre_start` hook that is running may be migrating data, so it is neither killed nor doubled.

use std::fs;

use serde_json::json;

use super::stack::{commit, configure, hold, pre_start, ran, release, running, wait_for_hook};
use crate::support::{Running, Sandbox, wait_for};

/// Starts a sync of a change with the hooks `first`, `slow` and `last`, and waits until `slow` runs.
fn sync_up_to_slow(sandbox: &Sandbox) -> Running {
    hold(sandbox, "slow");
    commit(sandbox, &[&pre_start(&["first", "slow", "last"])]);
    let sync = sandbox.start_renew(["sync"]);
    wait_for_hook(sandbox, "slow");
    sync
}

fn n_running(sandbox: &Sandbox) -> usize {
    sandbox.hooks().iter().filter(|hook| hook["State"]["Running"] == true).count()
}

/// Lets `slow` end while a sync waits for it.
fn sync_beside_slow(sandbox: &Sandbox, code: i32) {
    let sync = sandbox.start_renew(["sync"]);
    sync.wait_for_log("wait for the pre_start of web");
    release(sandbox, "slow");
    sync.finish().expect(code);
}

#[track_caller]
fn assert_finished(sandbox: &Sandbox) {
    assert_eq!(ran(sandbox), "first slow last");
    sandbox.runs(&["db", "web"]);
    assert_eq!(sandbox.hooks().len(), 0);
    sandbox.settled();
}

#[test]
fn the_run_after_a_kill_waits_for_the_hook_and_repeats_none() {
    let Some(sandbox) = running(json!({}), &[]) else { return };
    sync_up_to_slow(&sandbox).kill_with(&[]);
    sync_beside_slow(&sandbox, 0);
    assert_finished(&sandbox);
}

#[test]
fn a_hook_outlasts_a_stop_of_renew_and_the_loss_of_its_state() {
    let Some(sandbox) = running(json!({}), &[]) else { return };
    let sync = sync_up_to_slow(&sandbox);
    sync.terminate();
    sync.wait_for_log("second signal");
    sync.terminate();
    sync.finish();
    assert_eq!(n_running(&sandbox), 1);
    fs::remove_dir_all(sandbox.state()).expect("the state");
    sync_beside_slow(&sandbox, 0);
    assert_finished(&sandbox);
}

#[test]
fn a_hook_that_fails_after_a_kill_is_rolled_back() {
    let Some(sandbox) = running(json!({}), &[]) else { return };
    sync_up_to_slow(&sandbox).kill_with(&[]);
    sandbox.write("out/slow", "");
    release(&sandbox, "slow");
    wait_for("the end of the hook", 300, || (n_running(&sandbox) == 0).then_some(()));
    let failed = sandbox.plan_then_sync(2);
    failed.result("app", "rolled_back").trouble().says("hook_failed", &["pre_start[1]"], "");
    assert_eq!(ran(&sandbox), "first slow old");
    sandbox.runs(&["web"]);
}

#[test]
fn no_timeout_ends_a_hook_and_its_change_is_finished_outside_the_window() {
    let Some(sandbox) = running(json!({}), &[]) else { return };
    let hasty = json!({ "timeouts": { "up": "20s" }, "verify": { "timeout": "2s", "soak": "0s" } });
    configure(&sandbox, hasty);
    sync_up_to_slow(&sandbox).finish().expect(0).shows(&["unverified", "hook is still running"]);
    // More runs than a change that is cut off may take.
    for _ in 0..4 {
        sandbox.expire_backoff();
        sandbox.plan_then_sync(0).result("app", "unverified");
        assert_eq!(n_running(&sandbox), 1);
    }
    let in_two_days = (chrono::Utc::now() + chrono::TimeDelta::days(2)).format("%a 03:00-04:00");
    configure(&sandbox, json!({ "windows": [in_two_days.to_string()] }));
    sync_beside_slow(&sandbox, 0);
    assert_finished(&sandbox);
}

#[test]
fn a_later_commit_waits_for_the_hook_of_the_one_before() {
    let Some(sandbox) = running(json!({}), &[]) else { return };
    sync_up_to_slow(&sandbox).kill_with(&[]);
    commit(&sandbox, &[&pre_start(&["next"])]);
    sync_beside_slow(&sandbox, 0);
    assert_eq!(ran(&sandbox), "first slow next");
    sandbox.settled();
}

#[test]
fn a_rollback_by_hand_waits_for_the_hook() {
    let Some(sandbox) = running(json!({}), &[]) else { return };
    sync_up_to_slow(&sandbox).kill_with(&[]);
    let rollback = sandbox.start_renew(["rollback", "app"]);
    rollback.wait_for_log("wait for the pre_start of web");
    release(&sandbox, "slow");
    rollback.finish().expect(0);
    assert_eq!(ran(&sandbox), "first slow old");
    sandbox.runs(&["web"]);
}

#[test]
fn a_snapshot_is_from_before_the_hooks_even_after_a_kill_and_a_pause() {
    let Some(sandbox) = running(json!({}), &[]) else { return };
    configure(&sandbox, json!({ "snapshot": [sandbox.root().join("out")] }));
    sandbox.write("out/log", "before\n");
    sandbox.publish("web:1");
    sync_up_to_slow(&sandbox).kill_with(&[]);
    sandbox.renew(["pause", "app"]).expect(0);
    sandbox.plan_then_sync(0).result("app", "paused");
    sandbox.renew(["resume", "app"]).expect(0);
    sync_beside_slow(&sandbox, 0);
    assert_eq!(ran(&sandbox), "before first slow last");
    sandbox.renew(["rollback", "app", "--with-data"]).expect(0);
    assert_eq!(ran(&sandbox), "before old");
}

#[test]
fn the_hook_of_a_compose_by_hand_is_awaited() {
    let Some(sandbox) = running(json!({}), &[]) else { return };
    hold(&sandbox, "slow");
    commit(&sandbox, &[&pre_start(&["first", "slow", "last"])]);
    sandbox.host_pull();
    let mut compose = std::process::Command::new(sandbox.real_compose());
    compose.current_dir(&sandbox.host).args(["up", "-d"]);
    let by_hand = Running::start(compose);
    wait_for_hook(&sandbox, "slow");
    sync_beside_slow(&sandbox, 0);
    by_hand.finish().expect(0);
    assert_finished(&sandbox);
}

/// Compose 5.5.0 gives a hook only these labels.
#[test]
fn a_hook_without_its_label_is_no_replica_and_is_awaited() {
    let Some(sandbox) = crate::three_running() else { return };
    let run = "run -d --rm -l com.docker.compose.project=SANDBOX -l com.docker.compose.service=web \
               -l com.docker.compose.version=5.5.0 --volumes-from SANDBOX-web-1 IMAGES/web:1";
    let hook = sandbox.docker(sandbox.fill(run).split(' '));
    sandbox.settled();
    sandbox.docker(["kill", &sandbox.fill("SANDBOX-web-1")]);
    let sync = sandbox.start_renew(["sync"]);
    sync.wait_for_log("wait for the pre_start of web");
    sandbox.docker(["kill", &hook]);
    sync.finish().expect(0);
    sandbox.come_up(&["web"]);
}
