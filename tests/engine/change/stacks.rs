//! How files form stacks and stacks form services: merged files, independent stacks, stacks that share a
//! project, a stack with `build`, and a `repo.dir` inside a larger repository.

use serde_json::json;

use crate::support::Sandbox;
use crate::{THREE, three_pushed};

const ONE: &str = "services:\n  one:\n    image: IMAGES/web:1\n";
const TWO: &str = "services:\n  two:\n    image: IMAGES/db:1\n";

#[test]
fn files_of_one_directory_are_merged_in_order() {
    let Some(sandbox) = three_pushed() else { return };
    let over = "services:\n  db:\n    environment: {LEVEL: SAID}\n";
    sandbox.commit(&[("compose.prod.yaml", &over.replace("SAID", "info"))], "For production");
    sandbox.config(json!([
        { "name": "app", "compose_files": ["compose.yaml", "compose.prod.yaml"] },
    ]));
    sandbox.plan_then_sync(0);
    assert!(sandbox.has_env("db", "LEVEL=info"));
    sandbox.settled();
    let before = sandbox.ids();
    sandbox.commit(&[("compose.prod.yaml", &over.replace("SAID", "debug"))], "Say more");
    sandbox.plan_then_sync(0).assert_actions(
        "
        cache  none      settled
        db     recreate  config
        web    none      settled
    ",
    );
    sandbox.only_changed(&before, &["db"]);
    assert!(sandbox.has_env("db", "LEVEL=debug"));
    sandbox.settled();
}

/// Publishes two images and commits two stacks in two directories.
fn two_stacks() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    for image in ["web:1", "web:2", "db:1"] {
        sandbox.publish(image);
    }
    sandbox
        .commit(&[("SANDBOX-a/compose.yaml", ONE), ("SANDBOX-b/compose.yaml", TWO)], "Two stacks");
    Some(sandbox)
}

#[test]
fn files_of_two_directories_are_two_stacks() {
    let Some(sandbox) = two_stacks() else { return };
    sandbox.config(json!([{
        "name": "app",
        "compose_files": ["SANDBOX-a/compose.yaml", "SANDBOX-b/compose.yaml"],
    }]));
    let run = sandbox.plan_then_sync(0);
    run.assert_actions(
        "
        one  start  missing
        two  start  missing
    ",
    );
    let projects: Vec<&str> =
        run.sync.services[0].actions.iter().map(|one| one.project.as_str()).collect();
    assert_eq!(projects, [sandbox.fill("SANDBOX-a"), sandbox.fill("SANDBOX-b")]);
    sandbox.runs(&["one", "two"]);
    let before = sandbox.ids();
    sandbox.commit(&[("SANDBOX-a/compose.yaml", &ONE.replace("web:1", "web:2"))], "web 2");
    sandbox.plan_then_sync(0).assert_actions(
        "
        one  recreate  image
        two  none      settled
    ",
    );
    sandbox.only_changed(&before, &["one"]);
    sandbox.settled();
}

fn two_services(sandbox: &Sandbox) {
    sandbox.config(json!([
        { "name": "one", "compose_files": ["SANDBOX-a/compose.yaml"] },
        { "name": "two", "compose_files": ["SANDBOX-b/compose.yaml"] },
    ]));
}

#[test]
fn a_service_that_fails_does_not_stop_the_other() {
    let Some(sandbox) = two_stacks() else { return };
    two_services(&sandbox);
    sandbox.plan_then_sync(0);
    sandbox.settled();
    let before = sandbox.ids();
    sandbox.publish("db:2");
    sandbox.commit(
        &[
            ("SANDBOX-a/compose.yaml", &ONE.replace("web:1", "web:no-such-tag")),
            ("SANDBOX-b/compose.yaml", &TWO.replace("db:1", "db:2")),
        ],
        "A bad tag and a good one",
    );
    let run = sandbox.plan_then_sync(2);
    run.result("one", "failed").result("two", "changed");
    sandbox.only_changed(&before, &["two"]);
    sandbox.runs(&["one", "two"]);
    assert!(sandbox.version("two").starts_with("db:2 "));
    // The next push fixes it.
    sandbox.commit(&[("SANDBOX-a/compose.yaml", &ONE.replace("web:1", "web:2"))], "A good tag");
    sandbox.plan_then_sync(0).result("one", "changed").result("two", "ok");
    assert!(sandbox.version("one").starts_with("web:2 "));
    sandbox.settled();
}

#[test]
fn a_file_that_does_not_resolve_does_not_stop_the_other() {
    let Some(sandbox) = two_stacks() else { return };
    two_services(&sandbox);
    sandbox.plan_then_sync(0);
    let before = sandbox.ids();
    sandbox.publish("db:2");
    sandbox.commit(
        &[
            ("SANDBOX-a/compose.yaml", "services:\n  one:\n    imagine: all the people\n"),
            ("SANDBOX-b/compose.yaml", &TWO.replace("db:1", "db:2")),
        ],
        "A broken file and a good one",
    );
    let run = sandbox.plan_then_sync(1);
    run.result("one", "failed").result("two", "changed");
    sandbox.only_changed(&before, &["two"]);
}

#[test]
fn a_service_that_must_be_built_is_named_and_does_not_stop_the_others() {
    let Some(sandbox) = three_pushed() else { return };
    sandbox.amend_config(|config| config["defaults"]["build"] = json!(false));
    let built = format!("{THREE}  site:\n    build: .\n");
    sandbox.commit(&[("compose.yaml", &built), ("Dockerfile", "FROM scratch\n")], "A site");
    sandbox.plan_then_sync(0).assert_actions(
        "
        cache  start  missing
        db     start  missing
        site   none   needs_build
        web    start  missing
    ",
    );
    sandbox.runs(&["cache", "db", "web"]);
    assert!(sandbox.inspect("site").is_empty());
    let before = sandbox.ids();
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &[]);
}

#[test]
fn paths_are_relative_to_a_repo_dir_inside_a_larger_repository() {
    let Some(sandbox) = Sandbox::open() else { return };
    for image in ["web:1", "web:2", "db:1"] {
        sandbox.publish(image);
    }
    let mounting = format!("{ONE}    volumes: [\"./conf:/conf:ro\"]\n");
    sandbox.commit(
        &[
            ("infra/host1/SANDBOX/compose.yaml", &mounting),
            ("infra/host1/SANDBOX/conf/a", "1"),
            ("infra/host1/check.sh", "#!/bin/sh\necho \"$PWD\" >>SANDBOX-asked\n"),
            ("SANDBOX/compose.yaml", TWO),
        ],
        "One folder a host",
    );
    sandbox.host_pull();
    let config = json!({
        "repo": { "dir": format!("{}/infra/host1", sandbox.id) },
        "state_dir": "state",
        "services": [{
            "name": "app",
            "compose_files": [format!("{}/compose.yaml", sandbox.id)],
            "pre_script": "check.sh",
        }],
    });
    sandbox.write("renew.json", &config.to_string());
    sandbox.plan_then_sync(0).assert_actions("one  start  missing");
    sandbox.settled();
    sandbox.commit(&[("infra/host1/SANDBOX/conf/a", "2")], "Other content");
    sandbox.plan_then_sync(0).assert_actions("one  recreate  files");
    let folder = sandbox.host.join("infra/host1");
    let asked = std::fs::read_to_string(folder.join(format!("{}-asked", sandbox.id)));
    assert_eq!(asked.expect("the script ran").trim(), folder.display().to_string());
    sandbox.settled();
}

/// Two directories with a stack each, both of one compose project.
fn one_project(services: serde_json::Value) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    sandbox.publish("db:1");
    sandbox.config(services);
    sandbox.commit(&[("a/compose.yaml", ONE), ("b/compose.yaml", TWO)], "Two stacks");
    Some(sandbox)
}

fn one_and_two() -> serde_json::Value {
    let service = |name: &str, dir: &str| {
        json!({
            "name": name, "compose_files": [format!("{dir}/compose.yaml")],
            "compose_project_name": "SANDBOX", "remove_orphans": true,
        })
    };
    json!([service("one", "a"), service("two", "b")])
}

#[test]
fn services_that_share_a_project_leave_each_other_alone() {
    let Some(sandbox) = one_project(one_and_two()) else { return };
    sandbox.plan_then_sync(0);
    sandbox.runs(&["one", "two"]);
    sandbox.settled();
    let before = sandbox.ids();
    // Even without a record, neither service takes the other's container for an orphan.
    std::fs::remove_dir_all(sandbox.state()).expect("a state to lose");
    sandbox.renew(["sync", "--service", "two"]).expect(0);
    sandbox.only_changed(&before, &[]);
    sandbox.plan_then_sync(0);
    sandbox.only_changed(&before, &[]);
    // A real orphan is removed, by only one of the two.
    let three = "services:\n  three:\n    image: IMAGES/db:1\n";
    sandbox.write("three.yaml", &sandbox.fill(three));
    let up = ["-p", &sandbox.id, "-f", "../three.yaml", "up", "-d"];
    sandbox.compose(up);
    sandbox.plan_then_sync(0).assert_actions(
        "
        one    none    settled
        three  remove  orphan
        two    none    settled
    ",
    );
    sandbox.only_changed(&before, &[]);
    sandbox.settled();
}

#[test]
fn an_orphan_stays_while_another_service_of_its_project_does_not_resolve() {
    let Some(sandbox) = one_project(one_and_two()) else { return };
    sandbox.commit(&[("b/compose.yaml", "services:\n  two:\n    imagine: all\n")], "Broken");
    sandbox.renew(["sync"]).expect(1);
    sandbox.write("two.yaml", &sandbox.fill(TWO));
    sandbox.compose(["-p", &sandbox.id, "-f", "../two.yaml", "up", "-d"]);
    let before = sandbox.ids();
    sandbox.plan_then_sync(1);
    sandbox.only_changed(&before, &[]);
}

#[test]
fn stacks_of_one_service_may_share_a_project() {
    let both = json!([{
        "name": "app", "compose_files": ["a/compose.yaml", "b/compose.yaml"],
        "compose_project_name": "SANDBOX", "remove_orphans": true,
    }]);
    let Some(sandbox) = one_project(both) else { return };
    sandbox.plan_then_sync(0);
    sandbox.runs(&["one", "two"]);
    sandbox.settled();
    let before = sandbox.ids();
    let louder = TWO.replace("db:1\n", "db:1\n    environment: {LEVEL: debug}\n");
    sandbox.commit(&[("b/compose.yaml", &louder)], "Say more");
    sandbox.plan_then_sync(0).assert_actions(
        "
        one  none      settled
        two  recreate  config
    ",
    );
    sandbox.only_changed(&before, &["two"]);
    sandbox.settled();
}

#[test]
fn a_compose_service_that_two_stacks_declare_is_an_error() {
    let Some(sandbox) = one_project(one_and_two()) else { return };
    sandbox.plan_then_sync(0);
    let before = sandbox.ids();
    let twice = ONE.replace("web:1\n", "web:1\n    environment: {LEVEL: debug}\n");
    let twice = format!("{twice}  two:\n    image: IMAGES/db:1\n");
    sandbox.commit(&[("b/compose.yaml", &twice)], "one is there twice");
    let run = sandbox.plan_then_sync(1);
    run.result("one", "ok").result("two", "failed");
    sandbox.only_changed(&before, &[]);
    // Synced one at a time, in any order, only the service that already runs it succeeds.
    for (name, code) in [("two", 1), ("one", 0), ("two", 1)] {
        sandbox.forget_reported();
        let output = sandbox.renew(["sync", "--service", name]).expect(code);
        assert_eq!(output.stderr.contains("by a stack of one and by another of two"), code == 1);
    }
    sandbox.only_changed(&before, &[]);
    // Once only one stack declares it, it belongs to that stack and gets the definition given there.
    sandbox.commit(&[("a/compose.yaml", &ONE.replace("one:", "three:"))], "one has moved");
    sandbox.renew(["sync", "--service", "two"]).expect(0);
    sandbox.only_changed(&before, &["one"]);
    let before = sandbox.ids();
    let louder = twice.replace("debug", "trace");
    sandbox.commit(&[("b/compose.yaml", &louder)], "Say even more");
    sandbox.renew(["sync", "--service", "two"]).expect(0);
    sandbox.only_changed(&before, &["one"]);
}

#[test]
fn a_compose_service_stays_with_its_owner_when_an_earlier_service_declares_it_too() {
    let Some(sandbox) = one_project(one_and_two()) else { return };
    sandbox.plan_then_sync(0);
    let before = sandbox.ids();
    let both = format!("{ONE}{}", TWO.strip_prefix("services:\n").expect("one key"));
    sandbox.commit(&[("a/compose.yaml", &both)], "one wants two's");
    let output = sandbox.renew(["sync", "--service", "one"]).expect(1);
    assert!(output.stderr.contains("by a stack of two and by another of one"), "{output}");
    sandbox.plan_then_sync(1).result("one", "failed").result("two", "ok");
    sandbox.only_changed(&before, &[]);
}
