//! Docker's disk really fills up: each test has its own engine, with a disk of a few megabytes.

use crate::support::Sandbox;

const ONE: &str = "\
services:
  web:
    image: IMAGES/web:1
    network_mode: none
";

/// [`ONE`], running and settled on an engine with a disk of 24 MiB.
fn running_on_a_small_disk() -> Option<Sandbox> {
    let mut sandbox = Sandbox::open()?;
    sandbox.on_a_small_engine(24);
    sandbox.config_without_rollback();
    // `disk_floor` would block the pulls before the disk is full.
    let path = sandbox.root().join("renew.json");
    let text = std::fs::read_to_string(path).expect("a config");
    sandbox.write("renew.json", &text.replacen('{', "{\"disk_floor\":\"0\",", 1));
    sandbox.publish("web:1");
    sandbox.commit(&[("compose.yaml", ONE)], "web");
    sandbox.plan_then_sync(0).assert_actions("web start missing");
    sandbox.settled();
    Some(sandbox)
}

fn with_level(level: &str) -> String {
    format!("{ONE}    environment: {{LEVEL: {level}}}\n")
}

#[test]
fn a_pull_that_fills_the_disk_stops_nothing_and_frees_its_space() {
    let Some(sandbox) = running_on_a_small_disk() else { return };
    let before = sandbox.ids();
    let disk = sandbox.engine_disk().display().to_string();
    // The first is too large to be fetched, the second only to be unpacked.
    for (tag, mebibytes, brings) in [("2", 30, "31.4 MB"), ("3", 14, "14.6 MB")] {
        let free = sandbox.engine_disk_free();
        let image = sandbox.fill(&format!("IMAGES/web:{tag}"));
        sandbox.publish_large(&format!("web:{tag}"), mebibytes);
        let stack = ONE.replace("web:1", &format!("web:{tag}"));
        sandbox.commit(&[("compose.yaml", &stack)], "A web that is too large");
        let told = sandbox.sync_error(2, &[]);
        told.says("disk_full", &[&image, "disk is full", &disk, brings], &disk);
        sandbox.only_changed(&before, &[]);
        sandbox.runs(&["web"]);
        let gone = free.saturating_sub(sandbox.engine_disk_free());
        assert!(gone < 1 << 20, "{gone} bytes are not given back");
    }

    // An image that fits is deployed as soon as space is freed.
    sandbox.publish_large("web:4", 4);
    sandbox.commit(&[("compose.yaml", &ONE.replace("web:1", "web:4"))], "A web that fits");
    sandbox.fill_engine_disk(2 << 20);
    sandbox.sync_error(2, &[]).says("disk_full", &["web:4", &disk], "docker image prune");
    for _ in 0..3 {
        sandbox.renew(["sync"]).expect(2);
    }
    assert_eq!(
        sandbox.record()["delays"][0]["failures"],
        2,
        "checking the free space is no attempt"
    );
    sandbox.only_changed(&before, &[]);
    sandbox.free_engine_disk();
    sandbox.plan_then_sync(0).assert_actions("web recreate image").result("app", "changed");
    assert_eq!(sandbox.version("web"), "web:4 push 4");
    sandbox.settled();
}

#[test]
fn a_change_without_a_pull_succeeds_while_the_engine_can_still_write() {
    let Some(sandbox) = running_on_a_small_disk() else { return };
    let before = sandbox.ids();
    // The engine needs a few dozen kilobytes for a container.
    sandbox.fill_engine_disk(256 << 10);
    sandbox.commit(&[("compose.yaml", &with_level("low"))], "Level low");
    sandbox.plan_then_sync(0).assert_actions("web recreate config");
    sandbox.only_changed(&before, &["web"]);
    sandbox.remove_by_force(&sandbox.ids()["web"][0]);
    sandbox.fill_engine_disk(256 << 10);
    sandbox.plan_then_sync(0).assert_actions("web start missing");
    sandbox.forget_reported();
    sandbox.renew(["sync"]).expect(0).shows(&["app: ok", "engine/data is full"]);

    // With no space left, the running container is not stopped for one that cannot be created.
    let before = sandbox.ids();
    sandbox.commit(&[("compose.yaml", &with_level("high"))], "Level high");
    sandbox.fill_engine_disk(0);
    sandbox.plan_then_sync(2).assert_actions("web recreate config").trouble().says(
        "disk_full",
        &["web could not be created", "no space left on device"],
        "docker image prune",
    );
    sandbox.only_changed(&before, &[]);
    sandbox.runs(&["web"]);

    // A missing container is still attempted, and comes up once there is space.
    sandbox.free_engine_disk();
    sandbox.remove_by_force(&before["web"][0]);
    sandbox.fill_engine_disk(0);
    let full = "no space left on device";
    let run = sandbox.plan_then_sync(2);
    run.assert_actions("web start missing");
    run.trouble().says("disk_full", &["web could not be created", full], "docker image prune");
    sandbox.free_engine_disk();
    sandbox.expire_backoff();
    sandbox.plan_then_sync(0).assert_actions("web start missing");
    assert!(sandbox.has_env("web", "LEVEL=high"), "the target, now that there is space");
    sandbox.settled();
}
