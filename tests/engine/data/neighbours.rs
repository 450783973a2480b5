//! What a snapshot means for the compose services around the data: migrations and further writers.

use serde_json::json;

use super::store::{
    assert_copies, assert_runs_on, configure, copies, names, places, published, push, running,
    stack, sync,
};

/// Lets `db` wait for a one-shot that leaves a file in the volume and the folder, and then runs `end`.
fn migration(image: &str, end: &str) -> String {
    format!(
        "    depends_on: {{ migrate: {{ condition: service_completed_successfully }} }}
  migrate:
    image: IMAGES/{image}
    network_mode: none
    volumes: [dbdata:/data, ./files:/files]
    command: [sh, -c, 'read -r image _ </VERSION; for it in /data /files; do : >$$it/$${{image#*:}}; done; {end}']
"
    )
}

#[test]
fn a_migration_that_was_undone_runs_with_the_fix_whatever_heal_says() {
    let Some(sandbox) = running(&migration("db:1", "true")) else { return };
    configure(&sandbox, &json!({ "heal": "none" }));
    push(&sandbox, "bad", &migration("db:2", "true"));
    sync(&sandbox, 2, "rolled_back");
    sync(&sandbox, 2, "quarantined");
    assert_runs_on(&sandbox, "1", "1");

    push(&sandbox, "3", &migration("db:2", "true"));
    sync(&sandbox, 0, "changed");
    assert_runs_on(&sandbox, "3", "1 2 3");
    sandbox.settled();
}

#[test]
fn the_fix_of_an_undone_migration_is_pulled_behind_its_moving_tag() {
    let Some(sandbox) = published() else { return };
    // The sandbox has pushed five images before.
    let more = migration("migrate:latest", r#"[ "$$(cat /VERSION)" != "migrate:latest push 7" ]"#);
    sandbox.publish("migrate:latest");
    push(&sandbox, "1", &more);
    sync(&sandbox, 0, "changed");
    sandbox.publish("migrate:latest");
    sync(&sandbox, 2, "rolled_back");
    sandbox.publish("migrate:latest");
    sync(&sandbox, 0, "changed");
    assert_copies(&sandbox, "set_aside", &["1 latest"]);
}

#[test]
fn what_stopped_for_a_snapshot_runs_again_if_a_kept_failure_is_in_its_way() {
    let Some(sandbox) = running(&migration("db:1", "true")) else { return };
    configure(&sandbox, &json!({ "on_failure": "keep" }));
    let old = sandbox.ids()["db"].clone();
    push(&sandbox, "2", &migration("db:2", "false"));
    sync(&sandbox, 2, "failed");
    assert_runs_on(&sandbox, "1", "1 2");
    assert_eq!(sandbox.ids()["db"], old);
}

#[test]
fn a_change_after_a_kept_failure_has_its_own_snapshot_which_is_not_the_one_of_the_release() {
    let Some(sandbox) = running("") else { return };
    configure(&sandbox, &json!({ "on_failure": "keep" }));
    push(&sandbox, "bad", "");
    sync(&sandbox, 2, "failed");
    push(&sandbox, "2", "");
    sync(&sandbox, 0, "changed");
    assert_copies(&sandbox, "snapshot", &["1", "1 bad"]);
    sandbox.renew(["rollback", "app", "--with-data"]).expect(0);
    assert_runs_on(&sandbox, "1", "1");
}

#[test]
fn a_good_version_keeps_all_its_data_when_another_client_fails() {
    let Some(sandbox) = published() else { return };
    let push = |app: &str, worker: &str| {
        let more = format!(
            "  app: {{ <<: *store, image: 'IMAGES/db:{app}', depends_on: [db], volumes: ['./files:/files'] }}
  worker: {{ <<: *store, image: 'IMAGES/db:{worker}', depends_on: [db] }}\n"
        );
        let compose = stack("1", &more).replace("[dbdata:/data, ./files:/files]", "[dbdata:/data]");
        sandbox.commit(&[("compose.yaml", &compose)], "A version");
    };
    push("1", "1");
    sync(&sandbox, 0, "changed");
    push("2", "bad");
    sync(&sandbox, 2, "rolled_back").shows(&["app was updated too"]);
    assert_eq!(places(&sandbox).map(|place| names(&place)), ["1", "1 2"]);
    assert_eq!(copies(&sandbox, "set_aside").len(), 0);
}
