//! Takeover of a stack that was started by hand, or whose state was lost. Differences from git are reported,
//! a pending commit is deployed, and settings that are in no commit are left alone.

use std::fs;

use serde_json::{Value, json};

use crate::change::window_setting;
use crate::support::Sandbox;

const STACK: &str = "\
services:
  db:
    image: IMAGES/db:1
  web:
    image: IMAGES/web:1
    restart: always
    environment: {LEVEL: info}
    volumes: ['./conf:/conf:ro']
";

const UNTOUCHED: &str = "db none adopted\n web none adopted";
const SETTLED: &str = "db none settled\n web none settled";

/// Writes the files `beside` into the host's checkout, and starts the stack by hand with extra `args`.
fn by_hand(beside: &[(&str, &str)], args: &[&str]) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    for image in ["db:1", "web:1", "web:2"] {
        sandbox.publish(image);
    }
    sandbox.commit(&[("compose.yaml", STACK), ("conf/a", "1")], "A stack");
    sandbox.host_pull();
    for (name, text) in beside {
        fs::write(sandbox.host.join(name), sandbox.fill(text)).expect("a file");
    }
    sandbox.compose(args.iter().chain(&["up", "-d"]));
    Some(sandbox)
}

/// The detail of the plan for `web`.
fn detail(sandbox: &Sandbox) -> String {
    let plan: Value = sandbox.renew(["plan", "--json"]).json();
    let actions = plan["services"][0]["actions"].as_array().expect("actions").clone();
    let web = actions.iter().find(|one| one["compose_service"] == "web").expect("web");
    web["detail"].as_str().expect("a detail").to_owned()
}

#[test]
fn a_commit_that_was_pending_is_deployed_by_the_first_sync() {
    for (what, stack, conf, expected) in [
        ("definition", STACK.replace("info", "debug"), "1", "recreate config"),
        ("file", STACK.to_owned(), "2", "recreate files"),
        ("image", STACK.replace("web:1", "web:2"), "1", "recreate image"),
    ] {
        let Some(sandbox) = by_hand(&[], &[]) else { return };
        let before = sandbox.ids();
        sandbox.commit(&[("compose.yaml", &stack), ("conf/a", conf)], what);
        sandbox.plan_then_sync(0).assert_actions(&format!("db none adopted\n web {expected}"));
        sandbox.only_changed(&before, &["web"]);
        sandbox.settled();
        // The state before the takeover is a release.
        sandbox.renew(["rollback", "app"]).expect(0);
        sandbox.renew(["sync"]).expect(0);
        assert!(sandbox.version("web").starts_with("web:1"), "{what}");
        assert!(sandbox.has_env("web", "LEVEL=info"), "{what}");
        let conf = fs::read_to_string(sandbox.host.join("conf/a")).expect("a file");
        assert_eq!(conf, "1", "{what}");
    }
}

#[test]
fn a_bad_pending_commit_is_rolled_back_to_the_containers_that_ran() {
    let Some(sandbox) = by_hand(&[], &[]) else { return };
    let before = sandbox.ids();
    let bad =
        STACK.replace("    restart: always\n", "    restart: always\n    command: ['false']\n");
    sandbox.commit(&[("compose.yaml", &bad)], "Bad");
    let run = sandbox.renew(["sync", "--json"]).expect(2);
    assert!(run.stdout.contains("rolled_back"), "{run}");
    sandbox.only_changed(&before, &["web"]);
    assert!(sandbox.has_env("web", "LEVEL=info"));
    sandbox.runs(&["db", "web"]);
}

#[test]
fn a_pending_commit_waits_for_its_window_and_survives_a_lost_state() {
    let Some(sandbox) = by_hand(&[], &[]) else { return };
    let before = sandbox.ids();
    sandbox.commit(&[("compose.yaml", &STACK.replace("info", "debug"))], "Louder");
    window_setting::app(&sandbox, false, &json!({}));
    sandbox.plan_then_sync(0).assert_actions("db none adopted\n web none deferred");
    sandbox.only_changed(&before, &[]);
    // The branch has moved on, but the files of the service have not.
    fs::remove_dir_all(sandbox.state()).expect("a state");
    window_setting::app(&sandbox, true, &json!({}));
    sandbox.plan_then_sync(0).assert_actions("db none adopted\n web recreate config");
    sandbox.only_changed(&before, &["web"]);
    assert!(sandbox.has_env("web", "LEVEL=debug"));
    sandbox.settled();
}

/// An override that an operator has put beside the stack.
const MORE: &str = "\
services:
  web:
    environment: {LEVEL: mine, SECRET: hunter2}
    ports: ['127.0.0.1::80']
";

#[test]
fn an_uncommitted_override_is_kept_and_reported_until_it_is_accepted() {
    for (beside, args, named) in [
        (vec![("compose.override.yaml", MORE)], vec![], "compose.override.yaml"),
        (vec![("mine.yaml", MORE)], vec!["-f", "compose.yaml", "-f", "mine.yaml"], "mine.yaml"),
        (
            vec![("mine.yaml", MORE), (".env", "COMPOSE_FILE=compose.yaml:mine.yaml\n")],
            vec![],
            "mine.yaml",
        ),
    ] {
        let Some(sandbox) = by_hand(&beside, &args) else { return };
        let before = sandbox.ids();
        let told = detail(&sandbox);
        for word in [named, "environment.LEVEL", "ports", "not as git declares"] {
            assert!(told.contains(word), "{word}: {told}");
        }
        assert!(!told.contains("hunter2"), "{told}");
        sandbox.plan_then_sync(0).assert_actions(UNTOUCHED);
        sandbox.settled();
        sandbox.plan_then_sync(0).assert_actions(SETTLED);
        assert!(detail(&sandbox).contains(named));
        for command in [["status", "--json"], ["why", "app"]] {
            let said = sandbox.renew(command);
            assert!(said.stdout.contains(named), "{said}");
        }
        // The next change would drop it.
        sandbox.commit(&[("compose.yaml", &STACK.replace("web:1", "web:2"))], "web 2");
        sandbox.plan_then_sync(3).assert_actions("db none settled\n web none refused");
        let told = detail(&sandbox);
        assert!(told.contains("made_otherwise: ") && told.contains("renew accept app"), "{told}");
        sandbox.only_changed(&before, &[]);
        sandbox.renew(["accept", "app"]).expect(0);
        sandbox.plan_then_sync(0).assert_actions("db none settled\n web recreate image");
        assert!(sandbox.has_env("web", "LEVEL=info"));
        sandbox.settled();
        assert!(!detail(&sandbox).contains("git declares"));
    }
}

#[test]
fn an_override_is_reported_even_if_another_version_of_compose_created_the_containers() {
    let quiet = "services:\n  web:\n    cap_add: [NET_ADMIN]\n";
    for (beside, is_reported) in
        [(vec![("compose.override.yaml", quiet)], true), (Vec::new(), false)]
    {
        let Some(sandbox) = by_hand(&beside, &[]) else { return };
        sandbox.compose_claims_version("2.99.0");
        let told = detail(&sandbox);
        assert_eq!(told.contains("compose.override.yaml"), is_reported, "{told}");
        sandbox.plan_then_sync(0).assert_actions(UNTOUCHED);
        sandbox.commit(&[("compose.yaml", &STACK.replace("web:1", "web:2"))], "web 2");
        sandbox.plan_then_sync(if is_reported { 3 } else { 0 });
    }
}

#[test]
fn an_override_that_is_committed_settles_without_a_restart() {
    let args = ["-f", "compose.yaml", "-f", "mine.yaml"];
    let Some(sandbox) = by_hand(&[("mine.yaml", MORE)], &args) else { return };
    let before = sandbox.ids();
    sandbox.plan_then_sync(0).assert_actions(UNTOUCHED);
    fs::remove_file(sandbox.host.join("mine.yaml")).expect("a file");
    sandbox.commit(&[("mine.yaml", MORE)], "What runs");
    sandbox.config(json!([{ "name": "app", "compose_files": [["compose.yaml", "mine.yaml"]] }]));
    sandbox.plan_then_sync(0).assert_actions(SETTLED);
    sandbox.settled();
    assert!(!detail(&sandbox).contains("git declares"), "{}", detail(&sandbox));
    sandbox.only_changed(&before, &[]);
}

#[test]
fn an_overridden_container_is_recreated_as_declared_once_accepted_or_removed() {
    // The override file is gone, so the source of the values is unknown, as if they came from a shell.
    let Some(sandbox) = by_hand(&[("mine.yaml", MORE)], &["-f", "compose.yaml", "-f", "mine.yaml"])
    else {
        return;
    };
    fs::remove_file(sandbox.host.join("mine.yaml")).expect("a file");
    let before = sandbox.ids();
    assert!(detail(&sandbox).contains("environment.LEVEL"), "{}", detail(&sandbox));
    sandbox.plan_then_sync(0).assert_actions(UNTOUCHED);
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.plan_then_sync(0).assert_actions("db none settled\n web recreate config");
    sandbox.only_changed(&before, &["web"]);
    assert!(sandbox.has_env("web", "LEVEL=info"));
    sandbox.settled();

    let Some(sandbox) = by_hand(&[("compose.override.yaml", MORE)], &[]) else { return };
    sandbox.plan_then_sync(0).assert_actions(UNTOUCHED);
    sandbox.remove_by_force(&sandbox.ids()["web"][0]);
    assert!(detail(&sandbox).contains("compose.override.yaml"), "{}", detail(&sandbox));
    sandbox.plan_then_sync(0).assert_actions("db none settled\n web start missing");
    assert!(sandbox.has_env("web", "LEVEL=info"));
    sandbox.settled();
}

#[test]
fn an_orphan_that_returns_to_git_is_compared_with_its_old_definition() {
    let Some(sandbox) = by_hand(&[], &[]) else { return };
    sandbox.amend_config(|config| config["defaults"]["remove_orphans"] = false.into());
    sandbox.plan_then_sync(0);
    let before = sandbox.ids();
    let alone = "services:\n  db:\n    image: IMAGES/db:1\n";
    sandbox.commit(&[("compose.yaml", alone)], "No web");
    sandbox.plan_then_sync(0).assert_actions("db none settled\n web none orphan");
    sandbox.commit(&[("compose.yaml", STACK)], "It is back");
    sandbox.plan_then_sync(0).assert_actions(SETTLED);
    sandbox.only_changed(&before, &[]);
    sandbox.commit(&[("compose.yaml", alone)], "No web");
    sandbox.plan_then_sync(0);
    sandbox.commit(&[("compose.yaml", &STACK.replace("info", "debug"))], "It is back, and louder");
    sandbox.plan_then_sync(0).assert_actions("db none settled\n web recreate config");
    sandbox.only_changed(&before, &["web"]);
    sandbox.settled();
}

#[test]
fn a_compose_service_that_moves_to_another_service_is_compared_with_its_old_definition() {
    let Some(sandbox) = by_hand(&[], &[]) else { return };
    sandbox.plan_then_sync(0);
    let before = sandbox.ids();
    let (db, web) = STACK.split_once("  web:").expect("two services");
    let web = format!("services:\n  web:{web}");
    let one = json!({ "name": "app", "compose_files": ["compose.yaml"] });
    let project = sandbox.id.clone();
    let two = json!({
        "name": "web", "compose_files": ["web/compose.yaml"], "compose_project_name": project,
    });
    sandbox.config(json!([one, two]));
    let web = web.replace("./conf", "../conf").replace("info", "debug");
    sandbox.commit(&[("compose.yaml", db), ("web/compose.yaml", &web)], "web moves, and is louder");
    sandbox.plan_then_sync(0);
    sandbox.only_changed(&before, &["web"]);
    assert!(sandbox.has_env("web", "LEVEL=debug"));
    sandbox.settled();
}

#[test]
fn a_stack_that_runs_under_another_project_name_is_not_started_twice() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("db:1");
    let data = sandbox.root().join("data");
    let stack = format!(
        "services:\n  db:\n    image: IMAGES/db:1\n    volumes: ['{}:/data']\n",
        data.display()
    );
    sandbox.commit(&[("compose.yaml", &stack)], "Data");
    sandbox.host_pull();
    let theirs = format!("{}-old", sandbox.id);
    sandbox.compose(["-p", &theirs, "up", "-d"]);
    let run = sandbox.plan_then_sync(2);
    run.assert_actions("db none blocked").result("app", "failed");
    assert_eq!(run.trouble().reason, "runs_already");
    let count = || {
        sandbox.docker(["ps", "-q", "--filter", &format!("name={}", sandbox.id)]).lines().count()
    };
    assert_eq!(count(), 1, "two containers would write the same data");
    // With `compose_project_name` it is taken over.
    sandbox.config(json!([
        { "name": "app", "compose_files": ["compose.yaml"], "compose_project_name": theirs },
    ]));
    sandbox.plan_then_sync(0).assert_actions("db none adopted");
    // If renew.json declares both projects, both run.
    let one =
        json!({ "name": "app", "compose_files": ["compose.yaml"], "compose_project_name": theirs });
    let two = json!({ "name": "two", "compose_files": ["two/compose.yaml"], "compose_project_name": "SANDBOX-two" });
    sandbox.config(json!([one, two]));
    sandbox.commit(
        &[("two/compose.yaml", &stack.replace("db:\n", "db:\n    container_name: SANDBOX-two\n"))],
        "Two",
    );
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(count(), 2);
}
