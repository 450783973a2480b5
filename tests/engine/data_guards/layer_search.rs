//! The search for databases in a container's layer: what it recognises, and what follows if it is slow or fails.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::json;

use super::sqlite_stack::{
    QUICK, n_listings, pair, running, watch_engine, watch_listings, write_row,
};
use crate::change::asking::{events, push, web};
use crate::fixtures::shell;
use crate::support::{Sandbox, Turn, needs, wait_for};

const DATABASE: &str = "/app/app.db";

fn server_error() -> Turn {
    Turn::Answer("HTTP/1.0 500 Broken\r\nContent-Length: 0\r\n\r\n".to_owned())
}

/// Runs a script in the folder `/app` of `web`. `put FILE HEADER` writes a page that begins so.
fn in_web(sandbox: &Sandbox, script: &str) {
    let put = r#"put() { mkdir -p "$(busybox dirname "$1")"; printf "$2" >"$1"; busybox truncate -s 4096 "$1"; }"#;
    let script = format!("{put}; mkdir -p /app; cd /app; {script}");
    sandbox.docker(["exec", &sandbox.ids()["web"][0], "sh", "-ec", &script]);
}

/// The databases that a plan names, as in `SQLite in /app/app.db`.
fn refused_databases(sandbox: &Sandbox) -> Vec<String> {
    let plan = sandbox.renew(["plan", "--json"]).json();
    let detail = plan["services"][0]["actions"][0]["detail"].as_str().expect("an action");
    let parts = detail.trim_start_matches("data_in_container: ").split("; ");
    parts.filter_map(|part| Some(part.split_once(" lies outside")?.0.to_owned())).collect()
}

#[test]
fn both_ways_of_searching_tell_databases_from_scratch_files() {
    let Some(sandbox) = running(json!({}), &web("1", QUICK)) else { return };
    in_web(
        &sandbox,
        r#"put store/data.mdb '\0\0\0\0\0\0\0\0\0\0\10\0\0\0\0\0\336\300\357\276\1'
        put state.db '\0\0\0\0\0\0\0\0\4\0\0\0\0\0\0\0\355\332\14\355\2'
        put shop.mv.db H:2,block:3; put mongo/WiredTiger.wt A; put mongo/WiredTiger WiredTiger
        put access.mdb other; put p7/Default/GPUCache/index x; put f7/prefs.js x; put f7/times.json x
        for file in celerybeat-schedule celerybeat-schedule-wal pki/nssdb/key4.db p7/Default/a.db f7/places.sqlite p7/app.db
        do put $file 'SQLite format 3\0'; done"#,
    );
    push(&sandbox, &web("2", QUICK));
    let expected = [
        "Bolt in /app/state.db",
        "H2 in /app/shop.mv.db",
        "LMDB in /app/store/data.mdb",
        "MongoDB in /app/mongo",
        "SQLite in /app/p7/app.db",
    ];
    assert_eq!(refused_databases(&sandbox), expected);
    let front = watch_listings(&sandbox, || Turn::Pass);
    assert_eq!(refused_databases(&sandbox), expected);
    assert_eq!(n_listings(&front), 1);
}

#[test]
fn root_reads_the_upper_directory_and_follows_no_link() {
    let Some(sandbox) = needs::root().then(|| running(json!({}), &web("1", QUICK))).flatten()
    else {
        return;
    };
    let (container, mounts) =
        (sandbox.container("web"), std::fs::read_to_string("/proc/self/mountinfo"));
    if container["Driver"] != "overlay2"
        && !mounts.expect("the mounts").contains(&sandbox.ids()["web"][0])
    {
        return needs::left_out("the tests do not see the engine's layers");
    }
    let front = watch_engine(&sandbox, |_| Turn::Pass);
    shell(&sandbox, "mkdir host; sqlite3 host/host.db 'create table t (c)'");
    let host = sandbox.root().join("host");
    let links = format!("ln -s {0} folder; ln -s {0}/host.db link.db", host.display());
    in_web(
        &sandbox,
        &format!(r"{links}; busybox mkfifo pipe.db; put any-name 'SQLite format 3\0'"),
    );
    push(&sandbox, &web("2", QUICK));
    assert_eq!(refused_databases(&sandbox), ["SQLite in /app/any-name"]);
    in_web(&sandbox, "busybox rm any-name");
    sandbox.plan_then_sync(0).assert_actions("web recreate image");
    assert_eq!(n_listings(&front), 0, "the engine never walks the image");
}

#[test]
fn a_failed_search_holds_a_change_until_it_succeeds_or_is_accepted() {
    let Some(sandbox) = running(json!({}), &pair("1", "1", "")) else { return };
    let fails = Arc::new(AtomicBool::new(true));
    let is_failing = Arc::clone(&fails);
    watch_listings(&sandbox, move || match is_failing.load(Ordering::SeqCst) {
        true => server_error(),
        false => Turn::Pass,
    });
    let before = sandbox.ids();
    push(&sandbox, &pair("2", "1", ""));
    sandbox.plan_then_sync(3);
    sandbox.renew(["sync"]).expect(3).shows(&["search_failed: cannot search", "status 500"]);
    sandbox.only_changed(&before, &[]);
    fails.store(false, Ordering::SeqCst);
    write_row(&sandbox, "side-1", DATABASE);
    push(&sandbox, &pair("2", "3", ""));
    sandbox.renew(["sync"]).expect(3).shows(&["data_in_container"]);
    sandbox.only_changed(&before, &["web"]);

    // What was found stands, and a consent to a failed search is for one container.
    fails.store(true, Ordering::SeqCst);
    sandbox.renew(["sync"]).expect(3).shows(&["data_in_container", "search_failed"]);
    sandbox.renew(["accept", "app"]).expect(0).shows(&["data_in_container", "search_failed"]);
    sandbox.plan_then_sync(0);
    assert!(sandbox.version("side").starts_with("web:3 "));
    push(&sandbox, &pair("2", "1", ""));
    sandbox.renew(["sync"]).expect(3).shows(&["search_failed"]);
}

#[test]
fn a_failed_search_blocks_neither_healing_nor_a_rollback() {
    let Some(sandbox) = running(json!({ "heal": "all" }), &web("1", QUICK)) else { return };
    watch_listings(&sandbox, server_error);
    let before = sandbox.ids();
    shell(&sandbox, "docker network disconnect SANDBOX_default SANDBOX-web-1");
    sandbox.renew(["sync"]).expect(0).logs(&["cannot search"]);
    sandbox.only_changed(&before, &["web"]);

    let before = sandbox.ids();
    let failing = format!("{QUICK}    restart: always\n    command: [sh, -c, 'exit 1']\n");
    push(&sandbox, &web("2", &failing));
    shell(&sandbox, "docker kill SANDBOX-web-1; docker wait SANDBOX-web-1");
    sandbox.renew(["sync"]).shows(&["search_failed"]);
    sandbox.runs(&["web"]);
    sandbox.only_changed(&before, &[]);

    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(2).shows(&["rolled_back"]);
    assert!(sandbox.version("web").starts_with("web:1 "));
}

#[test]
fn a_run_heals_while_it_waits_for_a_slow_search() {
    let Some(sandbox) = running(json!({ "heal": "all" }), &pair("1", "1", "")) else { return };
    let gate = Arc::new(Mutex::new(()));
    let (closed, in_front) = (gate.lock().expect("a new lock"), Arc::clone(&gate));
    let front = watch_listings(&sandbox, move || {
        let gate = Arc::clone(&in_front);
        Turn::Then(Box::new(move || drop(gate.lock())))
    });
    let before = sandbox.ids();
    push(&sandbox, &pair("2", "1", ""));
    let sync = sandbox.start_renew(["sync"]);
    sync.wait_for_log("-web-1 for databases");
    shell(&sandbox, "docker kill SANDBOX-side-1");
    let is_up = |name| sandbox.container(name)["State"]["Running"] == true;
    wait_for("the healing", 120, || is_up("side").then_some(()));
    sandbox.only_changed(&before, &[]);

    drop(closed);
    sync.finish().expect(0);
    sandbox.only_changed(&before, &["web"]);
    assert_eq!(n_listings(&front), 1);
    assert!(events(&sandbox, "refused").is_empty(), "a search that is under way alarms nobody");
}

#[test]
fn a_search_of_over_a_minute_finds_the_database_and_is_not_repeated_at_once() {
    let Some(sandbox) = running(json!({}), &web("1", QUICK)) else { return };
    write_row(&sandbox, "web-1", DATABASE);
    let is_first = AtomicBool::new(true);
    let front = watch_listings(&sandbox, move || match is_first.swap(false, Ordering::SeqCst) {
        true => Turn::Then(Box::new(|| std::thread::sleep(Duration::from_secs(61)))),
        false => Turn::Pass,
    });
    push(&sandbox, &web("2", QUICK));
    for _ in 0..2 {
        sandbox.renew(["sync", "--json"]).expect(3).shows(&["SQLite in /app/app.db"]);
    }
    sandbox.renew(["accept", "app"]).expect(0).shows(&["SQLite in /app/app.db"]);
    assert_eq!(n_listings(&front), 1);
    write_row(&sandbox, "web-1", "/app/other.db");
    sandbox.renew(["sync"]).expect(3).shows(&["SQLite in /app/other.db"]);
}

#[test]
fn a_consent_covers_its_file_name_in_any_folder() {
    let Some(sandbox) = running(json!({}), &web("1", QUICK)) else { return };
    write_row(&sandbox, "web-1", "/scratch/a1/index.db");
    push(&sandbox, &web("2", QUICK));
    sandbox.renew(["accept", "app"]).expect(0);
    write_row(&sandbox, "web-1", "/scratch/b2/index.db");
    sandbox.plan_then_sync(0).assert_actions("web recreate image");

    write_row(&sandbox, "web-1", "/scratch/c3/index.db");
    write_row(&sandbox, "web-1", "/scratch/a1/orders.db");
    push(&sandbox, &web("3", QUICK));
    assert_eq!(refused_databases(&sandbox), ["SQLite in /scratch/a1/orders.db"]);
}

#[test]
fn containers_that_share_the_new_image_wait_together_and_are_healed() {
    let Some(sandbox) = running(json!({ "heal": "all" }), &pair("1", "1", "")) else { return };
    write_row(&sandbox, "side-1", DATABASE);
    let before = sandbox.ids();
    push(&sandbox, &pair("2", "2", ""));
    sandbox.plan_then_sync(3).assert_actions("side none refused\nweb none deferred");
    sandbox.only_changed(&before, &[]);
    sandbox.remove_by_force("SANDBOX-web-1");
    sandbox.renew(["sync"]).expect(3);
    assert!(sandbox.version("web").starts_with("web:1 "));
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.plan_then_sync(0);
    assert!(["web", "side"].iter().all(|name| sandbox.version(name).starts_with("web:2 ")));

    // The same holds for a tag that has moved.
    write_row(&sandbox, "side-1", "/app/other.db");
    let before = sandbox.ids();
    sandbox.publish("web:2");
    sandbox.plan_then_sync(3);
    sandbox.only_changed(&before, &[]);
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &["side", "web"]);
}
