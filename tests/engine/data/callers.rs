//! Callers that no compose file shows, and versions that work although they fail a check.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::{Value, json};

use super::shop::{Shop, client, db, migration, sick, till, with};
use super::store::{copies, sync};
use crate::fixtures::shell;
use crate::hooks::stack::PRE_START;
use crate::support::{Output, Running, Sandbox, needs, text, wait_for};

fn settings() -> Value {
    json!({ "verify": { "ports": true, "timeout": "15s", "soak": "0s" } })
}

fn open() -> Option<Shop> {
    Shop::open(settings()).filter(|_| needs::root())
}

/// An owner without a port, and a client that takes these steps.
fn with_client(tag: &str, steps: &[&str]) -> Value {
    let signs = json!({ "volumes": ["./signs:/signs"] });
    json!({ "db": db("1"), "side": with(client(&format!("side:{tag}"), steps), signs) })
}

/// Starts a sync to a client that migrates and then waits, with `more` keys in the compose file.
fn begin_doomed_change(shop: &Shop, tag: &str, more: &Value) -> Running {
    shop.configure(json!({}));
    shell(&shop.sandbox, "rm -f SANDBOX/signs/*");
    let waits = "echo >/signs/begun; until [ -e /signs/crash ]; do sleep 0.2; done";
    shop.push_with(&with_client(tag, &["upgrade", waits, "crash"]), more.clone());
    let sync = shop.sandbox.start_renew(["sync", "--json"]);
    wait_for("the new version", 240, || fs::metadata(shop.sandbox.host.join("signs/begun")).ok());
    sync
}

fn let_crash(shop: &Shop, sync: Running) -> Output {
    shell(&shop.sandbox, "touch SANDBOX/signs/crash");
    sync.finish().expect(2)
}

/// Writes a row from the host, to the address that `db` has in this field of its network.
fn call_from_host(shop: &Shop, field: &str) {
    let pointer = shop.sandbox.fill(&format!("/NetworkSettings/Networks/SANDBOX_default/{field}"));
    let db = shop.sandbox.container("db");
    let mut stream = wait_for("db", 60, || TcpStream::connect((text(&db, &pointer), 80)).ok());
    stream.write_all(b"GET /cgi-bin/till?host HTTP/1.0\r\n\r\n").expect("a request");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("an answer");
    assert!(answer.contains("host,db:1"), "{answer}");
}

#[test]
fn a_database_with_a_broken_check_keeps_the_orders_of_another_stack() {
    let Some(shop) = open() else { return };
    shop.deploy(&json!({ "db": db("1") }), "changed");
    let options = format!("--network=SANDBOX_default -e UPSTREAM=db -p {}:80", shop.address);
    let run =
        format!("run -d --name=SANDBOX-other --dns=127.0.0.1 {options} IMAGES/db:1 till listen");
    shop.sandbox.docker(shop.sandbox.fill(&run).split(' '));
    shop.deploy(&json!({ "db": sick(db("2")) }), "rolled_back").shows(&["-other has talked to db"]);
    shop.assert_orders_stayed("db:2");
    shop.push(&json!({ "db": sick(db("3")) }));
    sync(&shop.sandbox, 2, "rolled_back");
    shop.assert_data_restored();
}

#[test]
fn a_client_with_a_broken_check_keeps_the_orders_through_its_proxy() {
    let Some(shop) = open() else { return };
    let web = |image| client(image, &["upgrade", "listen"]);
    let stack =
        |web| json!({ "db": db("1"), "web": web, "front": shop.front_end("nginx:1", "web") });
    shop.deploy(&stack(web("web:1")), "changed");
    shop.deploy(&stack(sick(web("web:2"))), "rolled_back").shows(&["the data stays", "-front-1"]);
    shop.assert_orders_stayed("web:2");
    shop.push(&stack(sick(web("web:3"))));
    sync(&shop.sandbox, 2, "rolled_back");
    shop.assert_data_restored();
}

#[test]
fn a_version_that_only_fails_its_local_url_keeps_its_orders() {
    let Some(shop) = open() else { return };
    let health = json!({ "health": { "local_url": format!("http://{}/up", shop.address) } });
    shop.configure(with(settings(), health));
    let answers = json!({ "command": ["till", "listen", "echo >/www/up"] });
    shop.deploy(&json!({ "web": with(shop.web_with_data("1"), answers) }), "changed");
    shop.deploy(&json!({ "web": shop.web_with_data("2") }), "rolled_back").shows(&["local_url"]);
    shop.assert_orders_stayed("web:2");
}

#[test]
fn a_version_that_serves_a_sidecar_and_not_its_port_keeps_its_orders() {
    let Some(shop) = open() else { return };
    let stack = |tag: &str, address: &str| {
        let serve = format!(
            "mkdir -p /www/cgi-bin; ln -sf /bin/till /www/cgi-bin; httpd -h /www -p {address}"
        );
        let web = json!({
            "image": format!("IMAGES/web:{tag}"), "command": ["till", serve],
            "volumes": ["./data:/data"], "network_mode": "service:front",
        });
        let route = json!({ "environment": { "UPSTREAM": "127.0.0.1:81" } });
        let mut front = with(shop.in_front(till("front:1", &["listen"])), route);
        front["ports"].as_array_mut().expect("its ports").push("127.0.0.1::81".into());
        json!({ "web": web, "front": front })
    };
    shop.deploy(&stack("1", "81"), "changed");
    shop.deploy(&stack("2", "127.0.0.1:81"), "rolled_back").shows(&["not_listening"]);
    shop.assert_orders_stayed("web:2");
}

#[test]
fn orders_that_came_after_a_kill_stay_although_the_check_has_never_passed() {
    let Some(shop) = open() else { return };
    shop.deploy(&json!({ "web": shop.web_with_data("1") }), "changed");
    shop.push(&json!({ "web": sick(shop.web_with_data("1-sick")) }));
    let killed = shop.sandbox.start_renew(["sync"]);
    wait_for("an order", 240, || shop.try_order().filter(|row| row.contains("sick")));
    killed.kill_alone();
    shop.order_through("web:1-sick");
    sync(&shop.sandbox, 2, "rolled_back");
    shop.assert_orders_stayed("web:1-sick");
}

#[test]
fn orders_through_a_tunnel_in_the_network_of_the_host_stay() {
    let Some(shop) = open() else { return };
    let subnet = format!("10.213.{}", shop.address.port() % 256);
    let pool = json!({ "ipam": { "config": [{ "subnet": format!("{subnet}.0/24") }] } });
    let serve = format!(
        "mkdir -p /www/cgi-bin; ln -s /bin/till /www/cgi-bin; httpd -h /www -p {}",
        shop.address
    );
    let push = |tag| {
        let mut stack = with_client(tag, &[]);
        stack["db"]["networks"] = json!({ "default": { "ipv4_address": format!("{subnet}.99") } });
        let route = json!({ "network_mode": "host", "environment": { "UPSTREAM": format!("{subnet}.99") } });
        stack["tunnel"] = with(till("tunnel:1", &[&serve]), route);
        shop.push_with(&stack, json!({ "networks": { "default": pool } }));
    };
    push("1");
    sync(&shop.sandbox, 0, "changed");
    push("2-bad");
    shop.with_customer(|| sync(&shop.sandbox, 2, "rolled_back")).shows(&["through the gateway"]);
    shop.assert_orders_stayed("tunnel:1");
    push("3-bad");
    sync(&shop.sandbox, 2, "rolled_back");
    shop.assert_data_restored();
}

#[test]
fn data_stays_after_a_call_from_the_host_or_from_a_container_that_is_gone() {
    let Some(shop) = open() else { return };
    shop.deploy(&with_client("1", &[]), "changed");
    let sync = begin_doomed_change(&shop, "2", &json!({}));
    let run = "run --rm --network=SANDBOX_default IMAGES/db:1 wget -qO- http://db/cgi-bin/till?1";
    shop.sandbox.docker(shop.sandbox.fill(run).split(' '));
    let_crash(&shop, sync).shows(&["the data stays"]);

    let sync = begin_doomed_change(&shop, "3", &json!({}));
    call_from_host(&shop, "IPAddress");
    let_crash(&shop, sync).shows(&["through the gateway"]);

    begin_doomed_change(&shop, "4", &json!({})).kill_alone();
    call_from_host(&shop, "IPAddress");
    let_crash(&shop, shop.sandbox.start_renew(["sync"]));
    shop.assert_data_stayed();
}

#[test]
fn data_stays_after_a_call_by_ipv6() {
    let Some(shop) = open() else { return };
    let pool = json!({ "config": [{ "subnet": format!("fd82:{:x}::/64", shop.address.port()) }] });
    let more = json!({ "networks": { "default": { "enable_ipv6": true, "ipam": pool } } });
    shop.push_with(&with_client("1", &[]), more.clone());
    sync(&shop.sandbox, 0, "changed");
    let sync = begin_doomed_change(&shop, "2", &more);
    call_from_host(&shop, "GlobalIPv6Address");
    let_crash(&shop, sync).shows(&["through the gateway fd82:"]);
    shop.assert_data_stayed();
}

#[test]
fn the_addresses_of_jobs_and_of_a_crash_loop_are_known() {
    let Some(shop) = open() else { return };
    let stack = |tag: &str, job_end: &str, web_end: &str| {
        let image = format!("web:{tag}");
        let job = with(migration(&image), json!({ "command": ["till", "upgrade", job_end] }));
        let mut web = shop.in_front(client(&image, &["upgrade", web_end, "listen"]));
        web["restart"] = "always".into();
        for name in ["one", "two"] {
            web["depends_on"][name] = json!({ "condition": "service_completed_successfully" });
        }
        json!({ "db": db("1"), "one": job, "two": job, "web": web })
    };
    shop.deploy(&stack("1", "end", ":"), "changed");
    shop.deploy(&stack("2", "crash", ":"), "rolled_back").shows(&["set aside"]);
    shop.deploy(&stack("3", "end", "crash"), "rolled_back").shows(&["set aside"]);
    assert_eq!(copies(&shop.sandbox, "set_aside").len(), 2);
}

#[test]
fn the_address_of_a_hook_is_known() {
    let Some(sandbox) = Sandbox::with_compose(PRE_START) else { return };
    let shop = Shop::within(sandbox, json!({}));
    let stack = |tag, end| {
        let hooks = json!({ "pre_start": [{ "command": ["till", "upgrade", end] }] });
        json!({ "db": db("1"), "web": with(shop.web(tag), hooks) })
    };
    shop.deploy(&stack("1", "end"), "changed");
    shop.deploy(&stack("2", "crash"), "rolled_back").shows(&["hook_failed", "set aside"]);
    shop.order_through("web:1,db:1");
}
