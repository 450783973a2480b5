//! A rollback takes a changed network back too.

use serde_json::json;

use crate::support::Sandbox;

/// The database has data, and no tie to web but the network.
const OPEN: &str = "\
services:
  db:
    image: IMAGES/db:1
    restart: always
    stop_grace_period: 0s
    volumes: [data:/data]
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
    let sandbox = Sandbox::open()?;
    for image in ["db:1", "db:2", "web:1"] {
        sandbox.publish(image);
    }
    let verify = json!({ "soak": "2s", "probation": "10m" });
    sandbox.config(json!([{ "name": "app", "compose_files": ["compose.yaml"], "verify": verify }]));
    sandbox.commit(&[("compose.yaml", first)], "A stack");
    sandbox.renew(["sync"]).expect(0);
    sandbox.commit(&[("compose.yaml", second)], "Another network");
    sandbox.renew(["accept", "app"]).expect(0).shows(&["network default"]);
    Some(sandbox)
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
    let numbered = |stack: &str, net: &str| {
        let address = format!("  web:\n    networks: {{default: {{ipv4_address: {net}.9}}}}\n");
        stack.replace("  web:\n", &address)
            + &format!("    ipam: {{config: [subnet: {net}.0/24]}}\n")
    };
    let first = numbered(&format!("{OPEN}networks:\n  default:\n"), "10.213.71");
    let Some(sandbox) = accepted(&first, &numbered(&closed(), "10.213.72")) else { return };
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
    let web = &sandbox.ids()["web"][0];
    sandbox.docker(["exec", web, "sh", "-c", ": >/broken"]);
    sandbox.docker(["restart", web]);
    crate::support::wait_for("three crashes", 120, || {
        (sandbox.container("web")["RestartCount"].as_u64()? > 3).then_some(())
    });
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
