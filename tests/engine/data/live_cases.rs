//! Snapshots without a setting: their cost in time and space, and the callers that keep the data.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};

use super::shop::{Shop, client, db, migration, till, with, worker};
use super::store::copies;
use crate::change::asking::events;
use crate::support::{Program, Sandbox, needs, run, text};

/// A shop whose `web` works on any schema, so that its rollback succeeds on data that stays.
fn tolerant(shop: &Shop, tag: &str) -> Value {
    shop.in_front(client(&format!("web:{tag}"), &["upgrade", "listen"]))
}

#[test]
fn an_unchanged_worker_is_not_stopped_and_keeps_its_rows() {
    let Some(shop) = Shop::without_setting() else { return };
    let stack =
        |tag| json!({ "db": db("1"), "web": tolerant(&shop, tag), "worker": worker("worker:1") });
    shop.deploy(&stack("1"), "changed");
    let started = shop.started("worker");
    shop.deploy(&stack("2-bad"), "rolled_back").shows(&["worker runs beside", "--with-data"]);
    assert_eq!(shop.started("worker"), started);
    shop.assert_data_stayed();
}

#[test]
fn the_old_version_serves_through_a_migration_and_its_orders_stay() {
    let Some(shop) = Shop::without_setting() else { return };
    let stack = |tag: &str| {
        let mut web = tolerant(&shop, tag);
        web["depends_on"]["migrate"] = json!({ "condition": "service_completed_successfully" });
        let mut migrate = migration(&format!("web:{tag}"));
        migrate["command"] = json!(["till", "upgrade", "sleep 3", "end"]);
        json!({ "db": db("1"), "migrate": migrate, "web": web })
    };
    shop.deploy(&stack("1"), "changed");
    // The old `web` is gone when the new one fails, so only the record knows that it ran on.
    shop.deploy(&stack("2-bad"), "failed").shows(&["published port of web", "--with-data"]);
    shop.assert_orders_stayed("web:1");
}

#[test]
fn a_failed_migration_goes_back_if_the_old_version_has_served_nobody_meanwhile() {
    let Some(shop) = Shop::without_setting() else { return };
    let stack = |tag: &str, last_step: &str| {
        let mut web = shop.web(tag);
        web["command"] = json!(["till", "check", "listen"]);
        web["depends_on"]["migrate"] = json!({ "condition": "service_completed_successfully" });
        let mut migrate = migration(&format!("web:{tag}"));
        migrate["command"] = json!(["till", "upgrade", "sleep 2", last_step]);
        json!({ "db": db("1"), "migrate": migrate, "web": web })
    };
    let schema = || fs::read_to_string(shop.sandbox.host.join("data/schema")).expect("a schema");
    shop.deploy(&stack("1", "end"), "changed");
    shop.order_through("web:1,db:1");
    // The kernel asks for the address of a peer once more, five seconds after the last packet.
    std::thread::sleep(std::time::Duration::from_secs(7));
    shop.push(&stack("2", "crash"));
    shop.renew("sync").expect(2).shows(&["went back; the data with writes"]);
    assert_eq!(schema(), "1\n");

    shop.order_through("web:1,db:1");
    shop.push(&stack("3", "crash"));
    shop.with_customer(|| shop.renew("sync").expect(2).shows(&["the data stays", "--with-data"]));
    assert_eq!((schema(), shop.missing()), ("3\n".to_owned(), Default::default()));
}

#[test]
fn a_caller_on_the_host_keeps_the_data_and_one_that_has_gone_does_not() {
    let Some(shop) = Shop::without_setting() else { return };
    let stack = |tag| json!({ "db": db("1"), "web": tolerant(&shop, tag) });
    shop.deploy(&stack("1"), "changed");
    let (network, image) = (shop.sandbox.fill("SANDBOX_default"), shop.sandbox.fill("IMAGES/db:1"));
    let visit = ["run", "-d", "--rm", "--network", &network, &image, "sh", "-c"];
    let script = "wget -qO- http://db/cgi-bin/till?schema; sleep 3";
    let visitors = [0; 3].map(|_| shop.sandbox.docker(visit.into_iter().chain([script])));
    visitors.iter().for_each(|id| drop(shop.sandbox.try_docker(["wait", id])));
    shop.deploy(&stack("2-bad"), "rolled_back");
    shop.assert_data_restored();

    let db = shop.sandbox.container("db");
    let address =
        format!("{}:80", text(&db, &format!("/NetworkSettings/Networks/{network}/IPAddress")));
    crate::no_harm::comparison::get(address.parse().expect("an address"), "/cgi-bin/till?1");
    shop.deploy(&stack("3-bad"), "rolled_back").shows(&["through the gateway"]);
    assert_eq!(copies(&shop.sandbox, "set_aside").len(), 1);
}

#[test]
fn a_gigabyte_is_copied_outside_the_outage() {
    let Some(shop) = Shop::without_setting() else { return };
    shop.deploy(&json!({ "web": shop.web_with_data("1") }), "changed");
    let fill =
        "for n in $(seq 16); do dd if=/dev/urandom of=/data/$n bs=1M count=64; done; sleep 3";
    shop.sandbox.docker(["exec", &shop.sandbox.ids()["web"][0], "sh", "-c", fill]);
    shop.deploy(&json!({ "web": shop.web_with_data("2") }), "changed");
    // A copy exists only if its last part was in time.
    let taken = copies(&shop.sandbox, "snapshot");
    assert!(taken[0]["bytes"].as_u64() > Some(1 << 30), "{taken:?}");
    let change = events(&shop.sandbox, "changed").pop().expect("a change");
    eprintln!("down for {} ms", change["change"]["actions"][0]["down_ms"]);
}

#[test]
fn a_stack_without_data_gets_no_copy_and_one_call_of_compose() {
    let Some(shop) = Shop::without_setting() else { return };
    let stack = |tag: &str| {
        let web = till(&format!("web:{tag}"), &[]);
        json!({ "web": with(web, json!({ "volumes": ["/dev/shm:/shared"] })) })
    };
    shop.deploy(&stack("1"), "changed");
    shop.sandbox.forget_started();
    let output = shop.deploy(&stack("2"), "changed");
    assert!(!format!("{output}").contains("snapshot"), "{output}");
    assert!(!format!("{:?}", shop.sandbox.started()).contains("--no-start"));
}

#[test]
fn copies_of_all_services_share_a_quarter_of_the_disk_and_the_oldest_give_way() {
    let Some(sandbox) = Sandbox::open().filter(|_| needs::root()) else { return };
    let disk = sandbox.root().join("disk");
    fs::create_dir(&disk).expect("a folder");
    let mut mount = Command::new("mount");
    mount.args(["-t", "tmpfs", "-o", "size=140m", "tmpfs"]).arg(&disk);
    run(mount).expect(0);
    let names = ["a", "b", "c", "d"];
    let services = names.map(|name| {
        // The name of each folder is a secret that only its own service knows.
        let (folder, env_file) = (format!("Xq7-hidden-{name}"), sandbox.root().join(name));
        fs::create_dir(disk.join(&folder)).expect("a folder");
        fs::write(disk.join(&folder).join("rows"), vec![1; 10 << 20]).expect("a file");
        fs::write(&env_file, format!("TOKEN={folder}\n")).expect("a file");
        json!({ "name": name, "compose_files": [format!("{name}.yaml")], "env_file": env_file,
                "compose_project_name": format!("SANDBOX-{name}") })
    });
    sandbox.config(json!(services));
    sandbox.amend_config(|config| {
        config["disk_floor"] = "0".into();
        config["defaults"]["verify"] = json!({ "soak": "2s", "probation": "0s" });
    });
    sandbox.publish("app:1");
    sandbox.publish("app:2");
    let deploy = |name: &str, tag: &str, more: &str, code| {
        let mount = format!("{}/${{TOKEN}}:/data", disk.display());
        let stack = format!(
            "services:\n  app:\n    image: IMAGES/app:{tag}\n    network_mode: none\n    restart: always\n    volumes: ['{mount}']\n{more}"
        );
        sandbox.commit(&[(&format!("{name}.yaml"), &stack)], "A version");
        sandbox.renew(["sync", name]).expect(code)
    };
    let with_copy = || {
        let status = sandbox.renew(["status", "--json"]).json();
        let all = status["services"].as_array().expect("services").iter();
        String::from_iter(all.filter(|it| !it["data"][0].is_null()).map(|it| text(it, "/name")))
    };
    // Without copies 100 MB are free, so two of 10 MB fit.
    for (name, expected) in names.into_iter().zip(["a", "ab", "bc", "cd"]) {
        deploy(name, "1", "", 0);
        assert_eq!(with_copy(), expected);
    }
    let told = fs::read_to_string(sandbox.state().join("events.jsonl")).expect("events");
    assert!(told.contains("snapshot_deleted") && !told.contains("Xq7-hidden"), "{told}");
    deploy("a", "2", "    command: ['false']\n", 2);
    deploy("b", "2", "", 0);
    deploy("c", "2", "", 0);
    assert_eq!(with_copy(), "ac", "the copy of the failed change stays");

    fs::write(disk.join("film"), vec![1; 50 << 20]).expect("a file");
    sandbox.renew(["sync", "c"]).expect(0);
    assert_eq!(with_copy(), "a", "the quarter shrinks with the free space");
    deploy("d", "2", "", 0).shows(&["its disk can spare", "the change goes on without"]);
    assert_eq!(with_copy(), "a");
}

#[test]
fn data_that_never_rests_gets_no_copy_and_the_change_says_so() {
    let Some(shop) = Shop::without_setting() else { return };
    let stack = |tag: &str| {
        // Reading the large file takes longer than any pause of the writer.
        let busy =
            "dd if=/dev/zero of=/data/big bs=1M count=500; while :; do echo >>/data/big; done &";
        let db = with(db("1"), json!({ "command": ["till", busy, "listen"] }));
        json!({ "db": db, "web": shop.web(tag) })
    };
    shop.deploy(&stack("1"), "changed");
    shop.deploy(&stack("2"), "changed");
    let told = events(&shop.sandbox, "changed").pop().expect("a change");
    assert!(
        text(&told, "/msg")
            .contains("at one instant within two seconds; the change goes on without"),
        "{told}"
    );
    assert!(!shop.sandbox.root().join(".renew-data").exists());
}

#[test]
fn the_data_stays_beside_a_stop_on_purpose_and_a_database_that_a_restore_would_delete() {
    let Some(shop) = Shop::without_setting() else { return };
    shop.sandbox.publish_program(Program::NotesOnSqlite, &["viewer:1"]);
    let stack = |tag: &str| {
        let web =
            with(till(&format!("web:{tag}"), &["upgrade"]), json!({ "volumes": ["./data:/data"] }));
        json!({ "web": web })
    };
    let viewer = "  viewer: {image: 'IMAGES/viewer:1', network_mode: none, restart: always, volumes: ['./data:/data']}\n";
    shop.sandbox.commit(&[("viewer.yaml", &format!("services:\n{viewer}"))], "Add a viewer");
    let deploy = |tag: &str, code| {
        shop.push_with(&stack(tag), json!({ "include": ["viewer.yaml"] }));
        shop.renew("sync").expect(code)
    };
    deploy("1", 0);
    let viewer = shop.sandbox.ids()["viewer"][0].clone();
    shop.sandbox.docker(["stop", &viewer]);
    deploy("2-bad", 2).shows(&["the data stays as it is, because viewer was stopped on purpose"]);

    shop.sandbox.docker(["start", &viewer]);
    shop.sandbox.docker(["exec", &viewer, "sqlite3", "/users.db", "create table users (name)"]);
    deploy("3-bad", 2).shows(&["a restore would delete the database that"]);
    assert_eq!(shop.sandbox.ids()["viewer"], [viewer]);
    shop.assert_data_stayed();
}

#[test]
fn a_rollback_by_hand_names_the_newer_data_and_its_snapshot() {
    let Some(shop) = Shop::without_setting() else { return };
    for tag in ["1", "2"] {
        shop.deploy(&json!({ "db": db("1"), "web": tolerant(&shop, tag) }), "changed");
    }
    let output = shop.renew("rollback app").expect(0).shows(&["the newer one may have written"]);
    shop.follow_advice(&output, "--with-data").expect(0).shows(&["went back"]);
}
