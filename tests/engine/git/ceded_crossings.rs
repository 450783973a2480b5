//! Files that leave git or come back, while a change is blocked, waits, fails or is pushed.

use std::fs;

use serde_json::json;

use super::ceding::{
    FILES, assert_host_has, assert_web_has, cede, edit, notices, running, stack, track,
};
use crate::change::asking::{closed_window, configure, push};
use crate::support::Sandbox;

fn saved(sandbox: &Sandbox) -> usize {
    sandbox.git(&sandbox.host, &["for-each-ref", "refs/renew/saved"]).lines().count()
}

#[test]
fn ignoring_a_removed_file_later_ends_the_block_without_a_restart() {
    for file in [".env", "web.env"] {
        let Some(sandbox) = running() else { return };
        configure(&sandbox, json!({ "contained": {}, "compose_project_name": "SANDBOX" }));
        let before = sandbox.ids();
        sandbox.author(&format!("rm -q {file}"));
        sandbox.commit(&[], "Remove the secret");
        assert_ne!(sandbox.renew(["sync"]).code, 0);
        sandbox.commit(&[(".gitignore", file)], "Ignore it");
        sandbox.plan_then_sync(0);
        sandbox.only_changed(&before, &[]);
        sandbox.settled();
        fs::write(sandbox.host.join(file), "VALUE=rotated").expect("a file");
        sandbox.plan_then_sync(0).result("app", "changed");
    }
}

#[test]
fn no_rollback_brings_the_content_of_git_back() {
    let Some(sandbox) = running() else { return };
    edit(&sandbox, "mine");
    cede(&sandbox, "bad");
    sandbox.renew(["sync"]).expect(2).shows(&["rolled_back"]);
    sandbox.renew(["sync"]);
    assert!(sandbox.has_env("web", "LEVEL=1"));
    assert_host_has(&sandbox, "mine");
    push(&sandbox, &stack("2"));
    sandbox.plan_then_sync(0).result("app", "changed");
    assert_web_has(&sandbox, "mine");

    sandbox.renew(["rollback", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.has_env("web", "LEVEL=1"));
    assert_host_has(&sandbox, "mine");
    assert_eq!((notices(&sandbox), saved(&sandbox)), (1, 0));
}

#[test]
fn the_revert_of_a_failed_commit_keeps_the_live_files() {
    let Some(sandbox) = running() else { return };
    cede(&sandbox, "bad");
    sandbox.renew(["sync"]).expect(2).shows(&["rolled_back"]);
    edit(&sandbox, "live");
    track(&sandbox, "old", "1");
    sandbox.renew(["sync"]).expect(1).logs(&["take it out of git again"]);
    assert_host_has(&sandbox, "live");
    assert_ne!(sandbox.renew(["wait", "--timeout", "0"]).code, 0);
    cede(&sandbox, "1");
    sandbox.plan_then_sync(0);
    assert_web_has(&sandbox, "live");
    sandbox.settled();
}

#[test]
fn each_use_of_such_a_file_holds_its_service_and_no_other() {
    for file in FILES {
        let Some(sandbox) = running() else { return };
        let side =
            "name: SANDBOX-side\nservices: {side: {image: 'IMAGES/web:1', network_mode: none}}";
        sandbox.amend_config(|config| {
            let entry = json!({ "name": "side", "compose_files": ["side/compose.yaml"] });
            config["services"].as_array_mut().expect("a list").push(entry);
        });
        sandbox.draft("side/compose.yaml", side);
        cede(&sandbox, "1");
        sandbox.renew(["sync"]).expect(0);
        fs::write(sandbox.host.join(file), "VALUE=mine").expect("a file");
        let before = sandbox.ids();
        sandbox.draft("side/compose.yaml", &side.replace("none", "none, user: '1'"));
        track(&sandbox, "old", "2");
        let run = sandbox.plan_then_sync(1);
        run.result("side", "changed").trouble().says("untracked_in_the_way", &[file], "git rm");
        sandbox.only_changed(&before, &["side"]);
    }
}

#[test]
fn a_failed_commit_that_tracks_the_same_content_gives_the_files_back() {
    let Some(sandbox) = running() else { return };
    edit(&sandbox, "mine");
    cede(&sandbox, "1");
    sandbox.renew(["sync"]).expect(0);
    track(&sandbox, "mine", "bad");
    sandbox.renew(["sync"]).expect(2).shows(&["rolled_back"]);
    sandbox.renew(["sync"]).expect(2);
    assert_web_has(&sandbox, "mine");
    cede(&sandbox, "1");
    sandbox.plan_then_sync(0);
    assert_web_has(&sandbox, "mine");
    sandbox.settled();
}

#[test]
fn a_rollback_restores_what_an_earlier_renew_has_replaced() {
    let Some(sandbox) = running() else { return };
    edit(&sandbox, "mine");
    cede(&sandbox, "1");
    sandbox.renew(["sync"]).expect(0);
    let git = |args: &[&str]| sandbox.git(&sandbox.host, args);
    git(&[&["add", "-f"][..], &FILES].concat());
    let saved = git(&["commit-tree", "-m", "files of the host", &git(&["write-tree"])]);
    git(&["reset", "-q"]);
    edit(&sandbox, "new");
    track(&sandbox, "new", "2");
    sandbox.renew(["sync"]).expect(0);
    let entries = FILES.map(|path| (path.to_owned(), json!({ "saved_in": saved })));
    let list = json!({ "format": 1, "ceded": serde_json::Map::from_iter(entries) });
    sandbox.write("state/ceded-files.json", &list.to_string());

    sandbox.renew(["rollback", "app"]).expect(0);
    assert_web_has(&sandbox, "mine");
}

#[test]
fn the_files_stay_as_they_are_while_the_window_is_closed() {
    let Some(sandbox) = running() else { return };
    edit(&sandbox, "mine");
    cede(&sandbox, "2");
    configure(&sandbox, json!({ "windows": closed_window() }));
    let before = sandbox.ids();
    for _ in 0..2 {
        sandbox.plan_then_sync(0).result("app", "deferred");
        sandbox.renew(["compose", "app", "config"]).expect(0);
        assert_host_has(&sandbox, "mine");
    }
    sandbox.only_changed(&before, &[]);
    assert_eq!((notices(&sandbox), saved(&sandbox)), (1, 0));
    configure(&sandbox, json!({}));
    sandbox.plan_then_sync(0).result("app", "changed");
    assert_web_has(&sandbox, "mine");
}

#[test]
fn an_included_compose_file_goes_and_mounted_settings_stay() {
    let Some(sandbox) = running() else { return };
    let part = "services:\n  side:\n    image: IMAGES/web:1\n    network_mode: none\n";
    let whole = format!("include: [part.yml]\n{}", stack("1"));
    sandbox.commit(&[("compose.yaml", &whole), ("part.yml", part), ("web.yml", part)], "Include");
    sandbox.renew(["sync"]).expect(0);
    sandbox.author("rm -q part.yml web.yml");
    let joined = stack("1") + part.trim_start_matches("services:\n");
    sandbox.commit(&[("compose.yaml", &joined), (".gitignore", "*.yml")], "Join");
    sandbox.plan_then_sync(0);
    assert_eq!(["part.yml", "web.yml"].map(|it| sandbox.host.join(it).is_file()), [false, true]);
    sandbox.settled();
}

#[test]
fn a_pushed_working_tree_cedes_files_too() {
    let Some(sandbox) = running() else { return };
    let _daemon = sandbox.start_enrolled();
    sandbox.author(&format!("rm -q --cached {}", FILES.join(" ")));
    sandbox.draft(".gitignore", &FILES.join("\n"));
    sandbox.draft("compose.yaml", &stack("2"));
    sandbox.as_operator("push web1 --json").expect(0).hosts_are(&["changed"]);
    assert_web_has(&sandbox, "old");
    assert_eq!(notices(&sandbox), 1);
}
