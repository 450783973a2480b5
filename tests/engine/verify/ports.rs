//! `verify.ports`: a version that stays up and does not listen has failed.

use serde_json::json;

use crate::change::asking::events;
use crate::support::{Sandbox, wait_for};

const LISTENS: &str = "busybox httpd -p 80; busybox httpd -p 81";

/// Pushes a `web` that runs a script and stays up.
fn push(sandbox: &Sandbox, script: &str, more: &str) {
    push_image(sandbox, "1", script, more);
}

fn push_image(sandbox: &Sandbox, tag: &str, script: &str, more: &str) {
    let stack = format!(
        "services:\n  web:\n    image: IMAGES/web:{tag}\n    stop_grace_period: 0s\n    {more}\n    \
         command: [sh, -c, '{script}; exec sleep 999']\n"
    );
    sandbox.commit(&[("compose.yaml", &stack)], "Another version");
}

fn running(more: &str) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish_exposing("web:1", &[80, 81]);
    let verify = json!({ "ports": true, "timeout": "6s" });
    sandbox.config(json!([{ "name": "app", "compose_files": ["compose.yaml"], "verify": verify }]));
    push(&sandbox, LISTENS, more);
    sandbox.renew(["sync"]).expect(0);
    Some(sandbox)
}

#[test]
fn a_version_must_listen_where_the_old_one_did_and_the_target_still_wants_it() {
    let ports = "ports: ['127.0.0.1::80', '127.0.0.1::82']";
    let Some(sandbox) = running(ports) else { return };
    push(&sandbox, "busybox httpd -p 127.0.0.1:80", ports);
    let run = sandbox.plan_then_sync(2);
    run.result("app", "rolled_back").trouble().says("not_listening", &["port 80"], "push a fix");

    // From here on nothing has to run into the timeout, and a busy machine must not.
    sandbox.amend_config(|all| all["services"][0]["verify"]["timeout"] = json!("2m"));
    // Nobody has named 81, and nobody has listened on 82.
    push(&sandbox, "sleep 2; busybox httpd -p 80", ports);
    sandbox.plan_then_sync(0).result("app", "changed");
    push(&sandbox, "true", "restart: always");
    sandbox.plan_then_sync(0).result("app", "changed");
}

#[test]
fn a_routed_port_is_still_owed_after_a_kill() {
    let route = "labels: [traefik.http.services.web.loadbalancer.server.port=81]";
    let Some(sandbox) = running(route) else { return };
    let before = sandbox.ids();
    push(&sandbox, "true", route);
    let sync = sandbox.start_renew(["sync"]);
    wait_for("the old container to go", 240, || {
        (sandbox.try_docker(["inspect", &before["web"][0]]).code != 0).then_some(())
    });
    sync.kill_alone();
    sandbox.renew(["sync", "--json"]).expect(2).shows(&["rolled_back", "not_listening"]);
}

#[test]
fn a_version_that_works_on_its_data_gets_time_to_listen() {
    let more = "expose: [80]\n    restart: always\n    volumes: [./data:/data]";
    let Some(sandbox) = running(more) else { return };
    push(&sandbox, &format!("until [ -e /data/done ]; do :; done; {LISTENS}"), more);
    sandbox.renew(["sync", "--json"]).shows(&["unverified", "is at work"]);
    let migrating = sandbox.ids();
    std::fs::write(sandbox.host.join("data/done"), "").expect("a file");
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&migrating, &[]);
}

#[test]
fn a_failure_lasts_until_the_port_is_open() {
    let more = "expose: [80]\n    volumes: [./data:/data]";
    let Some(sandbox) = running(more) else { return };
    push(&sandbox, &format!("[ -e /data/new ] && exit 1; [ -e /data/deaf ] || {LISTENS}"), more);
    sandbox.renew(["sync"]).expect(0);
    let fails_until_it_listens = || {
        for _ in 0..2 {
            sandbox.renew(["sync", "--json"]).expect(2).shows(&["does not listen on port 80"]);
        }
        sandbox.renew(["retry", "app"]).expect(2);
        sandbox.shell_in("web", "rm -f /data/deaf; busybox httpd -p 80");
        sandbox.renew(["sync"]).expect(0);
        sandbox.settled();
    };
    sandbox.shell_in("web", ": >/data/deaf");
    sandbox.compose(["kill"]);
    fails_until_it_listens();
    // The old version refuses the marked data, so the new one goes forward again.
    push(&sandbox, "echo >/data/new", more);
    fails_until_it_listens();
}

#[test]
fn ports_are_owed_without_a_container_and_without_a_record_of_them() {
    let Some(sandbox) = running("expose: [80]") else { return };
    let mut record = sandbox.record();
    let web = &mut record["projects"][sandbox.fill("SANDBOX")]["services"]["web"];
    assert!(web["listened"].take().is_object());
    sandbox.store_record(&record);
    sandbox.heal_all();
    for script in ["true", "false"] {
        push(&sandbox, script, "expose: [80]");
        sandbox.renew(["sync", "--json"]).expect(2).shows(&["rolled_back", "take the port out"]);
        sandbox.compose(["down"]);
    }
}

#[test]
fn a_retired_side_port_and_a_revert_are_spared() {
    let more = "expose: [80, 81]\n    healthcheck: {test: [CMD, sh, -c, ':'], interval: 1s}";
    let Some(sandbox) = running(more) else { return };
    let main_port = "busybox httpd -p 80";
    sandbox.publish_exposing("web:lost", &[80, 81]);
    sandbox.publish_exposing("web:moved", &[8080]);
    for (tag, script) in [("lost", main_port), ("moved", "busybox httpd -p 8080")] {
        push_image(&sandbox, tag, script, more);
        sandbox.renew(["sync", "--json"]).expect(2).shows(&["rolled_back", "not_listening"]);
    }
    sandbox.amend_config(|all| all["services"][0]["verify"]["timeout"] = json!("2m"));
    sandbox.publish_exposing("web:2", &[80]);
    push_image(&sandbox, "2", main_port, more);
    sandbox.renew(["sync", "--json"]).expect(0).shows(&["has given up port 81"]);
    for script in [LISTENS, main_port] {
        push_image(&sandbox, "2", script, more);
        sandbox.plan_then_sync(0).result("app", "changed");
    }
    sandbox.settled();
}

#[test]
fn a_healed_container_without_its_port_keeps_no_dependent_down() {
    let Some(sandbox) = running("expose: [80]") else { return };
    let script = "[ -e /data/deaf ] || busybox httpd -p 80; sleep 999";
    let web = json!({
        "image": "IMAGES/web:1", "expose": [80], "volumes": ["./data:/data:ro"],
        "stop_grace_period": "0s", "command": ["sh", "-c", script],
    });
    let client = json!({ "image": "IMAGES/web:1", "depends_on": ["web"] });
    let stack = json!({ "services": { "web": web, "client": client } });
    sandbox.commit(&[("compose.yaml", &stack.to_string())], "Add a client");
    sandbox.renew(["sync"]).expect(0);
    sandbox.heal_all();
    sandbox.compose(["down"]);
    std::fs::write(sandbox.host.join("data/deaf"), "").expect("a file");
    sandbox.renew(["sync", "--json"]).expect(2).shows(&["not_listening"]);
    sandbox.runs(&["client", "web"]);
}

const TWO_PORTS: &str =
    "expose: [80, 81]\n    healthcheck: {test: [CMD, sh, -c, ':'], interval: 1s}";

#[test]
fn a_port_that_opens_on_demand_undoes_no_healthy_update() {
    let Some(sandbox) = running("expose: [80]") else { return };
    let push_version = |n: u32, port: u16| {
        push(&sandbox, &format!("echo {n}; busybox httpd -p {port}"), TWO_PORTS);
    };
    push(&sandbox, "busybox httpd -p 80", "expose: [80]");
    sandbox.renew(["sync"]).expect(0);
    push_version(1, 80);
    sandbox.renew(["sync"]).expect(0);
    // A run in the probation sees the port, which is after the verification all the same.
    sandbox.shell_in("web", "busybox httpd -p 81");
    sandbox.renew(["sync"]).expect(0);
    push_version(2, 81);
    sandbox.renew(["sync", "--json"]).expect(2).shows(&["rolled_back", "listen on port 80"]);

    sandbox.amend_config(|all| all["services"][0]["verify"]["timeout"] = json!("1m"));
    sandbox.shell_in("web", "busybox httpd -p 81");
    push_version(3, 80);
    sandbox.renew(["sync", "--json"]).expect(0).shows(&["changed", "does not listen on port 81"]);
    let notices = json!(events(&sandbox, "changed")).to_string();
    assert!(notices.contains("web is healthy and does not listen on port 81"), "{notices}");

    // A revert is no different.
    sandbox.shell_in("web", "busybox httpd -p 81");
    push_version(1, 80);
    sandbox.renew(["sync", "--json"]).expect(0).shows(&["changed", "does not listen on port 81"]);
}

#[test]
fn a_port_that_was_open_at_the_takeover_may_open_on_demand() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish_exposing("web:1", &[80, 81]);
    push(&sandbox, "busybox httpd -p 80", TWO_PORTS);
    sandbox.host_pull();
    sandbox.compose(["up", "-d", "--wait"]);
    sandbox.shell_in("web", "busybox httpd -p 81");
    sandbox.renew(["sync"]).expect(0);
    push(&sandbox, "echo 2; busybox httpd -p 80", TWO_PORTS);
    sandbox.renew(["sync", "--json"]).expect(0).shows(&["changed", "does not listen on port 81"]);
}
