//! renew fires no hook, and undoes no access restriction in the files of a proxy.

use serde_json::{Value, json};

use super::host::{Host, app, plain_app, report, router, with};
use crate::support::{Program, needs};

#[test]
fn an_exact_path_is_probed_only_if_it_is_listed() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let rule = format!("/labels/{}", router("hook", "rule"));
    let version =
        |status| with(&app("shop", status), &rule, "Host(`shop.test`) && Path(`/open-door`)");
    let has_fired = || host.sandbox.docker(["logs", &host.id("proxy")]).contains("/open-door");
    host.keeps("shop", &version(200), &Value::Null);
    host.let_pass(300);
    host.sync(0);
    host.sandbox.renew(["doctor"]);
    assert!(!has_fired(), "nobody has asked for a request to the hook");
    host.keeps("shop", &version(201), &json!({ "sites": ["shop.test/open-door"] }));
    assert!(has_fired(), "a listed path is probed");
}

const ROUTES: &str = "\
http:
  routers:
    shop:
      rule: Host(`shop.test`)
      entryPoints: [https]
      service: shop
  services:
    shop:
      loadBalancer:
        servers: [{url: 'http://shop:8080'}]
";
const OFFICE: &str = "\
http:
  middlewares:
    office:
      ipAllowList: {sourceRange: [192.0.2.1/32], rejectStatusCode: 404}
";

#[test]
fn an_allow_list_in_a_file_of_traefik_stays_and_other_faults_go_back() {
    if !needs::has("Traefik: make setup", Program::traefik().is_some()) {
        return;
    }
    let Some(host) = Host::open(&["proxy", "shop"]) else { return };
    let push = |routes: &str, timeout: &str| {
        let mut proxy = host.traefik(&["--providers.file.directory=/routes"]);
        proxy["volumes"].as_array_mut().expect("volumes").push(json!("./routes:/routes:ro"));
        host.write_file("proxy/routes/shop.yaml", routes);
        host.write("proxy", &proxy, &json!({ "verify": { "timeout": timeout } }));
        host.push();
    };
    host.write("shop", &plain_app(200), &json!({ "sites": ["https://shop.test"] }));
    host.write_file("proxy/routes/office.yaml", OFFICE);
    push(ROUTES, "2m");
    host.first_sync();
    host.serves("shop", 200);

    push(&ROUTES.replace("shop.test", "shpo.test"), "15s");
    assert!(host.is_undone("proxy").contains("(status 404)"));
    push(&ROUTES.replace("service: shop", "service: shop\n      middlewares: [office]"), "15s");
    stays_and_loses_the_site(&host, "https://shop.test/", 404);
}

#[test]
fn an_allow_list_in_a_config_of_nginx_stays_unless_the_route_is_broken() {
    let Some(host) = Host::open(&["proxy", "shop"]) else { return };
    let push = |location: &str, timeout: &str| {
        let server = format!("server {{\nlisten 80;\nlocation / {{\n{location}\n}}\n}}\n");
        let mut proxy = host.proxy("IMAGES/web:1", &["nginx", "-e", "stderr"]);
        proxy["configs"] = json!([{ "source": "site", "target": "/etc/nginx/conf.d/a.conf" }]);
        let stack = json!({
            "name": "SANDBOX-proxy",
            "services": { "proxy": proxy },
            "configs": { "site": { "content": server } },
            "networks": { "edge": { "external": true, "name": "SANDBOX-edge" } },
            "x-renew": { "verify": { "timeout": timeout } },
        });
        host.write_file("proxy/compose.yaml", &stack.to_string());
        host.push();
    };
    host.keeps("shop", &plain_app(200), &json!({ "sites": ["http://shop.test"] }));
    push("proxy_pass http://shop:8080;", "2m");
    host.first_sync();
    host.await_url("http://shop.test/", 200);

    push("allow all;\nproxy_pass http://shop:81;", "8s");
    assert!(host.is_undone("proxy").contains("(status 502)"));
    push(
        "deny all;\nerror_page 403 =400 /absent;\nproxy_pass http://shop:8080;\n}\n\
          location = /absent {\nreturn 400;",
        "8s",
    );
    stays_and_loses_the_site(&host, "http://shop.test/", 400);
}

#[track_caller]
fn stays_and_loses_the_site(host: &Host, url: &str, status: u16) {
    let synced = host.sync(2);
    report(&synced, "proxy", "changed");
    let error = &report(&synced, "shop", "failed")["error"];
    assert!(error.to_string().contains("may have locked the site on purpose"), "{error}");
    assert_eq!((host.lost(), host.status_of(url)), (vec!["shop".into()], status));
    host.sandbox.renew(["accept", "shop"]).expect(0);
    host.sync(0);
}
