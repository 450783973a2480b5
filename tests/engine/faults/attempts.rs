//! What a run records: its attempt, which lets the next run recognise a change after a kill, and nothing
//! when it is settled.

use std::fs;
use std::os::unix::fs::symlink;

use crate::support::{Sandbox, wait_for};
use crate::{THREE, three_pushed, three_running};

/// A stack whose `web` takes a while to become healthy, so that a kill can hit the verification.
const SLOW: &str = "\
services:
  db:
    image: IMAGES/db:1
  web:
    image: IMAGES/web:1
    depends_on: [db]
    command: [\"/bin/sh\", \"-c\", \"sleep 3; echo > /ok; sleep 100000\"]
    healthcheck: {test: [CMD, cat, /ok], interval: 1s, timeout: 20s, retries: 20}
    volumes: [\"./web.conf:/web.conf:ro\"]
    environment: {LEVEL: info}
";

fn slow() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("db:1");
    sandbox.publish("web:1");
    sandbox.commit(&[("compose.yaml", SLOW), ("web.conf", "red\n")], "A slow web");
    sandbox.plan_then_sync(0);
    sandbox.settled();
    Some(sandbox)
}

#[test]
fn a_sync_killed_after_the_change_does_not_change_it_again() {
    let Some(sandbox) = slow() else { return };
    let before = sandbox.ids();
    let louder = SLOW.replace("info", "debug");
    sandbox.commit(&[("compose.yaml", &louder), ("web.conf", "blue\n")], "Blue, and louder");
    let sync = sandbox.start_renew(["sync"]);
    wait_for("the new container to run", 300, || {
        let found = sandbox.inspect("web");
        let new = found.iter().find(|one| one["Id"] != before["web"][0].as_str())?;
        (found.len() == 1 && new["State"]["Status"] == "running").then_some(())
    });
    sync.kill_alone();
    let after = sandbox.ids();
    let run = sandbox.plan_then_sync(0);
    run.assert_actions(
        "
        db   none  settled
        web  none  settled
    ",
    );
    sandbox.only_changed(&after, &[]);
    assert_eq!(
        sandbox.container("web")["State"]["Health"]["Status"],
        "healthy",
        "it was waited for"
    );
    sandbox.settled();
}

#[test]
fn a_change_applied_by_hand_is_not_repeated() {
    let Some(sandbox) = slow() else { return };
    sandbox.commit(&[("compose.yaml", &SLOW.replace("info", "debug"))], "Louder");
    sandbox.host_pull();
    sandbox.compose(["up", "-d", "web"]);
    let before = sandbox.ids();
    sandbox.plan_then_sync(0);
    sandbox.only_changed(&before, &[]);
    sandbox.settled();
    // The same with `--no-deps`, for which compose 2.26 sets a different label.
    sandbox.commit(&[("compose.yaml", &SLOW.replace("info", "warn"))], "Quieter");
    sandbox.host_pull();
    sandbox.compose(["up", "-d", "--no-deps", "web"]);
    let before = sandbox.ids();
    sandbox.plan_then_sync(0);
    sandbox.only_changed(&before, &[]);
    sandbox.settled();
    // A container that really differs from the target is recreated.
    sandbox.write("other.yaml", &sandbox.fill(&SLOW.replace("info", "mine")));
    let dir = sandbox.host.display().to_string();
    let up = ["--project-directory", &dir, "-f", "../other.yaml", "-p", &sandbox.id, "up", "-d"];
    sandbox.compose(up.into_iter().chain(["--no-deps", "web"]));
    sandbox.plan_then_sync(0).assert_actions(
        "
        db   none      settled
        web  recreate  config
    ",
    );
    assert!(sandbox.has_env("web", "LEVEL=warn"));
}

#[test]
fn unwritable_state_blocks_changes_but_not_healing() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    sandbox.docker(["kill", &before["db"][0]]);
    sandbox.publish("web:1");
    // A folder in which nobody can make a file, not even root.
    let services = sandbox.state().join("services");
    let aside = sandbox.state().join("aside");
    fs::rename(&services, &aside).expect("to move the records");
    symlink("/proc/self/task", &services).expect("a link");
    let output = sandbox.renew(["sync"]).expect(1);
    assert!(output.stderr.contains("state"), "{output}");
    sandbox.only_changed(&before, &[]);
    sandbox.runs(&["cache", "db", "web"]);
    fs::remove_file(&services).expect("to remove the link");
    fs::rename(&aside, &services).expect("to bring the records back");
    sandbox.plan_then_sync(0);
    sandbox.only_changed(&before, &["web"]);
}

#[test]
fn a_settled_sync_writes_nothing_and_starts_one_git() {
    let Some(sandbox) = three_running() else { return };
    let log = sandbox.records_git_calls();
    sandbox.writes_nothing(|| sandbox.settled());
    let gits = fs::read_to_string(&log).expect("a log");
    assert_eq!(gits.lines().count(), 1, "{gits}");
}

#[test]
fn an_env_file_outside_the_repository_is_noticed_when_it_changes() {
    let Some(sandbox) = three_pushed() else { return };
    let outside = sandbox.root().join("app.env").display().to_string();
    let stack = format!("{THREE}    env_file: [{outside}, ./keys/prod/web.env]\n");
    sandbox.commit(&[("compose.yaml", &stack)], "Settings beside the repository");
    let deep = sandbox.host.join("keys/prod");
    fs::create_dir_all(&deep).expect("a folder");
    fs::write(deep.join("web.env"), "DEEP=1\n").expect("a file");
    sandbox.write("app.env", "FAR=1\n");
    sandbox.renew(["sync"]).expect(0);
    sandbox.settled();
    for (place, setting) in [(outside.into(), "FAR=2"), (deep.join("web.env"), "DEEP=2")] {
        let before = sandbox.ids();
        fs::write(&place, setting).expect("a file");
        sandbox.plan_then_sync(0);
        sandbox.only_changed(&before, &["web"]);
        assert!(sandbox.has_env("web", setting), "{setting}");
        sandbox.settled();
    }
}

#[test]
fn a_container_that_never_started_is_not_taken_for_a_later_target() {
    let Some(sandbox) = three_running() else { return };
    sandbox.config_without_rollback();
    let with = |level: &str| format!("{THREE}    environment: {{LEVEL: {level}}}\n");
    // The preflight cannot detect that the image has no such program.
    let bad = format!("{}    command: [\"/no/such/program\"]\n", with("info"));
    sandbox.commit(&[("compose.yaml", &bad)], "A program that is not there");
    sandbox.plan_then_sync(2).result("app", "failed");
    assert_eq!(
        sandbox.container("web")["State"]["Status"],
        "created",
        "the test needs such a container"
    );
    sandbox.commit(&[("compose.yaml", &with("debug"))], "Its own program, and louder");
    sandbox.plan_then_sync(0);
    sandbox.runs(&["web"]);
    assert!(sandbox.has_env("web", "LEVEL=debug"));
    sandbox.settled();
}
