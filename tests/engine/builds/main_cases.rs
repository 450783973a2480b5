//! The main paths of images that are built from the repository: by a person, and by renew.

use serde_json::json;

use super::shop::{
    self, Builder, DOCKERFILE, STACK, image_id, inside, n_builds, version, wait_for_builds,
};
use crate::support::{text, wait_for};

#[test]
fn a_changed_source_needs_a_build_until_a_new_image_is_there() {
    let Some(sandbox) = shop::pushed(json!({ "build": false })) else { return };
    sandbox.host_pull();
    shop::up_with_build(&sandbox, Builder::BuildKit);
    sandbox.plan_then_sync(0).assert_actions("db none adopted\nweb none adopted");
    let before = sandbox.ids();

    sandbox.commit(&[("web/version", "2")], "New code");
    let command = "renew compose app -- build web";
    sandbox.renew(["plan"]).expect(0).shows(&["needs_build", "older than web/:", command]);
    sandbox.plan_then_sync(0).assert_actions("db none settled\nweb none needs_build");
    let status = sandbox.renew(["status"]).expect(0).shows(&["needs_build", "-- build web"]);
    assert!(!status.stdout.contains("Nothing needs a human"), "{status}");
    sandbox.commit(&[("README", "Something else")], "No source");
    sandbox.plan_then_sync(0).assert_actions("db none settled\nweb none needs_build");
    sandbox.only_changed(&before, &[]);

    sandbox.renew(["compose", "app", "--", "build", "web"]).expect(0);
    sandbox.plan_then_sync(0).assert_actions("db none settled\nweb recreate image");
    assert_eq!(version(&sandbox), "2");
    sandbox.settled();

    // This build gives the same image, and comes with a change that does not wait for it.
    let stack = STACK.replace("build: ./web", "build: {context: web, args: {A: b}}, user: '7'");
    sandbox.commit(&[("compose.yaml", &stack)], "An argument and a user");
    sandbox.plan_then_sync(0).assert_actions("db none settled\nweb recreate config");
    sandbox.renew(["status"]).shows(&["needs_build", "build.args"]);
    sandbox.renew(["compose", "app", "--", "build"]).expect(0);
    sandbox.plan_then_sync(0).assert_actions("db none settled\nweb none settled");
}

#[test]
fn renew_builds_what_changed_and_follows_the_base_image() {
    let Some(sandbox) = shop::pushed(json!({ "build": true })) else { return };
    sandbox.commit(&[("web/.dockerignore", "notes")], "Notes are no source");
    sandbox.host_pull();
    std::fs::write(sandbox.host.join("web/.env"), "KEY=untracked").expect("a file");
    sandbox.plan_then_sync(0).assert_actions("db start missing\nweb start missing");
    assert_eq!(inside(&sandbox, "web", "busybox ls -A /app"), ".dockerignore\nDockerfile\nversion");
    sandbox.settled();
    let before = sandbox.ids();

    sandbox.commit(&[("web/version", "2")], "New code");
    let row = "web build+recreate build new sources: web/";
    sandbox.renew(["plan"]).expect(0).shows(&[row, "build 1"]);
    assert_eq!(n_builds(&sandbox), 0, "a plan builds nothing");
    sandbox.plan_then_sync(0).assert_actions("db none settled\nweb recreate build");
    sandbox.only_changed(&before, &["web"]);
    assert_eq!(version(&sandbox), "2");
    sandbox.renew(["why", "app"]).shows(&["New code"]);
    sandbox.assert_up_and_sync_change_nothing();

    let before = sandbox.ids();
    sandbox.commit(&[("web/notes", "Not in the image")], "Notes");
    sandbox.forget_started();
    sandbox.plan_then_sync(0).assert_actions("db none settled\nweb none settled");
    assert_eq!(n_builds(&sandbox), 1, "only the build can tell");
    sandbox.only_changed(&before, &[]);
    sandbox.settled();

    sandbox.publish("base:1");
    sandbox.renew(["plan"]).expect(0).shows(&[&sandbox.fill("the base image IMAGES/base:1")]);
    sandbox.plan_then_sync(0).assert_actions("db none settled\nweb recreate build");
    assert_eq!(sandbox.version("web"), "base:1 push 3");
    sandbox.renew(["why", "app"]).shows(&["web was built again"]);
    sandbox.settled();
    assert_eq!(shop::private_names(&sandbox), [""; 0]);
}

#[test]
fn a_built_image_that_fails_is_rolled_back_with_its_name() {
    let Some(sandbox) = shop::running() else { return };
    let good = image_id(&sandbox, "SANDBOX-web");
    let bad = format!("{DOCKERFILE}CMD exit 3\n");
    sandbox.commit(&[("web/Dockerfile", &bad)], "Exits at once");
    assert_eq!(
        text(&sandbox.renew(["sync", "--json"]).expect(2).json(), "/services/0/result"),
        "rolled_back"
    );
    sandbox.runs(&["db", "web"]);
    assert_eq!(text(&sandbox.container("web"), "/Image"), good);
    assert_eq!(image_id(&sandbox, "SANDBOX-web"), good, "the name went back too");

    let before = sandbox.ids();
    sandbox.compose(["up", "-d"]);
    sandbox.commit(&[("README", "Something else")], "No source");
    sandbox.forget_started();
    sandbox.plan_then_sync(2).assert_actions("db none settled\nweb none quarantined");
    assert_eq!(n_builds(&sandbox), 0, "the key has failed, and is not built again");
    sandbox.only_changed(&before, &[]);

    sandbox.commit(&[("web/Dockerfile", DOCKERFILE), ("web/version", "2")], "A fix");
    sandbox.plan_then_sync(0).assert_actions("db none settled\nweb recreate build");
    assert_eq!(version(&sandbox), "2");
    sandbox.settled();
}

#[test]
fn the_service_that_builds_is_healed_meanwhile() {
    let Some(sandbox) = shop::running() else { return };
    sandbox.commit(&[("web/Dockerfile", &format!("{DOCKERFILE}RUN sleep 600\n"))], "Slow");
    sandbox.heal_all();
    sandbox.docker(["stop", text(&sandbox.container("db"), "/Id")]);
    sandbox.forget_started();
    let sync = sandbox.start_renew(["sync"]);
    wait_for_builds(&sandbox, 1);
    sandbox.runs(&["db", "web"]);
    sandbox.docker(["rm", "-f", text(&sandbox.container("web"), "/Id")]);
    sandbox.come_up(&["web"]);
    assert_eq!(version(&sandbox), "1");
    wait_for("the healing in the history", 300, || {
        sandbox.renew(["why", "app"]).stdout.contains("web had no container").then_some(())
    });
    sync.terminate();
    sync.finish().expect(143);
}

#[test]
fn a_forbidden_image_is_not_built_for_a_neighbour() {
    let settings = json!({ "build": true, "contained": { "allow": ["build"] } });
    let Some(sandbox) = shop::pushed(settings) else { return };
    let stack = "services:
  web: {image: SANDBOX-shared, build: {context: ./web, network: host}, network_mode: none}
  user: {image: SANDBOX-shared, network_mode: none, pull_policy: never}
";
    sandbox.commit(&[("compose.yaml", stack)], "Share a build");
    sandbox.renew(["sync", "--json"]).shows(&["not_allowed"]);
    assert_eq!((n_builds(&sandbox), sandbox.containers().len()), (0, 0));
}
