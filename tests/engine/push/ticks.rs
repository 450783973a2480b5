//! Pushes that overlap with scheduled runs: the facts that a round shares, held locks and open problems.

use serde_json::{Value, json};

use super::{events, running, shell, stack};
use crate::support::{Running, Sandbox, wait_for};

/// Adds the service `side`, so that a daemon with one worker starts with a round of `side` and then `app`.
/// The `pre_script` of `side` blocks while the file `hold` exists.
fn add_side(sandbox: &Sandbox) {
    let script = "#!/bin/sh\nwhile [ -e ../hold ]; do touch ../held; sleep 0.1; done\n";
    sandbox.draft("pre.sh", script);
    shell(sandbox, "chmod +x pre.sh");
    sandbox.commit(&[("side.yaml", &stack("$SIDE").replace("  web:", "  cache:"))], "Side");
    sandbox.write("side.env", "SIDE=a\n");
    sandbox.amend_config(|config| {
        let side = json!({
            "name": "side", "compose_files": ["side.yaml"], "pre_script": "pre.sh",
            "compose_project_name": format!("{}-side", sandbox.id), "env_file": "side.env",
        });
        config["services"] = json!([side, config["services"][0]]);
        (config["run_on_start"], config["workers"]) = (json!(true), json!(1));
        config["heal_on_events"] = json!(false);
    });
    sandbox.renew(["sync"]).expect(0);
}

fn wait_for_round(sandbox: &Sandbox) {
    wait_for("a round", 300, || sandbox.last_runs().filter(|runs| !runs.contains(&Value::Null)));
}

#[test]
fn a_push_during_a_round_invalidates_its_shared_facts() {
    let Some((sandbox, daemon)) = running() else { return };
    drop(daemon);
    add_side(&sandbox);
    // Changes the env file: after a new commit, `app` would call git itself instead of using the shared
    // facts.
    sandbox.write("side.env", "SIDE=b\n");
    sandbox.write("hold", "");
    let _daemon = sandbox.start_listener(&[]);
    wait_for("the run of side", 300, || sandbox.root().join("held").exists().then_some(()));

    // The cached model of the old commit outlasts a stack that does not resolve.
    sandbox.draft("compose.yaml", "services: [");
    let push = Running::start(sandbox.operator("ann", "push web1 --json", &[]));
    wait_for("the failure", 300, || events(&sandbox, "failed").pop());
    shell(&sandbox, "rm ../hold");
    assert_eq!(push.finish().expect(1).json()["hosts"][0]["result"], "failed");
    wait_for_round(&sandbox);
    assert_eq!(events(&sandbox, "recovered").pop(), None, "the bad push is still the target");
    assert!(sandbox.has_env("web", "RELEASE=a") && sandbox.has_env("cache", "RELEASE=b"));
    assert_eq!(sandbox.renew(["status", "--json"]).json()["put_aside"], json!([]));
}

#[test]
fn a_sync_that_began_earlier_undoes_neither_a_push_nor_a_commit() {
    let Some((sandbox, daemon)) = running() else { return };
    drop(daemon);
    add_side(&sandbox);
    sandbox.amend_config(|config| config["run_on_start"] = json!(false));
    let _daemon = sandbox.start_listener(&[]);
    for release in ["committed", "pushed"] {
        sandbox.write("side.env", &format!("SIDE={release}\n"));
        shell(&sandbox, "rm -f ../held; touch ../hold");
        let slow = sandbox.start_renew(["sync", "--json"]);
        wait_for("the run of side", 300, || sandbox.root().join("held").exists().then_some(()));
        let before = sandbox.record()["release"].clone();
        let later = if release == "pushed" {
            sandbox.draft("compose.yaml", &stack(release));
            Running::start(sandbox.operator("ann", "push web1", &[]))
        } else {
            sandbox.commit(&[("compose.yaml", &stack(release))], "Later");
            sandbox.start_renew(["sync", "app"])
        };
        wait_for("the release", 300, || (sandbox.record()["release"] != before).then_some(()));
        let web = sandbox.ids()["web"].clone();
        shell(&sandbox, "rm ../hold");
        let report = slow.finish().expect(0).json();
        later.finish().expect(0);
        assert_eq!(sandbox.ids()["web"], web, "{report}");
        assert!(sandbox.has_env("web", &format!("RELEASE={release}")));
        assert_eq!(sandbox.renew(["status", "--json"]).json()["put_aside"], json!([]));
    }
}

#[test]
fn a_host_that_follows_only_pushes_shares_git_facts_within_a_round() {
    let Some((sandbox, daemon)) = running() else { return };
    drop(daemon);
    add_side(&sandbox);
    sandbox.amend_config(|config| config["push"]["follow"] = json!("push"));
    let daemon = sandbox.start_listener(&[]);
    sandbox.draft("README", "pushed");
    sandbox.as_operator("push web1").expect(0);
    drop(daemon);

    let log = sandbox.records_git_calls();
    let n_gits = || std::fs::read_to_string(&log).expect("a log").lines().count();
    sandbox.renew(["sync"]).expect(0);
    let one_sync = n_gits();
    let _daemon = sandbox.start_listener(&[]);
    wait_for_round(&sandbox);
    assert_eq!(n_gits() - one_sync, one_sync, "a round costs as much as one sync");
}

#[test]
fn a_push_does_not_declare_a_remote_recovered() {
    let Some((sandbox, _daemon)) = running() else { return };
    sandbox.remote_down();
    sandbox.renew(["sync"]).expect(1);
    sandbox.as_operator("push web1 --json").expect(0).hosts_are(&["ok"]);
    assert_eq!(events(&sandbox, "recovered").pop(), None);
    let status = sandbox.renew(["status", "--check", "--json"]).expect(2).json();
    assert_eq!(status["last_run"]["by"], "daemon");
}
