//! `verify.sites` with a list in `x-renew`, behind a real Caddy and nginx that are set up by file.

use serde_json::{Value, json};

use super::host::{Host, plain_app, report, with};
use crate::support::{Program, certificates, free_address, needs, text, wait_for};

/// The settings of an app with its site, and this time for it.
fn listed(name: &str, timeout: &str) -> Value {
    json!({ "sites": [format!("https://{name}.test/health")], "verify": { "timeout": timeout } })
}

/// Caddy, which redirects port 80 by itself.
fn write_caddy(host: &Host, upstreams: &[(&str, &str)], timeout: &str) {
    let site = |(name, to): &(&str, &str)| {
        format!("{name}.test {{\ntls internal\nreverse_proxy {to}\n}}\n")
    };
    let sites: String = upstreams.iter().map(site).collect();
    host.write_file("proxy/Caddyfile", &format!("{{\nskip_install_trust\n}}\n{sites}"));
    let command = ["caddy", "run", "--config", "/etc/Caddyfile", "--adapter", "caddyfile"];
    let mut proxy = host.proxy("IMAGES/front:1", &command);
    proxy["volumes"] = json!(["./Caddyfile:/etc/Caddyfile:ro"]);
    host.write("proxy", &proxy, &json!({ "verify": { "timeout": timeout } }));
}

fn with_caddy() -> Option<Host> {
    let host = needs::programs(&["caddy"]).then(|| Host::open(&["proxy", "shop", "blog"]))??;
    host.sandbox.publish_program(Program::Caddy, &["front:1"]);
    write_caddy(&host, &[("shop", "shop:8080"), ("blog", "blog:8080")], "2m");
    for name in ["shop", "blog"] {
        host.write(name, &plain_app(200), &listed(name, "2m"));
    }
    host.push();
    host.first_sync();
    host.serves("shop", 200);
    host.serves("blog", 200);
    Some(host)
}

#[test]
fn a_caddyfile_with_a_wrong_upstream_is_undone() {
    let Some(host) = with_caddy() else { return };
    write_caddy(&host, &[("shop", "shop:81"), ("blog", "blog:8080")], "10s");
    host.push();
    let message = host.is_undone("proxy");
    assert!(
        message.contains("https://shop.test/health, which shop lists") && message.contains("502"),
        "{message}"
    );
    assert_eq!(host.status_of("https://shop.test/"), 200);
    let deaf = with(&plain_app(200), "/environment/START", "100000");
    host.undoes("blog", &deaf, &listed("blog", "4s"));
}

#[test]
fn one_commit_may_take_a_site_out_of_its_list_and_the_caddyfile() {
    let Some(host) = with_caddy() else { return };
    write_caddy(&host, &[("shop", "shop:8080")], "30s");
    host.write("blog", &plain_app(200), &json!({ "sites": [] }));
    host.push();
    report(&host.sandbox.renew(["sync", "--json", "proxy"]).expect(0), "proxy", "changed");
    assert_ne!(host.status_of("https://blog.test/"), 200);
}

#[test]
fn an_app_whose_new_address_nginx_has_not_looked_up_is_kept() {
    let Some(host) = Host::open(&["proxy", "shop"]) else { return };
    let keys = host.sandbox.root().join("keys");
    std::fs::create_dir(&keys).expect("a folder");
    certificates(&keys, "127.0.0.1");
    let servers = "server { listen 80; return 301 https://$host$request_uri; }
        server { listen 443 ssl default_server; ssl_reject_handshake on; }
        server { listen 443 ssl; server_name shop.test; ssl_certificate /keys/cert.pem;
            ssl_certificate_key /keys/key.pem; location / { proxy_pass http://shop:8080; } }";
    host.write_file("proxy/sites.conf", servers);
    let mut proxy = host.proxy("IMAGES/web:1", &["nginx", "-e", "stderr"]);
    proxy["volumes"] =
        json!(["./sites.conf:/etc/nginx/conf.d/a.conf:ro", format!("{}:/keys:ro", keys.display())]);
    // A container that goes later frees the lowest address.
    host.sandbox.publish("base:1");
    let (image, edge) = (host.sandbox.fill("IMAGES/base:1"), host.sandbox.fill("SANDBOX-edge"));
    let first = host.sandbox.docker(["run", "-d", "--network", &edge, &image]);
    host.write("proxy", &proxy, &Value::Null);
    host.keeps("shop", &plain_app(200), &listed("shop", "2m"));
    host.sync(0);
    host.serves("shop", 200);

    let message = host.undoes("shop", &plain_app(500), &listed("shop", "15s"));
    assert!(message.contains("(status 500)"), "{message}");
    host.sandbox.remove_by_force(&first);
    host.write("shop", &plain_app(201), &listed("shop", "4s"));
    host.push();
    assert_eq!(report(&host.sync(2), "shop", "failed")["error"]["reason"], "site_lost");
    let name = text(&host.sandbox.container("proxy"), "/Name")[1..].to_owned();
    host.has_told(&format!("may have kept the old one: run `docker restart {name}`"));
    host.sandbox.docker(["restart", &name]);
    host.serves("shop", 201);
    host.sync(0);
}

#[test]
fn a_reload_by_signal_is_undone_after_a_kill_and_overtaken_by_a_fix() {
    let Some(host) = Host::open(&["proxy", "shop"]) else { return };
    let write_upstream = |port: u16, timeout: &str| {
        let servers = format!(
            "server {{ listen 80 default_server; return 404; }}
             server {{ listen 80; server_name shop.test; location / {{ proxy_pass http://shop:{port}; }} }}"
        );
        host.write_file("proxy/conf/sites.conf", &servers);
        let mut proxy = host.proxy("IMAGES/web:1", &["nginx", "-e", "stderr"]);
        proxy["volumes"] = json!(["./conf:/etc/nginx/conf.d:ro"]);
        let settings = json!({ "files_action": "signal:HUP", "verify": { "timeout": timeout } });
        host.write("proxy", &proxy, &settings);
    };
    let await_status = |status| {
        wait_for("the status", 120, || {
            (host.status_of("http://shop.test/") == status).then_some(())
        });
    };
    write_upstream(8080, "2m");
    host.keeps("shop", &plain_app(200), &json!({ "sites": ["http://shop.test"] }));
    host.sync(0);
    await_status(200);
    write_upstream(81, "15s");
    host.push();
    let sync = host.sandbox.start_renew(["sync"]);
    await_status(502);
    sync.kill_alone();
    host.is_undone("proxy");
    assert_eq!(host.status_of("http://shop.test/"), 200);

    let break_route = |port| {
        write_upstream(port, "4m");
        host.push();
        let sync = host.sandbox.start_renew(["sync", "--json", "proxy"]);
        host.await_status("verifying the sites: http://shop.test");
        sync
    };
    // The files of the release are back, and nginx has to read them again.
    let sync = break_route(82);
    write_upstream(8080, "4m");
    host.push();
    sync.finish().expect(0).logs(&["has ended the wait"]);
    assert_eq!(host.status_of("http://shop.test/"), 200);

    let sync = break_route(83);
    host.sandbox.renew(["rollback", "proxy"]).expect(0);
    report(&sync.finish(), "proxy", "skipped");
    assert_eq!(host.status_of("http://shop.test/"), 200);
}

#[test]
fn a_listed_site_may_use_a_port_of_its_own_stack_and_no_other() {
    let Some(host) = Host::open(&["shop"]) else { return };
    let address = free_address();
    let version = |status| with(&plain_app(status), "/ports", json!([format!("{address}:8080")]));
    let settings = |port: u16, timeout| json!({ "sites": [format!("http://shop.test:{port}/")], "verify": { "timeout": timeout } });
    host.keeps("shop", &version(200), &settings(address.port(), "2m"));
    let url = format!("http://{address}/");
    let asks = Host { address: *address.ip(), ..host };
    wait_for("the app", 120, || (asks.status_of(&url) == 200).then_some(()));
    asks.undoes("shop", &version(500), &settings(address.port(), "4s"));
    asks.write("shop", &version(200), &settings(22, "2m"));
    asks.push();
    assert!(
        asks.sandbox
            .renew(["sync"])
            .to_string()
            .contains("has port 22, which this stack does not publish")
    );
}
