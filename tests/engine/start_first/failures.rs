//! Overlaps that do not go as planned: failures before, in and after the drain, and kills.

use serde_json::json;

use super::web::{
    await_one, configure, lives, names, order_of_sync, push, running, stack, starts_and_exits,
};
use crate::support::{Sandbox, text, wait_for};

fn make_ready(sandbox: &Sandbox) {
    sandbox.trigger(&await_one(sandbox, "health=starting"), ": >/ready");
}

/// Kills a sync towards the slow version while that is starting.
fn kill_in_overlap(sandbox: &Sandbox) {
    push(sandbox, "slow", "");
    let sync = sandbox.start_renew(["sync"]);
    await_one(sandbox, "health=starting");
    sync.kill_alone();
}

#[test]
fn after_a_kill_the_same_successor_is_verified_and_the_old_one_drained() {
    let Some(sandbox) = running("") else { return };
    kill_in_overlap(&sandbox);
    let new = lives(&sandbox).remove(0);
    make_ready(&sandbox);
    assert_eq!(order_of_sync(&sandbox, 0), "die");
    assert_eq!(lives(&sandbox), [new]);
    sandbox.settled();
}

#[test]
fn after_a_kill_the_old_container_outlasts_a_dead_successor_and_the_next_one() {
    let Some(sandbox) = running("") else { return };
    let old = lives(&sandbox);
    kill_in_overlap(&sandbox);
    push(&sandbox, "bad", "");
    sandbox.renew(["sync"]).expect(2);
    assert_eq!(lives(&sandbox), old);

    kill_in_overlap(&sandbox);
    sandbox.remove_by_force("SANDBOX-web-1");
    push(&sandbox, "1", "");
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(lives(&sandbox), old, "git went back, so only the name had to");
    sandbox.settled();
}

#[test]
fn a_version_that_turns_into_a_writer_never_meets_the_container_of_a_killed_overlap() {
    let Some(sandbox) = running("") else { return };
    kill_in_overlap(&sandbox);
    push(&sandbox, "2", "    volumes: [data:/data]\nvolumes: { data: {} }\n");
    assert_eq!(order_of_sync(&sandbox, 0), "die die start");
}

#[test]
fn a_drained_container_is_neither_healed_nor_held_against_its_release() {
    let Some(sandbox) = running("") else { return };
    push(&sandbox, "2", "");
    sandbox.renew(["sync"]).expect(0);
    let healing = json!({ "recreate_on": ["image", "config", "unhealthy"] });
    configure(&sandbox, healing.clone(), &json!({ "drain": "10m" }));
    push(&sandbox, "slow", "");
    let sync = sandbox.start_renew(["sync"]);
    make_ready(&sandbox);
    assert!(await_one(&sandbox, "health=unhealthy").contains("_draining_"));
    sync.kill_alone();

    configure(&sandbox, healing, &json!({}));
    assert_eq!(order_of_sync(&sandbox, 0), "die");
    assert!(sandbox.version("web").starts_with("web:slow "));
    sandbox.settled();
}

#[test]
fn a_successor_that_dies_in_the_drain_is_replaced_before_the_old_one_goes() {
    let Some(sandbox) = running("") else { return };
    let old = lives(&sandbox);
    configure(&sandbox, json!({}), &json!({ "drain": "15s" }));
    push(&sandbox, "2", "");
    let order = starts_and_exits(&sandbox, || {
        let sync = sandbox.start_renew(["sync"]);
        await_one(&sandbox, "name=_draining_");
        sandbox.trigger(&sandbox.fill("SANDBOX-web-1"), ": >/draining");
        sync.finish().expect(2);
    });
    assert_eq!(order, "start die start die");
    assert!(sandbox.version("web").starts_with("web:1 "));
    assert_ne!(lives(&sandbox), old, "a drained container is not used again");
}

#[test]
fn a_drain_command_that_fails_or_hangs_is_only_a_warning() {
    let Some(sandbox) = running("") else { return };
    for (tag, command, warning) in [
        ("2", json!(["false"]), "exited with code 1"),
        ("1", json!(["sleep", "100000"]), "has not had its effect after 5s"),
        ("2", json!(["no-such-program"]), "drain_command in the old web"),
    ] {
        configure(
            &sandbox,
            json!({ "verify": { "timeout": "5s" } }),
            &json!({ "drain_command": command }),
        );
        push(&sandbox, tag, "");
        let output = sandbox.renew(["sync"]).expect(0);
        assert!(output.stderr.contains(warning), "{output}");
        assert!(sandbox.version("web").starts_with(&format!("web:{tag} ")));
    }
}

#[test]
fn the_old_container_stays_after_a_migration_and_when_a_neighbour_fails() {
    let more = |migration: usize, worker: &str| {
        format!(
            "    depends_on: {{ migrate: {{ condition: service_completed_successfully }} }}\n  \
             migrate: {{ image: 'IMAGES/web:1', command: ['true', '{migration}'] }}\n  \
             worker: {{ image: 'IMAGES/web:1', restart: always{worker} }}\n"
        )
    };
    let Some(sandbox) = running(&more(1, "")) else { return };
    let old = lives(&sandbox);
    push(&sandbox, "2", &more(1, ", command: ['false']"));
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    assert_eq!(lives(&sandbox), old);
    push(&sandbox, "bad", &more(2, ""));
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    assert_eq!(lives(&sandbox), old);
}

#[test]
fn a_dead_successor_goes_whatever_heal_says() {
    let Some(sandbox) = running("") else { return };
    configure(&sandbox, json!({ "heal": "none" }), &json!({}));
    let old = lives(&sandbox);
    push(&sandbox, "bad", "");
    sandbox.renew(["sync"]).expect(2);
    assert_eq!(lives(&sandbox), old);
}

#[test]
fn with_keep_both_stay_until_a_good_change() {
    let Some(sandbox) = running("") else { return };
    configure(&sandbox, json!({ "on_failure": "keep" }), &json!({}));
    push(&sandbox, "bad", "");
    sandbox.renew(["sync"]).expect(2);
    assert!(await_one(&sandbox, "health=healthy").contains("_old_"));
    push(&sandbox, "2", "");
    assert_eq!(order_of_sync(&sandbox, 0), "start die");
    sandbox.settled();
}

#[test]
fn a_rollback_by_hand_starts_first_too() {
    let Some(sandbox) = running("") else { return };
    push(&sandbox, "2", "");
    sandbox.renew(["sync"]).expect(0);
    let order = starts_and_exits(&sandbox, || drop(sandbox.renew(["rollback", "app"]).expect(0)));
    assert_eq!(order, "start die");
    assert!(sandbox.version("web").starts_with("web:1 "));
}

#[test]
fn a_url_that_falls_silent_with_the_old_container_rolls_back_by_stopping_first() {
    let Some(sandbox) = running("") else { return };
    let serves = "busybox mkdir /www; echo ok >/www/index.html; busybox httpd -h /www; trap";
    let web = |tag: &str| stack(tag, "").replace("trap", serves);
    sandbox.commit(&[("compose.yaml", &web("1"))], "A server");
    sandbox.renew(["sync"]).expect(0);
    // Like a proxy that never looks the name up again.
    let pointer = sandbox.fill("/NetworkSettings/Networks/SANDBOX_default/IPAddress");
    let url = format!("http://{}/", text(&sandbox.container("web"), &pointer));
    let settings = json!({ "health": { "local_url": url }, "verify": { "timeout": "5s" } });
    configure(&sandbox, settings, &json!({}));
    sandbox.commit(&[("compose.yaml", &web("2"))], "Version 2");
    let order = starts_and_exits(&sandbox, || {
        let report = sandbox.renew(["sync", "--json"]).expect(2).json();
        let message = text(&report, "/services/0/error/message");
        assert!(message.contains("answered before the change"), "{report}");
    });
    assert_eq!(order, "start die die start");
    assert!(sandbox.version("web").starts_with("web:1 "));
}

#[test]
fn a_drain_holds_no_worker() {
    let Some(sandbox) = running("") else { return };
    let side = "services:\n  side: { image: 'IMAGES/web:1', restart: always }\n";
    sandbox.commit(&[("side.yaml", side)], "A second service");
    let web = json!({ "update_order": "start_first", "drain_command": ["sleep", "100000"] });
    sandbox.config(json!([
        { "name": "app", "compose_files": ["compose.yaml"], "per_service": { "web": web },
          "verify": { "timeout": "20m" } },
        { "name": "side", "compose_files": ["side.yaml"], "compose_project_name": "SANDBOX-side" },
    ]));
    sandbox.renew(["sync"]).expect(0);
    sandbox.amend_config(|config| {
        (config["workers"], config["run_on_start"]) = (1.into(), true.into());
        config["defaults"]["schedule"] = "@every 2s".into();
    });
    push(&sandbox, "2", "");
    let daemon = sandbox.start_renew(["run"]);
    await_one(&sandbox, "name=_draining_");
    let side = sandbox.fill("SANDBOX-side-side-1");
    sandbox.remove_by_force(&side);
    wait_for("the healing", 240, || Some(()).filter(|()| sandbox.inspect("side").len() == 1));
    assert_eq!(names(&sandbox, "name=_draining_").len(), 1);
    daemon.kill_alone();
}
