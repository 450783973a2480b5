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
            let advice =
                Vec::from_iter(typed.stdout.lines().filter(|it| it.starts_with("  -> app ")));
            assert!(advice.len() == 1 && advice[0].contains(&format!(" {right} app`")), "{typed}");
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
        needs(right);
    }
    sandbox.renew(["rollback", "app"]).expect(0);
    needs("follow");
    sandbox.settled();
}
