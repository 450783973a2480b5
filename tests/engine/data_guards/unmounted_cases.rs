//! The other routes by which a container's own database could be deleted, and the limits of the search.

use serde_json::json;

use super::sqlite_stack::{QUICK, n_listings, pair, running, watch_listings, write_row};
use crate::change::asking::{closed_window, push, web};
use crate::fixtures::shell;
use crate::support::{Sandbox, Turn};

const DATABASE: &str = "/app/app.db";

/// Fails unless the plan and the sync refuse for a database, and no container is replaced.
#[track_caller]
fn refuses(sandbox: &Sandbox) {
    let before = sandbox.ids();
    sandbox.renew(["plan", "--json"]).shows(&["data_in_container"]);
    sandbox.plan_then_sync(3);
    sandbox.only_changed(&before, &[]);
}

#[track_caller]
fn accept_and_sync(sandbox: &Sandbox, service: &str) {
    sandbox.renew(["accept", service]).expect(0).shows(&["data_in_container"]);
    sandbox.plan_then_sync(0);
}

#[test]
fn the_search_goes_by_content_whatever_the_size_and_the_number_of_files() {
    let Some(sandbox) = running(json!({}), &web("1", QUICK)) else { return };
    let long = format!("/app/{}.sqlite", "long".repeat(30));
    write_row(&sandbox, "web-1", &long);
    let script = r#"cd /app; for n in 1 2 3 4 5 6; do echo >aliases$n.db; done; busybox head -c 9000000 /dev/zero >big.db
        sqlite3 notes.db "create table t as select zeroblob(20000000)"; ln -s notes.db link.db
        sqlite3 cards "pragma journal_mode = persist; create table t (c)"
        mkdir -p pg/global; touch pg/global/pg_control ibdata1"#;
    shell(&sandbox, &format!("docker exec SANDBOX-web-1 sh -ec '{script}'"));
    let found = format!(
        "MySQL in /app, PostgreSQL in /app/pg, SQLite in /app/cards, SQLite in {long}, SQLite in /app/notes.db\""
    );
    let doctor = sandbox.renew(["doctor", "--json"]).shows(&[&found]);
    assert!(!doctor.stdout.contains("data_in_container"), "it is no warning: {doctor}");
    push(&sandbox, &web("2", QUICK));
    let accepted = sandbox.renew(["accept", "app", "--json"]).expect(0).json();
    assert_eq!(accepted["services"][0]["accepted"].as_array().map(Vec::len), Some(5), "{accepted}");
}

#[test]
fn a_database_of_the_image_counts_only_once_it_is_written() {
    let Some(sandbox) = running(json!({}), &web("1", QUICK)) else { return };
    write_to_database_of_image(sandbox);
}

#[test]
fn a_database_of_the_image_counts_alike_if_the_engine_is_asked() {
    let Some(sandbox) = running(json!({}), &web("1", QUICK)) else { return };
    watch_listings(&sandbox, || Turn::Pass);
    write_to_database_of_image(sandbox);
}

fn write_to_database_of_image(sandbox: Sandbox) {
    shell(
        &sandbox,
        "docker run -d --name SANDBOX-seed --network none IMAGES/web:1
        docker exec SANDBOX-seed sqlite3 /seed.db 'pragma journal_mode = wal; create table notes (word)'
        docker exec SANDBOX-seed touch -d 2020-01-01 /seed.db
        docker commit SANDBOX-seed IMAGES/web:seeded; docker rm -f SANDBOX-seed",
    );
    let seeded = |level| {
        web("seeded", &format!("{QUICK}    pull_policy: never\n    environment: [LEVEL={level}]\n"))
    };
    // The log stays, as it does while a program has the database open.
    let run_sql = |sql| {
        let open = "docker exec SANDBOX-web-1 sqlite3 /seed.db '.dbconfig no_ckpt_on_close on'";
        shell(
            &sandbox,
            &format!("{open} '{sql}'; docker exec SANDBOX-web-1 busybox ls /seed.db-wal"),
        )
    };
    push(&sandbox, &seeded(1));
    sandbox.renew(["sync"]).expect(0);
    run_sql("select * from notes");
    shell(&sandbox, "docker exec SANDBOX-web-1 busybox chown 7 /seed.db");
    push(&sandbox, &seeded(2));
    sandbox.plan_then_sync(0).assert_actions("web recreate config");

    run_sql("insert into notes values (1)");
    push(&sandbox, &seeded(3));
    refuses(&sandbox);
    run_sql("pragma wal_checkpoint(truncate)");
    refuses(&sandbox);
}

#[test]
fn a_crashed_container_is_started_as_it_was_and_a_removed_one_has_nothing_to_lose() {
    let Some(sandbox) = running(json!({ "heal": "all" }), &web("1", QUICK)) else { return };
    write_row(&sandbox, "web-1", DATABASE);
    shell(&sandbox, "docker kill SANDBOX-web-1");
    push(&sandbox, &web("2", QUICK));
    refuses(&sandbox);
    sandbox.runs(&["web"]);
    sandbox.remove_by_force("SANDBOX-web-1");
    sandbox.plan_then_sync(0);
    assert!(sandbox.version("web").starts_with("web:2 "));
}

#[test]
fn a_repair_is_refused_too() {
    let Some(sandbox) = running(json!({ "heal": "all" }), &web("1", QUICK)) else { return };
    write_row(&sandbox, "web-1", DATABASE);
    shell(
        &sandbox,
        "docker kill SANDBOX-web-1; docker wait SANDBOX-web-1; docker network rm SANDBOX_default",
    );
    refuses(&sandbox);
    accept_and_sync(&sandbox, "app");
    sandbox.runs(&["web"]);

    write_row(&sandbox, "web-1", "/other.db");
    shell(&sandbox, "docker network disconnect SANDBOX_default SANDBOX-web-1");
    refuses(&sandbox);
}

#[test]
fn only_the_replicas_that_go_are_searched() {
    let scaled = |tag, count| web(tag, &format!("{QUICK}    deploy: {{replicas: {count}}}\n"));
    let Some(sandbox) = running(json!({}), &scaled("1", 3)) else { return };
    write_row(&sandbox, "web-2", DATABASE);
    push(&sandbox, &scaled("1", 2));
    sandbox.plan_then_sync(0).assert_actions("web remove config");
    for stack in [scaled("2", 2), scaled("1", 1)] {
        push(&sandbox, &stack);
        refuses(&sandbox);
    }
    accept_and_sync(&sandbox, "app");
    assert_eq!(sandbox.ids()["web"].len(), 1);
}

#[test]
fn an_orphan_and_a_renamed_project_keep_their_databases() {
    let Some(sandbox) = running(json!({ "remove_orphans": true }), &pair("1", "1", "")) else {
        return;
    };
    write_row(&sandbox, "side-1", DATABASE);
    let renamed = pair("1", "1", "").replace("side:", "aside:");
    for stack in [web("1", QUICK), renamed, pair("1", "1", "") + "name: SANDBOX-store\n"] {
        push(&sandbox, &stack);
        refuses(&sandbox);
    }
    accept_and_sync(&sandbox, "app");
    assert!(json!(sandbox.inspect("side")).to_string().contains("-store-side-1"));
}

#[test]
fn a_folder_that_leaves_is_not_taken_down_in_part() {
    let Some(sandbox) = running(json!({}), "services: {first: {image: 'IMAGES/web:1'}}") else {
        return;
    };
    sandbox.config(json!([{ "discover": "apps/*", "on_removed": "down" }]));
    let shop = pair("1", "1", "") + "name: SANDBOX-shop\n";
    let blog = "name: SANDBOX-blog\nservices: {blog: {image: 'IMAGES/web:1'}}\n";
    sandbox
        .commit(&[("apps/shop/compose.yaml", &shop), ("apps/blog/compose.yaml", blog)], "Add two");
    sandbox.renew(["sync"]).expect(0);
    write_row(&sandbox, "shop-side-1", DATABASE);
    sandbox.push_after("rm -r apps/shop");
    refuses(&sandbox);
    accept_and_sync(&sandbox, "shop");
    assert!(sandbox.inspect("side").is_empty() && sandbox.inspect("web").is_empty());
}

#[test]
fn a_rollback_deletes_its_own_databases_and_no_others() {
    let Some(sandbox) = running(json!({}), &pair("1", "1", "")) else { return };
    write_row(&sandbox, "web-1", DATABASE);
    let before = sandbox.ids();
    let failing = "    restart: always\n    command: [sh, -c, 'sqlite3 /new.db \"create table t (c)\"; exit 1']\n";
    push(&sandbox, &pair("2", "3", failing));
    sandbox.renew(["sync"]).expect(2).shows(&["rolled_back"]);
    sandbox.only_changed(&before, &["side"]);
    assert!(sandbox.version("side").starts_with("web:1 "));

    // It only stays on its release now.
    write_row(&sandbox, "side-1", DATABASE);
    let before = sandbox.ids();
    shell(&sandbox, "docker network disconnect SANDBOX_default SANDBOX-side-1");
    sandbox.renew(["sync"]);
    sandbox.only_changed(&before, &[]);
}

#[test]
fn a_guest_of_a_namespace_holds_a_change_back_and_no_rollback() {
    let guest = "    network_mode: service:web\n";
    let Some(sandbox) = running(json!({}), &pair("1", "1", guest)) else { return };
    push(&sandbox, &pair("2", "1", guest));
    sandbox.renew(["sync"]).expect(0);
    write_row(&sandbox, "side-1", DATABASE);
    push(&sandbox, &pair("3", "1", guest));
    refuses(&sandbox);
    sandbox.renew(["rollback", "app"]).expect(0);
    assert!(sandbox.version("web").starts_with("web:1 "));
}

#[test]
fn what_the_refused_version_needs_is_not_removed() {
    let needing = pair("1", "1", "    depends_on: [web]\n");
    let Some(sandbox) = running(json!({ "remove_orphans": true }), &needing) else { return };
    write_row(&sandbox, "side-1", DATABASE);
    push(&sandbox, &web("2", QUICK).replace("  web:", "  side:"));
    refuses(&sandbox);
}

#[test]
fn a_change_that_waits_is_searched_once_and_again_when_it_is_due() {
    let Some(sandbox) = running(json!({}), &web("1", QUICK)) else { return };
    let front = watch_listings(&sandbox, || Turn::Pass);
    sandbox.amend_config(|config| config["services"][0]["windows"] = json!(closed_window()));
    push(&sandbox, &web("2", QUICK));
    for _ in 0..3 {
        sandbox.renew(["sync"]).expect(0);
    }
    assert_eq!(n_listings(&front), 1);
    write_row(&sandbox, "web-1", DATABASE);
    sandbox.amend_config(|config| config["services"][0]["windows"] = json!("00:00-24:00"));
    refuses(&sandbox);
}
