//! Each pair of obstacles in one commit: the error that the user sees, and what changes in spite of it.

use std::fs;

use serde_json::{Value, json};

use crate::support::{Sandbox, free_address};

/// For each pair: the error of the plan, the error and result of the sync, and its effects.
const EXPECTED: &str = include_str!("../../golden/obstacle-pairs.txt");

#[derive(Debug, Clone, Copy)]
enum Obstacle {
    Unresolved,
    Image,
    Preflight,
    DataGuard,
    Privilege,
    Gate,
    Lease,
    Script,
    Crash,
}

impl Obstacle {
    const ALL: [Obstacle; 9] = {
        use Obstacle::*;
        [Unresolved, Image, Preflight, DataGuard, Privilege, Gate, Lease, Script, Crash]
    };

    fn add_to(self, services: &mut Value, settings: &mut Value) {
        let silent = format!("http://{}", free_address());
        match self {
            Obstacle::Unresolved => services["plain"]["user"] = json!("${NOBODY_SETS_THIS:?}"),
            Obstacle::Image => services["a"]["image"] = json!("IMAGES/web:missing"),
            Obstacle::Preflight => services["b"]["environment"] = json!({ "KEY": "${NOR_THIS}" }),
            Obstacle::DataGuard => services["c"]["volumes"] = json!(["other:/data"]),
            Obstacle::Privilege => services["d"]["cap_add"] = json!(["NET_ADMIN"]),
            Obstacle::Gate => settings["health"] = json!({ "peer_urls": [silent] }),
            Obstacle::Lease => settings["lease"] = json!({ "url": silent }),
            Obstacle::Script => settings["pre_script"] = json!("object.sh"),
            Obstacle::Crash => services["plain"]["command"] = json!(["false"]),
        }
    }
}

/// Commits a `version` of one variable and of one mounted file, with some obstacles.
fn push(sandbox: &Sandbox, version: &str, obstacles: &[Obstacle]) -> String {
    let mut services = json!({});
    for name in ["a", "b", "c", "d", "plain", "reader"] {
        services[name] =
            json!({ "image": "IMAGES/web:1", "network_mode": "none", "restart": "no" });
    }
    services["c"]["volumes"] = json!(["data:/data"]);
    services["plain"]["environment"] = json!({ "VERSION": version });
    services["reader"]["volumes"] = json!(["./mounted:/mounted:ro"]);
    let mut settings = json!({
        "name": "app", "compose_files": ["compose.yaml"], "on_failure": "keep",
        "contained": { "allow": ["scripts"] },
    });
    obstacles.iter().for_each(|obstacle| obstacle.add_to(&mut services, &mut settings));
    sandbox.config(json!([settings]));
    let stack = json!({ "services": services, "volumes": { "data": {}, "other": {} } }).to_string();
    let files =
        [("compose.yaml", &*stack), ("mounted", version), ("object.sh", "#!/bin/sh\nexit 1\n")];
    sandbox.commit(&files, version)
}

/// Deploys a commit with these obstacles over one without, and returns its row of the table.
fn row(sandbox: &Sandbox, obstacles: &[Obstacle]) -> String {
    push(sandbox, "base", &[]);
    sandbox.renew(["sync"]).expect(0);
    let version = format!("{obstacles:?}");
    let commit = push(sandbox, &version, obstacles);
    let [plan, sync] =
        ["plan", "sync"].map(|it| sandbox.renew([it, "--json"]).json()["services"][0].take());
    let effects = [
        ("changed", sandbox.has_env("plain", &format!("VERSION={version}"))),
        ("moved", fs::read_to_string(sandbox.host.join("mounted")).is_ok_and(|it| it == version)),
        ("arrived", sandbox.record()["commit"] == *commit),
    ];
    let words = [&plan["error"]["reason"], &sync["error"]["reason"], &sync["result"]];
    let words = words.into_iter().map(|word| word.as_str().unwrap_or("-"));
    let words = words.chain(effects.into_iter().filter_map(|(word, is_so)| is_so.then_some(word)));
    format!("{version}: {}\n", Vec::from_iter(words).join(" "))
}

#[test]
fn each_pair_of_obstacles_has_its_error() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let mut table = row(&sandbox, &[]);
    for (index, &one) in Obstacle::ALL.iter().enumerate() {
        table += &row(&sandbox, &[one]);
        for &other in &Obstacle::ALL[index + 1..] {
            table += &row(&sandbox, &[one, other]);
        }
    }
    assert!(table == EXPECTED, "tests/golden/obstacle-pairs.txt would be:\n{table}");
}
