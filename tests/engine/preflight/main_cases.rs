//! The obstacles that any host meets: a port in use, something missing, and a full disk. What is down is
//! healed meanwhile.

use std::net::{TcpListener, UdpSocket};
use std::process::Command;

use serde_json::json;

use super::obstacle::{obstacle, web_with, with_floor};
use crate::support::{Front, Turn, free_address, run, text};
use crate::{THREE, three_running};

#[test]
fn a_port_held_by_a_process_blocks_the_change() {
    let Some(sandbox) = three_running() else { return };
    let (address, other) = (free_address(), free_address());
    let one = address.port();
    let tcp = TcpListener::bind(address).expect("a port");
    let udp = UdpSocket::bind(other).expect("a port");
    let pid = format!("pid {}", std::process::id());
    let stack = web_with(&format!("    ports: ['{address}:80']\n"));
    obstacle(
        &sandbox,
        &stack,
        ("port_taken", &[&format!("{one}/tcp"), "web", &pid], "publish another port"),
        || drop(tcp),
    );
    // A container's own port is no obstacle.
    let kept = stack.replace("    ports", "    labels: [more]\n    ports");
    sandbox.commit(&[("compose.yaml", &kept)], "A label, and the port it has");
    sandbox.plan_then_sync(0);
    sandbox.runs(&["web"]);
    let before = sandbox.ids();
    let stack = web_with(&format!("    ports: ['{other}:80/udp']\n"));
    sandbox.commit(&[("compose.yaml", &stack)], "Another port");
    let told = sandbox.sync_error(2, &[]);
    told.says("port_taken", &[&format!("{}/udp", other.port()), &pid], "stop the current holder");
    assert_eq!(sandbox.ids()["web"], before["web"]);
    sandbox.runs(&["web"]);
    drop(udp);
    sandbox.plan_then_sync(0);
    sandbox.settled();
}

#[test]
fn a_container_that_starts_during_the_check_does_not_block_its_own_port() {
    let Some(sandbox) = three_running() else { return };
    let stack = web_with(&format!("    ports: ['{}:80']\n", free_address()));
    sandbox.commit(&[("compose.yaml", &stack)], "A port");
    sandbox.host_pull();
    sandbox.compose(["up", "--no-start", "web"]);
    let id = text(&sandbox.container("web"), "/Id").to_owned();
    let (socket, engine) = (sandbox.root().join("engine.sock"), sandbox.engine_socket().to_owned());
    // The start ends after the engine has said that nobody publishes the port.
    let _front = Front::unix(&socket, sandbox.engine_socket().as_ref(), move |line, _| {
        let mut start = Command::new("docker");
        start.args(["--host", &format!("unix://{engine}"), "start", &id]);
        match line.contains("publish") {
            true => Turn::Then(Box::new(|| drop(run(start).expect(0)))),
            false => Turn::Pass,
        }
    });
    sandbox.amend_config(|it| {
        it["docker"] = json!({ "host": format!("unix://{}", socket.display()) });
        // Compose by hand has stopped the old container, which by default would stay so.
        it["defaults"]["heal"] = "all".into();
    });
    sandbox.renew(["sync"]).expect(0);
    sandbox.runs(&["web"]);
}

#[test]
fn a_missing_external_network_blocks_the_change() {
    let Some(sandbox) = three_running() else { return };
    let name = sandbox.fill("SANDBOX_shared");
    let stack = format!(
        "{}networks:\n  back:\n    name: SANDBOX_shared\n    external: true\n",
        web_with("    networks: [default, back]\n")
    );
    let way = format!("docker network create {name}");
    obstacle(&sandbox, &stack, ("network_missing", &["web", &name], &way), || {
        sandbox.docker(["network", "create", &name]);
    });
}

#[test]
fn a_missing_device_or_bind_source_blocks_the_change() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    let stack = web_with("    devices: ['/dev/renew-none:/dev/x']\n");
    sandbox.commit(&[("compose.yaml", &stack)], "A device");
    let run = sandbox.plan_then_sync(2);
    run.trouble().says("device_missing", &["web", "/dev/renew-none"], "devices:");
    sandbox.only_changed(&before, &[]);
    sandbox.runs(&["cache", "db", "web"]);
    let path = sandbox.root().join("data").display().to_string();
    let bind = format!(
        "    volumes:\n      - type: bind\n        source: {path}\n        target: /data\n        \
         bind: {{create_host_path: false}}\n"
    );
    obstacle(
        &sandbox,
        &web_with(&bind),
        ("mount_missing", &["web", &path], "on this host"),
        || std::fs::create_dir(&path).expect("a folder"),
    );
}

#[test]
fn a_pull_below_the_floor_is_blocked_and_healing_continues() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    sandbox.publish("web:2");
    sandbox.commit(&[("compose.yaml", &THREE.replace("web:1", "web:2"))], "Another web");
    sandbox.docker(["kill", &before["db"][0]]);
    with_floor(&sandbox, "9000TiB");
    let planned = sandbox.renew(["plan", "--json"]).expect(0).json();
    assert_eq!(planned["services"][0]["error"]["reason"], "disk_low");
    let run = sandbox.plan_then_sync(2);
    run.assert_actions(
        "
        cache  none      settled
        db     start     stopped
        web    none      blocked
    ",
    );
    run.result("app", "failed");
    sandbox.runs(&["cache", "db", "web"]);
    sandbox.only_changed(&before, &[]);
    let image = sandbox.fill("IMAGES/web:2");
    let there = sandbox.docker(["images", "-q", &image]);
    assert!(there.is_empty(), "{image} was pulled: {there}");
    let refused = sandbox.renew(["sync", "--json"]).expect(2).json();
    let error = &refused["services"][0]["error"];
    assert_eq!(error["reason"], "disk_low");
    let said = error["message"].as_str().unwrap_or_default();
    let root = sandbox.docker(["info", "--format", "{{.DockerRootDir}}"]);
    for part in [image.as_str(), root.as_str(), "less free than disk_floor"] {
        assert!(said.contains(part), "{part} is not in {said}");
    }

    // 0 disables the floor. With nothing to pull, a high floor is only announced, and once.
    with_floor(&sandbox, "0");
    sandbox.plan_then_sync(0).result("app", "changed");
    sandbox.only_changed(&before, &["web"]);
    sandbox.settled();
    with_floor(&sandbox, "9000TiB");
    sandbox.renew(["sync"]).expect(0).shows(&["app: ok", "less than disk_floor"]);
    assert_eq!(sandbox.renew(["sync"]).expect(0).stdout, "");
    sandbox.only_changed(&before, &["web"]);
}

const QUIET: &str = "    environment: {LEVEL: quiet}\n";

/// The stack with this definition of `web`.
fn web(image: &str, more: &str) -> String {
    THREE.replace("    image: IMAGES/web:1\n", &format!("    image: IMAGES/{image}\n{more}"))
}

#[test]
fn a_blocked_service_is_healed_from_the_current_release() {
    let Some(sandbox) = three_running() else { return };
    sandbox.commit(&[("compose.yaml", &web("web:1", QUIET))], "Quiet");
    sandbox.plan_then_sync(0);
    let address = free_address();
    let held = std::net::TcpListener::bind(address).expect("a port");
    let loud = "    environment: {LEVEL: loud}\n";
    let targets = [
        (2, "image_not_found", web("no-such:1", loud)),
        (1, "unset_variable", web("web:1", "    environment: {LEVEL: \"loud ${NOPE}\"}\n")),
        (2, "port_taken", web("web:1", &format!("{loud}    ports: ['{address}:80']\n"))),
    ];
    for (code, reason, stack) in &targets {
        sandbox.commit(&[("compose.yaml", stack)], reason);
        let before = sandbox.ids();
        let synced = |how: &str| {
            let run = sandbox.renew(["sync", "--json"]).expect(*code).json();
            assert_eq!(run["services"][0]["error"]["reason"], *reason, "{how}: {run:#}");
            assert_eq!(run["services"][0]["result"], "failed", "{how}: {run:#}");
            let actions = run["services"][0]["actions"].as_array().expect("actions");
            let web = actions.iter().find(|one| one["compose_service"] == "web");
            web.expect("web").clone()
        };
        synced("it runs");
        sandbox.only_changed(&before, &[]);
        sandbox.docker(["kill", &before["web"][0]]);
        let action = synced("it is stopped");
        assert_eq!((&action["action"], &action["reason"]), (&"start".into(), &"stopped".into()));
        assert!(
            action["detail"].to_string().contains("deferred until it is no longer blocked: "),
            "{action}"
        );
        sandbox.only_changed(&before, &[]);
        sandbox.runs(&["web"]);
        sandbox.remove_by_force(&before["web"][0]);
        let action = synced("it is gone");
        assert_eq!((&action["action"], &action["reason"]), (&"start".into(), &"missing".into()));
        sandbox.only_changed(&before, &["web"]);
        sandbox.runs(&["web"]);
        assert!(sandbox.has_env("web", "LEVEL=quiet"), "as it was");
    }
    // The plan predicts the same heal.
    sandbox.docker(["kill", &sandbox.ids()["web"][0]]);
    sandbox
        .plan_then_sync(2)
        .assert_actions("cache none settled\n db none settled\n web start stopped");
    drop(held);
    sandbox
        .plan_then_sync(0)
        .assert_actions("cache none settled\n db none settled\n web recreate config");
    assert!(sandbox.has_env("web", "LEVEL=loud"));
    sandbox.settled();
}
