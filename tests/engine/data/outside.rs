//! What would not go back with a snapshot: a database elsewhere, another service, and a new volume.

use serde_json::{Value, json};

use super::shop::{Shop, db, with};
use super::store::sync;
use crate::support::Output;

/// Deploys an application with `more` keys.
#[track_caller]
fn deploy(shop: &Shop, tag: &str, more: &Value) -> Output {
    let stack = json!({ "web": with(shop.web_with_data(tag), more.clone()) });
    shop.push_with(&stack, json!({ "volumes": { "certs": {}, "import": {} } }));
    let (code, result) = if tag.ends_with("-bad") { (2, "rolled_back") } else { (0, "changed") };
    shop.with_customer(|| sync(&shop.sandbox, code, result))
}

fn docker(shop: &Shop, line: &str) -> String {
    let line = line.replace("FOLDER", &shop.sandbox.host.to_string_lossy());
    shop.sandbox.docker(shop.sandbox.fill(&line).split(' '))
}

#[test]
fn files_do_not_go_back_without_a_database_elsewhere() {
    let Some(shop) = Shop::open(json!({ "snapshot": true })) else { return };
    let naming =
        |variable: &str| json!({ "command": ["till", "listen"], "environment": [variable] });
    deploy(&shop, "1", &naming("DB_HOST=localhost"));
    docker(
        &shop,
        "create --network=SANDBOX_default --network-alias=store -l com.docker.compose.service=db IMAGES/web:1",
    );
    for (tag, variable) in [
        ("2-bad", "DB_HOST=shared"),
        ("3-bad", "STORE=postgres://shop:hunter2@shared/shop"),
        ("4-bad", "BACKEND=store"),
    ] {
        let failed = deploy(&shop, tag, &naming(variable)).shows(&["of web names a database"]);
        assert!(!failed.stdout.contains("hunter2"), "{failed}");
        shop.assert_data_stayed();
    }
    let socket = json!({ "volumes": ["./data:/data", "./sockets:/run/db:ro"] });
    deploy(&shop, "5-bad", &with(naming("PGHOST=/run/db"), socket)).shows(&["PGHOST of web"]);
    deploy(&shop, "6-bad", &naming("PGHOST=/run/db")).shows(&["set aside"]);

    shop.push(&json!({ "web": with(shop.web_with_data("7-bad"), naming("DB_HOST=shared")) }));
    shop.renew("plan").shows(&["the data stays: DB_HOST of web"]);
    shop.configure(json!({}));
    sync(&shop.sandbox, 2, "rolled_back").shows(&["set aside"]);
}

#[test]
fn a_database_of_the_same_copy_is_known_by_its_alias() {
    let Some(shop) = Shop::open(json!({ "snapshot": true })) else { return };
    let stack = |tag| {
        let mut web = shop.web(tag);
        web["environment"]["DATABASE_URL"] = "postgres://shop@store:5432/shop".into();
        let alias = json!({ "networks": { "default": { "aliases": ["store"] } } });
        json!({ "db": with(db("1"), alias), "web": web })
    };
    shop.deploy(&stack("1"), "changed");
    shop.deploy(&stack("2-bad"), "rolled_back");
    shop.assert_data_restored();
}

#[test]
fn data_that_another_service_mounts_stays_unless_that_only_reads_a_parent() {
    let Some(shop) = Shop::open(json!({ "snapshot": true })) else { return };
    let more = json!({ "command": ["till", "mkdir -p /data/live", "listen"], "volumes": ["./data:/data", "certs:/certs"] });
    deploy(&shop, "1", &more);
    for (tag, how, mount, expected) in [
        ("2-bad", "run -d", "FOLDER/data:/in:ro", "-other mounts /"),
        ("3-bad", "create", "FOLDER/data/live:/in", "-other mounts /"),
        ("4-bad", "run -d", "SANDBOX_certs:/in:ro", "-other mounts volume"),
        ("5-bad", "run -d", "FOLDER:/in:ro", "set aside"),
    ] {
        shop.assert_data_stayed();
        docker(
            &shop,
            &format!("{how} --name=SANDBOX-other --network=none -v {mount} IMAGES/web:1 till"),
        );
        deploy(&shop, tag, &more).shows(&[expected]);
        docker(&shop, "rm -f SANDBOX-other");
    }
}

#[test]
fn a_rollback_names_the_new_volume_and_folder_that_it_leaves() {
    let Some(shop) = Shop::open(json!({ "snapshot": true })) else { return };
    deploy(&shop, "1", &json!({}));
    let mounts = ["./data:/data", "import:/import", "./new:/new", "./object.sh:/script"];
    let more = json!({ "command": ["till", "cp /data/* /import"], "volumes": mounts });
    let failed = deploy(&shop, "2-bad", &more).shows(&[
        "set aside",
        "_import is not taken back",
        "/new is not taken back",
    ]);
    assert_eq!(failed.stdout.matches("is not taken back").count(), 2, "{failed}");
    shop.configure(json!({ "snapshot": false }));
    deploy(&shop, "3-bad", &more).shows(&["_import is not taken back"]);
}
