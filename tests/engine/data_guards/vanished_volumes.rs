//! A named volume that a container has used, and that is gone: nothing starts on an empty one unasked.

use serde_json::{Value, json};

use crate::fixtures::shell;
use crate::support::Sandbox;

/// `db` has this volume, and `web` depends on it.
fn stack(version: u32, volume: &str) -> Value {
    let image = format!("IMAGES/app:{version}");
    let web = json!({ "image": image, "network_mode": "none", "stop_grace_period": "0s" });
    let mut stack = json!({ "services": { "db": web, "web": web }, "volumes": { volume: {} } });
    stack["services"]["db"]["volumes"] = json!([format!("{volume}:/data")]);
    stack["services"]["web"]["depends_on"] = json!(["db"]);
    stack
}

fn push(sandbox: &Sandbox, stack: &Value) {
    sandbox.commit(&[("compose.yaml", &stack.to_string())], "Change the stack");
}

fn running(stack: &Value) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("app:1");
    sandbox.publish("app:2");
    push(&sandbox, stack);
    sandbox.renew(["sync"]).expect(0);
    Some(sandbox)
}

fn has_volume(sandbox: &Sandbox, name: &str) -> bool {
    sandbox.try_docker(["volume", "inspect", &format!("{}_{name}", sandbox.id)]).code == 0
}

fn lose_db(sandbox: &Sandbox) {
    sandbox.remove_by_force(&sandbox.ids()["db"][0]);
    shell(sandbox, "docker volume rm SANDBOX_data");
}

#[track_caller]
fn assert_db_stays_down(sandbox: &Sandbox) {
    let volume = sandbox.fill("volume SANDBOX_data");
    sandbox.plan_then_sync(2).trouble().says("mount_missing", &[&volume], "renew accept app");
    assert!(!sandbox.ids().contains_key("db") && !has_volume(sandbox, "data"));
}

#[test]
fn healing_and_changes_wait_for_one_consent_for_each_loss() {
    let Some(sandbox) = running(&stack(1, "data")) else { return };
    sandbox.heal_all();
    sandbox.remove_by_force(&sandbox.ids()["web"][0]);
    lose_db(&sandbox);
    assert_db_stays_down(&sandbox);
    sandbox.runs(&["web"]);
    assert_ne!(sandbox.renew(["status", "--check"]).shows(&["has vanished"]).code, 0);
    push(&sandbox, &stack(2, "data"));
    assert_db_stays_down(&sandbox);

    sandbox.renew(["accept", "app"]).expect(0).shows(&["mount_missing", "begins empty"]);
    sandbox.plan_then_sync(0);
    assert!(sandbox.version("db").starts_with("app:2 "));
    sandbox.settled();
    lose_db(&sandbox);
    assert_db_stays_down(&sandbox);
}

#[test]
fn a_volume_that_is_restored_by_hand_needs_no_consent() {
    let Some(sandbox) = running(&stack(1, "data")) else { return };
    sandbox.compose(["down", "-v"]);
    sandbox.renew(["start", "app"]).expect(2);
    assert_db_stays_down(&sandbox);
    let fill = "docker run --rm --network none -v SANDBOX_data:/data IMAGES/app:1";
    shell(&sandbox, &format!("{fill} sh -c 'echo restored >/data/row'"));
    sandbox.plan_then_sync(0);
    assert_eq!(sandbox.shell_in("db", "cat /data/row"), "restored");
}

#[test]
fn a_rollback_does_not_return_to_a_volume_that_was_deleted() {
    let Some(sandbox) = running(&stack(1, "data")) else { return };
    push(&sandbox, &stack(2, "books"));
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    shell(&sandbox, "docker volume rm SANDBOX_data");
    let before = sandbox.ids();
    sandbox.renew(["rollback", "app"]).expect(2).logs(&["has vanished"]);
    assert!(!has_volume(&sandbox, "data"));
    sandbox.only_changed(&before, &[]);
    sandbox.renew(["accept", "app"]).expect(0).shows(&["begins empty"]);
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.version("db").starts_with("app:1 "));
}

#[test]
fn a_volume_is_missed_only_once_a_container_has_had_it() {
    let with_profiles = |profiles: &[&str]| {
        let mut stack = stack(1, "data");
        stack["services"]["db"]["profiles"] = json!(profiles);
        stack["services"]["web"]["depends_on"] = json!([]);
        stack
    };
    let Some(sandbox) = running(&with_profiles(&["off"])) else { return };
    for profiles in [&[][..], &["off"]] {
        push(&sandbox, &with_profiles(profiles));
        sandbox.plan_then_sync(0);
    }
    shell(&sandbox, "docker volume rm SANDBOX_data");
    sandbox.settled();
    push(&sandbox, &with_profiles(&[]));
    assert_db_stays_down(&sandbox);
}

#[test]
fn a_job_misses_only_what_one_of_its_runs_has_had() {
    let with_job = |command: &str, volumes: &[&str]| {
        let mut stack = stack(1, "data");
        stack["x-renew"] = json!({ "jobs": { "dump": { "schedule": "@every 24h" } } });
        stack["volumes"] = json!({ "data": {}, "dumps": {}, "logs": {} });
        stack["services"]["dump"] = json!({
            "image": "IMAGES/app:1", "network_mode": "none", "profiles": ["jobs"],
            "command": ["sh", "-c", command], "volumes": volumes,
        });
        stack
    };
    let mounts = ["../out:/out", "dumps:/dumps", "logs:/logs"];
    let Some(sandbox) = running(&with_job("true", &mounts[..2])) else { return };
    for mounts in [&mounts[..2], &mounts] {
        push(&sandbox, &with_job("echo row >>/dumps/rows", mounts));
        sandbox.plan_then_sync(0);
        sandbox.renew(["job", "app", "dump"]).expect(0);
    }
    shell(&sandbox, "docker volume rm SANDBOX_dumps");
    sandbox.renew(["job", "app", "dump"]).expect(3).logs(&["has vanished", "renew accept app"]);
    assert!(!has_volume(&sandbox, "dumps"));
    sandbox.renew(["accept", "app"]).expect(0).shows(&["begins empty"]);
    sandbox.renew(["sync"]).expect(0);
    sandbox.renew(["job", "app", "dump"]).expect(0);
}
