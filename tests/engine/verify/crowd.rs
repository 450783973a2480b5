//! A crash on a network with other containers.

use serde_json::{Value, json};

use crate::support::{Front, Sandbox, Turn};

#[test]
fn a_starting_stranger_with_uploads_excuses_no_crash() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let image = sandbox.fill("IMAGES/web:1");
    let push = |web: Value| {
        let file = json!({ "services": { "web": web } });
        sandbox.commit(&[("compose.yaml", &file.to_string())], "Another version");
    };
    push(json!({ "image": image }));
    sandbox.renew(["sync"]).expect(0);
    // A command that takes as long as this timeout fails the test.
    sandbox.amend_config(|it| it["defaults"]["verify"]["timeout"] = "1h".into());
    let slow = "run -d --name SANDBOX-gallery --network SANDBOX_default --health-cmd false \
                --health-start-period 1h -v SANDBOX-uploads:/uploads IMAGES/web:1";
    sandbox.docker(sandbox.fill(slow).split(' '));
    push(json!({ "image": image, "command": "sh -c 'exit 1'", "restart": "always" }));
    sandbox.renew(["sync", "--json"]).expect(2).shows(&["rolled_back"]);
}

#[test]
fn a_neighbour_that_was_up_before_the_old_version_is_not_inspected_after_a_crash() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let [network, image] = ["SANDBOX_proxy", "IMAGES/web:1"].map(|name| sandbox.fill(name));
    sandbox.docker(["network", "create", &network]);
    let start = |name| {
        sandbox.docker(["run", "-d", "--name", &sandbox.fill(name), "--network", &network, &image])
    };
    let push = |web: Value| {
        let networks = json!({ "default": { "name": network, "external": true } });
        let file = json!({ "services": { "web": web }, "networks": networks });
        sandbox.commit(&[("compose.yaml", &file.to_string())], "Another version");
    };
    let old = start("SANDBOX-old");
    // The engine rounds a listed uptime down, by up to a minute.
    std::thread::sleep(std::time::Duration::from_secs(60));
    push(json!({ "image": image }));
    sandbox.renew(["sync"]).expect(0);

    let socket = sandbox.root().join("engine.sock");
    let engine = Front::unix(&socket, sandbox.engine_socket().as_ref(), |_, _| Turn::Pass);
    sandbox.amend_config(|it| it["defaults"]["verify"]["timeout"] = "1h".into());
    sandbox.amend_config(|it| {
        it["docker"] = json!({ "host": format!("unix://{}", socket.display()) })
    });
    push(json!({ "image": image, "command": "sh -c 'exit 1'", "restart": "always" }));
    let young = start("SANDBOX-young");
    sandbox.renew(["sync", "--json"]).expect(2).shows(&["rolled_back"]);
    let was_inspected = |id: &str| engine.asked().iter().any(|line| line.contains(id.trim()));
    assert_eq!([was_inspected(&old), was_inspected(&young)], [false, true]);
}
