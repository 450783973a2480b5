//! Image updates: a new tag in git, a tag that moved in the registry, and a new digest.

use crate::support::Sandbox;
use crate::{THREE, three_running};

#[test]
fn an_image_that_cannot_be_followed_is_said_once_and_always_to_a_person() {
    let Some(sandbox) = three_running() else { return };
    let said = || {
        let output = sandbox.renew(["sync"]).expect(0);
        output.stdout + &output.stderr
    };
    let image = sandbox.fill("IMAGES/web:1");
    for _outage in 0..2 {
        sandbox.registry_down();
        let first = said();
        assert!(first.contains("app: cannot ask for") && first.contains(&image), "{first}");
        assert_eq!(said(), "");
        let shown = sandbox.on_terminal((200, 40), "sync", &[]).expect(0);
        shown.shows(&["app: ok, but 3 images are not followed", "cannot be reached"]);
        sandbox.renew(["doctor"]).expect(0).shows(&["warn registry", "image_unknown"]);
        sandbox.registry_up();
        assert_eq!(said(), "");
    }
    let answers = format!("ok registry {} answers", sandbox.registry_address());
    sandbox.renew(["doctor"]).expect(0).shows(&[&answers]);
}

#[test]
fn a_new_tag_in_git_recreates_that_service_only() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    sandbox.publish("web:2");
    sandbox.commit(&[("compose.yaml", &THREE.replace("web:1", "web:2"))], "web 2");
    let run = sandbox.plan_then_sync(0);
    run.assert_actions(
        "
        cache  none      settled
        db     none      settled
        web    recreate  image
    ",
    );
    run.result("app", "changed");
    sandbox.only_changed(&before, &["web"]);
    sandbox.runs(&["cache", "db", "web"]);
    assert!(sandbox.version("web").starts_with("web:2 "));
    sandbox.settled();
}

#[test]
fn a_tag_that_moved_in_the_registry_recreates_that_service_only() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    let old = sandbox.version("db");
    sandbox.publish("db:1");
    sandbox.plan_then_sync(0).assert_actions(
        "
        cache  none      settled
        db     recreate  image
        web    none      settled
    ",
    );
    sandbox.only_changed(&before, &["db"]);
    assert_ne!(sandbox.version("db"), old);
    sandbox.settled();
}

#[test]
fn a_new_image_for_another_platform_is_no_drift() {
    let Some(sandbox) = Sandbox::open() else { return };
    let stack = "services:\n  web:\n    image: IMAGES/web:1\n";
    sandbox.publish_for_two("web:1", "one", "one");
    sandbox.commit(&[("compose.yaml", stack)], "web");
    sandbox.plan_then_sync(0).assert_actions("web start missing");
    sandbox.settled();
    let before = sandbox.ids();
    sandbox.publish_for_two("web:1", "one", "two");
    sandbox.plan_then_sync(0).assert_actions("web none settled").result("app", "ok");
    sandbox.only_changed(&before, &[]);
    sandbox.settled();
    sandbox.publish_for_two("web:1", "two", "two");
    sandbox.plan_then_sync(0).assert_actions("web recreate image");
    assert_eq!(sandbox.version("web"), "two");
    sandbox.settled();
}

#[test]
fn image_check_local_ignores_a_tag_that_moved_in_the_registry() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    sandbox.publish("db:1");
    sandbox.config(serde_json::json!([
        { "name": "app", "compose_files": ["compose.yaml"], "image_check": "local" },
    ]));
    sandbox.plan_then_sync(0);
    sandbox.only_changed(&before, &[]);
    // After a pull by hand, the local tag names another image.
    sandbox.docker(["pull", "-q", &sandbox.fill("IMAGES/db:1")]);
    sandbox.plan_then_sync(0).assert_actions(
        "
        cache  none      settled
        db     recreate  image
        web    none      settled
    ",
    );
    sandbox.only_changed(&before, &["db"]);
    sandbox.settled();
}

#[test]
fn a_digest_is_followed_and_its_tag_is_not() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("db:1");
    let stack = |image: &str| {
        format!("services:\n  db:\n    image: IMAGES/db:1\n  web:\n    image: {image}\n")
    };
    let first = sandbox.publish("web:1");
    sandbox.commit(&[("compose.yaml", &stack(&first))], "web by digest");
    sandbox.plan_then_sync(0).assert_actions(
        "
        db   start  missing
        web  start  missing
    ",
    );
    sandbox.settled();
    let before = sandbox.ids();
    let second = sandbox.publish("web:1");
    sandbox.settled();
    sandbox.commit(&[("compose.yaml", &stack(&second))], "web by another digest");
    sandbox.plan_then_sync(0).assert_actions(
        "
        db   none      settled
        web  recreate  image
    ",
    );
    sandbox.only_changed(&before, &["web"]);
    sandbox.settled();
}

#[test]
fn a_revert_in_git_restores_the_previous_image() {
    let Some(sandbox) = three_running() else { return };
    let (before, old) = (sandbox.ids(), sandbox.version("web"));
    sandbox.publish("web:2");
    sandbox.commit(&[("compose.yaml", &THREE.replace("web:1", "web:2"))], "web 2");
    sandbox.plan_then_sync(0);
    sandbox.commit(&[("compose.yaml", THREE)], "web 1 again");
    sandbox.plan_then_sync(0).assert_actions(
        "
        cache  none      settled
        db     none      settled
        web    recreate  image
    ",
    );
    assert_eq!(sandbox.version("web"), old);
    sandbox.only_changed(&before, &["web"]);
    sandbox.settled();
}
