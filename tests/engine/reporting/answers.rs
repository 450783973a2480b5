//! `status`, the daemon's routes and `renew wait` say whether the newest commit runs and works.

use serde_json::json;

use super::shop_and_blog::{
    answers, crash, in_verification, pass, push, push_file, running, stack, status, status_with,
};
use crate::change::asking::closed_window;
use crate::fixtures::shell;
use crate::support::http::{ask, ask_once};
use crate::support::{Front, Sandbox, Turn, text, wait_for};

const GREEN: &str = "success: blog matches healthy, shop matches healthy";

fn exit_code_now(sandbox: &Sandbox) -> i32 {
    sandbox.renew(["wait", "--timeout", "0s"]).code
}

#[test]
fn a_deployment_is_followed_through_a_kill_a_failure_and_its_fix() {
    let Some(sandbox) = running(json!({})) else { return };
    assert_eq!(answers(&status(&sandbox)), GREEN);
    let bad = push(&sandbox, "shop", 2);
    sandbox
        .writes_nothing(|| assert_eq!(exit_code_now(&sandbox), 4, "the host has not fetched it"));

    let waiting = sandbox.start_renew(["wait", "--json", "--commit", &bad[..10]]);
    let sync = sandbox.start_renew(["sync"]);
    let during = in_verification(&sandbox);
    assert_eq!(answers(&during), "pending: blog matches healthy, shop deploying starting");
    assert_eq!(during["services"][1]["state"], "unverified");
    let shown = sandbox.renew(["status", "--check"]).expect(0).shows(&["is pending", " s left"]);
    assert!(!shown.stdout.contains("up -d"), "{shown}");
    waiting.wait_for_log("verifying shop");

    sync.kill_alone();
    let after_kill = status(&sandbox);
    assert_eq!(answers(&after_kill), "pending: blog matches healthy, shop waiting starting");
    assert_eq!(after_kill["services"][1]["deployment"], json!(null));
    assert_eq!(after_kill["services"][1]["state"], "unverified");

    crash(&sandbox, "shop", 2);
    status_with(&sandbox, "shop waiting crashing");
    sandbox.renew(["sync"]).expect(2);
    let ended = waiting.finish().expect(2).json();
    assert_eq!(answers(&ended), "failure: blog matches healthy, shop failed healthy");
    sandbox.renew(["wait", "blog"]).expect(0);

    push(&sandbox, "shop", 3);
    std::thread::scope(|threads| {
        let log = sandbox.root().join("screen");
        let screen = log.display().to_string();
        let verdict = sandbox.root().join("verdicts/shop-3.good");
        threads.spawn(move || {
            let is_drawn = |text: &String| text.contains(" s): verifying shop: waiting for");
            wait_for("the line", 300, || std::fs::read_to_string(&log).ok().filter(is_drawn));
            std::fs::write(verdict, "").expect("a verdict");
        });
        sandbox.on_terminal((100, 30), "sync", &[("TERM", "xterm"), ("SCREEN", &screen)]).expect(0);
    });
    sandbox.renew(["wait", "--commit", &bad]).expect(0).shows(&["as part of", "both services run"]);
}

#[test]
fn only_a_commit_that_touches_a_service_takes_its_answer_away() {
    let Some(sandbox) = running(json!({})) else { return };
    let after = |files: &[(&str, &str)]| {
        sandbox.commit(files, "Change a file");
        sandbox.renew(["sync", "blog"]).expect(0);
        answers(&status(&sandbox))
    };
    assert_eq!(after(&[("README", "1"), ("shop/README", "1")]), GREEN);
    for file in [("shop/compose.override.yaml", "services: {}"), ("shop/.env", "A=1")] {
        assert_eq!(after(&[file]), "pending: blog matches healthy, shop not_compared healthy");
        sandbox.renew(["sync"]).expect(0);
    }

    sandbox.amend_config(|config| config["services"][0]["windows"] = json!(closed_window()));
    sandbox.publish("web:latest");
    sandbox.renew(["sync"]).expect(0);
    sandbox.renew(["status"]).shows(&[" runs: ", "its new image waits for its window"]);
    push(&sandbox, "shop", 2);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(after(&[("README", "2")]), "pending: blog matches healthy, shop waiting healthy");
    sandbox.renew(["wait", "--timeout", "1s"]).expect(4).shows(&["shop waits for its window"]);
    sandbox.renew(["pause", "shop"]).expect(0);
    sandbox.renew(["wait"]).expect(3).shows(&["renew resume shop"]);

    sandbox.commit(&[("blog/compose.yaml", "services: [")], "Break the file");
    sandbox.renew(["sync"]).expect(1);
    sandbox.renew(["wait"]).expect(2).shows(&["blog has failed"]);
    sandbox.renew(["wait", "shpo"]).expect(1);
    sandbox.renew(["wait", "--commit", "HEAD"]).expect(64);
}

#[test]
fn health_comes_from_the_engine_and_is_unknown_while_that_hangs() {
    let Some(sandbox) = running(json!({})) else { return };
    let socket = sandbox.root().join("engine.sock");
    let engine = Front::unix(&socket, sandbox.engine_socket().as_ref(), |_, _| Turn::Pass);
    sandbox.amend_config(|it| {
        it["docker"] = json!({ "host": format!("unix://{}", socket.display()) })
    });
    let (_daemon, address) = sandbox.start_listening();
    let summary_with = |words: &str| {
        let summary = || ask_once(address, "GET /summary", "", "").json();
        wait_for(words, 300, || Some(summary()).filter(|it| answers(it) == words))
    };
    summary_with(GREEN);

    sandbox.writes_nothing(|| {
        shell(&sandbox, "rm verdicts/shop-1.good; docker stop SANDBOX-blog-blog-1");
        let summary = summary_with("failure: blog matches stopped, shop matches unhealthy");
        assert_eq!((&summary["running"], &summary["needs_human"]), (&json!(0), &json!(0)));
        let page = ask(address, "GET /", "", "").body;
        assert!(page.contains("<h1>0 of 2 services as declared, 1 not working"), "{page}");
        assert_eq!(exit_code_now(&sandbox), 2);
        sandbox.remove_by_force("SANDBOX-shop-shop-1");
        sandbox.renew(["metrics"]).shows(&[r#"compose_service="shop",health="down"} 1"#]);
    });

    engine.be_silent(true);
    summary_with("pending: blog matches unknown, shop matches unknown");
    let n_unanswered = engine.unanswered();
    for route in ["GET /", "GET /metrics", "GET /summary"].repeat(4) {
        assert_eq!(ask_once(address, route, "", "").status, 200);
    }
    assert!(engine.unanswered() < n_unanswered + 4, "the requests share a look");
}

#[test]
fn a_dropped_container_and_a_volume_that_differs_are_warnings() {
    let Some(sandbox) = running(json!({})) else { return };
    let with_share = |folder: &str| {
        shell(&sandbox, &format!("mkdir {folder}"));
        let options = json!({ "type": "none", "o": "bind", "device": sandbox.root().join(folder) });
        let mut file = stack("shop", 1);
        file["volumes"] = json!({ "share": { "driver_opts": options } });
        file["services"]["shop"]["volumes"]
            .as_array_mut()
            .expect("a list")
            .push(json!("share:/share"));
        file
    };
    let warnings = || status(&sandbox)["warnings"].as_array().expect("a list").clone();
    let reasons = || Vec::from_iter(warnings().iter().map(|it| text(it, "/reason").to_owned()));
    sandbox.amend_config(|config| config["defaults"]["remove_orphans"] = json!(false));
    let mut first = with_share("old");
    first["services"]["worker"] = stack("worker", 1)["services"]["worker"].take();
    pass(&sandbox, "worker", 1);
    push_file(&sandbox, "shop", &first);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(reasons(), [""; 0]);

    push_file(&sandbox, "shop", &with_share("new"));
    sandbox.renew(["sync"]).expect(3);
    sandbox.renew(["wait"]).expect(3).shows(&["renew accept shop"]);
    sandbox.renew(["accept", "shop"]).expect(0);
    assert_eq!(exit_code_now(&sandbox), 4, "the next run is enough");
    sandbox.renew(["status"]).shows(&["was accepted", "sync shop"]);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(answers(&status(&sandbox)), GREEN);
    assert_eq!(reasons(), ["orphan", "volume_differs"]);

    shell(&sandbox, text(&warnings()[0], "/resolution").split('`').nth(1).expect("a command"));
    assert_eq!(reasons(), ["volume_differs"]);
}

#[test]
fn a_change_that_renew_is_told_to_leave_does_not_match() {
    let Some(sandbox) = running(json!({})) else { return };
    sandbox.amend_config(|config| config["services"][0]["recreate_on"] = json!(["files"]));
    sandbox.publish("web:latest");
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(answers(&status(&sandbox)), GREEN);

    sandbox.publish("web:2");
    let mut other_image = stack("shop", 1);
    let image = &mut other_image["services"]["shop"]["image"];
    *image = json!(text(image, "").replace(":latest", ":2"));
    for file in [stack("shop", 2), other_image] {
        push_file(&sandbox, "shop", &file);
        sandbox.renew(["sync"]).expect(0);
        sandbox.renew(["wait", "--timeout", "0s"]).expect(3).shows(&["a recreate by hand"]);
    }
}
