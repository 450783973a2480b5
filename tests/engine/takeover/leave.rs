//! `renew leave` and `renew compose`, which let an operator work on the stacks with plain compose.

use serde_json::json;

use crate::fixtures::{ONE, one_pulled, shell};
use crate::install::platforms::assert_rolls_back;
use crate::support::{Output, Sandbox, wait_for};

/// Runs the first command that `leave` printed, which must recreate nothing. Returns all of them.
#[track_caller]
pub fn run_printed_up<'o>(sandbox: &Sandbox, left: &'o Output) -> Vec<&'o str> {
    let before = sandbox.ids();
    let commands: Vec<_> = left.stdout.lines().filter(|line| line.contains(" up -d")).collect();
    shell(sandbox, commands.first().expect("a command"));
    sandbox.only_changed(&before, &[]);
    commands
}

#[test]
fn after_leave_no_image_is_retained_and_a_plain_up_recreates_nothing() {
    let Some(sandbox) = one_pulled() else { return };
    let two =
        format!("{ONE}  side: {{image: 'IMAGES/web:1', network_mode: none, depends_on: [web]}}\n");
    // The shell of `run_printed_up` has another time zone.
    let two = two.replace("[web]", "[web], environment: [TZ]");
    sandbox.commit(&[("compose.yaml", &two), (".env", "TZ=Asia/Tokyo\n")], "A dependency");
    sandbox.renew(["sync"]).expect(0);
    sandbox.publish("web:1");
    sandbox.renew(["sync"]).expect(0);
    sandbox.renew_by_shell("flock state/locks/app \"$@\"", ["leave"]).expect(1);
    assert_eq!(sandbox.holders().len(), 1, "nothing is removed beside a run");
    sandbox.write("state/notes.txt", "not made by renew");
    let before = sandbox.ids();
    let left = sandbox.renew(["leave"]).expect(0);
    assert_eq!(run_printed_up(&sandbox, &left).len(), 1, "{left}");
    shell(&sandbox, "cd SANDBOX; unset TZ; docker compose up -d");
    assert!(sandbox.holders().is_empty());
    assert_eq!(shell(&sandbox, "ls state | grep -v ^events").stdout, "notes.txt\n");
    sandbox.renew(["leave"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &[]);
}

#[test]
fn leave_keeps_a_rolled_back_service_on_the_good_version_even_beside_a_daemon() {
    let Some(sandbox) = one_pulled() else { return };
    sandbox.renew(["sync"]).expect(0);
    assert_rolls_back(&sandbox);
    let files = ["compose.yaml"];
    sandbox.config(json!([{ "name": "app", "compose_files": files, "schedule": "@yearly" }]));
    let daemon = sandbox.start_renew(["run"]);
    wait_for("the daemon", 300, || sandbox.state().join("renew.sock").exists().then_some(()));
    let before = sandbox.ids();
    let left = wait_for("a moment without a run", 300, || {
        // The rollback has taken the file back too.
        shell(&sandbox, "cp author/compose.yaml SANDBOX/");
        Some(sandbox.renew(["leave", "app"])).filter(|left| left.code == 0)
    });
    assert!(left.stdout.contains(&sandbox.fill("SANDBOX-web-1")), "it warns of the tree: {left}");
    assert!(run_printed_up(&sandbox, &left)[0].contains("models/app.0.json"), "{left}");
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &[]);
    daemon.terminate();
    daemon.finish();
}

#[test]
fn compose_gets_the_project_files_and_variables_of_a_sync() {
    let Some(sandbox) = one_pulled() else { return };
    let side =
        ONE.replace("web: ", "side: ").replace("none", "none, profiles: [on], environment: [A, B]");
    sandbox
        .commit(&[("side/compose.yaml", &side), ("side/.env", "A=dotenv\nB=dotenv\n")], "A side");
    sandbox.write("app.env", "B=file\n");
    sandbox.config(json!([{
        "name": "app", "compose_files": ["compose.yaml", "side/compose.yaml"], "profiles": ["on"],
        "env_file": "app.env", "compose_project_name": "SANDBOX-named",
    }]));
    sandbox.renew(["sync"]).expect(0);
    let before = sandbox.ids();
    sandbox.renew_with(["compose", "app", "--", "up", "-d"], &[("A", "shell")]).expect(0);
    sandbox.only_changed(&before, &[]);
    let listed = sandbox.renew(["compose", "app", "--", "config", "--services"]).expect(0);
    assert_eq!(listed.stdout, "web\nside\n");
    let inside = "read word; echo $word $A $B; exit 7";
    let exec =
        ["compose", "app", "--stack", "side", "--", "exec", "-T", "side", "sh", "-c", inside];
    assert_eq!(
        sandbox.renew_by_shell("echo in | \"$@\"", exec).expect(7).stdout,
        "in dotenv file\n"
    );
    sandbox.renew(["compose", "app", "--stack", "other", "--", "ps"]).expect(1);
    sandbox.renew(["compose", "app"]).expect(64);
}

#[test]
fn two_separate_failures_are_both_reported_and_leave_warns_of_the_bad_tag() {
    let Some(sandbox) = Sandbox::open() else { return };
    for image in ["web:1", "worker:1"] {
        sandbox.publish(image);
    }
    // The worker fails on the next image behind its tag, and web with another command.
    let stack = "services:
  web: {image: 'IMAGES/web:1', network_mode: none, restart: always, stop_grace_period: 1s, command: [sleep, '100000']}
  worker:
    image: IMAGES/worker:1
    network_mode: none
    restart: always
    stop_grace_period: 1s
    command: [sh, -c, 'busybox grep -q \"push 2\" /VERSION || { echo no queue; exit 7; }; exec sleep 100000']
";
    sandbox.commit(&[("compose.yaml", stack)], "Good");
    let verify = json!({ "soak": "3s" });
    sandbox.config(json!([{ "name": "app", "compose_files": ["compose.yaml"], "verify": verify }]));
    sandbox.renew(["sync"]).expect(0);
    let bad = stack.replace("[sleep, '100000']", "[sh, -c, 'echo no config; exit 3']");
    sandbox.commit(&[("compose.yaml", &bad)], "Bad");
    sandbox.renew(["sync"]).expect(2);
    sandbox.publish("worker:1");
    sandbox.renew(["sync"]).expect(2);
    sandbox.renew(["why", "app/web"]).expect(0).shows(&["no config", "no queue"]);
    sandbox.renew(["sync"]).expect(2);
    let told = ["version of web failed", "version of worker failed", "its tag moved to image"];
    sandbox.renew(["status"]).expect(0).shows(&told);

    shell(&sandbox, "docker pull -q IMAGES/worker:1");
    let left = sandbox.renew(["leave"]).expect(0);
    let retag =
        left.stdout.lines().find(|line| line.starts_with("  docker") && line.contains(" tag "));
    shell(&sandbox, retag.unwrap_or_else(|| panic!("{left}")));
    sandbox.try_compose(&["up", "-d", "--no-deps", "--pull", "never", "worker"]).expect(0);
    assert!(sandbox.version("worker").contains("push 2"));
}
