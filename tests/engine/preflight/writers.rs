//! The cases in which renew asks an engine who writes a folder, for the tests of several engines.

use serde_json::json;

use crate::fixtures::shell;
use crate::support::{Sandbox, wait_for};

/// Notes in `/data/two` that it has started beside another writer.
const WRITER: &str = "trap 'rm /data/lock; exit' TERM; [ ! -e /data/lock ] || echo >/data/two; \
                      echo >/data/lock; echo >>/data/starts; while :; do sleep 0.1; done";

/// Fails unless renew, on the engine at `socket`, starts neither a second copy of a stack nor the taker of a folder
/// beside its writer.
pub fn finds_the_writers_of_a_folder(sandbox: &Sandbox, socket: &str) {
    sandbox.publish("db:1");
    let data = sandbox.root().join("data");
    let idle = json!({ "image": "IMAGES/db:1", "network_mode": "none" });
    let mut db = idle.clone();
    db["command"] = json!(["sh", "-c", WRITER]);
    db["volumes"] = json!([format!("{}:/data", data.display())]);
    let with = json!({ "services": { "idle": idle, "db": db } }).to_string();
    let without = json!({ "services": { "idle": idle } }).to_string();
    let [taker, giver] = ["SANDBOX-taker/compose.yaml", "SANDBOX-giver/compose.yaml"];
    sandbox.commit(&[(taker, &without), (giver, &with)], "Two stacks");
    sandbox.host_pull();
    sandbox.config(json!([
        { "name": "taker", "compose_files": [taker] },
        { "name": "giver", "compose_files": [giver], "remove_orphans": true },
    ]));
    sandbox.amend_config(|config| config["docker"] = json!({ "host": format!("unix://{socket}") }));
    let starts = |n: u64| {
        let has_started = || data.join("starts").metadata().is_ok_and(|file| file.len() == n);
        wait_for("the writer", 300, || has_started().then_some(()));
        assert!(!data.join("two").exists(), "two containers have written one folder");
    };

    let twin = format!("docker compose -p SANDBOX-twin -f SANDBOX/{giver}");
    shell(sandbox, &format!("mkdir data; {twin} up -d db"));
    starts(1);
    let run = sandbox.renew(["sync", "--json"]).expect(2).json();
    assert_eq!(run["services"][1]["error"]["reason"], "runs_already", "{run}");
    shell(sandbox, &format!("{twin} down"));
    sandbox.renew(["sync"]).expect(0);
    starts(2);

    sandbox.commit(&[(taker, &with), (giver, &without)], "The folder changes its stack");
    sandbox.renew(["sync"]).expect(0);
    starts(3);
}
