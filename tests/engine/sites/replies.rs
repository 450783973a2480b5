//! Which replies are answers, what the notice says of them, and what `doctor` does.

use serde_json::{Value, json};

use super::host::{
    Host, app, behind, impatient, plain_app, port_label, report, router, with, wrong_port,
};
use super::locks::Front;

fn with_rule(rule: &str) -> Value {
    with(&app("shop", 200), &format!("/labels/{}", router("shop", "rule")), rule)
}

fn with_middleware(app: &Value, options: &[(&str, &str)]) -> Value {
    let mut app = behind(app, "shop", "extra");
    for (option, value) in options {
        app["labels"][format!("traefik.http.middlewares.extra.{option}")] = json!(value);
    }
    app
}

#[test]
fn a_400_is_an_answer_only_after_a_400() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    for status in [400, 421] {
        let message = host.undoes("shop", &app("shop", status), &impatient());
        assert!(message.contains(&format!("after it (status {status})")), "{message}");
    }
    host.keeps("shop", &app("shop", 400), &json!({ "verify": { "sites": false } }));
    let second = with(&app("shop", 400), "/environment/RELEASE", "2");
    assert_eq!(host.keeps("shop", &second, &Value::Null), "[]");
    host.sandbox.renew(["doctor"]).shows(&["(status 400), but the app behind may be unchecked"]);
    host.undoes("shop", &app("shop", 500), &impatient());
}

#[test]
fn a_site_that_is_lost_with_400_does_not_recover_by_the_next_400() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    for release in ["2", "3"] {
        let broken = with(&app("shop", 400), "/environment/RELEASE", release);
        host.write("shop", &broken, &with(&impatient(), "/on_failure", "keep"));
        host.push();
        host.sync(2);
    }
    assert_eq!(host.events("recovered"), [Value::Null; 0]);
    host.sandbox.renew(["status", "--check"]).expect(2);
}

#[test]
fn a_400_is_undone_behind_caddy_and_nginx_and_a_new_class_is_told() {
    for front in [Front::Caddy, Front::Nginx] {
        let Some(host) = front.open() else { return };
        let listed = |timeout| json!({ "sites": ["shop.test"], "verify": { "timeout": timeout } });
        host.undoes("shop", &plain_app(400), &listed("8s"));
        host.keeps("shop", &plain_app(403), &listed("2m"));
        host.has_told("the reply of shop.test has changed (before: status 200; now: status 403)");
        assert_eq!(host.keeps("shop", &plain_app(401), &listed("2m")), "[]");
        let respelt = json!({ "sites": ["https://shop.test"] });
        assert_eq!(host.keeps("shop", &plain_app(403), &respelt), "[]");
        host.keeps("shop", &plain_app(200), &json!({ "sites": [] }));
        host.has_told("the site https://shop.test/ was removed");
    }
}

#[test]
fn a_rate_limit_does_not_hide_a_wrong_port() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let limit = [("ratelimit.average", "20"), ("ratelimit.period", "1m"), ("ratelimit.burst", "5")];
    host.keeps("shop", &with_middleware(&app("shop", 200), &limit), &Value::Null);
    let settings = json!({ "verify": { "timeout": "30s" } });
    let message = host.undoes("shop", &with_middleware(&wrong_port("shop"), &limit), &settings);
    assert!(message.contains("(status 502)"), "{message}");
}

#[test]
fn a_second_429_keeps_the_change_and_calls_the_site_unchecked() {
    // A test whose proxy is not up yet may ask this one, so its site has a name that no other uses.
    let Some(host) = Host::with_traefik(&["busy"]) else { return };
    host.keeps("busy", &app("busy", 429), &json!({ "verify": { "timeout": "20s" } }));
    host.has_told("busy.test is unchecked");
    let log = host.sandbox.docker(["logs", &host.id("proxy")]);
    assert_eq!(log.matches("HTTP/1.1\" 429 ").count(), 2, "{log}");
    host.sync(0);
}

#[test]
fn a_typo_in_a_rule_removes_no_site() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    for rule in ["Host(`shop.test, www.test`)", "Host(`shop.test`) && PathPrefx(`/`)"] {
        let message = host.undoes("shop", &with_rule(rule), &impatient());
        assert!(message.contains("shop.test answered before"), "{message}");
    }
    // A typo that has always been there holds nothing.
    let old_typo = format!("/labels/{}", router("other", "rule"));
    host.keeps("shop", &with(&app("shop", 200), &old_typo, "Host(`a b`)"), &Value::Null);
    host.keeps(
        "shop",
        &with(&with_rule("Host(`new.test`)"), &old_typo, "Host(`a b`)"),
        &Value::Null,
    );
    host.has_told("the site shop.test was removed");
}

#[test]
fn the_notice_tells_of_a_catch_all_and_of_a_site_that_is_back() {
    let Some(host) = Host::with_traefik(&["shop", "home"]) else { return };
    let mut home = app("home", 302);
    home["labels"][router("home", "rule")] = json!("PathPrefix(`/`)");
    home["labels"][router("home", "priority")] = json!("1");
    host.keeps("home", &home, &Value::Null);
    host.keeps("shop", &behind(&app("shop", 200), "shop", "misspelt"), &Value::Null);
    host.has_told("the reply of shop.test has changed (before: status 200; now: status 302)");

    host.keeps("shop", &app("shop", 500), &json!({ "verify": { "sites": false } }));
    host.keeps("shop", &app("shop", 200), &Value::Null);
    host.has_told("the reply of shop.test has changed (before: status 500; now: status 200)");
}

#[test]
fn doctor_tells_a_protected_site_from_one_behind_an_allow_list() {
    let Some(host) = Host::with_traefik(&["shop", "blog"]) else { return };
    let list = [("ipallowlist.sourcerange", "192.0.2.0/24")];
    host.keeps("shop", &with_middleware(&app("shop", 200), &list), &Value::Null);
    host.serves("shop", 403);
    let checks = host.sandbox.renew(["doctor", "--json"]).json()["checks"].clone();
    let of = |service: &str| {
        let mut all = checks.as_array().expect("checks").iter();
        all.find(|it| it["name"] == "sites" && it["service"] == service).expect("one").to_string()
    };
    assert!(of("shop").contains("site_unchecked") && of("shop").contains("gateway"), "{checks}");
    assert!(of("blog").contains("is protected"), "{checks}");
}

#[test]
fn doctor_and_init_say_that_no_site_is_known() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let is_said = || host.sandbox.renew(["doctor", "--json"]).stdout.contains("no site is known");
    assert!(!is_said());
    // As under `defaultRule`.
    let unnamed = with(&plain_app(200), "/labels", json!({ port_label("shop"): "8080" }));
    host.keeps("shop", &unnamed, &Value::Null);
    assert!(is_said());
    let config = host.sandbox.root().join("second.json");
    let mut init =
        host.sandbox.renew_command(&["init", "-c", config.to_str().expect("a path")], &[]);
    init.current_dir(&host.sandbox.host);
    crate::support::run(init).expect(0).shows(&["no site is known"]);
}

#[test]
fn a_site_behind_a_tunnel_is_not_called_silent() {
    let Some(host) = Host::open(&["shop"]) else { return };
    // The stack has this port, but no request can go there.
    let shop = with(&plain_app(200), "/ports", json!([format!("{}:9:9/udp", host.address)]));
    let settings = json!({ "sites": ["http://shop.test:9/"] });
    host.write("shop", &shop, &settings);
    host.push();
    let notes = report(&host.sync(0), "shop", "changed")["notes"].to_string();
    assert!(!notes.contains("does not answer"), "{notes}");
    let doctor = host.sandbox.renew(["doctor", "--json"]).stdout;
    assert!(doctor.contains("publish it on loopback") && !doctor.contains("shop.test:9/ does not"));
}
