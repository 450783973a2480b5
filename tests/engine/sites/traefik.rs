//! `verify.sites` behind a real Traefik that routes by labels.

use serde_json::{Value, json};

use super::host::{Host, app, impatient, port_label, report, router, with};

#[test]
fn a_wrong_port_is_undone_until_a_commit_switches_the_check_off() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    host.sandbox.renew(["doctor"]).shows(&["shop.test answers through", "status 200"]);
    let wrong = with(&app("shop", 200), &format!("/labels/{}", port_label("shop")), "81");
    // Without a restart policy an app looks like a job, and has its site all the same.
    let mut wrong = with(&wrong, "/restart", "no");
    for n in 0..4 {
        let header = format!("traefik.http.middlewares.SANDBOX.headers.customrequestheaders.A{n}");
        wrong["labels"][header] = "a secret".into();
    }
    host.write("shop", &wrong, &impatient());
    host.push();
    host.sandbox.renew(["plan"]).shows(&["must answer after the change", "shop.test"]);
    let message = host.is_undone("shop");
    let label = format!("with a change of the labels {}, ", port_label("shop"));
    assert!(!message.contains("a secret"), "{message}");
    for part in ["shop.test answered before the change (status 200)", &label] {
        assert!(message.contains(part), "{message}");
    }
    host.has_told(&message);
    assert_eq!(host.status_of("https://shop.test/"), 200);

    host.keeps("shop", &wrong, &json!({ "verify": { "sites": false } }));
    host.serves("shop", 502);
}

#[test]
fn a_proxy_is_held_to_the_sites_of_all_stacks() {
    let Some(host) = Host::with_traefik(&["shop", "blog"]) else { return };
    let lost_socket = host.traefik(&["--providers.docker.endpoint=unix:///wrong.sock"]);
    let message = host.undoes("proxy", &lost_socket, &impatient());
    assert!(message.contains("shop.test") && message.contains("blog.test"), "{message}");
    assert_eq!(host.status_of("https://blog.test/"), 200);

    let only_shop =
        "--providers.docker.constraints=Label(`com.docker.compose.project`,`SANDBOX-shop`)";
    let message = host.undoes("proxy", &host.traefik(&[only_shop]), &impatient());
    assert!(message.contains("blog.test") && !message.contains("label"), "{message}");

    assert_eq!(host.keeps("proxy", &host.traefik(&["--log.level=WARN"]), &Value::Null), "[]");
    host.sync(0);
    let before = host.n_requests("shop");
    assert!(before > 0, "the proxy's change has asked it");
    host.sandbox.settled();
    assert_eq!(host.n_requests("shop"), before, "a settled run on probation asks nothing");
}

#[test]
fn a_site_may_get_a_login_or_another_name_or_go() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let mut guarded =
        with(&app("shop", 200), &format!("/labels/{}", router("shop", "middlewares")), "login");
    guarded["labels"]["traefik.http.middlewares.login.basicauth.users"] = json!("ada:{SHA}x");
    host.keeps("shop", &guarded, &Value::Null);
    host.has_told("the reply of shop.test has changed (before: status 200; now: status 401)");
    host.serves("shop", 401);
    host.sandbox.renew(["doctor"]).shows(&["may be unchecked", "a path that needs no login"]);

    // The new name is that of an API, which has nothing at `/`.
    let api =
        with(&app("shop", 404), &format!("/labels/{}", router("shop", "rule")), "Host(`api.test`)");
    host.keeps("shop", &api, &Value::Null);
    host.has_told("api.test does not answer");
    host.has_told("the site shop.test was removed");
    host.keeps("shop", &with(&api, "/environment/RELEASE", "2"), &Value::Null);

    host.keeps("shop", &app("shop", 200), &Value::Null);
    host.serves("shop", 200);
    let disabled = with(&app("shop", 200), "/labels/traefik.enable", "false");
    assert_eq!(
        host.keeps("shop", &disabled, &Value::Null),
        r#"["the site shop.test was removed"]"#
    );
}

#[test]
fn a_copied_router_gets_a_warning() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    host.sandbox.amend_config(|all| all["services"] = Host::services(&["proxy", "shop", "copy"]));
    let copy = with(
        &app("shop", 200),
        &format!("/labels/{}", router("shop", "rule")),
        "Host(`copy.test`)",
    );
    host.write("copy", &copy, &Value::Null);
    host.push();
    let warning = &*host.sandbox.fill("copy defines the Traefik router SANDBOX-shop");
    let plan = host.sandbox.renew(["plan"]).stdout;
    assert_eq!(plan.matches(warning).count(), 1, "{plan}");
    assert!(report(&host.sync(0), "copy", "changed")["notes"].to_string().contains(warning));
    host.has_told(warning);
    host.serves("shop", 404);
    host.sandbox.renew(["doctor"]).shows(&[warning]);
    let validated = host.sandbox.renew(["validate", "--compose"]).to_string();
    assert!(
        validated.contains(&host.sandbox.fill("claims the Traefik router SANDBOX-shop")),
        "{validated}"
    );
}
