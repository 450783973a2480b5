//! Work excuses a late container only for a while, and a database that loads excuses its clients.

use chrono::{TimeDelta, Utc};
use serde_json::json;

use super::broken_check::await_health;
use super::slow_start::{CHECK, DATA, IDLE, WORK, push, running, service, sync, verify};
use crate::support::{Sandbox, needs, text, wait_for};

/// Keeps a processor busy with short-lived processes until `/data/enough` exists.
pub const SHORT_COMMANDS: &str =
    "until [ -e /data/enough ]; do sh -c 'i=0; while [ $((i+=1)) -lt 50000 ]; do :; done'; done";

const PAUSE: &str = "until [ -e /data/go ]; do sleep 1; done";

fn migrating(work: &str) -> Option<Sandbox> {
    let sandbox = running(&verify("3s", "0s"), &[&service("web", IDLE, &[DATA])])?;
    push(
        &sandbox,
        &[&service("web", &format!("{work}; {PAUSE}; : >/ready; {IDLE}"), &[DATA, CHECK])],
    );
    Some(sandbox)
}

#[track_caller]
fn needs_a_human_and_then_becomes_the_release(sandbox: &Sandbox) {
    let error = sync(sandbox, 2, "failed")["error"].clone();
    assert!(text(&error, "/message").contains("check fails: [ -e /ready ]"), "{error}");
    assert!(text(&error, "/resolution").starts_with("look at `docker logs"), "{error}");
    let at_work = sandbox.ids();
    for _ in 0..3 {
        assert_eq!(sync(sandbox, 2, "failed")["error"], error);
    }
    sandbox.renew(["status"]).shows(&["Needs a human:"]);
    sandbox.write("data/enough", "");
    assert_eq!(sync(sandbox, 2, "failed")["error"], error, "a pause rolls nothing back");
    sandbox.write("data/go", "");
    await_health(sandbox, "healthy");
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&at_work, &[]);
    assert_eq!(sandbox.record()["release"], 2);
    sandbox.settled();
}

#[test]
fn short_lived_processes_excuse_nothing_after_the_timeout() {
    let Some(sandbox) = migrating(SHORT_COMMANDS) else { return };
    needs_a_human_and_then_becomes_the_release(&sandbox);
}

#[test]
fn a_lasting_process_excuses_for_half_an_hour() {
    let Some(sandbox) = migrating(WORK) else { return };
    for minutes in [25, 31] {
        sync(&sandbox, 0, "unverified");
        let mut record = sandbox.record();
        let began = Utc::now() - TimeDelta::minutes(minutes);
        record["attempts"][&sandbox.id]["web"]["began"] = json!(began);
        sandbox.store_record(&record);
    }
    needs_a_human_and_then_becomes_the_release(&sandbox);
}

#[test]
fn a_lasting_process_without_data_gets_ten_minutes_and_then_goes_back() {
    let Some(sandbox) = running(&verify("3s", "0s"), &[&service("web", IDLE, &[])]) else { return };
    push(&sandbox, &[&service("web", WORK, &[CHECK])]);
    for minutes in [8, 11] {
        assert!(sync(&sandbox, 0, "unverified").to_string().contains("may still be starting"));
        let mut record = sandbox.record();
        let began = Utc::now() - TimeDelta::minutes(minutes);
        record["attempts"][&sandbox.id]["web"]["began"] = json!(began);
        sandbox.store_record(&record);
    }
    sync(&sandbox, 2, "rolled_back");
}

#[test]
fn a_database_that_listens_while_it_loads_after_a_copy_excuses_its_client() {
    if !needs::root() {
        return;
    }
    let loads = "busybox rm -f /loaded; busybox httpd -p 80 -h /; \
        while [ -e /data/loading ]; do :; done; : >/loaded";
    let db = service("db", &format!("{loads}; {IDLE}"), &[DATA]);
    let web = format!("busybox wget -q -O - http://db/loaded || exit 1; {IDLE}");
    let web = service("web", &web, &["depends_on: [db]"]);
    let settings = json!({ "snapshot": ["../data"], "verify": { "timeout": "2m", "soak": "3s" } });
    let Some(sandbox) = running(&settings, &[&db, &web]) else { return };
    sandbox.publish("base:2");
    push(&sandbox, &[&db, &web.replace("base:1", "base:2")]);
    sandbox.write("data/loading", "");
    let sync = sandbox.start_renew(["sync", "--json"]);
    wait_for("crashes for longer than a measurement", 240, || {
        sandbox
            .inspect("web")
            .iter()
            .any(|web| web["RestartCount"].as_u64() > Some(7))
            .then_some(())
    });
    std::fs::remove_file(sandbox.root().join("data/loading")).expect("the file");
    sync.finish().expect(0).shows(&["changed"]);
}
