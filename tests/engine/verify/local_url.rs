//! `health.local_url` verifies every change and every rollback. A dependent that caches an old address does
//! not fail the change.

use serde_json::{Value, json};

use crate::support::{Sandbox, free_address, wait_for};
use crate::verify::slow_start::{IDLE, host, push, script_of, service, sync};

/// A proxy for `api` that looks the address up once, as nginx does.
const PROXY: &str = "\
    until a=$(busybox nslookup -type=a api. | busybox awk '/^Address/ {a=$2} END {print a}'); \
    [ \"${a%:53}\" = \"$a\" ]; do sleep 1; done; exec busybox nc -ll -p 80 -e busybox nc -w 2 $a 80";
const SERVE: &str = "busybox mkdir -p /www; echo hi >/www/index.html; busybox httpd -p 80 -h /www";

/// A sandbox with a `local_url`, and the `ports:` line that publishes its address.
fn guarded(more: &Value) -> Option<(Sandbox, String)> {
    let (address, mut settings) = (free_address(), more.clone());
    settings["health"] = json!({ "local_url": format!("http://{address}/"), "timeout": "5s" });
    settings["verify"] = json!({ "timeout": "10s", "soak": "0s" });
    Some((host(&settings)?, format!("ports: [\"{address}:80\"]")))
}

#[test]
fn the_url_verifies_the_first_change_after_a_takeover() {
    let Some((sandbox, ports)) = guarded(&json!({})) else { return };
    sandbox.amend_config(|config| config["services"][0]["verify"]["ports"] = json!(false));
    let serving = format!("{SERVE}; {IDLE}");
    push(&sandbox, &[&service("web", &serving, &[&ports])]);
    sandbox.host_pull();
    sandbox.compose(["up", "-d"]);
    sync(&sandbox, 0, "ok");
    push(&sandbox, &[&service("web", IDLE, &[&ports])]);
    assert_eq!(sync(&sandbox, 2, "rolled_back")["error"]["reason"], "local_url");
    assert_eq!(script_of(&sandbox, "web"), serving);
}

#[test]
fn a_rollback_after_which_the_url_is_silent_has_failed() {
    let Some((sandbox, ports)) = guarded(&json!({})) else { return };
    let more = [&ports, "volumes: [\"../data:/data\"]"];
    push(
        &sandbox,
        &[&service("web", &format!("[ -e /data/off ] || {{ {SERVE}; }}; {IDLE}"), &more)],
    );
    sync(&sandbox, 0, "changed");
    push(&sandbox, &[&service("web", "echo >/data/off; exit 1", &more)]);
    assert_eq!(sync(&sandbox, 2, "failed")["error"]["reason"], "rollback_failed");
    sync(&sandbox, 2, "failed");
}

#[test]
fn a_signal_that_silences_the_url_is_rolled_back() {
    let Some((sandbox, ports)) = guarded(&json!({ "files_action": "signal:HUP" })) else { return };
    let script = format!("{SERVE}; trap '. /conf/rc' HUP; while :; do sleep 1 & wait $!; done");
    sandbox.commit(&[("conf/rc", "true\n")], "A file");
    push(&sandbox, &[&service("web", &script, &[&ports, "volumes: [\"./conf:/conf:ro\"]"])]);
    sync(&sandbox, 0, "changed");
    sandbox.commit(&[("conf/rc", "busybox rm /www/index.html\n")], "A bad file");
    assert_eq!(sync(&sandbox, 2, "rolled_back")["error"]["reason"], "local_url");
    sync(&sandbox, 2, "quarantined");
}

/// Deploys `api` behind `proxy`, and pushes a version 2 of `api` that will get another address.
pub fn push_a_new_address_behind_a_proxy(sandbox: &Sandbox, ports: &str) {
    let proxy = service("proxy", &format!(": 1; {PROXY}"), &[ports, "depends_on: [api]"]);
    let api = |version, more| service("api", &format!(": {version}; {SERVE}; {IDLE}"), &[more]);
    push(sandbox, &[&service("first", IDLE, &[]), &api(1, "depends_on: [first]"), &proxy]);
    sync(sandbox, 0, "changed");
    wait_for("an answer", 300, || sandbox.record()["local_url_answered"].as_str().map(drop));
    // The lowest address becomes free.
    push(sandbox, &[&api(2, "init: false"), &proxy]);
    sandbox.compose(["rm", "-sf", "first"]);
}

#[test]
fn a_proxy_that_keeps_the_old_address_is_named_and_restarted_once() {
    let Some((sandbox, ports)) = guarded(&json!({})) else { return };
    push_a_new_address_behind_a_proxy(&sandbox, &ports);
    let before = sandbox.ids();
    let notes = sync(&sandbox, 0, "changed")["notes"].to_string();
    assert!(notes.contains("proxy was restarted") && notes.contains("restart: true"), "{notes}");
    sandbox.only_changed(&before, &["api"]);
    sandbox.settled();
}

#[test]
fn a_silent_url_counts_only_against_the_compose_services_behind_it() {
    let Some((sandbox, ports)) = guarded(&json!({})) else { return };
    let wiki = |version| service("wiki", &format!(": {version}; {IDLE}"), &["volumes: [/data]"]);
    push(&sandbox, &[&service("web", &format!("{SERVE}; {IDLE}"), &[&ports]), &wiki(1)]);
    sync(&sandbox, 0, "changed");
    push(&sandbox, &[&service("web", IDLE, &[&ports]), &wiki(2)]);
    sync(&sandbox, 2, "rolled_back");
    assert!(script_of(&sandbox, "wiki").starts_with(": 2;"));
}

#[test]
fn a_compose_service_that_is_called_by_its_alias_stands_behind_the_url() {
    let Some((sandbox, ports)) = guarded(&json!({})) else { return };
    let proxy = "exec busybox nc -ll -p 80 -e busybox nc -w 2 backend 80";
    let proxy = service("proxy", proxy, &[&ports]);
    let api = |script| service("api", script, &["networks: {default: {aliases: [backend]}}"]);
    let wiki = |version| service("wiki", &format!(": {version}; {IDLE}"), &["volumes: [/data]"]);
    let serving = format!("{SERVE}; {IDLE}");
    push(&sandbox, &[&proxy, &api(&serving), &wiki(1)]);
    sync(&sandbox, 0, "changed");
    push(&sandbox, &[&proxy, &api(IDLE), &wiki(2)]);
    sync(&sandbox, 2, "rolled_back");
    assert!(script_of(&sandbox, "wiki").starts_with(": 2;"));
}

#[test]
fn a_silent_url_does_not_interrupt_a_migration_or_its_database() {
    let Some((sandbox, ports)) = guarded(&json!({})) else { return };
    let of_db =
        ["volumes: [\"../data:/data\"]", "healthcheck: {test: [CMD, \"true\"], interval: 1s}"];
    let of_web = [&ports, "depends_on: [db]"];
    push(
        &sandbox,
        &[&service("db", IDLE, &of_db), &service("web", &format!("{SERVE}; {IDLE}"), &of_web)],
    );
    sync(&sandbox, 0, "changed");
    let busy = service("db", "trap 'exit 0' TERM; while :; do :; done", &of_db);
    push(&sandbox, &[&busy, &service("web", IDLE, &of_web)]);
    sync(&sandbox, 0, "unverified");
    assert_eq!(script_of(&sandbox, "web"), IDLE);
    assert_ne!(script_of(&sandbox, "db"), IDLE);
}
