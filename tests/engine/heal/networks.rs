//! Healing and networks: a container that lost one, a port or address that is taken, and a network that was
//! made by hand or does not exist yet.

use serde_json::json;

use crate::fixtures::subnet;
use crate::preflight::obstacle::obstacle;
use crate::support::{Sandbox, free_address, needs};
use crate::{THREE, three_pushed, three_running};

/// Returns a stack in which `web` is in its project's network and an external one, and `db` only in the
/// first.
fn connected(sandbox: &Sandbox) -> String {
    let outside = sandbox.fill("SANDBOX_status");
    sandbox.docker(["network", "create", &outside]);
    let stack =
        THREE.replace("web:1\n", "web:1\n    networks: {default: , status: {aliases: [w]}}\n");
    format!("{stack}networks:\n  status: {{external: true, name: SANDBOX_status}}\n")
}

/// Which networks the container of a compose service is in.
fn networks_of(sandbox: &Sandbox, service: &str) -> String {
    let format = "{{range $name, $end := .NetworkSettings.Networks}}{{$name}} {{end}}";
    let name = format!("{}-{service}-1", sandbox.id);
    sandbox.docker(["inspect", "-f", format, &name]).trim().replace(&sandbox.id, "")
}

#[test]
fn a_container_that_lost_a_network_is_recreated() {
    let Some(sandbox) = three_running() else { return };
    let stack = connected(&sandbox);
    sandbox.commit(&[("compose.yaml", &stack)], "Two networks");
    sandbox.plan_then_sync(0);
    sandbox.settled();
    let (own, other) = (sandbox.fill("SANDBOX_default"), sandbox.fill("SANDBOX_status"));
    let [web, db] = ["web", "db"].map(|name| format!("{}-{name}-1", sandbox.id));
    // An additional network that was connected by hand is not drift.
    sandbox.docker(["network", "connect", &other, &db]);
    sandbox.settled();
    let before = sandbox.ids();
    sandbox.docker(["network", "disconnect", &other, &web]);
    let run = sandbox.plan_then_sync(0);
    run.result("app", "changed").assert_actions(
        "
        cache  none      settled
        db     none      settled
        web    recreate  dependent
    ",
    );
    sandbox.only_changed(&before, &["web"]);
    assert_eq!(networks_of(&sandbox, "web"), "_default _status");
    sandbox.settled();
    sandbox.heal_all();
    // A stopped container is not started without its networks, and a running one may have lost all of them.
    sandbox.docker(["stop", "-t", "0", &web]);
    sandbox.docker(["network", "disconnect", &own, &web]);
    for network in [&own, &other] {
        sandbox.docker(["network", "disconnect", network, &db]);
    }
    sandbox.plan_then_sync(0).assert_actions(
        "
        cache  none      settled
        db     recreate  dependent
        web    recreate  dependent
    ",
    );
    assert_eq!(networks_of(&sandbox, "web"), "_default _status");
    assert_eq!(networks_of(&sandbox, "db"), "_default");
    sandbox.settled();
    // Even without its state, renew tells a lost network from one that git adds.
    sandbox.docker(["network", "disconnect", &other, &web]);
    std::fs::remove_dir_all(sandbox.state()).expect("the state");
    sandbox.plan_then_sync(0);
    assert_eq!(networks_of(&sandbox, "web"), "_default _status");
    sandbox.settled();
}

/// The preflight finds it before anything stops, and the target is not quarantined: once the network is
/// gone, the next sync makes the change.
#[test]
fn a_foreign_network_of_the_same_name_blocks_a_change() {
    let Some(sandbox) = three_running() else { return };
    if !sandbox.compose_is_before((5, 4)) {
        return needs::left_out("this compose uses such a network");
    }
    let foreign = sandbox.fill("SANDBOX_back");
    let spare = format!("{}.0/24", subnet(&sandbox, 2));
    sandbox.docker(["network", "create", "--subnet", &spare, &foreign]);
    let stack = format!("{THREE}    networks: [back]\nnetworks:\n  back: {{}}\n");
    obstacle(&sandbox, &stack, ("network_foreign", &["web", &foreign], "external"), || {
        sandbox.docker(["network", "rm", &foreign]);
    });
}

/// After a reboot, the first container to start may take the fixed address of another.
#[test]
fn the_container_that_took_a_fixed_address_is_named() {
    let Some(sandbox) = three_pushed() else { return };
    let net = subnet(&sandbox, 0);
    let stack = format!(
        "services:\n  db: {{image: IMAGES/db:1, restart: always, depends_on: [web]}}\n  web:\n    \
         image: IMAGES/web:1\n    restart: always\n    networks: {{default: {{ipv4_address: \
         {net}.2}}}}\nnetworks:\n  default: {{ipam: {{config: [{{subnet: {net}.0/24}}]}}}}\n"
    );
    sandbox.commit(&[("compose.yaml", &stack)], "A fixed address");
    sandbox.plan_then_sync(0);
    sandbox.settled();
    let before = sandbox.ids();
    let [network, web, db] =
        ["SANDBOX_default", "SANDBOX-web-1", "SANDBOX-db-1"].map(|name| sandbox.fill(name));
    let db_gets = |address: &str| {
        sandbox.docker(["network", "disconnect", &network, &db]);
        sandbox.docker(["network", "connect", "--ip", address, &network, &db]);
    };
    sandbox.heal_all();
    sandbox.docker(["stop", "-t", "0", &web]);
    db_gets(&format!("{net}.2"));
    for _ in 0..2 {
        let told = sandbox.sync_error(2, &[]);
        told.says("address_taken", &["web", &format!("{net}.2"), &db], "another address");
    }
    db_gets(&format!("{net}.3"));
    // The earlier failures cause no back-off: it is started as soon as the address is free.
    sandbox.plan_then_sync(0);
    sandbox.runs(&["db", "web"]);
    sandbox.only_changed(&before, &[]);
}

/// The service that creates a network runs before those that use it, wherever it is listed.
#[test]
fn a_service_that_creates_a_network_runs_before_its_users() {
    let Some(sandbox) = three_pushed() else { return };
    let outer = "networks:\n  proxy: {external: true, name: SANDBOX_proxy}\n";
    let needs = |name: &str| {
        format!("services:\n  {name}:\n    image: IMAGES/web:1\n    networks: [proxy]\n{outer}")
    };
    let makes = "services:\n  proxy:\n    image: IMAGES/db:1\n    networks: [p]\nnetworks:\n  p: {name: \
                 SANDBOX_proxy}\n";
    sandbox.commit(
        &[
            ("SANDBOX-a/compose.yaml", &needs("first")),
            ("SANDBOX-b/compose.yaml", &needs("second")),
            ("SANDBOX-c/compose.yaml", makes),
        ],
        "One makes what two need",
    );
    let files = |names: &[&str]| -> Vec<String> {
        names.iter().map(|name| format!("SANDBOX-{name}/compose.yaml")).collect()
    };
    sandbox.config(json!([
        { "name": "who", "compose_files": files(&["a"]) },
        { "name": "proxy", "compose_files": files(&["c"]) },
    ]));
    // Alone, this service is blocked. The advice must not be to create the network by hand, which would
    // block the service that declares it.
    let alone = sandbox.renew(["sync", "--service", "who"]).expect(2);
    let said = alone.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(
        said.contains("service proxy has yet to create") && !said.contains("network create"),
        "{alone}"
    );
    let planned = sandbox.renew(["plan", "--json"]).expect(0);
    assert!(!planned.stdout.contains("network_missing"), "{planned}");
    let run = sandbox.plan_then_sync(0);
    run.result("who", "changed").result("proxy", "changed");
    sandbox.runs(&["first", "proxy"]);
    sandbox.settled();
    // The same between the stacks of one service.
    sandbox.docker([
        "rm",
        "-f",
        &sandbox.fill("SANDBOX-a-first-1"),
        &sandbox.fill("SANDBOX-c-proxy-1"),
    ]);
    sandbox.docker(["network", "rm", &sandbox.fill("SANDBOX_proxy")]);
    sandbox.config(json!([{ "name": "all", "compose_files": files(&["a", "b", "c"]) }]));
    sandbox.plan_then_sync(0).result("all", "changed");
    sandbox.runs(&["first", "proxy", "second"]);
    sandbox.settled();
}

#[test]
fn one_container_that_cannot_start_does_not_stop_the_healing_of_others() {
    let port = free_address();
    let stack = THREE.replace("cache:1\n", &format!("cache:1\n    ports: [\"{port}:80\"]\n"));
    let Some(sandbox) = Sandbox::open() else { return };
    for image in ["cache:1", "db:1", "web:1"] {
        sandbox.publish(image);
    }
    sandbox.commit(&[("compose.yaml", &stack)], "Begin");
    sandbox.plan_then_sync(0);
    sandbox.settled();
    let before = sandbox.ids();
    sandbox.docker(["kill", &before["cache"][0], &before["db"][0]]);
    let taken = std::net::TcpListener::bind(port).expect("the port again");
    let run = sandbox.plan_then_sync(2);
    run.assert_actions(
        "
        cache  start  stopped
        db     start  stopped
        web    none   settled
    ",
    );
    sandbox.runs(&["db", "web"]);
    drop(taken);
    sandbox.plan_then_sync(0);
    sandbox.runs(&["cache", "db", "web"]);
    sandbox.only_changed(&before, &[]);
    sandbox.settled();
}
