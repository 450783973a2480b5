//! The snapshot that a new image gets without any setting, and what a failure then says of the data.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use serde_json::{Value, json};

use super::shop::{Shop, db, till, with};
use super::store::{copies, names, sync};
use crate::change::asking::events;
use crate::support::text;

/// The message of the last event of this name, which is that of its notice.
fn notice(shop: &Shop, event: &str) -> String {
    text(&events(&shop.sandbox, event).pop().expect("an event"), "/msg").to_owned()
}

#[test]
fn a_good_update_stops_nothing_else_and_a_failed_one_takes_back_only_what_it_changed() {
    let Some(shop) = Shop::without_setting() else { return };
    let stack = |tag: &str| {
        let mut web = with(shop.web(tag), json!({ "volumes": ["./inbox:/inbox"] }));
        // A scan arrives while the new version starts.
        web["command"] = json!(["till", ": >/inbox/scan-$$tag", "check", "upgrade", "listen"]);
        web["environment"]["REDIS_HOST"] = "queue".into();
        let queue = with(till("redis:7", &[": >/data/dump"]), json!({ "volumes": ["/data"] }));
        json!({ "db": db("1"), "queue": queue, "web": web })
    };
    shop.sandbox.commit(&[("data/.gitkeep", "")], "Keep the folder");
    shop.deploy(&stack("1"), "changed");
    shop.order_through("web:1,db:1");
    let started = ["db", "queue"].map(|name| shop.started(name));
    shop.push(&stack("2"));
    shop.renew("plan").shows(&["a snapshot is taken first", "nothing will stop for it"]);
    sync(&shop.sandbox, 0, "changed");
    assert_eq!(["db", "queue"].map(|name| shop.started(name)), started);
    assert!(!notice(&shop, "changed").contains("snapshot"), "{}", notice(&shop, "changed"));

    let holder = shop.sandbox.root().join(".renew-data");
    let taken = copies(&shop.sandbox, "snapshot");
    assert_eq!(taken.len(), 2, "{taken:#?}");
    assert!(taken.iter().all(|it| Path::new(text(it, "/path")).parent() == Some(&holder)));
    assert_eq!(holder.metadata().expect("a folder").permissions().mode() & 0o777, 0o700);
    let tag = fs::read_to_string(holder.join("CACHEDIR.TAG")).expect("a tag");
    assert!(tag.starts_with("Signature: 8a477f597d28d172789f06886806bc55"), "{tag}");
    assert_eq!(names(&shop.sandbox.host), ".git README compose.yaml data inbox object.sh");

    shop.order_through("web:2,db:1");
    shop.deploy(&stack("3-bad"), "rolled_back");
    shop.assert_data_restored();
    shop.order_through("web:2,db:1");
    assert_eq!(names(&shop.sandbox.host.join("inbox")), "scan-1 scan-2 scan-3-bad");
    assert_eq!(copies(&shop.sandbox, "set_aside").len(), 1);
    assert_eq!(shop.started("queue"), started[1]);
}

#[test]
fn a_rollback_on_data_that_stays_says_so_with_the_command_if_there_is_one() {
    let Some(shop) = Shop::without_setting() else { return };
    let stack = |tag: &str, settings: Value| {
        let mut web = shop.web(tag);
        web["command"] = json!(["till", "insist started", "listen"]);
        let db = with(db("1"), json!({ "ports": ["127.0.0.1::80"] }));
        shop.push_with(&json!({ "db": db, "web": web }), json!({ "x-renew": settings }));
    };
    let rows = || fs::read_to_string(shop.sandbox.host.join("data/rows")).expect("the rows");
    let sentence = format!(
        "the old version runs on {}/data, which the failed one may have written",
        shop.sandbox.host.display()
    );
    stack("1", json!({}));
    sync(&shop.sandbox, 0, "changed");

    stack("2-bad", json!({}));
    let output = sync(&shop.sandbox, 2, "rolled_back");
    let told = notice(&shop, "rolled_back");
    assert!(told.contains(&sentence) && told.contains("--with-data`"), "{told}");
    assert!(rows().contains("web:2-bad"));
    shop.follow_advice(&output, "--with-data").expect(0);
    assert!(!rows().contains("web:2-bad"));

    stack("3-bad", json!({ "snapshot": false }));
    shop.renew("follow app").expect(2);
    let told = notice(&shop, "rolled_back");
    assert!(told.contains(&sentence) && told.ends_with("there is no snapshot of it"), "{told}");
}
