//! An image that keeps its data in another `VOLUME` than the mounted one waits for `renew accept`.

use crate::support::{Sandbox, text};

fn stack(tag: &str) -> String {
    format!(
        "services:\n  db:\n    image: IMAGES/db:{tag}\n    restart: always\n    \
         volumes: ['data:/var/db/data']\nvolumes: {{data: }}\n"
    )
}

fn running(tag: &str) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish_with_volume(&format!("db:{tag}"), "/var/db/data");
    sandbox.commit(&[("compose.yaml", &stack(tag))], "Begin");
    sandbox.renew(["sync"]).expect(0);
    Some(sandbox)
}

#[test]
fn a_moved_volume_is_refused_after_the_pull_until_it_is_accepted() {
    let Some(sandbox) = running("17") else { return };
    let before = sandbox.ids();
    sandbox.publish_with_volume("db:18", "/var/db");
    sandbox.commit(&[("compose.yaml", &stack("18"))], "A new major version");
    let run = sandbox.renew(["sync", "--json"]).expect(3).json();
    let detail = text(&run, "/services/0/actions/0/detail");
    assert!(detail.starts_with("mount_moved: ") && detail.contains("/var/db/data"), "{run:#}");
    sandbox.plan_then_sync(3).assert_actions("db none refused");
    sandbox.only_changed(&before, &[]);
    assert!(sandbox.renew(["accept", "app"]).expect(0).stdout.contains("mount_moved"));
    sandbox.plan_then_sync(0).assert_actions("db recreate image");
    assert!(sandbox.version("db").starts_with("db:18 "));
    sandbox.settled();
    sandbox.renew(["rollback", "app"]).expect(0);
    assert!(sandbox.version("db").starts_with("db:17 "));
}

#[test]
fn the_old_image_is_healed_while_a_moved_tag_is_refused() {
    let Some(sandbox) = running("latest") else { return };
    let before = sandbox.ids();
    sandbox.publish_with_volume("db:latest", "/var/db");
    sandbox.heal_all();
    sandbox.docker(["stop", &before["db"][0]]);
    let run = sandbox.renew(["sync", "--json"]).expect(3).json();
    assert!(text(&run, "/services/0/actions/0/detail").contains("mount_moved"), "{run:#}");
    sandbox.only_changed(&before, &[]);
    sandbox.runs(&["db"]);
    sandbox.docker(["rm", "-f", &before["db"][0]]);
    sandbox.plan_then_sync(3).assert_actions("db start missing");
    assert_eq!(sandbox.version("db"), "db:latest push 1");
    sandbox.plan_then_sync(3).assert_actions("db none refused");
    // A later image that keeps the path needs no consent.
    sandbox.publish_with_volume("db:latest", "/var/db/data");
    sandbox.plan_then_sync(0).assert_actions("db recreate image");
    assert_eq!(sandbox.version("db"), "db:latest push 3");
}
