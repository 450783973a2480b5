//! The promise of a configuration without settings: after an ordinary commit, the host is as
//! `docker compose up -d --build --remove-orphans` would leave it.
//!
//! A second project follows the same commits by that very command, and each container is asked what it
//! has. Only a profile that is turned off differs, since compose leaves its container.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::support::Sandbox;
use crate::support::{label, text};

const STACK: &str = "services:
  admin: {image: 'IMAGES/base:1', network_mode: none}
  built: {build: ./code, network_mode: none}
  mounts:
    image: IMAGES/base:1
    network_mode: none
    volumes: ['.:/app:ro']
    command: [sh, -c, 'cat /app/main >/loaded; trap exit TERM; sleep 100000 & wait']
  tool: {image: 'IMAGES/base:1', network_mode: none}
";
const OVERRIDE: &str = "services: {built: {environment: [LEVEL=2]}}\n";

/// What each running compose service of a project has: its code, its loaded source and its variable.
fn running(sandbox: &Sandbox, project: &str) -> BTreeMap<String, String> {
    let (project, mut found) = (sandbox.fill(project), BTreeMap::new());
    for one in sandbox.containers() {
        if label(&one, "com.docker.compose.project") == Some(&project)
            && one["State"]["Running"] == true
        {
            let script = "echo $(cat /version /loaded 2>/dev/null) $LEVEL";
            let name = label(&one, "com.docker.compose.service").expect("a name").to_owned();
            found.insert(name, sandbox.docker(["exec", text(&one, "/Id"), "sh", "-c", script]));
        }
    }
    found
}

fn run_commits(folder: &str, entry: &Value) {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("base:1");
    sandbox.config(json!([entry]));
    let without_admin =
        STACK.replace("  admin: {image: 'IMAGES/base:1', network_mode: none}\n", "");
    let without_tool = without_admin.replace("tool: {", "tool: {profiles: [off], ");
    let first = [
        ("compose.yaml", STACK),
        ("code/Dockerfile", "FROM IMAGES/base:1\nCOPY version /\n"),
        ("code/version", "1"),
        ("main", "one"),
    ];
    let mut wrong = Vec::new();
    for (what, files) in [
        ("a first build", &first[..]),
        ("new code", &[("code/version", "2"), ("main", "two")]),
        ("a removal", &[("compose.yaml", &without_admin)]),
        ("a profile", &[("compose.yaml", &without_tool)]),
        ("an override", &[("compose.override.yaml", OVERRIDE)]),
    ] {
        let paths = Vec::from_iter(files.iter().map(|(name, _)| format!("{folder}/{name}")));
        let files = paths.iter().zip(files).map(|(path, (_, content))| (path.as_str(), *content));
        sandbox.commit(&Vec::from_iter(files), what);
        sandbox.renew(["sync"]).expect(0);

        // Compose does not notice a mounted file, so `mounts` is made anew.
        let by_hand =
            sandbox.fill(&format!("-p SANDBOX-hand --project-directory ../author/{folder}"));
        sandbox.compose_with_plugins(&format!("{by_hand} rm -sf mounts"), &[]);
        sandbox.compose_with_plugins(&format!("{by_hand} up -d --build --remove-orphans"), &[]);
        let mut expected = running(&sandbox, "SANDBOX-hand");
        expected.retain(|name, _| name != "tool" || !["a profile", "an override"].contains(&what));

        let found = running(&sandbox, "SANDBOX");
        let code = sandbox.renew(["wait", "--timeout", "5s"]).code;
        if found != expected || code != 0 {
            wrong.push(format!("after {what}, wait gives {code} for {found:?}, not {expected:?}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn a_named_stack_at_the_top_runs_each_commit() {
    run_commits(".", &json!({ "name": "app", "compose_files": ["."] }));
}

#[test]
fn a_discovered_stack_runs_each_commit() {
    run_commits("apps/SANDBOX", &json!({ "discover": "apps/*" }));
}
