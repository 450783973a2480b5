//! Power cuts, and containers that start on what one has left. `make chaos POINT=:power` has all cuts.

use std::fs;

use crate::chaos::{Ended, Point, Victim, World};
use crate::fixtures::shell;
use crate::support::{Journal, LoopDisk, Sandbox, wait_for};

/// `lenient` keeps what it has read at its start, and `strict` exits without its settings.
const STACK: &str = r#"
services:
  lenient:
    image: IMAGES/web:1
    network_mode: none
    volumes: ["./conf:/conf:ro"]
    stop_grace_period: 0s
    command: [sh, -c, "cat /conf/app.conf >/read; sleep 9999"]
  strict:
    image: IMAGES/web:1
    network_mode: none
    volumes: ["./conf/app.conf:/app.conf:ro"]
    stop_grace_period: 0s
    command: [sh, -c, "[ -s /app.conf ] && [ ! -e /broken ] && sleep 9999"]
  other:
    image: IMAGES/web:1
    network_mode: none
"#;

const BOOT: &str = "docker restart -t 0 SANDBOX-lenient-1 SANDBOX-strict-1 SANDBOX-other-1";

/// Deploys the stack, and then a second version of its file, which is on probation.
fn deploy_twice(sandbox: &Sandbox) {
    sandbox.publish("web:1");
    let first = [("compose.yaml", STACK), ("conf/app.conf", "one"), ("conf/.gitkeep", "")];
    sandbox.commit(&first, "The stack");
    sandbox.renew(["sync"]).expect(0);
    sandbox.commit(&[("conf/app.conf", "two")], "Other settings");
    sandbox.renew(["sync"]).expect(0);
}

fn boot_on_empty_file(sandbox: &Sandbox) {
    shell(sandbox, &format!(": >SANDBOX/conf/app.conf; {BOOT}; docker wait SANDBOX-strict-1"));
}

fn read_by_lenient(sandbox: &Sandbox) -> String {
    sandbox.docker(["exec", &sandbox.fill("SANDBOX-lenient-1"), "cat", "/read"])
}

#[test]
fn a_cut_after_a_change_loses_neither_a_file_nor_the_branch() {
    let Some(sandbox) = Sandbox::open() else { return };
    let Some(disk) = LoopDisk::under(&sandbox) else { return };
    deploy_twice(&sandbox);
    sandbox.git(&sandbox.host, &["pack-refs", "--all"]);
    disk.settle();
    let commit = sandbox.commit(&[("conf/app.conf", "three")], "Yet other settings");
    sandbox.renew(["sync"]).expect(0);
    disk.cut(Journal::Committed);
    disk.boot();
    assert_eq!(fs::read_to_string(sandbox.host.join("conf/app.conf")).expect("a file"), "three");
    let ids = sandbox.git(&sandbox.host, &["rev-parse", "main", "origin/main"]);
    assert_eq!(ids, format!("{commit}\n{commit}"));
    shell(&sandbox, BOOT);
    sandbox.settled();
}

#[test]
fn a_few_cuts_of_the_kill_matrix() {
    for points in [
        ["change:checkout.write:1:before:power", "undo:engine:3:after:power"].as_slice(),
        &["restore:call.renameat2:4:before:power"],
    ] {
        let points: Vec<Point> = points.iter().map(|it| it.parse().expect("a point")).collect();
        let Some(mut world) = World::begin(points[0].route, Victim::Power) else { return };
        for point in points {
            let ended = world.run(point).unwrap_or_else(|why| panic!("POINT={point}\n{why}"));
            assert!(matches!(ended, Ended::Recovered(_)), "{point}: {ended:?}");
        }
    }
}

#[test]
fn what_started_on_a_torn_file_is_recreated_once_and_only_that_crash_is_excused() {
    let Some(sandbox) = Sandbox::open() else { return };
    deploy_twice(&sandbox);
    boot_on_empty_file(&sandbox);
    let before = sandbox.ids();
    // The damage must not be forgotten with its repair.
    sandbox.kill_before_up(["sync"]);
    sandbox.renew(["sync"]).expect(0).shows(&["started on a damaged conf/app.conf"]);
    sandbox.only_changed(&before, &["lenient", "strict"]);
    sandbox.runs(&["lenient", "other", "strict"]);
    assert_eq!(read_by_lenient(&sandbox), "two");
    sandbox.settled();
    assert!(!sandbox.state().join("torn-files.json").exists());
    sandbox.renew(["status", "--check"]).expect(0);

    shell(&sandbox, "docker exec SANDBOX-strict-1 sh -c ': >/broken'");
    shell(&sandbox, "docker restart -t 0 SANDBOX-strict-1; docker wait SANDBOX-strict-1");
    // A young engine excuses every crash.
    wait_for("the rollback", 240, || {
        shell(&sandbox, "docker start SANDBOX-strict-1; docker wait SANDBOX-strict-1");
        sandbox.renew(["sync"]).expect(2).stderr.contains("within its probation").then_some(())
    });
}

#[test]
fn a_file_that_is_emptied_under_a_running_container_restarts_nothing() {
    let Some(sandbox) = Sandbox::open() else { return };
    deploy_twice(&sandbox);
    shell(&sandbox, &format!("{BOOT}; : >SANDBOX/conf/app.conf"));
    let before = sandbox.ids();
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &[]);
}

#[test]
fn an_empty_branch_is_repaired_without_its_remote() {
    let Some(sandbox) = Sandbox::open() else { return };
    deploy_twice(&sandbox);
    let commit = sandbox.git(&sandbox.host, &["rev-parse", "HEAD"]);
    shell(&sandbox, ": >SANDBOX/.git/refs/heads/main");
    sandbox.remote_down();
    let before = sandbox.ids();
    let synced = sandbox.renew(["sync"]).expect(1);
    assert!(synced.stderr.contains("was empty"), "{synced}");
    assert_eq!(sandbox.git(&sandbox.host, &["rev-parse", "HEAD"]), commit);

    // Without a log and with both references empty, only the remote can help.
    shell(&sandbox, "mv gone.git remote.git; cd SANDBOX/.git; rm -r logs");
    shell(&sandbox, "cd SANDBOX/.git/refs; : >heads/main; : >remotes/origin/main");
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(sandbox.git(&sandbox.host, &["rev-parse", "HEAD"]), commit);
    sandbox.only_changed(&before, &[]);
    sandbox.settled();
}
