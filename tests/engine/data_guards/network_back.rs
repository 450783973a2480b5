//! A rollback takes a changed network back too, if it can.

use std::fs;

use serde_json::json;

use crate::fixtures::{shell, subnet};
use crate::support::{Sandbox, wait_for};

/// The database has data, and no tie to web but the network.
const OPEN: &str = "\
services:
  db:
    image: IMAGES/db:1
    restart: always
    stop_grace_period: 0s
    volumes: [data:/data]
    entrypoint: [sh, -c, '[ ! -e /broken ] && sleep 888']
  web:
    image: IMAGES/web:1
    restart: always
    stop_grace_period: 0s
    healthcheck: {test: [NONE]}
    command: [sh, -c, 'test ! -e /broken && sleep 999']
volumes:
  data:
";

fn closed() -> String {
    format!("{OPEN}networks:\n  default:\n    internal: true\n")
}

fn crashing(stack: &str) -> String {
    stack.replace("sleep 999", "exit 1")
}

/// Deploys the `first` stack, and accepts the `second`.
fn accepted(first: &str, second: &str) -> Option<Sandbox> {
    Some(accepted_in(Sandbox::open()?, first, second))
}

fn accepted_in(sandbox: Sandbox, first: &str, second: &str) -> Sandbox {
    for image in ["db:1", "db:2", "web:1"] {
        sandbox.publish(image);
    }
    let verify = json!({ "soak": "2s", "probation": "10m" });
    sandbox.config(json!([{ "name": "app", "compose_files": ["compose.yaml"], "verify": verify }]));
    sandbox.commit(&[("compose.yaml", first)], "A stack");
    sandbox.renew(["sync"]).expect(0);
    sandbox.commit(&[("compose.yaml", second)], "Another network");
    sandbox.renew(["accept", "app"]).expect(0).shows(&["network default"]);
    sandbox
}

/// The stack on the subnet with these first octets.
fn numbered(stack: &str, octets: &str) -> String {
    format!("{stack}networks:\n  default:\n    ipam: {{config: [subnet: {octets}.0/24]}}\n")
}

/// The same, with a fixed address for `web`.
fn addressed(stack: &str, octets: &str) -> String {
    let address = format!("  web:\n    networks: {{default: {{ipv4_address: {octets}.9}}}}\n");
    numbered(&stack.replace("  web:\n", &address), octets)
}

/// Lets a running compose service crash, until it has failed its probation.
fn fail_probation(sandbox: &Sandbox, name: &str) {
    let id = &sandbox.ids()[name][0];
    sandbox.docker(["exec", id, "sh", "-c", ": >/broken"]);
    sandbox.docker(["restart", id]);
    wait_for("three crashes", 120, || {
        (sandbox.container(name)["RestartCount"].as_u64()? > 3).then_some(())
    });
}

/// Starts a container of the project `SANDBOX-guest` on the network.
fn add_guest(sandbox: &Sandbox) {
    let labels = "-l com.docker.compose.project=SANDBOX-guest -l com.docker.compose.service=guest";
    let options = format!("--name SANDBOX-guest-guest-1 --network SANDBOX_default {labels}");
    shell(sandbox, &format!("docker run -d {options} IMAGES/web:1"));
}

/// Describes the network, which must have both containers.
#[track_caller]
fn network(sandbox: &Sandbox) -> String {
    let name = sandbox.fill("SANDBOX_default");
    let inspect = |format| sandbox.docker(["network", "inspect", "-f", format, &name]);
    assert_eq!(inspect("{{len .Containers}}"), "2");
    inspect("{{if .Internal}}closed{{else}}open{{end}}")
}

/// Checks that the `first` stack is back, and that a revert finds nothing to do.
#[track_caller]
fn is_back(sandbox: &Sandbox, first: &str) {
    assert_eq!(network(sandbox), "open");
    let before = sandbox.ids();
    sandbox.renew(["sync"]);
    sandbox.commit(&[("compose.yaml", first)], "Revert");
    sandbox.renew(["follow", "app"]).expect(0);
    sandbox.only_changed(&before, &[]);
    sandbox.settled();
}

#[test]
fn a_failed_change_takes_its_network_and_its_new_member_back() {
    let added = "services:\n  new:\n    image: IMAGES/web:1\n    restart: always\n";
    let second = crashing(&closed()).replace("services:\n", added);
    let Some(sandbox) = accepted(OPEN, &second) else { return };
    sandbox.kill_before_up(["sync"]);
    sandbox.renew(["sync"]).expect(2).shows(&["rolled_back"]);
    is_back(&sandbox, OPEN);
}

#[test]
fn a_rollback_by_hand_takes_subnet_and_address_back_after_a_kill() {
    let first = addressed(OPEN, "10.213.71");
    let second = addressed(OPEN, "10.213.72") + "    internal: true\n";
    let Some(sandbox) = accepted(&first, &second) else { return };
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(network(&sandbox), "closed");
    sandbox.kill_before_up(["rollback", "app"]);
    sandbox.renew(["sync"]).expect(0);
    is_back(&sandbox, &first);
}

#[test]
fn a_failure_in_probation_takes_the_network_back() {
    let Some(sandbox) = accepted(OPEN, &closed()) else { return };
    sandbox.renew(["sync"]).expect(0);
    fail_probation(&sandbox, "web");
    sandbox.renew(["sync"]).expect(2).shows(&["rolled_back"]);
    is_back(&sandbox, OPEN);
}

#[test]
fn a_network_stays_with_a_database_that_keeps_its_new_image() {
    let upgraded = |stack: &str| stack.replace("db:1", "db:2");
    let Some(sandbox) = accepted(OPEN, &upgraded(&crashing(&closed()))) else { return };
    sandbox.renew(["sync"]).expect(2).shows(&["rolled_back", "so it is not taken back"]);
    assert_eq!(network(&sandbox), "closed");
    let before = sandbox.ids();
    sandbox.renew(["sync"]).expect(2);
    sandbox.only_changed(&before, &[]);

    sandbox.commit(&[("compose.yaml", &upgraded(OPEN))], "Revert the rest");
    sandbox.renew(["sync"]).expect(3);
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(network(&sandbox), "open");
    sandbox.settled();
}

#[test]
fn a_network_stays_if_its_old_subnet_is_taken_and_so_does_what_needs_that() {
    for has_address in [false, true] {
        let Some(sandbox) = Sandbox::open() else { return };
        let [old, new] = [0, 1].map(|n| subnet(&sandbox, n));
        let declare = if has_address { addressed } else { numbered };
        let second = declare(&OPEN.replace("db:1", "db:2"), &new);
        let sandbox = accepted_in(sandbox, &declare(OPEN, &old), &second);
        sandbox.renew(["sync"]).expect(0);
        shell(&sandbox, &format!("docker network create --subnet {old}.0/24 SANDBOX-other"));
        let before = sandbox.ids();

        fail_probation(&sandbox, "db");
        sandbox.renew(["sync"]).expect(2).shows(&["-other has", "so it is not taken back"]);
        sandbox.renew(["sync"]).expect(2);
        sandbox.runs(&["db", "web"]);
        assert!(sandbox.version("db").starts_with("db:1 "));
        sandbox.only_changed(&before, if has_address { &["db"] } else { &["db", "web"] });
    }
}

#[test]
fn a_change_to_a_taken_subnet_stops_nothing_and_its_stack_is_healed() {
    let Some(sandbox) = Sandbox::open() else { return };
    let [old, new] = [0, 1].map(|n| subnet(&sandbox, n));
    let sandbox = accepted_in(sandbox, &numbered(OPEN, &old), &numbered(OPEN, &new));
    shell(&sandbox, &format!("docker network create --subnet {new}.0/24 SANDBOX-other"));
    let before = sandbox.ids();
    sandbox.plan_then_sync(2).trouble().says("subnet_taken", &[&new], "subnet");
    sandbox.remove_by_force(&before["web"][0]);
    sandbox.renew(["sync"]).expect(2);
    sandbox.only_changed(&before, &["web"]);
    sandbox.runs(&["db", "web"]);
}

#[test]
fn going_forward_again_needs_no_new_consent() {
    let with_data = OPEN.replace("    healthcheck", "    volumes: [data:/web]\n    healthcheck");
    let first = with_data.replace("-e /broken", "-e /web/migrated");
    let migrating = with_data.replace("test !", ": >/web/migrated; test !");
    let second = format!("{migrating}networks:\n  default:\n    internal: true\n");
    let Some(sandbox) = accepted(&first, &second) else { return };
    sandbox.renew(["sync"]).expect(0);
    fail_probation(&sandbox, "web");
    sandbox.renew(["sync"]).shows(&["web went forward again"]);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(network(&sandbox), "closed");
    assert_eq!(sandbox.container("web")["RestartCount"], 0);
}

#[test]
fn the_containers_come_back_although_the_record_cannot_be_stored() {
    let waits = "trap \": >/sign/stopping; until [ -e /sign/go ]; do sleep 0.1; done; exit\" TERM; sleep 999 & wait";
    let slow = closed()
        .replace("test ! -e /broken && sleep 999", waits)
        .replace("0s\n    healthcheck", "1m\n    volumes: ['../sign:/sign:rw']\n    healthcheck");
    let Some(sandbox) = accepted(OPEN, &slow) else { return };
    sandbox.renew(["sync"]).expect(0);
    let rollback = sandbox.start_renew(["rollback", "app"]);
    wait_for("the stop", 120, || sandbox.root().join("sign/stopping").exists().then_some(()));
    let record = sandbox.state().join("services/app.json");
    fs::remove_file(&record).and_then(|()| fs::create_dir(&record)).expect("an obstacle");
    sandbox.write("sign/go", "");
    rollback.finish().logs(&["app.json"]);
    assert_eq!(network(&sandbox), "open");
}

/// A host whose network has stayed closed for a guest, through a rollback and a revert.
fn with_left_network() -> Option<Sandbox> {
    let sandbox = accepted(OPEN, &closed())?;
    sandbox.renew(["sync"]).expect(0);
    add_guest(&sandbox);
    sandbox.renew(["rollback", "app"]).expect(0).shows(&["so it is not taken back"]);
    sandbox.commit(&[("compose.yaml", OPEN)], "Revert");
    sandbox.renew(["follow", "app"]).expect(0);
    let status = sandbox.renew(["status", "--json"]).shows(&["network_differs"]).json();
    assert_eq!(status["services"][0]["git"], "waiting");
    Some(sandbox)
}

#[test]
fn a_network_that_a_rollback_has_left_is_green_once_it_is_recreated_by_hand() {
    let Some(sandbox) = with_left_network() else { return };
    sandbox.remove_by_force("SANDBOX-guest-guest-1");
    sandbox.compose(["down"]);
    sandbox.compose(["up", "-d"]);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(network(&sandbox), "open");
    sandbox.renew(["wait"]).expect(0);
}

#[test]
fn a_network_that_a_rollback_has_left_is_recreated_with_consent() {
    let Some(sandbox) = with_left_network() else { return };
    sandbox.renew(["accept", "app"]).expect(0);
    let before = sandbox.ids();
    sandbox.plan_then_sync(2).trouble().says("network_in_use", &["-guest"], "nothing was stopped");
    sandbox.only_changed(&before, &[]);
    sandbox.remove_by_force("SANDBOX-guest-guest-1");
    sandbox.plan_then_sync(0);
    assert_eq!(network(&sandbox), "open");
    sandbox.renew(["wait"]).expect(0);
}

#[test]
fn the_refusal_names_the_key_and_the_other_stacks_and_holds_no_healing() {
    let Some(sandbox) = accepted(OPEN, &closed()) else { return };
    add_guest(&sandbox);
    let renamed = format!("{OPEN}networks:\n  default:\n    name: SANDBOX-inner\n");
    sandbox.commit(&[("compose.yaml", &renamed)], "Rename it");
    let cut_off = sandbox.fill("it differs in name; SANDBOX-guest would be cut off");
    sandbox.plan_then_sync(3).output.shows(&[&cut_off, "in a commit of its own"]);
    sandbox.remove_by_force(&sandbox.ids()["web"][0]);
    sandbox.renew(["sync"]).expect(3);
    sandbox.runs(&["db", "guest", "web"]);
}

#[test]
fn a_failed_version_that_stays_for_its_migration_does_not_match_its_revert() {
    let job = "services:\n  job:\n    image: IMAGES/web:1\n    command: ['true']\n";
    let awaits = "  web:\n    depends_on: {job: {condition: service_completed_successfully}}\n";
    let with_job = |stack: &str| stack.replace("services:\n", job).replace("  web:\n", awaits);
    let Some(sandbox) = accepted(&with_job(OPEN), &with_job(&crashing(&closed()))) else { return };
    sandbox.renew(["sync"]).expect(2).logs(&["not rolled back"]);
    sandbox.commit(&[("compose.yaml", &with_job(OPEN))], "Revert");
    sandbox.renew(["sync"]);
    let status = sandbox.renew(["status", "--json"]).json();
    let all = status["services"][0]["compose_services"].as_array().expect("a list");
    assert!(all.len() == 3 && all.iter().all(|it| it["git"] != "matches"), "{status:#}");
}
