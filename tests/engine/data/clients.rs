//! Who stops for a copy, who is held, and when the data goes back by itself.

use std::fs;

use serde_json::{Value, json};

use super::shop::{Shop, client, db, migration, till, with, worker};
use super::store::{after_each_cp, await_db, copies, lives, long_soak, sync};
use crate::hooks::stack::PRE_START;
use crate::support::{Sandbox, free_address, text, wait_for};

#[test]
fn a_worker_is_held_so_that_only_the_rows_of_the_failed_version_go_back() {
    let Some(shop) = Shop::open(json!({ "heal": "none" })) else { return };
    let stack = |tag| json!({ "db": db("1"), "web": shop.web(tag), "worker": worker("worker:1") });
    shop.deploy(&stack("1"), "changed");
    shop.push(&stack("2-bad"));
    shop.renew("plan").shows(&["kept down", "worker"]);
    shop.with_customer(|| sync(&shop.sandbox, 2, "rolled_back"))
        .shows(&["kept down", "depends_on"]);
    shop.sandbox.runs(&["db", "web", "worker"]);
    shop.assert_data_restored();

    // No release runs on the data of the failed version.
    shop.renew("restore app").expect(2);
    shop.order_through("web:1,db:1");

    shop.deploy(&stack("3"), "changed");
    shop.sandbox.runs(&["db", "web", "worker"]);
    assert!(shop.started("worker") > shop.started("web"));
    sync(&shop.sandbox, 0, "ok");
}

#[test]
fn a_held_worker_starts_with_the_daemon_after_a_kill_whatever_heal_says() {
    let Some(shop) = Shop::open(json!({})) else { return };
    let stack = |tag| json!({ "db": db("1"), "web": shop.web(tag), "worker": worker("worker:1") });
    shop.deploy(&stack("1"), "changed");
    shop.configure(long_soak());
    shop.push(&stack("2"));
    let cut_off = shop.sandbox.start_renew(["sync"]);
    wait_for("version 2", 240, || shop.try_order().filter(|row| row.contains("web:2")));
    cut_off.kill_alone();
    assert_eq!(shop.sandbox.container("worker")["State"]["Running"], false);
    shop.renew("status").shows(&["worker", "snapshot"]);
    shop.configure(json!({ "heal": "none" }));
    let _unscheduled = shop.sandbox.start_listening();
    shop.sandbox.come_up(&["db", "web", "worker"]);
}

#[test]
fn the_data_of_a_reachable_database_stays_unless_a_rollback_is_demanded() {
    let Some(shop) = Shop::open(json!({ "on_failure": "auto" })) else { return };
    let open = with(db("1"), json!({ "ports": [format!("{}:80", free_address())] }));
    let stack = |tag| json!({ "db": open, "web": shop.web(tag) });
    shop.deploy(&stack("1"), "changed");
    shop.push(&stack("2-bad"));
    shop.renew("plan").shows(&["the data stays", "published port of db"]);
    let failed = shop.with_customer(|| sync(&shop.sandbox, 2, "failed"));
    shop.assert_data_stayed();
    shop.follow_advice(&failed, "--with-data").expect(0);
    shop.order_through("web:1,db:1");

    shop.renew("follow app");
    shop.configure(json!({ "on_failure": "rollback" }));
    shop.deploy(&stack("3-bad"), "rolled_back");
    shop.order_through("web:1,db:1");
}

#[test]
fn the_data_of_an_owner_stays_if_only_the_configuration_of_a_proxy_names_it() {
    let Some(shop) = Shop::open(json!({})) else { return };
    shop.sandbox.commit(&[("routes/shop", "export UPSTREAM=db:80\n")], "A route");
    let proxy = shop.in_front(till("caddy:1", &[". /etc/caddy/shop", "listen"]));
    let proxy = with(proxy, json!({ "volumes": ["./routes:/etc/caddy:ro"] }));
    let stack = |backup| json!({ "db": db("1"), "proxy": proxy, "backup": client(backup, &[]) });
    shop.deploy(&stack("backup:1"), "changed");
    let before = shop.started("proxy");
    shop.deploy(&stack("backup:2-bad"), "rolled_back").shows(&["through proxy"]);
    shop.assert_data_stayed();
    assert_eq!(shop.started("proxy"), before);
}

#[test]
fn the_copy_of_a_killed_change_does_not_stand_in_for_other_data() {
    let listed = json!({ "snapshot": ["./data", "./other"] });
    let Some(shop) = Shop::open(listed.clone()) else { return };
    let stack = |web, tag| json!({ "web": shop.web_with_data(web), "db": with(db(tag), json!({ "volumes": ["./other:/data"] })) });
    shop.deploy(&stack("1", "1"), "changed");
    shop.configure(with(listed.clone(), long_soak()));
    shop.push(&stack("1", "2"));
    let cut_off = shop.sandbox.start_renew(["sync"]);
    await_db(&shop.sandbox, "2", "/State/Status", "running");
    cut_off.kill_alone();
    shop.configure(listed);
    shop.deploy(&stack("2-bad", "2"), "rolled_back");
    shop.order_through("web:1");
}

#[test]
fn nothing_stops_for_an_image_without_a_tie_or_with_an_exemption() {
    let exempt = json!({ "per_service": { "exporter": { "snapshot": false } } });
    let Some(shop) = Shop::open(exempt) else { return };
    let web = with(shop.web("1"), json!({ "depends_on": ["db", "cache"] }));
    let stack = |cache, exporter| json!({ "db": db("1"), "web": web, "cache": till(cache, &[]), "exporter": client(exporter, &[]) });
    shop.deploy(&stack("cache:1", "exporter:1"), "changed");
    let before = ["db", "web"].map(|it| shop.started(it));
    shop.push(&stack("cache:2", "exporter:2-bad"));
    shop.renew("plan").shows(&["not copied", "depends_on"]);
    sync(&shop.sandbox, 2, "rolled_back");
    assert_eq!(["db", "web"].map(|it| shop.started(it)), before);
    assert_eq!(shop.status()["data"], json!([]));
}

#[test]
fn a_slow_database_saves_its_rows_and_its_sidecar_keeps_a_network() {
    let Some(shop) = Shop::open(json!({})) else { return };
    let slow = |service, script| {
        with(service, json!({ "environment": { "AT_STOP": script }, "stop_grace_period": "1s" }))
    };
    let side = with(till("side:1", &[]), json!({ "network_mode": "service:db", "dns": [] }));
    let (db, side) = (slow(db("1"), "sleep 3; : >/data/saved"), slow(side, "sleep 600"));
    let stack = |tag| json!({ "db": db, "web": shop.web(tag), "side": side });
    shop.deploy(&stack("1"), "changed");
    shop.deploy(&stack("2"), "changed").shows(&["side did not stop", "stop_grace_period"]);
    let copy = &copies(&shop.sandbox, "snapshot")[0];
    assert!(fs::exists(format!("{}/saved", text(copy, "/path"))).expect("a folder"));
    let side = &shop.sandbox.ids()["side"][0];
    let ask = ["exec", side, "sh", "-c", "wget -qO- http://127.0.0.1/cgi-bin/till?schema"];
    assert_eq!(shop.sandbox.docker(ask), "2");
    shop.sandbox.settled();
}

#[test]
fn a_change_waits_for_a_job_that_runs_on_the_data() {
    let Some(shop) = Shop::open(json!({})) else { return };
    let script =
        "echo a >>/data/log; while [ -e /data/gate ]; do sleep 0.1; done; echo b >>/data/log";
    let job = json!({ "command": ["till", script, "end"], "volumes": ["./data:/data"] });
    let job = with(migration("job:1"), job);
    let stack = |tag| {
        let mut web = shop.web(tag);
        web["depends_on"]["job"] = json!({ "condition": "service_completed_successfully" });
        json!({ "db": db("1"), "web": web, "job": job })
    };
    shop.deploy(&stack("1"), "changed");
    let (data, job) = (shop.sandbox.host.join("data"), &shop.sandbox.ids()["job"][0]);
    fs::write(data.join("gate"), "").expect("a gate");
    shop.sandbox.docker(["start", job]);
    shop.push(&stack("2"));
    let before = lives(&shop.sandbox);
    shop.renew("sync --json").expect(0).shows(&["-job-1 has ended"]);
    assert_eq!(lives(&shop.sandbox), before);

    fs::remove_file(data.join("gate")).expect("a gate");
    shop.sandbox.docker(["wait", job]);
    shop.sandbox.plan_then_sync(0).result("app", "changed");
    assert_eq!(fs::read_to_string(data.join("log")).expect("a log"), "a\nb\na\nb\n");
}

#[test]
fn with_start_first_only_a_new_owner_takes_a_copy_and_stops_first() {
    let settings = json!({ "update_order": "start_first", "per_service": { "db": { "share_data": true } }, "drain": "0s" });
    let Some(shop) = Shop::open(settings) else { return };
    let stack = |db_tag, web| json!({ "db": db(db_tag), "web": client(web, &["listen"]) });
    shop.deploy(&stack("1", "web:1"), "changed");
    shop.renew("validate").expect(0);
    let before = shop.started("db");
    shop.deploy(&stack("1", "web:2"), "changed");
    shop.renew("history app").shows(&["started first"]);
    assert_eq!((shop.started("db"), &shop.status()["data"]), (before, &json!([])));

    shop.push(&stack("2-bad", "web:2"));
    shop.renew("plan").shows(&["db stops first"]);
    sync(&shop.sandbox, 2, "rolled_back");
    shop.assert_data_restored();
    shop.sandbox.runs(&["db", "web"]);
}

#[test]
fn what_a_failed_hook_wrote_goes_back() {
    let Some(shop) = Sandbox::with_compose(PRE_START).map(|it| Shop::within(it, json!({}))) else {
        return;
    };
    let stack = |tag, end| {
        let hook = json!({ "pre_start": [{ "command": ["till", "upgrade", end] }] });
        json!({ "web": with(shop.web_with_data(tag), hook) })
    };
    shop.deploy(&stack("1", "end"), "changed");
    shop.deploy(&stack("2", "crash"), "rolled_back");
    shop.assert_data_restored();
    shop.order_through("web:1");
}

#[test]
fn no_copy_is_taken_against_pre_script_or_counts_if_a_writer_has_run() {
    let Some(shop) = Shop::open(json!({})) else { return };
    let (sandbox, stack) = (&shop.sandbox, |tag| json!({ "web": shop.web_with_data(tag) }));
    shop.deploy(&stack("1"), "changed");
    let before = lives(sandbox);
    shop.object();
    shop.push(&stack("2"));
    sync(sandbox, 3, "refused").shows(&["object.sh"]);
    assert_eq!(lives(sandbox), before);

    shop.configure(json!({}));
    sandbox.expire_backoff();
    let host = sandbox.engine_socket();
    after_each_cp(sandbox, &format!("docker -H unix://{host} start {}", sandbox.ids()["web"][0]));
    sync(sandbox, 2, "failed").shows(&["started during the copy"]);
    shop.order_through("web:1");
    assert_eq!(shop.status()["data"], json!([]));
}

/// Crashes in a loop, so that only its neighbours could keep it from a verdict.
fn crashing(service: Value) -> Value {
    with(service, json!({ "command": ["till", "crash"], "restart": "always" }))
}

#[test]
fn neither_a_healthy_database_nor_a_bystander_excuses_a_crash() {
    // The test would end long before this time.
    let Some(shop) = Shop::open(json!({ "verify": { "timeout": "1h", "soak": "0s" } })) else {
        return;
    };
    shop.deploy(&json!({ "db": db("1"), "web": shop.web("1") }), "changed");
    shop.sandbox.write(
        "other.yaml",
        &shop.sandbox.fill(
            "name: SANDBOX-other
services:
  listens: { image: 'IMAGES/db:1', command: [till, listen], expose: [80] }
  silent: { image: 'IMAGES/db:1' }
networks: { default: { name: SANDBOX_default, external: true } }",
        ),
    );
    shop.sandbox.renew_by_shell("docker compose -f other.yaml up -d", []).expect(0);
    shop.deploy(&json!({ "db": db("1"), "web": crashing(shop.web("2")) }), "rolled_back");
    shop.order_through("web:1,db:1");
}
