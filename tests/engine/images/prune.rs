//! Pruning: images that renew pulled and no longer needs are removed, and all others stay.

use serde_json::json;

use crate::support::Sandbox;
use crate::{THREE, three_running};

/// The versions of the images called `name` that are still on this host, sorted, such as `web:1 push 3`.
fn local_versions(sandbox: &Sandbox, name: &str) -> Vec<String> {
    let filter = format!("label=renew-test-sandbox={}", sandbox.id);
    let ids = sandbox.docker(["images", "-aq", "--no-trunc", "--filter", &filter]);
    let mut versions = Vec::new();
    for id in ids.split_whitespace() {
        let version = "{{index .Config.Labels \"version\"}}";
        versions.push(sandbox.docker(["image", "inspect", "--format", version, id]));
    }
    versions.retain(|version| version.starts_with(name));
    versions.sort();
    versions.dedup();
    versions
}

/// A stack with the moving tag `web:1`, and a separate tag for each version of `db`.
fn stack(db: u32) -> String {
    THREE.replace("db:1", &format!("db:{db}"))
}

#[test]
fn the_current_and_the_previous_image_stay() {
    let Some(sandbox) = three_running() else { return };
    for version in 2..=4 {
        sandbox.publish("web:1");
        sandbox.publish(&format!("db:{version}"));
        sandbox.commit(&[("compose.yaml", &stack(version))], "Another db");
        sandbox.plan_then_sync(0).assert_actions(
            "
            cache  none      settled
            db     recreate  image
            web    recreate  image
        ",
        );
        sandbox.settled();
    }
    assert_eq!(local_versions(&sandbox, "web"), ["web:1 push 6", "web:1 push 8"]);
    assert_eq!(local_versions(&sandbox, "db"), ["db:3 push 7", "db:4 push 9"]);
    assert_eq!(local_versions(&sandbox, "cache"), ["cache:1 push 1"]);
    // A revert in git runs the previous image again, without its registry.
    sandbox.commit(&[("compose.yaml", &stack(3))], "Back");
    sandbox.registry_down();
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(sandbox.version("db"), "db:3 push 7");
    assert_eq!(local_versions(&sandbox, "db"), ["db:3 push 7", "db:4 push 9"]);
    // The second run records that the registry is unreachable. After that, a settled run writes nothing and
    // removes nothing.
    sandbox.renew(["sync"]).expect(0);
    let before = sandbox.snapshot();
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(before.difference(&sandbox.snapshot()), "");
}

#[test]
fn images_that_others_use_tagged_or_pulled_stay() {
    let Some(sandbox) = Sandbox::open() else { return };
    for image in ["cache:1", "db:1", "web:1"] {
        sandbox.publish(image);
    }
    // An image that was here before renew.
    sandbox.docker(["pull", "-q", &sandbox.fill("IMAGES/db:1")]);
    sandbox.commit(&[("compose.yaml", &stack(1))], "Three services");
    sandbox.plan_then_sync(0);
    // A foreign container that was never started, and a foreign tag.
    let web = sandbox.docker(["inspect", "--format", "{{.Image}}", &sandbox.ids()["web"][0]]);
    sandbox.docker(["create", "--name", &sandbox.fill("SANDBOX-other"), &web]);
    let (cache, backup) = (sandbox.fill("IMAGES/cache:1"), sandbox.fill("SANDBOX-backup:1"));
    sandbox.docker(["tag", &cache, &backup]);
    for version in 2..=4 {
        for name in ["cache", "web"] {
            sandbox.publish(&format!("{name}:1"));
        }
        sandbox.publish(&format!("db:{version}"));
        sandbox.commit(&[("compose.yaml", &stack(version))], "Another db");
        sandbox.plan_then_sync(0);
    }
    sandbox.settled();
    assert_eq!(local_versions(&sandbox, "db"), ["db:1 push 2", "db:3 push 9", "db:4 push 12"]);
    assert_eq!(local_versions(&sandbox, "web"), ["web:1 push 11", "web:1 push 3", "web:1 push 8"]);
    assert_eq!(
        local_versions(&sandbox, "cache"),
        ["cache:1 push 1", "cache:1 push 10", "cache:1 push 7"]
    );
    let names = "{{range .RepoTags}}{{.}} {{end}}";
    assert_eq!(sandbox.docker(["image", "inspect", "--format", names, &backup]), backup);
}

#[test]
fn images_do_not_pile_up_while_a_change_is_refused() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    let objects = "#!/bin/sh\nexit 1\n";
    sandbox.commit(&[("pre.sh", objects)], "Not now");
    let app = json!({ "name": "app", "compose_files": ["compose.yaml"], "pre_script": "pre.sh" });
    sandbox.config(json!([app]));
    for _ in 0..3 {
        sandbox.publish("web:1");
        sandbox.plan_then_sync(3).result("app", "refused");
    }
    sandbox.only_changed(&before, &[]);
    assert_eq!(local_versions(&sandbox, "web"), ["web:1 push 3", "web:1 push 6"]);
    sandbox.commit(&[("pre.sh", "#!/bin/sh\n")], "Now");
    sandbox.plan_then_sync(0).result("app", "changed");
    assert_eq!(local_versions(&sandbox, "web"), ["web:1 push 3", "web:1 push 6"]);
    assert_eq!(sandbox.version("web"), "web:1 push 6");
    sandbox.settled();

    // The image of a change that the gate refuses is not even pulled.
    let health = json!({ "peer_urls": ["http://127.0.0.2:1/"], "timeout": "1s" });
    let app = json!({ "name": "app", "compose_files": ["compose.yaml"], "health": health });
    sandbox.config(json!([app]));
    for _ in 0..3 {
        sandbox.publish("web:1");
        sandbox.plan_then_sync(3).result("app", "refused");
    }
    assert_eq!(local_versions(&sandbox, "web"), ["web:1 push 3", "web:1 push 6"]);
}

#[test]
fn prune_images_and_keep_releases_decide_which_images_stay() {
    let Some(sandbox) = three_running() else { return };
    let app = json!({ "name": "app", "compose_files": ["compose.yaml"] });
    for (key, value, left) in [
        ("prune_images", json!(false), &["web:1 push 3", "web:1 push 4", "web:1 push 5"][..]),
        // Images pulled while pruning was off are not recorded as renew's, and stay.
        ("keep_releases", json!(1), &["web:1 push 4", "web:1 push 5", "web:1 push 7"]),
    ] {
        let mut app = app.clone();
        app[key] = value;
        sandbox.config(json!([app]));
        for _ in 0..2 {
            sandbox.publish("web:1");
            sandbox.plan_then_sync(0).result("app", "changed");
        }
        assert_eq!(local_versions(&sandbox, "web"), left, "{key}");
    }
}
