//! Changes that do not complete in one run: a missing network or image, a crashing container, a one-shot
//! that is slow or fails. None is reported as applied before it is.

use serde_json::json;

use crate::support::Sandbox;
use crate::{THREE, three_running};

/// A stack with these images pushed and running.
fn running(images: &[&str], files: &[(&str, &str)]) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    for image in images {
        sandbox.publish(image);
    }
    sandbox.commit(files, "Begin");
    sandbox.plan_then_sync(0);
    sandbox.settled();
    Some(sandbox)
}

#[test]
fn a_change_with_a_missing_network_fails_until_it_is_reverted() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    let bad = format!(
        "{THREE}    networks: [far]\nnetworks:\n  far:\n    external: true\n    name: SANDBOX-far\n"
    );
    sandbox.commit(&[("compose.yaml", &bad)], "A network that is not there");
    for _ in 0..2 {
        let run = sandbox.plan_then_sync(2);
        run.result("app", "failed");
        run.assert_actions(
            "
            cache  none      settled
            db     none      settled
            web    none      blocked
        ",
        );
        sandbox.only_changed(&before, &[]);
        sandbox.runs(&["web"]);
    }
    sandbox.commit(&[("compose.yaml", THREE)], "As before");
    sandbox.plan_then_sync(0).result("app", "ok");
    sandbox.only_changed(&before, &[]);
    sandbox.settled();
}

#[test]
fn a_change_that_crashes_its_container_fails_until_it_is_reverted() {
    let Some(sandbox) = three_running() else { return };
    sandbox.config_without_rollback();
    let before = sandbox.ids();
    let bad = format!("{THREE}    restart: always\n    command: [\"false\"]\n");
    sandbox.commit(&[("compose.yaml", &bad)], "It ends at once");
    sandbox.plan_then_sync(2).result("app", "failed");
    sandbox.only_changed(&before, &["web"]);
    let crashing = sandbox.ids();
    sandbox.renew(["sync"]).expect(2);
    sandbox.only_changed(&crashing, &[]);
    sandbox.commit(&[("compose.yaml", THREE)], "As before");
    sandbox.renew(["sync"]).expect(0);
    sandbox.settled();
}

const MOUNTS: &str = "\
services:
  db:
    image: IMAGES/db:1
    volumes: [\"./db.conf:/db.conf:ro\"]
  web:
    image: IMAGES/web:1
";

#[test]
fn mounted_files_of_a_failed_change_do_not_count_as_applied() {
    let files = [("compose.yaml", MOUNTS), ("db.conf", "colour = red\n")];
    let Some(sandbox) = running(&["db:1", "web:1"], &files) else { return };
    let before = sandbox.ids();
    let seen = |sandbox: &Sandbox| {
        let db = sandbox.ids()["db"][0].clone();
        sandbox.docker(["exec", &db, "cat", "/db.conf"])
    };
    sandbox.commit(
        &[("compose.yaml", &MOUNTS.replace("web:1", "web:2")), ("db.conf", "colour = blue\n")],
        "Blue, and an image that nobody pushed yet",
    );
    sandbox.plan_then_sync(2).result("app", "failed");
    sandbox.only_changed(&before, &[]);
    // Healing uses the old files, and the change of the files stays pending.
    sandbox.remove_by_force(&before["db"][0]);
    sandbox.renew(["sync"]).expect(2);
    assert_eq!(seen(&sandbox), "colour = red");
    let healed = sandbox.ids();
    sandbox.renew(["sync"]).expect(2);
    sandbox.only_changed(&healed, &[]);
    sandbox.publish("web:2");
    sandbox.expire_backoff();
    sandbox.plan_then_sync(0).assert_actions(
        "
        db   recreate  files
        web  recreate  image
    ",
    );
    assert_eq!(seen(&sandbox), "colour = blue");
    sandbox.settled();
}

const MIGRATED: &str = "\
services:
  migrate:
    image: IMAGES/tool:1
    command: [\"true\"]
  web:
    image: IMAGES/web:1
    depends_on:
      migrate: {condition: service_completed_successfully}
";

fn set_short_verify_timeout(sandbox: &Sandbox) {
    sandbox.config(json!([{
        "name": "app", "compose_files": ["compose.yaml"], "verify": { "timeout": "2s" },
    }]));
}

#[test]
fn a_long_one_shot_is_awaited_over_several_runs() {
    let files = [("compose.yaml", MIGRATED)];
    let Some(sandbox) = running(&["tool:1", "web:1", "web:2"], &files) else { return };
    set_short_verify_timeout(&sandbox);
    let before = sandbox.ids();
    let waits = "[sh, -c, 'until [ -e /go ]; do sleep 0.1; done']";
    let long = MIGRATED.replace("[\"true\"]", waits).replace("web:1", "web:2");
    sandbox.commit(&[("compose.yaml", &long)], "A long migration");
    for _ in 0..2 {
        sandbox.renew(["sync"]).expect(2);
        sandbox.only_changed(&before, &["migrate"]);
        sandbox.runs(&["web"]);
    }
    let migrate = sandbox.ids()["migrate"][0].clone();
    sandbox.trigger(&migrate, "echo > /go");
    sandbox.docker(["wait", &migrate]);
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.version("web").starts_with("web:2 "));
    assert_eq!(sandbox.ids()["migrate"][0], migrate, "it must not run twice");
    sandbox.settled();
}

#[test]
fn nothing_that_depends_on_a_failed_one_shot_is_stopped() {
    let files = [("compose.yaml", MIGRATED)];
    let Some(sandbox) = running(&["tool:1", "web:1", "web:2"], &files) else { return };
    let before = sandbox.ids();
    let bad = MIGRATED.replace("[\"true\"]", "[\"false\"]").replace("web:1", "web:2");
    sandbox.commit(&[("compose.yaml", &bad)], "A migration that fails");
    for result in ["failed", "quarantined", "quarantined"] {
        sandbox.plan_then_sync(2).result("app", result);
        sandbox.only_changed(&before, &["migrate"]);
        sandbox.runs(&["web"]);
    }
}
