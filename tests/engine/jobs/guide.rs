//! The dump and the restore of docs/jobs.md, from the page's own text, on a real PostgreSQL beside a daemon.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;

use serde_json::json;

use crate::change::asking::events;
use crate::support::markdown::blocks;
use crate::support::{Program, Sandbox, wait_for};
use crate::team::guide::as_author;

const PAGE: &str = include_str!("../../../docs/jobs.md");

fn block(name: &str) -> String {
    blocks(PAGE).into_iter().find(|it| it.name == name).expect(name).code
}

/// The stack of the page, with the images of the sandbox and a dump every few seconds.
fn push(sandbox: &Sandbox, minor: u32) {
    let stack = block("jobs.1")
        .replace("  db:\n", "  db:\n    command: [database]\n    stop_signal: SIGINT\n")
        .replace("registry.example.com/shop:1", &format!("IMAGES/web:{minor}"))
        .replace("postgres:17", &format!("IMAGES/postgres:17.{minor}"))
        .replace("/srv/backups/shop", "../backups")
        .replace("interval: 5s", "interval: 1s")
        .replace("0 3 * * *", "@every 3s")
        // The image has these programs only in busybox.
        .replace(" mv ", " busybox mv ")
        .replace(" find ", " busybox find ")
        .replace("(date ", "(busybox date ");
    sandbox.commit(&[("compose.yaml", &stack)], "An update");
}

/// The contents of the finished dumps, by name.
fn dumps(sandbox: &Sandbox) -> BTreeMap<OsString, Vec<u8>> {
    let files = fs::read_dir(sandbox.root().join("backups")).expect("dumps").flatten();
    let finished = files.filter(|file| file.file_name() != ".unfinished");
    finished.map(|file| (file.file_name(), fs::read(file.path()).expect("a dump"))).collect()
}

#[test]
fn a_dump_that_was_taken_between_updates_can_be_restored() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish_program(
        Program::PostgresWithPassword,
        &["postgres:17.1", "postgres:17.2", "postgres:17.3"],
    );
    for image in ["web:1", "web:2", "web:3"] {
        sandbox.publish(image);
    }
    sandbox.write("shop.env", "DB_PASSWORD=hunter2-of-the-shop\n");
    sandbox.config(json!([{
        "name": "shop", "compose_files": ["compose.yaml"], "env_file": sandbox.root().join("shop.env"),
        "schedule": "@every 2s", "verify": { "timeout": "3m", "soak": "1s" },
    }]));
    let sh = |script: &str| {
        let script = script.replace("/srv/backups/shop", "backups");
        as_author(&sandbox, &format!("cd ..\n{script}")).expect(0).stdout
    };
    let sql = |query: &str| {
        sh(&format!("renew compose shop -- exec -T db psql -U postgres -qtAc '{query}'"))
    };
    let job = || {
        let status = sandbox.renew(["status", "--json"]).json();
        let shop = &status["services"][0];
        assert!(shop["error"].is_null() && shop["jobs"][0]["failure"].is_null(), "{shop:#}");
        shop["jobs"][0].clone()
    };
    let success = || job()["last_success"].clone();
    let await_dump = || {
        // The first may have begun before the last write.
        for _ in 0..2 {
            let last = success();
            wait_for("a dump", 300, || (success() != last).then_some(()));
        }
    };
    push(&sandbox, 1);
    let daemon = sandbox.start_renew(["run"]);
    await_dump();
    sql("create table orders (id int)");
    for minor in [2, 3] {
        sql(&format!("insert into orders values ({minor})"));
        push(&sandbox, minor);
        sh("renew wait --commit $(git -C author rev-parse HEAD) --timeout 10m");
    }
    await_dump();
    assert_eq!(events(&sandbox, "failed"), [json!(null); 0]);

    let [stop, restore] = ["restore-a-dump.1", "restore-a-dump.2"].map(block);
    sh(&stop);
    wait_for("its wait", 300, || {
        job()["waits_for"].as_str().map(|it| assert!(it.starts_with("web")))
    });
    sql("delete from orders; create table newer (id int)");
    let before_restore = dumps(&sandbox);
    let newest = before_restore.keys().max().expect("a dump");
    sh(&restore.replace("2027-01-09T030004.dump", &newest.to_string_lossy()));
    assert_eq!(sql("select id from orders order by 1"), "2\n3\n");
    assert_eq!(sql("select count(*) from pg_tables where tablename = $$newer$$"), "0\n");
    await_dump();
    let all = dumps(&sandbox);
    let is_kept = |(name, content)| all.get(name) == Some(content);
    assert!(before_restore.iter().all(is_kept), "a later dump overwrites no earlier one");
    daemon.terminate();
    daemon.finish().expect(0);
}
