//! The event stream and its notices, from real runs of `renew sync` and the daemon.

use std::fs;
use std::net::TcpListener;
use std::process::Command;

use serde_json::{Value, json};

use crate::support::{Running, Sandbox, free_address, wait_for};

const WEB: &str =
    "services:\n  web:\n    image: IMAGES/web:1\n    init: true\n    network_mode: none\n";
const DIES: &str = "    restart: always\n    command: [sh, -c, 'echo no table; exit 3']\n";

/// A receiver that appends its notices to the file `notices`.
fn recorder() -> Value {
    json!({ "command": ["tee", "-a", "notices"] })
}

fn pushed(notify: Value) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    sandbox.commit(&[("compose.yaml", WEB)], "Add web");
    sandbox.amend_config(|config| config["notify"] = notify);
    Some(sandbox)
}

fn lines(sandbox: &Sandbox, file: &str) -> Vec<Value> {
    let text = fs::read_to_string(sandbox.root().join(file)).unwrap_or_default();
    let whole = text.split_inclusive('\n').filter(|line| line.ends_with('\n'));
    whole.map(|line| line.parse().expect("a JSON line")).collect()
}

/// Checks the notices since the last call, and returns the first.
#[track_caller]
fn expect_notices(sandbox: &Sandbox, expected: &[&str]) -> Value {
    let all = wait_for(&format!("{expected:?}"), 120, || {
        Some(lines(sandbox, "notices")).filter(|all| all.len() >= expected.len())
    });
    assert_eq!(
        all.iter().map(|line| line["event"].clone()).collect::<Vec<_>>(),
        expected,
        "{all:#?}"
    );
    sandbox.write("notices", "");
    all[0].clone()
}

fn stored(sandbox: &Sandbox, event: &str) -> Value {
    wait_for(event, 120, || {
        lines(sandbox, "state/events.jsonl").into_iter().rfind(|line| line["event"] == event)
    })
}

/// Syncs twice. The second sync finds nothing new, so it writes and prints nothing.
#[track_caller]
fn sync_twice(sandbox: &Sandbox, code: i32, expected: &[&str]) -> Value {
    sandbox.renew(["sync"]).expect(code);
    let (first, before) = (expect_notices(sandbox, expected), lines(sandbox, "state/events.jsonl"));
    let again = sandbox.renew(["sync"]).expect(code);
    assert!(again.stdout.is_empty() && again.stderr.is_empty(), "{again}");
    assert_eq!(lines(sandbox, "state/events.jsonl"), before);
    first
}

fn curl(args: &[&str]) -> Option<Value> {
    let output =
        Command::new("curl").args(["-s", "--noproxy", "*"]).args(args).output().expect("curl");
    serde_json::from_slice(&output.stdout).ok()
}

#[test]
fn each_failure_and_recovery_sends_one_notice() {
    let Some(sandbox) = pushed(json!([recorder()])) else { return };
    sync_twice(&sandbox, 0, &["changed"]);
    sandbox.amend_config(|config| config["defaults"]["verify"]["soak"] = json!("3s"));
    let commit = sandbox.commit(&[("compose.yaml", &format!("{WEB}{DIES}"))], "Break web");
    let notice = sync_twice(&sandbox, 2, &["rolled_back"]);
    assert_eq!(notice, stored(&sandbox, "rolled_back"));
    assert!(notice["commit"] == commit && notice["change"]["subject"] == "Break web", "{notice}");
    sandbox.commit(&[("compose.yaml", WEB)], "Revert");
    assert_eq!(sync_twice(&sandbox, 0, &["recovered"])["closes"], notice["reason"]);

    sandbox.publish("web:2");
    sandbox.commit(&[("compose.yaml", &WEB.replace("web:1", "web:2"))], "Update web");
    sandbox.amend_config(|config| config["defaults"]["mode"] = json!("observe"));
    sync_twice(&sandbox, 0, &["deferred"]);
    sandbox.amend_config(|config| config["defaults"]["mode"] = json!("hunter2"));
    let rejected = sync_twice(&sandbox, 1, &["config_rejected"]).to_string();
    assert!(rejected.contains("defaults.mode") && !rejected.contains("hunter2"), "{rejected}");
    sandbox.amend_config(|config| config["defaults"]["mode"] = json!("apply"));
    sandbox.amend_config(|config| config["disk_floor"] = json!("900TiB"));
    sync_twice(&sandbox, 2, &["disk_low", "recovered"]);
    sandbox.commit(&[("compose.yaml", &format!("{WEB}    volumes: ['.:/app']\n"))], "Mount git");
    sync_twice(&sandbox, 3, &["refused"]);
    let commit = sandbox.commit(&[("compose.yaml", "services: [\n")], "Break the syntax");
    assert_eq!(sync_twice(&sandbox, 1, &["failed"])["commit"], commit, "a forge needs it");
}

#[test]
fn a_problem_is_closed_by_leave_and_not_by_another_configuration() {
    let Some(sandbox) = pushed(json!([recorder()])) else { return };
    sandbox.amend_config(|config| {
        let mut other = config.clone();
        other["services"] =
            json!([{ "name": "other", "compose_files": ["compose.yaml"], "mode": "observe" }]);
        sandbox.write("other.json", &other.to_string());
        config["services"][0]["env_file"] = json!("missing.env");
    });
    sync_twice(&sandbox, 1, &["failed"]);
    sandbox.renew(["--config", "other.json", "sync"]).expect(0);
    sandbox.renew(["sync"]).expect(1);
    expect_notices(&sandbox, &["deferred"]);
    sandbox.renew(["leave"]).expect(0);
    assert_eq!(expect_notices(&sandbox, &["recovered"])["service"], "app");
}

#[test]
fn an_unknown_service_is_reported_to_cron_once() {
    let Some(sandbox) = pushed(json!([])) else { return };
    sandbox.renew(["sync"]).expect(0);
    sandbox.renew(["sync", "former"]).fails_with("former");
    assert_eq!(sandbox.renew(["sync", "former"]).expect(1).stderr, "");
}

#[test]
fn the_daemon_and_commands_write_one_stream() {
    let Some(sandbox) = pushed(json!([recorder()])) else { return };
    sandbox.amend_config(|config| config["defaults"]["schedule"] = json!("@every 1s"));
    let daemon = sandbox.start_renew(["run"]);
    expect_notices(&sandbox, &["changed"]);
    let asked = sandbox.control("POST /services/app/sync", "").json();
    assert_eq!(stored(&sandbox, "run_ended")["run"], asked["run"]);
    sandbox.remote_down();
    sandbox.renew(["sync"]).expect(1);
    sandbox.wait_for_runs(2);
    assert_eq!(expect_notices(&sandbox, &["failed"])["service"], Value::Null);
    for command in [(); 8].map(|()| sandbox.start_renew(["pause", "app"])) {
        command.finish().expect(0);
    }
    daemon.terminate();
    daemon.finish().expect(0);
    let all = lines(&sandbox, "state/events.jsonl");
    assert!(all.iter().zip(1..).all(|(line, seq): (_, u64)| line["seq"] == seq), "{all:#?}");
    let uid = rustix::process::geteuid().as_raw();
    assert_eq!(all.iter().filter(|line| line["uid"] == uid).count(), 9, "a sync and the pauses");
}

#[test]
fn a_dead_engine_is_reported_once_for_all_services() {
    let Some(sandbox) = pushed(json!([recorder()])) else { return };
    sandbox.commit(&[("db.yaml", &WEB.replace("  web:", "  db:"))], "Add db");
    sandbox.amend_config(|config| {
        let mut second = config["services"][0].clone();
        (second["name"], second["compose_files"]) = (json!("db"), json!(["db.yaml"]));
        config["services"] = json!([config["services"][0], second]);
    });
    sync_twice(&sandbox, 0, &["changed", "changed"]);
    let good = fs::read_to_string(sandbox.root().join("renew.json")).expect("a configuration");
    sandbox.amend_config(|config| config["docker"]["host"] = json!("unix:///nowhere.sock"));
    assert_eq!(sync_twice(&sandbox, 2, &["failed"])["service"], Value::Null);
    sandbox.write("renew.json", &good);
    assert_eq!(sync_twice(&sandbox, 0, &["recovered"])["closes"], "engine_not_running");
}

#[test]
fn the_failure_of_a_component_is_reported_and_closed_when_it_is_turned_off() {
    let Some(sandbox) = pushed(json!([recorder()])) else { return };
    let (_daemon, _) = sandbox.start_listening();
    let good = fs::read_to_string(sandbox.root().join("renew.json")).expect("a configuration");
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    for (key, setting) in [
        ("listen", json!({ "address": taken.local_addr().expect("an address"), "page": true })),
        ("heartbeat", json!({ "url": format!("http://{}/", free_address()), "interval": "1s" })),
    ] {
        let is_shown =
            || sandbox.control("GET /status", "").body.contains(&format!(r#""reason":"{key}""#));
        sandbox.amend_config(|config| config[key] = setting);
        assert!(expect_notices(&sandbox, &["failed"])["reason"] == key && is_shown(), "{key}");
        sandbox.write("renew.json", &good);
        assert!(expect_notices(&sandbox, &["recovered"])["closes"] == key && !is_shown(), "{key}");
    }
}

#[test]
fn a_sync_exits_while_a_receiver_hangs() {
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}/tk_9f8e7d", silent.local_addr().expect("an address"));
    let Some(sandbox) = pushed(json!([{ "url": url }, recorder()])) else { return };
    let output = sandbox.renew_with(["sync"], &[("RUST_LOG", "trace")]).expect(0);
    expect_notices(&sandbox, &["changed"]);
    assert_eq!(lines(&sandbox, "state/events.jsonl").len(), 1, "the notice is still being tried");
    // It hangs up from now on. A port that is given up may go to another test's server.
    std::thread::spawn(move || silent.incoming().for_each(drop));
    let said = format!("{output}{}", stored(&sandbox, "notice_failed"));
    assert!(said.contains("(3 tries)") && !said.contains("tk_9f8e7d"), "{said}");

    let warns = || sandbox.renew(["status"]).stdout.contains("notify[0]: event 1");
    wait_for("the warning", 120, || warns().then_some(()));
    sandbox.amend_config(|config| config["notify"] = json!([recorder()]));
    sandbox.remote_down();
    sandbox.renew(["sync"]).expect(1);
    wait_for("the warning to clear", 120, || (!warns()).then_some(()));
}

#[test]
fn under_systemd_a_sync_waits_for_its_notices() {
    let slow = json!([{ "command": ["sh", "-c", "sleep 3; cat >notices"] }]);
    let Some(sandbox) = pushed(slow) else { return };
    sandbox.renew_with(["sync"], &[("INVOCATION_ID", "1")]).expect(0);
    assert_eq!(lines(&sandbox, "notices").len(), 1);
}

#[test]
fn a_full_disk_neither_silences_nor_repeats_a_notice() {
    let Some(sandbox) = pushed(json!([recorder()])) else { return };
    // The long reason does not fit into the last block of the file.
    let script = r#"set -e
        renew() { INVOCATION_ID=1 "$RENEW" --config renew.json "$@"; }
        RENEW=$1; mkdir -p state; mount -t tmpfs -o size=1m,mode=700 tmpfs state
        renew sync; renew sync; cat /dev/zero >state/filler || :
        sed -i "s/^{/{\"log_format\":0,/" renew.json
        renew sync || :; renew sync || :
        truncate -s -4096 state/filler; renew pause app --reason "$(seq -s ' ' 950)"
        cp state/events.jsonl while-full; rm state/filler; renew resume app
        cp state/events.jsonl after; cp state/events-summary.json summary"#;
    sandbox.write("script", script);
    sandbox.renew_by_shell("unshare -m sh script \"$@\"", []).expect(0);
    expect_notices(&sandbox, &["changed", "disk_low", "config_rejected"]);
    let read = |name| fs::read_to_string(sandbox.root().join(name)).expect("a copy");
    assert!(read("while-full").ends_with("}\n") && read("summary").contains("\"events_lost\": 1,"));
    let numbers: Vec<_> = lines(&sandbox, "after").iter().map(|line| line["seq"].clone()).collect();
    assert_eq!(numbers, [1, 2, 3, 5], "the lost event leaves a gap");
}

#[test]
fn a_real_alertmanager_ends_up_right_after_its_restarts() {
    let address = free_address();
    let url = format!("http://{address}/api/v2/alerts");
    let Some(sandbox) = pushed(json!([{ "kind": "alertmanager", "url": url }])) else { return };
    sandbox.write("am.yml", "route: {receiver: none}\nreceivers: [{name: none}]\n");
    let start = || {
        let mut command = Command::new("prometheus-alertmanager");
        command.current_dir(sandbox.root()).arg(format!("--web.listen-address={address}"));
        command.args(["--config.file=am.yml", "--storage.path=am", "--cluster.listen-address="]);
        let server = Running::start(command);
        wait_for("the server", 120, || curl(&[&url]));
        server
    };
    let server = start();
    let alerts = |count| {
        wait_for("the alerts", 120, || {
            curl(&[&url]).filter(|all| all.as_array().map(Vec::len) == Some(count))
        })
    };
    alerts(0);
    sandbox.commit(&[("compose.yaml", &WEB.replace("web:1", "web:9"))], "No such image");
    sandbox.renew(["sync"]).expect(2);
    assert_eq!(alerts(1)[0]["labels"]["alertname"], "image_not_found");
    drop(server);
    let server = start();
    sandbox.renew(["sync"]).expect(2);
    alerts(1);

    // A daemon repeats the alert without a run.
    sandbox.amend_config(|config| config["defaults"]["schedule"] = json!("@yearly"));
    let _daemon = sandbox.start_renew(["run"]);
    drop(server);
    let _server = start();
    alerts(1);
    sandbox.commit(&[("compose.yaml", WEB)], "Revert");
    sandbox.renew(["sync"]).expect(0);
    alerts(0);
}
