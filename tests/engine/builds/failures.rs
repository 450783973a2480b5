//! Builds that fail, are killed or are refused, and the images that they leave.

use serde_json::json;

use super::shop::{self, Builder, DOCKERFILE, STACK, image_id, n_builds, private_names, version};
use crate::support::{Front, Turn, text, wait_for};

/// Takes long enough for any test to interrupt it.
const ENDLESS: &str = "FROM IMAGES/base:1\nRUN echo begun; sleep 600\n";

fn a_failed_build_blocks_and_backs_off(builder: Builder) {
    let Some(sandbox) = shop::running() else { return };
    let (before, good) = (sandbox.ids(), image_id(&sandbox, "SANDBOX-web"));
    std::fs::write(sandbox.host.join(".env"), "NPM_TOKEN=hunter2-of-npm").expect("a file");
    let stack = STACK.replace("./web", "{context: web, args: {NPM_TOKEN: $NPM_TOKEN}}");
    let broken = format!("{DOCKERFILE}ARG NPM_TOKEN\nRUN echo denied for $NPM_TOKEN; exit 7\n");
    sandbox.commit(&[("compose.yaml", &stack), ("web/Dockerfile", &broken)], "Broken");
    sandbox.forget_started();
    for _ in 0..3 {
        let output = sandbox.renew_with(["sync", "--json"], &[builder.variable()]).expect(2);
        let (report, said) = (output.json(), format!("{}{}", output.stdout, output.stderr));
        assert_eq!(text(&report, "/services/0/error/reason"), "build_failed", "{output}");
        assert_eq!(text(&report, "/services/0/actions/1/reason"), "blocked", "{output}");
        assert!(said.contains("denied for ***") && !said.contains("hunter2"), "{output}");
    }
    assert_eq!(n_builds(&sandbox), 2, "the third run is in back-off");
    sandbox.renew(["plan"]).shows(&["blocked build_failed: the build of web failed;"]);
    sandbox.only_changed(&before, &[]);
    assert_eq!(sandbox.containers().len(), 2, "the builder has left no container");
    assert_eq!(image_id(&sandbox, "SANDBOX-web"), good);

    sandbox.remove_by_force(text(&sandbox.container("web"), "/Id"));
    sandbox.renew(["sync"]).expect(2);
    assert_eq!(version(&sandbox), "1", "the current release is healed meanwhile");

    sandbox.commit(&[("web/Dockerfile", DOCKERFILE), ("web/version", "2")], "A fix");
    sandbox.renew_with(["sync"], &[builder.variable()]).expect(0);
    assert_eq!(version(&sandbox), "2", "a new key is tried at once");
}

#[test]
fn a_failed_build_of_buildkit_blocks_and_backs_off() {
    a_failed_build_blocks_and_backs_off(Builder::BuildKit);
}

#[test]
fn a_failed_build_of_the_classic_builder_blocks_and_backs_off() {
    a_failed_build_blocks_and_backs_off(Builder::Classic);
}

#[test]
fn a_build_ends_at_its_deadline_and_with_a_stop() {
    let Some(sandbox) = shop::running() else { return };
    sandbox.commit(&[("web/Dockerfile", ENDLESS)], "Never ends");
    let sync = sandbox.start_renew(["sync"]);
    sync.wait_for_log("building web");
    sync.terminate();
    sync.finish().expect(143);

    shop::configure(&sandbox, json!({ "build": true, "timeouts": { "build": "2s" } }));
    sandbox.plan_then_sync(2).trouble().says("build_failed", &["within 2 s"], "timeouts.build");
    assert_eq!(version(&sandbox), "1");
}

#[test]
fn the_next_run_clears_what_a_killed_build_has_left() {
    let Some(sandbox) = shop::running() else { return };
    let before = sandbox.ids();
    sandbox.commit(&[("web/Dockerfile", ENDLESS)], "Never ends");
    sandbox.forget_started();
    let sync = sandbox.start_renew(["sync"]);
    let build = wait_for("the build", 300, || {
        sandbox.started().into_iter().find(|one| one.line.contains(" build -- "))
    });
    sync.kill_alone();
    // As if the build had ended just before the kill.
    let private = sandbox.record()["images"]["private"][0].as_str().expect("a name").to_owned();
    sandbox.docker(["tag", &sandbox.fill("IMAGES/db:1"), &private]);

    sandbox.commit(&[("web/Dockerfile", DOCKERFILE)], "Back");
    sandbox.renew(["sync"]).expect(0);
    let command = std::fs::read(format!("/proc/{}/cmdline", build.pid)).unwrap_or_default();
    assert!(command.is_empty(), "compose has ended");
    assert_eq!(std::fs::read_dir(sandbox.state().join("tmp")).expect("a folder").count(), 0);
    assert_eq!(private_names(&sandbox), [""; 0]);
    sandbox.only_changed(&before, &[]);
    sandbox.settled();
}

#[test]
fn a_kill_between_the_name_and_the_container_costs_no_second_build() {
    let Some(sandbox) = shop::running() else { return };
    sandbox.commit(&[("web/version", "2")], "New code");
    sandbox.kill_before_up(["sync"]);
    sandbox.forget_started();
    sandbox.plan_then_sync(0).assert_actions("db none settled\nweb recreate build");
    assert_eq!((version(&sandbox).as_str(), n_builds(&sandbox)), ("2", 0));
    sandbox.settled();
}

#[test]
fn the_name_stays_while_the_change_is_refused() {
    let Some(sandbox) = shop::running() else { return };
    let old = image_id(&sandbox, "SANDBOX-web");
    shop::configure(&sandbox, json!({ "build": true, "pre_script": "ask.sh" }));
    sandbox.commit(&[("ask.sh", "#!/bin/sh\nexit 1\n"), ("web/version", "2")], "An objection");
    sandbox.forget_started();
    for _ in 0..2 {
        assert_ne!(sandbox.renew(["sync"]).code, 0);
        assert_eq!(image_id(&sandbox, "SANDBOX-web"), old, "compose by hand would deploy it");
    }
    shop::configure(&sandbox, json!({ "build": true }));
    sandbox.renew(["sync"]).expect(0);
    assert_eq!((version(&sandbox).as_str(), n_builds(&sandbox)), ("2", 1));
    assert_eq!(private_names(&sandbox), [""; 0]);
}

#[test]
fn old_builds_are_pruned_and_a_kept_one_comes_back_without_a_build() {
    let Some(sandbox) = shop::running() else { return };
    let mut ids = vec![image_id(&sandbox, "SANDBOX-web")];
    for version in ["2", "3", "4"] {
        sandbox.commit(&[("web/version", version)], "New code");
        sandbox.renew(["sync"]).expect(0);
        ids.push(image_id(&sandbox, "SANDBOX-web"));
    }
    let exists = |id: &String| sandbox.try_docker(["image", "inspect", id]).code == 0;
    // Release 2 is kept too, since 3 was still on probation.
    assert_eq!(ids.iter().map(exists).collect::<Vec<_>>(), [false, true, true, true]);

    sandbox.forget_started();
    sandbox.renew(["rollback", "app", "--to", "2"]).expect(0);
    assert_eq!([version(&sandbox), image_id(&sandbox, "SANDBOX-web")], ["2", &ids[1]]);
    sandbox.renew(["follow", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!([version(&sandbox), image_id(&sandbox, "SANDBOX-web")], ["4", &ids[3]]);
    sandbox.commit(&[("web/version", "2")], "Revert");
    sandbox.plan_then_sync(0).assert_actions("db none settled\nweb recreate build");
    assert_eq!((image_id(&sandbox, "SANDBOX-web"), n_builds(&sandbox)), (ids[1].clone(), 0));
}

#[test]
fn a_contained_service_builds_only_if_its_list_says_so() {
    let Some(sandbox) = shop::pushed(json!({ "build": true, "contained": { "allow": [] } })) else {
        return;
    };
    sandbox.plan_then_sync(3).trouble().says(
        "not_allowed",
        &["web asks this host for build"],
        "\"build\"",
    );
    assert_eq!(n_builds(&sandbox), 0);
    shop::configure(&sandbox, json!({ "build": true, "contained": { "allow": ["build"] } }));
    sandbox.plan_then_sync(0);
    let validated = sandbox.renew(["validate"]).expect(0);
    assert!(!format!("{validated}").contains("unused_privilege"), "{validated}");
    assert_eq!(version(&sandbox), "1");
}

#[test]
fn a_missing_source_or_base_image_is_named() {
    let Some(sandbox) = shop::running() else { return };
    std::fs::create_dir(sandbox.host.join("local")).expect("a folder");
    std::fs::write(sandbox.host.join("local/Dockerfile"), sandbox.fill(DOCKERFILE))
        .expect("a file");
    sandbox.commit(&[("compose.yaml", &STACK.replace("./web", "./local"))], "Not in git");
    let run = sandbox.plan_then_sync(1);
    run.trouble().says("build_failed", &["local, which is not in the commit"], "commit the");

    sandbox.commit(&[("compose.yaml", STACK), ("web/Dockerfile", "FROM IMAGES/base:9")], "A typo");
    sandbox.plan_then_sync(2).trouble().says("image_not_found", &["needs its base image"], "");
    assert_eq!(version(&sandbox), "1");
}

#[test]
fn a_rollback_restores_the_tags_that_the_old_image_had() {
    let Some(sandbox) = shop::pushed(json!({ "build": true })) else { return };
    let tagged = |tag| {
        STACK.replace("./web", &format!("{{context: web, tags: [SANDBOX-x, 'SANDBOX-x:{tag}']}}"))
    };
    sandbox.commit(&[("compose.yaml", &tagged(1))], "Tags");
    sandbox.renew(["sync"]).expect(0);
    let bad = format!("{DOCKERFILE}CMD exit 3\n");
    sandbox.commit(&[("compose.yaml", &tagged(2)), ("web/Dockerfile", &bad)], "Exits at once");
    sandbox.renew(["sync"]).expect(2);
    let good = text(&sandbox.container("web"), "/Image").to_owned();
    let names = ["SANDBOX-x", "SANDBOX-x:1", "SANDBOX-x:2"];
    assert_eq!(names.map(|name| image_id(&sandbox, name) == good), [true, true, false]);
}

#[test]
fn a_failed_migration_gives_the_shared_name_back() {
    let Some(sandbox) = shop::pushed(json!({ "build": true })) else { return };
    let stack = "x-app: &app {image: SANDBOX-app, build: web, network_mode: none}\nservices:\n  \
        migrate: {<<: *app, command: [sh, /app/migrate]}\n  \
        web: {<<: *app, restart: always, depends_on: {migrate: {condition: service_completed_successfully}}}\n";
    sandbox.commit(&[("compose.yaml", stack), ("web/migrate", "true")], "With a migration");
    sandbox.renew(["sync"]).expect(0);
    let good = image_id(&sandbox, "SANDBOX-app");
    sandbox.commit(&[("web/migrate", "false"), ("web/version", "2")], "It fails");
    for _ in 0..2 {
        sandbox.renew(["sync"]).expect(2);
        assert_eq!([version(&sandbox), image_id(&sandbox, "SANDBOX-app")], ["1", &good]);
    }
    sandbox.commit(&[("web/migrate", "true")], "A fix");
    sandbox.plan_then_sync(0).assert_actions("migrate recreate build\nweb recreate build");
    assert_eq!(version(&sandbox), "2");
}

#[test]
fn a_name_that_no_image_can_have_blocks_only_its_own_change() {
    let Some(sandbox) = shop::running() else { return };
    let with_digest = format!("./web, image: 'shop@sha256:{}', pull_policy: build", "a".repeat(64));
    for (build, name) in [("{context: web, tags: ['shop:']}", "shop:"), (&with_digest, "shop@")] {
        let stack = STACK.replace("./web", build);
        sandbox.commit(&[("compose.yaml", &stack), ("web/version", name)], "A bad name");
        sandbox.forget_started();
        assert_ne!(sandbox.renew(["sync"]).code, 0);
        sandbox.remove_by_force(text(&sandbox.container("db"), "/Id"));
        let output = sandbox.renew(["sync", "--json"]);
        sandbox.runs(&["db", "web"]);
        assert!(text(&output.json(), "/services/0/error/message").contains(name), "{output}");
        assert_eq!((version(&sandbox).as_str(), n_builds(&sandbox)), ("1", 0));
    }
}

#[test]
fn a_stopped_container_is_started_while_the_engine_refuses_a_name() {
    let Some(sandbox) = shop::running() else { return };
    let (at, engine) = (sandbox.root().join("front.sock"), sandbox.engine_socket());
    let front = Front::unix(&at, engine.as_ref(), |line, _| {
        match line.contains("/tag?") && !line.contains("renew-build") {
            true => Turn::Answer("HTTP/1.1 500 Full\r\n\r\n{\"message\":\"no space left\"}".into()),
            false => Turn::Pass,
        }
    });
    sandbox.commit(&[("web/version", "2")], "New code");
    let host = format!("unix://{}", front.address);
    let sync = || sandbox.renew_with(["sync", "--json"], &[("DOCKER_HOST", &host)]).expect(2);
    sync();
    sandbox.docker(["kill", text(&sandbox.container("db"), "/Id")]);
    let output = sync();
    assert!(output.stdout.contains("no space left"), "{output}");
    sandbox.runs(&["db", "web"]);
    assert_eq!(version(&sandbox), "1");
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(version(&sandbox), "2");
}
