//! The five commands that let a service go on.

use serde_json::json;

use super::asking::{CHOOSY, push, running, web};

#[test]
fn the_wrong_command_names_the_right_one() {
    let stack = |tag, level, folder| {
        web(
            tag,
            &format!(
                "{CHOOSY}    environment: [LEVEL={level}]\n    volumes: [../{folder}:/data]\n"
            ),
        )
    };
    let Some(sandbox) = running(json!({"approval": "major"}), &stack("1", "1", "old")) else {
        return;
    };
    sandbox.write("old/rows", "1");
    let needs = |right: &str| {
        // `retry` ends a hold too.
        let wrong = ["resume", "follow", "retry", "accept", "approve"].into_iter();
        for verb in wrong.filter(|verb| *verb != right && (*verb, right) != ("retry", "follow")) {
            let typed = sandbox.renew([verb, "app"]);
            let said = format!("{}{}", typed.stdout, typed.stderr);
            assert_eq!(said.matches(&format!("`renew {right} app")).count(), 1, "{typed}");
        }
        let typed = sandbox.renew([right, "app"]);
        assert!(!typed.stdout.contains("  -> app "), "{typed}");
        sandbox.renew(["sync"]);
    };
    sandbox.renew(["pause", "app"]).expect(0);
    needs("resume");
    for (right, stack) in [
        ("retry", stack("1", "bad", "old")),
        ("accept", stack("1", "1", "new")),
        ("approve", stack("2", "1", "new")),
    ] {
        push(&sandbox, &stack);
        sandbox.renew(["sync"]);
        for view in ["status", "why"] {
            let shown = sandbox.renew([view, "app"]);
            assert_eq!(shown.stdout.matches(&format!("`renew {right} app")).count(), 1, "{shown}");
            assert!(!shown.stdout.contains("Nothing needs a human"), "{shown}");
        }
        needs(right);
    }
    sandbox.renew(["rollback", "app"]).expect(0);
    let why = sandbox.renew(["why", "app"]).shows(&["back to a good release"]);
    assert!(!why.stdout.contains("good release; held"), "{why}");
    needs("follow");
    sandbox.settled();
}

#[test]
fn the_name_of_a_compose_service_leads_to_its_service() {
    let Some(sandbox) = running(json!({}), &web("1", "")) else { return };
    for verb in ["retry", "rollback", "pause", "status", "history", "sync", "accept"] {
        for (name, is_known) in [("web", true), ("app/web", true), ("db", false)] {
            let typed = sandbox.renew([verb, name]).expect(1);
            assert_eq!(typed.stderr.contains("name its service: app"), is_known, "{typed}");
        }
    }
}

#[test]
fn a_refusal_of_a_whole_stack_gives_its_advice_once() {
    let stack = |label| {
        let network = format!("networks:\n  default:\n    labels: [made={label}]\n");
        web("1", &format!("    labels: [made={label}]\n  worker:\n    extends: web\n{network}"))
    };
    let Some(sandbox) = running(json!({}), &stack("first")) else { return };
    push(&sandbox, &stack("second"));
    for verb in ["plan", "sync"] {
        let typed = sandbox.renew([verb]).shows(&["the same as for web"]);
        assert_eq!(typed.stdout.matches("`renew accept app").count(), 1, "{typed}");
    }
    for verb in ["status", "why"] {
        sandbox.renew([verb, "app"]).shows(&["the same as for web"]);
    }
    push(&sandbox, &stack("first"));
    let ended = sandbox.renew(["sync"]).expect(0).shows(&["app: resolved"]);
    assert!(!ended.stdout.contains("accept"), "{ended}");
}
