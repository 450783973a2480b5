//! The life of a job: under cron, under the daemon, and beside changes of its stack.

use serde_json::json;

use super::shop::{PASSWORD, Shop, stack};
use crate::change::asking::events;
use crate::support::{text, wait_for};

#[test]
fn syncs_start_and_judge_a_job_and_a_failure_is_told_once() {
    let Some(shop) = Shop::open(json!({})) else { return };
    let sandbox = &shop.sandbox;
    sandbox.host_pull();
    sandbox.plan_then_sync(0).assert_actions("dump schedule missing\n web start missing");
    sandbox.settled();
    assert_eq!((shop.runs().len(), shop.state()), (0, String::new()), "it waits for its time");

    // Three missed times make one run.
    shop.skip(75);
    shop.sync(0);
    shop.release();
    assert_eq!(shop.sync(0).stdout, "", "success is quiet");
    assert_eq!((shop.runs(), shop.state()), (vec!["web:1 1 a".to_owned()], String::new()));
    assert!(shop.job()["last_success"]["duration_ms"].is_u64(), "{}", shop.job());
    sandbox.renew(["status"]).expect(0).shows(&["the job dump runs in", "last success"]);
    sandbox.renew(["metrics"]).shows(&["renew_job_last_success_timestamp_seconds{service=\"app\""]);

    sandbox.write("out/code", "7");
    for _ in 0..2 {
        let failed = sandbox.renew(["job", "app", "dump"]).expect(7).shows(&["dumping with"]);
        assert!(!failed.to_string().contains(PASSWORD), "{failed}");
    }
    let [notice] = &events(sandbox, "failed")[..] else { panic!("not one notice") };
    assert_eq!(notice["reason"], "job_failed");
    assert!(text(notice, "/output/output/0").starts_with("dumping with"), "{notice}");
    assert!(!notice.to_string().contains(PASSWORD), "{notice}");
    shop.sync(0);
    sandbox.renew(["wait", "--timeout", "10s"]).expect(0);
    assert_ne!(sandbox.renew(["status", "--check"]).shows(&["exit code 7"]).code, 0);

    sandbox.write("out/code", "0");
    shop.run();
    assert_eq!(events(sandbox, "recovered").len(), 1);
    assert!(shop.job()["failure"].is_null());
    sandbox.renew(["job", "app", "web"]).expect(1).logs(&["its jobs are: dump"]);
}

#[test]
fn a_change_waits_for_a_job_unless_it_is_urgent() {
    let Some(shop) = Shop::deployed(json!({})) else { return };
    let sandbox = &shop.sandbox;
    shop.start_long_run();
    sandbox.renew(["job", "app", "dump"]).expect(3).logs(&["the end of its run"]);
    shop.push_with(&stack(2), "b");
    sandbox.remove_by_force(&sandbox.ids()["web"][0]);
    sandbox.plan_then_sync(0);
    assert_eq!(shop.web(), "web:1", "healed from the release");
    sandbox.renew(["status"]).shows(&["until the job dump has ended", "the job dump started"]);
    // The change goes before the next run.
    shop.release();
    shop.skip(25);
    sandbox.write("out/gate", "");
    shop.amend_state(|job| job["running"]["since"] = job["served_until"].clone());
    sandbox.plan_then_sync(0);
    wait_for("the next run", 120, || shop.runs().get(1).cloned());
    assert_eq!((shop.web(), &*shop.runs()[1]), ("web:2".to_owned(), "web:2 1 b"));

    shop.push(&stack(4));
    sandbox.renew(["sync", "--now"]).expect(0);
    assert_eq!((shop.web(), shop.state()), ("web:4".to_owned(), String::new()));
    assert!(text(&shop.job(), "/failure").ends_with("was stopped for a sync with `--now`"));
    assert_eq!(shop.runs().len(), 2, "it is not repeated");
}

#[test]
fn a_job_goes_back_with_a_failed_change_and_its_data_stays() {
    let Some(shop) = Shop::deployed(json!({})) else { return };
    assert_eq!(shop.run(), "web:1 1 a");
    shop.push_with(&stack(3), "b");
    shop.sync(2);
    assert_eq!(shop.run(), "web:1 1 a");
    let web = &shop.sandbox.ids()["web"][0];
    assert_eq!(shop.sandbox.docker(["exec", web, "cat", "/data/row"]), "first");
    let copies = shop.sandbox.renew(["status", "--json"]).json()["services"][0]["data"].to_string();
    assert!(copies.contains("_data") && !copies.contains("/out"), "{copies}");
}

#[test]
fn a_job_outlives_the_daemon_and_needs_no_forge() {
    let Some(shop) = Shop::open(json!({})) else { return };
    let sandbox = &shop.sandbox;
    let mut often = stack(1);
    often["x-renew"]["jobs"]["dump"]["schedule"] = json!("@every 2s");
    shop.push(&often);
    sandbox.amend_config(|config| config["run_on_start"] = json!(true));
    sandbox.write("out/gate", "");
    let daemon = sandbox.start_renew(["run"]);
    wait_for("a run", 120, || shop.runs().pop());
    daemon.kill_alone();
    sandbox.remote_down();
    sandbox.write("out/code", "5");
    shop.release();
    sandbox.write("out/gate", "");
    assert_eq!(shop.runs().len(), 1);

    let daemon = sandbox.start_renew(["run"]);
    wait_for("its result", 120, || {
        shop.job()["failure"].as_str().map(|it| assert!(it.ends_with("code 5")))
    });
    wait_for("the next run", 120, || shop.runs().get(1).cloned());
    daemon.terminate();
    daemon.finish();
    assert_eq!((shop.runs().len(), shop.state()), (2, "running".to_owned()));
}
