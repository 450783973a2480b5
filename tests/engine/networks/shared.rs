//! The ways in which a container gets replaced or started under the clients that other services have.

use serde_json::json;

use super::edge::docker;
use super::vpn::{CLIENT, assert_shared, push, running};
use crate::support::{label, wait_for};

#[test]
fn a_command_for_the_parent_alone_repairs_its_clients() {
    let Some(sandbox) = running(&json!({})) else { return };
    sandbox.heal_all();
    push(&sandbox, "labels: {a: b}");
    sandbox.renew(["sync", "gluetun"]).expect(0);
    assert_shared(&sandbox);
    sandbox.renew(["rollback", "gluetun"]).expect(0);
    assert_shared(&sandbox);
    for fault in ["rm -f SANDBOX-vpn", "stop -t 0 SANDBOX-vpn"] {
        docker(&sandbox, fault);
        sandbox.renew(["sync"]).expect(0);
        assert_shared(&sandbox);
    }
}

#[test]
fn a_client_that_changes_too_is_replaced_once() {
    let Some(sandbox) = running(&json!({})) else { return };
    push(&sandbox, "labels: {a: b}");
    sandbox.push_stacks(&[("bazarr", &format!("{CLIENT}    labels: {{a: b}}\n"))]);
    sandbox.forget_started();
    sandbox.plan_then_sync(0);
    assert_shared(&sandbox);
    let mut ups = sandbox.started();
    ups.retain(|it| it.line.contains(" up ") && it.line.ends_with(" bazarr"));
    assert_eq!(ups.len(), 1, "{ups:?}");
}

#[test]
fn the_daemon_repairs_clients_without_waiting_for_their_tick() {
    let Some(sandbox) = running(&json!({ "schedule": "@yearly" })) else { return };
    let daemon = sandbox.start_renew(["run"]);
    wait_for("the daemon", 300, || sandbox.last_runs());
    push(&sandbox, "labels: {a: b}");
    assert_eq!(sandbox.control("POST /services/gluetun/sync", "").status, 202);
    daemon.wait_for_log("the requested run has ended");
    assert_eq!(label(&sandbox.container("gluetun"), "a"), Some("b"));
    assert_shared(&sandbox);
    daemon.terminate();
    daemon.finish().expect(0);
}

#[test]
fn the_change_of_a_parent_waits_while_its_client_is_paused() {
    let Some(sandbox) = running(&json!({})) else { return };
    sandbox.renew(["pause", "sonarr"]).expect(0);
    push(&sandbox, "labels: {a: b}");
    sandbox.renew(["sync"]).expect(2).shows(&["`renew resume sonarr`"]);
    assert_shared(&sandbox);
    sandbox.renew(["resume", "sonarr"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(label(&sandbox.container("gluetun"), "a"), Some("b"));
    assert_shared(&sandbox);
}
