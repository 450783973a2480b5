//! A crash beside neighbours that have just started, and that the crashing container does not need.

use serde_json::{Value, json};

use crate::support::{Sandbox, text, wait_for};

const STAY: &str = "trap 'exit 0' TERM; sleep 100000 & wait";

/// A host on which a test would end long before the timeout. Its images expose a port.
fn host() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    ["app:1", "app:2"].into_iter().for_each(|image| sandbox.publish_exposing(image, &[80]));
    let verify = json!({ "timeout": "1h", "soak": "2s" });
    sandbox.config(json!([{ "name": "app", "compose_files": ["compose.yaml"], "verify": verify }]));
    Some(sandbox)
}

fn service(version: u32, script: &str) -> Value {
    json!({
        "image": format!("IMAGES/app:{version}"), "command": ["sh", "-c", script],
        "restart": "unless-stopped", "volumes": ["files:/files"],
    })
}

fn push(sandbox: &Sandbox, services: &Value) {
    let file = json!({ "services": services, "volumes": { "files": {} } });
    sandbox.commit(&[("compose.yaml", &file.to_string())], "Another version");
}

#[test]
fn an_idle_worker_excuses_no_crash() {
    let Some(sandbox) = host().filter(|_| crate::support::needs::root()) else { return };
    push(&sandbox, &json!({ "web": service(1, STAY), "worker": service(1, STAY) }));
    sandbox.renew(["sync"]).expect(0);
    // The soak of the worker would outlast the test too.
    sandbox.amend_config(|config| config["services"][0]["verify"]["soak"] = "1h".into());
    push(&sandbox, &json!({ "web": service(2, "exit 1"), "worker": service(2, STAY) }));
    let _sync = sandbox.start_renew(["sync"]);
    let has_web =
        |is_it: &dyn Fn(&Value) -> bool| sandbox.inspect("web").iter().any(is_it).then_some(());
    wait_for("a crash", 240, || has_web(&|web| web["RestartCount"].as_u64() > Some(0)));
    wait_for("the old version", 240, || {
        has_web(&|web| {
            text(web, "/Config/Image").ends_with("app:1") && web["State"]["Status"] == "running"
        })
    });
}

#[test]
fn a_container_is_started_as_soon_as_its_neighbour_is_ready() {
    let Some(sandbox) = host() else { return };
    push(&sandbox, &json!({ "web": service(1, STAY) }));
    sandbox.renew(["sync"]).expect(0);
    let mut db = service(2, STAY);
    db["healthcheck"] =
        json!({ "test": "[ -e /files/up ]", "interval": "1s", "start_period": "1h" });
    let web = service(2, &format!("[ -e /files/up ] || exit 1; {STAY}"));
    push(&sandbox, &json!({ "web": web, "db": db }));
    let sync = sandbox.start_renew(["sync", "--json"]);
    // After the ninth crash, the engine waits for 25 seconds.
    wait_for("nine crashes", 240, || {
        sandbox.inspect("web").iter().any(|it| it["RestartCount"].as_u64() > Some(8)).then_some(())
    });
    sandbox.trigger(&sandbox.ids()["db"][0], "echo >/files/up");
    sync.finish().expect(0).shows(&["changed"]);
    assert_eq!(
        sandbox.container("web")["RestartCount"],
        0,
        "only a start by renew resets the count"
    );
}
