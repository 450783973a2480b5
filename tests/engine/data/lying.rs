//! Copies are safe where they lie, and stay visible.

use std::fs;

use serde_json::json;

use super::store::{
    assert_copies, assert_runs_on, configure, copies, lives, names, places, published, push,
    running, stack, sync, write,
};
use crate::support::{Front, Sandbox, Turn, text, wait_for};

#[track_caller]
fn assert_found_early(sandbox: &Sandbox, words: &str) {
    for command in ["plan", "doctor"] {
        sandbox.renew([command]).shows(&[words]);
    }
}

#[test]
fn plan_and_doctor_find_what_would_spoil_a_copy_before_anything_stops() {
    let Some(sandbox) = running("") else { return };
    let (before, cp) = (lives(&sandbox), sandbox.root().join("bin/cp"));
    std::os::unix::fs::symlink("/bin/busybox", &cp).expect("a link");
    assert_found_early(&sandbox, "coreutils");
    push(&sandbox, "2", "");
    sync(&sandbox, 2, "failed").shows(&["coreutils"]);
    assert_eq!(lives(&sandbox), before);
    fs::remove_file(cp).expect("a link");

    sandbox.commit(&[("compose.yaml", &stack("1", "")), ("files/.gitkeep", "")], "Keep the folder");
    sandbox.renew(["sync"]);
    assert_found_early(&sandbox, "files/.gitkeep");
}

#[test]
fn discard_takes_one_copy_and_refuses_one_that_a_container_reads() {
    let Some(sandbox) = running("") else { return };
    let (mount, image) = (sandbox.fill("SANDBOX_dbdata:/seen:ro"), sandbox.fill("IMAGES/db:1"));
    let reader = sandbox.fill("SANDBOX-reader");
    sandbox.docker(["run", "-d", "--network=none", "--name", &reader, "-v", &mount, &image]);
    push(&sandbox, "bad", "");
    // renew restarts no reader that is paused.
    sandbox.docker(["pause", &reader]);
    sync(&sandbox, 2, "rolled_back");
    sandbox.renew(["status"]).shows(&[&format!("docker restart {reader}")]);
    sandbox.renew(["discard", "app", "--json"]).expect(1).shows(&[&reader]);
    write(&sandbox, "row");
    sandbox.renew(["retry", "app"]).expect(2);
    sandbox.docker(["unpause", &reader]);
    sandbox.renew(["sync"]).expect(2);
    assert_copies(&sandbox, "set_aside", &["1 bad", "1 bad row"]);
    sandbox.renew(["discard", "app", "--copy", "none"]).expect(1);
    sandbox
        .renew(["discard", "app", "--copy", text(&copies(&sandbox, "set_aside")[0], "/id")])
        .expect(0);
    assert_copies(&sandbox, "set_aside", &["1 bad row"]);
}

#[test]
fn status_warns_of_a_build_context_that_would_take_the_copies_in() {
    let built = "  web: { build: . }\n";
    let Some(sandbox) = published() else { return };
    sandbox.amend_config(|config| config["defaults"]["build"] = json!(false));
    for tag in ["1", "2"] {
        push(&sandbox, tag, built);
        sandbox.renew(["sync"]).expect(0);
    }
    sandbox.renew(["status"]).shows(&[".dockerignore", ".renew-data"]);
    sandbox.commit(&[(".dockerignore", "files\r\n**/.renew-data\r\n")], "Ignore the copies");
    sandbox.renew(["sync"]).expect(0);
    let status = sandbox.renew(["status"]);
    assert!(!status.stdout.contains(".dockerignore"), "{status}");
}

#[test]
fn the_copies_of_a_removed_stack_stay_visible_and_its_return_takes_one() {
    let Some(sandbox) = published() else { return };
    let inherited = ["./files", "mounted-by-others"];
    sandbox.config(json!([{ "discover": "apps/*", "on_removed": "down", "snapshot": inherited }]));
    let other = "name: SANDBOX-z\nservices: { z: { image: 'IMAGES/db:1', network_mode: none } }";
    let push = |tag| {
        let files = [
            ("apps/app/compose.yaml", &*stack(tag, "name: SANDBOX\n")),
            ("apps/z/compose.yaml", other),
        ];
        sandbox.commit(&files, "A version");
    };
    for (tag, code, result) in [("1", 0, "changed"), ("bad", 2, "rolled_back")] {
        push(tag);
        sync(&sandbox, code, result);
    }
    let copy = copies(&sandbox, "set_aside").remove(0);
    for line in ["rm -r apps/app", "commit -m Remove", "push"] {
        sandbox.author(line);
    }
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.inspect("db").is_empty());
    sandbox.renew(["status"]).shows(&[text(&copy, "/path")]);
    sandbox.renew(["discard", "app", "--copy", text(&copy, "/id")]).expect(0);
    assert!(!fs::exists(text(&copy, "/path")).expect("a folder"));

    push("bad");
    sync(&sandbox, 2, "failed");
    let snapshot = copies(&sandbox, "snapshot").remove(0);
    assert_eq!(names(text(&snapshot, "/path").as_ref()), "1");
}

#[test]
fn a_start_that_outlives_a_kill_does_not_cost_the_good_copy() {
    let Some(sandbox) = running("") else { return };
    let (socket, engine) = (sandbox.root().join("front.sock"), sandbox.engine_socket());
    let front = Front::unix(&socket, engine.as_ref(), |line, _| {
        while line.contains("/start") {
            std::thread::park();
        }
        Turn::Pass
    });
    sandbox.amend_config(|config| {
        config["docker"] = json!({ "host": format!("unix://{}", front.address) })
    });
    push(&sandbox, "bad", "");
    let cut_off = sandbox.start_renew(["sync"]);
    wait_for("the start", 240, || front.asked().into_iter().find(|line| line.contains("/start")));
    cut_off.kill_alone();
    configure(&sandbox, &json!({}));
    assert_eq!(sandbox.container("db")["State"]["Status"], "created");
    // The engine still calls it created while it migrates.
    for place in places(&sandbox) {
        fs::write(place.join("migrated"), "").expect("a file");
    }
    // Nothing shows who has written those files, so only a person restores the copy.
    sync(&sandbox, 2, "rolled_back").shows(&["--with-data"]);
    sandbox.renew(["rollback", "app", "--with-data"]).expect(0);
    assert_runs_on(&sandbox, "1", "1");
}

/// `RENEW_FORMER=/path/to/renew` lets a real former version take the snapshot.
#[test]
fn a_snapshot_that_does_not_know_its_writers_is_restored() {
    let Some(sandbox) = published() else { return };
    for tag in ["1", "2"] {
        push(&sandbox, tag, "");
        let former = std::env::var("RENEW_FORMER").map(|path| format!("shift; exec {path} \"$@\""));
        sandbox.renew_by_shell(former.as_deref().unwrap_or("exec \"$@\""), ["sync"]).expect(0);
    }
    let mut record = sandbox.record();
    for copy in record["data"]["copies"].as_array_mut().expect("copies") {
        copy.as_object_mut().expect("a copy").remove("writers");
    }
    sandbox.store_record(&record);
    sync(&sandbox, 0, "ok");
    sandbox.renew(["rollback", "app", "--with-data"]).expect(0);
    assert_runs_on(&sandbox, "1", "1");
}
