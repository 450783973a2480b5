//! The daemon's watch, in real time and with a schedule that never comes.

use std::time::{Duration, Instant};

use serde_json::json;

use super::live_page::shows;
use super::sick_host::SickHost;
use crate::fixtures::shell;
use crate::support::http::ask;
use crate::support::{Front, Sandbox, Turn, needs, wait_for};

#[test]
fn the_daemon_tells_of_a_hang_after_two_minutes_and_starts_no_run_for_that() {
    let Some(host) = SickHost::open() else { return };
    let (daemon, address) = host.sandbox.start_listening();
    host.sandbox.amend_config(|config| config["heal_on_events"] = json!(true));
    std::thread::sleep(Duration::from_secs(5));
    // Its neighbours have only just started, which is an excuse for as long.
    host.set("wiki-web", "unhealthy");
    let began = Instant::now();
    shows(
        &host.sandbox,
        address,
        "unhealthy",
        &["1 not working", "<h2>Not working", "web is unhealthy"],
    );
    std::thread::sleep(Duration::from_secs(30));
    let runs = host.sandbox.last_runs();

    wait_for("the notice", 400, || host.told().pop());
    assert!(began.elapsed() > Duration::from_secs(100), "{:?}", began.elapsed());
    assert_eq!((host.told(), host.sandbox.last_runs()), (vec!["wiki failed".to_owned()], runs));
    assert!(ask(address, "GET /summary", "", "").body.contains(r#""state":"needs_human""#));
    shows(&host.sandbox, address, "hang", &["1 thing needs you", "no answer", "id=\"head\""]);
    daemon.wait_for_log("wiki: web was healthy");
}

#[test]
fn the_daemon_tells_of_a_crash_loop_and_of_its_end_also_after_a_kill() {
    let Some(sandbox) = Sandbox::open() else { return };
    let lives = "while [ -e /flags/up ]; do sleep 0.2; done; echo the books are damaged; exit 3";
    let web = json!({
        "image": "IMAGES/web:1", "network_mode": "none", "restart": "always",
        "volumes": ["../flags:/flags"], "command": ["sh", "-c", lives], "stop_grace_period": "0s",
    });
    let verify = json!({ "probation": "0s" });
    sandbox.config(json!([
        { "name": "app", "compose_files": ["compose.yaml"], "schedule": "@every 365d", "verify": verify }
    ]));
    shell(&sandbox, "mkdir flags; touch flags/up");
    sandbox.publish("web:1");
    sandbox.commit(&[("compose.yaml", &json!({ "services": { "web": web } }).to_string())], "Add");
    let count = |words: &str| {
        let events = std::fs::read_to_string(sandbox.state().join("events.jsonl"));
        events.unwrap_or_default().matches(words).count()
    };
    sandbox.renew(["sync"]).expect(0);
    let daemon = sandbox.start_renew(["run"]);
    std::thread::sleep(Duration::from_secs(5));
    shell(&sandbox, "rm flags/up");
    wait_for("the notice", 400, || (count("the books are damaged") > 0).then_some(()));
    sandbox.renew(["status", "--check"]).expect(2);

    daemon.kill_alone();
    let _daemon = sandbox.start_renew(["run"]);
    std::thread::sleep(Duration::from_secs(70));
    shell(&sandbox, "touch flags/up");
    wait_for("its end", 600, || (count(r#""event":"recovered""#) == 1).then_some(()));
    assert_eq!(count(r#""event":"failed""#), 1);
}

#[test]
fn a_daemon_on_a_full_disk_sends_one_notice_and_no_status_twice() {
    let Some(host) = needs::root().then(SickHost::open).flatten() else { return };
    let sandbox = &host.sandbox;
    let created = "HTTP/1.0 201 Created\r\nContent-Length: 0\r\n\r\n";
    let forge = Front::tcp("127.0.0.1:1", |_, _| Turn::Answer(created.to_owned()));
    sandbox.amend_config(|config| {
        config["defaults"]["schedule"] = json!("@every 2s");
        config["control"] = json!({ "socket": "renew.sock" });
        config["notify"] = json!([
            { "kind": "json", "command": ["tee", "-a", "notices"], "on": ["disk_low"] },
            { "kind": "github", "url": format!("http://{}/repos/a/b/statuses", forge.address) },
        ]);
    });
    let script = r#"mv state old; mkdir state; mount -t tmpfs -o size=2m,mode=700 tmpfs state
        cp -a old/. state; cat /dev/zero >state/filler; exec "$@""#;
    sandbox.write("fill.sh", script);
    let daemon = sandbox.start_by_shell(r#"exec unshare --mount sh fill.sh "$@""#, &["run"]);
    daemon.wait_for_log("is full");
    std::thread::sleep(Duration::from_secs(70));
    let notices = std::fs::read_to_string(sandbox.root().join("notices")).expect("a notice");
    assert_eq!(notices.matches("\"seq\"").count(), 1, "{notices}");
    assert_eq!(forge.asked().len(), 2, "pending, and then its result: {:?}", forge.asked());
}
