//! Rollbacks of a program that rewrites its tracked config, with and without `git_wins`.

use serde_json::{Value, json};

use super::written::{on_host, saved};
use crate::change::asking::{configure, events, push, web};
use crate::crossings::configs::program::{CONFIG, Declared, Flaw, loaded, type_in};
use crate::fixtures::shell;
use crate::support::{Sandbox, text, wait_for};

const PLAIN: Declared = Declared::FIRST;
const LISTED: Declared = Declared { git_wins: true, ..PLAIN };
const OFFER: &str = "x-renew: {git_wins: [conf/app.yaml]}";
/// The settings of the first version, once somebody has used it.
const MINE: &str = "schema 1, filled in, level 1, mine";

fn running(first: Declared) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    first.push(&sandbox);
    sandbox.renew(["sync"]).expect(0);
    type_in(&sandbox, "mine");
    Some(sandbox)
}

#[track_caller]
fn assert_loaded(sandbox: &Sandbox, version: u32, settings: &str) {
    assert_eq!(loaded(sandbox), Some((version, settings.to_owned())));
}

#[track_caller]
fn assert_told(sandbox: &Sandbox, event: &str, words: &str) {
    let all = events(sandbox, event);
    let counts = all.iter().map(|it| it["msg"].as_str().unwrap_or_default().matches(words).count());
    assert_eq!(counts.max(), Some(1), "{all:#?}");
}

/// Deploys `level 2` with a consent.
fn edit_with_consent(sandbox: &Sandbox, next: Declared) {
    Declared { level: 2, ..next }.push(sandbox);
    sandbox.renew(["sync"]).expect(1).logs(&[OFFER, "never list keys or a database"]);
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
}

#[test]
fn a_failed_rollback_is_told_briefly_with_a_commit_that_repairs_it() {
    let Some(sandbox) = running(PLAIN) else { return };
    Declared { version: 2, schema: 2, flaw: Flaw::Crash, ..PLAIN }.push(&sandbox);
    let report = sandbox.renew(["sync", "--json"]).json();
    let error = &report["services"][0]["error"];
    let advice = text(error, "/resolution");
    assert!(
        advice.contains("conf/app.yaml did not go back") && !advice.contains("data/db"),
        "{report}"
    );
    assert!(!events(&sandbox, "failed").is_empty());
    for event in events(&sandbox, "failed") {
        let words = format!("{} {}", text(&event, "/msg"), text(&event, "/resolution"));
        assert!(words.contains(OFFER) && words.split(' ').count() < 75, "{words}");
    }

    Declared { level: 2, ..LISTED }.push(&sandbox);
    sandbox.renew(["sync"]).expect(0);
    assert_loaded(&sandbox, 1, "schema 1, filled in, level 2");
    let told = format!("{}{}", sandbox.renew(["why", "app"]), sandbox.renew(["wait"]).expect(0));
    assert!(!told.contains("the tag moved") && !told.contains("keeps conf/app.yaml"), "{told}");
}

#[test]
fn a_failed_rollback_is_told_before_the_new_version_starts_again() {
    let Some(sandbox) = running(PLAIN) else { return };
    let receiver = json!([{ "kind": "gotify", "command": ["tee", "-a", "notices"] }]);
    sandbox.amend_config(|config| config["notify"] = receiver.clone());
    Declared { version: 2, schema: 2, flaw: Flaw::Sick, ..PLAIN }.push(&sandbox);
    sandbox.renew(["sync"]).expect(2);

    let time = |it: &str| chrono::DateTime::parse_from_rfc3339(it).expect("a time");
    let (told, container) = (events(&sandbox, "failed").remove(0), sandbox.container("web"));
    assert!(time(text(&told, "/ts")) < time(text(&container, "/Created")), "{told:#}");
    let notice = wait_for("a notice", 60, || {
        let all = std::fs::read_to_string(sandbox.root().join("notices")).ok()?;
        serde_json::Deserializer::from_str(&all).into_iter::<Value>().next()?.ok()
    });
    let words = format!("{} {}", text(&notice, "/title"), text(&notice, "/message"));
    assert!(words.contains("could not be rolled back") && words.contains(OFFER), "{words}");
    assert!(words.split_whitespace().count() < 100, "{words}");

    Declared { level: 2, ..LISTED }.push(&sandbox);
    sandbox.renew(["sync"]).expect(0);
    assert_loaded(&sandbox, 1, "schema 1, filled in, level 2");
}

#[test]
fn a_failed_rollback_notes_a_command_that_restores_the_migrated_file() {
    let Some(sandbox) = running(PLAIN) else { return };
    Declared { version: 2, schema: 2, flaw: Flaw::Crash, ..PLAIN }.push(&sandbox);
    let report = sandbox.renew(["sync", "--json"]).json();
    let notes = report["services"][0]["notes"].as_array().expect("notes").iter();
    let mut parts = notes.filter_map(|it| it.as_str()).flat_map(|it| it.split('`'));

    sandbox.renew(["pause", "app"]).expect(0);
    shell(&sandbox, parts.find(|it| it.starts_with("git -C")).expect("a command"));
    sandbox.renew(["rollback", "app"]);
    sandbox.renew(["resume", "app"]).expect(0);
    sandbox.renew(["sync"]);
    assert_loaded(&sandbox, 1, "schema 1, filled in, level 1");
}

#[test]
fn a_file_that_a_failed_change_has_added_goes_away() {
    let Some(sandbox) = running(PLAIN) else { return };
    Declared { flaw: Flaw::BadFile, ..PLAIN }.push(&sandbox);
    sandbox.renew(["sync"]).expect(2).shows(&["rolled_back"]);
    assert_loaded(&sandbox, 1, MINE);
    assert_eq!(saved(&sandbox, "conf/extra"), ["bad filled in"]);
}

#[test]
fn a_rollback_of_nothing_but_that_file_asks_for_a_consent() {
    let Some(sandbox) = running(PLAIN) else { return };
    edit_with_consent(&sandbox, PLAIN);
    let before = sandbox.ids();
    let refused = sandbox.renew(["rollback", "app"]).logs(&[CONFIG, "renew accept app", OFFER]);
    assert_ne!(refused.code, 0);
    sandbox.only_changed(&before, &[]);
    sandbox.renew(["accept", "app"]).expect(0).shows(&[CONFIG]);
    sandbox.renew(["rollback", "app"]).expect(0);
    assert_loaded(&sandbox, 1, "schema 1, filled in, level 1");
    assert_eq!(saved(&sandbox, CONFIG).last().expect("a commit"), "schema 1 filled in level 2");
}

#[test]
fn a_rollback_of_more_goes_ahead_and_names_the_file_and_a_revert_has_a_way() {
    let Some(sandbox) = running(PLAIN) else { return };
    edit_with_consent(&sandbox, Declared { version: 2, ..PLAIN });
    let named = "conf/app.yaml did not go back";
    sandbox.renew(["rollback", "app"]).expect(0).logs(&[named, "cat-file --filters", OFFER]);
    assert_loaded(&sandbox, 1, "schema 1, filled in, level 2");
    let log = std::fs::read_to_string(sandbox.state().join("events.jsonl")).expect("events");
    assert!(log.contains(named), "{log}");

    PLAIN.push(&sandbox);
    let blocked = sandbox.renew(["follow", "app"]).expect(1).logs(&["renew accept app"]);
    assert!(!blocked.stderr.contains("revert"), "{blocked}");
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    assert_loaded(&sandbox, 1, "schema 1, filled in, level 1");
    sandbox.settled();
}

#[test]
fn a_failed_probation_names_the_file_or_brings_it_back() {
    for first in [PLAIN, LISTED] {
        let Some(sandbox) = running(first) else { return };
        configure(&sandbox, json!({ "verify": { "probation": "1h" } }));
        Declared { level: 2, ..first }.push(&sandbox);
        if sandbox.renew(["sync"]).code != 0 {
            sandbox.renew(["accept", "app"]).expect(0);
            sandbox.renew(["sync"]).expect(0);
        }
        sandbox.shell_in("web", "rm /loaded");
        wait_for("a failed check", 120, || {
            (sandbox.container("web")["State"]["Health"]["Status"] == "unhealthy").then_some(())
        });
        wait_for("the rollback", 300, || (sandbox.renew(["sync"]).code == 2).then_some(()));
        if first.git_wins {
            assert_loaded(&sandbox, 1, MINE);
        } else {
            assert_told(&sandbox, "rolled_back", "conf/app.yaml did not go back");
        }
    }
}

#[test]
fn under_git_wins_a_commit_replaces_it_and_each_rollback_brings_it_back() {
    let Some(sandbox) = running(LISTED) else { return };
    let before = sandbox.ids();
    LISTED.push(&sandbox);
    sandbox.renew(["sync"]).expect(0);
    sandbox.settled();
    sandbox.only_changed(&before, &[]);

    let crashing = Declared { version: 2, schema: 2, flaw: Flaw::Crash, ..LISTED };
    for bad in [crashing, Declared { flaw: Flaw::BadLevel, ..LISTED }] {
        bad.push(&sandbox);
        sandbox.renew(["sync"]).expect(2).shows(&["rolled_back"]);
        assert_loaded(&sandbox, 1, MINE);
    }
    Declared { level: 2, ..LISTED }.push(&sandbox);
    sandbox.plan_then_sync(0).result("app", "changed");
    type_in(&sandbox, "later");
    sandbox.renew(["rollback", "app"]).expect(0);
    assert_loaded(&sandbox, 1, MINE);
    let all = saved(&sandbox, CONFIG);
    for content in ["schema 2 filled in level 1 mine", "schema 1 filled in level 2 later"] {
        assert!(all.iter().any(|it| it == content), "{all:?}");
    }
    type_in(&sandbox, "held");
    sandbox.renew(["sync"]).expect(0);
    assert_loaded(&sandbox, 1, &format!("{MINE}, held"));
    assert_eq!(on_host(&sandbox, "data/db"), "seed mine later held");
}

#[test]
fn under_git_wins_a_writer_stops_before_its_file_is_replaced() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    configure(&sandbox, json!({ "files_action": "none" }));
    let saving = "    network_mode: none
    healthcheck: {test: [NONE]}
    command: [sh, -c, 'trap \"echo mine >/conf; exit\" TERM; touch /ready; sleep 999 & wait']
    volumes: [./conf:/conf]
x-renew: {git_wins: [./conf]}
";
    sandbox.commit(&[("conf", "first\n"), ("compose.yaml", &web("1", saving))], "A stack");
    sandbox.renew(["sync"]).expect(0);
    sandbox.shell_in("web", "until [ -e /ready ]; do sleep 0.1; done");
    sandbox.commit(&[("conf", "second\n")], "A setting");
    sandbox.plan_then_sync(0).result("app", "changed");
    assert_eq!(sandbox.shell_in("web", "cat /conf"), "second");
    assert_eq!(saved(&sandbox, "conf"), ["mine"]);
}

#[test]
fn a_file_with_two_writers_comes_back_without_a_warning() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let writer = "{image: 'IMAGES/web:1', network_mode: none, volumes: ['./conf:/conf']}";
    let stack = format!("x-renew: {{git_wins: [conf]}}\nservices: {{a: {writer}, b: {writer}}}");
    sandbox.commit(&[("conf", "first\n"), ("compose.yaml", &stack)], "A stack");
    sandbox.renew(["sync"]).expect(0);
    sandbox.shell_in("a", "echo mine >>/conf");
    sandbox.commit(&[("conf", "second\n")], "A setting");
    sandbox.renew(["sync"]).expect(0);
    let said = sandbox.renew(["rollback", "app"]).expect(0);
    assert!(!said.to_string().contains("did not go back"), "{said}");
    assert_eq!(["a", "b"].map(|it| sandbox.shell_in(it, "echo $(cat /conf)")), ["first mine"; 2]);
}

#[test]
fn git_wins_takes_no_folder_and_no_pattern() {
    let Some(sandbox) = running(PLAIN) else { return };
    for (listed, words) in [("conf", "folder"), ("conf/", "folder"), ("'conf/*.yaml'", "pattern")] {
        let more = format!("    volumes: [./conf:/conf]\nx-renew: {{git_wins: [{listed}]}}\n");
        push(&sandbox, &web("1", &more));
        sandbox.forget_reported();
        sandbox.renew(["sync"]).expect(1).logs(&["git_wins", words]);
    }
    assert_loaded(&sandbox, 1, MINE);
}

#[test]
fn under_git_wins_a_rollback_says_that_it_drops_the_later_settings() {
    let Some(sandbox) = running(LISTED) else { return };
    Declared { version: 2, ..LISTED }.push(&sandbox);
    sandbox.renew(["sync"]).expect(0);
    type_in(&sandbox, "later");
    let words = "conf/app.yaml went back to what it held before the change";
    let said = sandbox.renew(["rollback", "app"]).expect(0).logs(&[words, "renew follow"]).stderr;
    assert_loaded(&sandbox, 1, MINE);
    let told = said.lines().find(|line| line.contains(words)).expect("a warning");
    let command = told.split('`').find(|it| it.starts_with("git -C")).expect("a command");
    shell(&sandbox, command).shows(&["+later"]);
    let log = std::fs::read_to_string(sandbox.state().join("events.jsonl")).expect("events");
    assert!(log.contains(words), "{log}");
}

#[test]
fn under_git_wins_a_failed_revert_names_the_file_and_the_rollback_that_works() {
    let Some(sandbox) = running(LISTED) else { return };
    Declared { version: 2, schema: 2, ..LISTED }.push(&sandbox);
    sandbox.renew(["sync"]).expect(0);
    LISTED.push(&sandbox);
    let advice = "`renew rollback app --to 1`";
    for _ in 0..2 {
        let report = sandbox.renew(["sync", "--json"]).json();
        let said = report["services"][0]["error"]["resolution"].to_string();
        assert!(said.contains(CONFIG) && said.contains(advice), "{report}");
    }
    assert!(events(&sandbox, "rolled_back")[0]["resolution"].to_string().contains(advice));
    sandbox.renew(["rollback", "app", "--to", "1"]).expect(0);
    sandbox.renew(["follow", "app"]).expect(0);
    assert_loaded(&sandbox, 1, MINE);
}

#[test]
fn under_git_wins_a_writer_is_not_said_to_start_first() {
    let Some(sandbox) = running(LISTED) else { return };
    let overlap = json!({ "web": { "update_order": "start_first", "share_data": true } });
    configure(&sandbox, json!({ "per_service": overlap }));
    Declared { version: 2, ..LISTED }.push(&sandbox);
    for command in ["plan", "sync"] {
        let said = sandbox.renew([command, "--json"]).expect(0).stdout;
        assert!(said.contains("web stops first: it can write a tracked file"), "{said}");
        assert!(!said.contains("serves meanwhile"), "{said}");
    }
    assert_loaded(&sandbox, 2, MINE);
}
