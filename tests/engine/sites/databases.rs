//! A client that keeps one connection to a real PostgreSQL, and fails for good once that ends.

use serde_json::{Value, json};

use super::host::{Host, nginx_with, report, with, with_script};
use crate::support::{Program, text};

/// The stack of `shop`. Its database listens only after `delay` seconds.
fn write(host: &Host, tag: u8, delay: u8, settings: &Value) {
    let server = "server { listen 8080; if (-f /tmp/broken) { return 500; } return 200; }";
    let script = format!(
        "rm -f /tmp/broken /tmp/hold; busybox mkfifo /tmp/hold
         if [ -e /tmp/ran ]; then nc db 5432 -e true || touch /tmp/broken; fi; touch /tmp/ran
         (until nc db 5432 -e true; do sleep 1; done; nc db 5432 <>/tmp/hold; touch /tmp/broken) &
         {}",
        nginx_with(server)
    );
    let mut shop = with(&with_script("shop", &script), "/depends_on", json!(["db"]));
    shop["networks"] = json!(["edge", "default"]);
    shop["labels"]["traefik.docker.network"] = json!("SANDBOX-edge");
    let start = format!(
        "sleep {delay}; sed -i 's/-c jit=off/& -c authentication_timeout=600/' /bin/database; exec database"
    );
    let db = json!({
        "image": format!("IMAGES/db:{tag}"), "entrypoint": ["sh", "-c", start],
        "restart": "unless-stopped", "stop_signal": "SIGINT", "volumes": ["./data:/data"],
    });
    let mut front = host.traefik(&["--providers.docker.endpoint=unix:///none.sock"]);
    (front["ports"], front["depends_on"]) = (json!([]), json!(["db"]));
    host.write_stack("shop", json!({ "db": db, "shop": shop, "front": front }), settings);
    host.push();
}

#[test]
fn a_patch_of_a_database_stays_if_one_restart_of_its_client_mends_the_site() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    host.sandbox.publish_program(Program::Postgres, &["db:1", "db:2"]);
    let settings = json!({ "sites": ["shop.test"] });
    write(&host, 1, 0, &settings);
    host.sync(0);
    let started = |name| text(&host.sandbox.container(name), "/State/StartedAt").to_owned();
    let address = || {
        host.sandbox.container("db")["NetworkSettings"]["Networks"]
            .as_object()
            .and_then(|all| all.values().next().map(|it| it["IPAddress"].clone()))
    };
    let connections =
        || host.sandbox.docker(["exec", &host.id("shop"), "busybox", "netstat", "-tn"]);
    crate::support::wait_for("the connection", 120, || {
        connections()
            .lines()
            .any(|it| it.contains(":5432") && it.contains("ESTABLISHED"))
            .then_some(())
    });
    host.await_routes();
    let (old_address, client, proxy) = (address(), started("shop"), started("front"));

    write(&host, 2, 20, &settings);
    let notes = report(&host.sync(0), "shop", "changed")["notes"].to_string();
    assert_eq!(address(), old_address, "the database has kept its address");
    assert!(notes.contains("db was replaced; shop was restarted"), "{notes}");
    assert!(started("shop") != client && started("front") == proxy);
    assert_eq!(host.status_of("https://shop.test/"), 200);
}
