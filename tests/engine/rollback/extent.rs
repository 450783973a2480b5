//! How far a rollback reaches. It reverts no more than helps, never leaves fewer containers running, and is
//! reported when it does not happen.

use serde_json::{Value, json};

use crate::support::{Sandbox, wait_for};
use crate::verify::slow_start::{IDLE, host, push, script_of, service, sync};

const OWN_DATA: &str = "volumes: [\"../data:/data\"]";
const SICK: &str = "healthcheck: {test: [CMD, \"false\"], interval: 1s, retries: 1}";

/// Version 2 migrates the data, which version 1 then refuses.
fn web(version: u32, more: &[&str]) -> String {
    let first = if version == 1 { "[ ! -e /data/new ] || exit 9" } else { "echo >/data/new" };
    service("web", &format!(": {version}; {first}; {IDLE}"), &[&[OWN_DATA], more].concat())
}

fn plain(name: &str, version: u32, more: &[&str]) -> String {
    service(name, &format!(": {version}; {IDLE}"), more)
}

fn version(sandbox: &Sandbox, name: &str) -> String {
    script_of(sandbox, name).chars().skip(2).take(1).collect()
}

fn quick() -> Value {
    json!({ "verify": { "timeout": "6s", "soak": "0s" } })
}

#[test]
fn a_good_unrelated_service_with_data_keeps_its_new_version() {
    let Some(sandbox) = host(&quick()) else { return };
    push(&sandbox, &[&web(1, &[]), &plain("exporter", 1, &[]), &plain("cache", 1, &[])]);
    sync(&sandbox, 0, "changed");
    push(&sandbox, &[&web(2, &[]), &service("exporter", "exit 2", &[]), &plain("cache", 2, &[])]);
    let notes = sync(&sandbox, 2, "rolled_back")["notes"].to_string();
    assert!(notes.contains("holds data") && notes.contains("renew rollback app`"), "{notes}");
    assert!(!notes.contains("forward"), "{notes}");
    assert_eq!(["web", "exporter", "cache"].map(|name| version(&sandbox, name)), ["2", "1", "1"]);
    let after = sandbox.ids();
    let run = sandbox.plan_then_sync(2);
    run.assert_actions("cache none quarantined\n exporter none quarantined\n web none settled");
    sandbox.only_changed(&after, &[]);
    push(&sandbox, &[&web(2, &[]), &plain("exporter", 3, &[]), &plain("cache", 2, &[])]);
    sync(&sandbox, 0, "changed");
    sandbox.only_changed(&after, &["cache", "exporter"]);
}

#[test]
fn a_good_service_is_rolled_back_if_related_or_if_on_failure_says_so() {
    let relations = [
        ("depends_on: [db]", None),
        ("environment: {URL: \"tcp://db:1\"}", None),
        ("volumes: [\"../data:/seen:ro\"]", None),
        ("volumes: [\"./conf:/conf:ro\"]", None),
        ("ipc: \"service:db\"", None),
        ("labels: {relation: none}", Some("rollback")),
    ];
    let of_db = ["volumes: [\"../data:/data\", \"./conf:/conf:ro\"]", "ipc: shareable"];
    std::thread::scope(|threads| {
        for (relation, on_failure) in relations {
            threads.spawn(move || {
                let mut settings = quick();
                if let Some(on_failure) = on_failure {
                    settings["on_failure"] = on_failure.into();
                }
                let Some(sandbox) = host(&settings) else { return };
                sandbox.commit(&[("conf/a", "1")], "A file");
                push(&sandbox, &[&plain("db", 1, &of_db), &plain("bad", 1, &[relation])]);
                sync(&sandbox, 0, "changed");
                sandbox.commit(&[("conf/a", "2")], "Another content");
                push(&sandbox, &[&plain("db", 2, &of_db), &service("bad", "exit 2", &[relation])]);
                sync(&sandbox, 2, "rolled_back");
                assert_eq!(version(&sandbox, "db"), "1", "{relation}");
            });
        }
    });
}

/// Deploys version 1 of `web` and `exporter`, and pushes a good `web` with an `exporter` that crashes.
pub fn push_a_migration_with_a_bad_dependent(sandbox: &Sandbox) {
    let relation = ["depends_on: [web]"];
    push(sandbox, &[&web(1, &[]), &plain("exporter", 1, &relation)]);
    sync(sandbox, 0, "changed");
    push(sandbox, &[&web(2, &[]), &service("exporter", "exit 2", &relation)]);
}

#[test]
fn a_good_service_whose_old_version_fails_goes_forward_again() {
    let Some(sandbox) = host(&quick()) else { return };
    push_a_migration_with_a_bad_dependent(&sandbox);
    let notes = sync(&sandbox, 2, "rolled_back")["notes"].to_string();
    assert!(
        notes.contains("web went forward again") && notes.contains("went back: exporter\""),
        "{notes}"
    );
    assert_eq!(["web", "exporter"].map(|name| version(&sandbox, name)), ["2", "1"]);
    sandbox.runs(&["exporter", "web"]);
    let alarm = crate::change::asking::events(&sandbox, "failed").remove(0);
    let started = sandbox.container("web")["State"]["StartedAt"].take();
    let [told, started] =
        [&alarm["ts"], &started].map(|it| it.as_str().expect("a time")[..19].to_owned());
    assert!(alarm["reason"] == "rollback_failed" && told <= started, "it is told at once: {alarm}");
    let after = sandbox.ids();
    sandbox.plan_then_sync(2).assert_actions("exporter none quarantined\n web none settled");
    sandbox.only_changed(&after, &[]);
}

#[test]
fn a_failure_in_probation_spares_a_good_service_with_data() {
    let Some(sandbox) = host(&quick()) else { return };
    push(&sandbox, &[&web(1, &[]), &plain("exporter", 1, &[])]);
    sync(&sandbox, 0, "changed");
    let dies = service("exporter", "until [ -e /dead ]; do sleep 0.2; done; exit 7", &[]);
    push(&sandbox, &[&web(2, &[]), &dies]);
    sync(&sandbox, 0, "changed");
    let before = sandbox.ids();
    sandbox.trigger(&before["exporter"][0], "echo >/dead");
    wait_for("a crash loop", 300, || {
        (sandbox.container("exporter")["RestartCount"].as_u64() >= Some(4)).then_some(())
    });
    sync(&sandbox, 2, "rolled_back");
    sandbox.only_changed(&before, &["exporter"]);
    assert_eq!(version(&sandbox, "exporter"), "1");
}

#[test]
fn a_failed_first_deployment_is_no_release_but_is_restored_if_the_next_is_worse() {
    let Some(sandbox) = host(&quick()) else { return };
    let mount = "volumes: [\"./conf:/conf:ro\"]";
    sandbox.commit(&[("conf/a", "1")], "A file");
    push(&sandbox, &[&plain("web", 1, &[SICK, mount])]);
    let message = sync(&sandbox, 2, "failed")["error"]["message"].to_string();
    assert!(message.contains("not rolled back, because there is no earlier release"), "{message}");
    assert_eq!(sandbox.record()["release"], Value::Null);
    sandbox.commit(&[("conf/a", "2")], "Another content");
    push(&sandbox, &[&service("web", "exit 2", &[mount])]);
    sync(&sandbox, 2, "failed");
    sandbox.runs(&["web"]);
    assert_eq!(version(&sandbox, "web"), "1");
    assert_eq!(sandbox.docker(["exec", &sandbox.ids()["web"][0], "cat", "/conf/a"]), "1");
    push(&sandbox, &[&plain("web", 3, &[mount])]);
    sync(&sandbox, 0, "changed");
    assert_eq!(sandbox.record()["release"], 1);
    sandbox.renew(["rollback", "app"]).expect(1);
    sandbox.settled();
}

#[test]
fn two_bad_first_commits_leave_the_container_for_inspection() {
    let Some(sandbox) = host(&quick()) else { return };
    for script in ["exit 2", "exit 3"] {
        push(&sandbox, &[&service("web", script, &[])]);
        sync(&sandbox, 2, "failed");
        assert_eq!(script_of(&sandbox, "web"), script);
    }
}

#[test]
fn a_first_commit_that_crashes_again_and_again_is_not_restored() {
    let Some(sandbox) = host(&json!({ "verify": { "timeout": "9s", "soak": "8s" } })) else {
        return;
    };
    // It runs most of the time.
    push(&sandbox, &[&service("web", "sleep 4; exit 2", &[])]);
    sync(&sandbox, 2, "failed");
    wait_for("a restart", 60, || {
        (sandbox.container("web")["State"]["Status"] == "running").then_some(())
    });
    push(&sandbox, &[&service("web", "exit 3", &[])]);
    sync(&sandbox, 2, "failed");
    assert_eq!(script_of(&sandbox, "web"), "exit 3");
}

#[test]
fn a_failed_change_that_is_kept_after_a_migration_is_explained_in_every_run() {
    let Some(sandbox) = host(&quick()) else { return };
    let perms =
        |level| format!("  perms: {{image: IMAGES/base:1, command: [\"true\", \"{level}\"]}}\n");
    let awaits = ["depends_on: {perms: {condition: service_completed_successfully}}"];
    push(&sandbox, &[&perms(1), &plain("web", 1, &awaits)]);
    sync(&sandbox, 0, "changed");
    push(&sandbox, &[&perms(2), &service("web", "exit 2", &awaits)]);
    for _ in 0..2 {
        let error = sync(&sandbox, 2, "failed")["error"].to_string();
        assert!(error.contains("not rolled back, because perms ran"), "{error}");
        assert!(error.contains("renew rollback app"), "{error}");
    }
    sandbox.renew(["status"]).shows(&["perms ran"]);
    sandbox.renew(["rollback", "app"]).expect(0);
    assert_eq!(version(&sandbox, "web"), "1");
}

/// Two services mount one file. `good` accepts any content, and `app` exits on "bad".
fn share_a_file(order: [&str; 2], mount_of_good: &str) {
    let Some(sandbox) = host(&quick()) else { return };
    let services = order.map(|name| {
        json!({ "name": name, "compose_files": [format!("{name}/compose.yaml")],
                "compose_project_name": format!("SANDBOX-{name}"), "verify": { "timeout": "6s" } })
    });
    sandbox.config(json!(services));
    let stack = |name, script: &str, mount: &str| {
        let script = format!("cat /s/common.conf >/seen; {script}{IDLE}");
        format!("services:\n{}", service(name, &script, &[&format!("volumes: [\"{mount}:ro\"]")]))
    };
    let good = stack("good", "", mount_of_good);
    let picky = "read it </seen; [ \"$it\" != bad ] || exit 1; ";
    let picky = stack("picky", picky, "../shared/common.conf:/s/common.conf");
    let files = [("good/compose.yaml", &*good), ("app/compose.yaml", &picky)];
    sandbox.commit(&files, "Two stacks");
    let seen = || {
        ["good", "picky"]
            .map(|name| sandbox.docker(["exec", &sandbox.ids()[name][0], "cat", "/seen"]))
    };
    for content in ["one", "two"] {
        sandbox.commit(&[("shared/common.conf", content)], content);
        sync(&sandbox, 0, "changed");
    }
    sandbox.commit(&[("shared/common.conf", "bad")], "Bad for one of them");
    sync(&sandbox, 2, "rolled_back");
    assert_eq!(seen(), ["two", "two"]);
    let after = sandbox.ids();
    sandbox.plan_then_sync(2).assert_actions("good none quarantined\n picky none quarantined");
    sandbox.only_changed(&after, &[]);
    let on_disk = std::fs::read_to_string(sandbox.host.join("shared/common.conf"));
    assert_eq!(on_disk.expect("the file"), "two");

    // The other service gets the file as soon as the failed one accepts it.
    sandbox.commit(&[("app/compose.yaml", &picky.replace("exit 1", "true"))], "Mended");
    sync(&sandbox, 0, "changed");
    assert_eq!(seen(), ["bad", "bad"]);
    sandbox.settled();
}

#[test]
fn a_shared_file_is_rolled_back_for_a_service_that_already_has_it() {
    share_a_file(["good", "app"], "../shared/common.conf:/s/common.conf");
}

#[test]
fn a_shared_file_is_held_back_from_a_service_that_mounts_its_folder() {
    share_a_file(["app", "good"], "../shared:/s");
}

#[test]
fn a_version_that_went_forward_in_probation_is_not_rolled_back_again() {
    let Some(sandbox) = host(&quick()) else { return };
    push(&sandbox, &[&web(1, &[])]);
    sync(&sandbox, 0, "changed");
    let dies = ": 2; echo >/data/new; until [ -e /dead ]; do sleep 0.2; done; exit 7";
    push(&sandbox, &[&service("web", dies, &[OWN_DATA])]);
    sync(&sandbox, 0, "changed");
    for says in ["went forward again", "its old version has failed"] {
        sandbox.trigger(&sandbox.ids()["web"][0], "echo >/dead");
        wait_for("a crash loop", 300, || {
            (sandbox.container("web")["RestartCount"].as_u64() >= Some(4)).then_some(())
        });
        sandbox.renew(["sync", "--json"]).shows(&[says]);
        assert_eq!(version(&sandbox, "web"), "2");
    }
}

#[test]
fn the_command_suggested_for_a_kept_failure_works_after_an_earlier_rollback() {
    let Some(sandbox) = host(&quick()) else { return };
    push(&sandbox, &[&plain("web", 1, &[])]);
    sync(&sandbox, 0, "changed");
    push(&sandbox, &[&service("web", "exit 2", &[])]);
    sync(&sandbox, 2, "rolled_back");
    sandbox.config_without_rollback();
    push(&sandbox, &[&service("web", "exit 3", &[])]);
    assert!(sync(&sandbox, 2, "failed")["error"].to_string().contains("`renew rollback app`"));
    sandbox.renew(["rollback", "app"]).expect(0);
    assert_eq!(version(&sandbox, "web"), "1");
}
