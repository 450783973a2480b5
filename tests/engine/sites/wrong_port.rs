//! `verify.ports` holds a container to the port to which its labels send Traefik.

use serde_json::{Value, json};

use super::host::{Host, port_label, report, router, with, with_script};

/// An app with this `script`, behind a login that answers whether the app works or not.
fn guarded(script: &str, port: &str) -> Value {
    let mut app = with_script("shop", script);
    app["labels"][router("shop", "middlewares")] = json!("login");
    app["labels"]["traefik.http.middlewares.login.basicauth.users"] = json!("ada:{SHA}x");
    with(&app, &format!("/labels/{}", port_label("shop")), port)
}

fn settings(timeout: &str) -> Value {
    json!({ "verify": { "ports": true, "soak": "2s", "timeout": timeout } })
}

#[test]
fn a_wrong_port_behind_a_login_is_undone_without_the_timeout() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    // A command that takes as long as this timeout fails the test.
    host.keeps("shop", &guarded("exec web", "8080"), &settings("1h"));
    host.serves("shop", 401);
    host.write("shop", &guarded("exec web", "81"), &settings("1h"));
    host.push();
    let error = &report(&host.sync(2), "shop", "rolled_back")["error"];
    assert_eq!(error["reason"], "not_listening");
    host.has_told("does not listen on port 81, to which its labels now send Traefik");
}

#[test]
fn a_port_that_moves_with_its_app_has_the_whole_timeout() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    host.keeps("shop", &guarded("exec web", "8080"), &settings("2m"));
    let late = "web & sleep 12; exec busybox httpd -f -p 81";
    host.keeps("shop", &guarded(late, "81"), &settings("2m"));

    host.write("shop", &guarded("exec web", "82"), &settings("5s"));
    host.push();
    assert_eq!(report(&host.sync(2), "shop", "rolled_back")["error"]["reason"], "not_listening");
}
