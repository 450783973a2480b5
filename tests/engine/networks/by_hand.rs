//! A network that was joined by hand meets git, other orders of a change, a restore and a kill.

use serde_json::{Value, json};

use super::edge::{
    CRASH, address, assert_joined, assert_outside, commit, docker, endpoint, joined, running,
};
use crate::chaos::{Point, Traps};
use crate::faults::killed_in_remedy::at_each_point;
use crate::fixtures::subnet;
use crate::support::{Sandbox, needs, text};

const DECLARED: &str = "networks: [default, edge]";
const CHANGE: &str = "labels: {a: b}";

/// Fails unless a sync tells of a loss for this reason, in its output and in one event.
#[track_caller]
fn assert_loss(sandbox: &Sandbox, why: &str) {
    sandbox.renew(["sync"]).expect(0).shows(&["web loses", why]);
    sandbox.settled();
    let events = std::fs::read_to_string(sandbox.state().join("events.jsonl")).expect("the events");
    assert_eq!(events.lines().filter(|it| it.contains("web loses")).count(), 1, "{events}");
}

#[test]
fn a_network_that_git_has_declared_and_dropped_stays_away() {
    let Some(sandbox) = joined(json!({}), &[]) else { return };
    for lines in [&[DECLARED][..], &[]] {
        commit(&sandbox, lines);
        sandbox.plan_then_sync(0);
    }
    assert_outside(&sandbox);
    commit(&sandbox, &[DECLARED, CRASH]);
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    assert_outside(&sandbox);
}

#[test]
fn a_network_of_compose_by_hand_is_not_taken_for_one_joined_by_hand() {
    let Some(sandbox) = running(json!({}), &[]) else { return };
    commit(&sandbox, &[DECLARED]);
    sandbox.host_pull();
    sandbox.compose(["up", "-d"]);
    commit(&sandbox, &[CHANGE]);
    sandbox.plan_then_sync(0);
    assert_outside(&sandbox);
}

#[test]
fn a_rollback_brings_back_what_git_had_overruled() {
    let Some(sandbox) = joined(json!({}), &[]) else { return };
    for line in [DECLARED, "network_mode: none"] {
        commit(&sandbox, &[line, CRASH]);
        sandbox.plan_then_sync(2).result("app", "rolled_back");
        assert_joined(&sandbox);
    }
    commit(&sandbox, &["network_mode: bridge"]);
    sandbox.renew(["plan"]).shows(&["web loses"]);
    assert_loss(&sandbox, "git sets network_mode");
    assert_outside(&sandbox);
    sandbox.renew(["rollback", "app"]).expect(0);
    assert_joined(&sandbox);
}

#[test]
fn a_network_mode_that_the_old_container_had_too_drops_nothing() {
    let Some(sandbox) = joined(json!({}), &["network_mode: bridge"]) else { return };
    sandbox.publish("web:1");
    sandbox.plan_then_sync(0).result("app", "changed");
    assert_joined(&sandbox);
}

#[test]
fn a_network_that_is_gone_is_dropped_with_a_notice() {
    let Some(sandbox) = joined(json!({}), &[]) else { return };
    sandbox.heal_all();
    docker(&sandbox, "stop SANDBOX-web-1");
    docker(&sandbox, "network rm SANDBOX-edge");
    assert_loss(&sandbox, "does not exist");
    assert_outside(&sandbox);
}

#[test]
fn an_address_that_the_network_no_longer_has_does_not_keep_the_container_down() {
    let Some(sandbox) = joined(json!({}), &[]) else { return };
    sandbox.heal_all();
    docker(&sandbox, "stop SANDBOX-web-1");
    docker(&sandbox, "network rm SANDBOX-edge");
    docker(&sandbox, &format!("network create --subnet {}.0/24 SANDBOX-edge", subnet(&sandbox, 1)));
    commit(&sandbox, &[CHANGE]);
    assert_loss(&sandbox, &address(&sandbox));
    assert_eq!(endpoint(&sandbox, &sandbox.container("web"))["Aliases"][0], "shop");
}

#[test]
fn a_contained_service_keeps_only_a_network_that_it_may_ask_for() {
    let allowing = json!({ "contained": { "allow": ["network:SANDBOX-edge"] } });
    let Some(sandbox) = joined(allowing, &[]) else { return };
    commit(&sandbox, &[CHANGE]);
    sandbox.plan_then_sync(0).result("app", "changed");
    assert_joined(&sandbox);
    sandbox.amend_config(|config| config["services"][0]["contained"] = json!({ "allow": [] }));
    commit(&sandbox, &[]);
    assert_loss(&sandbox, "`contained` does not allow it");
    assert_outside(&sandbox);
}

#[test]
fn each_replica_keeps_its_own_networks_in_every_order() {
    let lines = ["scale: 2", "healthcheck: {test: [CMD, 'true'], interval: 1s}"];
    let Some(sandbox) = running(json!({}), &lines) else { return };
    docker(&sandbox, "network connect --alias second SANDBOX-edge SANDBOX-web-2");
    for order in ["together", "one_by_one", "start_first"] {
        let settings = json!({ "web": { "update_order": order, "drain": "0s" } });
        sandbox.amend_config(|config| config["services"][0]["per_service"] = settings.clone());
        sandbox.publish("web:1");
        sandbox.plan_then_sync(0).result("app", "changed");
        for replica in sandbox.inspect("web") {
            let alias =
                if text(&replica, "/Name").ends_with("-2") { json!("second") } else { Value::Null };
            assert_eq!(endpoint(&sandbox, &replica)["Aliases"][0], alias, "{order}");
        }
    }
    let connect = format!(
        "network connect --alias shop --ip {} SANDBOX-edge SANDBOX-web-1",
        address(&sandbox)
    );
    docker(&sandbox, &connect);
    sandbox.publish("web:1");
    sandbox.plan_then_sync(0).output.shows(&["web stops first: it has the fixed address"]);
    assert_joined(&sandbox);
}

#[test]
fn a_restore_of_data_keeps_the_networks_of_the_containers_that_it_removes() {
    if !needs::root() {
        return;
    }
    let Some(sandbox) = joined(json!({ "snapshot": ["data"] }), &["volumes: ['data:/data']"])
    else {
        return;
    };
    sandbox.publish("web:1");
    sandbox.renew(["sync"]).expect(0);
    sandbox.renew(["rollback", "app", "--with-data"]).expect(0);
    assert_joined(&sandbox);
}

/// Kills the run that deploys a `line`, which later runs end with `code`. Returns false if it has no such point.
fn survives(point: Point, line: &str, code: i32) -> bool {
    let Some(sandbox) = joined(json!({}), &[]) else { return false };
    let traps = Traps::install(&sandbox, None);
    sandbox.amend_config(|config| config["docker"] = json!({ "host": traps.engine() }));
    commit(&sandbox, &[line]);
    let killed = traps.sync_with_fault(&sandbox, point);
    eprintln!("{point}\n{}\n{}", killed.output, sandbox.renew(["sync"]));
    sandbox.renew(["sync"]).expect(code);
    assert_joined(&sandbox);
    killed.reached
}

#[test]
fn an_update_keeps_the_network_after_any_kill() {
    at_each_point(&|point| survives(point, CHANGE, 0));
}

#[test]
fn a_rollback_keeps_the_network_after_any_kill() {
    at_each_point(&|point| survives(point, CRASH, 2));
}

#[test]
fn the_advice_of_doctor_keeps_alias_and_address() {
    let Some(sandbox) = joined(json!({}), &[]) else { return };
    let advice = sandbox.renew(["doctor"]).stdout;
    let (_, rest) = advice.split_once(&sandbox.fill("`SANDBOX-")).expect("the advice");
    let entry = rest.split('`').next().expect("its end").replace('\n', " ");
    commit(&sandbox, &[&format!("networks: {{default: {{}}, {entry}}}")]);
    sandbox.plan_then_sync(0).result("app", "changed");
    assert_joined(&sandbox);
    assert!(!sandbox.renew(["doctor"]).stdout.contains("was joined to the network"));
}
