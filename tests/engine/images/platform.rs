//! `platform:`. The images for the other platform hold programs of this one, as if it were emulated.

use serde_json::json;

use super::aging_host::{defers, let_pass};
use crate::support::Sandbox;

const OTHER: &str = "    platform: linux/s390x\n";

fn commit(sandbox: &Sandbox, platform: &str) {
    let stack = format!("services:\n  web:\n    image: IMAGES/web:1\n{platform}");
    sandbox.commit(&[("compose.yaml", &stack)], "web");
}

#[test]
fn an_image_is_pulled_and_followed_for_its_platform() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish_for_two("web:1", "here 1", "other 1");
    commit(&sandbox, OTHER);
    sandbox.plan_then_sync(0).assert_actions("web start missing");
    assert_eq!(sandbox.version("web"), "other 1");
    sandbox.settled();
    sandbox.assert_up_and_sync_change_nothing();
    sandbox.publish_for_two("web:1", "here 1", "other 2");
    sandbox.plan_then_sync(0).assert_actions("web recreate image");
    assert_eq!(sandbox.version("web"), "other 2");
    sandbox.settled();
}

#[test]
fn a_local_image_for_another_platform_counts_as_missing() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.config(
        json!([{ "name": "app", "compose_files": ["compose.yaml"], "image_min_age": "1h" }]),
    );
    sandbox.publish_for_two("web:1", "here 1", "other 1");
    commit(&sandbox, "");
    sandbox.renew(["sync"]).expect(0);
    sandbox.publish_for_two("web:1", "here 2", "other 2");
    defers(&sandbox);
    commit(&sandbox, OTHER);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(sandbox.version("web"), "other 2");
    sandbox.settled();
    let_pass(&sandbox, 60);
    commit(&sandbox, "");
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(sandbox.version("web"), "here 2");
    sandbox.settled();
    // The classic store gives the second platform of an index no digest, and yet it is followed.
    sandbox.publish_for_two("web:1", "here 4", "other 4");
    defers(&sandbox);
    let_pass(&sandbox, 60);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(sandbox.version("web"), "here 4");

    let before = sandbox.ids();
    commit(&sandbox, "    platform: linux/riscv64\n");
    let run = sandbox.plan_then_sync(2);
    run.trouble().says("image_platform", &["linux/riscv64"], "`platform:`");
    sandbox.only_changed(&before, &[]);
    // The correction does not wait for the back-off.
    sandbox.publish_for_two("web:2", "here 3", "other 3");
    let stack = |platform| format!("services:\n  web:\n    image: IMAGES/web:2\n{platform}");
    sandbox.commit(&[("compose.yaml", &stack("    platform: linux/riscv64\n"))], "Another tag");
    for _ in 0..2 {
        sandbox.renew(["sync"]).expect(2);
    }
    sandbox.commit(&[("compose.yaml", &stack(OTHER))], "The right platform");
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(sandbox.version("web"), "other 3");
}

#[test]
fn the_default_platform_of_an_env_file_counts() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish_for_two("web:1", "here", "other");
    sandbox
        .commit(&[(".env", "DOCKER_DEFAULT_PLATFORM='linux/s390x' # as on the old host\n")], "env");
    commit(&sandbox, "");
    sandbox.plan_then_sync(0).assert_actions("web start missing");
    assert_eq!(sandbox.version("web"), "other");
    sandbox.settled();
    sandbox.assert_up_and_sync_change_nothing();
}

#[test]
fn a_change_of_the_platform_that_failed_leaves_no_trace() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish_for_two("web:1", "here", "other");
    commit(&sandbox, "");
    sandbox.renew(["sync"]).expect(0);
    commit(&sandbox, &format!("{OTHER}    command: [/nowhere]\n"));
    sandbox.renew(["sync"]).expect(2);
    commit(&sandbox, "    environment: { LEVEL: two }\n");
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.has_env("web", "LEVEL=two"));
    assert_eq!(sandbox.version("web"), "here");
    sandbox.settled();
}

/// The containerd store has room for both.
#[test]
fn two_platforms_of_one_tag_work_or_are_refused() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish_for_two("web:1", "here", "other");
    commit(&sandbox, "");
    sandbox.renew(["sync"]).expect(0);
    let before = sandbox.ids();
    commit(&sandbox, &format!("  twin:\n    image: IMAGES/web:1\n{OTHER}"));
    if sandbox.docker(["info", "--format", "{{.DriverStatus}}"]).contains("snapshotter") {
        sandbox.renew(["sync"]).expect(0);
        assert_eq!(sandbox.version("twin"), "other");
        sandbox.settled();
    } else {
        let run = sandbox.plan_then_sync(2);
        run.trouble().says("image_platform", &["web has the same tag"], "`platform:`");
    }
    assert_eq!(sandbox.ids()["web"], before["web"]);
}
