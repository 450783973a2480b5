//! Connections that no file of a stack names: a network joined by hand, and a client in another folder.

use serde_json::json;

use super::edge::{CRASH, assert_joined, assert_outside, commit, docker, joined};
use super::vpn;

#[test]
fn a_network_joined_by_hand_survives_updates_and_rollbacks_until_it_is_disconnected() {
    let Some(sandbox) = joined(json!({}), &[]) else { return };
    sandbox.settled();
    sandbox.publish("web:1");
    sandbox.renew(["plan"]).shows(&["web keeps the network"]);
    sandbox.plan_then_sync(0).result("app", "changed");
    assert_joined(&sandbox);
    sandbox.renew(["doctor"]).shows(&["web was joined to the network", "{external: true}"]);
    sandbox.assert_up_and_sync_change_nothing();

    commit(&sandbox, &[CRASH, "depends_on: [db]"]);
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    assert_joined(&sandbox);

    docker(&sandbox, "network disconnect SANDBOX-edge SANDBOX-web-1");
    commit(&sandbox, &["labels: {a: b}"]);
    sandbox.plan_then_sync(0);
    assert_outside(&sandbox);
}

#[test]
fn clients_in_other_folders_follow_their_vpn_within_the_pass() {
    let Some(sandbox) = vpn::running(&json!({})) else { return };
    vpn::push(&sandbox, "labels: {a: b}");
    sandbox.plan_then_sync(0).result("bazarr", "changed").result("sonarr", "changed");
    vpn::assert_shared(&sandbox);
    sandbox.settled();

    vpn::push(&sandbox, "command: ['false']");
    sandbox.renew(["sync"]).expect(2);
    vpn::assert_shared(&sandbox);
}
