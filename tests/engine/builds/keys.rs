//! What does and does not lead to a build: takeovers, policies, and images that others touch.

use serde_json::json;

use super::shop::{self, Builder, DOCKERFILE, STACK, image_id, inside, n_builds, version};
use crate::support::text;

#[test]
fn a_takeover_builds_nothing_and_then_follows_git_and_the_base() {
    let Some(sandbox) = shop::pushed(json!({ "build": true })) else { return };
    sandbox.host_pull();
    shop::up_with_build(&sandbox, Builder::BuildKit);
    let before = sandbox.ids();
    sandbox.plan_then_sync(0).assert_actions("db none adopted\nweb none adopted");
    assert_eq!(n_builds(&sandbox), 0);
    sandbox.settled();
    sandbox.only_changed(&before, &[]);
    sandbox.publish("base:1");
    sandbox.plan_then_sync(0).assert_actions("db none settled\nweb recreate build");

    // The state is lost while the checkout is behind the remote.
    std::fs::remove_dir_all(sandbox.state()).expect("to remove the state");
    sandbox.commit(&[("web/version", "2")], "New code");
    sandbox.plan_then_sync(0).assert_actions("db none adopted\nweb recreate build");
    assert_eq!(version(&sandbox), "2");
}

#[test]
fn a_build_by_hand_gives_the_image_that_renew_has_built() {
    for builder in [Builder::BuildKit, Builder::Classic] {
        let Some(sandbox) = shop::pushed(json!({ "build": true })) else { return };
        sandbox.draft("web/bin/run", "#!/bin/sh\n");
        sandbox.author("add web/bin/run");
        sandbox.author("update-index --chmod=+x web/bin/run");
        sandbox.author("checkout web/bin/run");
        std::os::unix::fs::symlink("../version", sandbox.root().join("author/web/bin/link"))
            .expect("a link");
        let large = "0123456789".repeat(500_000);
        let files =
            [(".gitattributes", "*.bat eol=crlf"), ("web/a.bat", "a\n"), ("web/large", &large)];
        sandbox.commit(&files, "Files of each kind");
        sandbox.host_pull();
        let script = format!("umask 077; {}={} \"$@\"", builder.variable().0, builder.variable().1);
        sandbox.renew_by_shell(&script, ["sync"]).expect(0);
        let before = sandbox.ids();
        shop::up_with_build(&sandbox, builder);
        sandbox.only_changed(&before, &[]);
        sandbox.settled();
    }
}

#[test]
fn a_build_that_somebody_forces_is_deployed_and_stays() {
    let Some(sandbox) = shop::pushed(json!({ "build": true })) else { return };
    let stamped = format!("{DOCKERFILE}RUN cat /proc/sys/kernel/random/uuid >/stamp\n");
    sandbox.commit(&[("web/Dockerfile", &stamped)], "Each build is another");
    sandbox.renew(["sync"]).expect(0);
    let first = inside(&sandbox, "web", "cat /stamp");
    sandbox.renew(["compose", "app", "--", "build", "--no-cache"]).expect(0);
    sandbox.plan_then_sync(0).assert_actions("db none settled\nweb recreate image");
    assert_ne!(inside(&sandbox, "web", "cat /stamp"), first);
    sandbox.settled();
}

#[test]
fn neither_a_pruned_base_nor_a_silent_registry_starts_a_build() {
    let Some(sandbox) = shop::running() else { return };
    sandbox.docker(["rmi", &sandbox.fill("IMAGES/base:1")]);
    sandbox.settled();
    sandbox.registry_down();
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(n_builds(&sandbox), 0);
    sandbox.registry_up();

    shop::configure(&sandbox, json!({ "build": true, "image_check": "local" }));
    sandbox.publish("base:1");
    sandbox.settled();

    // Without its container and its image, it is built again.
    sandbox.remove_by_force(text(&sandbox.container("web"), "/Id"));
    sandbox.docker(["rmi", &sandbox.fill("SANDBOX-web")]);
    sandbox.plan_then_sync(0).assert_actions("db none settled\nweb start missing");
    assert_eq!(version(&sandbox), "1");
}

#[test]
fn a_build_waits_for_its_window_and_its_mode() {
    let Some(sandbox) = shop::running() else { return };
    let old = image_id(&sandbox, "SANDBOX-web");
    sandbox.commit(&[("web/version", "2")], "New code");
    sandbox.forget_started();
    let day = (chrono::Utc::now() + chrono::TimeDelta::days(3)).format("%a");
    for (settings, reason) in [
        (json!({ "build": true, "mode": "observe" }), "observed"),
        (json!({ "build": true, "per_service": { "web": { "build": false } } }), "needs_build"),
        (json!({ "build": true, "windows": [format!("{day} 01:00-05:00")] }), "deferred"),
    ] {
        shop::configure(&sandbox, settings);
        sandbox.plan_then_sync(0).assert_actions(&format!("db none settled\nweb none {reason}"));
    }
    sandbox.remove_by_force(text(&sandbox.container("web"), "/Id"));
    sandbox.plan_then_sync(0).assert_actions("db none settled\nweb start missing");
    assert_eq!((image_id(&sandbox, "SANDBOX-web"), n_builds(&sandbox)), (old, 0));

    shop::configure(&sandbox, json!({ "per_service": { "web": { "build": true } } }));
    sandbox.plan_then_sync(0).assert_actions("db none settled\nweb recreate build");
    assert_eq!(version(&sandbox), "2");
}

#[test]
fn a_build_follows_init_without_a_setting() {
    let Some(sandbox) = shop::pushed(json!({})) else { return };
    sandbox.commit(&[("compose.yaml", &format!("name: SANDBOX\n{STACK}"))], "A name");
    sandbox.host_pull();
    std::fs::remove_file(sandbox.root().join("renew.json")).expect("to remove it");
    let remote = sandbox.root().join("remote.git").display().to_string();
    sandbox.renew(["init", &remote, "--dir", "clone"]).expect(0);
    let written = std::fs::read_to_string(sandbox.root().join("renew.json")).expect("a file");
    assert!(!written.contains("\"build\""), "{written}");
    sandbox.renew(["plan"]).expect(0).shows(&["web build+start missing"]);
}

#[test]
fn a_pulled_image_does_not_pass_for_the_build_that_a_commit_adds() {
    let Some(sandbox) = shop::pushed(json!({ "build": true })) else { return };
    sandbox.publish("web:1");
    sandbox.commit(
        &[("compose.yaml", &STACK.replace("build: ./web", "image: 'IMAGES/web:1'"))],
        "Pulled",
    );
    sandbox.renew(["sync"]).expect(0);
    sandbox.commit(
        &[("compose.yaml", &STACK.replace("./web", "./web, image: 'IMAGES/web:1'"))],
        "Built",
    );
    // As if another service had moved the branch.
    sandbox.host_pull();
    sandbox.plan_then_sync(0).assert_actions("db none settled\nweb recreate build");
    assert_eq!(version(&sandbox), "1");
}

#[test]
fn a_base_image_that_a_compose_service_pins_stays() {
    let Some(sandbox) = shop::pushed(json!({ "build": true })) else { return };
    let stack = STACK.replace("'IMAGES/db:1'", "'IMAGES/base:1', pull_policy: missing");
    sandbox.commit(&[("compose.yaml", &stack)], "The base is the database");
    sandbox.renew(["sync"]).expect(0);
    sandbox.publish("base:1");
    sandbox.settled();
}

#[test]
fn a_new_definition_gets_the_image_of_its_commit_whatever_recreate_on_says() {
    let Some(sandbox) = shop::running() else { return };
    shop::configure(&sandbox, json!({ "build": true, "recreate_on": ["config"] }));
    sandbox.commit(&[("web/version", "2")], "New code");
    sandbox.plan_then_sync(0).assert_actions("db none settled\nweb none settled");
    sandbox.commit(&[("compose.yaml", &STACK.replace("./web", "./web, user: '7'"))], "A user");
    sandbox.plan_then_sync(0).assert_actions("db none settled\nweb recreate config");
    assert_eq!(version(&sandbox), "2");
}
