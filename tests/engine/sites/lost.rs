//! A site that has answered before a change, and stays silent with an excuse, needs a human.

use serde_json::{Value, json};

use super::host::{Host, app, impatient, plain_app, report, router, with, wrong_port};
use super::rounds::{Network, Rounds, Runner};
use crate::reporting::commit_status::Forge;
use crate::support::http::ask;
use crate::support::{text, wait_for};

/// Deploys a wrong port beside a change of the proxy's options. Returns the error.
fn lose_shop(host: &Host, level: &str) -> Value {
    host.await_routes();
    host.write("proxy", &host.traefik(&[&format!("--log.level={level}")]), &Value::Null);
    host.write("shop", &wrong_port("shop"), &impatient());
    host.push();
    let output = host.sync(2);
    report(&output, "proxy", "changed");
    is_lost(host, "shop");
    report(&output, "shop", "failed")["error"].clone()
}

#[track_caller]
fn is_lost(host: &Host, name: &str) {
    let status = host.sandbox.renew(["status", "--check", "--json"]).expect(2).json();
    let all = status["needs_human"].as_array().expect("a list");
    let is_it = |it: &Value| it["service"] == name && it["reason"] == "site_lost";
    assert!(all.iter().any(is_it), "{status:#}");
}

#[test]
fn a_lost_site_shows_everywhere_and_is_asked_once_in_each_run() {
    let Some(host) = Host::with_traefik(&["shop", "blog"]) else { return };
    let error = lose_shop(&host, "WARN");
    assert_eq!(error["reason"], "site_lost");
    let notices = host.events("failed");
    let [notice] = &notices[..] else { panic!("{notices:#?}") };
    for part in [
        "shop.test",
        "`renew rollback shop --to 1`",
        "`renew rollback proxy --to 1`",
        "proxy (other settings for proxy)",
    ] {
        assert!(notice.to_string().contains(part), "{notice:#}");
    }
    host.sandbox.renew(["wait", "shop"]).expect(2).shows(&["shop.test"]);
    host.sandbox.renew(["wait", "blog", "proxy"]).expect(0);
    host.sandbox.renew(["metrics"]).shows(&[r#"compose_service="shop",git="failed"} 1"#]);

    let asked = || ["shop", "blog"].map(|name| host.n_requests(name));
    let ([shop, blog], id) = (asked(), host.id("shop"));
    report(&host.sync(2), "shop", "failed");
    let [shop_now, blog_now] = asked();
    // Port 80 is asked too, and its redirect has a router of its own.
    assert_eq!((shop_now, blog_now, host.id("shop")), (shop + 1, blog, id));

    let (daemon, address) = host.sandbox.start_listening();
    host.sandbox.wait_for_runs(0);
    let before = asked();
    let page = ask(address, "GET /", "", "").body;
    for part in [
        r#"<a href="https://shop.test/" rel="noreferrer">shop.test</a> <small>lost, status 502, "#,
        r#"<a href="https://blog.test/" rel="noreferrer">blog.test</a> <small>status 200, "#,
        "Needs a human",
    ] {
        assert!(page.contains(part), "no {part} in {page}");
    }
    assert_eq!(asked(), before, "the page asks nothing");
    drop(daemon);

    // Its site is silent before this change, which therefore stays.
    host.write("shop", &with(&wrong_port("shop"), "/environment/RELEASE", "2"), &Value::Null);
    host.push();
    host.sync(2);
    assert!(host.sandbox.has_env("shop", "RELEASE=2"));
    assert_eq!(host.n_alarms(), 1, "{:#?}", host.messages());
    host.has_told("as before, shop.test answered before a change");

    host.sandbox.renew(["rollback", "shop", "--to", "1"]);
    host.serves("shop", 200);
    host.sync(0);
    let [recovery] = &host.events("recovered")[..] else { panic!("{:#?}", host.messages()) };
    assert!(text(recovery, "/msg").starts_with("recovered"), "{recovery}");
}

#[test]
fn a_site_that_is_dropped_has_not_recovered() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    lose_shop(&host, "WARN");
    host.write("shop", &wrong_port("shop"), &json!({ "verify": { "sites": false } }));
    host.push();
    host.sync(0);
    host.keeps("shop", &app("shop", 200), &Value::Null);
    host.serves("shop", 200);

    lose_shop(&host, "INFO");
    host.keeps("shop", &plain_app(200), &Value::Null);
    host.sandbox.renew(["status", "--check"]).expect(0);
    let endings = Vec::from_iter(host.events("recovered").iter().map(|it| it["title"].clone()));
    assert_eq!(endings, ["no longer checks the lost site"; 2]);
}

#[test]
fn a_stopped_stack_keeps_its_lost_site_and_is_not_asked() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    lose_shop(&host, "WARN");
    host.sandbox.amend_config(|config| config["services"][1]["mode"] = json!("observe"));
    host.sandbox.docker(["stop", &host.id("shop")]);
    let log = || host.sandbox.docker(["logs", &host.id("proxy")]);
    let before = log();
    host.sync(2);
    is_lost(&host, "shop");
    assert_eq!(log(), before);
}

#[test]
fn a_paused_proxy_with_a_pending_change_hides_no_wrong_port() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    host.sandbox.renew(["pause", "proxy"]).expect(0);
    host.write("proxy", &host.traefik(&["--log.level=WARN"]), &Value::Null);
    host.write("shop", &wrong_port("shop"), &impatient());
    host.push();
    host.sync(2);
    is_lost(&host, "shop");
}

#[test]
fn a_stopped_sidecar_hides_no_wrong_port_of_a_listed_site() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let write = |shop: Value| {
        let settings = with(&impatient(), "/sites", json!(["shop.test"]));
        host.write_stack("shop", json!({ "shop": shop, "sidecar": plain_app(200) }), &settings);
    };
    write(app("shop", 200));
    host.push();
    host.sync(0);
    host.await_routes();
    write(wrong_port("shop"));
    let sync = host.begin_change("shop");
    host.sandbox.docker(["stop", &host.id("sidecar")]);
    sync.finish().expect(2);
    is_lost(&host, "shop");
}

#[test]
fn a_site_that_was_silent_when_its_app_was_stopped_is_not_green() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    host.write("shop", &app("shop", 500), &json!({ "verify": { "timeout": "20s" } }));
    let sync = host.begin_change("shop");
    host.await_wait_for("shop");
    host.sandbox.docker(["stop", &host.id("shop")]);
    sync.finish();
    host.sandbox.docker(["start", &host.id("shop")]);
    assert_ne!(host.sandbox.renew(["wait", "shop", "--timeout", "1s"]).code, 0);
    host.sync(2);
}

#[test]
fn a_site_that_needed_the_proxy_which_went_back_names_that() {
    let apps = ["blog", "shop"];
    let Some(mut rounds) = Rounds::open(&apps, Runner::Sync, Network::ByHand) else { return };
    for name in ["proxy", "shop"] {
        let stack = rounds.stack(name);
        (stack.entrypoint, stack.settings) = ("secure".to_owned(), super::rounds::doomed());
    }
    rounds.stack("shop").settings["verify"]["soak"] = json!("15s");
    rounds.deploy();
    assert_eq!(rounds.dead(), ["shop"]);
    is_lost(&rounds.host, "shop");
    rounds.host.has_told("proxy (rolled back)");
}

#[test]
fn a_worker_that_restarts_hides_no_bad_proxy() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let stack = json!({ "shop": app("shop", 200), "worker": plain_app(200) });
    host.write_stack("shop", stack, &impatient());
    host.push();
    host.sync(0);
    let lost_socket = host.traefik(&["--providers.docker.endpoint=unix:///wrong.sock"]);
    host.write("proxy", &lost_socket, &Value::Null);
    let sync = host.begin_change("proxy");
    host.sandbox.docker(["restart", &host.id("worker")]);
    sync.finish();
    // The run of the proxy was alone, so the site has to wait for one of its own service.
    host.sandbox.renew(["wait", "shop", "--timeout", "1s"]).expect(4);
    let error = &report(&host.sync(2), "shop", "failed")["error"];
    assert!(text(error, "/resolution").contains("renew rollback proxy"), "{error}");
}

#[test]
fn a_proxy_that_is_taken_down_loses_its_sites() {
    let Some(mut rounds) = Rounds::open(&["shop"], Runner::Sync, Network::ByHand) else { return };
    // Another proxy of this host has a site of the same name.
    let Some(_other) = Host::with_traefik(&["shop"]) else { return };
    rounds.stack("shop").settings = impatient();
    rounds.move_proxy("none");
    rounds.stacks.remove("proxy");
    rounds.push();
    let error = &report(&rounds.host.sync(2), "shop", "failed")["error"];
    assert!(text(error, "/message").contains("proxy (taken down)"), "{error}");
}

#[test]
fn a_renamed_stack_inherits_the_memory_of_its_site() {
    let Some(mut rounds) = Rounds::open(&["shop"], Runner::Sync, Network::ByHand) else { return };
    std::fs::remove_dir_all(rounds.host.sandbox.root().join("author/shop")).expect("the folder");
    let stack = rounds.stack("shop");
    (stack.folder, stack.entrypoint) = ("store".to_owned(), "wrong".to_owned());
    stack.settings = impatient();
    rounds.deploy();
    assert_eq!(rounds.dead(), ["shop"]);
    is_lost(&rounds.host, "store");

    std::fs::remove_dir_all(rounds.host.sandbox.root().join("author/store")).expect("the folder");
    rounds.stack("shop").folder = "mall".to_owned();
    rounds.deploy();
    is_lost(&rounds.host, "mall");
}

#[test]
fn a_kill_during_the_last_wait_forgets_no_site() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    host.write("proxy", &host.traefik(&["--log.level=WARN"]), &Value::Null);
    let astray =
        with(&app("shop", 200), &format!("/labels/{}", router("shop", "entrypoints")), "no");
    host.write("shop", &astray, &super::rounds::doomed());
    host.push();
    let sync = host.sandbox.start_renew(["sync"]);
    let file = host.sandbox.state().join("sites/shop.json");
    wait_for("the touch", 240, || {
        std::fs::read_to_string(&file).ok().filter(|it| it.contains("touch"))
    });
    host.await_wait_for("shop");
    sync.kill_alone();
    host.sync(2);
    is_lost(&host, "shop");
}

#[test]
fn a_lost_site_reddens_the_commit_that_has_lost_it_and_no_later_one() {
    let Some(host) = Host::with_traefik(&["shop", "blog"]) else { return };
    let forge = Forge::of(&host.sandbox);
    lose_shop(&host, "WARN");
    let author = host.sandbox.root().join("author");
    let commit = host.sandbox.git(&author, &["rev-parse", "HEAD"]);
    forge.shows(&forge.deploy("README", "1"), "success: nothing to deploy; older failure in shop");
    forge.shows(&commit, "failed: shop.test");
}
