//! When an exit with 0 is a completion.

use serde_json::json;

use crate::support::Sandbox;
use crate::support::text;

/// It ends with 0 at TERM, as servers do.
const SERVER: &str =
    "trap 'exit 0' TERM; busybox httpd -p 80 -h /; echo ready; sleep 100000 & wait";
const WORKER: &str = "trap 'exit 0' TERM; echo ready; sleep 100000 & wait";

fn push(sandbox: &Sandbox, script: &str, more: &str) {
    let stack = format!(
        "services:\n  web: {{image: 'IMAGES/web:1', command: [sh, -c, \"{script}\"], {more}}}\n"
    );
    sandbox.commit(&[("compose.yaml", &stack)], "A version");
}

fn running(script: &str, probation: &str) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    sandbox.amend_config(|it| {
        it["defaults"]["verify"] = json!({ "soak": "2s", "probation": probation })
    });
    push(&sandbox, script, "");
    sandbox.renew(["sync"]).expect(0);
    Some(sandbox)
}

/// Has the program end by itself.
fn end(sandbox: &Sandbox) {
    let container = sandbox.container("web");
    sandbox.try_docker(["exec", text(&container, "/Id"), "sh", "-c", "kill 1"]);
    assert_eq!(sandbox.docker(["wait", text(&container, "/Id")]), "0");
}

#[test]
fn what_has_listened_is_healed() {
    let Some(sandbox) = running(SERVER, "0s") else { return };
    end(&sandbox);
    sandbox.plan_then_sync(0).assert_actions("web start stopped");
}

#[test]
fn a_new_version_of_a_server_must_not_end_unless_it_says_so() {
    let Some(sandbox) = running(SERVER, "10m") else { return };
    push(&sandbox, "echo usage", "restart: on-failure");
    sandbox.kill_before_up(["sync"]);
    sandbox.renew(["sync"]).expect(2).logs(&["exited with code 0", "`restart: \"no\"`"]);
    sandbox.runs(&["web"]);
    push(&sandbox, "echo usage", "restart: 'no'");
    sandbox.renew(["sync"]).expect(0);
    sandbox.plan_then_sync(0).assert_actions("web none completed");
}

#[test]
fn a_server_that_is_never_restarted_may_end_but_its_next_version_must_serve() {
    let Some(sandbox) = running(SERVER, "0s") else { return };
    push(&sandbox, SERVER, "restart: 'no'");
    sandbox.renew(["sync"]).expect(0);
    push(&sandbox, "echo usage", "restart: 'no'");
    sandbox.kill_before_up(["sync"]);
    sandbox.renew(["sync"]).expect(2).logs(&["exited with code 0"]);
    sandbox.runs(&["web"]);
    end(&sandbox);
    sandbox.renew(["retry", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    sandbox.plan_then_sync(0).assert_actions("web none completed");
}

#[test]
fn a_new_version_of_a_worker_must_not_end() {
    let Some(sandbox) = running(WORKER, "1s") else { return };
    push(&sandbox, "echo usage", "");
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    sandbox.runs(&["web"]);
}

#[test]
fn a_long_job_completes_and_so_may_its_next_version() {
    let Some(sandbox) = running(WORKER, "1s") else { return };
    end(&sandbox);
    sandbox.plan_then_sync(0).assert_actions("web none completed");
    push(&sandbox, "echo done", "ports: ['127.0.0.1::80']");
    sandbox.renew(["sync"]).expect(0);
    sandbox.plan_then_sync(0).assert_actions("web none completed");
}

#[test]
fn a_first_exit_with_ports_fails_and_names_the_line_for_a_job() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    push(&sandbox, "echo built", "ports: ['127.0.0.1::80']");
    sandbox.renew(["sync"]).expect(2).logs(&["`restart: \"no\"`"]);
    push(&sandbox, "echo built", "ports: ['127.0.0.1::80'], restart: 'no'");
    sandbox.renew(["sync"]).expect(0);
    sandbox.plan_then_sync(0).assert_actions("web none completed");
}
