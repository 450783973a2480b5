//! Policies that the operator sets: `files_action`, `heal`, `recreate_on`, `mode` and `verify.timeout`.

use std::io::{Read, Write};
use std::net::Shutdown;
use std::os::unix::net::{UnixListener, UnixStream};
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::{Sandbox, wait_for};
use crate::{THREE, three_pushed, three_running};

/// `reader` prints its mounted files on SIGHUP. `plain` has no handler for it.
const READERS: &str = r#"
services:
  reader:
    image: IMAGES/web:1
    restart: unless-stopped
    command:
      - sh
      - -c
      - |
        trap 'exit 0' TERM
        trap 'echo heard; cat /etc/site/*; cat /etc/one 2>/dev/null' HUP
        echo ready
        while :; do sleep 100000 & wait $$!; done
    volumes:
      - ./site:/etc/site:ro
  plain:
    image: IMAGES/web:1
    restart: "no"
    volumes:
      - ./other:/etc/other:ro
"#;

fn service(more: &Value) -> Value {
    let mut service = json!({ "name": "app", "compose_files": ["compose.yaml"] });
    for (key, value) in more.as_object().into_iter().flatten() {
        service[key] = value.clone();
    }
    json!([service])
}

fn readers(more: &Value) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    let files = [
        ("compose.yaml", READERS),
        ("site/colour", "red\n"),
        ("other/colour", "red\n"),
        ("one.conf", "first\n"),
    ];
    sandbox.commit(&files, "Readers of files");
    sandbox.config(service(more));
    sandbox.plan_then_sync(0);
    sandbox.settled();
    Some(sandbox)
}

fn logs(sandbox: &Sandbox, compose_service: &str) -> String {
    sandbox.docker(["logs", &sandbox.ids()[compose_service][0]])
}

/// Waits until the log of a container ends with `end`. The engine writes the log with a short delay.
#[track_caller]
fn wait_for_log_end(sandbox: &Sandbox, compose_service: &str, end: &str) -> String {
    let mut said = String::new();
    for _ in 0..600 {
        said = logs(sandbox, compose_service);
        if said.ends_with(end) {
            return said;
        }
        thread::sleep(Duration::from_millis(100));
    }
    panic!("{end:?} is not the end of {said:?}\n{:#}", sandbox.container(compose_service)["State"]);
}

fn detail(sandbox: &Sandbox, compose_service: &str) -> String {
    let plan = sandbox.renew(["plan", "--json"]).json();
    let actions = plan["services"][0]["actions"].as_array().cloned().unwrap_or_default();
    let found = actions.iter().find(|action| action["compose_service"] == compose_service);
    found.and_then(|action| action["detail"].as_str()).unwrap_or_default().to_owned()
}

#[test]
fn changed_files_signal_a_running_container_once() {
    let Some(sandbox) = readers(&json!({ "files_action": "signal:HUP" })) else { return };
    let before = sandbox.ids();
    sandbox.commit(&[("site/colour", "blue\n")], "Blue");
    let run = sandbox.plan_then_sync(0);
    run.assert_actions(
        "
        plain   none    settled
        reader  signal  files
    ",
    );
    run.result("app", "changed");
    sandbox.only_changed(&before, &[]);
    let said = wait_for_log_end(&sandbox, "reader", "heard\nblue");
    sandbox.settled();
    assert_eq!(logs(&sandbox, "reader"), said, "it is signalled once");

    // The engine still restarts it after a signal, and that restart is not blamed on the next signal.
    let reader = &before["reader"][0];
    sandbox.trigger(reader, "kill -TERM 1");
    wait_for_log_end(&sandbox, "reader", "blue\nready");
    // Renaming the only file of the folder must not replace the folder that is mounted.
    let author = sandbox.root().join("author");
    sandbox.git(&author, &["mv", "site/colour", "site/color"]);
    sandbox.commit(&[], "American");
    sandbox.plan_then_sync(0).assert_actions(
        "
        plain   none    settled
        reader  signal  files
    ",
    );
    wait_for_log_end(&sandbox, "reader", "blue\nready\nheard\nblue");
    sandbox.only_changed(&before, &[]);
    sandbox.settled();
}

#[test]
fn a_kernel_without_pidfd_open_still_gets_the_signal_past_the_engine() {
    let Some(sandbox) = readers(&json!({ "files_action": "signal:HUP" })) else { return };
    sandbox.commit(&[("site/colour", "blue\n")], "Blue");
    let old_kernel =
        r#"exec strace -f -o /dev/null -e trace=pidfd_open -e inject=pidfd_open:error=ENOSYS "$@""#;
    let sync = sandbox.renew_by_shell(old_kernel, ["sync"]).expect(0);
    assert!(!sync.stderr.contains("from the engine"), "{sync}");
    wait_for_log_end(&sandbox, "reader", "heard\nblue");
    sandbox.trigger(&sandbox.ids()["reader"][0], "kill -TERM 1");
    wait_for_log_end(&sandbox, "reader", "blue\nready");
}

#[test]
fn a_stopped_container_is_started_and_sees_its_new_files() {
    let Some(sandbox) = readers(&json!({ "files_action": "signal:HUP" })) else { return };
    let before = sandbox.ids();
    sandbox.heal_all();
    sandbox.docker(["stop", &before["reader"][0]]);
    sandbox.commit(&[("site/colour", "blue\n")], "Blue");
    sandbox.plan_then_sync(0).assert_actions(
        "
        plain   none   settled
        reader  start  stopped
    ",
    );
    sandbox.only_changed(&before, &[]);
    assert_eq!(sandbox.docker(["exec", &before["reader"][0], "cat", "/etc/site/colour"]), "blue");
    assert!(!logs(&sandbox, "reader").contains("heard"));
    sandbox.settled();
}

#[test]
fn a_container_that_dies_of_the_signal_fails_the_change_and_is_healed() {
    let Some(sandbox) = readers(&json!({ "files_action": "signal:QUIT", "on_failure": "keep" }))
    else {
        return;
    };
    // As PID 1, a shell receives only the signals that it traps.
    let dies = READERS.replace(
        "    restart: \"no\"\n",
        "    restart: \"no\"\n    ports: [\"127.0.0.1::80\"]\n    command: [sh, -c, \"trap 'exit 3' QUIT; echo ready; sleep 100000 & wait\"]\n",
    );
    sandbox.commit(&[("compose.yaml", &dies)], "It dies of it");
    sandbox.plan_then_sync(0);
    sandbox.commit(&[("other/colour", "blue\n")], "Blue");
    let run = sandbox.plan_then_sync(2);
    run.assert_actions(
        "
        plain   signal  files
        reader  none    settled
    ",
    );
    run.result("app", "failed");
    sandbox.plan_then_sync(0).assert_actions(
        "
        plain   start  stopped
        reader  none   settled
    ",
    );
    sandbox.settled();
}

#[test]
fn a_file_that_is_mounted_by_itself_needs_a_new_container() {
    let Some(sandbox) = readers(&json!({ "files_action": "signal:HUP" })) else { return };
    let one = READERS.replace(
        "      - ./site:/etc/site:ro\n",
        "      - ./site:/etc/site:ro\n      - ./one.conf:/etc/one:ro\n",
    );
    sandbox.commit(&[("compose.yaml", &one)], "One file");
    sandbox.plan_then_sync(0);
    sandbox.settled();
    let before = sandbox.ids();
    sandbox.commit(&[("one.conf", "second\n")], "The file changes");
    assert!(detail(&sandbox, "reader").contains("one.conf is mounted as a single file"));
    sandbox.plan_then_sync(0).assert_actions(
        "
        plain   none      settled
        reader  recreate  files
    ",
    );
    sandbox.only_changed(&before, &["reader"]);
    let reader = sandbox.ids()["reader"][0].clone();
    assert_eq!(sandbox.docker(["exec", &reader, "cat", "/etc/one"]), "second");
    sandbox.settled();
}

#[test]
fn files_action_none_ignores_changed_files_but_not_a_new_image() {
    let more = json!({
        "files_action": "signal:HUP", "per_service": { "reader": { "files_action": "none" } },
    });
    let Some(sandbox) = readers(&more) else { return };
    let before = sandbox.ids();
    sandbox.commit(&[("site/colour", "blue\n")], "Blue");
    let run = sandbox.plan_then_sync(0);
    run.assert_actions(
        "
        plain   none  settled
        reader  none  files
    ",
    );
    run.result("app", "ok");
    sandbox.only_changed(&before, &[]);
    assert_eq!(sandbox.docker(["exec", &before["reader"][0], "cat", "/etc/site/colour"]), "blue");
    assert!(!logs(&sandbox, "reader").contains("heard"));
    sandbox.settled();

    sandbox.publish("web:1");
    sandbox.commit(&[("site/colour", "green\n"), ("other/colour", "green\n")], "Green");
    sandbox.plan_then_sync(0).assert_actions(
        "
        plain   recreate  image
        reader  recreate  image
    ",
    );
    sandbox.settled();
}

#[test]
fn heal_crashed_heals_a_crash_but_not_a_stop_or_removal_by_hand() {
    let Some(sandbox) = three_pushed() else { return };
    sandbox.config(service(&json!({ "heal": "crashed" })));
    sandbox.plan_then_sync(0);
    sandbox.settled();
    let before = sandbox.ids();
    sandbox.docker(["stop", &before["db"][0]]);
    sandbox.docker(["kill", &before["web"][0]]);
    let run = sandbox.plan_then_sync(0);
    run.assert_actions(
        "
        cache  none   settled
        db     none   stopped
        web    start  stopped
    ",
    );
    run.result("app", "changed");
    let said = detail(&sandbox, "db");
    assert!(said.contains("stopped by a person, left alone: heal is crashed"), "{said}");
    sandbox.only_changed(&before, &[]);
    sandbox.runs(&["cache", "web"]);
    sandbox.settled();

    // Not even a new image starts it.
    sandbox.publish("db:1");
    sandbox.remove_by_force(&before["cache"][0]);
    let run = sandbox.plan_then_sync(0);
    run.assert_actions(
        "
        cache  none  missing
        db     none  stopped
        web    none  settled
    ",
    );
    run.result("app", "ok");
    sandbox.runs(&["web"]);
    // Once it is started by hand, renew manages it again.
    sandbox.docker(["start", &before["db"][0]]);
    sandbox.plan_then_sync(0).assert_actions(
        "
        cache  none      missing
        db     recreate  image
        web    none      settled
    ",
    );
    sandbox.settled();
}

/// A proxy for the engine that reports no past events, as after a restart of the engine or 256 more events.
fn engine_without_events(sandbox: &Sandbox) -> String {
    let host = std::env::var("DOCKER_HOST").unwrap_or_default();
    let real = host.strip_prefix("unix://").unwrap_or("/var/run/docker.sock").to_owned();
    let path = sandbox.root().join("forgetful.sock");
    let listener = UnixListener::bind(&path).expect("a socket");
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let engine = UnixStream::connect(&real).expect("the engine");
            thread::spawn(move || forward(client, engine));
        }
    });
    format!("unix://{}", path.display())
}

fn forward(mut client: UnixStream, mut engine: UnixStream) {
    let (mut back, mut answers) =
        (client.try_clone().expect("a socket"), engine.try_clone().expect("a socket"));
    thread::spawn(move || {
        let _ = std::io::copy(&mut answers, &mut back);
        let _ = back.shutdown(Shutdown::Both);
    });
    let mut chunk = [0_u8; 16 * 1024];
    while let Ok(n @ 1..) = client.read(&mut chunk) {
        let asked = String::from_utf8_lossy(&chunk[..n]).contains("/events?");
        let sent = match asked {
            true => client.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"),
            false => engine.write_all(&chunk[..n]),
        };
        if sent.is_err() {
            break;
        }
    }
    let _ = engine.shutdown(Shutdown::Both);
}

#[test]
fn a_stop_by_hand_is_remembered_after_the_engine_dropped_its_event() {
    let Some(sandbox) = three_pushed() else { return };
    let lasting = THREE.replace("db:1\n", "db:1\n    ports: [\"127.0.0.1::80\"]\n");
    let lasting = lasting.replace("web:1\n", "web:1\n    ports: [\"127.0.0.1::80\"]\n");
    sandbox.commit(&[("compose.yaml", &lasting)], "Servers without a restart policy");
    sandbox.config(service(&json!({ "heal": "crashed" })));
    sandbox.plan_then_sync(0);
    let before = sandbox.ids();
    let forgetful = engine_without_events(&sandbox);
    let sync = || {
        let env = [("DOCKER_HOST", forgetful.as_str())];
        let done = sandbox.renew_with(["sync", "--json"], &env).expect(0).json();
        done["services"][0]["result"].as_str().unwrap_or_default().to_owned()
    };
    sandbox.docker(["stop", &before["db"][0]]);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(sync(), "ok", "the stop was recorded while the engine had its event");
    sandbox.runs(&["cache", "web"]);
    // No run saw the event of this stop, so it counts as a crash.
    sandbox.docker(["stop", &before["web"][0]]);
    assert_eq!(sync(), "changed");
    sandbox.runs(&["cache", "web"]);
    // The record is about one stop, and does not cover later stops of the same container.
    sandbox.docker(["start", &before["db"][0]]);
    sandbox.renew(["sync"]).expect(0);
    sandbox.docker(["stop", &before["db"][0]]);
    assert_eq!(sync(), "changed");
    sandbox.runs(&["cache", "db", "web"]);
    sandbox.only_changed(&before, &[]);
}

#[test]
fn heal_none_starts_no_stopped_or_removed_container() {
    let Some(sandbox) = three_pushed() else { return };
    // The first start of a compose service does not count as healing.
    sandbox.config(service(&json!({ "heal": "none" })));
    sandbox.plan_then_sync(0).assert_actions(
        "
        cache  start  missing
        db     start  missing
        web    start  missing
    ",
    );
    sandbox.settled();
    let before = sandbox.ids();
    sandbox.docker(["kill", &before["db"][0]]);
    sandbox.remove_by_force(&before["cache"][0]);
    sandbox.publish("web:1");
    let run = sandbox.plan_then_sync(0);
    run.assert_actions(
        "
        cache  none      missing
        db     none      stopped
        web    recreate  image
    ",
    );
    run.result("app", "changed");
    sandbox.runs(&["web"]);
    sandbox.settled();
    sandbox.config(service(&json!({
        "heal": "none", "per_service": { "db": { "heal": "all" } },
    })));
    sandbox.plan_then_sync(0).assert_actions(
        "
        cache  none   missing
        db     start  stopped
        web    none   settled
    ",
    );
    sandbox.settled();
}

/// Healthy while there is no file `/sick`; a new container has none.
const SICK: &str = "\
services:
  db:
    image: IMAGES/db:1
    restart: unless-stopped
  web:
    image: IMAGES/web:1
    restart: unless-stopped
    healthcheck:
      test: [\"CMD\", \"sh\", \"-c\", \"! cat /sick\"]
      interval: 300ms
      timeout: 20s
      retries: 2
";

fn wait_for_health(sandbox: &Sandbox, id: &str, wanted: &str) {
    wait_for(wanted, 300, || {
        let health = sandbox.docker(["inspect", "-f", "{{.State.Health.Status}}", id]);
        (health == wanted).then_some(())
    });
}

#[test]
fn an_unhealthy_container_is_replaced_if_recreate_on_has_unhealthy() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("db:1");
    sandbox.publish("web:1");
    sandbox.commit(&[("compose.yaml", SICK)], "A health check");
    sandbox.plan_then_sync(0);
    sandbox.settled();
    let before = sandbox.ids();
    sandbox.docker(["exec", &before["web"][0], "sh", "-c", "echo > /sick"]);
    wait_for_health(&sandbox, &before["web"][0], "unhealthy");
    sandbox.settled();
    // An unhealthy container counts as down, so it is replaced without healthy peers.
    let peers = json!({ "peer_urls": ["http://127.0.0.2:9/"], "timeout": "1s" });
    sandbox.config(service(&json!({ "recreate_on": ["unhealthy"], "health": peers })));
    let run = sandbox.plan_then_sync(0);
    run.assert_actions(
        "
        db   none      settled
        web  recreate  unhealthy
    ",
    );
    sandbox.only_changed(&before, &["web"]);
    sandbox.settled();
}

#[test]
fn a_container_that_stays_unhealthy_is_replaced_once() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("db:1");
    sandbox.publish("web:1");
    let mounted = SICK.replace("/sick", "/etc/state/sick").replace(
        "  web:\n    image: IMAGES/web:1\n",
        "  web:\n    image: IMAGES/web:1\n    volumes: [\"state:/etc/state\"]\n",
    ) + "volumes:\n  state:\n";
    sandbox.commit(&[("compose.yaml", &mounted)], "A health check");
    sandbox.config(service(&json!({ "recreate_on": ["image", "unhealthy"] })));
    sandbox.plan_then_sync(0);
    let first = sandbox.ids()["web"][0].clone();
    sandbox.docker(["exec", &first, "sh", "-c", "echo > /etc/state/sick"]);
    wait_for_health(&sandbox, &first, "unhealthy");
    sandbox.plan_then_sync(2).assert_actions(
        "
        db   none      settled
        web  recreate  unhealthy
    ",
    );
    let second = sandbox.ids();
    assert_ne!(second["web"][0], first);
    // A second replacement would not help: the container is verified again and reported as failed.
    sandbox.plan_then_sync(2).result("app", "failed");
    sandbox.only_changed(&second, &[]);
}

#[test]
fn observe_mode_changes_nothing() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    sandbox.config(service(&json!({ "mode": "observe" })));
    sandbox.settled();
    sandbox.publish("web:2");
    let next = THREE.replace("web:1", "web:2");
    let head = sandbox.git(&sandbox.host, &["rev-parse", "HEAD"]);
    sandbox.commit(&[("compose.yaml", &next), ("README", "Free.\n")], "web 2");
    sandbox.heal_all();
    sandbox.docker(["stop", "-t", "0", &before["db"][0]]);
    sandbox.docker(["rm", "-f", &before["cache"][0]]);
    let run = sandbox.plan_then_sync(0);
    run.assert_actions(
        "
        cache  none  observed
        db     none  observed
        web    none  observed
    ",
    );
    run.result("app", "observed");
    let said = detail(&sandbox, "web");
    assert!(
        said.starts_with("wanted: recreate (image), ") && said.ends_with("is new to this host"),
        "{said}"
    );
    sandbox.runs(&["web"]);
    let compose = std::fs::read_to_string(sandbox.host.join("compose.yaml")).unwrap_or_default();
    assert!(compose.contains("web:1"), "its files do not move");
    // Other files and the branch stay too, because another tool may be managing the working tree.
    assert_eq!(sandbox.git(&sandbox.host, &["rev-parse", "HEAD"]), head);
    assert_eq!(sandbox.git(&sandbox.host, &["status", "--porcelain"]), "");
    sandbox.settled();
    sandbox.config(service(&json!({})));
    sandbox.plan_then_sync(0).assert_actions(
        "
        cache  start     missing
        db     start     stopped
        web    recreate  image
    ",
    );
    sandbox.settled();
}

#[test]
fn one_compose_service_may_be_observed_with_the_files_it_mounts() {
    let Some(sandbox) = readers(&json!({})) else { return };
    sandbox.config(service(&json!({ "per_service": { "plain": { "mode": "observe" } } })));
    let before = sandbox.ids();
    sandbox.commit(&[("site/colour", "blue\n"), ("other/colour", "blue\n")], "Blue");
    let run = sandbox.plan_then_sync(0);
    run.assert_actions(
        "
        plain   none      observed
        reader  recreate  files
    ",
    );
    run.result("app", "changed");
    sandbox.only_changed(&before, &["reader"]);
    let plain = ["exec", &before["plain"][0], "cat", "/etc/other/colour"];
    assert_eq!(sandbox.docker(plain), "red");
    let run = sandbox.plan_then_sync(0);
    run.result("app", "observed");
    sandbox.settled();
}

#[test]
fn an_unknown_name_in_per_service_shows_in_the_status_if_the_entry_is_its_own() {
    let Some(sandbox) = three_running() else { return };
    sandbox.config(service(&json!({ "per_service": { "bd": { "mode": "observe" } } })));
    let plan = sandbox.renew(["plan"]).expect(0);
    assert!(plan.stdout.contains("note: per_service has bd"), "{plan}");
    sandbox.settled();
    let warnings = sandbox.status_warnings();
    for part in ["no_effect", "per_service has bd", "renew.json", "db"] {
        assert!(warnings.contains(part), "no {part} in {warnings}");
    }
    sandbox.amend_config(|config| {
        config["defaults"]["per_service"] = config["services"][0]["per_service"].take();
        config["services"][0]["per_service"] =
            json!({ "db": { "heal": "none" }, "x-why": "backups" });
    });
    sandbox.settled();
    let status = sandbox.renew(["status"]).expect(0);
    assert!(!status.stdout.contains("per_service"), "defaults are for any stack: {status}");
}

#[test]
fn a_slow_health_check_extends_a_shorter_verify_timeout() {
    let Some(sandbox) = three_running() else { return };
    sandbox.config(service(&json!({ "verify": { "timeout": "2s" } })));
    let check = "    command: [\"/bin/sh\", \"-c\", \"sleep 4; echo > /ok; sleep 1000\"]\n    \
                 healthcheck: {test: [CMD, cat, /ok], interval: 1s, timeout: 20s, retries: 20}\n";
    sandbox.commit(&[("compose.yaml", &format!("{THREE}{check}"))], "A slow start");
    sandbox.plan_then_sync(0).result("app", "changed");
    assert_eq!(sandbox.container("web")["State"]["Health"]["Status"], "healthy");
    sandbox.settled();
}
