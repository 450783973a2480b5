//! The push listener: unauthenticated and malformed requests, and runs whose connection or daemon ends.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use std::{fs, thread};

use serde_json::json;

use super::{events, peer, refusal, restart, running, shell, stack};
use crate::support::{Running, Sandbox, run, text, wait_for};

#[test]
fn every_route_but_enrolment_requires_an_operator_certificate() {
    let Some(sandbox) = Sandbox::open() else { return };
    let _daemon = sandbox.start_enrolled();
    for path in [
        "push",
        "plan",
        "rollback",
        "follow",
        "certificate",
        "update-self",
        "runs/1",
        "releases",
        "health",
        "none",
    ] {
        for method in ["GET", "POST"] {
            let answer = sandbox.curl_listener(&format!("/v1/{path}"), &["-X", method]);
            assert_eq!(refusal(answer), "403 certificate_required", "{method} {path}");
        }
    }
    assert_eq!(sandbox.curl_as_operator("/v1/health", &["--tls-max", "1.2"]).0, 0);
    assert_eq!(refusal(sandbox.curl_as_operator("/v1/push", &[])), "405 method");
    assert_eq!(refusal(sandbox.curl_as_operator("/v1/runs/1", &[])), "404 not_found");
    assert_eq!(sandbox.curl_listener("/", &["-H", &format!("X: {}", "x".repeat(20_000))]).0, 431);
    sandbox.invite(&[], &[]);
    assert_eq!(sandbox.curl_listener("/v1/enrol", &["-d", &"x".repeat(5000)]).0, 413);

    run(sandbox.operator("eve", "fleet init ann", &[])).expect(0);
    for (issuer, names, status) in [
        ("ann", "URI:renew://operator/bob", 200),
        ("eve", "URI:renew://operator/bob", 0),
        ("ann", "DNS:ann", 0),
        ("ann", "URI:renew://host/web1", 0),
        ("ann", "URI:renew://operator/", 0),
    ] {
        let script = format!(
            "cd ../ann/renew/fleet; ca=../../../{issuer}/renew/fleet/ca; echo subjectAltName={names} >ext
             openssl req -new -key operator.key -subj /CN=operator@ann |
             openssl x509 -req -CA $ca.crt -CAkey $ca.key -set_serial 1 -extfile ext -out other.crt"
        );
        shell(&sandbox, &script);
        let answer =
            sandbox.curl_listener("/v1/health", &["--cert", "other.crt", "--key", "operator.key"]);
        assert_eq!(answer.0, status, "{names} by {issuer}");
    }
    assert_eq!(
        sandbox.curl_listener("/v1/health", &["--cert", "../../../state/pki/host.pem"]).0,
        0
    );
}

/// A numeric field of proc_pid_status(5).
fn measure(daemon: &Running, name: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{}/status", daemon.pid().as_raw_nonzero()));
    let status = status.expect("a living daemon");
    let value = status.split_once(name).expect("the field").1.split_whitespace().next();
    value.expect("a value").parse().expect("a number")
}

/// Sends a real `ClientHello` with one byte changed, or a handshake message without an end.
fn send_bad_handshake(address: &str, round: usize) -> std::io::Result<()> {
    let mut bytes = Vec::new();
    peer::client().write_tls(&mut bytes)?;
    let at = round % bytes.len();
    bytes[at] ^= 1 << (round % 7);
    if round.is_multiple_of(5) {
        bytes = [&[22, 3, 1, 0x40, 0, 1, 0, 0xff, 0xff][..], &[0; 0x3ffc]].concat().repeat(8);
    }
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(Duration::from_millis(20)))?;
    stream.write_all(&bytes)?;
    stream.read(&mut [0; 1]).map(drop)
}

#[test]
fn a_flood_stops_no_push_and_costs_bounded_memory() {
    let Some((sandbox, daemon)) = running() else { return };
    let daemon =
        restart(&sandbox, daemon, |config| config["defaults"]["schedule"] = json!("@every 2s"));
    sandbox.as_operator("push web1").expect(0);
    let (address, before) = (sandbox.push_address(), measure(&daemon, "VmHWM:"));
    let socket_address = address.parse().expect("an address");
    let connect = |_| TcpStream::connect_timeout(&socket_address, Duration::from_secs(1));
    let silent: Vec<_> =
        (0..500).map(connect).collect::<Result<_, _>>().expect("space in the listen backlog");
    sandbox.draft("compose.yaml", &stack("b"));
    let push = Running::start(sandbox.operator("ann", "push web1 --json", &[]));
    let rounds = AtomicUsize::new(0);
    thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| {
                while let round @ ..1000 = rounds.fetch_add(1, Ordering::SeqCst) {
                    let _ = send_bad_handshake(&address, round);
                    assert!(measure(&daemon, "Threads:") < 70, "fewer threads than callers");
                }
            });
        }
        sandbox.wait_for_runs(2);
    });
    push.finish().hosts_are(&["changed"]);
    let growth_kb = measure(&daemon, "VmHWM:") - before;
    assert!(growth_kb < 16 << 10, "{growth_kb} kB more");
    drop(silent);
    daemon.terminate();
    let log = daemon.finish().expect(0).stderr;
    assert!(log.lines().count() < 50 && !log.contains("bug"), "{log}");
}

#[test]
fn the_listener_retries_a_port_that_is_taken() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.takes_pushes();
    let rival = TcpListener::bind(sandbox.push_address()).expect("the port");
    let daemon = sandbox.start_renew(["run"]);
    daemon.wait_for_log("cannot listen for pushes");
    drop(rival);
    daemon.wait_for_log("listening for pushes");
}

/// Drafts a release that is healthy once the file `go` exists in the container.
fn draft_slow(sandbox: &Sandbox, release: &str) {
    let check = "    healthcheck: {test: [CMD, cat, /go], interval: 1s, start_period: 5m}\n";
    sandbox.draft("compose.yaml", &(stack(release) + check));
}

fn make_healthy(sandbox: &Sandbox, release: &str) {
    let script = format!(
        "docker exec {}-web-1 sh -c '[ $RELEASE = {release} ] && echo >/go && echo yes' || :",
        sandbox.id
    );
    wait_for("the container", 300, || (shell(sandbox, &script) == "yes").then_some(()));
}

#[test]
fn a_slow_run_shows_progress_and_finishes_despite_a_killed_caller_and_sigterm() {
    let Some((sandbox, daemon)) = running() else { return };
    let daemon =
        restart(&sandbox, daemon, |config| config["defaults"]["verify"]["timeout"] = json!("5m"));
    draft_slow(&sandbox, "b");
    let push = Running::start(sandbox.operator("ann", "push web1", &[]));
    push.wait_for_log("web1: changing app/web");
    push.kill_alone();
    let busy = sandbox.as_operator("push web1 --json").expect(3).hosts_are(&["refused busy"]);
    let id = text(&busy, "/hosts/0/error/message").rsplit(' ').next().expect("an id");
    assert_eq!(sandbox.curl_as_operator(&format!("/v1/runs/{id}"), &[]).0, 202);

    daemon.terminate();
    make_healthy(&sandbox, "b");
    assert!(daemon.finish().expect(0).stderr.contains(&format!("run {id}: ")));
    let _daemon = sandbox.start_listener(&[]);
    sandbox.as_operator(&format!("push result web1 {id} --json")).expect(0).hosts_are(&["changed"]);
}

#[test]
fn a_rollback_request_that_is_sent_twice_runs_once() {
    let Some((sandbox, _daemon)) = running() else { return };
    for release in ["b", "c"] {
        sandbox.draft("compose.yaml", &stack(release));
        sandbox.as_operator("push web1").expect(0);
    }
    for _ in 0..2 {
        let (status, run) = sandbox.curl_as_operator(
            "/v1/rollback",
            &["-H", "Renew-Run: r1", "-d", r#"{"service": "app"}"#],
        );
        assert_eq!((status, &run["services"][0]["release"]["id"]), (200, &json!(2)), "{run}");
        assert!(sandbox.has_env("web", "RELEASE=b"));
    }
    sandbox
        .as_operator("push releases web1")
        .expect(0)
        .shows(&["renew push rollback web1 app --to 3"]);
    assert_eq!(
        sandbox.as_operator("push releases web1 --json").json(),
        sandbox.renew(["history", "--json"]).json()
    );
    sandbox.as_operator("push rollback web1 app --to 9 --json").hosts_are(&["refused no_release"]);
    sandbox.as_operator("push rollback web1 app --to 3").expect(0).shows(&["release 3"]);
    assert!(sandbox.has_env("web", "RELEASE=c"));

    sandbox.draft("compose.yaml", &stack("d"));
    sandbox.as_operator("push web1").expect(0).shows(&["held until `renew push follow web1 app`"]);
    sandbox.as_operator("push follow web1 none --json").hosts_are(&["refused not_found"]);
    sandbox.as_operator("push follow web1 app --json").expect(0).hosts_are(&["changed"]);
    assert!(sandbox.has_env("web", "RELEASE=d"));
    let mut commands = events(&sandbox, "operator");
    commands.retain(|line| text(line, "/msg").contains("asked by ann"));
    let verbs: Vec<&str> = commands.iter().map(|line| text(line, "/reason")).collect();
    assert_eq!(verbs, ["push", "push", "rollback", "rollback", "push", "follow"]);
}
