//! Dependents: containers that share a namespace or volumes with a parent, or have `restart: true` in
//! `depends_on`. They are recreated with their parent, and never without it.

use serde_json::{Value, json};

use crate::support::{Sandbox, wait_for};

/// The parent `x`, and one dependent for each way of sharing with it. `other` shares nothing.
const FAMILY: &str = "\
services:
  x:
    image: IMAGES/x:1
    restart: always
    ipc: shareable
    volumes: [\"data:/data\"]
  net:
    image: IMAGES/web:1
    restart: always
    network_mode: service:x
  ipc:
    image: IMAGES/web:1
    restart: always
    ipc: service:x
  pid:
    image: IMAGES/web:1
    restart: always
    pid: service:x
  vol:
    image: IMAGES/web:1
    restart: always
    volumes_from: [x]
  again:
    image: IMAGES/web:1
    restart: always
    depends_on:
      x: {condition: service_started, restart: true}
  other:
    image: IMAGES/web:1
    restart: always
    depends_on: [x]
volumes:
  data: {}
";

/// The parent `x`, and a dependent that shares its network.
const PAIR: &str = "\
services:
  net:
    image: IMAGES/web:1
    restart: always
    network_mode: service:x
  x:
    image: IMAGES/x:1
    restart: always
";

fn pushed(stack: &str) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    for image in ["x:1", "x:2", "web:1"] {
        sandbox.publish(image);
    }
    sandbox.commit(&[("compose.yaml", stack)], "A family");
    Some(sandbox)
}

fn running(stack: &str) -> Option<Sandbox> {
    let sandbox = pushed(stack)?;
    sandbox.plan_then_sync(0);
    sandbox.settled();
    Some(sandbox)
}

fn upgrade_x(stack: &str) -> String {
    stack.replace("x:1", "x:2")
}

/// Whether a container has an address besides the loopback one.
fn has_network(sandbox: &Sandbox, service: &str) -> bool {
    let id = sandbox.container(service)["Id"].as_str().expect("an id").to_owned();
    sandbox.docker(["exec", &id, "cat", "/proc/net/dev"]).contains("eth0")
}

/// The compose services that each creating `compose up` was given, in the order of the calls.
fn ups(sandbox: &Sandbox) -> Vec<Vec<String>> {
    let named = |line: &str| -> Option<Vec<String>> {
        let (options, asked) = line.split_once(" up ")?;
        if options.contains(" --dry-run") {
            return None;
        }
        let words = asked.split_whitespace().filter(|word| !word.starts_with("--"));
        let mut names: Vec<String> = words.map(str::to_owned).collect();
        // `--pull never` and `--scale x=1`.
        names.retain(|name| name != "never" && !name.contains('='));
        names.sort();
        Some(names)
    };
    let mut calls = sandbox.started();
    // A snapshot comes between the call that creates containers and the one that starts them.
    calls.dedup_by(|start, create| {
        create.line.contains(" --no-start")
            && start.line.contains(" --no-recreate")
            && named(&start.line) == named(&create.line)
    });
    calls.iter().filter_map(|one| named(&one.line)).collect()
}

/// Waits until a container has been in the same state for a while.
fn wait_until_stable(sandbox: &Sandbox, service: &str) {
    let mut last = (Value::Null, 0);
    wait_for("a container to come to rest", 300, || {
        let state = sandbox.container(service)["State"].clone();
        last = if state == last.0 { (state, last.1 + 1) } else { (state, 0) };
        (last.1 > 5).then_some(())
    });
}

fn detail(sandbox: &Sandbox, service: &str) -> String {
    let plan = sandbox.renew(["plan", "--json"]).json();
    let services = plan["services"].as_array().expect("services").iter();
    let mut actions = services.flat_map(|one| one["actions"].as_array().expect("actions"));
    let of = actions.find(|action| action["compose_service"] == service).expect("an action");
    of["detail"].as_str().unwrap_or_default().to_owned()
}

#[test]
fn dependents_are_recreated_with_their_parent_in_one_up() {
    let Some(sandbox) = running(FAMILY) else { return };
    let before = sandbox.ids();
    sandbox.commit(&[("compose.yaml", &upgrade_x(FAMILY))], "x 2");
    assert_eq!(detail(&sandbox, "net"), "shares the network of x, which is recreated");
    sandbox.forget_started();
    sandbox.plan_then_sync(0).assert_actions(
        "
        again  recreate  dependent
        ipc    recreate  dependent
        net    recreate  dependent
        other  none      settled
        pid    recreate  dependent
        vol    recreate  dependent
        x      recreate  image
    ",
    );
    assert_eq!(ups(&sandbox), [vec!["ipc", "net", "pid", "vol", "x"], vec!["again"]]);
    sandbox.only_changed(&before, &["again", "ipc", "net", "pid", "vol", "x"]);
    sandbox.runs(&["again", "ipc", "net", "other", "pid", "vol", "x"]);
    assert!(has_network(&sandbox, "net"));
    let x = &sandbox.ids()["x"][0];
    for (service, mode) in [("net", "NetworkMode"), ("ipc", "IpcMode"), ("pid", "PidMode")] {
        assert_eq!(sandbox.container(service)["HostConfig"][mode], json!(format!("container:{x}")));
    }
    assert_eq!(sandbox.container("vol")["HostConfig"]["VolumesFrom"][0], json!(x));
    sandbox.settled();
}

#[test]
fn a_change_of_a_dependent_leaves_its_parent_alone() {
    let Some(sandbox) = running(PAIR) else { return };
    let before = sandbox.ids();
    let louder = PAIR.replace("service:x\n", "service:x\n    environment: {LEVEL: debug}\n");
    sandbox.commit(&[("compose.yaml", &louder)], "net says more");
    sandbox.plan_then_sync(0).assert_actions(
        "
        net  recreate  config
        x    none      settled
    ",
    );
    sandbox.only_changed(&before, &["net"]);
    assert!(has_network(&sandbox, "net"));
    sandbox.settled();
}

#[test]
fn dependents_of_dependents_are_recreated_too() {
    let grandchild = format!(
        "{PAIR}  far:\n    image: IMAGES/web:1\n    restart: always\n    pid: service:net\n"
    );
    let Some(sandbox) = running(&grandchild) else { return };
    let before = sandbox.ids();
    sandbox.commit(&[("compose.yaml", &upgrade_x(&grandchild))], "x 2");
    sandbox.plan_then_sync(0).assert_actions(
        "
        far  recreate  dependent
        net  recreate  dependent
        x    recreate  image
    ",
    );
    sandbox.only_changed(&before, &["far", "net", "x"]);
    sandbox.runs(&["far", "net", "x"]);
    assert!(has_network(&sandbox, "net"));
    sandbox.settled();
}

#[test]
fn a_parent_referenced_by_container_name_is_replaced_before_its_dependent() {
    let by_name = PAIR.replace("service:x", "container:SANDBOX-x-1");
    let Some(sandbox) = running(&by_name) else { return };
    sandbox.commit(&[("compose.yaml", &upgrade_x(&by_name))], "x 2");
    sandbox.forget_started();
    sandbox.plan_then_sync(0).assert_actions(
        "
        net  recreate  dependent
        x    recreate  image
    ",
    );
    assert_eq!(ups(&sandbox), [["x"], ["net"]]);
    sandbox.runs(&["net", "x"]);
    assert!(has_network(&sandbox, "net"));
    sandbox.settled();
}

const NET: &str = "\
services:
  net:
    image: IMAGES/web:1
    restart: always
    network_mode: container:SANDBOX-b-x-1
";
const X: &str = "services:\n  x:\n    image: IMAGES/x:1\n    restart: always\n";

/// Runs `net` in stack a and `x` in stack b.
fn running_in_two_stacks(services: Value) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    for image in ["x:1", "x:2", "web:1"] {
        sandbox.publish(image);
    }
    sandbox.commit(&[("SANDBOX-a/compose.yaml", NET), ("SANDBOX-b/compose.yaml", X)], "Two stacks");
    sandbox.config(services);
    sandbox.plan_then_sync(0);
    sandbox.settled();
    Some(sandbox)
}

#[test]
fn a_dependent_in_another_stack_comes_after_its_parent_wherever_it_is_listed() {
    let files = ["SANDBOX-a/compose.yaml", "SANDBOX-b/compose.yaml"];
    let Some(sandbox) = running_in_two_stacks(
        json!([{ "name": "app", "compose_files": files, "on_failure": "keep" }]),
    ) else {
        return;
    };
    let before = sandbox.ids();
    sandbox.commit(&[("SANDBOX-b/compose.yaml", &upgrade_x(X))], "x 2");
    sandbox.plan_then_sync(0).assert_actions(
        "
        net  recreate  dependent
        x    recreate  image
    ",
    );
    sandbox.only_changed(&before, &["net", "x"]);
    assert!(has_network(&sandbox, "net"));
    sandbox.settled();
    // If the parent does not come up, its dependent is not recreated.
    let before = sandbox.ids();
    let bad = format!("{}    command: [\"false\"]\n", upgrade_x(X));
    sandbox.commit(&[("SANDBOX-b/compose.yaml", &bad)], "It ends at once");
    sandbox.plan_then_sync(2);
    sandbox.only_changed(&before, &["x"]);
}

#[test]
fn a_dependent_in_another_service_of_the_configuration_is_repaired_by_its_own_run() {
    let services = json!([
        { "name": "vpn", "compose_files": ["SANDBOX-b/compose.yaml"] },
        { "name": "app", "compose_files": ["SANDBOX-a/compose.yaml"] },
    ]);
    let Some(sandbox) = running_in_two_stacks(services) else { return };
    let before = sandbox.ids();
    sandbox.commit(&[("SANDBOX-b/compose.yaml", &upgrade_x(X))], "x 2");
    sandbox.plan_then_sync(0).assert_actions(
        "
        net  recreate  dependent
        x    recreate  image
    ",
    );
    sandbox.only_changed(&before, &["net", "x"]);
    assert!(has_network(&sandbox, "net"));
    sandbox.settled();
}

#[test]
fn a_dependent_that_outlived_its_parent_is_recreated() {
    let Some(sandbox) = running(FAMILY) else { return };
    sandbox.remove_by_force(&sandbox.ids()["x"][0]);
    // `pid` exits with the PID namespace that it shares, and the engine tries once to restart it.
    wait_until_stable(&sandbox, "pid");
    let planned = sandbox.plan_then_sync(0);
    planned.assert_actions(
        "
        again  none      settled
        ipc    recreate  dependent
        net    recreate  dependent
        other  none      settled
        pid    recreate  dependent
        vol    recreate  dependent
        x      start     missing
    ",
    );
    sandbox.runs(&["again", "ipc", "net", "other", "pid", "vol", "x"]);
    assert!(has_network(&sandbox, "net"));
    sandbox.settled();
}

#[test]
fn dependents_are_recreated_after_their_parent_was_recreated_by_hand() {
    let Some(sandbox) = running(FAMILY) else { return };
    sandbox.compose(["up", "-d", "--no-deps", "--force-recreate", "x"]);
    wait_until_stable(&sandbox, "pid");
    let before = sandbox.ids();
    assert!(!has_network(&sandbox, "net"));
    sandbox.plan_then_sync(0).assert_actions(
        "
        again  none      settled
        ipc    recreate  dependent
        net    recreate  dependent
        other  none      settled
        pid    recreate  dependent
        vol    recreate  dependent
        x      none      settled
    ",
    );
    sandbox.only_changed(&before, &["ipc", "net", "pid", "vol"]);
    sandbox.runs(&["ipc", "net", "pid", "vol"]);
    assert!(has_network(&sandbox, "net"));
    sandbox.settled();
}

#[test]
fn a_parent_and_dependents_recreated_together_by_hand_are_left_alone() {
    let Some(sandbox) = running(FAMILY) else { return };
    // Compose can fail when a container exits with its parent's PID namespace while compose is stopping it.
    sandbox.docker(["stop", &sandbox.ids()["pid"][0]]);
    sandbox.compose(["up", "-d", "--force-recreate"]);
    let before = sandbox.ids();
    sandbox.plan_then_sync(0).result("app", "ok");
    sandbox.only_changed(&before, &[]);
    sandbox.settled();
}

#[test]
fn dependents_are_restarted_after_their_parent_was_restarted_by_hand() {
    let Some(sandbox) = running(FAMILY) else { return };
    let before = sandbox.ids();
    sandbox.docker(["restart", &before["x"][0]]);
    // `pid` exited with its parent. Its restart policy may or may not have brought it back.
    wait_until_stable(&sandbox, "pid");
    assert!(!has_network(&sandbox, "net"));
    sandbox.plan_then_sync(0);
    sandbox.only_changed(&before, &[]);
    sandbox.runs(&["again", "ipc", "net", "other", "pid", "vol", "x"]);
    assert!(has_network(&sandbox, "net"));
    sandbox.settled();
}

#[test]
fn a_stopped_parent_is_started_before_its_dependents() {
    let Some(sandbox) = running(FAMILY) else { return };
    let before = sandbox.ids();
    sandbox.heal_all();
    sandbox.docker(["stop", &before["x"][0]]);
    wait_until_stable(&sandbox, "pid");
    sandbox.plan_then_sync(0).assert_actions(
        "
        again  none   settled
        ipc    start  dependent
        net    start  dependent
        other  none   settled
        pid    start  stopped
        vol    none   settled
        x      start  stopped
    ",
    );
    sandbox.only_changed(&before, &[]);
    sandbox.runs(&["again", "ipc", "net", "other", "pid", "vol", "x"]);
    assert!(has_network(&sandbox, "net"));
    sandbox.settled();
}

#[test]
fn a_missing_image_of_parent_or_dependent_replaces_neither() {
    let Some(sandbox) = running(FAMILY) else { return };
    let before = sandbox.ids();
    let lost = FAMILY.replace("x:1", "x:no-such-tag");
    sandbox.commit(&[("compose.yaml", &lost)], "A tag that is not there");
    sandbox.plan_then_sync(2).result("app", "failed");
    sandbox.only_changed(&before, &[]);
    // The parent also stays if the missing image is that of a dependent.
    let lost = upgrade_x(PAIR).replace("web:1", "web:no-such-tag");
    sandbox.commit(&[("compose.yaml", &lost)], "A tag that is not there either");
    sandbox.renew(["sync"]).expect(2);
    assert_eq!((&sandbox.ids()["x"], &sandbox.ids()["net"]), (&before["x"], &before["net"]));
    assert!(has_network(&sandbox, "net"));
}

#[test]
fn a_parent_that_exits_at_once_fails_the_change_and_is_not_recreated_again() {
    let Some(sandbox) = running(PAIR) else { return };
    sandbox.config_without_rollback();
    let bad = upgrade_x(PAIR).replace("x:2", "x:2\n    command: [\"false\"]");
    sandbox.commit(&[("compose.yaml", &bad)], "It ends at once");
    sandbox.plan_then_sync(2).result("app", "failed");
    let broken = sandbox.ids();
    sandbox.renew(["sync"]).expect(2);
    assert_eq!(sandbox.ids()["x"], broken["x"]);
    sandbox.commit(&[("compose.yaml", &upgrade_x(PAIR))], "It does not");
    sandbox.renew(["sync"]).expect(0);
    sandbox.runs(&["net", "x"]);
    assert!(has_network(&sandbox, "net"));
    sandbox.settled();
}

#[test]
fn a_dependent_that_waits_for_the_health_of_its_parent_follows_when_it_is_healthy() {
    let check = "healthcheck: {test: [CMD, cat, /ok], interval: 1s, timeout: 20s, retries: 6}";
    let stack = PAIR
        .replace(
            "x:1\n",
            &format!("x:1\n    {check}\n    command: [\"/bin/sh\", \"-c\", \"SLOW\"]\n"),
        )
        .replace("service:x\n", "service:x\n    depends_on: {x: {condition: service_healthy}}\n");
    let does = |what: &str| stack.replace("SLOW", what);
    let Some(sandbox) = running(&does("echo > /ok; sleep 1000 & wait")) else { return };
    sandbox.config_without_rollback();
    let before = sandbox.ids();
    sandbox.commit(&[("compose.yaml", &upgrade_x(&does("sleep 1000 & wait")))], "Never healthy");
    sandbox.forget_started();
    sandbox.plan_then_sync(2);
    assert_eq!(ups(&sandbox), [["x"]]);
    sandbox.only_changed(&before, &["x"]);
    sandbox
        .commit(&[("compose.yaml", &upgrade_x(&does("echo > /ok; sleep 1001 & wait")))], "Healthy");
    sandbox.forget_started();
    sandbox.plan_then_sync(0).assert_actions(
        "
        net  recreate  dependent
        x    recreate  config
    ",
    );
    assert_eq!(ups(&sandbox), [["x"], ["net"]]);
    assert!(has_network(&sandbox, "net"));
    sandbox.settled();
}
