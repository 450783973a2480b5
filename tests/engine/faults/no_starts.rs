//! A host on which the runtime refuses every start, while running containers go on.

use std::fs;

use chrono::Utc;
use serde_json::{Value, json};

use crate::fixtures::{clock, shell};
use crate::support::{Sandbox, needs};

const STACKS: [&str; 3] = ["app", "blog", "wiki"];

/// Three running stacks that follow `latest`. Nothing starts while the file `refuses` exists.
fn host() -> Option<Sandbox> {
    let mut sandbox = Sandbox::open().filter(|_| needs::root())?;
    let root = sandbox.root().display().to_string();
    let refusal = format!("*' create '*) [ ! -e {root}/refuses ] || exit 1");
    sandbox
        .write("script", &format!("#!/bin/sh\ncase \"$*\" in {refusal}; esac\nexec runc \"$@\"\n"));
    shell(&sandbox, "install script runtime");
    let runtimes = json!({ "fickle": { "path": format!("{root}/runtime") } });
    sandbox.on_an_engine_with(96, &json!({ "runtimes": runtimes, "default-runtime": "fickle" }));
    let entry = |name| json!({ "name": name, "compose_files": [format!("{name}/compose.yaml")] });
    sandbox.config(json!(STACKS.map(entry)));
    sandbox.amend_config(|config| config["disk_floor"] = json!("0"));
    for name in STACKS {
        sandbox.publish_version(&format!("{name}:latest"), "1");
        sandbox.draft(&format!("{name}/compose.yaml"), &stack(name, ""));
    }
    sandbox.commit(&[], "Three stacks");
    sandbox.renew(["sync"]).expect(0);
    Some(sandbox)
}

fn stack(name: &str, more: &str) -> String {
    let rest = "network_mode: none, restart: always, stop_grace_period: 0s";
    format!("services: {{{name}: {{image: 'IMAGES/{name}:latest', {rest}, {more}}}}}")
}

/// The version that each stack runs, or `-`.
fn versions(sandbox: &Sandbox) -> String {
    let version = |container: Value| match container["State"]["Running"] == true {
        true => container["Config"]["Labels"]["org.opencontainers.image.version"].to_string(),
        false => "-".to_owned(),
    };
    STACKS.map(|name| version(sandbox.container(name))).concat().replace('"', "")
}

fn move_tags(sandbox: &Sandbox, names: &[&str]) {
    names.iter().for_each(|name| sandbox.publish_version(&format!("{name}:latest"), "2"));
}

#[test]
fn it_costs_one_stack_and_no_image() {
    let Some(sandbox) = host() else { return };
    sandbox.write("refuses", "");
    move_tags(&sandbox, &["app"]);
    sandbox.renew(["sync"]).expect(2).logs(&["journalctl -u docker"]);
    move_tags(&sandbox, &["blog", "wiki"]);
    sandbox.plan_then_sync(2).result("blog", "deferred");
    assert_eq!(versions(&sandbox), "-11");
    sandbox.renew(["status"]).shows(&["until a container starts", "neither version of app/app"]);

    fs::remove_file(sandbox.root().join("refuses")).expect("to mend it");
    let mut record = sandbox.record();
    record["quarantine"]["app"]["app"][0]["until"].take().as_str().expect("a later try");
    record["quarantine"]["app"]["app"][0]["until"] = json!(Utc::now());
    sandbox.store_record(&record);
    sandbox.renew(["sync", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(versions(&sandbox), "222");
}

#[test]
fn tags_that_move_in_one_poll_cost_one_stack_too() {
    let Some(sandbox) = host() else { return };
    sandbox.write("refuses", "");
    move_tags(&sandbox, &STACKS);
    let synced = sandbox.renew(["sync"]).expect(2);
    assert_eq!(versions(&sandbox).matches('-').count(), 1, "{synced}");
}

#[test]
fn the_hold_lets_commits_and_an_urgent_sync_pass() {
    let Some(sandbox) = host() else { return };
    let hold = || {
        let outage = json!({ "format": 1, "since": Utc::now(), "first": "gone/web" });
        sandbox.write("state/start-outage.json", &outage.to_string());
    };
    move_tags(&sandbox, &STACKS);
    hold();
    sandbox.plan_then_sync(0).result("app", "deferred");
    sandbox.commit(&[("app/compose.yaml", &stack("app", "user: '1'"))], "Perhaps the fix");
    sandbox.renew(["sync", "app"]).expect(0);
    assert_eq!(sandbox.container("app")["Config"]["User"], "1");

    hold();
    sandbox.renew(["sync", "--now", "blog"]).expect(0);
    assert_eq!(versions(&sandbox), "121");
}

#[test]
fn the_hold_lasts_a_day_from_the_first_failure() {
    let Some(sandbox) = host() else { return };
    sandbox.write("refuses", "");
    move_tags(&sandbox, &["app"]);
    sandbox.renew(["sync"]).expect(2);
    move_tags(&sandbox, &["blog"]);
    let synced = sandbox.renew_with(["sync", "blog"], &clock("+25h")).expect(2);
    assert_eq!(versions(&sandbox), "--1", "{synced}");
}
