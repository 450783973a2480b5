//! The main paths of tracked files that a container writes.

use std::fs;

use serde_json::json;

use super::written::{FILES, assert_rows, on_host, running, saved, stack, write};
use crate::change::asking::push;

#[test]
fn what_a_container_writes_stays_through_healing_an_update_and_a_rollback() {
    let Some(sandbox) = running() else { return };
    let before = sandbox.ids();
    sandbox.settled();
    write(&sandbox, "b");
    assert_rows(&sandbox, "a b");
    sandbox.only_changed(&before, &[]);
    let named = ["keeps acme.json, data/db", "restore them", "take them out of git"];
    sandbox.renew(["status", "--check"]).expect(0).shows(&named);
    sandbox.renew(["wait"]).expect(0).shows(&named);
    let status = sandbox.renew(["status", "--json"]).json();
    assert_eq!(status["services"][0]["written_files"], json!(FILES));

    sandbox.remove_by_force(&before["web"][0]);
    sandbox.plan_then_sync(0).result("app", "changed");
    fs::write(sandbox.host.join("README"), "An edit").expect("a file");
    sandbox.draft("data/conf", "better\n");
    push(&sandbox, &stack("2"));
    sandbox.plan_then_sync(0).result("app", "changed");
    write(&sandbox, "c");
    assert_eq!(on_host(&sandbox, "data/conf"), "better");

    sandbox.draft("data/conf", "best\n");
    push(&sandbox, &stack("bad"));
    sandbox.renew(["sync"]).expect(2).shows(&["rolled_back"]);
    assert_eq!(on_host(&sandbox, "data/conf"), "better");
    sandbox.renew(["rollback", "app", "--to", "1"]).expect(0);
    assert_eq!(on_host(&sandbox, "data/conf"), "good");
    assert_rows(&sandbox, "a b c");
    assert_eq!(saved(&sandbox, "README"), ["An edit"]);
    assert_eq!(FILES.map(|path| saved(&sandbox, path)), [[""], ["seed"]], "no data is saved");
}

#[test]
fn other_content_in_git_waits_for_a_consent() {
    let Some(sandbox) = running() else { return };
    let before = sandbox.ids();
    sandbox.commit(&[("data/db", "new\n"), ("compose.yaml", &stack("2"))], "Another seed");
    for _ in 0..2 {
        let run = sandbox.plan_then_sync(1);
        run.trouble().says("untracked_in_the_way", &["data/db", "written"], "renew accept app");
    }
    sandbox.only_changed(&before, &[]);
    assert_ne!(sandbox.renew(["wait", "--timeout", "0"]).code, 0);
    sandbox.remove_by_force(&before["web"][0]);
    sandbox.renew(["sync"]).expect(1);
    assert!(sandbox.has_env("web", "LEVEL=1"), "the release is healed meanwhile");
    assert_rows(&sandbox, "a");

    sandbox.renew(["accept", "app"]).expect(0).shows(&["written_file: web: data/db"]);
    let status = sandbox.renew(["status", "--json"]).json();
    assert_eq!(status["services"][0]["compose_services"][0]["waits_for"], "next_run");
    write(&sandbox, "b");
    sandbox.plan_then_sync(0).result("app", "changed");
    assert_eq!(sandbox.shell_in("web", "echo $(cat /acme.json /data/db)"), "a b new");
    assert_eq!(FILES.map(|path| saved(&sandbox, path)), [[""], ["seed a b"]]);
    write(&sandbox, "c");
    sandbox.settled();
    assert_eq!(on_host(&sandbox, "data/db"), "new c");
}

#[test]
fn content_that_git_has_had_blocks_no_update() {
    let Some(sandbox) = running() else { return };
    // An old image copies its static files into the mount. One is too large to be read by every run.
    sandbox.commit(&[("data/large", &"y\n".repeat(1 << 20))], "A large file");
    sandbox.renew(["sync"]).expect(0);
    sandbox.shell_in("web", "mkdir /data/old; cp /data/conf /data/large /data/old");
    for content in ["second", "third"] {
        sandbox.commit(&[("data/conf", content), ("data/large", content)], "Other files");
        sandbox.plan_then_sync(0).result("app", "changed");
        assert_eq!(["data/conf", "data/large"].map(|it| on_host(&sandbox, it)), [content; 2]);
        sandbox.shell_in("web", "cp /data/old/* /data");
        sandbox.settled();
    }
}
