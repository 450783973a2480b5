//! A folder in `compose_files` means the files that the target commit has in it.

use serde_json::json;

use crate::support::Sandbox;

#[test]
fn the_files_of_a_folder_follow_the_commit() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let stack = |name: &str| {
        format!("services:\n  {name}:\n    image: IMAGES/web:1\n    restart: always\n")
    };
    let (main, over) = ("apps/SANDBOX-a/docker-compose.yml", "apps/SANDBOX-a/compose.override.yml");
    let folders = ["apps/SANDBOX-a", "apps/SANDBOX-b/"];
    sandbox.config(json!([{ "name": "app", "compose_files": folders }]));
    sandbox.commit(&[(main, &stack("a")), ("apps/SANDBOX-b/compose.yaml", &stack("b"))], "Begin");
    sandbox.plan_then_sync(0);
    sandbox.runs(&["a", "b"]);
    sandbox.settled();

    // While a new override file is broken, the files from before it still heal.
    sandbox.commit(&[(over, "services: [")], "Add a broken override");
    sandbox.remove_by_force(&sandbox.ids()["a"][0]);
    sandbox.plan_then_sync(1);
    sandbox.runs(&["a", "b"]);

    let before = sandbox.ids();
    sandbox.commit(&[(over, "services: {a: {environment: [MORE=1]}}\n")], "Mend it");
    sandbox.plan_then_sync(0).assert_actions("a recreate config\nb none settled");
    assert!(sandbox.has_env("a", "MORE=1"));
    sandbox.only_changed(&before, &["a"]);
    sandbox.settled();

    let author = sandbox.root().join("author");
    sandbox.git(&author, &["rm", "-q", &sandbox.fill(over)]);
    sandbox.git(&author, &["mv", &sandbox.fill(main), &sandbox.fill("apps/SANDBOX-a/compose.yml")]);
    sandbox.commit(&[], "Drop the override, and rename the file");
    sandbox.plan_then_sync(0).assert_actions("a recreate config\nb none settled");
    assert!(!sandbox.has_env("a", "MORE=1"));
    sandbox.settled();

    let calls = sandbox.records_git_calls();
    sandbox.settled();
    let calls = std::fs::read_to_string(calls).expect("the calls of git");
    assert!(!calls.contains("ls-tree"), "a settled run lists no commit:\n{calls}");
}
