//! Secrets stay secret: in what is said, kept and started, whatever happens to them. `unsaid_more.rs` plays the rest
//! of the tables.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use serde_json::json;

use crate::secrets::canary::{BAD, Case, GOOD, REFUSED, Stage, is_known, service};

#[test]
fn a_stack_full_of_secrets_lives_changes_and_is_refused_without_a_word_of_them() {
    let Some(mut stage) = Stage::open() else { return };
    for tag in ["1", "2"] {
        stage.sandbox.publish(&format!("c4n4rya/web:{tag}"));
    }
    stage.sandbox.config(json!([service("good", &json!({}))]));
    let stack = GOOD.replace("MOUNT", "one-");
    stage.push("good", &stack);
    let document = stage.play();
    assert_eq!(document["services"][0]["result"], "changed", "{document:#}");
    let found = stage.sandbox.containers();
    assert!(found.len() == 1 && is_known(&found[0]), "{found:#?}");
    // Its data would stay behind: that is told, with the paths.
    stage.push("good", &stack.replace("one-", "two-").replace("web:1", "web:2"));
    let document = stage.play();
    stage.ask(&["good"]);
    assert_eq!(document["services"][0]["actions"][0]["reason"], "refused", "{document:#}");
    stage.hear(["accept", "good"]).expect(0);
    let document = stage.play();
    assert_eq!(document["services"][0]["result"], "changed", "{document:#}");
    stage.ask(&["good"]);
    stage.assert_nothing_leaked();
    // What may be said is: a port, and the name of the service.
    let plan = stage.sandbox.renew(["history", "--json"]).expect(0).stdout;
    assert!(plan.contains("/***/web:2") && plan.contains("\"web\""), "{plan}");
    for folder in ["models", "cache", "services", "history"] {
        for entry in fs::read_dir(stage.sandbox.state().join(folder)).expect("a folder").flatten() {
            let mode = entry.metadata().expect("a file").permissions().mode() & 0o777;
            assert_eq!(mode, 0o600, "{}", entry.path().display());
        }
        let about = fs::metadata(stage.sandbox.state().join(folder)).expect("a folder");
        assert_eq!(about.permissions().mode() & 0o777, 0o700, "{folder}");
    }
}

#[test]
fn a_few_errors_are_told_without_the_secret_that_is_wrong() {
    let Some(mut stage) = Stage::open() else { return };
    let wanted = ["port", "grace", "depends", "image", "mount", "dies"];
    let all = REFUSED.iter().chain(BAD).filter(|(name, ..)| wanted.contains(name));
    stage.play_cases(&all.copied().collect::<Vec<Case>>());
    stage.assert_nothing_leaked();
}
