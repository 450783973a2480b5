//! A site that dies without a change is lost by its second miss, and that restarts nothing.

use serde_json::{Value, json};

use super::host::{Host, breakable, nginx_with, plain_app, report, with, with_script};
use crate::support::http::ask;
use crate::support::{text, wait_for};

/// A host with these apps, each of which has answered.
fn answering(apps: &[&str]) -> Option<Host> {
    let host = Host::with_traefik(apps)?;
    apps.iter().for_each(|name| host.write(name, &breakable(name), &Value::Null));
    host.push();
    host.sync(0);
    host.await_routes();
    look_after(&host, 300);
    Some(host)
}

fn look_after(host: &Host, seconds: i64) {
    host.let_pass(seconds);
    host.sync(0);
}

fn lose(host: &Host, name: &str) {
    host.set_broken(name, true);
    look_after(host, 300);
    look_after(host, 60);
    assert_eq!(host.lost(), [name]);
}

#[test]
fn sites_that_die_together_make_one_notice_and_one_when_they_answer() {
    let apps = ["blog", "shop", "wiki"];
    let Some(host) = answering(&apps) else { return };
    let (ids, asked) = (host.sandbox.ids(), host.n_requests("wiki"));
    ["blog", "shop"].iter().for_each(|name| host.set_broken(name, true));
    host.sync(0);
    assert_eq!(host.n_requests("wiki"), asked, "none is due");
    host.let_pass(300);
    host.sandbox.renew(["sync", "shop"]).expect(0);
    host.sandbox.renew(["status", "--check"]).expect(0);
    host.sandbox
        .renew(["metrics"])
        .shows(&[r#"service="blog",site="blog.test",state="silent"} 1"#]);

    look_after(&host, 60);
    look_after(&host, 60);
    assert_eq!(host.lost(), ["blog", "shop"]);
    let [notice] = &host.events("failed")[..] else { panic!("{:#?}", host.messages()) };
    for part in
        ["blog.test last answered", "shop.test last answered", "(status 500)", "accept blog shop"]
    {
        assert!(notice.to_string().contains(part), "{notice:#}");
    }
    host.sandbox
        .renew(["metrics"])
        .shows(&[r#""shop.test",state="lost"} 1"#, r#""wiki.test",state="answering"} 1"#]);
    assert_ne!(host.sandbox.renew(["wait", "shop", "--timeout", "1s"]).code, 0);
    assert_eq!(host.sandbox.ids(), ids);

    for name in ["blog", "shop"] {
        assert_eq!(host.events("recovered").len(), 0);
        host.set_broken(name, false);
        host.sync(0);
    }
    let [recovery] = &host.events("recovered")[..] else { panic!("{:#?}", host.messages()) };
    assert!(text(recovery, "/msg").starts_with("recovered"), "{recovery}");
    host.sandbox.renew(["status", "--check"]).expect(0);
}

#[test]
fn the_daemon_asks_without_a_run() {
    let Some(host) = answering(&["shop"]) else { return };
    host.sandbox.amend_config(|config| config["run_on_start"] = json!(false));
    host.set_broken("shop", true);
    host.let_pass(300);
    let (_daemon, address) = host.sandbox.start_listening();
    let notice = wait_for("the notice", 300, || host.events("failed").pop());
    assert_eq!((&notice["service"], &notice["reason"]), (&json!("shop"), &json!("site_lost")));
    let page = ask(address, "GET /", "", "").body;
    assert!(page.contains("<small>lost, status 500, ") && page.contains("Needs a human"), "{page}");
}

#[test]
fn an_accepted_or_damaged_loss_has_not_recovered() {
    let Some(host) = answering(&["shop"]) else { return };
    lose(&host, "shop");
    host.sandbox.renew(["accept", "shop"]).expect(0).shows(&["until it answers again: shop.test"]);
    host.sandbox.renew(["status", "--check"]).expect(0);
    look_after(&host, 300);
    look_after(&host, 60);
    assert_eq!(host.lost(), [""; 0]);

    host.set_broken("shop", false);
    look_after(&host, 300);
    lose(&host, "shop");
    std::fs::write(host.sandbox.state().join("sites/shop.json"), "{").expect("a file");
    host.sync(0);
    let endings = Vec::from_iter(host.events("recovered").iter().map(|it| it["title"].clone()));
    assert_eq!(endings, ["no longer checks the lost site"; 2]);
}

#[test]
fn a_site_that_is_no_longer_watched_has_not_recovered_with_its_neighbour() {
    let Some(host) = answering(&["blog", "shop"]) else { return };
    ["blog", "shop"].iter().for_each(|name| host.set_broken(name, true));
    look_after(&host, 300);
    look_after(&host, 60);
    host.sandbox.renew(["wait", "shop", "--timeout", "1s"]).shows(&["shop.test last answered"]);
    host.set_broken("blog", false);
    host.sync(0);
    host.write("shop", &breakable("shop"), &json!({ "verify": { "watch_sites": false } }));
    host.push();
    host.sync(0);
    let [ending] = &host.events("recovered")[..] else { panic!("{:#?}", host.messages()) };
    assert_eq!(ending["title"], "no longer checks the lost site");
    assert!(!text(ending, "/msg").contains("blog.test"), "{ending}");
}

#[test]
fn a_paused_stopped_sleeping_or_unwatched_stack_is_not_asked() {
    let apps = ["blog", "chat", "shop", "wiki"];
    let Some(host) = answering(&apps) else { return };
    host.write("blog", &breakable("blog"), &json!({ "verify": { "watch_sites": false } }));
    host.write("chat", &with(&breakable("chat"), "/labels/sablier.enable", "true"), &Value::Null);
    host.write_stack(
        "wiki",
        json!({ "wiki": breakable("wiki"), "db": plain_app(200) }),
        &Value::Null,
    );
    host.push();
    host.sync(0);
    lose(&host, "shop");
    host.sandbox.renew(["pause", "shop"]).expect(0);
    host.sandbox.docker(["stop", &host.id("db")]);
    host.await_routes();
    let asked = apps.map(|name| host.n_requests(name));
    look_after(&host, 300);
    assert_eq!(apps.map(|name| host.n_requests(name)), asked);
    assert_eq!(host.lost(), ["shop"]);
}

#[test]
fn the_site_of_an_unhealthy_container_adds_no_notice() {
    let Some(host) = answering(&["shop"]) else { return };
    let check =
        json!({ "test": "[ ! -e /tmp/broken ]", "interval": "1s", "timeout": "20s", "retries": 1 });
    host.keeps(
        "shop",
        &with(&breakable("shop"), "/healthcheck", check),
        &json!({ "verify": { "probation": "0s" } }),
    );
    host.set_broken("shop", true);
    wait_for("the check", 120, || {
        (host.sandbox.container("shop")["State"]["Health"]["Status"] == "unhealthy").then_some(())
    });
    lose(&host, "shop");
    assert!(host.events("failed").iter().all(|it| it["reason"] != "site_lost"));
}

#[test]
fn a_patch_of_a_shared_database_loses_the_site_of_its_client() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    host.sandbox
        .amend_config(|config| config["services"] = Host::services(&["proxy", "store", "shop"]));
    host.keeps("store", &plain_app(200), &Value::Null);
    let server =
        nginx_with("server { listen 8080; if (-f /tmp/broken) { return 500; } return 200; }");
    let script =
        format!("busybox mkfifo /tmp/hold; (nc store 8080 <>/tmp/hold; : >/tmp/broken) & {server}");
    let client = with(&with_script("shop", &script), "/environment/DB_HOST", "store");
    host.keeps("shop", &client, &json!({ "verify": { "timeout": "15s" } }));

    host.write("store", &plain_app(201), &Value::Null);
    host.push();
    let output = host.sync(2);
    report(&output, "store", "changed");
    let error = &report(&output, "shop", "failed")["error"];
    assert!(text(error, "/resolution").contains("renew rollback store"), "{error}");
}
