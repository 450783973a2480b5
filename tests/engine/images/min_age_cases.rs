//! `image_min_age` beside other users of a tag, failures, and the ways around it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::json;

use super::aging_host::{defers, let_pass, running, set_level, stack};
use super::registries::answer;
use crate::chaos::Traps;
use crate::faults::killed_in_remedy::at_each_point;
use crate::support::{Front, Sandbox, Turn, wait_for};

fn pull_by_hand(sandbox: &Sandbox) {
    sandbox.docker(["pull", "-q", &sandbox.fill("IMAGES/web:1")]);
}

fn remove_container(sandbox: &Sandbox) {
    sandbox.remove_by_force(&sandbox.ids()["web"][0]);
}

#[test]
fn an_image_that_somebody_else_has_pulled_waits_too() {
    let Some(sandbox) = running() else { return };
    sandbox.publish("web:1");
    pull_by_hand(&sandbox);
    defers(&sandbox);
    set_level(&sandbox, "two");
    sandbox.plan_then_sync(0).assert_actions("web recreate config");
    assert_eq!(sandbox.version("web"), "web:1 push 1");
    sandbox.registry_down();
    remove_container(&sandbox);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(sandbox.version("web"), "web:1 push 1", "also while the registry is down");
    sandbox.registry_up();

    // It is withdrawn, and keeps the local tag until its successor has been pulled.
    sandbox.publish("web:1");
    defers(&sandbox);
    let_pass(&sandbox, 60);
    remove_container(&sandbox);
    sandbox.plan_then_sync(0).assert_actions("web start missing");
    assert_eq!(sandbox.version("web"), "web:1 push 1");
    sandbox.plan_then_sync(0).assert_actions("web recreate image");
    assert_eq!(sandbox.version("web"), "web:1 push 3");
    sandbox.settled();
}

#[test]
fn a_tag_that_moves_back_to_the_running_image_ends_the_wait() {
    let Some(sandbox) = running() else { return };
    let publish = |version| sandbox.publish_for_two("web:1", version, version);
    publish("good");
    sandbox.renew(["sync", "--now"]).expect(0);
    let before = sandbox.ids();
    publish("withdrawn");
    pull_by_hand(&sandbox);
    defers(&sandbox);
    publish("good");
    sandbox.plan_then_sync(0).assert_actions("web none settled");
    sandbox.only_changed(&before, &[]);
    let tagged =
        sandbox.docker(["image", "inspect", "-f", "{{.Id}}", &sandbox.fill("IMAGES/web:1")]);
    assert_eq!(sandbox.container("web")["Image"], tagged, "an `up` by hand is safe again");
}

#[test]
fn each_compose_service_has_its_own_age() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.config(json!([{ "name": "app", "compose_files": ["compose.yaml"],
        "per_service": { "web": { "image_min_age": "1h" } } }]));
    sandbox.publish("web:1");
    let both = format!("{}  canary:\n    image: IMAGES/web:1\n", stack("IMAGES/web:1", "one", 0));
    sandbox.commit(&[("compose.yaml", &both)], "Both");
    sandbox.renew(["sync"]).expect(0);
    sandbox.publish("web:1");
    sandbox.plan_then_sync(0).assert_actions("canary recreate image\nweb none deferred");
    sandbox.plan_then_sync(0).assert_actions("canary none settled\nweb none deferred");
    assert_eq!(sandbox.version("web"), "web:1 push 1");
    let_pass(&sandbox, 60);
    sandbox.plan_then_sync(0).assert_actions("canary none settled\nweb recreate image");
    assert_eq!(sandbox.version("web"), "web:1 push 2");
    sandbox.settled();
}

#[test]
fn a_person_and_git_need_not_wait() {
    let Some(sandbox) = running() else { return };
    sandbox.publish("web:1");
    defers(&sandbox);
    sandbox.renew(["sync", "--now"]).expect(0);
    assert_eq!(sandbox.version("web"), "web:1 push 2");
    sandbox.settled();

    sandbox.publish("web:1");
    sandbox.compose(["pull", "-q"]);
    sandbox.compose(["up", "-d"]);
    sandbox.plan_then_sync(0).assert_actions("web none settled");
    sandbox.settled();
    assert_eq!(sandbox.version("web"), "web:1 push 3");

    sandbox.publish("web:2");
    sandbox.commit(&[("compose.yaml", &stack("IMAGES/web:2", "one", 0))], "Another tag");
    sandbox.plan_then_sync(0).assert_actions("web recreate image");
    sandbox.renew(["rollback", "app"]).expect(0);
    assert!(sandbox.version("web").starts_with("web:1 "));
}

#[test]
fn a_failure_is_rolled_back_and_stays_in_quarantine_during_a_wait() {
    let Some(sandbox) = running() else { return };
    sandbox.commit(&[("compose.yaml", &stack("IMAGES/web:1", "one", 2))], "Its next image is bad");
    sandbox.renew(["sync"]).expect(0);
    sandbox.publish("web:1");
    let run = sandbox.renew(["sync", "--now", "--json"]).expect(2);
    assert_eq!(run.json()["services"][0]["result"], "rolled_back", "{run}");
    let before = sandbox.ids();
    sandbox.plan_then_sync(2).assert_actions("web none quarantined");
    // The fix has to age, and the local tag still names the bad image.
    sandbox.publish("web:1");
    defers(&sandbox);
    sandbox.only_changed(&before, &[]);

    set_level(&sandbox, "bad");
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    assert!(sandbox.has_env("web", "LEVEL=one"));
    assert_eq!(sandbox.version("web"), "web:1 push 1");
    sandbox.plan_then_sync(2).assert_actions("web none quarantined");
}

#[test]
fn a_tag_that_never_rests_is_reported_once() {
    let Some(sandbox) = running() else { return };
    let notices = || std::fs::read_to_string(sandbox.state().join("events.jsonl")).expect("events");
    for _ in 0..4 {
        sandbox.publish("web:1");
        assert!(!defers(&sandbox).contains("has not kept"));
        let_pass(&sandbox, 50);
    }
    for _ in 0..2 {
        sandbox.publish("web:1");
        assert!(defers(&sandbox).contains("has not kept one image for 1h"));
    }
    sandbox.renew(["status"]).expect(0).shows(&["has not kept one image"]);
    assert_eq!(notices().matches("\"reason\":\"image_too_new\"").count(), 1, "{}", notices());
}

#[test]
fn the_aged_digest_is_pulled_and_the_wait_costs_no_request() {
    let Some(sandbox) = running() else { return };
    let is_deleted = Arc::new(AtomicBool::new(false));
    let deleted = Arc::clone(&is_deleted);
    let front =
        Front::tcp(&sandbox.registry_address(), move |_, _| match deleted.load(Ordering::SeqCst) {
            true => answer("404 Not Found", "", "{}"),
            false => Turn::Pass,
        });
    let image = format!("{}/SANDBOX/web:1", front.address);
    sandbox.commit(&[("compose.yaml", &stack(&image, "one", 0))], "Through the proxy");
    sandbox.renew(["sync"]).expect(0);
    let by_digest = sandbox.publish("web:1");
    let requests = || {
        let before = front.asked().len();
        sandbox.renew(["sync"]).expect(0);
        front.asked().split_off(before)
    };
    assert_eq!(requests().len(), 1);
    // A tag that was deleted in between has not been the same all the time.
    let_pass(&sandbox, 60);
    is_deleted.store(true, Ordering::SeqCst);
    requests();
    is_deleted.store(false, Ordering::SeqCst);
    defers(&sandbox);

    let_pass(&sandbox, 60);
    let mut downloads = requests();
    downloads.retain(|line| line.to_lowercase().starts_with("get") && line.contains("/manifests/"));
    let digest = by_digest.split('@').next_back().expect("a digest");
    assert!(downloads.len() == 1 && downloads[0].contains(digest), "{downloads:?}");
    assert_eq!(sandbox.version("web"), "web:1 push 2");
}

/// The daemon's last answer of the registry is older than the end of the wait.
#[test]
fn a_daemon_asks_again_before_it_takes_an_image() {
    let Some(sandbox) = running() else { return };
    sandbox.amend_config(|config| {
        config["services"][0]["image_min_age"] = json!("20s");
        config["services"][0]["schedule"] = json!("@every 1s");
        config["run_on_start"] = json!(true);
    });
    let withdrawn = sandbox.publish("web:1");
    let daemon = sandbox.start_renew(["run"]);
    wait_for("the wait", 120, || sandbox.record()["images"]["tags"].as_object().map(drop));
    sandbox.publish("web:1");
    let version =
        || sandbox.try_docker(["exec", &sandbox.fill("SANDBOX-web-1"), "cat", "/VERSION"]);
    wait_for("the successor", 300, || version().stdout.contains("push 3").then_some(()));
    daemon.terminate();
    let said = daemon.finish().expect(0).stderr;
    assert_eq!(said.matches("pulled ").count(), 1, "{said}");
    assert_ne!(sandbox.try_docker(["image", "inspect", &withdrawn]).code, 0);
}

#[test]
fn a_base_image_ages_too() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.config(json!([{ "name": "app", "compose_files": ["compose.yaml"], "build": true,
        "image_min_age": "1h" }]));
    sandbox.publish("base:1");
    let stack = "services:\n  web:\n    build: web\n";
    let dockerfile = "FROM IMAGES/base:1\nENV A=1\n";
    sandbox.commit(&[("compose.yaml", stack), ("web/Dockerfile", dockerfile)], "Built");
    sandbox.renew(["sync"]).expect(0);
    sandbox.publish("base:1");
    defers(&sandbox);
    sandbox.commit(&[("web/Dockerfile", &dockerfile.replace("A=1", "A=2"))], "Another source");
    sandbox.plan_then_sync(0).assert_actions("web recreate build");
    assert_eq!(sandbox.version("web"), "base:1 push 1");
    let_pass(&sandbox, 60);
    sandbox.plan_then_sync(0).assert_actions("web recreate build");
    assert_eq!(sandbox.version("web"), "base:1 push 2");
    sandbox.settled();
}

#[test]
fn pre_script_gets_the_new_digests() {
    let Some(sandbox) = running() else { return };
    sandbox.amend_config(|config| config["services"][0]["pre_script"] = json!("check.sh"));
    // The name is split, because the sandbox would fill in its second half.
    let script = "#!/bin/sh\necho \"[$(printenv RENEW_IMAGE'S')]\"; exit 1\n";
    sandbox.commit(&[("check.sh", script)], "A check");
    set_level(&sandbox, "two");
    assert!(sandbox.plan_then_sync(3).trouble().message.ends_with("[]"));
    let image = sandbox.publish("web:1");
    let said = sandbox.renew(["sync", "--now"]).expect(3);
    assert!(said.stderr.contains(&sandbox.fill(&format!("[SANDBOX web {image}]"))), "{said}");
}

#[test]
fn an_image_that_was_pulled_by_its_digest_is_pruned() {
    let Some(sandbox) = running() else { return };
    let mut pulled = Vec::new();
    for _ in 0..3 {
        pulled.push(sandbox.publish("web:1"));
        sandbox.renew(["sync"]).expect(0);
        let_pass(&sandbox, 60);
        sandbox.renew(["sync"]).expect(0);
    }
    let is_here = |image: &String| sandbox.try_docker(["image", "inspect", image]).code == 0;
    assert_eq!(pulled.iter().map(is_here).collect::<Vec<_>>(), [false, true, true]);
}

/// The pull by digest and the move of the tag are two effects. `make chaos` runs every point.
#[test]
fn an_aged_image_is_deployed_after_any_kill() {
    at_each_point(&|point| {
        let Some(sandbox) = running() else { return false };
        let traps = Traps::install(&sandbox, None);
        sandbox.amend_config(|config| config["docker"] = json!({ "host": traps.engine() }));
        sandbox.publish("web:1");
        sandbox.renew(["sync"]).expect(0);
        let_pass(&sandbox, 60);
        let killed = traps.sync_with_fault(&sandbox, point);
        let [first, second] = [(); 2].map(|()| sandbox.renew(["sync", "--json"]));
        let log = format!("{point}\n{}\n{first}\n{second}", killed.output);
        assert_eq!(second.json()["services"][0]["result"], "ok", "{log}");
        assert_eq!(
            (&*sandbox.version("web"), sandbox.containers().len()),
            ("web:1 push 2", 1),
            "{log}"
        );
        killed.reached
    });
}

#[test]
fn a_dependent_waits_while_the_image_of_its_dependency_ages() {
    let Some(sandbox) = running() else { return };
    sandbox.publish("front:1");
    let both =
        stack("IMAGES/web:1", "one", 0) + "  front: {image: 'IMAGES/front:1', depends_on: [web]}\n";
    sandbox.commit(&[("compose.yaml", &both)], "A front");
    sandbox.renew(["sync"]).expect(0);
    sandbox.publish("front:1");
    for _ in 0..2 {
        sandbox.publish("web:1");
        sandbox.plan_then_sync(0).assert_actions("front none deferred\n web none deferred");
        let_pass(&sandbox, 61);
    }
    sandbox.plan_then_sync(0).assert_actions("front recreate image\n web recreate image");
}
