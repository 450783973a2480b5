//! The daemon heals on the engine's events. Its schedule is yearly here, so no tick can help.

use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::support::{Front, Running, Sandbox, Turn, run, wait_for};
use crate::{slow_running, three_running};

/// A daemon whose connections to the engine pass through a proxy.
struct Listening {
    daemon: Running,
    front: Front,
}

impl Listening {
    /// Starts the daemon with more `defaults`. Its first `broken` subscriptions break at once.
    fn start(sandbox: &Sandbox, defaults: Value, broken: usize) -> Listening {
        Listening::behind(sandbox, defaults, broken, |_| {})
    }

    /// The same, and calls `before` with the first line of each request to the engine.
    fn behind(
        sandbox: &Sandbox,
        mut defaults: Value,
        broken: usize,
        before: impl Fn(&str) + Send + Sync + 'static,
    ) -> Listening {
        let (socket, count) = (sandbox.root().join("front.sock"), AtomicUsize::new(0));
        let front = Front::unix(&socket, Path::new(&sandbox.engine_socket()), move |line, _| {
            before(line);
            if is_subscription(line) && count.fetch_add(1, Ordering::SeqCst) < broken {
                return Turn::Answer("HTTP/1.0 200 OK\r\n\r\n{\"Action\":".to_owned());
            }
            Turn::Pass
        });
        defaults["verify"] = json!({ "soak": "0s", "probation": "0s" });
        let config = json!({
            "repo": { "dir": "SANDBOX" }, "state_dir": "state", "defaults": defaults,
            "docker": { "host": format!("unix://{}", socket.display()) }, "heal_on_events": true,
            "disk_floor": "0",
            "services": [{ "name": "app", "compose_files": ["compose.yaml"], "schedule": "@yearly" }],
        });
        sandbox.write("renew.json", &sandbox.fill(&config.to_string()));
        sandbox.renew(["sync"]).expect(0);
        let daemon =
            Running::start(sandbox.renew_command(&["run"], &[("RUST_LOG", "renew=debug")]));
        let listening = Listening { daemon, front };
        wait_for("the subscription", 120, || (listening.subscriptions() > broken).then_some(()));
        listening
    }

    fn subscriptions(&self) -> usize {
        self.front.asked().iter().filter(|line| is_subscription(line)).count()
    }

    /// Stops the daemon, and returns the number of runs that events woke, with the log.
    fn finish(self) -> (usize, String) {
        self.daemon.terminate();
        let log = self.daemon.finish().expect(0).stderr;
        (log.matches("begins (engine)").count(), log)
    }
}

fn is_subscription(line: &str) -> bool {
    line.contains("/events?") && line.contains("disconnect")
}

fn live(sandbox: &Sandbox) -> Value {
    sandbox.renew(["status", "--json"]).json()["daemon"].take()
}

/// Causes a fault, and waits for the end of the run that it wakes.
fn wakes_a_run<T>(sandbox: &Sandbox, fault: impl FnOnce() -> T) {
    let before = live(sandbox)["services"][0]["last"]["run"].take();
    fault();
    wait_for("a run", 120, || {
        (live(sandbox)["services"][0]["last"]["run"] != before).then_some(())
    });
}

#[test]
fn each_kind_of_fault_is_healed_also_after_the_stream_broke() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let stack = "services:\n  web:\n    image: IMAGES/web:1\n    \
        healthcheck: {test: [CMD, /bin/sh, -c, '[ ! -e /sick ]'], interval: 1s, retries: 1}\n";
    sandbox.commit(&[("compose.yaml", stack)], "A stack");
    let listening = Listening::start(&sandbox, json!({ "recreate_on": ["unhealthy"] }), 1);
    let network = format!("{}_default", sandbox.id);
    for fault in [
        &["rm", "-f", "ID"][..],
        &["kill", "ID"],
        &["network", "disconnect", &network, "ID"],
        &["exec", "ID", "/bin/sh", "-c", ": >/sick"],
    ] {
        let id = &sandbox.ids()["web"][0];
        wakes_a_run(&sandbox, || sandbox.docker(fault.iter().map(|arg| arg.replace("ID", id))));
        let web = sandbox.container("web");
        assert_eq!(web["State"]["Health"]["Status"], "healthy", "{fault:?}");
        assert!(web["NetworkSettings"]["Networks"].get(&network).is_some(), "{fault:?}");
    }
    let (runs, log) = listening.finish();
    assert_eq!(runs, 4, "renew's own work wakes no run:\n{log}");
}

#[test]
fn a_removal_that_ends_during_the_inspection_of_its_exit_wakes_one_run() {
    let Some(sandbox) = three_running() else { return };
    let id = sandbox.ids()["web"][0].clone();
    let (inspection, count) = (format!("/containers/{id}/json"), AtomicUsize::new(2));
    let removed = id.clone();
    let listening = Listening::behind(&sandbox, json!({ "heal": "none" }), 0, move |line| {
        if is_subscription(line) {
            count.store(0, Ordering::SeqCst);
        }
        // The first inspection of the daemon is for leaving the network.
        if line.contains(&inspection) && count.fetch_add(1, Ordering::SeqCst) == 1 {
            let mut docker = Command::new("docker");
            docker.args(["rm", &removed]);
            run(docker).expect(0);
        }
    });
    // `renew status` would inspect the container too, and so upset the count.
    sandbox.docker(["kill", &id]);
    listening.daemon.wait_for_log("begins (engine)");
    // Five times the quiet that the daemon awaits after an event.
    std::thread::sleep(std::time::Duration::from_secs(2));
    let (runs, log) = listening.finish();
    assert!(!sandbox.ids().contains_key("web"), "{log}");
    assert_eq!(runs, 1, "{log}");
}

#[test]
fn a_restart_policy_wakes_no_run_and_the_daemon_resubscribes_after_an_engine_restart() {
    let Some(mut sandbox) = Sandbox::open() else { return };
    sandbox.on_a_small_engine(64);
    sandbox.publish("web:1");
    let stack = "services:\n  web: {image: 'IMAGES/web:1', network_mode: none, restart: always}\n";
    sandbox.commit(&[("compose.yaml", stack)], "A stack");
    let listening = Listening::start(&sandbox, json!({}), 0);
    sandbox.trigger(&sandbox.ids()["web"][0], "kill 1");
    wait_for("docker's own restart", 120, || {
        let web = sandbox.container("web");
        (web["RestartCount"] == 1 && web["State"]["Status"] == "running").then_some(())
    });
    wakes_a_run(&sandbox, || sandbox.docker(["rm", "-f", &sandbox.ids()["web"][0]]));
    let last = live(&sandbox)["services"][0]["last"]["run"].take();
    assert!(last.as_str().is_some_and(|run| run.ends_with("-1")), "the restart woke one: {last}");

    let before = listening.subscriptions();
    sandbox.own_engine().end(Signal::TERM);
    sandbox.own_engine().start();
    wait_for("a new subscription", 300, || (listening.subscriptions() > before).then_some(()));
    wakes_a_run(&sandbox, || sandbox.docker(["rm", "-f", &sandbox.ids()["web"][0]]));
    sandbox.runs(&["web"]);
    listening.finish();
}

#[test]
fn a_fault_waits_for_the_run_of_another_process() {
    let Some(sandbox) = three_running() else { return };
    let listening = Listening::start(&sandbox, json!({}), 0);
    let other = std::fs::File::open(sandbox.state().join("locks/app")).expect("the lock");
    other.lock().expect("a free lock");
    sandbox.remove_by_force(&sandbox.ids()["web"][0]);
    listening.daemon.wait_for_log("begins (engine)");
    wait_for("the parked run", 120, || (sandbox.metric("renew_workers_busy") == 0.0).then_some(()));
    drop(other);
    sandbox.come_up(&["cache", "db", "web"]);
    assert_eq!(listening.finish().0, 1);
}

#[test]
fn compose_by_hand_is_not_disturbed_and_all_its_events_make_one_run() {
    let Some(sandbox) = slow_running() else { return };
    let listening = Listening::start(&sandbox, json!({ "heal": "all" }), 0);
    sandbox.compose(["up", "-d", "--force-recreate"]);
    // `db` is gone three seconds before `web`.
    wakes_a_run(&sandbox, || sandbox.compose(["down"]));
    sandbox.runs(&["db", "web"]);
    let (runs, log) = listening.finish();
    assert_eq!(runs, 1, "{log}");
}

#[test]
fn healing_on_events_obeys_heal_pause_and_heal_on_events() {
    let Some(sandbox) = three_running() else { return };
    let per_service = json!({ "db": { "heal": "crashed" }, "cache": { "heal": "none" } });
    let listening = Listening::start(&sandbox, json!({ "per_service": per_service }), 0);
    let ids = sandbox.ids();
    wakes_a_run(&sandbox, || sandbox.docker(["stop", &ids["db"][0]]));
    sandbox.renew(["status", "--check"]).expect(0);
    sandbox.renew(["status"]).shows(&["Warnings:", "db is down: stopped"]);
    wakes_a_run(&sandbox, || sandbox.docker(["kill", &ids["cache"][0]]));
    sandbox.renew(["pause", "app"]).expect(0);
    wakes_a_run(&sandbox, || sandbox.docker(["kill", &ids["web"][0]]));
    for name in ["cache", "db", "web"] {
        assert_eq!(sandbox.container(name)["State"]["Status"], "exited", "{name}");
    }

    let listens = || live(&sandbox)["components"].to_string().contains("engine_events");
    assert!(listens());
    let config = std::fs::read_to_string(sandbox.root().join("renew.json")).expect("the file");
    sandbox.write("renew.json", &config.replace("events\":true", "events\":false"));
    wait_for("the end of the component", 120, || (!listens()).then_some(()));
    listening.finish();
}
