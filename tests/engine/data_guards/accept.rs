//! `renew accept` lets the next run apply a refused change: exactly that change, and only once.

use std::fs;

use serde_json::json;

use crate::data_guards::mounts::{keeps, write};
use crate::support::Sandbox;

/// A stack on its default network, with data.
const STACK: &str = "\
services:
  cache:
    image: IMAGES/web:1
  db:
    image: IMAGES/db:1
    stop_grace_period: 1s
    volumes:
      - data:/data
      - /scratch
  web:
    image: IMAGES/web:1
    depends_on: [db]
volumes:
  data:
";

const PLACES: [&str; 2] = ["/data", "/scratch"];

fn running() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    for image in ["db:1", "db:2", "web:1"] {
        sandbox.publish(image);
    }
    sandbox.commit(&[("compose.yaml", STACK)], "A stack");
    sandbox.plan_then_sync(0);
    write(&sandbox, &PLACES);
    sandbox.settled();
    Some(sandbox)
}

fn with_label(stack: &str, label: &str) -> String {
    format!("{stack}networks:\n  default:\n    labels: {{colour: {label}}}\n")
}

fn colour(sandbox: &Sandbox) -> String {
    let network = format!("{}_default", sandbox.id);
    sandbox.docker(["network", "inspect", "-f", "{{.Labels.colour}}", &network])
}

/// Fails unless all three compose services run and are connected to the project's network.
#[track_caller]
fn connected(sandbox: &Sandbox) {
    let network = format!("{}_default", sandbox.id);
    let format = "{{len .Containers}}";
    assert_eq!(sandbox.docker(["network", "inspect", "-f", format, &network]), "3");
    sandbox.runs(&["cache", "db", "web"]);
}

const ALL_REFUSED: &str = "
    cache  none  refused
    db     none  refused
    web    none  refused
";
const ALL_RECREATED: &str = "
    cache  recreate  config
    db     recreate  config
    web    recreate  config
";

#[test]
fn a_changed_network_is_applied_to_the_whole_stack_once_it_is_accepted() {
    let Some(sandbox) = running() else { return };
    let before = sandbox.ids();
    sandbox.commit(&[("compose.yaml", &with_label(STACK, "red"))], "A red network");
    sandbox.plan_then_sync(3).assert_actions(ALL_REFUSED).result("app", "refused");
    let plan = sandbox.renew(["plan", "--json"]).expect(0).stdout;
    for words in ["it differs in labels", "in a commit of its own", "accept app"] {
        assert!(plan.contains(&sandbox.fill(words)), "{words}: {plan}");
    }
    let said = sandbox.renew(["accept", "app"]).expect(0).stdout;
    assert!(said.contains("app: accepted: topology: network default"), "{said}");
    sandbox.only_changed(&before, &[]);
    assert_eq!(colour(&sandbox), "<no value>", "accepting changes nothing by itself");
    sandbox.plan_then_sync(0).assert_actions(ALL_RECREATED).result("app", "changed");
    assert_eq!(colour(&sandbox), "red");
    connected(&sandbox);
    keeps(&sandbox, &PLACES);
    sandbox.settled();
    let record = fs::read_to_string(sandbox.state().join("services/app.json")).expect("a record");
    assert!(!record.contains("accepted"), "used up: {record}");
    let nothing = sandbox.renew(["accept", "app"]).expect(0).stdout;
    assert!(nothing.contains("nothing is refused"), "{nothing}");
    sandbox.settled();
}

#[test]
fn an_acceptance_does_not_cover_a_later_commit() {
    let Some(sandbox) = running() else { return };
    let before = sandbox.ids();
    sandbox.commit(&[("compose.yaml", &with_label(STACK, "red"))], "A red network");
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.commit(&[("compose.yaml", &with_label(STACK, "blue"))], "A blue one");
    sandbox.plan_then_sync(3).assert_actions(ALL_REFUSED);
    // Nor does it cover the first change again: the acceptance was dropped when the target differed.
    sandbox.commit(&[("compose.yaml", &with_label(STACK, "red"))], "Red after all");
    sandbox.plan_then_sync(3).assert_actions(ALL_REFUSED);
    sandbox.only_changed(&before, &[]);
}

#[test]
fn a_network_used_by_a_foreign_container_is_not_recreated_and_nothing_stops() {
    let Some(sandbox) = running() else { return };
    let before = sandbox.ids();
    let (network, image) = (format!("{}_default", sandbox.id), sandbox.fill("IMAGES/web:1"));
    let stranger = sandbox.docker(["run", "-d", "--network", &network, &image]);
    sandbox.commit(&[("compose.yaml", &with_label(STACK, "red"))], "A red network");
    sandbox.renew(["accept", "app"]).expect(0);
    let started = |service: &str| sandbox.container(service)["State"]["StartedAt"].clone();
    let since = ["cache", "db", "web"].map(started);
    let sync = sandbox.renew(["sync"]).expect(2);
    assert!(sync.stderr.contains("cannot be recreated"), "{sync}");
    assert_eq!(["cache", "db", "web"].map(started), since, "nothing stopped");
    sandbox.only_changed(&before, &[]);
    sandbox.docker(["rm", "-f", "-v", &stranger]);
    sandbox.plan_then_sync(0).assert_actions(ALL_RECREATED);
    assert_eq!(colour(&sandbox), "red");
    connected(&sandbox);
    keeps(&sandbox, &PLACES);
    sandbox.settled();
}

#[test]
fn the_peers_are_asked_before_the_whole_stack_stops() {
    let Some(sandbox) = running() else { return };
    let before = sandbox.ids();
    let alone = json!({ "peer_urls": ["http://127.0.0.2:9/"], "timeout": "1s" });
    let app = json!({ "name": "app", "compose_files": ["compose.yaml"] });
    let mut asking = app.clone();
    asking["health"] = alone;
    sandbox.config(json!([asking]));
    sandbox.commit(&[("compose.yaml", &with_label(STACK, "red"))], "A red network");
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.plan_then_sync(3).assert_actions(ALL_REFUSED);
    sandbox.only_changed(&before, &[]);
    connected(&sandbox);
    // A stopped container is healed without healthy peers.
    sandbox.docker(["kill", &before["db"][0]]);
    sandbox
        .plan_then_sync(3)
        .assert_actions("cache none refused\n db start stopped\n web none refused");
    sandbox.only_changed(&before, &[]);
    // The acceptance outlasts the refusal by the gate.
    sandbox.config(json!([app]));
    sandbox.plan_then_sync(0).assert_actions(ALL_RECREATED);
    assert_eq!(colour(&sandbox), "red");
    connected(&sandbox);
    sandbox.settled();
}

#[test]
fn a_sync_killed_while_recreating_a_network_is_resumed() {
    let Some(sandbox) = running() else { return };
    let deaf = STACK.replace(
        "    depends_on: [db]\n",
        "    depends_on: [db]\n    stop_grace_period: 3s\n    \
         command: [\"/bin/sh\", \"-c\", \"trap '' TERM; while :; do sleep 1; done\"]\n",
    );
    sandbox.commit(&[("compose.yaml", &deaf)], "A web that does not hear");
    sandbox.plan_then_sync(0);
    sandbox.commit(&[("compose.yaml", &with_label(&deaf, "red"))], "A red network");
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.kill_before_up(["sync"]);
    let left = sandbox.networks_and_volumes();
    assert!(left.iter().all(|(kind, _)| *kind != "network"), "the old one is gone: {left:?}");
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(colour(&sandbox), "red");
    connected(&sandbox);
    keeps(&sandbox, &PLACES);
    sandbox.settled();
}

#[test]
fn a_removed_network_is_recreated() {
    let Some(sandbox) = running() else { return };
    let before = sandbox.ids();
    sandbox.heal_all();
    for service in ["web", "db", "cache"] {
        sandbox.docker(["stop", "-t", "1", &before[service][0]]);
    }
    sandbox.docker(["network", "rm", &format!("{}_default", sandbox.id)]);
    sandbox.plan_then_sync(0).assert_actions(
        "
        cache  start  stopped
        db     start  stopped
        web    start  stopped
    ",
    );
    connected(&sandbox);
    keeps(&sandbox, &PLACES);
    sandbox.settled();
    // A changed definition needs no acceptance once the network is gone.
    for service in ["web", "db", "cache"] {
        sandbox.docker(["stop", "-t", "1", &sandbox.ids()[service][0]]);
    }
    sandbox.docker(["network", "rm", &format!("{}_default", sandbox.id)]);
    sandbox.commit(&[("compose.yaml", &with_label(STACK, "red"))], "A red network");
    sandbox.plan_then_sync(0).assert_actions(ALL_RECREATED);
    assert_eq!(colour(&sandbox), "red");
    connected(&sandbox);
    keeps(&sandbox, &PLACES);
    sandbox.settled();
}

#[test]
fn an_accepted_change_of_a_volume_definition_keeps_the_volume() {
    let Some(sandbox) = running() else { return };
    let volume = format!("{}_data", sandbox.id);
    let made = || sandbox.docker(["volume", "inspect", "-f", "{{.CreatedAt}}", &volume]);
    let since = made();
    let labelled = STACK.replace("  data:\n", "  data:\n    labels: {colour: red}\n");
    sandbox.commit(&[("compose.yaml", &labelled)], "A red volume");
    sandbox.plan_then_sync(3).assert_actions(
        "
        cache  none  settled
        db     none  refused
        web    none  settled
    ",
    );
    let said = sandbox.renew(["accept", "app"]).expect(0).stdout;
    assert!(said.contains("the existing one is kept"), "{said}");
    sandbox.plan_then_sync(0).assert_actions(
        "
        cache  none      settled
        db     recreate  config
        web    none      settled
    ",
    );
    assert_eq!(made(), since, "it is the same volume");
    keeps(&sandbox, &PLACES);
    sandbox.settled();
    // Only another change of it is refused again.
    let newer = labelled.replace("db:1", "db:2");
    sandbox.commit(&[("compose.yaml", &newer)], "db 2");
    sandbox.plan_then_sync(0);
    keeps(&sandbox, &PLACES);
    sandbox.commit(&[("compose.yaml", &newer.replace("red", "blue"))], "A blue volume");
    sandbox.plan_then_sync(3);
    keeps(&sandbox, &PLACES);
}

#[test]
fn a_renamed_volume_is_used_once_accepted_and_the_old_one_stays() {
    let Some(sandbox) = running() else { return };
    let renamed = STACK.replace("data:", "other:").replace("- data:/data", "- other:/data");
    sandbox.commit(&[("compose.yaml", &renamed)], "Another volume");
    let run = sandbox.plan_then_sync(3);
    run.assert_actions("cache none settled\n db none refused\n web none settled");
    let said = sandbox.renew(["accept", "app"]).expect(0).stdout;
    let words = sandbox.fill("db: /data is volume SANDBOX_data and would be volume SANDBOX_other");
    assert!(said.contains(&words), "{said}");
    sandbox
        .plan_then_sync(0)
        .assert_actions("cache none settled\n db recreate config\n web none settled");
    assert_eq!(sandbox.in_db("cat /data/file || echo new"), "new");
    assert_eq!(sandbox.in_volume("SANDBOX_data", "file"), "kept");
    keeps(&sandbox, &["/scratch"]);
    sandbox.settled();
    // The way back is a rename too, and needs its own acceptance.
    sandbox.commit(&[("compose.yaml", STACK)], "Back");
    sandbox.plan_then_sync(3);
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.plan_then_sync(0);
    keeps(&sandbox, &PLACES);
    sandbox.settled();
}

#[test]
fn accept_fails_for_bad_arguments_and_an_unresolvable_stack() {
    let Some(sandbox) = running() else { return };
    let unknown = sandbox.renew(["accept", "ap"]).expect(1);
    assert!(unknown.stderr.contains("did you mean `app`?"), "{unknown}");
    sandbox.renew(["accept"]).expect(64);
    sandbox.renew(["accept", "app", "web"]).expect(1);
    sandbox.commit(&[("compose.yaml", "services: [")], "Broken");
    sandbox.renew(["accept", "app"]).expect(1);
}
