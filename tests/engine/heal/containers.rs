//! Healing of containers that are stopped, killed or removed.

use serde_json::json;

use crate::{THREE, three_pushed, three_running};

#[test]
fn under_heal_all_a_stopped_container_is_started_again() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    sandbox.heal_all();
    sandbox.docker(["stop", &before["db"][0]]);
    let run = sandbox.plan_then_sync(0);
    run.assert_actions(
        "
        cache  none   settled
        db     start  stopped
        web    none   settled
    ",
    );
    run.result("app", "changed");
    sandbox.only_changed(&before, &[]);
    sandbox.runs(&["cache", "db", "web"]);
    sandbox.settled();
}

#[test]
fn a_killed_container_is_started_again() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    sandbox.docker(["kill", &before["web"][0]]);
    sandbox.plan_then_sync(0).assert_actions(
        "
        cache  none   settled
        db     none   settled
        web    start  stopped
    ",
    );
    sandbox.only_changed(&before, &[]);
    sandbox.runs(&["cache", "db", "web"]);
    sandbox.settled();
}

/// A container that runs only for a moment after each start does not count as healed.
#[test]
fn a_healed_container_that_exits_again_is_reported() {
    let Some(sandbox) = three_pushed() else { return };
    let dies = "    command: [\"/bin/sh\", \"-c\", \"[ ! -e /old ] || { sleep 2; exit 3; }; sleep 1000\"]\n";
    sandbox.commit(&[("compose.yaml", &format!("{THREE}{dies}"))], "It will not last");
    sandbox.plan_then_sync(0);
    // The soak ends as soon as the container does.
    sandbox.config(json!([{
        "name": "app", "compose_files": ["compose.yaml"], "verify": { "soak": "2m" },
    }]));
    sandbox.docker(["exec", &sandbox.ids()["web"][0], "sh", "-c", "touch /old"]);
    sandbox.docker(["kill", &sandbox.ids()["web"][0]]);
    let run = sandbox.renew(["sync"]).expect(2);
    assert!(run.stderr.contains("web exited with code 3"), "{run}");
    // During the back-off it is not started again, but still reported.
    sandbox.forget_started();
    sandbox.renew(["sync"]).expect(2);
    assert!(sandbox.started().is_empty(), "{:?}", sandbox.started());
}

#[test]
fn a_removed_container_is_recreated() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    sandbox.docker(["rm", "-f", &before["web"][0]]);
    sandbox.plan_then_sync(0).assert_actions(
        "
        cache  none   settled
        db     none   settled
        web    start  missing
    ",
    );
    sandbox.only_changed(&before, &["web"]);
    sandbox.runs(&["cache", "db", "web"]);
    sandbox.settled();
}

#[test]
fn a_removed_network_comes_back_with_its_stack() {
    let Some(sandbox) = three_running() else { return };
    sandbox.heal_all();
    sandbox.compose(["down"]);
    assert!(sandbox.ids().is_empty());
    sandbox.plan_then_sync(0).assert_actions(
        "
        cache  start  missing
        db     start  missing
        web    start  missing
    ",
    );
    sandbox.runs(&["cache", "db", "web"]);
    sandbox.settled();
}

#[test]
fn healing_needs_no_registry() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    sandbox.registry_down();
    sandbox.remove_by_force(&before["db"][0]);
    sandbox.plan_then_sync(0);
    sandbox.runs(&["cache", "db", "web"]);
    sandbox.only_changed(&before, &["db"]);
}

#[test]
fn a_container_that_a_backup_stopped_stays_stopped_and_its_change_waits() {
    let Some(sandbox) = three_pushed() else { return };
    let label = "db:1\n    restart: unless-stopped\n    volumes: [./conf:/conf:ro]\n    \
                 labels: [docker-volume-backup.stop-during-backup=true]\n";
    let stack = THREE.replace("db:1\n", label) + "    depends_on: [db]\n";
    sandbox.commit(&[("compose.yaml", &stack), ("conf/db", "1")], "A backup");
    sandbox.plan_then_sync(0);
    let before = sandbox.ids();
    sandbox.docker(["stop", &before["db"][0]]);
    sandbox
        .plan_then_sync(0)
        .assert_actions("cache none settled\ndb none stopped\nweb none settled");
    sandbox.settled();

    let changed = stack.replace(":1\n", ":1\n    environment: [NEW=1]\n");
    sandbox.commit(&[("compose.yaml", &changed), ("conf/db", "2")], "Change all three");
    sandbox
        .plan_then_sync(0)
        .assert_actions("cache recreate config\ndb none stopped\nweb none deferred");
    sandbox.only_changed(&before, &["cache"]);
    // A dependent is healed without it.
    sandbox.remove_by_force(&before["web"][0]);
    sandbox
        .plan_then_sync(0)
        .assert_actions("cache none settled\ndb none stopped\nweb start missing");
    sandbox.runs(&["web"]);
    sandbox.only_changed(&before, &["cache", "web"]);
    assert_eq!(sandbox.container("db")["State"]["Status"], "exited");

    sandbox.docker(["start", &before["db"][0]]);
    let conf = || sandbox.docker(["exec", &sandbox.ids()["db"][0], "cat", "/conf/db"]);
    assert_eq!(conf(), "1", "the old container must find its own files");
    sandbox
        .plan_then_sync(0)
        .assert_actions("cache none settled\ndb recreate config\nweb recreate config");
    assert_eq!(conf(), "2");
    sandbox.settled();
}
