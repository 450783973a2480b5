//! What a job waits for, what stops it, and what it may be.

use std::fs;

use chrono::{TimeDelta, Utc};
use serde_json::{Value, json};

use super::shop::{Shop, stack};
use crate::change::asking::{closed_window, configure, events};
use crate::crossings::host::compose_service;
use crate::secrets::sealed::Tool;
use crate::support::http::ask;
use crate::support::{text, wait_for};

fn with(change: impl FnOnce(&mut Value)) -> Value {
    let mut stack = stack(1);
    change(&mut stack);
    stack
}

#[track_caller]
fn assert_waits(shop: &Shop, obstacle: &str) {
    shop.sandbox.renew(["sync"]);
    assert_eq!((&shop.job()["waits_for"], shop.runs().len()), (&json!(obstacle), 0));
}

#[test]
fn a_job_waits_for_a_pause_a_stop_and_what_it_names() {
    let Some(shop) = Shop::open(json!({})) else { return };
    let sandbox = &shop.sandbox;
    shop.push(&with(|it| {
        let check = json!({ "test": "[ ! -e /sick ]", "interval": "200ms", "retries": 1 });
        it["services"]["db"] =
            json!({ "image": "IMAGES/web:2", "network_mode": "none", "healthcheck": check });
        it["services"]["other"] =
            json!({ "image": "IMAGES/web:2", "network_mode": "none", "restart": "always" });
        it["services"]["dump"]["environment"]["URL"] = json!("postgres://db/shop");
    }));
    shop.sync(0);
    shop.skip(25);
    sandbox.renew(["pause", "app"]).expect(0);
    assert_waits(&shop, "the end of the pause");
    sandbox.docker(["stop", &sandbox.ids()["other"][0]]);
    sandbox.renew(["resume", "app"]);
    assert_waits(&shop, "other, which was stopped on purpose");
    let db = &sandbox.ids()["db"][0];
    let becomes = |health: &str| {
        wait_for(health, 120, || {
            (sandbox.container("db")["State"]["Health"]["Status"] == health).then_some(())
        });
    };
    sandbox.docker(["exec", db, "sh", "-c", ": >/sick"]);
    becomes("unhealthy");
    sandbox.renew(["start", "app"]);
    assert_waits(&shop, "db, which does not work");

    shop.skip(50);
    sandbox.renew(["status"]).shows(&["has missed its times", "waiting for db"]);
    sandbox.docker(["exec", db, "busybox", "rm", "/sick"]);
    becomes("healthy");
    shop.sync(0);
    wait_for("a run", 120, || shop.runs().pop());
}

#[test]
fn only_a_timeout_or_a_rollback_stops_a_long_run() {
    let Some(shop) = Shop::deployed(json!({})) else { return };
    let sandbox = &shop.sandbox;
    let age = || {
        shop.amend_state(|job| job["running"]["since"] = json!(Utc::now() - TimeDelta::hours(7)))
    };
    let mut limited = stack(2);
    limited["x-renew"]["jobs"]["dump"]["timeout"] = json!("1h");
    shop.start_long_run();
    age();
    shop.sync(0);
    assert_eq!(shop.state(), "running");
    let notice = events(sandbox, "failed").pop().expect("a notice");
    assert!(notice["reason"] == "job_too_long" && notice["output"].is_object(), "{notice}");
    shop.release();

    shop.push_with(&limited, "b");
    shop.sync(0);
    shop.start_long_run();
    age();
    shop.sync(0);
    assert!(
        text(&shop.job(), "/failure").ends_with("was stopped at its `timeout`"),
        "{}",
        shop.job()
    );

    shop.start_long_run();
    age();
    shop.release();
    shop.sync(0);
    assert!(text(&shop.job(), "/failure").ends_with("has exceeded its `timeout`"));

    sandbox.write("out/gate", "");
    let by_hand = sandbox.start_renew(["job", "app", "dump"]);
    wait_for("a run", 120, || shop.runs().get(3).cloned());
    sandbox.renew(["rollback", "app"]).expect(0);
    by_hand.finish().expect(1).logs(&["was stopped for a rollback"]);
    assert!(
        text(&shop.job(), "/failure").ends_with("was stopped for a rollback"),
        "{}",
        shop.job()
    );
    assert_eq!(shop.lines("ends"), ["done", "stopped", "done", "stopped"]);
    shop.release();
    assert_eq!(shop.run(), "web:1 1 a");
}

#[test]
fn a_version_that_waits_does_not_run_and_neither_does_a_removal() {
    let Some(shop) = Shop::deployed(json!({})) else { return };
    let sandbox = &shop.sandbox;
    let without_job = with(|it| it["x-renew"] = json!({}));
    configure(sandbox, json!({ "windows": [closed_window()] }));
    for next in
        [with(|it| it["services"]["dump"]["environment"]["LEVEL"] = json!("2")), without_job]
    {
        shop.push_with(&next, "b");
        shop.sync(0);
        assert_eq!(shop.run(), "web:1 1 a");
    }
    configure(sandbox, json!({ "approval": "always" }));
    shop.push(&stack(2));
    shop.sync(0);
    assert_eq!(shop.run(), "web:1 1 a");
    sandbox.renew(["approve", "app"]).expect(0);
    shop.sync(0);
    assert_eq!(shop.run(), "web:2 1 b");

    shop.push(&with(|it| {
        *it = stack(2);
        it["x-renew"] = json!({});
    }));
    shop.sync(0);
    assert_eq!(shop.run(), "web:2 1 b", "its removal waits for approval");

    configure(sandbox, json!({}));
    let mut misplaced = stack(2);
    misplaced["x-jobs"] =
        json!({ "x-renew": misplaced.as_object_mut().and_then(|it| it.remove("x-renew")) });
    shop.push(&misplaced);
    shop.sync(0);
    shop.start_long_run();
    let mut elsewhere = stack(2);
    elsewhere["x-renew"]["jobs"]["dump"]["hosts"] = json!(["no-such-host"]);
    shop.push(&elsewhere);
    shop.sync(0);
    assert!(shop.job()["running_since"].is_string());
    shop.release();
    sandbox.plan_then_sync(0).assert_actions("dump remove orphan\n web none settled");
    assert!(shop.job().is_null() && shop.state().is_empty());
    assert!(!sandbox.state().join("jobs").exists());
    sandbox.settled();
}

#[test]
fn the_image_of_a_job_is_pulled_or_built_and_comes_back_after_a_prune() {
    let Some(shop) = Shop::open(json!({})) else { return };
    let sandbox = &shop.sandbox;
    shop.push(&with(|it| it["services"]["dump"]["image"] = json!("IMAGES/web:2")));
    shop.sync(0);
    let image = sandbox.fill("IMAGES/web:2");
    sandbox.docker(["rmi", "-f", &sandbox.docker(["image", "inspect", "-f", "{{.Id}}", &image])]);
    sandbox.renew(["job", "app", "dump"]).expect(3).logs(&["its image"]);
    shop.sync(0);
    assert_eq!((shop.run(), &sandbox.record()["release"]), ("web:2 1 a".to_owned(), &json!(1)));

    configure(sandbox, json!({ "build": true }));
    sandbox.commit(&[("tool/Dockerfile", "FROM IMAGES/web:4\n")], "A tool");
    shop.push(&with(|it| {
        it["services"]["dump"]["image"] = json!("IMAGES/tool:built");
        it["services"]["dump"]["build"] = json!("tool");
    }));
    shop.sync(0);
    assert_eq!(shop.run(), "web:4 1 a");
    sandbox.settled();
}

#[test]
fn a_mistake_is_refused_with_its_remedy() {
    let Some(shop) = Shop::deployed(json!({})) else { return };
    let jobs = |jobs: Value| with(|it| it["x-renew"]["jobs"] = jobs);
    for (wrong, advice) in [
        (with(|it| it["services"]["dump"]["profiles"] = json!([])), "`profiles: [jobs]`"),
        (jobs(json!({ "dunp": { "schedule": "@daily" } })), "dump"),
        (jobs(json!({ "dump": { "schedule": "0 25 * * *" } })), "x-renew.jobs.dump.schedule"),
        (jobs(json!({ "dump": null })), "is required"),
        (
            with(|it| {
                it["services"]["upload"] = it["services"]["dump"].clone();
                it["services"]["upload"]["depends_on"] = json!(["dump"]);
                it["x-renew"]["jobs"]["upload"] = json!({ "schedule": "@daily" });
            }),
            "let one job do both",
        ),
    ] {
        shop.push(&wrong);
        shop.sync(1).logs(&[advice]);
        assert_eq!(shop.run(), "web:1 1 a");
        crate::team::guide::as_author(&shop.sandbox, "renew validate --compose")
            .expect(1)
            .shows(&[advice]);
    }
    shop.push(&with(|it| it["services"]["dump"]["command"] = json!(["no-such-program"])));
    shop.sync(0);
    shop.sandbox
        .renew(["job", "app", "dump"])
        .expect(1)
        .logs(&["did not start", "no-such-program"]);
    assert_eq!(shop.state(), "");
}

#[test]
fn contained_holds_for_a_job_that_was_deployed_before() {
    let Some(shop) = Shop::open(json!({})) else { return };
    let sandbox = &shop.sandbox;
    let out = format!("path:{}/out", sandbox.root().display());
    shop.push(&with(|it| it["services"]["dump"]["cap_add"] = json!(["SYS_TIME"])));
    shop.sync(0);
    configure(sandbox, json!({ "contained": { "allow": [out] }, "stack_settings": true }));
    shop.sync(3).shows(&["SYS_TIME"]);
    sandbox.renew(["job", "app", "dump"]).expect(1);
    shop.push(&stack(1));
    shop.sync(0);
    assert_eq!(shop.run(), "web:1 1 a");
    configure(sandbox, json!({ "contained": { "allow": [out] } }));
    shop.sync(0);
    sandbox.renew(["job", "app", "dump"]).expect(1);
    sandbox.renew(["status"]).shows(&["the job dump does not run"]);
}

#[test]
fn a_job_gets_its_decrypted_file_also_after_that_was_lost() {
    let Some(shop) = Shop::open(json!({})) else { return };
    let sandbox = &shop.sandbox;
    let Some(tool) = Tool::Age.install(sandbox) else { return };
    configure(sandbox, json!({ "decrypt_command": tool.command(), "decrypt_files": true }));
    sandbox.commit(&[("key.enc.env", &tool.seal(sandbox, "KEY=sesame\n"))], "A key");
    shop.push(&with(|it| it["services"]["dump"]["volumes"][1] = json!("./key.enc.env:/script:ro")));
    shop.sync(0);
    assert_eq!(shop.run(), "web:1 1 KEY=sesame");
    for file in fs::read_dir(sandbox.state().join("opened")).expect("a folder") {
        fs::remove_file(file.expect("a file").path()).expect("a removal");
    }
    sandbox.renew(["job", "app", "dump"]).expect(3).logs(&["decrypt"]);
    shop.sync(0);
    assert_eq!(shop.run(), "web:1 1 KEY=sesame");
}

#[test]
fn a_compose_service_becomes_a_job_and_compose_by_hand_leaves_it_alone() {
    let Some(shop) = Shop::open(json!({})) else { return };
    let sandbox = &shop.sandbox;
    sandbox.write("out/gate", "");
    shop.push(&with(|it| {
        it["x-renew"] = json!({});
        it["services"]["dump"]["profiles"] = json!([]);
    }));
    shop.sync(0);
    shop.push(&stack(1));
    shop.sync(0);
    shop.sync(0);
    assert!(!sandbox.ids().contains_key("dump"));
    shop.release();
    assert_eq!(shop.run(), "web:1 1 a");
    let before = sandbox.ids();
    sandbox.compose(["up", "-d"]);
    sandbox.renew(["compose", "app", "--", "up", "-d"]).expect(0);
    sandbox.only_changed(&before, &[]);
    sandbox.renew(["compose", "app", "--", "run", "--rm", "-T", "dump"]).expect(0);
    assert_eq!(shop.runs().len(), 3);
    sandbox.settled();
}

#[test]
fn a_stack_may_have_nothing_but_a_job_and_cron_mails_its_failure_once() {
    let Some(shop) = Shop::open(json!({})) else { return };
    shop.push(&with(|it| {
        let mut dump = it["services"]["dump"].take();
        dump.as_object_mut()
            .expect("keys")
            .retain(|key, _| !["depends_on", "network_mode"].contains(&&**key));
        it["services"] = json!({ "dump": dump });
    }));
    shop.sync(0);
    shop.sandbox.settled();
    shop.sandbox.write("out/code", "9");
    shop.start_long_run();
    shop.release();
    assert!(text(&shop.job(), "/failure").ends_with("exit code 9"), "before any sync has seen it");
    assert!(shop.sync(0).to_string().contains("the job dump has failed with exit code 9"));
    let again = shop.sync(0);
    assert_eq!(again.stdout + &again.stderr, "");
}

#[test]
fn the_file_of_a_secret_is_hidden_in_the_output_the_notice_and_the_page() {
    const KEY: &str = "Zq8vK2mXp91LwT4rB7";
    let Some(shop) = Shop::open(json!({})) else { return };
    let sandbox = &shop.sandbox;
    sandbox.renew(["job", "app", "dump"]).expect(1).logs(&["a sync has to deploy it first"]);
    sandbox.write("key", KEY);
    shop.push(&with(|it| {
        it["secrets"] = json!({ "key": { "file": "../key" } });
        it["services"]["dump"]["secrets"] = json!(["key"]);
        it["services"]["dump"]["command"] =
            json!(["sh", "-c", "echo '<b>' $$(cat /run/secrets/key); exit 1"]);
    }));
    shop.sync(0);
    // The release has the secret, although git no longer does.
    configure(sandbox, json!({ "windows": [closed_window()] }));
    shop.push(&stack(1));
    shop.sync(0);
    sandbox.renew(["job", "app", "dump"]).expect(1).shows(&["<b> ***"]);
    assert_eq!(events(sandbox, "failed")[0]["output"]["output"], json!(["<b> ***"]));
    let (_daemon, address) = sandbox.start_listening();
    let page = ask(address, "GET /", "", "").body;
    assert!(
        page.contains("&lt;b&gt; ***") && page.contains("no success yet") && !page.contains(KEY),
        "{page}"
    );
}

#[test]
fn a_job_is_no_part_of_a_snapshot_of_stopped_containers() {
    let Some(shop) = Shop::open(json!({ "snapshot": true })) else { return };
    let sandbox = &shop.sandbox;
    // `dump` writes to the data of `web` and to that of `other`, which must not tie them.
    let tied = |version| {
        let mut stack = stack(version);
        stack["volumes"]["more"] = json!({});
        stack["services"]["other"] = compose_service("echo x >/data/x; exec sleep 9999");
        stack["services"]["other"]["image"] = json!("IMAGES/web:4");
        stack["services"]["other"]["volumes"] = json!(["more:/data"]);
        let mounts = ["../out:/out", "./script:/script:ro", "data:/data", "more:/more"];
        stack["services"]["dump"]["volumes"] = json!(mounts);
        stack
    };
    shop.push(&tied(1));
    shop.sync(0);
    shop.run();
    let started = || sandbox.container("other")["State"]["StartedAt"].take();
    let before = started();
    shop.push(&tied(3));
    shop.sync(2);
    assert_eq!(sandbox.docker(["exec", &sandbox.ids()["web"][0], "cat", "/data/row"]), "first");
    assert_eq!(started(), before);
    let copies = sandbox.renew(["status", "--json"]).json()["services"][0]["data"].to_string();
    assert!(!copies.contains("_more") && !copies.contains("/out"), "{copies}");
    assert_eq!(shop.run(), "web:1 1 a");
    let doctor = sandbox.renew(["doctor"]).to_string();
    assert!(!doctor.contains("dump") && !doctor.contains("/out"), "{doctor}");
}

#[test]
fn a_job_does_not_get_an_image_ahead_of_a_compose_service_that_is_blocked() {
    let Some(shop) = Shop::deployed(json!({})) else { return };
    let mut blocked = stack(2);
    blocked["volumes"]["absent"] = json!({ "external": true, "name": "SANDBOX-absent" });
    blocked["services"]["web"]["volumes"] = json!(["data:/data", "absent:/absent"]);
    blocked["services"]["dump"]["depends_on"] = json!([]);
    shop.push_with(&blocked, "b");
    assert_ne!(shop.sandbox.renew(["sync"]).code, 0);
    assert_eq!((shop.web(), shop.run()), ("web:1".to_owned(), "web:1 1 a".to_owned()));
    shop.push(&stack(2));
    shop.sync(0);
    assert_eq!(shop.run(), "web:2 1 b");
}

#[test]
fn the_command_returns_the_result_of_a_job_whose_log_cannot_be_read() {
    let Some(shop) = Shop::open(json!({})) else { return };
    shop.push(&with(|it| {
        it["services"]["dump"]["logging"] = json!({ "driver": "none" });
        it["services"]["dump"]["command"] = json!(["sh", "-c", "sleep 3; exit 6"]);
    }));
    shop.sync(0);
    shop.sandbox.renew(["job", "app", "dump"]).expect(6);
}

#[test]
fn a_job_whose_container_was_removed_is_not_said_to_run() {
    let Some(shop) = Shop::deployed(json!({})) else { return };
    shop.start_long_run();
    shop.sandbox.docker(["rm", "-f", &shop.sandbox.fill("SANDBOX-dump-job")]);
    let job = shop.job();
    assert!(job["running_since"].is_null(), "{job}");
    assert!(text(&job, "/failure").ends_with("so its result is unknown"), "{job}");
    shop.push(&stack(2));
    shop.sandbox.plan_then_sync(0);
    assert_eq!((shop.web(), &shop.job()["failure"]), ("web:2".to_owned(), &job["failure"]));
}
