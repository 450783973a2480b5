//! `snapshot: true`, with the shapes of well-known stacks.

use std::fs;

use serde_json::{Value, json};

use super::shop::{Shop, client, db, till, with};
use super::store::{copies, lives, sync};
use super::truthful::WITHOUT_EXCHANGE;
use crate::fixtures::shell;
use crate::support::{needs, text};

/// A shop that copies all that fits into a mebibyte.
fn open() -> Option<Shop> {
    Shop::open(json!({ "snapshot": true, "snapshot_max_bytes": "1MiB" }))
}

fn mounting(service: Value, mounts: &[&str]) -> Value {
    with(service, json!({ "volumes": mounts }))
}

/// Puts more into a folder than a snapshot may have.
fn fill(shop: &Shop, folder: &str) {
    fs::write(shop.sandbox.host.join(folder).join("film"), vec![1; 2 << 20]).expect("a file");
}

/// The last words of the names of the data that has a copy of this kind.
fn copied(shop: &Shop, kind: &str) -> String {
    let all = copies(&shop.sandbox, kind);
    let mut names =
        Vec::from_iter(all.iter().filter_map(|it| text(it, "/of").rsplit(['/', '_']).next()));
    names.sort_unstable();
    names.join(" ")
}

#[test]
fn vaultwarden_goes_back_whole_and_a_settled_run_reads_no_data() {
    let Some(shop) = open().filter(|_| needs::programs(&["strace"])) else { return };
    let mounts = ["./data:/data", "./object.sh:/script", "/etc/localtime:/zone", "/dev/null:/null"];
    let stack = |tag| json!({ "web": mounting(shop.web_with_data(tag), &mounts) });
    shop.deploy(&stack("1"), "changed");
    shop.renew("doctor").shows(&[r#"copies ["./data"]"#]);
    shop.deploy(&stack("2-bad"), "rolled_back");
    shop.assert_data_restored();
    shop.deploy(&stack("3"), "changed");

    let traced = r#"strace -f -y -o trace -e trace=openat,getdents64 "$@""#;
    shop.sandbox.renew_by_shell(traced, ["sync"]).expect(0);
    let trace = fs::read_to_string(shop.sandbox.root().join("trace")).expect("a trace");
    let data = format!("{}/data", shop.sandbox.host.display());
    assert!(trace.contains("openat") && !trace.contains(&data), "{trace}");

    shop.push(&stack("4"));
    let changed = shop.sandbox.renew_by_shell(WITHOUT_EXCHANGE, ["sync", "--json"]);
    changed.expect(0).shows(&["left out", "cannot exchange"]);
    shop.order_through("web:4");
}

#[test]
fn paperless_goes_back_whole_until_its_documents_outgrow_the_limit() {
    let Some(shop) = open() else { return };
    let stack = |tag| {
        let mut web = mounting(shop.web(tag), &["index:/index", "./media:/media", "./consume:/in"]);
        web["depends_on"]["broker"] = json!({ "condition": "service_healthy" });
        web["environment"]["TIKA"] = "http://tika".into();
        let broker = mounting(till("redis:1", &["listen"]), &["redis:/data"]);
        json!({ "db": db("1"), "broker": broker, "tika": till("tika:1", &["listen"]), "web": web })
    };
    let deploy = |tag, code, result| {
        shop.push_with(&stack(tag), json!({ "volumes": { "index": {}, "redis": {} } }));
        shop.with_customer(|| sync(&shop.sandbox, code, result))
    };
    deploy("1", 0, "changed");
    deploy("2-bad", 2, "rolled_back");
    assert_eq!(copied(&shop, "set_aside"), "consume data index media redis");
    shop.renew("discard app").expect(0);

    fill(&shop, "media");
    deploy("3-bad", 2, "failed").shows(&["only a part", "which lacks", "/media"]);
    assert_eq!(copied(&shop, "set_aside"), "");
}

#[test]
fn immich_gets_a_copy_of_its_database_that_only_a_person_restores() {
    let Some(shop) = open() else { return };
    let stack = |tag| {
        let mut web = mounting(shop.web(tag), &["./library:/library"]);
        web["depends_on"]["redis"] = json!({ "condition": "service_healthy" });
        let redis = mounting(till("redis:1", &["listen"]), &["/data"]);
        json!({ "db": db("1"), "redis": redis, "web": web, "worker": client("worker:1", &[]) })
    };
    shop.deploy(&stack("1"), "changed");
    fill(&shop, "library");
    let cover = [r#"copies ["./data"]"#, "library has more than", "anonymous volume of redis"];
    shop.renew("doctor --json").shows(&cover[1..]);
    shop.renew("doctor").shows(&cover[..1]);
    // Not even a rollback that is demanded takes a part of the data back.
    shop.configure(
        json!({ "snapshot": true, "snapshot_max_bytes": "1MiB", "on_failure": "rollback" }),
    );
    shop.push(&stack("2-bad"));
    let plan = shop.renew("plan").shows(&["only a part", "left out"]);
    assert!(!plan.stdout.contains("kept down"), "{plan}");
    let failed = shop.with_customer(|| sync(&shop.sandbox, 2, "failed"));
    shop.assert_data_stayed();
    assert_eq!(copied(&shop, "snapshot"), "data");
    shop.follow_advice(&failed, "--with-data").expect(0).shows(&["not in the copy", "/library"]);
    shop.order_through("web:1,db:1");
}

#[test]
fn nextcloud_is_not_stopped_for_a_snapshot_that_would_have_nothing() {
    let Some(shop) = Shop::open(json!({ "snapshot": null, "snapshot_max_bytes": "1MiB" })) else {
        return;
    };
    let deploy = |tag| {
        let web = mounting(shop.web(tag), &["./html:/html"]);
        let stack = json!({ "db": db("1"), "web": web });
        shop.push_with(&stack, json!({ "x-renew": { "snapshot": true } }));
        sync(&shop.sandbox, 0, "changed")
    };
    deploy("1");
    deploy("2");
    assert_eq!(copied(&shop, "snapshot"), "data html");

    fill(&shop, "data");
    shell(&shop.sandbox, "cd SANDBOX/html; seq 50001 | xargs touch");
    shop.configure(json!({ "snapshot": null, "snapshot_max_bytes": "2000kB" }));
    let db = &shop.sandbox.ids()["db"][0];
    let before = lives(&shop.sandbox)[db].clone();
    deploy("3").shows(&["left out", "/data has more", "/html has more"]);
    assert_eq!(lives(&shop.sandbox)[db], before);

    shop.configure(json!({ "snapshot": null, "update_order": "start_first" }));
    shop.renew("validate").expect(0).shows(&["true does nothing", "start_first"]);
}

#[test]
fn files_do_not_go_back_without_a_database_on_an_anonymous_volume() {
    let Some(shop) = open() else { return };
    let stack = |tag| {
        let web = mounting(shop.web(tag), &["./uploads:/uploads"]);
        json!({ "db": mounting(db("1"), &["/data"]), "web": web })
    };
    shop.deploy(&stack("1"), "changed");
    shop.deploy(&stack("2-bad"), "failed").shows(&["only a part", "an anonymous volume of db"]);
    assert_eq!(copied(&shop, "set_aside"), "");
}
