//! `accepted` in a stack's `x-renew`.

use serde_json::json;

use crate::change::asking::{closed_window, configure, events, push, running, web};
use crate::support::{Sandbox, text};

/// A stack whose `web` keeps its data in this `volume`, beside a compose service with this `tag`.
fn stack(volume: &str, tag: &str) -> String {
    let side = format!("  side: {{image: 'IMAGES/web:{tag}'}}\n");
    web("1", &format!("    volumes: ['{volume}:/data']\n{side}volumes: {{{volume}: {{}}}}\n"))
}

fn push_with(sandbox: &Sandbox, stack: &str, line: &str) {
    push(sandbox, &format!("{stack}x-renew:\n  {line}\n"));
}

/// Syncs, and returns the advice of the last notice of a refusal.
#[track_caller]
fn refused(sandbox: &Sandbox) -> String {
    sandbox.renew(["sync"]).expect(3);
    text(&events(sandbox, "refused").pop().expect("a notice"), "/resolution").to_owned()
}

#[track_caller]
fn offered_line(sandbox: &Sandbox) -> String {
    let advice = refused(sandbox);
    advice.split('`').find(|part| part.starts_with("accepted: ")).expect(&advice).to_owned()
}

fn has_volume(sandbox: &Sandbox, name: &str) -> bool {
    json!(sandbox.containers()).to_string().contains(&format!("_{name}/_data"))
}

#[test]
fn the_line_of_the_notice_accepts_that_change_once() {
    let Some(sandbox) = running(json!({}), &stack("old", "1")) else { return };
    // The neighbour goes ahead, and so makes a new release.
    let moved = stack("new", "2");
    push(&sandbox, &moved);
    let line = offered_line(&sandbox);
    assert!(text(&events(&sandbox, "refused")[0], "/msg").contains("_old and would be"));
    for command in ["plan", "status"] {
        sandbox.renew([command]).shows(&[&line["accepted: ".len()..]]);
    }
    push_with(&sandbox, &moved, &line.replace("accepted", "approved"));
    assert_eq!(offered_line(&sandbox), line);
    push_with(&sandbox, &stack("other", "2"), &line);
    assert_ne!(offered_line(&sandbox), line);
    assert!(has_volume(&sandbox, "old"));

    push_with(&sandbox, &moved, &line);
    sandbox.kill_before_up(["sync"]);
    sandbox.renew(["sync"]).expect(0);
    assert!(has_volume(&sandbox, "new"));
    sandbox.renew(["history", "app"]).shows(&["accepted by commit"]);
    sandbox.renew(["wait"]).expect(0);

    sandbox.renew(["rollback", "app"]).expect(0);
    assert!(has_volume(&sandbox, "old"));
    sandbox.renew(["follow", "app"]).expect(3);
    assert_ne!(offered_line(&sandbox), line);
}

#[test]
fn it_counts_only_while_git_lists_it_and_the_host_allows_it() {
    let Some(sandbox) = running(json!({}), &stack("old", "1")) else { return };
    let moved = stack("new", "1");
    push(&sandbox, &moved);
    let line = offered_line(&sandbox);
    configure(&sandbox, json!({ "windows": closed_window() }));
    push_with(&sandbox, &moved, &line);
    sandbox.renew(["sync"]).expect(0);
    push(&sandbox, &moved);
    configure(&sandbox, json!({}));
    assert_eq!(offered_line(&sandbox), line);

    push_with(&sandbox, &moved, &line);
    configure(&sandbox, json!({ "approval_by_commit": false }));
    sandbox.renew(["sync"]).expect(3).shows(&["approval_by_commit"]);
    for settings in
        [json!({ "contained": {} }), json!({ "approval_by_commit": true, "contained": {} })]
    {
        configure(&sandbox, settings);
        sandbox.renew(["sync"]).expect(3);
        let status = sandbox.renew(["status", "--json"]).json();
        assert_eq!(status["services"][0]["acceptance"], json!(null));
    }

    configure(&sandbox, json!({}));
    push_with(&sandbox, &moved.replace(":/data'", ":/data', '.:/app'"), &line);
    assert!(!refused(&sandbox).contains("accepted: "), "no commit may expose the repository");
    assert!(has_volume(&sandbox, "old"));
}

#[test]
fn it_covers_a_changed_network_and_a_renamed_project() {
    let mut file = stack("old", "1");
    let Some(sandbox) = running(json!({}), &file) else { return };
    for more in ["networks: {default: {internal: true}}\n", "name: SANDBOX-store\n"] {
        file += more;
        push(&sandbox, &file);
        push_with(&sandbox, &file, &offered_line(&sandbox));
        sandbox.renew(["sync"]).expect(0).shows(&["app: changed"]);
    }
    let names = Vec::from_iter(sandbox.containers().iter().map(|it| it["Name"].to_string()));
    assert!(names.len() == 2 && names.iter().all(|it| it.contains("-store-")), "{names:?}");
}

#[test]
fn an_accepted_change_still_waits_for_the_approval_of_the_host() {
    let old = stack("old", "1");
    let renamed = old.replacen("web:1", "web:2", 1) + "name: SANDBOX-store\n";
    let rewired = old.clone() + "networks: {default: {internal: true}}\n";
    let Some(sandbox) = running(json!({}), &old) else { return };
    for (approval, file) in [("always", stack("new", "1")), ("always", rewired), ("major", renamed)]
    {
        let before = sandbox.ids();
        configure(&sandbox, json!({ "per_service": { "web": { "approval": approval } } }));
        push(&sandbox, &file);
        sandbox.renew(["sync"]);
        let status = sandbox.renew(["status", "--json"]).json();
        let [accepted, approved] =
            ["acceptance", "approval"].map(|it| &status["services"][0][it]["id"]);
        assert!(accepted.is_string() && approved.is_string(), "{file}: {status:#}");
        let both = format!("[{accepted}, {approved}]");
        push_with(&sandbox, &file, &format!("accepted: {both}\n  approved: {both}"));
        sandbox.renew(["sync", "--json"]).shows(&["needs_approval"]);
        assert_eq!(sandbox.ids()["web"], before["web"], "{file}");
    }
    sandbox.renew(["approve", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.version("web").starts_with("web:2 "));
}

#[test]
fn a_line_covers_neither_other_data_nor_a_change_that_was_reverted() {
    let Some(sandbox) = running(json!({}), &stack("old", "1")) else { return };
    let renamed = |volume| stack(volume, "1") + "name: SANDBOX-store\n";
    push(&sandbox, &renamed("old"));
    push_with(&sandbox, &renamed("new"), &offered_line(&sandbox));
    refused(&sandbox);

    push(&sandbox, &stack("new", "1"));
    let line = offered_line(&sandbox);
    configure(&sandbox, json!({ "windows": closed_window() }));
    for volume in ["new", "old"] {
        push_with(&sandbox, &stack(volume, "1"), &line);
        sandbox.renew(["sync"]).expect(0);
    }
    push_with(&sandbox, &stack("new", "1"), &line);
    assert_ne!(offered_line(&sandbox), line);
}

#[test]
fn the_failure_of_a_neighbour_does_not_hide_the_line() {
    let Some(sandbox) = running(json!({}), &stack("old", "1")) else { return };
    push(
        &sandbox,
        &stack("new", "2").replace(":2'", ":2', restart: always, command: [sh, -c, 'exit 1']"),
    );
    sandbox.renew(["sync"]).expect(2);
    let status = sandbox.renew(["status", "--json"]).json();
    let line = format!("accepted: [{}]", text(&status, "/services/0/acceptance/id"));
    for told in [&status["needs_human"], &events(&sandbox, "rolled_back")[0]] {
        assert!(told.to_string().contains(&line), "{told}");
    }
}

#[test]
fn a_mount_that_git_has_not_edited_gets_no_line() {
    let mounting = |more| web("1", &format!("    volumes: ['../first:/data', {more}]\n"));
    let Some(sandbox) = running(json!({}), &mounting("")) else { return };
    let other = sandbox.fill(&mounting("").replace("first", "other"));
    std::fs::write(sandbox.host.join("by-hand.yaml"), other).expect("a file");
    sandbox.compose(["-f", "by-hand.yaml", "up", "-d"]);
    push(&sandbox, &mounting("'../conf:/conf:ro'"));
    assert!(!refused(&sandbox).contains("accepted: "));
}

#[test]
fn the_command_takes_several_names_and_no_unknown_one() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    sandbox.config(json!([{ "discover": "*" }]));
    let push_both = |volume| {
        let [shop, blog] =
            ["shop", "blog"].map(|it| format!("name: SANDBOX-{it}\n{}", stack(volume, "1")));
        sandbox.commit(&[("shop/compose.yaml", &shop), ("blog/compose.yaml", &blog)], "Two stacks");
    };
    push_both("old");
    sandbox.renew(["sync"]).expect(0);
    push_both("new");
    sandbox.renew(["accept", "shop", "bolg"]).expect(1);
    sandbox
        .renew(["accept", "shop", "blog"])
        .expect(0)
        .shows(&["shop: accepted: ", "blog: accepted: "]);
    sandbox.renew(["sync"]).expect(0);
    assert!(!has_volume(&sandbox, "old"));
}

#[test]
fn the_consent_to_a_moved_mount_ends_with_its_rollback() {
    let crashing = stack("new", "1")
        .replace("    volumes:", "    command: ['false']\n    restart: always\n    volumes:");
    for by_commit in [true, false] {
        let Some(sandbox) = running(json!({}), &stack("old", "1")) else { return };
        push(&sandbox, &crashing);
        let line = offered_line(&sandbox);
        if by_commit {
            push_with(&sandbox, &crashing, &line);
        } else {
            sandbox.renew(["accept", "app"]).expect(0);
        }
        sandbox.renew(["sync"]).expect(2).shows(&["rolled_back"]);

        push_with(&sandbox, &stack("new", "1"), &line);
        let asked = sandbox.renew(["sync"]).expect(3).shows(&["both places have been used"]);
        assert!(!asked.stdout.contains("move it by") && has_volume(&sandbox, "old"), "{asked}");
        let new_line = offered_line(&sandbox);
        assert_ne!(new_line, line);
        push_with(&sandbox, &stack("new", "1"), &new_line);
        sandbox.renew(["sync"]).expect(0);
        assert!(has_volume(&sandbox, "new"));
    }
}
