//! Mounts of `type: image`: another image under the same name is a change of its user.

use serde_json::{Value, json};

use crate::builds::shop::{self, inside};
use crate::support::{Sandbox, needs};

/// A shop with a `site` that mounts `source`, and crashes if that has the version `bad`.
fn running(settings: Value, web: &str, source: &str) -> Option<Sandbox> {
    let sandbox = shop::pushed(settings)?;
    if sandbox.compose_is_before((5, 0)) || !sandbox.has_containerd_store() {
        needs::left_out("it needs mounts of images: make current");
        return None;
    }
    let stack = format!(
        "services:
  web: {{{web}}}
  site:
    image: IMAGES/db:1
    restart: always
    stop_grace_period: 0s
    command: [sh, -c, 'busybox grep -qs bad /m/app/version || exec sleep 1000']
    volumes: [{{type: image, source: '{source}', target: /m}}]\n"
    );
    sandbox.commit(&[("compose.yaml", &stack)], "A mounted image");
    sandbox.plan_then_sync(0);
    sandbox.settled();
    Some(sandbox)
}

fn follows_builds(web: &str, source: &str) {
    let Some(sandbox) = running(json!({ "build": true }), web, source) else { return };
    for (version, code, mounted) in [("2", 0, "2"), ("bad", 2, "2"), ("3", 0, "3")] {
        sandbox.commit(&[("web/version", version)], "Other files");
        sandbox.plan_then_sync(code);
        assert_eq!(inside(&sandbox, "site", "cat /m/app/version"), mounted);
        let before = sandbox.ids();
        sandbox.expire_backoff();
        sandbox.plan_then_sync(code);
        sandbox.only_changed(&before, &[]);
    }
    sandbox.settled();
}

#[test]
fn the_user_of_a_rebuilt_image_is_recreated_and_rolled_back() {
    follows_builds("build: ./web, image: SANDBOX-files", "SANDBOX-files");
}

#[test]
fn an_image_that_is_only_mounted_is_built_for_its_user() {
    follows_builds("build: ./web, scale: 0", "web");
}

#[test]
fn the_user_of_a_pulled_image_is_recreated_and_lost_state_restarts_nothing() {
    let Some(sandbox) = running(json!({}), "image: 'IMAGES/base:1'", "IMAGES/base:1") else {
        return;
    };
    sandbox.publish("base:1");
    sandbox.plan_then_sync(0).assert_actions("site recreate config\nweb recreate image");
    assert_eq!(inside(&sandbox, "site", "cat /m/VERSION"), "base:1 push 3");
    std::fs::remove_dir_all(sandbox.state()).expect("the state");
    sandbox.plan_then_sync(0).assert_actions("site none adopted\nweb none adopted");
    sandbox.settled();
}
