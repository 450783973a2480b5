//! Preflight finds a resource that the host or the engine lacks before any container stops. The target is not
//! quarantined: once the resource exists, the next run makes the change.

use std::process::Command;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::fixtures::subnet;
use crate::preflight::obstacle::{obstacle, web_with};
use crate::support::{Sandbox, run, wait_for};
use crate::{THREE, three_pushed, three_running};

/// Attaches `web` to the extra network `back`, with these settings for its endpoint and for the network.
fn in_back(end: &str, network: &str) -> String {
    let networks = format!("    networks: {{default: , back: {{{end}}}}}\n");
    format!("{}networks:\n  back: {{{network}}}\n", web_with(&networks))
}

#[test]
fn a_subnet_in_use_blocks_the_change() {
    let Some(sandbox) = three_running() else { return };
    let (theirs, net) = (sandbox.fill("SANDBOX_theirs"), subnet(&sandbox, 0));
    let whole = format!("{net}.0/24");
    let label = "com.docker.compose.project=elsewhere";
    sandbox.docker(["network", "create", "--subnet", &whole, "--label", label, &theirs]);
    // An overlap is enough.
    let part = format!("{net}.128/25");
    let stack = in_back("", &format!("ipam: {{config: [{{subnet: {part}}}]}}"));
    let way = format!("docker network rm {theirs}");
    let says = ["web", &part, &theirs, "project elsewhere"];
    obstacle(&sandbox, &stack, ("subnet_taken", &says, &way), || {
        sandbox.docker(["network", "rm", &theirs]);
    });
}

#[test]
fn an_address_held_by_another_container_blocks_the_change() {
    let Some(sandbox) = three_running() else { return };
    let (back, net) = (sandbox.fill("SANDBOX_back"), subnet(&sandbox, 0));
    sandbox.docker(["network", "create", "--subnet", &format!("{net}.0/24"), &back]);
    let (name, image) = (sandbox.fill("SANDBOX-stranger"), sandbox.fill("IMAGES/db:1"));
    let address = format!("{net}.7");
    let stranger = ["run", "-d", "--name", &name, "--network", &back, "--ip", &address, &image];
    let stranger = sandbox.docker(stranger);
    let external = "external: true, name: SANDBOX_back";
    let stack = in_back(&format!("ipv4_address: {address}"), external);
    let says = ["web", &address, &back, &name, &stranger[..12]];
    obstacle(&sandbox, &stack, ("address_taken", &says, "another address"), || {
        sandbox.remove_by_force(&stranger);
    });
    // The gateway's address is taken too.
    let web = sandbox.ids()["web"].clone();
    let gateway = format!("{net}.1");
    let stack = in_back(&format!("ipv4_address: {gateway}"), external);
    sandbox.commit(&[("compose.yaml", &stack)], "The address of the gateway");
    let told = sandbox.sync_error(2, &[]);
    told.says("address_taken", &["web", &gateway, "network itself"], "another address");
    assert_eq!(sandbox.ids()["web"], web);
    sandbox.runs(&["cache", "db", "web"]);
}

#[test]
fn an_address_outside_its_subnet_blocks_the_change() {
    let Some(sandbox) = three_running() else { return };
    let back = sandbox.fill("SANDBOX_back");
    let [is, meant] = [0, 1].map(|n| subnet(&sandbox, n));
    let create = |net: &str| {
        sandbox.docker(["network", "create", "--subnet", &format!("{net}.0/24"), &back]);
    };
    create(&is);
    let address = format!("{meant}.7");
    let stack = in_back(&format!("ipv4_address: {address}"), "external: true, name: SANDBOX_back");
    let says = ["web", &address, &back, &format!("{is}.0/24")];
    obstacle(&sandbox, &stack, ("address_outside", &says, "subnet:"), || {
        sandbox.docker(["network", "rm", &back]);
        create(&meant);
    });
}

#[test]
fn a_missing_device_file_blocks_the_change() {
    let Some(sandbox) = three_running() else { return };
    let device = sandbox.root().join("stick").display().to_string();
    let stack = web_with(&format!("    devices: ['{device}:/dev/stick']\n"));
    obstacle(&sandbox, &stack, ("device_missing", &["web", &device], "devices:"), || {
        let mut attach = Command::new("mknod");
        attach.args([&device, "c", "1", "3"]);
        run(attach).expect(0);
    });
}

/// A CDI device, which the engine looks up by name. A test must not change the engine's list of those.
#[test]
fn a_device_unknown_to_the_engine_blocks_the_change() {
    let Some(sandbox) = three_running() else { return };
    let device = "example.com/stick=one";
    let stack = web_with(&format!("    devices: ['{device}']\n"));
    obstacle(&sandbox, &stack, ("device_missing", &["web", device], "docker info"), || {
        let without = web_with("    labels: [changed]\n")
            .replace("cache:1\n", "cache:1\n    labels: [changed]\n");
        sandbox.commit(&[("compose.yaml", &without)], "Without it");
    });
}

/// Covers each key that names another container. Compose would notice the missing container only after it has
/// removed the old `web`.
#[test]
fn a_reference_to_a_missing_container_blocks_the_change() {
    let Some(sandbox) = three_running() else { return };
    let (name, image) = (sandbox.fill("SANDBOX-other"), sandbox.fill("IMAGES/db:1"));
    let lines = [
        "network_mode: \"container:SANDBOX-other\"",
        "ipc: \"container:SANDBOX-other\"",
        "pid: \"container:SANDBOX-other\"",
        "volumes_from: [\"container:SANDBOX-other:ro\"]",
        "network_mode: bridge\n    external_links: [\"SANDBOX-other:x\"]",
    ];
    for (number, line) in lines.iter().enumerate() {
        let stack = web_with(&format!("    {line}\n"));
        let stack = stack.replace("db:1\n", &format!("db:1\n    labels: [n{number}]\n"));
        sandbox.commit(&[("compose.yaml", &stack)], line);
        let before = sandbox.ids();
        let run = sandbox.plan_then_sync(2);
        run.assert_actions("cache none settled\n db recreate config\n web none blocked");
        run.trouble().says("container_missing", &["web", &name, "does not exist"], "correct");
        sandbox.only_changed(&before, &["db"]);
        let other = ["run", "-d", "--ipc", "shareable", "--name", &name, &image];
        let other = sandbox.docker(other);
        sandbox
            .plan_then_sync(0)
            .assert_actions("cache none settled\n db none settled\n web recreate config");
        sandbox.settled();
        // A stopped container is enough only for `volumes_from`.
        sandbox.docker(["stop", "-t", "0", &other]);
        let louder = stack.replace("web:1\n", "web:1\n    labels: [louder]\n");
        sandbox.commit(&[("compose.yaml", &louder)], "A label");
        let before = sandbox.ids();
        if line.starts_with("volumes_from") {
            sandbox.plan_then_sync(0);
            sandbox.only_changed(&before, &["web"]);
        } else {
            let run = sandbox.plan_then_sync(2);
            let way = format!("docker start {name}");
            run.trouble().says("container_missing", &["web", &name, "does not run"], &way);
            sandbox.only_changed(&before, &[]);
        }
        sandbox.remove_by_force(&other);
        sandbox.commit(&[("compose.yaml", &stack.replace(line, "labels: [plain]"))], "Alone");
        sandbox.plan_then_sync(0);
    }
}

/// If another service in renew.json creates the container, that service runs first.
#[test]
fn a_service_runs_after_the_one_whose_container_it_references() {
    let Some(sandbox) = three_pushed() else { return };
    let guest = "services:\n  guest:\n    image: IMAGES/web:1\n    network_mode: \
                 container:SANDBOX-b-house-1\n";
    let house = "services:\n  house:\n    image: IMAGES/db:1\n";
    let files = [("SANDBOX-a/compose.yaml", guest), ("SANDBOX-b/compose.yaml", house)];
    sandbox.commit(&files, "One lives with the other");
    sandbox.config(json!([
        { "name": "guest", "compose_files": ["SANDBOX-a/compose.yaml"] },
        { "name": "house", "compose_files": ["SANDBOX-b/compose.yaml"] },
    ]));
    let alone = sandbox.renew(["sync", "--service", "guest"]).expect(2);
    let said = alone.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(said.contains("service house makes it"), "{alone}");
    sandbox.plan_then_sync(0).result("guest", "changed").result("house", "changed");
    sandbox.runs(&["guest", "house"]);
    sandbox.settled();
}

#[test]
fn a_missing_network_in_network_mode_blocks_the_change() {
    let Some(sandbox) = three_running() else { return };
    let name = sandbox.fill("SANDBOX_lan");
    let stack = web_with("    network_mode: SANDBOX_lan\n");
    let way = format!("docker network create {name}");
    obstacle(&sandbox, &stack, ("network_missing", &["web", &name], &way), || {
        sandbox.docker(["network", "create", &name]);
    });
}

/// [`THREE`] on a private engine that the test may reconfigure. Its containers survive an engine restart.
fn on_an_engine_of_their_own() -> Option<(Sandbox, String)> {
    let mut sandbox = Sandbox::open()?;
    sandbox.on_an_engine_with(64, &live_restore());
    let config = std::fs::read_to_string(sandbox.root().join("renew.json")).expect("a config");
    sandbox.write("renew.json", &config.replacen('{', "{\"disk_floor\":\"0\",", 1));
    for image in ["cache:1", "db:1", "web:1"] {
        sandbox.publish(image);
    }
    let stack = THREE.replace("    image", "    network_mode: none\n    image");
    sandbox.commit(&[("compose.yaml", &stack)], "Three services");
    sandbox.plan_then_sync(0);
    sandbox.settled();
    Some((sandbox, stack))
}

fn live_restore() -> Value {
    json!({ "live-restore": true })
}

#[test]
fn a_missing_runtime_blocks_the_change() {
    let Some((sandbox, stack)) = on_an_engine_of_their_own() else { return };
    let stack = format!("{stack}    runtime: careful\n");
    let says = ["web", "careful", "runc"];
    obstacle(&sandbox, &stack, ("runtime_missing", &says, "daemon.json"), || {
        let mut config = live_restore();
        config["runtimes"] = json!({ "careful": { "path": "runc" } });
        sandbox.own_engine().reconfigure(&config);
        wait_for("the engine to know it", 300, || {
            sandbox.docker(["info", "-f", "{{json .Runtimes}}"]).contains("careful").then_some(())
        });
    });
}

#[test]
fn a_missing_gpu_driver_blocks_the_change() {
    let Some((sandbox, stack)) = on_an_engine_of_their_own() else { return };
    let gpu = "{driver: nvidia, count: 1, capabilities: [gpu]}";
    let stack =
        format!("{stack}    deploy: {{resources: {{reservations: {{devices: [{gpu}]}}}}}}\n");
    let says = ["web", "GPU"];
    obstacle(&sandbox, &stack, ("device_missing", &says, "restart the engine"), || {
        let engine = sandbox.own_engine();
        engine.install("nvidia-container-runtime-hook", "#!/bin/sh\n");
        engine.end(Signal::TERM);
        engine.start();
    });
}
