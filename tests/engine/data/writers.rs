//! Who may have served since a copy: behind front ends and tunnels, and beside an owner.

use std::fs;
use std::process::Command;
use std::sync::Once;

use serde_json::{Value, json};

use super::shop::{Shop, client, db, sick, till, with, worker};
use super::store::{copies, sync};
use crate::fixtures::shell;
use crate::support::{Front, Running, Turn, needs, run, wait_for};

/// Writes a row into `db`.
const CALL: &str = "wget -qO- http://db/cgi-bin/till?1";

/// The application without a published port. It migrates `db`, and needs `cache`.
fn app(tag: &str) -> Value {
    let mut app = client(&format!("web:{tag}"), &["check", "upgrade", "listen"]);
    app["depends_on"]["cache"] = json!({ "condition": "service_started" });
    app
}

/// The mount through which a doomed version and the test signal each other.
fn signs(shop: &Shop) -> Value {
    json!({ "volumes": [format!("{}:/signs", shop.sandbox.root().join("signs").display())] })
}

fn begin_doomed_change(shop: &Shop, stack: Value) -> Running {
    begin_doomed_change_of(shop, "web", stack)
}

/// Starts a sync to a version of a client that crashes once [`let_crash`] says so, and waits for its start.
fn begin_doomed_change_of(shop: &Shop, name: &str, mut stack: Value) -> Running {
    let waits = "echo >/signs/begun; until [ -e /signs/crash ]; do sleep 0.2; done";
    shell(&shop.sandbox, "rm -f signs/*");
    let image = format!("{name}:doomed{}", shop.sandbox.author("rev-list --all --count").trim());
    stack[name] = with(client(&image, &[waits, "crash"]), signs(shop));
    shop.push(&stack);
    let sync = shop.sandbox.start_renew(["sync", "--json"]);
    wait_for("the new version", 240, || fs::metadata(shop.sandbox.root().join("signs/begun")).ok());
    sync
}

fn let_crash(shop: &Shop) {
    shop.sandbox.write("signs/crash", "");
}

/// Deploys an application whose data goes back unless a stranger interferes, and returns its stack.
fn deploy_behind_tunnel(shop: &Shop, db: Value) -> Value {
    let web = with(client("web:1", &["listen"]), signs(shop));
    let stack = json!({ "db": db, "web": web, "tunnel": shop.tunnel("web") });
    shop.deploy(&stack, "changed");
    stack
}

/// Starts a container of no stack with these `options` of `docker run`, and returns its id.
fn start_stranger(shop: &Shop, options: &str) -> String {
    shop.sandbox
        .docker(shop.sandbox.fill(&format!("run -d {options} IMAGES/web:1 till")).split(' '))
}

#[test]
fn orders_through_a_front_end_stay_and_the_site_is_not_held() {
    let Some(shop) = Shop::open(json!({})) else { return };
    let stack = |api: &str, side: &str| {
        let (api, side) = (client(api, &["listen"]), client(side, &[]));
        json!({ "db": db("1"), "api": api, "side": side, "front": shop.front_end("front:1", "api") })
    };
    shop.deploy(&stack("api:1", "side:1"), "changed");
    shop.deploy(&stack("api:2", "side:2-bad"), "rolled_back").shows(&["api through front"]);
    shop.assert_data_stayed();

    shop.push(&stack("api:1", "side:3"));
    let plan = shop.renew("plan").shows(&["the data stays"]);
    assert!(!plan.stdout.contains("kept down"), "{plan}");
}

#[test]
fn orders_through_a_tunnel_stay_if_only_a_backup_tool_fails() {
    let Some(shop) = Shop::open(json!({})) else { return };
    let backup = with(client("backup:1", &[]), signs(&shop));
    let stack = json!({ "db": db("1"), "tunnel": shop.tunnel("db"), "backup": backup });
    shop.deploy(&stack, "changed");
    // The crash waits for an order, since one that meets the stop of db may hang for longer than the change.
    let sync = begin_doomed_change_of(&shop, "backup", stack);
    shop.order_through("tunnel:1,db:1");
    let_crash(&shop);
    sync.finish().expect(2).shows(&["rolled_back", "-tunnel-1 has talked to db"]);
    shop.assert_data_stayed();
}

#[test]
fn an_application_with_cache_and_tunnel_goes_back() {
    let Some(shop) = Shop::open(json!({})) else { return };
    let stack = |tag: &str| {
        let cache = till("cache:1", &["listen"]);
        json!({ "db": db("1"), "cache": cache, "web": app(tag), "tunnel": shop.tunnel("web") })
    };
    shop.deploy(&stack("1"), "changed");
    shop.order_through("tunnel:1,web:1,db:1");
    shop.push(&stack("2-bad"));
    shop.renew("plan").shows(&["have not talked to db", "-tunnel-1"]);
    shop.with_customer(|| sync(&shop.sandbox, 2, "rolled_back"));
    shop.assert_data_restored();
    shop.order_through("tunnel:1,web:1,db:1");
}

#[test]
fn a_client_that_a_tunnel_talks_to_is_not_held() {
    let Some(shop) = Shop::open(json!({})) else { return };
    let stack = |side| {
        let api = client("api:1", &["listen"]);
        json!({ "db": db("1"), "api": api, "side": client(side, &[]), "tunnel": shop.tunnel("api") })
    };
    shop.deploy(&stack("side:1"), "changed");
    shop.order_through("tunnel:1,api:1,db:1");
    shop.push(&stack("side:2"));
    let plan = shop.renew("plan").shows(&["the data stays"]);
    assert!(!plan.stdout.contains("kept down"), "{plan}");
}

#[test]
fn a_worker_that_only_gets_a_new_variable_counts_as_unchanged() {
    let Some(shop) = Shop::open(json!({})) else { return };
    shop.sandbox.write("shop.env", "A=1\n");
    shop.configure(json!({ "env_file": shop.sandbox.root().join("shop.env") }));
    let stack = |tag| json!({ "db": db("1"), "web": shop.web(tag), "worker": worker("worker:1") });
    shop.deploy(&stack("1"), "changed");
    shop.sandbox.write("shop.env", "A=1\nB=2\n");
    shop.push(&stack("2-bad"));
    shop.renew("plan").shows(&["the data stays: worker"]);
    shop.with_customer(|| shop.renew("sync --json")).expect(2).shows(&["the data stays as it is"]);
    shop.assert_data_stayed();
}

#[test]
fn an_image_with_the_name_of_a_proxy_goes_back_with_its_database() {
    let Some(shop) = Shop::open(json!({ "snapshot": ["./data", "./own"] })) else { return };
    let stack = |image: &str| {
        let manager = shop.in_front(client(image, &["check", "upgrade", "listen"]));
        json!({ "db": db("1"), "manager": with(manager, json!({ "volumes": ["./own:/own"] })) })
    };
    shop.deploy(&stack("nginx:1"), "changed");
    shop.deploy(&stack("nginx:2-bad"), "rolled_back");
    assert_eq!(copies(&shop.sandbox, "set_aside").len(), 2);
    shop.order_through("nginx:1,db:1");
}

#[test]
fn a_version_that_serves_and_lacks_a_second_port_keeps_its_data() {
    let verify = json!({ "verify": { "ports": true, "timeout": "5s", "soak": "0s" } });
    let Some(shop) = Shop::open(verify) else { return };
    let stack = |tag: &str, steps: &[&str]| {
        let more = json!({ "volumes": ["./data:/data"], "expose": [81], "healthcheck": { "disable": true } });
        json!({ "web": with(shop.in_front(till(&format!("web:{tag}"), steps)), more) })
    };
    shop.deploy(&stack("1", &["listen", "httpd -p 81"]), "changed");
    shop.push(&stack("2", &["listen"]));
    shop.with_customer(|| sync(&shop.sandbox, 2, "rolled_back")).shows(&["not_listening"]);
    shop.assert_orders_stayed("web:2");
    shop.deploy(&stack("3", &[]), "rolled_back");
    shop.assert_data_restored();
}

#[test]
fn a_version_that_only_fails_its_check_keeps_its_data_unless_nobody_has_called() {
    let verify = json!({ "verify": { "timeout": "10s", "soak": "0s" } });
    let Some(shop) = Shop::open(verify).filter(|_| needs::root()) else { return };
    shop.deploy(&json!({ "web": shop.web_with_data("1") }), "changed");
    let stack = |tag| json!({ "web": sick(shop.web_with_data(tag)) });
    shop.deploy(&stack("1-called"), "rolled_back").shows(&["talked to web through the gateway"]);
    shop.assert_orders_stayed("web:1-called");
    shop.push(&stack("2"));
    sync(&shop.sandbox, 2, "rolled_back");
    shop.assert_data_restored();
}

#[test]
fn data_stays_after_a_pause_a_stranger_or_a_gap_in_the_sight() {
    let Some(shop) = Shop::open(json!({})).filter(|_| needs::root()) else { return };
    let stack = deploy_behind_tunnel(&shop, db("1"));

    let sync = begin_doomed_change(&shop, stack.clone());
    shop.renew("pause app").expect(0);
    shop.renew("resume app").expect(0);
    let_crash(&shop);
    sync.finish().expect(2).shows(&["was paused"]);
    shop.assert_data_stayed();

    let stranger = start_stranger(&shop, "--network=SANDBOX_default");
    let sync = begin_doomed_change(&shop, stack.clone());
    shop.sandbox.docker(["exec", &stranger, "sh", "-c", CALL]);
    let_crash(&shop);
    sync.finish().expect(2).shows(&["has talked to db"]);
    shop.assert_data_stayed();
    shop.sandbox.docker(["rm", "-f", &stranger]);

    begin_doomed_change(&shop, stack.clone()).kill_alone();
    let_crash(&shop);
    shop.renew("sync --json").expect(2).shows(&["the data stays"]);
    shop.assert_data_stayed();

    let sync = begin_doomed_change(&shop, stack);
    let_crash(&shop);
    sync.finish().expect(2).shows(&["set aside"]);
}

#[test]
fn data_stays_if_a_stranger_calls_between_the_verdict_and_the_restore() {
    let Some(shop) = Shop::open(json!({})).filter(|_| needs::root()) else { return };
    let stack = deploy_behind_tunnel(&shop, db("1"));
    let stranger = start_stranger(&shop, "--network=SANDBOX_default");

    let (record, call) = (shop.sandbox.state().join("services/app.json"), Once::new());
    let (socket, engine) = (shop.sandbox.root().join("front.sock"), shop.sandbox.engine_socket());
    let front = Front::unix(&socket, engine.as_ref(), move |_, _| {
        if fs::read_to_string(&record).is_ok_and(|text| text.contains("\"due\"")) {
            let mut exec = Command::new("docker");
            exec.args(["exec", &stranger, "sh", "-c", CALL]);
            call.call_once(|| drop(run(exec).expect(0)));
        }
        Turn::Pass
    });
    let host = format!("unix://{}", front.address);
    shop.sandbox.amend_config(|config| config["docker"] = json!({ "host": host }));

    let sync = begin_doomed_change(&shop, stack);
    let_crash(&shop);
    sync.finish().expect(2).shows(&["has talked to db"]);
    shop.assert_data_stayed();
}

#[test]
fn data_stays_beside_a_stranger_that_has_left_the_network_or_has_the_socket() {
    let Some(shop) = Shop::open(json!({})).filter(|_| needs::root()) else { return };
    let sockets = format!("{}:/sockets", shop.sandbox.root().join("sockets").display());
    let db = till("db:1", &["ln -s /sockets/db /dev/log", "busybox syslogd", "listen"]);
    let stack =
        deploy_behind_tunnel(&shop, with(db, json!({ "volumes": ["./data:/data", sockets] })));

    let stranger = start_stranger(&shop, "--network=SANDBOX_default");
    let sync = begin_doomed_change(&shop, stack.clone());
    shop.sandbox.docker(["exec", &stranger, "sh", "-c", CALL]);
    shop.sandbox.docker([
        "network",
        "disconnect",
        &shop.sandbox.fill("SANDBOX_default"),
        &stranger,
    ]);
    let_crash(&shop);
    sync.finish().expect(2).shows(&["the data stays"]);
    shop.assert_data_stayed();
    shop.sandbox.docker(["rm", "-f", &stranger]);

    start_stranger(&shop, &format!("--network=none --name=SANDBOX-client --volume={sockets}"));
    let sync = begin_doomed_change(&shop, stack);
    let_crash(&shop);
    sync.finish().expect(2).shows(&["others can write to db through", "-client"]);
    shop.assert_data_stayed();
}
