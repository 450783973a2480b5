//! Stacks come and go with their folders, and nobody edits renew.json.

use serde_json::json;

use super::repository::{CREATES, JOINS, VOLUME, discovering, stack};
use crate::support::wait_for;

#[test]
fn a_folder_is_deployed_taken_down_and_brought_back_with_its_data() {
    let Some(sandbox) = discovering(&json!({ "on_removed": "down" })) else { return };
    sandbox.push_stacks(&[("blog", ""), ("wiki", VOLUME)]);
    sandbox.plan_then_sync(0).assert_actions("blog start missing\n wiki start missing");
    sandbox.shell_in("wiki", "echo page >/data/page");
    let untracked = sandbox.host.join("apps/wiki/notes");
    std::fs::write(&untracked, "mine").expect("a file");
    sandbox.renew(["validate"]).expect(0).shows(&["apps/wiki/compose.yaml", "2 services"]);
    sandbox.renew(["status", "wiki"]).expect(0).shows(&["wiki", "ok"]);
    sandbox.settled();

    let before = sandbox.ids();
    sandbox.push_after("rm -r apps/wiki");
    sandbox.plan_then_sync(0).assert_actions("blog none settled\n wiki remove orphan");
    sandbox.runs(&["blog"]);
    assert_eq!(sandbox.count_networks_and_volumes(), (1, 1));
    assert!(untracked.exists() && !untracked.with_file_name("compose.yaml").exists());
    let events = std::fs::read_to_string(sandbox.state().join("events.jsonl")).expect("events");
    let last = events.lines().last().expect("a line");
    assert!(last.contains("\"changed\"") && last.contains("has left git"), "{last}");
    let mut status = sandbox.renew(["status", "--json"]).expect(0).json();
    assert_eq!(status["head"]["subject"].take(), "rm -r apps/wiki");
    assert!(!status.to_string().contains("wiki"), "{status}");
    sandbox.renew(["history", "wiki"]).expect(0).shows(&["start wiki", "remove wiki"]);
    sandbox.settled();

    sandbox.push_after("revert --no-commit HEAD");
    sandbox.plan_then_sync(0).assert_actions("blog none settled\n wiki start missing");
    assert_eq!(sandbox.shell_in("wiki", "busybox cat /data/page").trim(), "page");
    sandbox.only_changed(&before, &["wiki"]);
}

#[test]
fn a_kept_stack_is_listed_and_keeps_its_files_until_it_is_retired() {
    let Some(sandbox) = discovering(&json!({ "on_removed": "keep" })) else { return };
    sandbox.commit(&[("apps/wiki/site.conf", "a")], "A file");
    sandbox
        .push_stacks(&[("blog", ""), ("wiki", "    volumes: [\"./site.conf:/site.conf:ro\"]\n")]);
    sandbox.renew(["sync"]).expect(0);
    let (before, mounted) = (sandbox.ids(), sandbox.host.join("apps/wiki/site.conf"));
    sandbox.push_after("rm -r apps/wiki");
    sandbox.plan_then_sync(0).assert_actions("blog none settled");
    sandbox.settled();
    sandbox.only_changed(&before, &[]);
    assert!(mounted.exists());
    let retire = sandbox.fill("compose -p SANDBOX-wiki down");
    assert!(sandbox.status_warnings().contains(&format!("`docker {retire}`")));

    sandbox.docker(retire.split(' '));
    for _ in 0..2 {
        sandbox.renew(["sync"]).expect(0);
    }
    assert!(!sandbox.status_warnings().contains("wiki") && !mounted.exists());
}

#[test]
fn a_daemon_without_a_match_deploys_pushed_folders_in_order_and_takes_one_down() {
    let settings = json!({ "schedule": "@every 1s", "on_removed": "down" });
    let Some(sandbox) = discovering(&settings) else { return };
    let daemon = sandbox.start_renew(["run"]);
    daemon.wait_for_log("runs: ");
    let [app, broken, proxy] = [stack("app", JOINS), "services: [".into(), stack("proxy", CREATES)];
    let files = [("apps/app/compose.yaml", &*app), ("apps/broken/compose.yaml", &broken)];
    sandbox.commit(&[files[0], files[1], ("apps/proxy/compose.yaml", &proxy)], "Three folders");
    sandbox.come_up(&["app", "proxy"]);
    sandbox.push_after("rm -r apps/app");
    wait_for("the service to go", 300, || {
        let status = sandbox.control("GET /status", "").json();
        (status["services"].as_array()?.len() == 2).then_some(())
    });
    sandbox.runs(&["proxy"]);
    daemon.terminate();
    let log = daemon.finish().expect(0);
    assert!(!log.stderr.contains(&sandbox.fill("SANDBOX-shared")), "{log}");
}

#[test]
fn another_ending_of_its_file_takes_no_stack_down() {
    let Some(sandbox) = discovering(&json!({ "discover": "apps/*.yaml", "on_removed": "down" }))
    else {
        return;
    };
    let [wiki, blog] = ["wiki", "blog"].map(|name| super::repository::stack(name, ""));
    sandbox.commit(&[("apps/wiki.yaml", &wiki), ("apps/blog.yaml", &blog)], "Two stacks");
    sandbox.renew(["sync"]).expect(0);
    let before = sandbox.ids();
    sandbox.push_after("mv apps/wiki.yaml apps/wiki.yml");
    sandbox.renew(["sync", "--json"]).expect(3).shows(&["another ending"]);
    let entry =
        |pattern| super::repository::entry(&json!({ "discover": pattern, "on_removed": "down" }));
    sandbox.config(json!(["apps/*.yaml", "apps/*.yml"].map(entry)));
    sandbox.renew(["sync"]).expect(0);
    sandbox.push_after("mv apps/blog.yaml apps/blog.yml");
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &[]);
    sandbox.settled();
}
