//! `approved` in a stack's `x-renew`.

use serde_json::{Value, json};

use super::asking::{CHOOSY, asked, closed_window, configure, events, push, running, web};
use crate::support::{Sandbox, text};

/// A stack that asks for the approval of a major version, and approves this `id`.
fn asking(tag: &str, more: &str, id: &str) -> String {
    web(tag, &format!("{more}x-renew:\n  approval: major\n  approved: [{id}]\n"))
}

/// The advice of the last notice that asked for approval.
fn advice(sandbox: &Sandbox) -> String {
    text(&events(sandbox, "deferred").pop().expect("a notice"), "/resolution").to_owned()
}

#[test]
fn the_line_of_the_notice_approves_that_target_alone_and_the_history_names_its_commit() {
    let Some(sandbox) = running(json!({}), &asking("1", "", "")) else { return };
    push(&sandbox, &asking("2", "", "0123456789"));
    let id = asked(&sandbox);
    let advice = advice(&sandbox);
    assert!(
        advice.contains(&format!("`approved: [{id}]` under `x-renew` in compose.yaml")),
        "{advice}"
    );

    push(&sandbox, &asking("3", "", &id));
    assert_ne!(asked(&sandbox), id);
    push(&sandbox, &asking("2", "", ""));
    assert_eq!(asked(&sandbox), id);
    assert!(sandbox.version("web").contains("web:1"));

    push(&sandbox, &asking("2", "", &id).replace("approved", "Approved"));
    let approving = sandbox.commit(&[("compose.yaml", &asking("2", "", &id))], "Approve");
    sandbox.commit(&[("README", "Later")], "Go on");
    sandbox.kill_before_up(["sync"]);
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.version("web").contains("web:2"));
    sandbox.renew(["history", "app"]).shows(&[&format!("by commit {}", &approving[..12])]);

    let before = sandbox.ids();
    push(&sandbox, &asking("2", "", ""));
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &[]);
}

#[test]
fn it_counts_for_the_approval_of_the_host_only_if_that_allows_it() {
    let stack = |id: &str| web("2", &format!("x-renew: {{approved: [{id}]}}\n"));
    let Some(sandbox) = running(json!({ "approval": "major" }), &web("1", "")) else { return };
    push(&sandbox, &stack(""));
    let id = asked(&sandbox);
    assert!(!advice(&sandbox).contains("approved:"));
    push(&sandbox, &stack(&id));
    sandbox.renew(["sync", "--json"]).expect(0).shows(&["needs_approval", "approval_by_commit"]);

    // A commit that takes the line back before the window opens takes the approval back.
    let allowing = json!({ "approval": "major", "approval_by_commit": true });
    let mut closed = allowing.clone();
    closed["windows"] = Value::from(closed_window());
    configure(&sandbox, closed);
    sandbox.plan_then_sync(0).result("app", "deferred");
    push(&sandbox, &stack(""));
    configure(&sandbox, allowing);
    assert_eq!(asked(&sandbox), id);
    assert!(sandbox.version("web").contains("web:1"));

    push(&sandbox, &stack(&id));
    sandbox.plan_then_sync(0).result("app", "changed");
    assert!(sandbox.version("web").contains("web:2"));
}

#[test]
fn it_lifts_no_quarantine_and_no_data_guard() {
    let mount = |folder: &str| format!("{CHOOSY}    volumes: ['./{folder}:/data']\n");
    let Some(sandbox) = running(json!({}), &asking("1", &mount("one"), "")) else { return };
    sandbox.shell_in("web", "echo 1 >/data/row");
    let bad = mount("one") + "    environment: {LEVEL: bad}\n";
    push(&sandbox, &asking("2", &bad, ""));
    let id = asked(&sandbox);
    push(&sandbox, &asking("2", &bad, &id));
    sandbox.renew(["sync"]).expect(2).shows(&["rolled_back"]);
    let before = sandbox.ids();
    push(&sandbox, &asking("2", &bad, &format!("{id}, 0123456789")));
    sandbox.renew(["sync", "--json"]).expect(2).shows(&["quarantined"]);

    push(&sandbox, &asking("3", &mount("two"), ""));
    let approved = sandbox.renew(["approve", "app", "--json"]).expect(0).json();
    push(&sandbox, &asking("3", &mount("two"), text(&approved, "/services/0/approved/id")));
    sandbox.renew(["sync"]).expect(3);
    sandbox.only_changed(&before, &[]);
}

#[test]
fn only_the_command_is_offered_where_the_line_would_change_the_target() {
    let with_file = "    volumes: ['./compose.yaml:/compose.yaml:ro']\n";
    let Some(sandbox) = running(json!({}), &asking("1", with_file, "")) else { return };
    push(&sandbox, &asking("2", with_file, ""));
    asked(&sandbox);
    assert!(!advice(&sandbox).contains("approved:"));

    let built = "services:\n  web:\n    build: .\nx-renew: {approval: always}\n";
    let Some(sandbox) =
        running(json!({ "build": true }), &web("1", "x-renew: {approval: always}\n"))
    else {
        return;
    };
    sandbox.commit(&[("compose.yaml", built), ("Dockerfile", "FROM IMAGES/web:2\n")], "Build");
    let id = asked(&sandbox);
    let advice = advice(&sandbox);
    assert!(
        advice.contains(&format!("approve app {id}`")) && !advice.contains("approved:"),
        "{advice}"
    );
}
