//! Failed versions that have served users, and others who write beside one that has not. Nothing is set.

use std::fs;

use serde_json::{Value, json};

use super::shop::{Intruder, Intrusion, Shop, advice, client, db, queue, queue_worker, till, with};
use super::store::{copies, long_soak, sync};
use crate::support::{Output, Running, needs, text, wait_for};

fn open() -> Option<Shop> {
    Shop::without_setting().filter(|_| needs::root())
}

/// A `web` that works on any schema, so that its rollback succeeds on data that stays.
fn tolerant(shop: &Shop, tag: &str) -> Value {
    shop.in_front(client(&format!("web:{tag}"), &["upgrade", "listen"]))
}

fn schema(shop: &Shop) -> String {
    fs::read_to_string(shop.sandbox.host.join("data/schema")).unwrap_or_default().trim().to_owned()
}

/// Starts a sync, and waits until the new version has migrated the data to this schema.
fn begin_migration(shop: &Shop, stack: &Value, version: &str) -> Running {
    shop.push(stack);
    let sync = shop.sandbox.start_renew(["sync", "--json"]);
    wait_for("the migration", 240, || (schema(shop) == version).then_some(()));
    sync
}

#[track_caller]
fn assert_offers_snapshot(output: &Output) {
    assert!(advice(output, "--with-data").is_some(), "{output}");
}

#[test]
fn the_orders_of_a_version_that_serves_and_then_crashes_stay() {
    let Some(shop) = open() else { return };
    let stack = |tag, restart| {
        let web = with(shop.web_with_data(tag), json!({ "restart": restart }));
        json!({ "web": with(web, json!({ "command": ["till", "upgrade", "listen"] })) })
    };
    shop.deploy(&stack("1", "no"), "changed");
    for (tag, restart) in [("2-brittle", "no"), ("3-brittle", "always")] {
        let output = shop.deploy(&stack(tag, restart), "rolled_back");
        shop.assert_orders_stayed(&format!("web:{tag}"));
        assert_offers_snapshot(&output.shows(&["talked to web through the gateway"]));
    }
}

#[test]
fn the_one_order_of_which_a_version_dies_stays() {
    let Some(shop) = open() else { return };
    let stack = |tag: &str, step: &str| {
        let web = till(&format!("web:{tag}"), &["upgrade", "listen", step]);
        json!({ "web": with(shop.in_front(web), json!({ "volumes": ["./data:/data"] })) })
    };
    shop.deploy(&stack("1", ":"), "changed");
    let dies = "until grep -q web:2 /data/rows; do sleep 0.02; done; sleep 0.05; exit 1";
    let sync = begin_migration(&shop, &stack("2", dies), "2");
    let rows = || fs::read_to_string(shop.sandbox.host.join("data/rows")).unwrap_or_default();
    wait_for("an order", 60, || {
        shop.try_order();
        rows().contains("web:2").then_some(())
    });
    assert_offers_snapshot(&sync.finish().expect(2));
    assert!(rows().contains("web:2"));
}

#[test]
fn the_results_of_a_worker_stay_whether_it_fails_or_is_updated_with_what_does() {
    let Some(shop) = open() else { return };
    let stack = |web: Option<&str>, worker: &str| {
        let mut stack = json!({ "db": db("1"), "queue": queue(), "worker": queue_worker(worker) });
        if let Some(tag) = web {
            stack["web"] = tolerant(&shop, tag);
        }
        stack
    };
    shop.deploy(&stack(None, "worker:1"), "changed");
    let output = shop.deploy(&stack(None, "worker:2-bad"), "rolled_back");
    assert_offers_snapshot(&output.shows(&["worker has called something other than its data"]));
    shop.assert_data_stayed();

    shop.deploy(&stack(Some("1"), "worker:1"), "changed");
    let output = shop.deploy(&stack(Some("2-bad"), "worker:3"), "rolled_back");
    assert_offers_snapshot(&output.shows(&["worker was updated too"]));
    shop.assert_data_stayed();
}

#[test]
fn what_a_command_or_the_job_of_another_stack_has_written_stays() {
    let Some(shop) = open() else { return };
    let stack = |tag: &str| json!({ "db": db("1"), "web": tolerant(&shop, tag) });
    shop.deploy(&stack("1"), "changed");
    for (version, by, why) in [
        (2, Intruder::Exec, "somebody has run a command in db"),
        (3, Intruder::Job, "has run, and could write to it"),
    ] {
        let deploy = || shop.deploy(&stack(&format!("{version}-stuck")), "rolled_back");
        let output = shop.with_intrusion(Intrusion { by, owner: "db", version }, deploy);
        shop.assert_orders_stayed(&format!("{by:?}"));
        assert_offers_snapshot(&output.shows(&[why]));
    }

    // A session that was opened before the snapshot writes after it.
    let session =
        "until [ $(request schema) = 4 ]; do sleep 0.1; done; request late; : >/data/go-4";
    shop.sandbox.docker([
        "exec",
        "-deGUEST=1",
        &shop.sandbox.ids()["db"][0],
        "till",
        session,
        "end",
    ]);
    shop.deploy(&stack("4-stuck"), "rolled_back").shows(&["somebody has run a command in db"]);
    shop.assert_data_stayed();
}

#[test]
fn a_file_that_was_changed_while_nothing_ran_on_it_stays() {
    let Some(shop) = open() else { return };
    shop.deploy(&json!({ "web": shop.web_with_data("1") }), "changed");
    let notes = shop.sandbox.host.join("data/notes");
    fs::write(&notes, "old").expect("a file");
    // The migration comes first, and mounts the data. The version that fails does not.
    let migrate = with(
        till("web:2", &["upgrade", "pause 2", "end"]),
        json!({ "volumes": ["./data:/data"], "healthcheck": { "disable": true } }),
    );
    let waits = json!({
        "depends_on": { "migrate": { "condition": "service_completed_successfully" } },
        "volumes": ["./data:/data:ro"],
    });
    let web =
        with(till("web:2", &["until grep -q new /data/notes; do sleep 0.1; done", "crash"]), waits);
    let sync = begin_migration(&shop, &json!({ "migrate": migrate, "web": web }), "2");
    wait_for("the end of the migration", 240, || {
        (shop.sandbox.container("migrate")["State"]["Status"] == "exited").then_some(())
    });
    fs::write(&notes, "new").expect("a file");
    let output = sync.finish().expect(2);
    assert_offers_snapshot(
        &output.shows(&["notes was changed while the failed version did not run"]),
    );
    assert_eq!(fs::read_to_string(&notes).expect("a file"), "new");
}

#[test]
fn a_migration_of_a_minute_is_undone_although_customers_find_the_port_closed() {
    let Some(shop) = open() else { return };
    shop.deploy(&json!({ "db": db("1"), "web": shop.web("1") }), "changed");
    let steps = ["for step in $(seq 30); do insist schema=2; pause 2; done", "upgrade", "crash"];
    let stack = json!({ "db": db("1"), "web": shop.in_front(client("web:2", &steps)) });
    shop.deploy(&stack, "rolled_back");
    assert_eq!((schema(&shop), shop.missing()), ("1".to_owned(), Default::default()));
    shop.order_through("web:1,db:1");
}

#[test]
fn an_order_that_comes_while_the_failed_version_stops_stays() {
    let Some(shop) = open() else { return };
    shop.deploy(&json!({ "web": shop.web_with_data("1") }), "changed");
    let lingers = json!({
        "command": ["till", "insist started", "listen"],
        "environment": { "AT_STOP": ": >/data/stopping; until grep -q '^[0-9].*web:2' /data/rows; do sleep 0.1; done; sleep 1" },
        "stop_grace_period": "2m",
        "healthcheck": { "test": "false", "interval": "1s", "retries": 2 },
    });
    shop.configure(json!({ "snapshot": null, "verify": { "timeout": "10s", "soak": "0s" } }));
    shop.order_through("web:1");
    shop.push(&json!({ "web": with(shop.web_with_data("2"), lingers) }));
    let sync = shop.sandbox.start_renew(["sync", "--json"]);
    wait_for("the stop", 240, || fs::metadata(shop.sandbox.host.join("data/stopping")).ok());
    shop.order_through("web:2");
    assert_offers_snapshot(&sync.finish().expect(2).shows(&["rolled_back", "talked to web"]));
    shop.assert_orders_stayed("web:2");
    shop.order_through("web:1");
}

#[test]
fn the_run_after_a_kill_judges_by_what_the_killed_run_has_seen() {
    let Some(shop) = open() else { return };
    // The wait for `side` keeps the run from its verdict.
    let stack = |tag: &str, side: &str| {
        let steps = ["until [ -e /go ]; do sleep 0.1; done"];
        let side = till(&format!("side:{side}"), if side == "1" { &[] } else { &steps });
        json!({ "web": shop.web_with_data(tag), "side": side })
    };
    shop.deploy(&stack("1", "1"), "changed");
    shop.configure(with(long_soak(), json!({ "snapshot": null })));
    let killed = begin_migration(&shop, &stack("2-bad", "2"), "2");
    wait_for("the stored end of the run", 240, || {
        let record = shop.sandbox.record();
        record.pointer("/data/activity/0/runs/0/ended").filter(|it| it.is_string()).map(drop)
    });
    killed.kill_alone();
    shop.sandbox.trigger(&shop.sandbox.ids()["side"][0], ": >/go");
    shop.configure(json!({ "snapshot": null }));
    sync(&shop.sandbox, 2, "rolled_back");
    assert_eq!(schema(&shop), "1");
    shop.order_through("web:1");
}

#[test]
fn a_revert_that_fails_on_the_migrated_data_is_offered_the_snapshot() {
    let Some(shop) = open() else { return };
    let stack = |tag| json!({ "web": shop.web_with_data(tag) });
    shop.deploy(&stack("1"), "changed");
    begin_migration(&shop, &stack("2-stuck"), "2").kill_alone();
    shop.sandbox.docker(["wait", text(&shop.sandbox.container("web"), "/Id")]);
    shop.push(&stack("1"));
    let output = shop.renew("sync").expect(2);
    shop.follow_advice(&output, "--with-data").expect(0);
    shop.order_through("web:1");
}

#[test]
fn the_snapshot_is_offered_after_a_failure_that_has_changed_nothing() {
    let Some(shop) = open() else { return };
    let stack =
        |tag: &str| json!({ "web": with(shop.web_with_data(tag), json!({ "command": ["till"] })) });
    shop.deploy(&stack("1"), "changed");
    let output = shop.deploy(&stack("2-bad"), "rolled_back");
    assert!(!output.stdout.contains("may have written"), "{output}");
    assert_offers_snapshot(&output);
    assert_eq!(copies(&shop.sandbox, "snapshot").len(), 1);
}
