//! Images are pruned between a change and its rollback. The test has its own engine, because a prune affects
//! everything on an engine.

use crate::support::{Sandbox, wait_for};

/// A stack whose container exits once the file `/dead` exists.
const STACK: &str = "\
services:
  web:
    image: IMAGES/web:1
    network_mode: none
    restart: unless-stopped
    command: [\"/bin/sh\", \"-c\", \"until [ -e /dead ]; do sleep 0.1; done; exit 7\"]
";

fn with_tag(tag: u32) -> String {
    STACK.replace("web:1", &format!("web:{tag}"))
}

/// The containers that retain an image, with their status and networks.
fn holders(sandbox: &Sandbox) -> String {
    let format = "{{.Names}} {{.Status}} {{.Networks}}";
    sandbox.docker(["ps", "-a", "--filter", "label=renew.holder", "--format", format])
}

fn start_crash_loop(sandbox: &Sandbox) {
    sandbox.trigger(&sandbox.ids()["web"][0], "echo > /dead");
    wait_for("three restarts", 300, || {
        let count = sandbox.container("web")["RestartCount"].as_u64().unwrap_or_default();
        (count >= 3).then_some(())
    });
}

#[test]
fn a_rollback_finds_its_image_after_a_prune() {
    let Some(mut sandbox) = Sandbox::open() else { return };
    sandbox.on_a_small_engine(48);
    let path = sandbox.root().join("renew.json");
    let text = std::fs::read_to_string(path).expect("a config");
    sandbox.write("renew.json", &text.replacen('{', "{\"disk_floor\":\"0\",", 1));
    for tag in 1..=4 {
        sandbox.publish(&format!("web:{tag}"));
    }
    sandbox.commit(&[("compose.yaml", &with_tag(1))], "1");
    sandbox.plan_then_sync(0).assert_actions("web start missing");
    sandbox.settled();
    assert_eq!(holders(&sandbox), "", "a running image needs no holder");

    // The image is retained, so it survives an image prune while the registry is down.
    let was = sandbox.restorable_state("web");
    sandbox.commit(&[("compose.yaml", &with_tag(2))], "2");
    sandbox.plan_then_sync(0).result("app", "changed");
    let held = holders(&sandbox);
    assert!(held.contains("-web-kept-") && held.ends_with("Created none"), "{held}");
    sandbox.docker(["image", "prune", "-a", "-f"]);
    sandbox.registry_down();
    start_crash_loop(&sandbox);
    sandbox.renew(["sync"]).expect(2);
    assert_eq!(sandbox.restorable_state("web"), was);
    assert_eq!(holders(&sandbox), "", "it runs again, and the bad one is not kept");
    let after = sandbox.ids();
    sandbox.plan_then_sync(2).assert_actions("web none quarantined");
    sandbox.only_changed(&after, &[]);

    // After a system prune the image is pulled again, by its digest.
    sandbox.registry_up();
    sandbox.commit(&[("compose.yaml", &with_tag(3))], "3");
    sandbox.plan_then_sync(0).result("app", "changed");
    sandbox.docker(["system", "prune", "-a", "-f"]);
    assert_eq!(holders(&sandbox), "", "a system prune takes them");
    start_crash_loop(&sandbox);
    sandbox.renew(["sync"]).expect(2);
    assert_eq!(sandbox.restorable_state("web"), was);

    // After a system prune with the registry down, the rollback is reported as impossible. It succeeds once
    // the registry is back.
    sandbox.commit(&[("compose.yaml", &with_tag(4))], "4");
    sandbox.plan_then_sync(0).result("app", "changed");
    sandbox.docker(["system", "prune", "-a", "-f"]);
    sandbox.registry_down();
    start_crash_loop(&sandbox);
    let stuck = sandbox.ids();
    sandbox.sync_error(2, &[]).says(
        "rollback_impossible",
        &["web cannot go back", "@sha256:", "cannot be reached"],
        "the registry",
    );
    sandbox.only_changed(&stuck, &[]);
    sandbox.registry_up();
    sandbox.renew(["sync"]).expect(2);
    assert_eq!(sandbox.restorable_state("web"), was);
    assert_eq!(sandbox.docker(["volume", "ls", "-q"]), "");
}
