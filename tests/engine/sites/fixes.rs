//! `renew rollback` and a newer commit end the wait for a site.

use serde_json::{Value, json};

use super::host::{Host, app, report, with, with_script, wrong_port};
use crate::support::{GitServer, Program, Quality, Running};

/// No test can sit this wait out.
fn endless() -> Value {
    json!({ "verify": { "timeout": "1h" } })
}

/// Pushes a `version` of `shop`, and returns its sync once that waits for the site.
fn break_shop(host: &Host, version: &Value, settings: &Value) -> Running {
    host.await_routes();
    host.write("shop", version, settings);
    host.push();
    let sync = host.sandbox.start_renew(["sync", "--json"]);
    host.await_wait_for("shop");
    sync
}

/// The number of the release of `shop`.
fn release(host: &Host) -> Value {
    let record = std::fs::read(host.sandbox.state().join("services/shop.json")).expect("a record");
    serde_json::from_slice::<Value>(&record).expect("JSON")["release"].clone()
}

#[test]
fn a_rollback_returns_to_the_release_before_the_change() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    host.keeps("shop", &app("shop", 201), &Value::Null);
    let sync = break_shop(&host, &wrong_port("shop"), &endless());
    // A command that cannot be carried out leaves the wait alone.
    assert_ne!(host.sandbox.renew(["rollback", "shop", "--to", "99"]).code, 0);
    host.await_wait_for("shop");

    host.sandbox.renew(["rollback", "shop"]).expect(0).shows(&["release 2"]);
    assert_eq!(report(&sync.finish(), "shop", "skipped")["error"]["reason"], "wait_ended");
    host.serves("shop", 201);
    assert_eq!(host.n_alarms(), 0, "{:#?}", host.messages());
}

#[test]
fn a_rollback_during_a_bump_skips_no_release() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    host.sandbox.publish_program(Program::Web, &["web:2", "web:bad"]);
    let script = "if is-bad; then STATUS=404; fi; exec web";
    let bump = |tag| with(&with_script("shop", script), "/image", format!("IMAGES/web:{tag}"));
    host.keeps("shop", &bump("2"), &Value::Null);
    let sync = break_shop(&host, &bump("bad"), &endless());
    host.sandbox.renew(["rollback", "shop"]).expect(0).shows(&["release 2"]);
    assert_eq!(report(&sync.finish(), "shop", "skipped")["error"]["reason"], "wait_ended");
    assert!(host.sandbox.version("shop").contains("web:2"));
    host.serves("shop", 200);
}

#[test]
fn the_daemon_gives_way_to_a_rollback_and_to_a_fix() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let (_daemon, _) = host.sandbox.start_listening();
    host.sandbox.wait_for_runs(0);
    host.await_routes();
    host.write("shop", &wrong_port("shop"), &endless());
    host.push();
    host.sandbox.control("POST /services/shop/sync", "");
    host.await_wait_for("shop");
    assert_eq!(host.sandbox.control("POST /services/shop/rollback", "").status, 202);
    host.serves("shop", 200);
    host.await_status("held");

    host.await_routes();
    host.sandbox.control("POST /services/shop/follow", "");
    host.await_wait_for("shop");
    // No webhook tells of this commit, and no tick is due.
    host.write("shop", &app("shop", 201), &endless());
    host.push();
    host.serves("shop", 201);
    host.sandbox.renew(["wait", "--timeout", "2m"]).expect(0);
    assert_eq!(host.n_alarms(), 0, "{:#?}", host.messages());
}

#[test]
fn overtaken_changes_are_no_releases_and_no_interruptions() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let sync = break_shop(&host, &wrong_port("shop"), &endless());
    for status in 500..504 {
        host.write("shop", &app("shop", status), &endless());
        host.push();
        host.await_status(&format!("shop.test (status {status})"));
    }
    host.write("shop", &app("shop", 201), &endless());
    host.push();
    report(&sync.finish().expect(0), "shop", "changed");
    assert_eq!(host.status_of("https://shop.test/"), 201);
    assert_eq!((release(&host), host.n_alarms()), (json!(2), 0));

    let sync = break_shop(&host, &wrong_port("shop"), &endless());
    host.write("shop", &app("shop", 201), &endless());
    host.push();
    sync.finish().expect(0);
    assert_eq!(host.status_of("https://shop.test/"), 201, "a revert is a fix too");
    assert_eq!((release(&host), host.n_alarms()), (json!(3), 0));
}

#[test]
fn a_kill_between_the_wait_and_its_fix_loses_no_site() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let sync = break_shop(&host, &wrong_port("shop"), &endless());
    host.write("shop", &app("shop", 500), &json!({ "verify": { "timeout": "15s" } }));
    host.push();
    sync.wait_for_log("has ended the wait");
    sync.kill_alone();
    host.is_undone("shop");
    assert_eq!(host.status_of("https://shop.test/"), 200);
}

#[test]
fn other_commits_leave_the_verdict_to_the_wait() {
    let Some(host) = Host::with_traefik(&["shop", "blog"]) else { return };
    host.sandbox.publish_program(Program::Web, &["web:2", "web:3"]);
    let settings = json!({ "verify": { "timeout": "20s" } });
    let image = |version: &Value, tag| with(version, "/image", format!("IMAGES/web:{tag}"));
    let cases = [
        // It is for another stack.
        (app("shop", 500), "blog", app("blog", 201)),
        // It needs a pull.
        (app("shop", 501), "shop", image(&app("shop", 200), 2)),
        // The new image may be migrating.
        (image(&app("shop", 502), 3), "shop", image(&app("shop", 200), 3)),
    ];
    for (bad, name, next) in cases {
        let sync = break_shop(&host, &bad, &settings);
        host.write(name, &next, &settings);
        host.push();
        report(&sync.finish().expect(2), "shop", "rolled_back");
    }
}

#[test]
fn a_remote_that_hangs_delays_no_verdict() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    host.sandbox.amend_config(|config| config["defaults"]["timeouts"] = json!({ "git": "1h" }));
    let server = GitServer::start(&host.sandbox);
    let link = server.link(&host.sandbox);
    let sync = break_shop(&host, &app("shop", 500), &json!({ "verify": { "timeout": "20s" } }));
    link.set(Quality::Slow(1));
    report(&sync.finish().expect(2), "shop", "rolled_back");
}
