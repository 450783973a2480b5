//! Who supplies an image with a `build:` section while `build` is unwritten.

use serde_json::json;

use crate::builds::shop::{self, Builder, STACK, n_builds, version};
use crate::fixtures::shell;
use crate::support::Sandbox;

/// The shop, whose `web` has this image beside its `build:`.
fn named(image: &str) -> Option<Sandbox> {
    let sandbox = shop::pushed(json!({}))?;
    push(&sandbox, image);
    Some(sandbox)
}

fn push(sandbox: &Sandbox, image: &str) {
    let stack = STACK.replace("build: ./web", &format!("build: ./web, image: {image}"));
    sandbox.commit(&[("compose.yaml", &stack)], "Name the image");
}

#[test]
fn an_image_that_exists_nowhere_fails_and_names_the_line_that_builds_it() {
    let Some(sandbox) = named("'IMAGES/web:1'") else { return };
    sandbox.renew(["sync"]).expect(2).logs(&["add `pull_policy: build` to web"]);
    assert_eq!(n_builds(&sandbox), 0);
    push(&sandbox, "'IMAGES/web:1', pull_policy: build");
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(version(&sandbox), "1");
}

#[test]
fn a_pulled_image_follows_its_tag_and_not_its_sources() {
    let Some(sandbox) = named("'IMAGES/web:1'") else { return };
    sandbox.publish("web:1");
    sandbox.renew(["sync"]).expect(0);
    sandbox.commit(&[("web/version", "2")], "New code");
    sandbox.plan_then_sync(0).assert_actions("db none settled\nweb none settled");
    sandbox.publish("web:1");
    sandbox.plan_then_sync(0).assert_actions("db none settled\nweb recreate image");
    assert_eq!(n_builds(&sandbox), 0);
}

#[test]
fn an_image_that_was_built_here_is_built_again_also_under_a_new_tag() {
    let Some(sandbox) = named("'SANDBOX-shop:1'") else { return };
    sandbox.host_pull();
    shop::up_with_build(&sandbox, Builder::BuildKit);
    sandbox.plan_then_sync(0).assert_actions("db none adopted\nweb none adopted");
    for code in ["2", "3"] {
        sandbox.commit(&[("web/version", code)], "New code");
        sandbox.renew(["sync"]).expect(0);
        assert_eq!(version(&sandbox), code);
        push(&sandbox, &format!("'SANDBOX-shop:{code}'"));
    }
}

#[test]
fn the_first_build_that_lacks_untracked_files_needs_one_consent_and_is_healed_meanwhile() {
    let Some(sandbox) = shop::pushed(json!({})) else { return };
    sandbox.host_pull();
    shell(&sandbox, "echo mine >SANDBOX/web/settings.local");
    shop::up_with_build(&sandbox, Builder::BuildKit);
    sandbox.renew(["sync"]).expect(0);

    sandbox.commit(&[("web/version", "2")], "New code");
    sandbox.renew(["plan"]).shows(&["untracked_files", "web/settings.local"]);
    sandbox.renew(["sync"]);
    sandbox.remove_by_force(&sandbox.fill("SANDBOX-web-1"));
    sandbox.renew(["sync"]);
    assert_eq!((n_builds(&sandbox), version(&sandbox)), (0, "1".to_owned()));
    assert_ne!(sandbox.renew(["wait", "--timeout", "1s"]).code, 0);

    sandbox.renew(["accept", "app"]).expect(0).shows(&["untracked_files"]);
    for code in ["3", "4"] {
        sandbox.commit(&[("web/version", code)], "More code");
        sandbox.renew(["sync"]).expect(0);
        assert_eq!(version(&sandbox), code);
    }
}

#[test]
fn a_bad_commit_to_a_mounted_root_goes_back_with_its_files() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let stack = "services: {web: {image: 'IMAGES/web:1', network_mode: none, volumes: ['.:/app:ro'], \
                 command: [sh, /app/main], restart: unless-stopped}}";
    let good = "echo 1 >/loaded; trap exit TERM; sleep 100000 & wait";
    sandbox.commit(&[("compose.yaml", stack), ("main", good)], "A program");
    sandbox.renew(["sync"]).expect(0);
    sandbox.commit(&[("main", "exit 3"), ("added", "")], "A crash");
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    assert_eq!(shop::inside(&sandbox, "web", "cat /loaded /app/main"), format!("1\n{good}"));
    sandbox.commit(&[("main", &good.replacen('1', "2", 1))], "A fix");
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(shop::inside(&sandbox, "web", "cat /loaded"), "2");
    sandbox.settled();
}
