//! Changes under load, behind each proxy of the recipes. With `--nocapture` the tests print the
//! figures of `docs/start-first.md`.

use std::time::Duration;

use serde_json::json;

use super::traffic::{Proxy, Site, Tally, documented_policy};

/// The seconds until the application listens.
const START: u32 = 3;
const SOAK: &str = "2s";

/// Makes good and bad changes in both orders. Returns what the bad one lost when it started first.
fn compare_orders(proxy: Proxy) -> Option<(Site, Tally)> {
    let site = Site::open(proxy, START)?;
    let shown = |what: &str, tally: Tally| {
        eprintln!("{proxy:?}, {what}: {tally}");
        tally
    };
    let mut policy = documented_policy();
    if proxy != Proxy::Traefik {
        policy.as_object_mut().expect("settings").remove("drain_command");
    }
    site.configure(policy, SOAK);
    site.assert_none_lost(&shown("start first, ten good changes", site.good_changes(10)));
    site.sandbox.settled();
    let before = site.sandbox.ids();
    let bad = shown("start first, a bad change", site.bad_change());
    site.sandbox.only_changed(&before, &[]);

    site.configure(json!({}), SOAK);
    let good = shown("stop first, a good change", site.good_changes(1));
    assert!(!good.lost.is_empty(), "the load must notice an outage");
    assert!(!shown("stop first, a bad change", site.bad_change()).lost.is_empty());
    Some((site, bad))
}

#[test]
fn traefik_loses_no_request_to_good_changes_or_a_bad_one() {
    let Some((site, bad)) = compare_orders(Proxy::Traefik) else { return };
    site.assert_none_lost(&bad);
}

#[test]
fn haproxy_loses_no_request_to_good_changes_or_a_bad_one() {
    let Some((site, bad)) = compare_orders(Proxy::Haproxy) else { return };
    site.assert_none_lost(&bad);
}

#[test]
fn caddy_loses_no_request_to_good_changes() {
    // Whether a bad version gets requests depends on the order in which Caddy tries the addresses.
    compare_orders(Proxy::Caddy);
}

#[test]
fn nginx_loses_no_request_to_good_changes_but_some_to_a_bad_one() {
    let Some((_, bad)) = compare_orders(Proxy::Nginx) else { return };
    assert!(!bad.lost.is_empty(), "the page names this as a limit");
}

#[test]
fn a_proxy_that_holds_requests_loses_none_to_changes_that_stop_first() {
    let Some(site) = Site::open(Proxy::Holding, START) else { return };
    let tally = site.good_changes(10);
    eprintln!("Holding, stop first, ten good changes: {tally}");
    site.assert_none_lost(&tally);
    assert!(tally.slowest > Duration::from_secs(2), "no request was held: {tally}");
}
