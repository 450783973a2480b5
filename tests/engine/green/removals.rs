//! What goes without a setting, and what stays.

use serde_json::json;

use crate::fixtures::{THREE, shell, three_running};
use crate::folders::repository::discovering;

const DB: &str = "  db:\n    image: IMAGES/db:1\n";

fn db_with(line: &str) -> String {
    THREE.replace(DB, &format!("{DB}    {line}\n"))
}

#[test]
fn a_container_that_somebody_has_added_stays() {
    let Some(sandbox) = three_running() else { return };
    sandbox.write("debug.yaml", &sandbox.fill("services: {debug: {image: 'IMAGES/web:1'}}"));
    shell(&sandbox, "cd SANDBOX; docker compose -f compose.yaml -f ../debug.yaml up -d debug");
    sandbox.commit(&[("compose.yaml", &THREE.replace(DB, ""))], "No db");
    sandbox.renew(["sync"]).expect(0);
    sandbox.runs(&["cache", "debug", "web"]);
    assert!(!sandbox.ids().contains_key("db"));
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    sandbox.runs(&["cache", "debug", "web"]);
}

#[test]
fn a_profile_that_is_off_goes_also_after_a_kill_and_stays_once_it_is_started_by_hand() {
    let Some(sandbox) = three_running() else { return };
    let stack = db_with("profiles: [tools]").replace("web:1\n", "web:1\n    environment: [A=1]\n");
    sandbox.commit(&[("compose.yaml", &stack)], "db is a tool");
    sandbox.kill_before_up(["sync"]);
    sandbox.renew(["sync"]).expect(0);
    sandbox.runs(&["cache", "web"]);
    assert!(!sandbox.ids().contains_key("db"));
    sandbox.compose(["--profile", "tools", "up", "-d"]);
    sandbox.renew(["sync"]).expect(0);
    sandbox.runs(&["cache", "db", "web"]);
}

#[test]
fn a_profile_comes_back_with_the_rollback_of_its_commit() {
    let Some(sandbox) = three_running() else { return };
    let needy = THREE.replace("web:1\n", "web:1\n    depends_on: [db]\n    restart: always\n");
    sandbox.commit(&[("compose.yaml", &needy)], "web needs db");
    sandbox.renew(["sync"]).expect(0);
    let bad = db_with("profiles: [off]").replace("web:1\n", "web:1\n    command: ['false']\n");
    sandbox.commit(&[("compose.yaml", &bad)], "web does without db");
    sandbox.renew(["sync"]).expect(2);
    sandbox.runs(&["cache", "db", "web"]);
}

#[test]
fn an_orphan_that_an_earlier_version_has_kept_waits_for_consent() {
    let Some(sandbox) = three_running() else { return };
    sandbox.amend_config(|config| config["defaults"]["remove_orphans"] = json!(false));
    sandbox.commit(&[("compose.yaml", &THREE.replace(DB, ""))], "No db");
    sandbox.renew(["sync"]).expect(0);
    let mut record = sandbox.record();
    record["left"][&sandbox.id]["services"]["db"]["may_go"] = json!(false);
    sandbox.store_record(&record);
    sandbox.amend_config(|config| config["defaults"] = json!({}));

    sandbox
        .plan_then_sync(0)
        .assert_actions("cache none settled\ndb none orphan\nweb none settled");
    sandbox.renew(["status"]).shows(&["does not run db", "`renew accept app`"]);
    sandbox.renew(["accept", "app"]).expect(0).shows(&["left_by_upgrade: db"]);
    sandbox
        .plan_then_sync(0)
        .assert_actions("cache none settled\ndb remove orphan\nweb none settled");
}

#[test]
fn a_folder_that_leaves_git_is_taken_down() {
    let Some(sandbox) = discovering(&json!({})) else { return };
    sandbox.push_stacks(&[("blog", ""), ("wiki", "")]);
    sandbox.renew(["sync"]).expect(0);
    sandbox.push_after("rm -r apps/wiki");
    sandbox.renew(["sync"]).expect(0);
    sandbox.runs(&["blog"]);
    assert!(!sandbox.ids().contains_key("wiki"));
}
