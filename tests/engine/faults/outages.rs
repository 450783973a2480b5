//! An unreachable remote, registry or engine, a missing image, and local work in the way of a checkout.

use crate::support::Sandbox;
use crate::{THREE, three_running};

#[test]
fn a_host_without_its_remote_still_heals() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    sandbox.remote_down();
    sandbox.remove_by_force(&before["web"][0]);
    sandbox.plan_then_sync(1).assert_actions(
        "
        cache  none   settled
        db     none   settled
        web    start  missing
    ",
    );
    sandbox.runs(&["cache", "db", "web"]);
    sandbox.only_changed(&before, &["web"]);
}

#[test]
fn a_registry_that_does_not_answer_is_no_drift() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    sandbox.registry_down();
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &[]);
    sandbox.registry_up();
    sandbox.settled();
}

#[test]
fn an_image_that_is_not_there_stops_nothing() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    sandbox.commit(&[("compose.yaml", &THREE.replace("web:1", "web:none"))], "A bad tag");
    sandbox.plan_then_sync(2).result("app", "failed");
    sandbox.only_changed(&before, &[]);
    sandbox.runs(&["cache", "db", "web"]);
    sandbox.commit(&[("compose.yaml", THREE)], "The old tag again");
    sandbox.plan_then_sync(0).result("app", "ok");
    sandbox.only_changed(&before, &[]);
    sandbox.settled();
}

#[test]
fn an_unreachable_engine_is_reported_with_its_address() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    let nowhere = format!("unix://{}", sandbox.root().join("no.sock").display());
    let output = sandbox.renew_with(["sync"], &[("DOCKER_HOST", &nowhere)]).expect(2);
    assert!(output.stderr.contains("no.sock"), "the engine must be named\n{output}");
    sandbox.only_changed(&before, &[]);
    sandbox.settled();
}

#[test]
fn an_untracked_file_in_the_way_blocks_the_checkout_but_not_healing() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    let stray = format!("{}/notes", sandbox.fill("SANDBOX"));
    sandbox.write(&stray, "somebody's own words\n");
    sandbox.commit(
        &[("compose.yaml", &THREE.replace("web:1", "web:2")), ("notes", "other words\n")],
        "Notes, and another web",
    );
    sandbox.docker(["kill", &before["db"][0]]);
    let run = sandbox.plan_then_sync(1);
    run.assert_actions(
        "
        cache  none   settled
        db     start  stopped
        web    none   settled
    ",
    );
    sandbox.only_changed(&before, &[]);
    let kept = std::fs::read_to_string(sandbox.root().join(&stray)).expect("the file");
    assert_eq!(kept, "somebody's own words\n");
    std::fs::remove_file(sandbox.root().join(&stray)).expect("to remove it");
    sandbox.publish("web:2");
    sandbox.plan_then_sync(0).assert_actions(
        "
        cache  none      settled
        db     none      settled
        web    recreate  image
    ",
    );
    sandbox.only_changed(&before, &["web"]);
    sandbox.settled();
}

#[test]
fn local_edits_are_saved_before_the_file_is_reset() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    let host = sandbox.root().join(sandbox.fill("SANDBOX"));
    let edited = sandbox.fill(THREE).replace("cache:1", "cache:9");
    std::fs::write(host.join("compose.yaml"), edited).expect("an edit");
    let plan = sandbox.renew(["plan"]).expect(0);
    assert!(plan.stdout.contains("note: compose.yaml was edited in "), "{plan}");
    sandbox.plan_then_sync(0);
    sandbox.only_changed(&before, &[]);
    let refs = sandbox.git(&host, &["for-each-ref", "--format=%(refname)", "refs/renew/saved"]);
    let saved = sandbox.git(&host, &["show", &format!("{}:compose.yaml", refs.trim())]);
    assert!(saved.contains("cache:9"), "{saved}");
    assert_eq!(sandbox.git(&host, &["status", "--porcelain"]), "");
    sandbox.settled();

    // `status` lists the saved work until its reference is deleted, with a command that shows it.
    let status = sandbox.renew(["status", "--json"]).expect(0).json();
    assert_eq!(status["put_aside"][0]["reference"], refs.trim());
    assert_eq!(status["put_aside"][0]["edited"][0], "compose.yaml");
    // A kill or a lost state leaves a reference that is not in the list.
    std::fs::remove_file(sandbox.state().join("put-aside.json")).expect("the list");
    sandbox.renew(["sync"]).expect(0);
    let again = sandbox.renew(["status", "--json"]).expect(0).json();
    for key in ["reference", "edited", "tree"] {
        assert_eq!(again["put_aside"][0][key], status["put_aside"][0][key]);
    }
    sandbox.settled();
    let shown = sandbox.renew(["status"]).expect(0).stdout.replace("\n     ", "");
    let command = shown.split("-> `git -C ").nth(1).and_then(|rest| rest.split('`').next());
    let words: Vec<&str> = command.expect("a command").split_whitespace().collect();
    assert!(sandbox.git(&host, &words[1..]).contains("cache:9"), "{shown}");
    sandbox.git(&host, &["update-ref", "-d", refs.trim()]);
    let status = sandbox.renew(["status"]).expect(0);
    assert!(!status.stdout.contains("Put aside"), "{status}");
}

/// The warning names the container that mounts the file. Each distinct content is saved.
#[test]
fn a_container_that_keeps_writing_a_tracked_file_causes_no_warning() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let stack = "services:\n  web:\n    image: IMAGES/web:1\n    volumes: [\"./conf:/conf\"]\n  db: {image: IMAGES/web:1}\n";
    sandbox.commit(&[("compose.yaml", stack), ("conf/settings", "0\n")], "Begin");
    sandbox.plan_then_sync(0);
    let before = sandbox.ids();
    let host = sandbox.root().join(sandbox.fill("SANDBOX"));
    for content in ["1", "2", "2"] {
        sandbox.docker([
            "exec",
            &before["web"][0],
            "sh",
            "-c",
            &format!("echo {content} > /conf/settings"),
        ]);
        let run = sandbox.renew(["sync"]).expect(0);
        assert!(!run.stderr.contains("WARN"), "{run}");
        let kept = std::fs::read_to_string(host.join("conf/settings")).expect("the file");
        assert_eq!(kept.trim(), content);
    }
    assert_eq!(sandbox.git(&host, &["for-each-ref", "refs/renew/saved"]), "");
    sandbox.only_changed(&before, &[]);
}
