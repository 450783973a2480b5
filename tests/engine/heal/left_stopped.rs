//! With `heal` unwritten, what a person has stopped or taken down stays so.

use serde_json::json;

use crate::no_harm::comparison::notes::{Notes, Store};
use crate::no_harm::comparison::{Host, Operator};
use crate::support::{Sandbox, text};
use crate::{THREE, three_pushed};

#[test]
fn a_stop_and_a_down_last_until_renew_start_and_their_change_waits() {
    let Some(sandbox) = three_pushed() else { return };
    let stack = |level: usize| {
        let keys = format!(":1\n    restart: always\n    environment: [LEVEL={level}]\n");
        THREE.replace(":1\n", &keys) + "    depends_on: [db]\n"
    };
    sandbox.commit(&[("compose.yaml", &stack(0))], "Begin");
    sandbox.renew(["sync"]).expect(0);
    for (level, command, waiting) in [
        (1, &["stop", "db"][..], "cache recreate config\n db none stopped\n web none deferred"),
        (2, &["down"], "cache none missing\n db none missing\n web none missing"),
    ] {
        sandbox.compose(command);
        sandbox.plan_then_sync(0).result("app", "ok");
        sandbox.settled();
        let status = sandbox.renew(["status", "--check"]).expect(0);
        let status = status.shows(&["db was stopped on purpose", "`renew start app`"]);
        assert!(!status.stdout.contains("Nothing needs a human"), "{status}");
        sandbox.renew(["wait", "--timeout", "0s"]).expect(4).shows(&["`renew start app`"]);

        sandbox.commit(&[("compose.yaml", &stack(level))], "Change all three");
        sandbox.plan_then_sync(0).result("app", "deferred").assert_actions(waiting);
        sandbox.renew(["sync", "app", "--now"]).expect(0);
        assert!(!is_running(&sandbox, "db"), "no sync may start it");

        sandbox.renew(["start", "app"]).expect(0);
        sandbox.runs(&["cache", "db", "web"]);
        assert!(sandbox.has_env("db", &format!("LEVEL={level}")));
        sandbox.renew(["wait", "--timeout", "0s"]).expect(0);
    }
}

#[test]
fn postgres_is_restored_by_hand_beside_the_daemon() {
    let Some(host) = Host::open(Operator::Renew) else { return };
    let (sandbox, notes) = (&host.sandbox, Notes::publish(&host, Store::Postgres));
    sandbox.amend_config(|config| {
        config["defaults"] = json!({ "schedule": "@every 1s", "verify": { "soak": "0s" } });
    });
    host.deploy("app", &notes.behind_db(notes.web(1))).expect(0);
    notes.write("kept");
    let daemon = sandbox.start_renew(["run"]);
    let compose =
        |words: &str| sandbox.compose(["-f", "app.yaml"].into_iter().chain(words.split(' ')));
    let on_data = |script: &str| {
        let mounts = ["SANDBOX-db:/data", "SANDBOX-backup:/backup"]
            .map(|it| format!("-v{}", sandbox.fill(it)));
        let image = sandbox.fill("IMAGES/db:1");
        sandbox.docker([
            "run",
            "--rm",
            "-u0",
            "--network=none",
            &mounts[0],
            &mounts[1],
            &image,
            "sh",
            "-ec",
            script,
        ]);
    };
    compose("stop");
    on_data("busybox tar -cf /backup/db.tar -C /data .");
    compose("up -d");

    for command in ["stop", "down"] {
        notes.write(&format!("before{command}"));
        compose(command);
        on_data("busybox rm -rf /data/*");
        sandbox.wait_for_runs(3);
        assert!(!is_running(sandbox, "db"), "{command}: it must not start on the empty volume");
        on_data("busybox tar -xf /backup/db.tar -C /data");
        compose("up -d");
        // A cluster that was mixed with a new one would not get over a restart.
        notes.write("new");
        compose("restart db");
        assert_eq!(notes.rows_in(text(&sandbox.container("db"), "/Id")), "kept\nnew", "{command}");
    }
    daemon.terminate();
    daemon.finish().expect(0);
}

fn is_running(sandbox: &Sandbox, name: &str) -> bool {
    sandbox.inspect(name).iter().any(|it| it["State"]["Running"] == true)
}
