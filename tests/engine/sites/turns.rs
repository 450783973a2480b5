//! The proxy and its apps take turns when they get nothing but new images.

use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};

use super::host::{Host, app, impatient, report, with, wrong_port};
use super::rounds::{Network, PROXY, Rounds, Runner};
use crate::support::{Program, Running, text, wait_for};

const AWAITS_PROXY: &str = "that the change of proxy has ended";

fn started(host: &Host, name: &str) -> DateTime<Utc> {
    text(&host.sandbox.container(name), "/State/StartedAt").parse().expect("a time")
}

/// Begins a change of the proxy's image whose soak no test can sit out.
fn hold_turn(host: &Host) -> Running {
    host.sandbox.publish_program(Program::Web, &["web:2"]);
    let proxy = with(&host.traefik(&[]), "/image", "IMAGES/web:2");
    host.write("proxy", &proxy, &json!({ "verify": { "soak": "30m", "timeout": "1h" } }));
    let sync = host.begin_change("proxy");
    host.serves("shop", 200);
    sync
}

fn new_shop() -> Value {
    with(&app("shop", 200), "/image", "IMAGES/web:2")
}

#[test]
fn ten_apps_change_side_by_side_and_never_beside_their_proxy() {
    const APPS: [&str; 10] = ["a0", "a1", "a2", "a3", "a4", "z0", "z1", "z2", "z3", "z4"];
    const SOAK: Duration = Duration::from_secs(40);
    let Some(mut rounds) = Rounds::open(&APPS, Runner::Sync, Network::ByHand) else { return };
    for name in APPS.into_iter().chain([PROXY]) {
        let stack = rounds.stack(name);
        (stack.tag, stack.settings) = (2, json!({ "verify": { "soak": "40s" } }));
        rounds.publish_good(name);
    }
    rounds.push();
    rounds.host.sync(0);
    let proxy = started(&rounds.host, PROXY);
    let mut starts = APPS.map(|name| started(&rounds.host, name));
    starts.sort();
    assert!(starts.iter().all(|app| *app + SOAK <= proxy || proxy + SOAK <= *app), "{starts:?}");
    assert!(starts.windows(2).all(|pair| pair[1] < pair[0] + SOAK), "{starts:?} {proxy}");
}

#[test]
fn an_app_heals_while_it_waits_and_keeps_its_window() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let proxy = hold_turn(&host);
    host.write("shop", &new_shop(), &Value::Null);
    host.push();
    // The window closes in at least 30 seconds.
    let now = chrono::Local::now();
    let closes = (now + TimeDelta::seconds(90)).format("%H:%M").to_string();
    let window = format!("{}-{closes}", (now - TimeDelta::hours(1)).format("%H:%M"));
    host.sandbox.amend_config(|config| {
        config["services"][1]["windows"] = json!([window]);
        config["services"][1]["verify"] = json!({ "timeout": "1h" });
    });
    let (old, sync) = (host.id("shop"), host.sandbox.start_renew(["sync", "--json", "shop"]));
    host.await_status(AWAITS_PROXY);

    host.sandbox.docker(["rm", "--force", &old]);
    wait_for("the healing", 120, || host.sandbox.inspect("shop").pop());
    assert_eq!(
        host.sandbox.container("shop")["Config"]["Image"],
        *host.sandbox.fill("IMAGES/web:1")
    );
    wait_for("the end of the window", 120, || {
        (Utc::now() > now + TimeDelta::seconds(91)).then_some(())
    });
    host.await_status(AWAITS_PROXY);

    // Nobody is about to finish this change, so its turn is over.
    proxy.kill_alone();
    report(&sync.finish().expect(0), "shop", "changed");
    assert_eq!(
        host.sandbox.container("shop")["Config"]["Image"],
        *host.sandbox.fill("IMAGES/web:2")
    );
}

#[test]
fn an_app_goes_ahead_after_its_timeout_and_at_once_with_more_than_an_image() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let _proxy = hold_turn(&host);
    host.write("shop", &new_shop(), &json!({ "verify": { "timeout": "8s" } }));
    host.push();
    let sync = || host.sandbox.renew(["sync", "--json", "shop"]).expect(0);
    report(&sync().logs(&["wait for the change of proxy"]), "shop", "changed");

    host.write("shop", &app("shop", 201), &json!({ "verify": { "timeout": "1h" } }));
    host.push();
    report(&sync(), "shop", "changed");
}

#[test]
fn a_killed_change_of_the_proxy_is_judged_before_an_app_changes() {
    for network in [Network::ByHand, Network::ByProxy] {
        let Some(mut rounds) = Rounds::open(&["blog"], Runner::Sync, network) else { return };
        let before = [PROXY, "blog"].map(|name| rounds.image_of(name));
        rounds.stack(PROXY).settings = super::rounds::doomed();
        [PROXY, "blog"].into_iter().for_each(|name| rounds.stack(name).tag = 2);
        rounds.publish_bad(PROXY);
        rounds.publish_good("blog");
        rounds.push();
        let sync = rounds.host.sandbox.start_renew(["sync", PROXY]);
        rounds.host.await_wait_for("blog");
        sync.kill_alone();
        let output = rounds.host.sync(2);
        report(&output, PROXY, "rolled_back");
        report(&output, "blog", "changed");
        assert!(rounds.image_of(PROXY) == before[0] && rounds.image_of("blog") != before[1]);
        assert_eq!(rounds.dead(), [""; 0]);
    }
}

#[test]
fn a_sidecar_of_the_proxy_excuses_no_app() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let write_proxy = |release: &str| {
        let sidecar = with(&super::host::plain_app(200), "/environment/RELEASE", release);
        let stack = json!({ "proxy": host.traefik(&[]), "sidecar": sidecar });
        host.write_stack("proxy", stack, &Value::Null);
    };
    write_proxy("1");
    host.push();
    host.sync(0);
    write_proxy("2");
    host.write("shop", &wrong_port("shop"), &impatient());
    host.push();
    host.is_undone("shop");
}

#[test]
fn a_wait_outlasts_the_verdict_on_a_bad_change_with_the_same_timeout() {
    for (bad, good) in [(PROXY, "blog"), ("blog", PROXY)] {
        let Some(mut rounds) = Rounds::open(&["blog"], Runner::Sync, Network::ByHand) else {
            return;
        };
        for name in [bad, good] {
            let stack = rounds.stack(name);
            (stack.tag, stack.settings) = (2, super::rounds::doomed());
        }
        rounds.publish_bad(bad);
        rounds.publish_good(good);
        rounds.push();
        let first = rounds.host.sandbox.start_renew(["sync", "--json", bad]);
        first.wait_for_log(&format!("recreate {bad}"));
        report(&rounds.host.sandbox.renew(["sync", "--json", good]).expect(0), good, "changed");
        report(&first.finish().expect(2), bad, "rolled_back");
    }
}
