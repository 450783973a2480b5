//! The webhook of a running daemon: real deliveries, hostile ones, and a changing configuration.

use std::io::Write;
use std::net::{TcpListener, TcpStream};

use serde_json::json;

use crate::support::http::{Answer, SECRET, ask, connect, signature};
use crate::support::{Sandbox, free_address, wait_for};

/// A push as Gitea 1.25 sent it, byte for byte.
const GITEA: &str = include_str!("../../fuzz/corpus/webhook/gitea-1.25");
const HOOK: &str = "POST /hook/app";

fn count(sandbox: &Sandbox, result: &str) -> f64 {
    sandbox.metric(&format!("renew_webhook_requests_total{{result=\"{result}\"}}"))
}

fn wait_for_changes(sandbox: &Sandbox, count: f64) {
    let series = r#"renew_runs_total{service="app",result="changed"}"#;
    wait_for("the change", 300, || (sandbox.metric(series) == count).then_some(()));
}

fn push(sandbox: &Sandbox, image: &str) {
    sandbox.publish(image);
    let stack = format!("services:\n  web:\n    image: IMAGES/{image}\n");
    sandbox.commit(&[("compose.yaml", &stack)], "A version");
}

#[test]
fn a_delivery_deploys_and_hostile_requests_are_only_counted() {
    let Some(sandbox) = Sandbox::open() else { return };
    let (daemon, address) = sandbox.start_listening();
    push(&sandbox, "web:1");
    assert_eq!(Answer::exchange(connect(address), GITEA).status, 202);
    wait_for_changes(&sandbox, 1.0);
    sandbox.runs(&["web"]);

    push(&sandbox, "web:2");
    let traces = || {
        let runs = sandbox.control("GET /status", "").json()["daemon"]["services"][0].take();
        (runs, sandbox.control("GET /events", "").body)
    };
    let before = wait_for("the end", 60, || Some(traces()).filter(|it| it.0["running"].is_null()));
    let forged = GITEA.replace("refs/heads/main", "refs/heads/evil");
    for (request, status) in [
        (GITEA.to_owned(), 409),
        (GITEA.replace("/hook/app", "/hook/app/"), 409),
        (GITEA.replace("-Delivery: ", "-Delivery: x"), 409),
        (GITEA.replace("X-Hub-Signature-256", "X-Other"), 409),
        (GITEA.replace("/hook/app", "/hook/other"), 404),
        (GITEA.replace("/hook/app", "/services/app/sync"), 404),
        (forged.replace("/hook/app", "/hook/other"), 401),
        (GITEA.replace("Content-Length: ", "Content-Length: 9999"), 413),
        ("\u{16}\u{3}\u{1}".to_owned(), 400),
    ] {
        assert_eq!(Answer::exchange(connect(address), &request).status, status, "{request:.200}");
    }
    let mut slow: Vec<TcpStream> = Vec::new();
    for number in 0..100 {
        slow.push(connect(address));
        slow[number].write_all(&GITEA.as_bytes()[..20 + 50 * number]).expect("a beginning");
    }
    for _ in 0..200 {
        assert_eq!(Answer::exchange(connect(address), &forged).status, 401);
    }
    assert_eq!(traces(), before);

    assert_eq!(ask(address, "POST /hook", &signature("2"), "2").json()["services"], json!(["app"]));
    wait_for_changes(&sandbox, 2.0);
    assert_eq!(Answer::exchange(&slow[0], "").status, 408);
    assert!(count(&sandbox, "slow") >= 36.0, "at most 64 connections are kept");
    let counts = ["accepted", "replayed", "forged", "oversized", "not_found", "invalid"];
    assert_eq!(counts.map(|result| count(&sandbox, result)), [2.0, 4.0, 201.0, 1.0, 2.0, 1.0]);

    let flood = (0..1000).map(|event| {
        let fields = format!("X-Gitlab-Token: {SECRET}\r\nX-Gitlab-Event-UUID: {event}\r\n");
        ask(address, HOOK, &fields, "{}").status
    });
    assert!(flood.take_while(|status| *status == 202).count() >= 29);
    assert_eq!(count(&sandbox, "limited"), 1.0);
    daemon.terminate();
    let log = daemon.finish().expect(0).stderr;
    assert!(!log.contains(SECRET) && log.lines().count() < 100, "{log}");
}

#[test]
fn the_listener_follows_the_configuration_and_reports_why_it_cannot_start() {
    let Some(sandbox) = Sandbox::open() else { return };
    let (_daemon, first) = sandbox.start_listening();
    sandbox.write("secret", &SECRET.replace("tests", "other"));
    assert_eq!(ask(first, HOOK, &signature(""), "").status, 401);
    sandbox.write("secret", "");
    assert_eq!(ask(first, HOOK, "X-Gitlab-Token: \r\n", "").status, 503);

    let (second, taken) = (free_address(), TcpListener::bind("127.0.0.1:0").expect("a port"));
    for (listen, reason) in [
        (json!({ "address": second, "secret_file": "secret" }), "webhook_secret"),
        (json!({ "address": taken.local_addr().expect("an address"), "page": true }), "listen"),
    ] {
        sandbox.amend_config(|config| config["listen"] = listen);
        assert_eq!(sandbox.control("POST /reload", "").status, 200);
        wait_for(reason, 60, || {
            let status = sandbox.control("GET /status", "").json();
            status["needs_human"].as_array()?.iter().find(|it| it["reason"] == reason).map(drop)
        });
    }
    sandbox.amend_config(|config| config["listen"] = json!({ "address": second, "metrics": true }));
    sandbox.control("POST /reload", "");
    wait_for("the new address", 60, || TcpStream::connect(second).ok());
    assert!(TcpStream::connect(first).is_err());
    let head = ask(second, "HEAD /metrics", "", "");
    assert_eq!((head.status, head.body.as_str()), (200, ""));
    let routes = ["GET /metrics", "GET /", "GET /status", HOOK];
    assert_eq!(routes.map(|line| ask(second, line, "", "").status), [200, 404, 404, 404]);
    assert_eq!(ask(second, "GET /metrics", "Host: rebound.example\r\n", "").status, 403);
    assert_eq!(sandbox.metric(r#"renew_component_up{component="listener"}"#), 1.0);
}
