//! The daemon's watch, in real time and with a schedule that never comes.

use std::time::{Duration, Instant};

use serde_json::json;

use super::live_page::shows;
use super::sick_host::SickHost;
use crate::support::http::ask;
use crate::support::{Front, Turn, needs, wait_for};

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
