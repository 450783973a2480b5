//! The way back by command: orders, their checks, and the way out of each regret.

use std::fs;

use serde_json::{Value, json};

use super::shop::{Shop, db, till, with};
use super::store::{self, copies, lives, long_soak, sync};
use crate::support::{text, wait_for};

fn stack(shop: &Shop, tag: &str) -> Value {
    json!({ "web": shop.web_with_data(tag) })
}

/// A shop whose version 2 has migrated the data of version 1.
fn upgraded() -> Option<Shop> {
    let shop = Shop::open(json!({}))?;
    for tag in ["1", "2"] {
        shop.deploy(&stack(&shop, tag), "changed");
        shop.order_through(&format!("web:{tag}"));
    }
    Some(shop)
}

#[test]
fn a_failed_rollback_is_undone_and_each_restore_can_be_taken_back() {
    let Some(shop) = upgraded() else { return };
    shop.renew("why app").shows(&["--with-data"]);
    let failed = shop.renew("rollback app --json").expect(2).shows(&["release 2 runs again"]);
    shop.order_through("web:2");
    shop.sandbox.settled();

    let restored = shop.follow_advice(&failed, "--with-data").expect(0);
    shop.assert_set_aside_only("web:2");
    let late = shop.order_through("web:1");
    shop.sandbox.registry_down();
    shop.follow_advice(&restored, "restore").expect(0);
    shop.order_through("web:2");
    assert_eq!(shop.missing(), [late].into());
    shop.assert_set_aside_only("web:1");
}

#[test]
fn the_quarantine_of_a_revert_ends_once_it_runs_on_its_own_data() {
    let Some(shop) = upgraded() else { return };
    shop.deploy(&stack(&shop, "1"), "rolled_back");
    shop.renew("rollback app --with-data").expect(0);
    shop.order_through("web:1");
    for line in ["follow app", "sync", "status --check"] {
        shop.renew(line).expect(0);
    }
}

#[test]
fn an_order_that_was_called_off_changes_neither_data_nor_releases() {
    let Some(shop) = upgraded() else { return };
    let (before, images) = (lives(&shop.sandbox), shop.status()["images"].take());
    shop.renew("pause app").expect(0);
    for (line, with_data) in [("rollback app --with-data", true), ("rollback app", false)] {
        shop.renew(line);
        let status = shop.status();
        assert_eq!(
            (&status["order"]["release"], &status["order"]["with_data"]),
            (&json!(1), &json!(with_data))
        );
        assert_eq!((&status["release"], &status["images"]), (&json!(2), &images));
    }
    shop.renew("rollback app --with-data");
    let id = text(&shop.status(), "/data/0/id").to_owned();
    shop.renew(&format!("discard app --copy {id} --json")).expect(1).shows(&["copy_in_use"]);
    shop.renew("follow app");
    shop.renew("resume app").expect(0);
    sync(&shop.sandbox, 0, "ok");
    assert_eq!(lives(&shop.sandbox), before);
    shop.assert_data_stayed();

    shop.renew("rollback app --to 1 --with-data").expect(0);
    shop.order_through("web:1");
}

/// Kills a command while version 1 soaks.
fn cut_off<const N: usize>(shop: &Shop, command: [&str; N]) {
    shop.configure(long_soak());
    let run = shop.sandbox.start_renew(command);
    wait_for("version 1", 240, || shop.try_order().filter(|row| row.contains("web:1")));
    run.kill_alone();
    shop.configure(json!({}));
}

#[test]
fn an_order_that_was_cut_off_can_be_repeated_and_ends_before_another() {
    let Some(shop) = upgraded() else { return };
    cut_off(&shop, ["rollback", "app", "--with-data"]);
    for other in ["restore app --json", "rollback app --to 2 --json"] {
        shop.renew(other).expect(1).shows(&["rollback_open", "`renew sync app`"]);
    }
    shop.renew("rollback app --to 1 --with-data").expect(0);
    shop.order_through("web:1");
    shop.assert_set_aside_only("web:2");
    assert!(shop.status()["order"].is_null());
}

#[test]
fn a_daemon_finishes_a_rollback_that_was_cut_off() {
    let Some(shop) = Shop::open(json!({})) else { return };
    for image in ["web:1", "web:2"] {
        let web =
            with(shop.in_front(till(image, &["listen"])), json!({ "volumes": ["./data:/data"] }));
        shop.deploy(&json!({ "web": web }), "changed");
    }
    cut_off(&shop, ["rollback", "app"]);
    let _unscheduled = shop.sandbox.start_listening();
    wait_for("the end of the order", 120, || shop.status()["order"].is_null().then_some(()));
    shop.order_through("web:1");
}

#[test]
fn restored_data_that_has_served_for_long_stays_if_its_version_fails() {
    let Some(shop) = upgraded() else { return };
    cut_off(&shop, ["rollback", "app", "--with-data"]);
    let (late, mut record) = (shop.order_through("web:1"), shop.sandbox.record());
    record["data"]["copies"][0]["stage"]["set_aside"] = json!("2020-01-01T00:00:00Z");
    shop.sandbox.store_record(&record);
    let await_health = |word: &str| {
        wait_for(word, 120, || {
            (shop.sandbox.container("web")["State"]["Health"]["Status"] == word).then_some(())
        });
    };
    await_health("healthy");
    shop.sandbox.docker(["exec", &shop.sandbox.ids()["web"][0], "rm", "/ready"]);
    await_health("unhealthy");
    shop.configure(json!({ "verify": { "timeout": "20s", "soak": "0s" } }));
    let failed = shop.renew("sync --json").expect(2).shows(&["the restored data stays"]);
    shop.order_through("web:2");
    assert!(!shop.missing().contains(&late));
    shop.follow_advice(&failed, "restore").expect(0);
    assert!(shop.in_copies().contains(&late));
}

#[test]
fn a_rollback_waits_for_the_image_of_a_compose_service_that_was_dropped() {
    let Some(shop) = Shop::open(json!({ "remove_orphans": true })) else { return };
    let (sandbox, side) = (&shop.sandbox, json!({ "side": till("side:1", &["listen"]) }));
    shop.deploy(&with(stack(&shop, "1"), side), "changed");
    let image = text(&sandbox.container("side"), "/Image").to_owned();
    shop.deploy(&stack(&shop, "2"), "changed");
    for holder in sandbox.holders().iter().filter(|it| it["Image"] == *image) {
        sandbox.docker(["rm", text(holder, "/Id")]);
    }
    sandbox.docker(["rmi", "-f", &image]);
    sandbox.registry_down();
    let before = lives(sandbox);
    shop.renew("rollback app --json").expect(2).shows(&["side", "nothing has changed"]);
    assert_eq!(lives(sandbox), before);
}

#[test]
fn a_rollback_keeps_the_data_in_a_folder_that_was_renamed() {
    let Some(sandbox) = store::published() else { return };
    sandbox
        .config(json!([{ "discover": "apps/*", "on_removed": "down", "snapshot": ["./files"] }]));
    let push =
        |file, tag| sandbox.commit(&[(file, &*store::stack(tag, "name: SANDBOX\n"))], "A version");
    push("apps/wiki/compose.yaml", "1");
    sync(&sandbox, 0, "changed");
    sandbox.author("mv apps/wiki apps/app");
    push("apps/app/compose.yaml", "bad");
    sandbox.renew(["sync"]).expect(3);
    let [old, new] = ["apps/wiki/files", "apps/app/files"].map(|path| sandbox.host.join(path));
    sandbox.docker(["stop", &sandbox.ids()["db"][0]]);
    fs::create_dir_all(sandbox.host.join("apps/app"))
        .and_then(|()| fs::rename(&old, &new))
        .expect("a move");
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["start", "app"]).expect(2);
    let db = sandbox.container("db");
    assert_eq!(db["State"]["Running"], true);
    assert!(db["Mounts"].to_string().contains("apps/app/files") && !old.exists(), "{db}");
    assert_eq!(store::names(&new), "1");
}

#[test]
fn nothing_stops_if_pre_script_objects_or_the_old_image_is_gone() {
    let Some(shop) = upgraded() else { return };
    let (sandbox, before) = (&shop.sandbox, lives(&shop.sandbox));
    let assert_waits = |code, why: &str| {
        let blocked = shop
            .renew("rollback app --with-data --json")
            .expect(code)
            .shows(&[why, "nothing has changed"]);
        shop.follow_advice(&blocked, "follow").expect(0);
        assert_eq!(lives(sandbox), before);
        shop.assert_data_stayed();
    };
    shop.object();
    assert_waits(3, "object.sh");

    shop.configure(json!({}));
    for holder in sandbox.holders() {
        sandbox.docker(["rm", text(&holder, "/Id")]);
        sandbox.docker(["rmi", "-f", text(&holder, "/Image")]);
    }
    sandbox.registry_down();
    assert_waits(2, "rollback_impossible");
}

#[test]
fn only_tied_data_goes_back_and_no_advice_offers_the_copy_of_another_change() {
    let Some(shop) = Shop::open(json!({ "snapshot": ["./data", "./other"] })) else { return };
    let other = with(db("1"), json!({ "volumes": ["./other:/data"] }));
    let stack = |db| json!({ "db": db, "other": other });
    for tag in ["1", "2"] {
        shop.deploy(&stack(db(tag)), "changed");
    }
    shop.renew("rollback app").expect(0);
    shop.push(&stack(db("1")));
    shop.renew("follow app").expect(0);
    let failed = shop.deploy(&stack(with(db("1"), json!({ "command": ["false"] }))), "rolled_back");
    assert!(!failed.stdout.contains("--with-data"), "{failed}");

    let before = shop.started("other");
    shop.deploy(&stack(db("3")), "changed");
    shop.renew("rollback app --with-data").expect(0);
    assert_eq!((copies(&shop.sandbox, "set_aside").len(), shop.started("other")), (1, before));
}

#[test]
fn a_rollback_keeps_an_accepted_move_of_the_data() {
    let Some(shop) = Shop::open(json!({ "snapshot": ["./old"] })) else { return };
    let sandbox = &shop.sandbox;
    let old = with(shop.web_with_data("1"), json!({ "volumes": ["./old:/data"] }));
    shop.deploy(&json!({ "web": old }), "changed");
    shop.order_through("web:1");
    shop.configure(json!({}));
    shop.push(&stack(&shop, "2-bad"));
    shop.renew("sync --json").expect(3).shows(&["mount_moved"]);
    sandbox.heal_all();
    sandbox.docker(["stop", &sandbox.ids()["web"][0]]);
    fs::rename(sandbox.host.join("old"), sandbox.host.join("data")).expect("a move");
    shop.renew("accept app").expect(0);
    sync(sandbox, 2, "rolled_back");
    shop.order_through("web:1");
    shop.assert_data_restored();
    shop.deploy(&stack(&shop, "3"), "changed");
    assert!(!sandbox.host.join("old").exists());

    // The place that the data has left is free for others.
    for (tag, result) in [("1", "changed"), ("2-bad", "rolled_back")] {
        let db = with(db(tag), json!({ "volumes": ["./old:/data"] }));
        shop.deploy(&with(stack(&shop, "3"), json!({ "db": db })), result);
    }
    assert!(text(&sandbox.container("db"), "/Mounts/0/Source").ends_with("/old"));
}

#[test]
fn a_client_waits_for_the_new_place_of_its_database_and_a_rollback_names_both() {
    let Some(shop) = Shop::open(json!({})) else { return };
    shop.deploy(&json!({ "db": db("1"), "web": shop.web("1") }), "changed");
    shop.configure(json!({ "snapshot": ["./new"] }));
    shop.push(&json!({ "db": with(db("2"), json!({ "volumes": ["./new:/data"] })), "web": shop.web("2") }));
    let refused = shop.renew("sync --json");
    shop.order_through("web:1,db:1");
    shop.follow_advice(&refused, "accept").expect(0);
    sync(&shop.sandbox, 0, "changed");
    shop.order_through("web:2,db:2");
    shop.renew("rollback app").expect(0).shows(&["/data; its later writes stay in", "/new"]);
}

/// A shop whose branch has lost commits after a restore. A `git` command has run before its snapshot.
fn rewritten_after_restore(git: &str) -> Option<Shop> {
    let shop = Shop::open(json!({}))?;
    let sandbox = &shop.sandbox;
    shop.deploy(&stack(&shop, "1"), "changed");
    sandbox.git(&sandbox.host, &Vec::from_iter(git.split(' ')));
    shop.deploy(&stack(&shop, "2"), "changed");
    sandbox.commit(&[("later", "")], "Work after the upgrade");
    shop.renew("sync").expect(0);
    shop.renew("rollback app --with-data").expect(0);
    sandbox.author("reset --hard HEAD~2");
    sandbox.author("push --force");
    Some(shop)
}

#[test]
fn a_restore_of_data_without_a_repository_lets_the_branch_move_back() {
    let Some(shop) = rewritten_after_restore("status") else { return };
    shop.renew("sync").expect(0);
    assert!(!shop.sandbox.host.join("later").exists());
}

#[test]
fn a_branch_that_moves_back_after_a_restore_waits_for_accept() {
    let Some(shop) = rewritten_after_restore("init --bare data/repositories/team/stacks.git")
    else {
        return;
    };
    let sandbox = &shop.sandbox;
    let refused = shop.renew("sync --json").shows(&["branch_moved_back"]);
    assert!(refused.code != 0 && sandbox.host.join("later").exists(), "{refused}");
    shop.follow_advice(&refused, "accept").expect(0);
    shop.renew("follow app").expect(0);
    assert!(!sandbox.host.join("later").exists());
}

#[test]
fn the_newest_snapshot_outlasts_small_edits_unless_the_disk_needs_room() {
    let Some(shop) = upgraded() else { return };
    let edit_thrice = || {
        for edit in ["a", "b", "c"] {
            let web = with(shop.web_with_data("2"), json!({ "labels": { "edit": edit } }));
            shop.deploy(&json!({ "web": web }), "changed");
        }
    };
    edit_thrice();
    shop.sandbox.registry_down();
    shop.follow_advice(&shop.renew("why app"), "--with-data").expect(0);
    shop.order_through("web:1");
    shop.sandbox.registry_up();

    shop.renew("follow app").expect(0);
    edit_thrice();
    shop.sandbox.amend_config(|config| config["disk_floor"] = "9000TiB".into());
    shop.renew("sync");
    assert_eq!(["snapshot", "set_aside"].map(|it| copies(&shop.sandbox, it).len()), [0, 1]);
    let events = fs::read_to_string(shop.sandbox.state().join("events.jsonl")).expect("events");
    assert!(events.contains("snapshot_deleted"), "{events}");
}

#[test]
fn a_restore_after_a_failed_first_start_says_that_nothing_runs() {
    let Some(sandbox) = store::published() else { return };
    crate::fixtures::shell(&sandbox, "mkdir SANDBOX/files; touch SANDBOX/files/row");
    store::push(&sandbox, "bad", "");
    sync(&sandbox, 2, "failed");
    let copy = &copies(&sandbox, "snapshot")[0];
    let restored = sandbox.renew(["restore", "app", "--copy", text(copy, "/id")]).expect(2);
    assert!(restored.stderr.contains("the data is back, but app is down"), "{restored}");
    assert_eq!(store::names(&sandbox.host.join("files")), "row");
    assert_eq!(sandbox.renew(["status", "--json"]).json()["services"][0]["state"], "failed");
    store::push(&sandbox, "1", "");
    sync(&sandbox, 0, "changed");
}
