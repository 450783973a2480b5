//! What runs was built from the sources that renew says.

use std::fs;

use serde_json::json;

use super::shop::{self, Builder, DOCKERFILE, STACK, image_id, inside, n_builds, version};
use crate::folders::repository::discovering;
use crate::support::{Sandbox, text};

fn lose_state(sandbox: &Sandbox) {
    fs::remove_dir_all(sandbox.state()).expect("to remove the state");
}

#[test]
fn lost_state_builds_nothing_unless_the_image_is_behind() {
    let Some(sandbox) = shop::running() else { return };
    lose_state(&sandbox);
    sandbox.forget_started();
    sandbox.plan_then_sync(0).result("app", "ok");
    assert_eq!(n_builds(&sandbox), 0);

    sandbox.commit(&[("web/version", "2")], "New code");
    sandbox.host_pull();
    lose_state(&sandbox);
    sandbox.plan_then_sync(0).result("app", "changed");
    assert_eq!(version(&sandbox), "2");
    assert_eq!(shop::names(&sandbox, "renew-source:").len(), 1);
}

#[test]
fn a_copied_folder_does_not_take_the_image_of_the_original() {
    let Some(sandbox) = discovering(&json!({ "build": true })) else { return };
    sandbox.publish("base:1");
    let push = |name: &str, image: &str, code: &str| {
        let stack = format!(
            "services: {{{name}: {{build: src, image: SANDBOX-{image}, network_mode: none}}}}"
        );
        let paths =
            ["compose.yaml", "src/Dockerfile", "src/version"].map(|it| format!("apps/{name}/{it}"));
        sandbox.commit(&[(&paths[0], &stack), (&paths[1], DOCKERFILE), (&paths[2], code)], name);
    };
    let code = |name| inside(&sandbox, name, "cat /app/version");
    push("prod", "shop", "1");
    sandbox.renew(["sync"]).expect(0);
    push("copy", "shop:latest", "untested");
    for _ in 0..2 {
        sandbox.plan_then_sync(1).trouble().says(
            "image_name_taken",
            &["prod of prod"],
            "another `image:`",
        );
        assert_eq!(code("prod"), "1");
    }
    push("copy", "other", "untested");
    sandbox.push_after("rm -r apps/prod");
    sandbox.renew(["sync"]).expect(0);
    // The folder returns to containers that ran on.
    push("prod", "shop", "2");
    sandbox.renew(["sync"]).expect(0);
    assert_eq!([code("prod"), code("copy")], ["2", "untested"]);
}

#[test]
fn two_recipes_for_one_name_in_one_stack_are_refused() {
    let Some(sandbox) = shop::running() else { return };
    let stack =
        format!("{STACK}  worker: {{build: ./worker, image: SANDBOX-web, network_mode: none}}\n");
    sandbox.commit(&[("compose.yaml", &stack), ("worker/Dockerfile", DOCKERFILE)], "A worker");
    sandbox.plan_then_sync(1).trouble().says("image_name_taken", &["worker"], "another `image:`");
    sandbox.runs(&["db", "web"]);
}

#[test]
fn files_from_an_own_image_are_those_of_the_same_commit() {
    let Some(sandbox) = shop::running() else { return };
    let stack =
        format!("{STACK}  site: {{build: {{context: site, pull: true}}, network_mode: none}}\n");
    let site = "FROM IMAGES/base:1\nCOPY --from=SANDBOX-web /app/version /copied\n";
    for code in ["2", "3"] {
        sandbox.commit(
            &[("compose.yaml", &stack), ("site/Dockerfile", site), ("web/version", code)],
            "New code",
        );
        sandbox.plan_then_sync(0);
        assert_eq!(inside(&sandbox, "site", "cat /copied"), code);
    }
}

#[test]
fn a_build_that_equals_one_by_hand_restarts_nothing_and_names_what_it_lacks() {
    let Some(sandbox) = shop::pushed(json!({ "build": true })) else { return };
    sandbox
        .commit(&[("web/.dockerignore", "notes\n*.log\n"), (".gitignore", ".env*\n")], "Hide some");
    sandbox.host_pull();
    sandbox.compose_with_plugins("up -d --build", &[Builder::BuildKit.variable()]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    let before = sandbox.ids();
    for name in ["web/.env.production", "web/debug.log"] {
        fs::write(sandbox.host.join(name), "A=b").expect("a file");
    }
    sandbox.commit(&[("web/notes", "hidden")], "Notes");
    for command in ["plan", "sync"] {
        // A sync that changes nothing prints no report into a pipe, so only its log has the warning.
        let output = sandbox.renew([command]).expect(0).to_string();
        assert!(output.contains("web is built without web/.env.production, which"), "{output}");
    }
    sandbox.only_changed(&before, &[]);
}

#[test]
fn a_rollback_builds_a_pruned_image_again() {
    let Some(sandbox) = shop::pushed(json!({ "build": true })) else { return };
    let unique = STACK.replace("./web", "{context: web, no_cache: true}");
    sandbox.commit(&[("compose.yaml", &unique)], "Without a cache");
    sandbox.renew(["sync"]).expect(0);
    let first = image_id(&sandbox, "SANDBOX-web");
    sandbox.commit(&[("web/version", "2")], "New code");
    sandbox.renew(["sync"]).expect(0);
    for holder in sandbox.holders() {
        sandbox.docker(["rm", text(&holder, "/Id")]);
    }
    sandbox.docker(["rmi", "-f", &first]);

    sandbox.renew(["rollback", "app"]).expect(0).shows(&["was gone", "rebuilt"]);
    assert_eq!(version(&sandbox), "1");
    sandbox.forget_started();
    sandbox.plan_then_sync(0).result("app", "held");
    sandbox.renew(["follow", "app"]).expect(0);
    assert_eq!(version(&sandbox), "2");
    sandbox.renew(["rollback", "app", "--to", "1"]).expect(0);
    assert_eq!(
        (version(&sandbox), n_builds(&sandbox), shop::private_names(&sandbox)),
        ("1".to_owned(), 0, Vec::new())
    );
}

#[test]
fn a_key_file_for_ssh_changes_no_definition_and_builds() {
    let Some(sandbox) = shop::running() else { return };
    let before = sandbox.ids();
    sandbox
        .renew_by_shell(&sandbox.fill("ssh-keygen -q -t ed25519 -N '' -f SANDBOX/key"), [])
        .expect(0);
    let stack = STACK.replace("./web", "{context: web, ssh: [deploy=./key]}");
    let file =
        format!("{DOCKERFILE}RUN --mount=type=ssh,id=deploy,required test -S $SSH_AUTH_SOCK\n");
    sandbox.commit(
        &[("compose.yaml", &stack), ("web/Dockerfile", &file), ("web/version", "2")],
        "A key",
    );
    sandbox.plan_then_sync(0);
    assert_eq!(version(&sandbox), "2");
    sandbox.only_changed(&before, &["web"]);
}

#[test]
fn a_base_that_the_builder_does_not_need_blocks_nothing() {
    let Some(sandbox) = shop::running() else { return };
    // The builder reads one argument here, and renew two.
    let file = "ARG BASE=base\nARG NOTE=\"not BASE=absent\"\nFROM IMAGES/$BASE:1\nCOPY . /app\n";
    sandbox.commit(&[("web/Dockerfile", file), ("web/version", "2")], "An odd argument");
    for _ in 0..3 {
        sandbox.renew(["sync"]).expect(0);
    }
    assert_eq!(version(&sandbox), "2");
    sandbox.renew(["status"]).shows(&["Nothing needs a human"]);
}

#[test]
fn pull_in_a_build_takes_no_base_that_is_too_young() {
    let Some(sandbox) = shop::pushed(json!({ "build": true, "image_min_age": "1h" })) else {
        return;
    };
    sandbox
        .commit(&[("compose.yaml", &STACK.replace("./web", "{context: web, pull: true}"))], "Pull");
    sandbox.renew(["sync"]).expect(0);
    let base = sandbox.version("web");
    sandbox.publish("base:1");
    sandbox.commit(&[("web/version", "2")], "New code");
    sandbox.renew(["sync"]).expect(0);
    assert_eq!([version(&sandbox), sandbox.version("web")], ["2", &base]);
}

#[test]
fn the_status_shows_a_running_build_and_the_history_a_failed_one() {
    let Some(sandbox) = shop::running() else { return };
    sandbox.commit(&[("web/Dockerfile", &format!("{DOCKERFILE}RUN sleep 5; false\n"))], "Break it");
    let building = || {
        sandbox.renew(["status", "--json"]).json()["services"][0]["building"]["compose_service"]
            .clone()
    };
    let sync = sandbox.start_renew(["sync"]);
    crate::support::wait_for("the build", 120, || (building() == "web").then_some(()));
    sync.suspended(|| sandbox.renew(["status"]).shows(&["): building web"]));
    sync.finish().expect(2);
    assert!(building().is_null());
    sandbox.renew(["history"]).shows(&["Break it", "the build of web failed"]);
}
