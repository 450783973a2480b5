//! What goes on while an image is built: healing, other services, the terminal, and a push.

use serde_json::json;

use super::shop::{self, DOCKERFILE, STACK, version, wait_for_builds};
use crate::support::{Sandbox, text, wait_for};

#[test]
fn builds_take_turns_and_hold_no_worker() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("base:1");
    sandbox.publish("db:1");
    let built =
        "name: SANDBOX-NAME\nservices:\n  NAME: {build: ., network_mode: none, restart: always}\n";
    let slow = "FROM IMAGES/base:1\nCOPY . /app\nRUN busybox date +%s >/began; sleep 20; busybox date +%s >/ended\n";
    let plain = "name: SANDBOX\nservices:\n  db: {image: 'IMAGES/db:1', network_mode: none, restart: always}\n";
    let [one, two] = ["one", "two"].map(|name| built.replace("NAME", name));
    let files = [
        ("apps/one/compose.yaml", one.as_str()),
        ("apps/one/Dockerfile", slow),
        ("apps/two/compose.yaml", &two),
        ("apps/two/Dockerfile", slow),
        ("apps/z/compose.yaml", plain),
    ];
    sandbox.commit(&files, "Two builds");
    sandbox.host_pull();
    sandbox.config(json!([{ "discover": "apps/*", "build": true, "schedule": "@every 2s" }]));
    sandbox.amend_config(|config| config["workers"] = json!(1));
    let _daemon = sandbox.start_renew(["run"]);
    wait_for_builds(&sandbox, 1);
    sandbox.come_up(&["db"]);
    sandbox.remove_by_force(text(&sandbox.container("db"), "/Id"));
    sandbox.come_up(&["db"]);
    assert!(sandbox.ids().len() < 3, "db is healed before the builds have ended");

    sandbox.come_up(&["one", "two"]);
    let mut spans = ["one", "two"].map(|name| shop::inside(&sandbox, name, "cat /began /ended"));
    spans.sort();
    assert!(spans.join("\n").lines().is_sorted(), "the builds overlap: {spans:?}");
}

#[test]
fn a_terminal_shows_the_progress_without_secrets() {
    let Some(sandbox) = shop::pushed(json!({ "build": true })) else { return };
    let stack = STACK.replace("./web", "{context: web, args: {API_TOKEN: hunter2-of-api}}");
    let chatty = format!("{DOCKERFILE}ARG API_TOKEN\nRUN echo compiling with $API_TOKEN\n");
    sandbox.commit(&[("compose.yaml", &stack), ("web/Dockerfile", &chatty)], "Chatty");
    let shown = sandbox.on_terminal((200, 50), "sync", &[]).expect(0);
    let shown = shown.shows(&["building web", "web | ", "compiling with ***", "built web in"]);
    assert!(!shown.stdout.contains("hunter2"), "{shown}");
}

#[test]
fn a_push_takes_source_code_to_a_container() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("base:1");
    sandbox.publish("db:1");
    shop::configure(&sandbox, json!({ "build": true }));
    let _daemon = sandbox.start_enrolled();
    sandbox.draft("compose.yaml", STACK);
    sandbox.draft("web/Dockerfile", DOCKERFILE);
    for expected in ["1", "2"] {
        sandbox.draft("web/version", expected);
        sandbox.as_operator("push web1 --json").expect(0).hosts_are(&["changed"]);
        assert_eq!(version(&sandbox), expected);
    }
    sandbox.draft("web/Dockerfile", &format!("{DOCKERFILE}RUN echo syntax error; false"));
    sandbox.as_operator("push web1").expect(2).shows(&["build_failed", "syntax error"]);
}

#[test]
fn a_failure_on_probation_is_rolled_back_beside_the_next_build_which_a_pause_ends() {
    let Some(sandbox) = shop::running() else { return };
    let good = text(&sandbox.container("web"), "/Image").to_owned();
    let fragile = format!("{DOCKERFILE}CMD until [ -e /broken ]; do sleep 1; done; exit 3\n");
    sandbox.commit(&[("web/Dockerfile", &fragile), ("web/version", "2")], "Fails later");
    sandbox.renew(["sync"]).expect(0);
    sandbox.commit(&[("web/Dockerfile", &format!("{DOCKERFILE}RUN sleep 600\n"))], "Slow");
    sandbox.forget_started();
    let sync = sandbox.start_renew(["sync"]);
    wait_for_builds(&sandbox, 1);
    sandbox.trigger(text(&sandbox.container("web"), "/Id"), "echo >/broken");
    wait_for("the rollback", 300, || {
        let runs_good =
            |one: &serde_json::Value| one["Image"] == *good && one["State"]["Running"] == true;
        sandbox.inspect("web").iter().any(runs_good).then_some(())
    });
    sandbox.renew(["pause", "app"]).expect(0);
    sync.finish();
    assert_eq!(version(&sandbox), "1");
}
