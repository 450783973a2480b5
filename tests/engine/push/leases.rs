//! Pushes to three hosts that share one lease slot in a real etcd.

use serde_json::json;

use super::{dying_stack, shell, stack};
use crate::support::{EtcdCluster, Running, Sandbox, free_address};

/// Keeps the slot of h1 and h2 for as long as the file `hold` exists.
const SCRIPT: &str = "#!/bin/sh
case $PWD in *-h0) exit ;; esac
while [ -e ../hold ]; do sleep 0.1; done
";

fn enrol(sandbox: &Sandbox, etcd: &EtcdCluster, name: &str) -> Running {
    let (address, file) = (free_address().to_string(), format!("{name}.json"));
    let config = json!({
        "repo": { "dir": format!("{}-{name}", sandbox.id) },
        "disk_floor": "0",
        "push": { "listen": address },
        "services": [{
            "name": "app", "compose_files": ["compose.yaml"], "schedule": "@yearly",
            "verify": { "soak": "0s" }, "pre_script": "pre.sh",
            "lease": { "url": etcd.url(), "timeout": "30s" },
        }],
    });
    sandbox.write(&file, &config.to_string());
    let daemon = sandbox.start_renew(["--config", &file, "run"]);
    daemon.wait_for_log("listening for pushes");
    let code = sandbox.invite(&["--config", &file], &[]);
    sandbox
        .as_operator(&format!("fleet add {name} --address {address} --invitation {code}"))
        .expect(0);
    daemon
}

#[test]
fn a_batch_takes_turns_at_the_lease_and_a_failed_host_blocks_the_others() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let etcd = EtcdCluster::start(sandbox.root(), 1);
    sandbox.as_operator("fleet init").expect(0);
    let _daemons = ["h0", "h1", "h2"].map(|name| enrol(&sandbox, &etcd, name));
    sandbox.draft("pre.sh", SCRIPT);
    shell(&sandbox, "chmod +x pre.sh");
    sandbox.draft("compose.yaml", &stack("a"));
    sandbox.as_operator("push --all --batch 2 --json").hosts_are(&["changed"; 3]);

    sandbox.write("hold", "");
    sandbox.draft("compose.yaml", &stack("b"));
    let push = Running::start(sandbox.operator("ann", "push --all --batch 2 --json", &[]));
    push.wait_for_log(": refused");
    shell(&sandbox, "rm ../hold");
    push.finish().expect(0).hosts_are(&["changed"; 3]);

    sandbox.draft("compose.yaml", &dying_stack());
    sandbox.as_operator("push h1 --json").hosts_are(&["rolled_back exited"]);
    sandbox.draft("compose.yaml", &stack("c"));
    let holders = etcd.holders("app");
    sandbox.as_operator("push --all --plan").expect(0).shows(&["to the holder first"]);
    for (hosts, code) in [("--all", 3), ("h2", 3), ("h1", 0), ("h1 h0 h2", 0)] {
        sandbox.as_operator(&format!("push {hosts} --plan --exit-code")).expect(code);
    }
    assert_eq!(etcd.holders("app"), holders);
    sandbox.as_operator("push --all").expect(3).shows(&[
        "to the holder first",
        "keeps the commit",
        "skipped",
    ]);
    sandbox
        .as_operator("fleet status")
        .expect(2)
        .shows(&["app on h1 (lease_kept)", "`renew push unlock h1 app`"]);
    sandbox.as_operator("push unlock h2 app").expect(0).shows(&["had no slot"]);
    sandbox.as_operator("push h1 h0 --json").expect(0).hosts_are(&["changed"; 2]);
    sandbox.as_operator("push h2 --plan --exit-code").expect(0);
    assert!(etcd.holders("app").is_empty());

    drop(etcd);
    sandbox.as_operator("push h2 --plan --exit-code").expect(3).shows(&["lease_unreachable"]);
    sandbox.as_operator("push h0 --plan --exit-code").expect(0);
}
