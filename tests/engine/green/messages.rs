//! Notices say what has happened, also if a kill has cut the change in two.

use serde_json::{Value, json};

use crate::change::asking::{self, events, web};
use crate::data::store;
use crate::support::{Sandbox, text};

/// The events that people are told of.
fn notices(sandbox: &Sandbox) -> Vec<Value> {
    let log = std::fs::read_to_string(sandbox.state().join("events.jsonl")).expect("events");
    let all = log.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    all.filter(|event| event["audience"] != "programs").collect()
}

#[test]
fn a_killed_rollback_of_data_is_one_notice_with_the_error() {
    let Some(sandbox) = store::running("") else { return };
    let n_earlier = notices(&sandbox).len();
    store::push(&sandbox, "slow", "");
    let cut_off = sandbox.start_renew(["sync"]);
    store::await_db(&sandbox, "slow", "/State/Health/Status", "starting");
    sandbox.kill_before_next_up(|| {
        // A command in the container would count as a writer.
        let dead = format!("{}:/dead", sandbox.ids()["db"][0]);
        sandbox.docker(["cp", &sandbox.host.join("compose.yaml").display().to_string(), &dead]);
        cut_off
    });
    store::sync(&sandbox, 2, "rolled_back");
    sandbox.renew(["sync"]);

    let told = notices(&sandbox).split_off(n_earlier);
    let [notice] = &told[..] else { panic!("one notice: {told:#?}") };
    assert!(text(notice, "/title").contains("rolled back with its data"), "{notice:#}");
    assert!(text(notice, "/msg").contains("exited"), "{notice:#}");
}

#[test]
fn a_crash_after_a_kill_is_blamed_on_its_commit_and_not_on_healing() {
    let Some(sandbox) = asking::running(json!({}), &web("1", "")) else { return };
    let crashing = web("2", "    command: ['false']\n");
    sandbox.commit(&[("compose.yaml", &crashing)], "A careless commit");
    sandbox.kill_before_up(["sync"]);
    // Compose is killed between the old container and the new one.
    sandbox.remove_by_force(&sandbox.fill("SANDBOX-web-1"));
    sandbox.renew(["sync"]).expect(2);
    let notice = events(&sandbox, "rolled_back").pop().expect("a notice").to_string();
    assert!(notice.contains("A careless commit") && !notice.contains("healed"), "{notice}");
}

#[test]
fn the_warning_against_a_start_by_hand_is_no_notice_of_its_own() {
    let stack = |tag: &str, level: &str| {
        web(tag, &format!("  other: {{image: 'IMAGES/web:1', environment: [LEVEL={level}]}}\n"))
    };
    let settings = json!({ "approval": "major" });
    let Some(sandbox) = asking::running(settings, &stack("1", "1")) else { return };
    // The change of `other` checks out the version of `web` that waits.
    for level in ["1", "2"] {
        asking::push(&sandbox, &stack("2", level));
        asking::asked(&sandbox);
    }
    assert!(sandbox.status_warnings().contains("starts_by_hand"));
    let is_warning = |event: &Value| event["reason"] == "starts_by_hand";
    assert!(events(&sandbox, "deferred").iter().any(is_warning), "programs hear of it");
    assert!(!notices(&sandbox).iter().any(is_warning), "{:#?}", notices(&sandbox));
}
