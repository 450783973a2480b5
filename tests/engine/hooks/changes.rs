//! A `pre_start` hook as a part of its container's change: it runs once, with the right image, and its
//! failure is rolled back.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use serde_json::json;

use super::stack::{
    PRE_START, commit, configure, hold, knowing, post_start, pre_start, ran, release, running,
    wait_for_hook,
};
use crate::builds::shop::inside;
use crate::support::prerequisites::fetched_compose;
use crate::support::{label, needs, text};

/// The word of a hook that names the push of its image: `1`, `2`.
const PUSH: &str = "$$(busybox tail -c 1 /VERSION)";

#[test]
fn hooks_run_in_their_order_and_leave_what_compose_leaves() {
    let Some(sandbox) = knowing(PRE_START) else { return };
    commit(&sandbox, &[&pre_start(&["a", "b"]), &post_start("c"), "depends_on: [db]"]);
    sandbox.host_pull();
    sandbox.compose(["up", "-d"]);
    let by_hand = sandbox.comparable_state();
    assert_eq!(ran(&sandbox), "a b c");
    sandbox.compose_down();
    sandbox.plan_then_sync(0);
    assert_eq!(sandbox.comparable_state(), by_hand);
    sandbox.assert_up_and_sync_change_nothing();
    assert_eq!(ran(&sandbox), "a b c");
    assert_eq!(sandbox.hooks().len(), 0);
}

#[test]
fn a_failed_hook_is_rolled_back_and_quarantined() {
    let Some(sandbox) = running(json!({}), &[]) else { return };
    sandbox.write("out/bad", "");
    commit(&sandbox, &[&pre_start(&["bad", "never"])]);
    let failed = sandbox.plan_then_sync(2);
    failed.result("app", "rolled_back");
    failed.trouble().says("hook_failed", &["web", "pre_start[0] exited with code 1"], "");
    assert!(failed.output.stdout.contains("this is bad"), "{}", failed.output);
    assert_eq!(ran(&sandbox), "bad old");
    sandbox.runs(&["db", "web"]);

    let before = sandbox.ids();
    sandbox.expire_backoff();
    sandbox.plan_then_sync(2).assert_actions("db none settled\nweb none quarantined");
    sandbox.only_changed(&before, &[]);

    fs::remove_file(sandbox.root().join("out/bad")).expect("the file");
    sandbox.renew(["retry", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(ran(&sandbox), "bad never");
    assert_eq!(sandbox.hooks().len(), 0);
}

#[test]
fn a_rollback_from_a_moved_tag_runs_the_hook_of_the_old_image() {
    let Some(sandbox) = knowing(PRE_START) else { return };
    commit(&sandbox, &[&pre_start(&[PUSH])]);
    sandbox.plan_then_sync(0);
    assert_eq!(ran(&sandbox), "1");
    sandbox.write("out/3", "");
    sandbox.publish("web:1");
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    assert_eq!(ran(&sandbox), "3 1");
    sandbox.runs(&["web"]);
}

#[test]
fn a_takeover_and_another_tag_of_the_same_image_run_no_hook() {
    let Some(sandbox) = knowing(PRE_START) else { return };
    commit(&sandbox, &[&pre_start(&["old"]), "pull_policy: missing"]);
    sandbox.host_pull();
    sandbox.compose(["up", "-d"]);
    let before = sandbox.ids();
    sandbox.plan_then_sync(0).assert_actions("db none adopted\nweb none adopted");
    let [old, new] = ["IMAGES/web:1", "IMAGES/web:same"].map(|name| sandbox.fill(name));
    sandbox.docker(["tag", &old, &new]);
    sandbox.docker(["push", "-q", &new]);
    sandbox.commit(&[(".env", "TAG=same")], "Another tag");
    sandbox.plan_then_sync(0);
    sandbox.only_changed(&before, &[]);
    assert_eq!(ran(&sandbox), "old");
}

#[test]
fn replicas_share_one_run_of_a_hook_in_every_order() {
    let Some(sandbox) = running(json!({}), &["scale: 3"]) else { return };
    for order in ["one_by_one", "together"] {
        configure(&sandbox, json!({ "update_order": order }));
        let before = sandbox.ids();
        commit(&sandbox, &[&pre_start(&[order]), "scale: 3"]);
        sandbox.plan_then_sync(0);
        assert_eq!(ran(&sandbox), order);
        assert!(sandbox.ids()["web"].iter().all(|id| !before["web"].contains(id)));
        sandbox.settled();
    }
}

#[test]
fn a_failed_hook_stops_one_by_one_at_the_first_replica() {
    let Some(sandbox) = running(json!({ "update_order": "one_by_one" }), &["scale: 3"]) else {
        return;
    };
    let before = sandbox.ids();
    sandbox.write("out/bad", "");
    commit(&sandbox, &[&pre_start(&["bad"]), "scale: 3"]);
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    assert_eq!(ran(&sandbox), "bad");
    let replicas = sandbox.inspect("web");
    assert!(replicas.len() == 3 && replicas.iter().all(|it| it["State"]["Running"] == true));
    assert_eq!(sandbox.ids()["web"].iter().filter(|id| before["web"].contains(id)).count(), 2);
}

#[test]
fn a_hook_takes_no_requests_during_an_overlap() {
    let healthy = "healthcheck: {test: [CMD, 'true'], interval: 1s}";
    let settings = json!({ "per_service": { "web": { "update_order": "start_first", "drain": "0s", "share_data": true } } });
    let Some(sandbox) = running(settings, &[healthy]) else { return };
    let addresses =
        || inside(&sandbox, "db", "busybox nslookup -type=a web. | busybox grep Address");
    let (old, alone) = (sandbox.ids(), addresses());
    hold(&sandbox, "bad");
    sandbox.write("out/bad", "");
    commit(&sandbox, &[&pre_start(&["bad"]), healthy, "labels: {caddy: shop}"]);
    let sync = sandbox.start_renew(["sync"]);
    wait_for_hook(&sandbox, "bad");
    assert_eq!(addresses(), alone);
    let hook =
        sandbox.hooks().into_iter().find(|it| it["State"]["Running"] == true).expect("a hook");
    assert_eq!(label(&hook, "caddy"), None, "a proxy would find it by its labels");
    release(&sandbox, "bad");
    sync.finish().expect(2);
    sandbox.only_changed(&old, &[]);

    commit(&sandbox, &[&pre_start(&["new"]), healthy]);
    sandbox.plan_then_sync(0);
    assert_eq!(ran(&sandbox), "bad new");
    sandbox.runs(&["web"]);
}

#[test]
fn a_hook_runs_the_image_that_renew_has_built() {
    let Some(sandbox) = knowing(PRE_START) else { return };
    configure(&sandbox, json!({ "build": true }));
    let dockerfile = ("web/Dockerfile", "FROM IMAGES/web:1\nCOPY VERSION /\n");
    sandbox.commit(&[dockerfile, (".env", "TAG=built")], "Sources");
    commit(&sandbox, &[&pre_start(&[PUSH]), "build: ./web"]);
    sandbox.write("out/c", "");
    for (version, code, expected) in [("a", 0, "a"), ("b", 0, "b"), ("c", 2, "c b")] {
        sandbox.commit(&[("web/VERSION", version)], "A version");
        sandbox.plan_then_sync(code);
        assert_eq!(ran(&sandbox), expected);
    }
    assert_eq!(inside(&sandbox, "web", "cat /VERSION"), "b");
}

#[test]
fn the_output_of_a_hook_that_fails_a_first_start_is_where_renew_says() {
    let Some(sandbox) = knowing(PRE_START) else { return };
    configure(&sandbox, json!({ "on_failure": "keep" }));
    sandbox.write("out/bad", "");
    commit(&sandbox, &[&pre_start(&["bad"])]);
    let failed = sandbox.plan_then_sync(2);
    let name = text(&sandbox.hooks()[0], "/Name").trim_start_matches('/').to_owned();
    failed.trouble().says("hook_failed", &[], &format!("`docker logs {name}`"));
    assert_eq!(sandbox.docker(["logs", &name]), "this is bad");
}

#[test]
fn a_compose_that_does_not_let_renew_run_a_hook_runs_it_itself() {
    let Some(sandbox) = running(json!({}), &[]) else { return };
    let real = sandbox.real_compose().display();
    let script =
        format!("#!/bin/sh\ncase $2 in */engine.sock) exit 1 ;; esac\nexec '{real}' \"$@\"\n");
    sandbox.write("later-compose", &script);
    let later = sandbox.root().join("later-compose");
    fs::set_permissions(&later, fs::Permissions::from_mode(0o755)).expect("a mode");
    sandbox.use_compose(&later);
    commit(&sandbox, &[&pre_start(&["a", "b"]), &post_start("c")]);
    let output = sandbox.plan_then_sync(0).output;
    assert!(output.stderr.contains("compose runs the pre_start of web itself"), "{output}");
    assert_eq!(ran(&sandbox), "a b c");

    sandbox.write("out/bad", "");
    commit(&sandbox, &[&pre_start(&["bad"])]);
    let failed = sandbox.plan_then_sync(2);
    failed.result("app", "rolled_back");
    assert!(!failed.output.stdout.contains("orphan"), "{}", failed.output);
    assert_eq!(ran(&sandbox), "bad a b c");
    sandbox.runs(&["web"]);
}

/// Compose 5.6 copies most keys of a service into its hooks. The older one here is that of renew's image.
#[test]
fn a_hook_that_inherits_survives_an_upgrade_of_compose_and_an_up_by_hand() {
    let Some(sandbox) = knowing(PRE_START) else { return };
    let Some(older) = fetched_compose() else {
        return needs::left_out("it needs the compose of the image: make setup");
    };
    let hooks = pre_start(&["x$$A"]);
    let lines =
        [&hooks, "env_file: a.env", "user: '0'", "ulimits: {core: 0}", "cap_add: [SYS_TIME]"];
    sandbox.commit(&[("a.env", "A=1")], "A variable");
    commit(&sandbox, &lines);
    sandbox.use_compose(&older);
    sandbox.plan_then_sync(0);
    sandbox.use_compose(sandbox.real_compose());
    commit(&sandbox, &[&lines[..], &["# A comment"]].concat());
    sandbox.plan_then_sync(0).assert_actions("db none settled\nweb none settled");
    assert_eq!(ran(&sandbox), "x1");

    sandbox.compose(["up", "-d", "--force-recreate"]);
    let before = sandbox.ids();
    sandbox.plan_then_sync(0);
    fs::remove_dir_all(sandbox.state()).expect("the state");
    sandbox.plan_then_sync(0).assert_actions("db none adopted\nweb none adopted");
    sandbox.only_changed(&before, &[]);

    ran(&sandbox);
    commit(&sandbox, &[&lines[..], &["network_mode: service:db", "volumes_from: [db]"]].concat());
    sandbox.plan_then_sync(0);
    assert_eq!(ran(&sandbox), "x1");
}
