//! What keeps a stack from being taken down, and what a renamed folder does.

use serde_json::json;

use super::repository::{CREATES, JOINS, VOLUME, discovering, entry, stack};
use crate::chaos::Traps;
use crate::faults::killed_in_remedy::at_each_point;
use crate::support::{Endpoint, Sandbox};

fn running(stacks: &[(&str, &str)]) -> Option<Sandbox> {
    let sandbox = discovering(&json!({ "on_removed": "down" }))?;
    sandbox.push_stacks(stacks);
    sandbox.renew(["sync"]).expect(0);
    Some(sandbox)
}

#[test]
fn a_doubtful_removal_waits_for_accept() {
    for (stacks, change, why) in [
        (&[("a", "")][..], "rm -r apps", "matches no folder"),
        (&[("a", "    volumes: [/data]\n"), ("b", "")], "rm -r apps/a", "anonymous volume"),
        (&[("a", ""), ("b", "")], "mv apps/a/compose.yaml apps/a/compose.ymal", "only its compose"),
    ] {
        let Some(sandbox) = running(stacks) else { return };
        let before = sandbox.ids();
        let mounts = sandbox.container("a")["Mounts"].clone();
        sandbox.push_after(change);
        sandbox.plan_then_sync(3).result("a", "refused");
        sandbox.renew(["plan", "--json"]).shows(&[why, "renew accept a"]);
        sandbox.only_changed(&before, &[]);
        sandbox.renew(["accept", "a"]).expect(0).shows(&["removal"]);
        sandbox.plan_then_sync(0).result("a", "changed");
        assert!(!sandbox.ids().contains_key("a"), "{change}");
        sandbox.settled();
        // The volume is still there, and nothing else would clean it up.
        mounts[0]["Name"].as_str().map(|volume| sandbox.docker(["volume", "rm", volume]));
    }
}

#[test]
fn consent_for_one_of_many_removals_is_none_for_the_rest() {
    let Some(sandbox) = running(&["a", "b", "c", "d", "e"].map(|name| (name, ""))) else { return };
    sandbox.push_after("rm -r apps/a apps/b apps/c apps/d");
    sandbox.plan_then_sync(3);
    sandbox.renew(["accept", "a"]).expect(0);
    sandbox.renew(["sync"]).expect(3);
    sandbox.commit(&[("README.md", "Fewer")], "Another commit");
    sandbox.plan_then_sync(3).result("b", "refused");
    sandbox.runs(&["b", "c", "d", "e"]);
    let before = sandbox.ids();
    sandbox.push_after("revert --no-commit HEAD~1");
    sandbox.plan_then_sync(0);
    sandbox.only_changed(&before, &["a"]);
}

#[test]
fn a_removal_obeys_window_pause_mode_and_gate() {
    let Some(sandbox) = running(&[("a", ""), ("b", "")]) else { return };
    let (before, peer) = (sandbox.ids(), Endpoint::at("127.0.0.2"));
    peer.says(503);
    sandbox.push_after("rm -r apps/a");
    let in_two_days = (chrono::Utc::now() + chrono::TimeDelta::days(2)).format("%a 03:00-04:00");
    for (key, value, code, result) in [
        ("windows", json!([in_two_days.to_string()]), 0, "deferred"),
        ("mode", json!("observe"), 0, "observed"),
        ("health", json!({ "peer_urls": [peer.url()] }), 3, "refused"),
    ] {
        sandbox.config(json!([entry(&json!({ "on_removed": "down", key: value }))]));
        sandbox.plan_then_sync(code).result("a", result);
        sandbox.only_changed(&before, &[]);
        assert!(sandbox.host.join("apps/a/compose.yaml").exists(), "{key}");
        if key == "windows" {
            sandbox.renew(["status"]).shows(&["sync a --now"]);
            sandbox.heal_all();
            sandbox.docker(["stop", &before["a"][0]]);
            sandbox.renew(["sync"]).expect(0);
            sandbox.runs(&["a", "b"]);
        }
    }
    sandbox.config(json!([entry(&json!({ "on_removed": "down" }))]));
    sandbox.renew(["pause", "a"]).expect(0);
    sandbox.plan_then_sync(0).result("a", "paused");
    sandbox.renew(["resume", "a"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    sandbox.runs(&["b"]);
}

#[test]
fn a_removal_that_waits_for_another_stack_is_not_said_to_wait_for_a_window() {
    let Some(sandbox) = running(&[("a", ""), ("b", "")]) else { return };
    sandbox.git(&sandbox.root().join("author"), &["mv", "apps/a", "apps/c"]);
    sandbox.commit(&[("apps/c/compose.override.yaml", "services: [")], "Move and break it");
    sandbox.renew(["sync"]).expect(1);
    let status = sandbox.renew(["status"]).shows(&["a/a (deferred)"]);
    assert!(!status.stdout.contains("--now"), "{status}");
}

#[test]
fn nothing_is_removed_for_a_broken_file_or_another_selection() {
    let Some(sandbox) = running(&[("a", ""), ("b", ""), ("c", "")]) else { return };
    let before = sandbox.ids();
    for file in ["apps/a/compose.yaml", "apps/a/compose.override.yaml"] {
        sandbox.commit(&[(file, "services: [")], "Break it");
        sandbox.heal_all();
        sandbox.docker(["stop", &before["a"][0]]);
        sandbox.plan_then_sync(1).result("a", "failed").result("b", "ok");
        sandbox.runs(&["a"]);
        sandbox.push_after("revert --no-commit HEAD");
    }
    for (key, value, left) in
        [("exclude", json!(["a"]), "-a down"), ("discover", json!("x/*"), "-b down")]
    {
        sandbox.config(json!([entry(&json!({ "on_removed": "down", key: value }))]));
        sandbox.plan_then_sync(0);
        sandbox.only_changed(&before, &[]);
        assert!(sandbox.status_warnings().contains(left), "{key}");
    }
    sandbox.config(json!([entry(&json!({ "on_removed": "down" }))]));
    sandbox.plan_then_sync(0).assert_actions("a none adopted\n b none adopted\n c none adopted");
    assert!(!sandbox.status_warnings().contains("down"));
}

#[test]
fn a_removal_spares_a_network_in_use_and_containers_of_others() {
    let Some(sandbox) = running(&[("app", JOINS), ("proxy", CREATES), ("wiki", "")]) else {
        return;
    };
    sandbox.write("extra.yaml", &sandbox.fill(&stack("extra", "")));
    let (file, project) = (sandbox.root().join("extra.yaml"), sandbox.fill("SANDBOX-wiki"));
    sandbox.docker(["compose", "-p", &project, "-f", &file.to_string_lossy(), "up", "-d"]);
    sandbox.renew(["pause", "app"]).expect(0);
    let app = sandbox.ids()["app"][0].clone();
    sandbox.docker(["stop", &app]);
    sandbox.push_after("rm -r apps/proxy apps/wiki");
    sandbox.plan_then_sync(0);
    sandbox.docker(["start", &app]);
    sandbox.runs(&["app", "extra"]);
}

#[test]
fn dependents_stop_first_and_with_their_grace_period() {
    let script = |name, seconds| {
        let trap = format!("trap 'sleep {seconds}; echo {name} >>/log/stops; exit' TERM");
        format!(
            "    volumes: [\"../../../log:/log\"]\n    stop_grace_period: 60s\n    \
             command: [/bin/sh, -c, \"{trap}; sleep 9999 & wait\"]\n"
        )
    };
    let web =
        format!("  web:\n    image: IMAGES/web:1\n    depends_on: [db]\n{}", script("web", 12));
    let Some(sandbox) = running(&[("db", &(script("db", 0) + &web)), ("z", "")]) else { return };
    sandbox.push_after("rm -r apps/db");
    sandbox.renew(["sync"]).expect(0);
    let stops = std::fs::read_to_string(sandbox.root().join("log/stops")).expect("a file");
    assert_eq!(stops, "web\ndb\n");
}

#[test]
fn a_rename_that_would_leave_data_behind_waits_under_either_setting() {
    for (on_removed, data) in [("keep", VOLUME), ("down", "    volumes: [\"./data:/data\"]\n")] {
        let Some(sandbox) = discovering(&json!({ "on_removed": on_removed })) else { return };
        sandbox.push_stacks(&[("polls", data)]);
        sandbox.renew(["sync"]).expect(0);
        let before = sandbox.ids();
        sandbox.push_after("mv apps/polls apps/ballots");
        sandbox.plan_then_sync(3).result("ballots", "refused");
        sandbox.renew(["sync", "--json"]).expect(3).shows(&["project_renamed", "accept ballots"]);
        let stop = || sandbox.renew(["compose", "ballots", "--", "stop"]).expect(0);
        stop().logs(&[&sandbox.fill("use `docker compose -p SANDBOX-polls`")]);
        sandbox.only_changed(&before, &[]);
        sandbox.push_after("mv apps/ballots apps/polls");
        sandbox.plan_then_sync(0).assert_actions("polls none settled");
        sandbox.push_after("mv apps/polls apps/ballots");
        sandbox.renew(["accept", "ballots"]).expect(0);
        sandbox.renew(["sync"]).expect(0);
        assert_eq!(sandbox.container("polls")["Name"], sandbox.fill("/SANDBOX-ballots-polls-1"));
        sandbox.settled();
        assert!(!stop().stderr.contains("does not reach"));
    }
}

#[test]
fn a_folder_that_is_renamed_and_rewritten_at_once_waits_too() {
    let notes = "# A text of its own, so that git sees no likeness.\n".repeat(20);
    let other_volume = VOLUME.replace("data", "files");
    for (on_removed, name, volume, code) in [
        ("keep", "polls", &*other_volume, 3),
        ("down", "votes", VOLUME, 3),
        ("down", "wiki", &other_volume, 0),
    ] {
        let Some(sandbox) = discovering(&json!({ "on_removed": on_removed })) else { return };
        sandbox.push_stacks(&[("polls", VOLUME)]);
        sandbox.renew(["sync"]).expect(0);
        let before = sandbox.ids();
        sandbox.git(&sandbox.root().join("author"), &["rm", "-r", "apps/polls"]);
        let text = stack(name, &format!("{volume}{notes}"));
        sandbox.commit(&[("apps/ballots/compose.yaml", &text)], "Start afresh");
        sandbox.renew(["sync"]).expect(code);
        if code == 3 {
            sandbox.plan_then_sync(3).result("ballots", "refused");
            sandbox.only_changed(&before, &[]);
            sandbox.renew(["accept", "ballots"]).expect(0).shows(&["project_renamed"]);
            sandbox.renew(["sync"]).expect(0);
        }
        assert_eq!(Vec::from_iter(sandbox.ids().into_keys()), [name]);
        let container = sandbox.fill(&format!("/SANDBOX-ballots-{name}-1"));
        assert_eq!(sandbox.container(name)["Name"], container);
        sandbox.settled();
    }
}

#[test]
fn a_new_folder_with_another_program_does_not_continue_the_one_that_leaves() {
    let Some(sandbox) = discovering(&json!({ "on_removed": "down" })) else { return };
    sandbox.push_stacks(&[("polls", VOLUME)]);
    sandbox.renew(["sync"]).expect(0);
    sandbox.publish("mail:1");
    sandbox.git(&sandbox.root().join("author"), &["rm", "-r", "apps/polls"]);
    let notes = "# A text of its own, so that git sees no likeness.\n".repeat(20);
    let text = format!("services:\n  post:\n    image: IMAGES/mail:1\n{VOLUME}{notes}");
    sandbox.commit(&[("apps/post/compose.yaml", &text)], "Another program with a volume `data`");
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(Vec::from_iter(sandbox.ids().into_keys()), ["post"]);
}

#[test]
fn a_rename_goes_through_if_no_data_stays_behind() {
    let named = "    container_name: SANDBOX-only\n";
    let Some(sandbox) = running(&[("polls", named)]) else { return };
    sandbox.push_after("mv apps/polls apps/ballots");
    sandbox.plan_then_sync(0).assert_actions("polls remove orphan\n polls start missing");
    sandbox.settled();

    sandbox.config(json!([{ "discover": "apps/*" }]));
    sandbox.push_stacks(&[("wiki", &format!("{VOLUME}name: SANDBOX-pinned\n"))]);
    sandbox.renew(["sync", "wiki"]).expect(0);
    sandbox.shell_in("wiki", "echo page >/data/page");
    sandbox.push_after("mv apps/wiki apps/notes");
    sandbox.renew(["sync", "notes"]).expect(0);
    let changed = stack("wiki", &format!("    init: false\n{VOLUME}name: SANDBOX-pinned\n"));
    sandbox.commit(&[("apps/notes/compose.yaml", &changed)], "A change");
    sandbox.renew(["sync", "notes", "--json"]).expect(0).shows(&["recreate"]);
    assert_eq!(sandbox.shell_in("wiki", "busybox cat /data/page").trim(), "page");
}

#[test]
fn a_stack_with_a_name_of_its_own_is_taken_down_after_several_renames() {
    for data in [VOLUME, ""] {
        let pinned = format!("{data}name: SANDBOX-pinned\n");
        let Some(sandbox) = discovering(&json!({})) else { return };
        sandbox.config(json!([{ "discover": "apps/*", "on_removed": "down" }]));
        sandbox.push_stacks(&[("blog", "name: SANDBOX-blog\n"), ("wiki", &pinned)]);
        sandbox.renew(["sync"]).expect(0);
        for change in ["mv apps/wiki apps/notes", "mv apps/notes apps/docs", "rm -r apps/docs"] {
            sandbox.push_after(change);
            sandbox.renew(["sync"]).expect(0);
        }
        assert_eq!(Vec::from_iter(sandbox.ids().into_keys()), ["blog"]);
    }
}

#[test]
fn a_rename_is_followed_through_a_link_and_a_broken_step() {
    let Some(sandbox) = running(&[("blog", ""), ("polls", VOLUME)]) else { return };
    let author = sandbox.root().join("author");
    sandbox.git(&author, &["mv", "apps/polls", "polls"]);
    std::os::unix::fs::symlink("../polls", author.join("apps/polls")).expect("a link");
    sandbox.push_after("add apps/polls");
    sandbox.renew(["sync"]).expect(0);
    let before = sandbox.ids();
    sandbox.push_after("mv apps/polls apps/ballots");
    sandbox.plan_then_sync(3).result("ballots", "refused");
    sandbox.only_changed(&before, &[]);

    let Some(sandbox) = running(&[("blog", ""), ("polls", VOLUME)]) else { return };
    let before = sandbox.ids();
    let rename = |from: &str, to: &str, more: &str| {
        sandbox.git(&sandbox.root().join("author"), &["mv", from, to]);
        let text = stack("polls", &format!("{VOLUME}{more}"));
        sandbox.commit(&[(&format!("{to}/compose.yaml"), &text)], "Rename");
    };
    rename("apps/polls", "apps/votes", "typo: 1\n");
    sandbox.renew(["sync"]).expect(1);
    rename("apps/votes", "apps/ballots", "");
    sandbox.plan_then_sync(3).result("ballots", "refused");
    sandbox.only_changed(&before, &[]);
}

#[test]
fn a_rename_to_a_name_that_is_taken_removes_nothing() {
    let Some(sandbox) = running(&[("blog", ""), ("polls", VOLUME)]) else { return };
    let before = sandbox.ids();
    sandbox.push_after("mv apps/polls apps/renew-self");
    sandbox.renew(["sync", "--json"]).shows(&["folder_name", "only have been renamed"]);
    sandbox.only_changed(&before, &[]);
}

#[test]
fn a_rename_to_a_name_that_has_left_state_behind_waits() {
    for name in ["old", "polls"] {
        let Some(sandbox) = running(&[("polls", VOLUME)]) else { return };
        let unlike = stack(name, &"# Another stack.\n".repeat(20));
        sandbox.commit(&[("apps/ballots/compose.yaml", &unlike), ("apps/ballots/x", "")], "Add");
        sandbox.renew(["sync"]).expect(0);
        let before = sandbox.ids();
        sandbox.push_after("rm apps/ballots/compose.yaml");
        sandbox.renew(["sync"]).expect(3);
        sandbox.push_after("mv apps/polls/compose.yaml apps/ballots");
        for _ in 0..2 {
            sandbox.renew(["sync", "--json"]).expect(3).shows(&["project_renamed"]);
            sandbox.only_changed(&before, &[]);
        }
        sandbox.renew(["accept", "ballots"]).expect(0);
        sandbox.renew(["sync"]).expect(0);
        assert_eq!(sandbox.container("polls")["Name"], sandbox.fill("/SANDBOX-ballots-polls-1"));
    }
}

#[test]
fn a_stack_that_leaves_is_no_orphan_of_another_in_its_project() {
    for on_removed in ["keep", "down"] {
        let shared = json!({
            "on_removed": on_removed, "compose_project_name": "SANDBOX", "remove_orphans": true,
        });
        let Some(sandbox) = discovering(&shared) else { return };
        sandbox.push_stacks(&[("blog", ""), ("wiki", "")]);
        sandbox.renew(["sync"]).expect(0);
        let before = sandbox.ids();
        sandbox.push_after("mv apps/wiki/compose.yaml apps/wiki/compose.ymal");
        for _ in 0..2 {
            sandbox.renew(["sync"]);
            sandbox.only_changed(&before, &[]);
        }
    }
}

#[test]
fn a_reverted_folder_that_never_ran_well_is_listed_as_left_running() {
    let Some(sandbox) = discovering(&json!({ "on_removed": "keep" })) else { return };
    let crashes = "    entrypoint: [/bin/sh, -c, exit 3]\n    restart: unless-stopped\n";
    sandbox.push_stacks(&[("blog", ""), ("wiki", crashes)]);
    sandbox.renew(["sync"]).expect(2);
    sandbox.push_after("rm -r apps/wiki");
    sandbox.renew(["sync"]).expect(0);
    let warnings = sandbox.status_warnings();
    assert!(warnings.contains(&sandbox.fill("docker compose -p SANDBOX-wiki down")), "{warnings}");
}

#[test]
fn a_removal_is_finished_after_any_kill() {
    at_each_point(&|point| {
        let Some(sandbox) = discovering(&json!({ "on_removed": "down" })) else { return false };
        let traps = Traps::install(&sandbox, None);
        sandbox.amend_config(|config| config["docker"] = json!({ "host": traps.engine() }));
        let two = format!("  db:\n    image: IMAGES/web:1\n{VOLUME}");
        sandbox.push_stacks(&[("blog", ""), ("wiki", &two)]);
        sandbox.renew(["sync"]).expect(0);
        let blog = sandbox.ids()["blog"].clone();
        sandbox.push_after("rm -r apps/wiki");
        let killed = traps.sync_with_fault(&sandbox, point);
        assert!(killed.reached || point.nth > 1, "{point}: nothing was killed\n{}", killed.output);
        let log = format!("{point}\n{}\n{}", killed.output, sandbox.renew(["sync"]).expect(0));
        assert_eq!(sandbox.ids(), [("blog".to_owned(), blog)].into(), "{log}");
        assert_eq!(sandbox.count_networks_and_volumes(), (1, 1), "{log}");
        let status = sandbox.renew(["status", "--json"]).expect(0);
        let beside_subject = status.stdout.replace("rm -r apps/wiki", "");
        assert!(!beside_subject.contains("wiki"), "{log}\n{status}");
        assert!(!sandbox.state().join("models/wiki.0.json").exists(), "{log}");
        killed.reached
    });
}
