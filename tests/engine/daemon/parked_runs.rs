//! A parked run holds no worker. Each wait here lasts until the test ends it, so timing does not matter.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};

use crate::support::{Front, Sandbox, Turn, wait_for};

/// Keys for a container that passes verification at once.
const PLAIN: &str = "network_mode: none";
/// Keys for a container whose health is `starting` until [`make_healthy`].
const HELD: &str = "healthcheck: {test: [CMD, cat, /ok], interval: 1s, start_period: 1h}";

fn host() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    Some(sandbox)
}

/// Pushes a stack with one compose service. Folder, project and service are named alike.
fn push(sandbox: &Sandbox, name: &str, fields: &str, rest: &str) {
    let service = format!("{name}: {{image: \"IMAGES/web:1\", {fields}}}");
    let text = format!("name: SANDBOX-{name}\nservices:\n  {service}\n{rest}");
    sandbox.commit(&[(&format!("{name}/compose.yaml"), &text)], name);
}

fn network_of(name: &str) -> String {
    format!("networks: {{default: {{external: true, name: SANDBOX-{name}_default}}}}\n")
}

fn service(name: &str) -> Value {
    json!({ "name": name, "compose_files": [format!("{name}/compose.yaml")], "schedule": "@every 1s" })
}

fn one_worker(sandbox: &Sandbox, soak: &str, services: &[Value]) {
    let config = json!({
        "repo": { "dir": "SANDBOX" }, "state_dir": "state", "run_on_start": true, "workers": 1,
        "disk_floor": "0", "defaults": { "verify": { "soak": soak } }, "services": services,
    });
    sandbox.write("renew.json", &sandbox.fill(&config.to_string()));
}

fn make_healthy(sandbox: &Sandbox, name: &str) {
    sandbox.trigger(&sandbox.ids()[name][0], "echo > /ok");
}

/// The daemon's entry for the service at this position.
fn live(sandbox: &Sandbox, index: usize) -> Value {
    sandbox.renew(["status", "--json"]).json()["daemon"]["services"][index].clone()
}

fn results(report: &Value) -> Vec<&str> {
    let services = report["services"].as_array().expect("services");
    services.iter().filter_map(|service| service["result"].as_str()).collect()
}

#[test]
fn one_worker_watches_all_services_under_their_locks_and_may_be_killed_meanwhile() {
    let Some(sandbox) = host() else { return };
    let names = ["a", "b", "c"];
    names.iter().for_each(|name| push(&sandbox, name, PLAIN, ""));
    one_worker(&sandbox, "1h", &names.map(service));
    let daemon = sandbox.start_renew(["run"]);
    sandbox.come_up(&names);
    let threads = fs::read_dir(format!("/proc/{}/task", daemon.pid().as_raw_nonzero()));
    let threads = threads.expect("threads").flatten();
    let titles = threads.filter_map(|thread| fs::read_to_string(thread.path().join("comm")).ok());
    assert!(titles.filter(|title| title.starts_with("worker")).all(|title| title == "worker 1\n"));
    assert_eq!(results(&sandbox.renew(["sync", "--json"]).expect(0).json()), ["skipped"; 3]);

    let mut last = live(&sandbox, 0);
    wait_for("a tick that is not skipped", 300, || {
        let before = std::mem::replace(&mut last, live(&sandbox, 0));
        assert_eq!(last["running"], before["running"], "the watch goes on");
        (last["next"] != before["next"] && last["skipped"] == before["skipped"]).then_some(())
    });

    let ids = sandbox.ids();
    daemon.kill_alone();
    one_worker(&sandbox, "0s", &names.map(service));
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&ids, &[]);
    sandbox.settled();
}

#[test]
fn neither_a_pull_nor_the_repository_lock_holds_the_only_worker() {
    let Some(sandbox) = host() else { return };
    sandbox.publish("far:1");
    let layers = Arc::new(Mutex::new(()));
    let (withheld, gate) = (layers.lock().expect("the layers"), Arc::clone(&layers));
    let front = Front::tcp(&sandbox.registry_address(), move |line, _| {
        drop(line.contains("/blobs/").then(|| gate.lock()));
        Turn::Pass
    });
    // The images share a layer, which must not be among the withheld ones.
    sandbox.docker(["pull", &sandbox.fill("IMAGES/web:1")]);
    let far = format!("far: {{image: \"{}/SANDBOX/far:1\"}}", front.address);
    let far = format!("name: SANDBOX-far\nservices:\n  {far}\n");
    sandbox.commit(&[("far/compose.yaml", &far)], "A slow registry");
    push(&sandbox, "a", HELD, "");
    push(&sandbox, "b", PLAIN, "");
    push(&sandbox, "guest", "init: false", &network_of("far"));
    let mut services = ["far", "a", "b", "guest"].map(service);
    services[3]["schedule"] = json!("@yearly");
    services[3]["verify"] = json!({ "timeout": "1h" });
    services[0]["timeouts"] = json!({ "pull": "1h" });
    services[2]["timeouts"] = json!({ "git": "1h" });
    one_worker(&sandbox, "0s", &services);
    let daemon = sandbox.start_renew(["run"]);
    sandbox.come_up(&["a", "b"]);
    assert!(live(&sandbox, 0)["last"].is_null(), "the pull goes on");

    let lock = File::open(sandbox.host.join(".git/renew.lock")).expect("the lock file");
    lock.lock().expect("the lock");
    let skipped = || live(&sandbox, 2)["skipped"].as_u64().expect("a count");
    let before = skipped();
    wait_for("b to wait for the lock", 300, || (skipped() > before + 2).then_some(()));
    make_healthy(&sandbox, "a");
    wait_for("the verdict on a", 300, || live(&sandbox, 1)["last"].is_object().then_some(()));
    drop((lock, withheld));
    // `guest` has only one run, which must have waited for the network of `far`.
    sandbox.come_up(&["far", "guest"]);
    daemon.terminate();
    daemon.finish().expect(0);
    sandbox.settled();
}

#[test]
fn a_sync_rolls_one_service_back_while_another_is_watched_and_keeps_a_related_one_waiting() {
    let Some(sandbox) = host() else { return };
    push(&sandbox, "c", PLAIN, "");
    one_worker(&sandbox, "0s", &[service("c")]);
    sandbox.renew(["sync"]).expect(0);
    push(&sandbox, "a", HELD, "");
    push(&sandbox, "b", "init: false", &network_of("a"));
    push(&sandbox, "c", "network_mode: none, command: [\"false\"]", "");
    one_worker(&sandbox, "0s", &["a", "b", "c"].map(service));
    let sync = sandbox.start_renew(["sync", "--json"]);
    sync.wait_for_log("rolling back");
    sandbox.come_up(&["a", "c"]);
    assert!(sandbox.inspect("b").is_empty(), "b uses the network of a, which has no verdict yet");
    make_healthy(&sandbox, "a");
    let output = sync.finish().expect(2);
    assert_eq!(results(&output.json()), ["changed", "changed", "rolled_back"], "{output}");
    assert!(!output.stderr.contains("/3]"), "progress is for a terminal: {output}");
}

#[test]
fn a_stop_waits_for_a_watched_change_and_cancels_the_other_runs() {
    let Some(sandbox) = host() else { return };
    push(&sandbox, "b", PLAIN, "");
    let scripts = [("hang", "#!/bin/sh\nsleep 3600\n"), ("clean", "#!/bin/sh\necho > ../clean\n")];
    sandbox.commit(&scripts, "Scripts");
    let mut services = ["a", "b", "c"].map(service);
    services[0]["clean_script"] = json!("clean");
    services[1]["pre_script"] = json!("hang");
    one_worker(&sandbox, "0s", &services[1..2]);
    sandbox.renew(["sync"]).expect(0);
    let before = sandbox.ids();
    push(&sandbox, "a", HELD, "");
    push(&sandbox, "b", "network_mode: none, environment: {A: b}", "");
    push(&sandbox, "c", PLAIN, "");
    one_worker(&sandbox, "0s", &services);
    let sync = sandbox.start_renew(["sync", "--json"]);
    sync.wait_for_log("running pre_script");
    sync.terminate();
    sync.wait_for_log("stopping once the change is made");
    make_healthy(&sandbox, "a");
    let output = sync.finish().expect(143);
    assert_eq!(results(&output.json())[0], "changed", "{output}");
    assert!(sandbox.root().join("clean").exists(), "clean_script ran: {output}");
    assert_eq!(sandbox.ids()["b"], before["b"]);
    assert!(sandbox.inspect("c").is_empty(), "no run begins after the stop");
}

#[test]
fn the_stacks_of_one_service_start_together_and_a_terminal_shows_progress() {
    let Some(sandbox) = host() else { return };
    for (name, fields) in [("a", HELD), ("b", PLAIN), ("c", PLAIN)] {
        push(&sandbox, name, fields, "");
    }
    let both = json!({ "name": "both", "compose_files": ["a/compose.yaml", "b/compose.yaml"] });
    one_worker(&sandbox, "0s", &[both, service("c")]);
    let sync = sandbox.start_renew(["sync"]);
    sandbox.come_up(&["a", "b", "c"]);
    make_healthy(&sandbox, "a");
    sync.finish().expect(0);

    sandbox.docker(["rm", "-f", &sandbox.ids()["c"][0]]);
    let seen = sandbox.renew_by_shell(r#"script -qec "$*" /dev/null"#, ["sync"]).expect(0).stdout;
    assert!(
        seen.contains("[1/2] waiting for c\r\n") && seen.contains("[2/2] c: changed"),
        "{seen}"
    );
    sandbox.settled();
}

/// Removes the container of a service, and waits for its replacement.
fn remove_and_await(sandbox: &Sandbox, name: &str) {
    sandbox.docker(["rm", "-f", &sandbox.ids()[name][0]]);
    sandbox.come_up(&[name]);
}

/// A service that runs only at the start of the daemon, and never gives up on git.
fn once(name: &str) -> Value {
    let mut service = service(name);
    (service["schedule"], service["timeouts"]) = (json!("@yearly"), json!({ "git": "1h" }));
    service
}

#[test]
fn a_hanging_remote_holds_up_neither_healing_nor_a_stop_and_its_answer_is_not_lost() {
    let Some(sandbox) = host() else { return };
    let names = ["a", "b"];
    names.iter().for_each(|name| push(&sandbox, name, PLAIN, ""));
    one_worker(&sandbox, "0s", &names.map(once));
    sandbox.renew(["sync"]).expect(0);
    push(&sandbox, "a", "network_mode: none, environment: {V: 2}", "");
    let [server, asked, hang] = ["server", "asked", "hang"].map(|name| sandbox.root().join(name));
    let script = format!(
        "#!/bin/sh\necho $$ >>{asked:?}\nwhile [ -e {hang:?} ]; do sleep 0.2; done\n\
         exec git upload-pack \"$@\"\n"
    );
    sandbox.write("server", &script);
    fs::set_permissions(&server, fs::Permissions::from_mode(0o755)).expect("a mode");
    sandbox.git(&sandbox.host, &["config", "remote.origin.uploadpack", &server.to_string_lossy()]);
    let start = || {
        sandbox.write("hang", "");
        sandbox.write("asked", "");
        let daemon = sandbox.start_renew(["run"]);
        let pid: u32 =
            wait_for("a request", 300, || fs::read_to_string(&asked).ok()?.trim().parse().ok());
        wait_for("both runs", 300, || live(&sandbox, 1)["running"].is_object().then_some(()));
        (daemon, pid)
    };

    let (daemon, pid) = start();
    daemon.terminate();
    let log = daemon.finish().expect(0).stderr;
    assert!(!log.contains("still running"), "{log}");
    wait_for("the end of the request", 60, || {
        fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default().is_empty().then_some(())
    });

    let (daemon, pid) = start();
    names.iter().for_each(|name| remove_and_await(&sandbox, name));
    assert_eq!(fs::read_to_string(&asked).expect("a file"), format!("{pid}\n"), "one request");
    fs::remove_file(&hang).expect("a file");
    daemon.wait_for_log("recreate a");
    daemon.terminate();
    daemon.finish().expect(0);
    assert!(sandbox.has_env("a", "V=2"));
}

#[test]
fn the_soak_of_a_healed_container_delays_no_further_healing() {
    let Some(sandbox) = host() else { return };
    push(&sandbox, "a", PLAIN, &format!("  b: {{image: \"IMAGES/web:1\", {PLAIN}}}\n"));
    one_worker(&sandbox, "0s", &[once("a")]);
    sandbox.renew(["sync"]).expect(0);
    one_worker(&sandbox, "1h", &[once("a")]);
    let daemon = sandbox.start_renew(["run"]);
    wait_for("the first run", 300, || live(&sandbox, 0)["last"].is_object().then_some(()));
    // A back-off would outlast the event, and no tick comes.
    for name in ["a", "b", "b", "b", "a"] {
        remove_and_await(&sandbox, name);
        let record = fs::read_to_string(sandbox.state().join("services/a.json")).expect("a record");
        let record: Value = serde_json::from_str(&record).expect("JSON");
        let image = &record["projects"][sandbox.fill("SANDBOX-a")]["services"][name]["image_id"];
        assert_eq!(
            *image,
            sandbox.container(name)["Image"],
            "the release keeps the image of {name}"
        );
    }
    daemon.kill_alone();
}

#[test]
fn a_reload_beside_a_parked_run_loses_no_state() {
    let Some(sandbox) = host() else { return };
    push(&sandbox, "a", PLAIN, "");
    push(&sandbox, "added", PLAIN, "");
    one_worker(&sandbox, "0s", &[service("a")]);
    sandbox.renew(["sync"]).expect(0);
    push(&sandbox, "a", HELD, "");
    let daemon = sandbox.start_renew(["run"]);
    daemon.wait_for_log("recreate a");
    let mut renamed = service("a");
    renamed["name"] = json!("renamed");
    one_worker(&sandbox, "0s", &[renamed, service("added")]);
    sandbox.come_up(&["added"]);
    sandbox.wait_for_runs(2);
    make_healthy(&sandbox, "a");
    daemon.wait_for_log("a was renamed to renamed and keeps its state");
    daemon.terminate();
    let log = daemon.finish().expect(0).stderr;
    assert!(!log.contains("any more"), "the old run takes no service for removed:\n{log}");
    sandbox.renew(["history", "added"]).expect(0).shows(&["missing"]);
}
