//! A mounted disk or share that is unavailable: no container stops for a change, no empty folder takes its
//! place, and the change is applied once it is back.

use std::fs;
use std::path::PathBuf;

use crate::fixtures::shell;
use crate::support::{Sandbox, needs, text};

/// A folder outside the repository that can be taken away.
struct Share(PathBuf);

impl Share {
    fn new(sandbox: &Sandbox) -> Share {
        let share = Share(sandbox.root().join("photos"));
        fs::create_dir(&share.0).expect("a folder");
        share
    }

    fn leave(&self) {
        fs::rename(&self.0, self.0.with_extension("away")).expect("to take it away");
    }

    fn come_back(&self) {
        assert!(!self.0.exists(), "an empty folder has taken its place");
        fs::rename(self.0.with_extension("away"), &self.0).expect("to bring it back");
    }

    fn volume(&self) -> String {
        let options = format!("type: none, o: bind, device: {}", self.0.display());
        format!("volumes: {{photos: {{driver_opts: {{{options}}}}}}}\n")
    }
}

fn web(tag: u32, mount: &str, rest: &str) -> String {
    format!(
        "services:\n  web: {{image: 'IMAGES/web:{tag}', restart: always, volumes: [{mount}]}}\n{rest}"
    )
}

fn published() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    sandbox.publish("web:2");
    Some(sandbox)
}

fn waits_for_its_share(sandbox: &Sandbox, share: &Share, mount: &str, rest: &str) {
    sandbox.commit(&[("compose.yaml", &web(1, mount, rest))], "Begin");
    sandbox.renew(["sync"]).expect(0);
    let before = sandbox.ids();
    share.leave();
    sandbox.settled();
    sandbox.commit(&[("compose.yaml", &web(2, mount, rest))], "Update");
    let run = sandbox.plan_then_sync(2);
    run.assert_actions("web none blocked").trouble().says(
        "mount_missing",
        &["photos"],
        "disk or share",
    );
    sandbox.only_changed(&before, &[]);
    sandbox.runs(&["web"]);
    sandbox.heal_all();
    for down in [&["stop"][..], &["rm", "-f"]] {
        sandbox.docker([down, &[&before["web"][0]]].concat());
        let run = sandbox.plan_then_sync(2);
        run.assert_actions("web none blocked").trouble().says(
            "mount_missing",
            &["photos"],
            "disk or share",
        );
    }
    share.come_back();
    sandbox.plan_then_sync(0);
    assert!(sandbox.version("web").starts_with("web:2 "));
    sandbox.settled();
}

#[test]
fn a_vanished_bind_blocks_the_change() {
    let Some(sandbox) = published() else { return };
    let share = Share::new(&sandbox);
    waits_for_its_share(&sandbox, &share, &format!("'{}:/photos:ro'", share.0.display()), "");
}

#[test]
fn a_vanished_folder_behind_a_volume_blocks_the_change() {
    let Some(sandbox) = published() else { return };
    let share = Share::new(&sandbox);
    waits_for_its_share(&sandbox, &share, "'photos:/photos'", &share.volume());
}

#[test]
fn a_vanished_folder_behind_a_tracked_link_blocks_the_change() {
    let Some(sandbox) = published() else { return };
    let share = Share::new(&sandbox);
    std::os::unix::fs::symlink(&share.0, sandbox.root().join("author/media")).expect("a link");
    sandbox.commit(&[("compose.yaml", &web(1, "'./media:/photos'", ""))], "Begin");
    sandbox.renew(["sync"]).expect(0);
    let before = sandbox.ids();
    share.leave();
    sandbox.commit(&[("compose.yaml", &web(2, "'./media:/photos'", ""))], "Update");
    sandbox.plan_then_sync(2).trouble().says("mount_missing", &["vanished"], "disk or share");
    sandbox.only_changed(&before, &[]);
}

#[test]
fn a_stopped_container_is_started_once_its_share_is_back() {
    let Some(sandbox) = published() else { return };
    let share = Share::new(&sandbox);
    let mount = format!("'{}:/photos:ro'", share.0.display());
    sandbox.commit(&[("compose.yaml", &web(1, &mount, ""))], "Begin");
    sandbox.renew(["sync"]).expect(0);
    sandbox.heal_all();
    sandbox.docker(["stop", &sandbox.ids()["web"][0]]);
    share.leave();
    for _ in 0..2 {
        sandbox.plan_then_sync(2).assert_actions("web none blocked");
    }
    share.come_back();
    sandbox.plan_then_sync(0).assert_actions("web start stopped");
    // A target that no longer mounts it does not wait for it.
    share.leave();
    sandbox.commit(&[("compose.yaml", &web(1, "", ""))], "No photos");
    sandbox.plan_then_sync(0).assert_actions("web recreate config");
}

#[test]
fn folders_that_are_new_or_come_with_the_commit_block_nothing() {
    let Some(sandbox) = published() else { return };
    let mounts = "'./conf:/conf:ro', './data:/data'";
    sandbox.commit(&[("compose.yaml", &web(1, mounts, "")), ("conf/a", "1")], "Begin");
    sandbox.renew(["sync"]).expect(0);
    fs::remove_dir_all(sandbox.host.join("conf")).expect("to delete it");
    let more = format!("{mounts}, '{}/new:/new'", sandbox.root().display());
    sandbox.commit(&[("compose.yaml", &web(2, &more, "")), ("conf/a", "2")], "Update");
    sandbox.plan_then_sync(0).assert_actions("web recreate image");
    // With the container removed too, a missing data folder counts as a fresh start.
    sandbox.remove_by_force(&sandbox.ids()["web"][0]);
    fs::remove_dir_all(sandbox.host.join("data")).expect("to delete it");
    sandbox.plan_then_sync(0).assert_actions("web start missing");
}

#[test]
fn a_volume_that_fails_to_mount_is_tried_again() {
    let Some(sandbox) = published() else { return };
    let share = Share::new(&sandbox);
    sandbox.commit(&[("compose.yaml", &web(1, "", ""))], "Begin");
    sandbox.renew(["sync"]).expect(0);
    share.leave();
    sandbox.commit(&[("compose.yaml", &web(2, "'photos:/photos'", &share.volume()))], "Photos");
    for reason in ["mount_missing", "retried_later"] {
        let run = sandbox.renew(["sync", "--json"]).expect(2).json();
        assert_eq!(text(&run, "/services/0/error/reason"), reason, "{run:#}");
        assert!(!text(&run, "/services/0/error/resolution").contains("push a fix"), "{run:#}");
        assert!(sandbox.version("web").starts_with("web:1 "));
        sandbox.runs(&["web"]);
    }
    share.come_back();
    sandbox.renew(["sync", "--now"]).expect(0);
    assert!(sandbox.version("web").starts_with("web:2 "));
}

/// An overlay stands in for a network file system: only a mount attempt shows that it is unavailable.
#[test]
fn a_volume_that_neither_version_can_mount_quarantines_nothing() {
    let Some(sandbox) = published() else { return };
    let (share, other) = (Share::new(&sandbox), sandbox.root().join("home"));
    let layers = format!("lowerdir={}:{}", share.0.display(), other.display());
    let options = format!("type: overlay, device: overlay, o: '{layers}'");
    let volume = format!("volumes: {{photos: {{driver_opts: {{{options}}}}}}}\n");
    sandbox.commit(&[("compose.yaml", &web(1, "'photos:/photos:ro'", &volume))], "Begin");
    sandbox.renew(["sync"]).expect(0);
    share.leave();
    sandbox.commit(&[("compose.yaml", &web(2, "'photos:/photos:ro'", &volume))], "Update");
    let run = sandbox.renew(["sync", "--json"]).expect(2).json();
    assert!(text(&run, "/services/0/error/resolution").contains("disk or share"), "{run:#}");
    share.come_back();
    sandbox.renew(["sync", "--now"]).expect(0);
    assert!(sandbox.version("web").starts_with("web:2 "));
}

#[test]
fn a_new_compose_service_puts_no_empty_folder_in_place_of_the_share() {
    let Some(sandbox) = published() else { return };
    let share = Share::new(&sandbox);
    let mount = format!("'{}:/photos'", share.0.display());
    sandbox.commit(&[("compose.yaml", &web(1, &mount, ""))], "Photos");
    sandbox.plan_then_sync(0);
    share.leave();
    let copy =
        format!("  copy: {{image: 'IMAGES/web:1', volumes: ['{}/a:/a']}}\n", share.0.display());
    sandbox.commit(&[("compose.yaml", &web(1, &mount, &copy))], "One more");
    sandbox.plan_then_sync(2).assert_actions("copy none blocked\n web none settled");
    share.come_back();
    sandbox.renew(["sync"]).expect(0);
}

#[test]
fn a_share_that_vanishes_in_probation_quarantines_nothing() {
    let Some(sandbox) = published() else { return };
    let share = Share::new(&sandbox);
    let mount = format!("'{}:/photos'", share.0.display());
    let check =
        "healthcheck: {test: [CMD-SHELL, '[ ! -e /sick ]'], interval: 1s, retries: 1}, restart";
    for tag in [1, 2] {
        sandbox
            .commit(&[("compose.yaml", &web(tag, &mount, "").replace("restart", check))], "Next");
        sandbox.plan_then_sync(0);
    }
    share.leave();
    sandbox.trigger(&sandbox.ids()["web"][0], "echo >/sick");
    crate::support::wait_for("a sick web", 300, || {
        (sandbox.container("web")["State"]["Health"]["Status"] == "unhealthy").then_some(())
    });
    sandbox.renew(["sync", "--json"]).shows(&["has vanished"]);
    assert!(sandbox.record()["quarantine"].is_null());
}

#[test]
fn a_device_that_vanishes_in_probation_costs_no_version() {
    let Some(sandbox) = published().filter(|_| needs::root()) else { return };
    let stick = sandbox.root().join("stick");
    let plug_in = || shell(&sandbox, "mknod stick c 1 3");
    plug_in();
    let program = "[sh, -c, 'trap \"exit 1\" USR1; sleep 999 & wait']";
    for tag in [1, 2] {
        let stack = format!(
            "services: {{web: {{image: 'IMAGES/web:{tag}', healthcheck: {{test: [NONE]}}, \
             stop_grace_period: 0s, devices: ['{}:/dev/stick'], command: {program}}}}}",
            stick.display()
        );
        sandbox.commit(&[("compose.yaml", &stack)], "Next");
        sandbox.renew(["sync"]).expect(0);
    }
    let id = &sandbox.ids()["web"][0];
    shell(&sandbox, "rm stick");
    sandbox.trigger(id, "kill -USR1 1");
    sandbox.docker(["wait", id]);
    sandbox.renew(["sync"]).expect(2).logs(&["stick"]);
    plug_in();
    sandbox.renew(["sync"]).expect(0);
    sandbox.runs(&["web"]);
    assert!(sandbox.version("web").starts_with("web:2 "));
}
