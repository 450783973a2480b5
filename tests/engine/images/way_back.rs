//! The image that a rollback needs stays, whoever gives its name to another one. The containerd store
//! drops an image without a name, so these tests matter most in `make current`.

use serde_json::{Value, json};

use crate::builds::shop::{self, DOCKERFILE, STACK, version};
use crate::support::{Sandbox, needs};

/// A shop that was built by hand under a name of the registry, and that renew has taken over.
fn taken_over(settings: Value) -> Option<Sandbox> {
    let sandbox = shop::pushed(settings)?;
    let stack = STACK.replace("build:", "image: 'IMAGES/own:1', build:");
    sandbox.commit(&[("compose.yaml", &stack)], "A name");
    sandbox.host_pull();
    by_hand(&sandbox, "up -d --build");
    sandbox.plan_then_sync(0);
    Some(sandbox)
}

fn by_hand(sandbox: &Sandbox, command: &str) {
    sandbox.compose_with_plugins(command, &[]);
}

fn commit_crash(sandbox: &Sandbox) {
    let dockerfile = format!("{DOCKERFILE}ENTRYPOINT [\"false\"]\n");
    sandbox.commit(&[("web/Dockerfile", &dockerfile), ("web/version", "2")], "A crash");
}

fn second_tags(sandbox: &Sandbox) -> Vec<String> {
    shop::names(sandbox, "renew-kept:")
}

#[track_caller]
fn assert_rolled_back(sandbox: &Sandbox) {
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    assert_eq!(version(sandbox), "1");
    assert!(sandbox.registry_was_asked_for("db") && !sandbox.registry_was_asked_for("own"));
}

#[test]
fn a_bad_build_by_hand_is_rolled_back() {
    let Some(sandbox) = taken_over(json!({})) else { return };
    commit_crash(&sandbox);
    sandbox.host_pull();
    by_hand(&sandbox, "build");
    assert_rolled_back(&sandbox);
    sandbox.remove_by_force(&sandbox.ids()["web"][0]);
    sandbox.plan_then_sync(2);
    assert_eq!(version(&sandbox), "1");
}

#[test]
fn an_unchanged_build_by_hand_restarts_nothing_and_keeps_the_way_back() {
    let Some(sandbox) = taken_over(json!({ "build": true })) else { return };
    by_hand(&sandbox, "up -d --build");
    by_hand(&sandbox, "build");
    let before = sandbox.ids();
    sandbox.plan_then_sync(0);
    sandbox.only_changed(&before, &[]);
    sandbox.settled();
    commit_crash(&sandbox);
    assert_rolled_back(&sandbox);
}

#[test]
fn an_equal_image_stands_in_for_one_that_was_dropped_before_the_takeover() {
    let Some(sandbox) = shop::pushed(json!({})) else { return };
    sandbox.host_pull();
    by_hand(&sandbox, "up -d --build");
    by_hand(&sandbox, "build");
    sandbox.plan_then_sync(0).assert_actions("db none adopted\nweb none adopted");
    commit_crash(&sandbox);
    sandbox.host_pull();
    by_hand(&sandbox, "build");
    assert_rolled_back(&sandbox);
}

#[test]
fn a_bad_image_that_is_tagged_loaded_or_pulled_by_hand_is_rolled_back() {
    let Some(sandbox) = shop::pushed(json!({})) else { return };
    let docker = |line: &str| sandbox.docker(sandbox.fill(line).split(' '));
    let only_first = r#"[sh, -c, 'busybox grep -q "push 1" /VERSION && exec sleep 1000']"#;
    let stack = format!(
        "services: {{web: {{image: 'IMAGES/base:1', command: {only_first}, restart: always, \
         stop_grace_period: 0s}}}}"
    );
    sandbox.commit(&[("compose.yaml", &stack)], "Only the first image runs");
    sandbox.publish("other:1");
    for line in
        ["pull IMAGES/other:1", "tag IMAGES/other:1 IMAGES/base:1", "save -o bad.tar IMAGES/base:1"]
    {
        docker(line);
    }
    docker("pull IMAGES/base:1");
    docker("pull IMAGES/db:1");
    shop::configure(&sandbox, json!({ "image_check": "local" }));
    sandbox.plan_then_sync(0);
    sandbox.publish("base:1");
    for line in ["pull IMAGES/base:1", "tag IMAGES/db:1 IMAGES/base:1", "load -i bad.tar"] {
        docker(line);
        sandbox.registry_down();
        sandbox.plan_then_sync(2).result("app", "rolled_back");
        assert_eq!(sandbox.version("web"), "base:1 push 1", "{line}");
    }
}

#[test]
fn a_plan_says_that_there_is_no_way_back() {
    let Some(sandbox) = taken_over(json!({})) else { return };
    if !sandbox.has_containerd_store() {
        return needs::left_out("only the containerd store drops an image that is in use");
    }
    for tag in second_tags(&sandbox) {
        sandbox.docker(["rmi", &tag]);
    }
    commit_crash(&sandbox);
    sandbox.host_pull();
    assert!(!sandbox.renew(["plan"]).stdout.contains("no way back"));
    by_hand(&sandbox, "build");
    sandbox.renew(["plan"]).expect(0).shows(&["web has no way back"]);
    sandbox.renew(["sync"]).expect(2);
    assert!(!sandbox.registry_was_asked_for("own"));
}

#[test]
fn second_tags_come_back_follow_the_releases_and_go_with_the_service() {
    let Some(sandbox) = taken_over(json!({ "keep_releases": 2, "prune_images": true })) else {
        return;
    };
    let tags = second_tags(&sandbox);
    if !sandbox.has_containerd_store() {
        assert_eq!(tags, [""; 0]);
        return needs::left_out("only the containerd store gets second tags: make current");
    }
    assert_eq!(tags.len(), 2);
    sandbox.docker(["rmi", &tags[0]]);
    sandbox.settled();
    assert_eq!(second_tags(&sandbox).len(), 2);
    let mut counts = Vec::new();
    for _ in 0..4 {
        sandbox.publish("db:1");
        sandbox.renew(["sync"]).expect(0);
        counts.push((second_tags(&sandbox).len(), sandbox.labelled("images").len()));
    }
    assert_eq!(counts[2], counts[3], "{counts:?}");
    sandbox.renew(["leave", "app"]).expect(0);
    assert_eq!(second_tags(&sandbox), [""; 0]);
    sandbox.runs(&["db", "web"]);
}
