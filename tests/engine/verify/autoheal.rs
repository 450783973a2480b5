//! Updates beside somebody who restarts unhealthy containers, and a fix during a crash loop.

use serde_json::json;

use crate::change::asking::{push, running, web};
use crate::crossings::configs::program::beside_autoheal;
use crate::support::wait_for;

/// A container that passes its check from its `nth` start on.
fn well_from(nth: u32) -> String {
    format!(
        "    network_mode: none
    command: [sh, -c, 'echo >>/starts; sleep 999']
    stop_grace_period: 0s
    healthcheck: {{test: 'test $$(busybox wc -l </starts) -ge {nth}', interval: 4s, retries: 3}}
"
    )
}

#[test]
fn an_update_that_is_restarted_for_being_unhealthy_is_rolled_back() {
    let Some(sandbox) = running(json!({}), &web("1", &well_from(1))) else { return };
    // With a short check, `verify.timeout` ends between two unhealthy moments.
    let sick = well_from(99).replace("retries", "timeout: 1s, retries");
    push(&sandbox, &(web("2", &sick) + "x-renew: {verify: {timeout: 30s}}"));
    beside_autoheal(&sandbox, || sandbox.renew(["sync"])).expect(2).shows(&["rolled_back"]);
    sandbox.comes_up_as("web", "web:1");
}

#[test]
fn the_restart_itself_fails_nothing() {
    let Some(sandbox) = running(json!({}), &web("1", &well_from(1))) else { return };
    push(&sandbox, &(web("2", &well_from(2)) + "x-renew: {verify: {timeout: 3m}}"));
    beside_autoheal(&sandbox, || sandbox.renew(["sync"])).expect(0).shows(&["changed"]);
    sandbox.comes_up_as("web", "web:2");
}

#[test]
fn a_fix_reaches_a_crash_loop_that_takes_signals() {
    let more = "    network_mode: none
    restart: always
    healthcheck: {test: [NONE]}
    stop_grace_period: 0s
    command: [sh, -c, 'busybox grep -q bad /conf/app && exit 1; trap : HUP; while :; do sleep 1; done']
    volumes: ['./conf:/conf:ro']
";
    let Some(sandbox) = running(json!({ "files_action": "signal:HUP" }), &web("1", "")) else {
        return;
    };
    sandbox.commit(&[("conf/app", "good\n"), ("compose.yaml", &web("1", more))], "A setting");
    sandbox.renew(["sync"]).expect(0);
    sandbox.commit(&[("conf/app", "bad\n")], "A bad setting");
    sandbox.renew(["sync"]).expect(0);
    sandbox.docker(["restart", &sandbox.ids()["web"][0]]);
    wait_for("a long delay", 120, || {
        (sandbox.container("web")["RestartCount"].as_u64() > Some(5)).then_some(())
    });
    sandbox.commit(&[("conf/app", "fixed\n")], "A fix");
    sandbox.renew(["sync"]).expect(0).shows(&["changed"]);
    assert_eq!(sandbox.shell_in("web", "cat /conf/app"), "fixed");
}
