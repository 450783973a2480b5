//! A change of Traefik's labels that shuts visitors out on purpose is never undone.

use serde_json::{Value, json};

use super::host::{
    Host, app, behind, impatient, login, nginx_with, report, router, with, with_script,
};
use crate::support::free_address;

fn with_middleware(app: &Value, options: &[(&str, &str)]) -> Value {
    let mut app = behind(app, "shop", "own");
    for (option, value) in options {
        app["labels"][format!("traefik.http.middlewares.own.{option}")] = json!(value);
    }
    app
}

#[test]
fn a_login_that_says_400_stays() {
    let Some(host) = Host::with_traefik(&["auth", "shop"]) else { return };
    host.keeps("auth", &login("return 400;"), &Value::Null);
    let notes = host.keeps("shop", &behind(&app("shop", 200), "shop", "sso@docker"), &Value::Null);
    assert!(notes.contains("now: status 400), and the change has put a lock"), "{notes}");
    host.serves("shop", 400);
}

#[test]
fn an_allow_list_that_says_404_stays_and_is_not_lost() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let list =
        [("ipallowlist.sourcerange", "192.0.2.1/32"), ("ipallowlist.rejectstatuscode", "404")];
    let wide = [("ipallowlist.sourcerange", "0.0.0.0/0"), list[1]];
    host.keeps("shop", &with_middleware(&app("shop", 200), &wide), &Value::Null);
    host.keeps("shop", &with_middleware(&app("shop", 200), &list), &Value::Null);
    host.sandbox.renew(["doctor"]).shows(&["(status 404), but the app behind may be unchecked"]);
    for _ in 0..2 {
        host.let_pass(300);
        host.sync(0);
    }
    host.serves("shop", 404);
    host.sandbox.renew(["status", "--check"]).expect(0);
}

#[test]
fn a_404_behind_a_middleware_from_a_file_stays_and_is_lost() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    host.await_routes();
    host.write("shop", &behind(&app("shop", 200), "shop", "gate@file"), &impatient());
    host.push();
    let error = &report(&host.sync(2), "shop", "failed")["error"];
    assert!(error.to_string().contains("may have locked the site on purpose"), "{error}");
    assert_eq!((host.lost(), host.status_of("https://shop.test/")), (vec!["shop".into()], 404));
    host.sandbox.renew(["accept", "shop"]).expect(0);
    host.sandbox.renew(["status", "--check"]).expect(0);
    host.sync(0);
}

#[test]
fn a_wrong_prefix_and_an_undefined_name_go_back() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let server = "server { listen 8080; location / { return 404; } location /app { return 200; } }";
    let rule = format!("/labels/{}", router("shop", "rule"));
    let shop = with(
        &with_script("shop", &nginx_with(server)),
        &rule,
        "Host(`shop.test`,) && PathPrefix(`/app`)",
    );
    host.keeps("shop", &shop, &Value::Null);
    host.undoes("shop", &with_middleware(&shop, &[("stripprefix.prefixes", "/app")]), &impatient());
    host.undoes("shop", &behind(&shop, "shop", "typo@docker"), &impatient());
}

#[test]
fn a_site_is_held_to_each_address_unless_the_commit_takes_that_away() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    // renew asks the lowest address first, and that one keeps answering.
    let other = *free_address().ip();
    let (lan, public) = (other.min(host.address), other.max(host.address));
    let mut proxy =
        host.traefik(&["--entrypoints.lan.address=:8443", "--entrypoints.lan.http.tls=true"]);
    proxy["ports"] = json!([format!("{lan}:443:8443"), format!("{public}:443:443")]);
    host.write("proxy", &proxy, &Value::Null);
    host.push();
    host.sync(0);
    let host = Host { address: public, ..host };
    let on = |entrypoints: &str| {
        with(&app("shop", 200), &format!("/labels/{}", router("shop", "entrypoints")), entrypoints)
    };
    host.keeps("shop", &on("lan,https"), &Value::Null);

    let message = host.undoes("shop", &on("lan,htps"), &impatient());
    assert!(message.contains(&format!("(status 404 at {public})")), "{message}");
    let notes = host.keeps("shop", &on("lan"), &Value::Null);
    assert!(notes.contains(&format!("shop.test no longer answers at {public}")), "{notes}");
}

#[test]
fn a_site_that_moves_to_an_unpublished_entrypoint_stays_there() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    host.keeps("proxy", &host.traefik(&["--entrypoints.lan.address=:8081"]), &Value::Null);
    host.await_routes();
    let private =
        with(&app("shop", 200), &format!("/labels/{}", router("shop", "entrypoints")), "lan");
    host.write("shop", &private, &impatient());
    host.push();
    assert_eq!(report(&host.sync(2), "shop", "failed")["error"]["reason"], "site_lost");
    host.serves("shop", 404);
}

#[test]
fn a_dummy_port_beside_the_dashboard_is_not_required() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let ports = json!({ "verify": { "ports": true } });
    let dashboard = |option, port| {
        let mut proxy = host.traefik(&[option]);
        proxy["labels"] = app("proxy", 200)["labels"].clone();
        with(&proxy, &format!("/labels/{}", super::host::port_label("proxy")), port)
    };
    host.keeps("proxy", &dashboard("--api.insecure=true", "8080"), &ports);
    let service = format!("/labels/{}", router("proxy", "service"));
    host.keeps("proxy", &with(&dashboard("--api=true", "9999"), &service, "api@internal"), &ports);
}
