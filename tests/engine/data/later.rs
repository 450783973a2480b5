//! When the data stays although a change failed, and how a person takes it back later.

use serde_json::json;

use super::store::{
    assert_copies, assert_runs_on, await_db, configure, copies, copies_on_disk, lives, long_soak,
    published, push, running, stack, sync, write,
};
use crate::support::{Sandbox, wait_for};

fn crash(sandbox: &Sandbox) {
    sandbox.trigger(&sandbox.ids()["db"][0], ": >/dead");
}

#[test]
fn a_good_owner_is_rolled_back_only_with_a_failure_that_is_tied_to_it() {
    let side =
        |tag: &str, tie: &str| format!("  side: {{ <<: *store, image: 'IMAGES/db:{tag}'{tie} }}\n");
    let Some(sandbox) = running(&side("1", "")) else { return };
    push(&sandbox, "2", &side("bad", ""));
    sync(&sandbox, 2, "rolled_back");
    assert_runs_on(&sandbox, "2", "1 2");
    assert!(sandbox.version("side").starts_with("db:1 "));
    assert_copies(&sandbox, "set_aside", &[]);

    write(&sandbox, "row");
    let tied = ", command: ['false'], depends_on: { db: { condition: service_healthy } }";
    push(&sandbox, "3", &side("1", tied));
    sync(&sandbox, 2, "rolled_back");
    // The new `db` has worked, so what it has written stays.
    assert_runs_on(&sandbox, "2", "1 2 3 row");
    sandbox.runs(&["side"]);
    sandbox.renew(["rollback", "app", "--with-data"]).expect(0);
    assert_runs_on(&sandbox, "2", "1 2 row");
    assert_copies(&sandbox, "set_aside", &["1 2 3 row"]);
}

#[test]
fn with_keep_nothing_is_restored_until_a_person_asks() {
    let Some(sandbox) = running("") else { return };
    configure(&sandbox, &json!({ "on_failure": "keep" }));
    push(&sandbox, "bad", "");
    sync(&sandbox, 2, "failed");
    assert!(sandbox.version("db").starts_with("db:bad "));
    assert_copies(&sandbox, "set_aside", &[]);
    // Trying again must not replace the snapshot by one of the damaged data.
    sandbox.expire_backoff();
    sandbox.renew(["sync"]).expect(2);
    sandbox.renew(["rollback", "app", "--with-data"]).expect(0);
    assert_runs_on(&sandbox, "1", "1");
    assert_copies(&sandbox, "set_aside", &["1 bad"]);
}

#[test]
fn a_failure_in_probation_keeps_the_data_until_a_person_asks() {
    let Some(sandbox) = published() else { return };
    for tag in ["1", "2"] {
        let restarting = stack(tag, "").replace("restart: \"no\"", "restart: always");
        sandbox.commit(&[("compose.yaml", &restarting)], "A version");
        sync(&sandbox, 0, "changed");
    }
    write(&sandbox, "row");
    crash(&sandbox);
    wait_for("a crash loop", 300, || {
        (sandbox.container("db")["RestartCount"].as_u64() >= Some(4)).then_some(())
    });
    sync(&sandbox, 2, "rolled_back");
    assert_runs_on(&sandbox, "1", "1 2 row");
    assert_copies(&sandbox, "set_aside", &[]);

    sandbox.renew(["rollback", "app", "--with-data"]).expect(0);
    assert_runs_on(&sandbox, "1", "1");
    assert_copies(&sandbox, "set_aside", &["1 2 row"]);
}

#[test]
fn a_rollback_by_hand_takes_the_data_only_on_request_and_snapshots_go_with_their_release() {
    let Some(sandbox) = running("") else { return };
    // A probation keeps one more release.
    let verify = json!({ "timeout": "3m", "soak": "0s", "probation": "0s" });
    configure(&sandbox, &json!({ "verify": verify }));
    // No image changes, so there is no snapshot.
    push(&sandbox, "1", "    labels: { a: b }\n");
    sync(&sandbox, 0, "changed");
    let before = lives(&sandbox);
    let refused = sandbox.renew(["rollback", "app", "--with-data", "--json"]);
    assert_ne!(refused.shows(&["no_snapshot"]).code, 0);
    assert_eq!((lives(&sandbox), copies_on_disk(&sandbox)), (before, 0));

    for (tag, row) in [("2", "a"), ("3", "b")] {
        push(&sandbox, tag, "");
        sync(&sandbox, 0, "changed");
        write(&sandbox, row);
    }
    assert_copies(&sandbox, "snapshot", &["1 2 a"]);
    assert_eq!(copies_on_disk(&sandbox), 2);
    sandbox.renew(["rollback", "app"]).expect(0);
    assert_runs_on(&sandbox, "2", "1 2 3 a b");
    sandbox.renew(["rollback", "app", "--with-data"]).expect(0).shows(&["ago"]);
    assert_runs_on(&sandbox, "2", "1 2 a");

    sandbox.renew(["follow", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    write(&sandbox, "c");
    assert_runs_on(&sandbox, "3", "1 2 3 a c");
    sandbox.renew(["rollback", "app", "--with-data"]).expect(0);
    assert_runs_on(&sandbox, "2", "1 2 a");
    assert_copies(&sandbox, "set_aside", &["1 2 3 a b", "1 2 3 a c"]);
    assert_eq!(copies_on_disk(&sandbox), 4 + copies(&sandbox, "snapshot").len());
}

#[test]
fn after_a_kill_the_data_of_a_version_that_ran_unwatched_stays() {
    let Some(sandbox) = running("") else { return };
    let kill_and_fail = |tag: &str, health: &str| {
        configure(&sandbox, &long_soak());
        push(&sandbox, tag, "");
        let cut_off = sandbox.start_renew(["sync"]);
        await_db(&sandbox, tag, "/State/Health/Status", health);
        cut_off.kill_alone();
        write(&sandbox, "row");
        crash(&sandbox);
        await_db(&sandbox, tag, "/State/Status", "exited");
        configure(&sandbox, &json!({}));
        sync(&sandbox, 2, "rolled_back");
    };
    kill_and_fail("slow", "starting");
    assert_runs_on(&sandbox, "1", "1 row slow");
    kill_and_fail("2", "healthy");
    assert_runs_on(&sandbox, "1", "1 2 row slow");
    assert_copies(&sandbox, "set_aside", &[]);
}
