//! The common check of an obstacle, for both suites.

use serde_json::Value;

use crate::THREE;
use crate::support::Sandbox;

/// [`THREE`] with these lines added to `web`.
pub fn web_with(lines: &str) -> String {
    format!("{THREE}{lines}")
}

/// Sets `disk_floor`.
pub fn with_floor(sandbox: &Sandbox, floor: &str) {
    sandbox.amend_config(|config| config["disk_floor"] = floor.into());
}

/// Checks one obstacle: `web` in `stack` is blocked until `clear` is called, while `cache` changes at once.
/// `says` is the expected reason, words of the message, and words of the resolution.
#[track_caller]
pub fn obstacle(sandbox: &Sandbox, stack: &str, says: (&str, &[&str], &str), clear: impl FnOnce()) {
    let before = sandbox.ids();
    let stack = stack.replace("cache:1\n", "cache:1\n    labels: [changed]\n");
    sandbox.commit(&[("compose.yaml", &stack)], "What cannot be had");
    let run = sandbox.plan_then_sync(2);
    run.assert_actions(
        "
        cache  recreate  config
        db     none      settled
        web    none      blocked
    ",
    );
    run.result("app", "failed").trouble().says(says.0, says.1, says.2);
    let planned = sandbox.renew(["plan", "--json"]).expect(0);
    let details = [&planned, &run.output].map(|said| detail(&said.json(), "web"));
    assert!(details[0].starts_with(&format!("{}: ", says.0)), "a plan says it too\n{planned}");
    assert_eq!(details[0], details[1], "in the same words");
    sandbox.only_changed(&before, &["cache"]);
    sandbox.runs(&["cache", "db", "web"]);
    let on_disk = std::fs::read_to_string(sandbox.host.join("compose.yaml")).expect("the file");
    assert!(on_disk.contains("changed"), "compose by hand would take `cache` back\n{on_disk}");
    assert!(sandbox.status_warnings().contains("starts_by_hand"));
    sandbox.sync_error(2, &[]).says(says.0, says.1, says.2);
    clear();
    sandbox.plan_then_sync(0).assert_actions(
        "
        cache  none      settled
        db     none      settled
        web    recreate  config
    ",
    );
    sandbox.only_changed(&before, &["cache", "web"]);
    sandbox.runs(&["cache", "db", "web"]);
    sandbox.settled();
}

/// What a plan or a sync says of one compose service.
fn detail(document: &Value, name: &str) -> String {
    let actions = document["services"][0]["actions"].as_array().expect("actions");
    let found = actions.iter().find(|one| one["compose_service"] == name).expect("its action");
    found["detail"].as_str().unwrap_or_default().to_owned()
}
