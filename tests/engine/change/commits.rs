//! Which commit is current after a refused, failed or rolled back change: for scripts, in `status`, and in
//! the working tree.

use std::fs;

use serde_json::json;

use crate::support::{Sandbox, wait_for};
use crate::{THREE, three_running};

fn level(level: &str) -> String {
    format!("{THREE}    environment: {{LEVEL: {level}}}\n")
}

/// The current commit according to `status`.
fn current_commit(sandbox: &Sandbox) -> String {
    let status = sandbox.renew(["status", "--json"]).json();
    status["services"][0]["commit"].as_str().unwrap_or_default().to_owned()
}

#[test]
fn a_target_that_was_not_reached_does_not_become_the_current_commit() {
    let Some(sandbox) = three_running() else { return };
    let first = current_commit(&sandbox);
    let config = json!([{
        "name": "app", "compose_files": ["compose.yaml"], "pre_script": "pre.sh",
    }]);
    sandbox.config(config);
    let root = sandbox.root().display().to_string();
    let asks = format!("#!/bin/sh\necho $RENEW_PREVIOUS_COMMIT >>{root}/asked\nexit 1\n");
    sandbox.commit(&[("compose.yaml", &level("no")), ("pre.sh", &asks)], "Refused");
    for _ in 0..3 {
        sandbox.plan_then_sync(3);
        assert_eq!(current_commit(&sandbox), first);
    }
    let asked = fs::read_to_string(sandbox.root().join("asked")).expect("it was asked");
    assert_eq!(asked.lines().collect::<Vec<_>>(), [&first, &first, &first]);

    let agrees = "#!/bin/sh\n";
    let good = sandbox.commit(&[("compose.yaml", &level("two")), ("pre.sh", agrees)], "Good");
    sandbox.plan_then_sync(0);
    assert_eq!(current_commit(&sandbox), good);
    let bad =
        level("bad").replace("    environment", "    command: [sh, -c, exit 9]\n    environment");
    sandbox.commit(&[("compose.yaml", &bad)], "Bad");
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    assert_eq!(current_commit(&sandbox), good);
    sandbox.remove_by_force(&sandbox.ids()["web"][0]);
    sandbox.plan_then_sync(2).result("app", "quarantined");
    assert_eq!(current_commit(&sandbox), good, "it was only healed");

    sandbox.commit(&[("compose.yaml", &level("three"))], "The next");
    sandbox.plan_then_sync(0);
    let said = sandbox.renew(["rollback", "app"]).expect(0).stdout;
    assert!(said.contains(&good[..12]), "{said}");
    assert_eq!(current_commit(&sandbox), good);
    let compose = fs::read_to_string(sandbox.host.join("compose.yaml")).expect("the file");
    assert_eq!(
        compose,
        sandbox.fill(&level("two")),
        "the working tree matches the current release"
    );
}

#[test]
fn a_rollback_signals_the_container_that_the_change_signalled() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let stack = "services:\n  web:\n    image: IMAGES/web:1\n    stop_grace_period: 0s\n    \
                 volumes: [\"./conf:/conf:ro\"]\n    command:\n      - /bin/sh\n      - -c\n      \
                 - \"tell() { read line </conf/a; echo has $$line; }; trap tell USR1; tell; \
                 while :; do sleep 0.1; done\"\n";
    sandbox.config(json!([{
        "name": "app", "compose_files": ["compose.yaml"], "files_action": "signal:USR1",
    }]));
    sandbox.commit(&[("compose.yaml", stack), ("conf/a", "one\n")], "One");
    sandbox.plan_then_sync(0);
    sandbox.commit(&[("conf/a", "two\n")], "Two");
    sandbox.plan_then_sync(0).assert_actions("web signal files");
    let last = || {
        let logs = sandbox.docker(["logs", &sandbox.ids()["web"][0]]);
        logs.lines().last().unwrap_or_default().to_owned()
    };
    wait_for("the signal", 300, || (last() == "has two").then_some(()));
    let before = sandbox.ids();
    sandbox.renew(["rollback", "app"]).expect(0);
    wait_for("the process to have the first file", 300, || (last() == "has one").then_some(()));
    sandbox.only_changed(&before, &["web"]);
    let before = sandbox.ids();
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &[]);
    // `retry` changes nothing in a paused service, and says so.
    sandbox.renew(["pause", "app"]).expect(0);
    let said = sandbox.renew(["retry", "app"]).expect(0).stdout;
    assert!(said.contains("`renew resume app` ends it"), "{said}");
    sandbox.only_changed(&before, &[]);
}

#[test]
fn a_rollback_restores_a_removed_compose_service() {
    let Some(sandbox) = three_running() else { return };
    sandbox.config(json!([
        { "name": "app", "compose_files": ["compose.yaml"], "remove_orphans": true },
    ]));
    sandbox.commit(&[("compose.yaml", &level("two"))], "Level two");
    sandbox.plan_then_sync(0);
    let before = sandbox.ids();
    let without = level("two").replace("  cache:\n    image: IMAGES/cache:1\n", "");
    sandbox.commit(&[("compose.yaml", &without)], "No cache");
    sandbox
        .plan_then_sync(0)
        .assert_actions("cache remove orphan\n db none settled\n web none settled");
    sandbox.settled();
    sandbox.renew(["rollback", "app"]).expect(0);
    sandbox.runs(&["cache", "db", "web"]);
    sandbox.only_changed(&before, &["cache"]);
    assert!(sandbox.has_env("web", "LEVEL=two"));
}
