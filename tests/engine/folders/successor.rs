//! A new folder that takes the port of one that leaves, and fails.

use serde_json::json;

use super::repository::discovering;
use crate::support::{Sandbox, free_address, wait_for};

/// A host on which `old` serves, and the lines that publish its port.
fn serving() -> Option<(Sandbox, String)> {
    let sandbox = discovering(&json!({ "on_removed": "down" }))?;
    let port = format!("    ports: ['{}:80']\n", free_address());
    let more = "    volumes: ['./site.conf:/site.conf:ro']\n    depends_on: [cache]\n  cache: {image: 'IMAGES/web:1'}\n";
    sandbox.commit(&[("apps/old/site.conf", "routes")], "A file");
    sandbox.push_stacks(&[("old", &format!("{port}{more}")), ("wiki", "")]);
    sandbox.renew(["sync"]).expect(0);
    sandbox.git(&sandbox.root().join("author"), &["rm", "-r", "apps/old"]);
    Some((sandbox, port))
}

#[test]
fn the_old_stack_runs_again_until_its_successor_works() {
    let Some((sandbox, port)) = serving() else { return };
    let push = |command| {
        sandbox.push_stacks(&[(
            "new",
            &format!("{port}  helper: {{image: 'IMAGES/web:1', restart: 'no'{command}}}\n"),
        )])
    };
    for command in [", command: 'false'", ", command: 'false again'"] {
        push(command);
        sandbox.renew(["sync"]).expect(2).shows(&["rolled_back"]);
        sandbox.runs(&["cache", "old", "wiki"]);
        assert_eq!(sandbox.shell_in("old", "cat /site.conf"), "routes");
    }
    let before = sandbox.ids();
    sandbox.docker(["kill", &before["old"][0]]);
    sandbox.plan_then_sync(2).result("new", "quarantined");
    sandbox.runs(&["cache", "old", "wiki"]);
    sandbox.only_changed(&before, &[]);
    sandbox.renew(["status"]).shows(&["until new works"]);

    push("");
    sandbox.renew(["sync"]).expect(0);
    sandbox.runs(&["helper", "new", "wiki"]);
    assert_eq!(
        sandbox.renew(["status", "--json"]).json()["services"].as_array().map(Vec::len),
        Some(2)
    );
}

#[test]
fn it_comes_back_after_a_kill_and_a_revert_restarts_nothing() {
    let Some((sandbox, port)) = serving() else { return };
    sandbox.push_stacks(&[(
        "new",
        &format!("{port}    healthcheck: {{test: 'false', interval: 1s}}\n"),
    )]);
    let sync = sandbox.start_renew(["sync"]);
    wait_for("the successor", 240, || sandbox.inspect("new").pop());
    sync.kill_alone();
    sandbox.renew(["sync"]).expect(2);
    sandbox.runs(&["cache", "old", "wiki"]);

    let before = sandbox.ids();
    sandbox.push_after("revert --no-commit HEAD");
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &[]);
    sandbox.renew(["sync"]).expect(0);
    sandbox.settled();
}
