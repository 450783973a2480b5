//! A target that cannot be resolved. The last resolved model stands in for it, but may never have been
//! deployed. So no change comes from that model, and the current release is still healed.

use std::fs;

use serde_json::json;

use crate::support::Sandbox;

const ONE: &str =
    "services:\n  one:\n    image: IMAGES/web:1\n    volumes: [\"./conf:/conf:ro\"]\n";
const TWO: &str =
    "services:\n  two:\n    image: IMAGES/web:1\n    environment: {TOKEN: \"${TOKEN:-}\"}\n";
const BROKEN: &str = "services:\n  two:\n    imagine: all the people\n";
const REFUSING_SCRIPT: &str = "#!/bin/sh\nexit 1\n";

/// One service with two running stacks, an env file, and a `pre_script` that succeeds.
fn running() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    sandbox.write("app.env", "TOKEN=first\n");
    sandbox.config(json!([{
        "name": "app",
        "compose_files": ["SANDBOX-a/compose.yaml", "SANDBOX-b/compose.yaml"],
        "env_file": "app.env",
        "pre_script": "pre.sh",
    }]));
    push(&sandbox, ONE, TWO, "1", "#!/bin/sh\n");
    sandbox.plan_then_sync(0);
    sandbox.settled();
    Some(sandbox)
}

fn push(sandbox: &Sandbox, one: &str, two: &str, conf: &str, script: &str) {
    sandbox.commit(
        &[
            ("SANDBOX-a/compose.yaml", one),
            ("SANDBOX-a/conf/a", conf),
            ("SANDBOX-b/compose.yaml", two),
            ("pre.sh", script),
        ],
        conf,
    );
}

fn louder(stack: &str) -> String {
    stack.replace("image: IMAGES/web:1", "image: IMAGES/web:1\n    labels: {level: loud}")
}

fn on_disk(sandbox: &Sandbox) -> String {
    let path = sandbox.host.join(sandbox.fill("SANDBOX-a/conf/a"));
    fs::read_to_string(path).expect("the file")
}

#[test]
fn a_broken_stack_defers_the_other_stacks_of_its_service() {
    let Some(sandbox) = running() else { return };
    let before = sandbox.ids();
    push(&sandbox, &louder(ONE), BROKEN, "2", "#!/bin/sh\n");
    for _ in 0..2 {
        let run = sandbox.plan_then_sync(1);
        run.result("app", "failed").assert_actions("one none deferred\n two none settled");
        assert_eq!(run.trouble().reason, "compose_config");
        sandbox.only_changed(&before, &[]);
        assert_eq!(on_disk(&sandbox), "1", "files and containers change together");
    }
    sandbox.remove_by_force(&before["one"][0]);
    sandbox.plan_then_sync(1).assert_actions("one start missing\n two none settled");
    assert_ne!(sandbox.container("one")["Config"]["Labels"]["level"], "loud", "as it was");
    push(&sandbox, &louder(ONE), TWO, "2", "#!/bin/sh\n");
    sandbox.plan_then_sync(0).assert_actions("one recreate config\n two none settled");
    assert_eq!(sandbox.container("one")["Config"]["Labels"]["level"], "loud");
    assert_eq!(on_disk(&sandbox), "2");
    sandbox.settled();
}

#[test]
fn a_refused_change_is_not_deployed_when_the_next_target_does_not_resolve() {
    let Some(sandbox) = running() else { return };
    let before = sandbox.ids();
    push(&sandbox, &louder(ONE), &louder(TWO), "2", REFUSING_SCRIPT);
    sandbox.plan_then_sync(3).result("app", "refused");
    push(&sandbox, &louder(ONE), BROKEN, "3", "#!/bin/sh\n");
    sandbox.plan_then_sync(1).assert_actions("one none deferred\n two none deferred");
    sandbox.only_changed(&before, &[]);
    assert_eq!(on_disk(&sandbox), "1");
    sandbox.docker(["kill", &before["two"][0]]);
    sandbox.plan_then_sync(1).assert_actions("one none deferred\n two start stopped");
    sandbox.only_changed(&before, &[]);
}

#[test]
fn a_refused_change_is_not_deployed_when_the_env_file_is_missing() {
    let Some(sandbox) = running() else { return };
    let before = sandbox.ids();
    push(&sandbox, &louder(ONE), &louder(TWO), "2", REFUSING_SCRIPT);
    sandbox.plan_then_sync(3).result("app", "refused");
    push(&sandbox, &louder(ONE), &louder(TWO), "3", "#!/bin/sh\n");
    fs::remove_file(sandbox.root().join("app.env")).expect("a file");
    sandbox.plan_then_sync(1).assert_actions("one none deferred\n two none deferred");
    sandbox.only_changed(&before, &[]);
    sandbox.write("app.env", "TOKEN=first\n");
    sandbox.plan_then_sync(0).assert_actions("one recreate config\n two recreate config");
    sandbox.settled();
}

#[test]
fn a_stack_that_moves_up_in_compose_files_keeps_its_own_model() {
    let Some(sandbox) = running() else { return };
    let before = sandbox.ids();
    push(&sandbox, ONE, BROKEN, "1", "#!/bin/sh\n");
    sandbox.config(json!([{
        "name": "app", "compose_files": ["SANDBOX-b/compose.yaml"], "env_file": "app.env",
    }]));
    sandbox.docker(["kill", &before["two"][0]]);
    sandbox.plan_then_sync(1).assert_actions("two start stopped");
    push(&sandbox, ONE, &louder(TWO), "1", "#!/bin/sh\n");
    sandbox.plan_then_sync(0).assert_actions("two recreate config");
    sandbox.settled();
}

#[test]
fn a_dot_env_cannot_select_another_engine_or_allow_remote_includes() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let env = "COMPOSE_EXPERIMENTAL_GIT_REMOTE=true\nDOCKER_HOST=tcp://127.0.0.1:1\nREAD=yes\n";
    let stack = "services:\n  \
        web: {image: 'IMAGES/web:1', network_mode: none, environment: ['READ=${READ}']}\n";
    sandbox.commit(&[("compose.yaml", stack), (".env", env)], "Settings for compose itself");
    sandbox.plan_then_sync(0).result("app", "changed");
    assert!(sandbox.has_env("web", "READ=yes"));
    // The stack is resolved once more, now that the tree has the file.
    sandbox.plan_then_sync(0).assert_actions("web none settled");
    sandbox.settled();

    let (before, gits) = (sandbox.ids(), sandbox.records_git_calls());
    let stack = format!("include: ['https://127.0.0.1:1/elsewhere.git#main']\n{stack}");
    sandbox.commit(&[("compose.yaml", &stack)], "A stack from an address");
    assert_eq!(sandbox.plan_then_sync(1).trouble().reason, "remote_include");
    let gits = fs::read_to_string(gits).expect("a log");
    assert!(!gits.contains("elsewhere.git"), "{gits}");
    sandbox.only_changed(&before, &[]);
}
