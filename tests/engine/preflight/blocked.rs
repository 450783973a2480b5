//! A blocked target. Containers that are down are healed from the current release, and compose services that
//! the obstacle does not affect are still changed.

use serde_json::json;

use crate::support::{Sandbox, free_address, wait_for};
use crate::three_running;

#[test]
fn an_unset_variable_blocks_no_other_stack() {
    let Some(sandbox) = Sandbox::open() else { return };
    for image in ["web:1", "db:1", "db:2"] {
        sandbox.publish(image);
    }
    let one = "services:\n  one:\n    image: IMAGES/web:1\n    environment: {A: first}\n";
    let two = |tag: &str| format!("services:\n  two:\n    image: IMAGES/db:{tag}\n");
    sandbox.config(json!([{
        "name": "app", "compose_files": ["SANDBOX-a/compose.yaml", "SANDBOX-b/compose.yaml"],
    }]));
    let push = |one: &str, two: &str| {
        let files = [("SANDBOX-a/compose.yaml", one), ("SANDBOX-b/compose.yaml", two)];
        sandbox.commit(&files, "Both")
    };
    push(one, &two("1"));
    sandbox.plan_then_sync(0);
    push(&one.replace("first", "second"), &two("1"));
    sandbox.plan_then_sync(0);
    let before = sandbox.ids();
    push(&one.replace("first", "\"${NOPE}\""), &two("2"));
    let run = sandbox.plan_then_sync(1);
    run.assert_actions("one none blocked\n two recreate image");
    assert_eq!(run.trouble().reason, "unset_variable");
    sandbox.only_changed(&before, &["two"]);
    assert!(sandbox.version("two").starts_with("db:2 "), "pulled and recreated");
    // Nor does it block `renew rollback`.
    sandbox.renew(["rollback", "app"]).expect(0);
    sandbox.runs(&["one", "two"]);
    assert!(sandbox.version("two").starts_with("db:1 "));
}

/// `db` is healthy while the file `/well` is not empty, and `web` needs a healthy `db`.
const NEEDS_HEALTHY_DB: &str = "\
services:
  db:
    image: IMAGES/db:1
    restart: always
    command: [\"/bin/sh\", \"-c\", \"echo yes >/well; while :; do sleep 1; done\"]
    stop_grace_period: 0s
    healthcheck: {test: [\"CMD-SHELL\", \"[ -s /well ]\"], interval: 1s, retries: 1}
  web:
    image: IMAGES/web:1
    depends_on: {db: {condition: service_healthy}}
";

#[test]
fn a_container_is_not_stopped_while_its_dependency_is_unhealthy_or_blocked() {
    let Some(sandbox) = Sandbox::open() else { return };
    for image in ["web:1", "db:1"] {
        sandbox.publish(image);
    }
    sandbox.commit(&[("compose.yaml", NEEDS_HEALTHY_DB)], "A stack");
    sandbox.plan_then_sync(0);
    let before = sandbox.ids();
    let louder = |stack: &str| stack.replace("IMAGES/web:1", "IMAGES/web:1\n    labels: [loud]");
    let db = before["db"][0].clone();
    sandbox.docker(["exec", &db, "sh", "-c", ": >/well"]);
    wait_for("an unhealthy db", 300, || {
        (sandbox.container("db")["State"]["Health"]["Status"] == "unhealthy").then_some(())
    });
    sandbox.commit(&[("compose.yaml", &louder(NEEDS_HEALTHY_DB))], "A label");
    let run = sandbox.plan_then_sync(2);
    assert_eq!(run.trouble().reason, "not_reached");
    sandbox.only_changed(&before, &[]);
    sandbox.docker(["exec", &db, "sh", "-c", "echo yes >/well"]);
    wait_for("a healthy db", 300, || {
        (sandbox.container("db")["State"]["Health"]["Status"] == "healthy").then_some(())
    });
    sandbox.plan_then_sync(0).assert_actions("db none settled\n web recreate config");

    // A dependency that is down and blocked also holds the change back.
    let address = free_address();
    let port = format!("    ports: ['{address}:80']\n    healthcheck");
    let published = louder(NEEDS_HEALTHY_DB).replace("    healthcheck", &port);
    sandbox.commit(&[("compose.yaml", &published)], "A port");
    sandbox.plan_then_sync(0);
    let before = sandbox.ids();
    sandbox.remove_by_force(&before["db"][0]);
    let held = std::net::TcpListener::bind(address).expect("a port");
    sandbox.commit(&[("compose.yaml", &published.replace("loud", "louder"))], "A label");
    let run = sandbox.plan_then_sync(2);
    assert_eq!(run.trouble().reason, "port_taken");
    sandbox.only_changed(&before, &["db"]);
    drop(held);
    sandbox.plan_then_sync(0).assert_actions("db start missing\n web recreate config");
    sandbox.settled();
}

#[test]
fn healing_works_despite_a_missing_ssh_key_or_an_unfinished_merge() {
    let Some(sandbox) = three_running() else { return };
    let config = |repo: serde_json::Value| {
        let services = json!([{ "name": "app", "compose_files": ["compose.yaml"] }]);
        let config = json!({ "repo": repo, "state_dir": "state", "services": services });
        sandbox.write("renew.json", &config.to_string());
    };
    let heals = |reason: &str| {
        let before = sandbox.ids();
        sandbox.docker(["kill", &before["web"][0]]);
        let run = sandbox.plan_then_sync(1);
        run.assert_actions("cache none settled\n db none settled\n web start stopped");
        assert_eq!(run.trouble().reason, reason);
        sandbox.only_changed(&before, &[]);
    };
    // A missing ssh key.
    config(json!({ "dir": sandbox.id, "ssh_key_file": "no-such-key" }));
    heals("git_credentials");
    // An unfinished merge.
    config(json!({ "dir": sandbox.id }));
    let git = |args: &[&str]| sandbox.git(&sandbox.host, args);
    let blob = git(&["rev-parse", "HEAD:compose.yaml"]);
    let sides: String =
        (1..4).map(|side| format!("100644 {blob} {side}\tcompose.yaml\n")).collect();
    sandbox.write("sides", &sides);
    let sides = sandbox.root().join("sides");
    git(&["rm", "-q", "--cached", "compose.yaml"]);
    let conflict = format!("git update-index --index-info <{}", sides.display());
    git(&["-c", &format!("alias.conflict=!{conflict}"), "conflict"]);
    heals("unmerged");
    git(&["reset", "-q", "--hard"]);
    sandbox.settled();
}

#[test]
fn a_blocked_migration_does_not_run_its_old_version_again() {
    let Some(sandbox) = Sandbox::open() else { return };
    for image in ["web:1", "db:1"] {
        sandbox.publish(image);
    }
    let root = sandbox.root().display();
    let stack = |level: &str, more: &str| {
        format!(
            "services:\n  migrate:\n    image: IMAGES/db:1\n    command: [sh, -c, \"echo {level} \
             >>/out/ran\"]\n    volumes: [\"{root}/out:/out\"]\n{more}  web:\n    image: \
             IMAGES/web:1\n    labels: [{level}]\n    depends_on: {{migrate: {{condition: \
             service_completed_successfully}}}}\n"
        )
    };
    std::fs::create_dir(sandbox.root().join("out")).expect("a folder");
    let ran = || std::fs::read_to_string(sandbox.root().join("out/ran")).expect("it ran");
    sandbox.commit(&[("compose.yaml", &stack("one", ""))], "One");
    sandbox.plan_then_sync(0);
    let before = sandbox.ids();
    let lost = "    networks: [lost]\n";
    let outside = "networks:\n  lost: {external: true, name: SANDBOX-lost}\n";
    let unset = "    environment: {A: \"${NOPE}\"}\n";
    for (code, text) in [(2, stack("two", lost) + outside), (1, stack("two", unset))] {
        sandbox.commit(&[("compose.yaml", &text)], "Two");
        for _ in 0..2 {
            sandbox.plan_then_sync(code).assert_actions("migrate none blocked\n web none blocked");
            sandbox.only_changed(&before, &[]);
            assert_eq!(ran(), "one\n");
        }
    }
    sandbox.commit(&[("compose.yaml", &stack("two", ""))], "Two");
    sandbox.plan_then_sync(0);
    assert_eq!(ran(), "one\ntwo\n");
    sandbox.settled();
}
