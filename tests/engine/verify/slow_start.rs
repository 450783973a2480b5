//! Verification waits for a program that starts slowly or waits for another, and fails quickly for one that
//! only crashes.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::support::{Sandbox, wait_for};

/// Runs until it is stopped.
pub const IDLE: &str = "trap 'exit 0' TERM; sleep 100000 & wait";
/// Keeps a processor busy until `/data/enough` exists.
pub const WORK: &str = "trap 'exit 0' TERM; until [ -e /data/enough ]; do :; done";
pub const DATA: &str = "volumes: [\"../data:/data\"]";
pub const CHECK: &str =
    "healthcheck: {test: [CMD-SHELL, \"[ -e /ready ]\"], interval: 1s, timeout: 20s, retries: 1}";

/// A compose service that runs `script` under a restart policy, with `more` keys.
pub fn service(name: &str, script: &str, more: &[&str]) -> String {
    let more: String = more.iter().map(|line| format!("    {line}\n")).collect();
    let command = json!(["/bin/sh", "-c", script.replace('$', "$$")]);
    format!(
        "  {name}:\n    image: IMAGES/base:1\n    restart: unless-stopped\n    \
         stop_grace_period: 1s\n    command: {command}\n{more}"
    )
}

/// Pushes a stack of these compose services.
pub fn push(sandbox: &Sandbox, services: &[&str]) {
    sandbox.commit(&[("compose.yaml", &format!("services:\n{}", services.concat()))], "A change");
}

/// A sandbox with the image of [`service`], a folder `data`, and these `settings` for `app`.
pub fn host(settings: &Value) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("base:1");
    std::fs::create_dir(sandbox.root().join("data")).expect("a folder");
    let mut app = settings.clone();
    (app["name"], app["compose_files"]) = ("app".into(), json!(["compose.yaml"]));
    sandbox.config(json!([app]));
    Some(sandbox)
}

/// Syncs, and returns the report of `app` after checking the exit code and the result.
#[track_caller]
pub fn sync(sandbox: &Sandbox, code: i32, result: &str) -> Value {
    let run = sandbox.renew(["sync", "--json"]).expect(code);
    let mut services = run.json()["services"].as_array().cloned().expect("services").into_iter();
    let report = services.find(|service| service["name"] == "app").expect("app");
    assert_eq!(report["result"], result, "{run}");
    report
}

/// The script that the container of a compose service runs.
pub fn script_of(sandbox: &Sandbox, name: &str) -> String {
    sandbox.container(name)["Config"]["Cmd"][2].as_str().expect("a script").to_owned()
}

pub fn running(settings: &Value, services: &[&str]) -> Option<Sandbox> {
    let sandbox = host(settings)?;
    push(&sandbox, services);
    sync(&sandbox, 0, "changed");
    Some(sandbox)
}

pub fn verify(timeout: &str, soak: &str) -> Value {
    json!({ "verify": { "timeout": timeout, "soak": soak } })
}

pub fn restarts(sandbox: &Sandbox, name: &str) -> u64 {
    sandbox.container(name)["RestartCount"].as_u64().expect("a count")
}

#[test]
fn an_unhealthy_start_gets_the_whole_timeout() {
    let web = service("web", IDLE, &[]);
    let Some(sandbox) = running(&verify("90s", "0s"), &[&web]) else { return };
    push(&sandbox, &[&service("web", &format!("sleep 6; echo >/ready; {IDLE}"), &[CHECK])]);
    sync(&sandbox, 0, "changed");
    sandbox.settled();
}

#[test]
fn a_busy_container_is_kept_until_it_is_idle_and_then_rolled_back_with_its_change() {
    let helper = |version| service("helper", &format!(": {version}; {IDLE}"), &[]);
    let web = service("web", IDLE, &[DATA]);
    let Some(sandbox) = running(&verify("3s", "0s"), &[&web, &helper(1)]) else { return };
    // A neighbour with data that was stopped before the change excuses nothing in later runs.
    let (image, network) = (sandbox.fill("IMAGES/base:1"), sandbox.fill("SANDBOX_default"));
    let unused = sandbox.docker(["run", "-d", "-v", "/data", "--network", &network, &image]);
    sandbox.docker(["stop", &unused]);
    push(&sandbox, &[&service("web", &format!("{WORK}; {IDLE}"), &[DATA, CHECK]), &helper(2)]);
    let report = sync(&sandbox, 0, "unverified");
    assert!(report["notes"].to_string().contains("is at work"), "{report}");
    let at_work = sandbox.ids();
    sync(&sandbox, 0, "unverified");
    sandbox.only_changed(&at_work, &[]);
    sandbox.renew(["status"]).shows(&["unverified", "renew rollback app"]);
    let events = std::fs::read_to_string(sandbox.state().join("events.jsonl")).expect("events");
    assert_eq!(events.matches("\"reason\":\"unverified\"").count(), 1, "{events}");

    sandbox.write("data/enough", "");
    let message = sync(&sandbox, 2, "rolled_back")["error"]["message"].to_string();
    assert!(message.contains("start_period") && message.contains("verify.timeout"), "{message}");
    assert_eq!(script_of(&sandbox, "web"), IDLE);
    assert!(script_of(&sandbox, "helper").starts_with(": 1;"));
}

#[test]
fn an_application_is_kept_while_its_database_is_busy_and_its_dependents_follow_later() {
    is_kept_while_its_database_is_busy("db");
}

#[test]
fn a_database_is_measured_under_its_alias_too() {
    is_kept_while_its_database_is_busy("store");
}

/// The application calls its database by this `name`.
fn is_kept_while_its_database_is_busy(name: &str) {
    let script = format!("until [ -e /data/go ]; do sleep 1; done; {WORK}; {IDLE}");
    let db = service("db", &script, &[DATA, "networks: {default: {aliases: [store]}}"]);
    let proxy = |version, condition| {
        let needs = format!("depends_on: {{web: {{condition: service_{condition}}}}}");
        service("proxy", &format!(": {version}; {IDLE}"), &[&needs])
    };
    let web = service("web", IDLE, &[]);
    let Some(sandbox) = running(&verify("3s", "0s"), &[&db, &web, &proxy(1, "started")]) else {
        return;
    };
    sandbox.write("data/go", "");
    let web = service("web", IDLE, &[CHECK, &format!("environment: [URL=sql://{name}:5432]")]);
    push(&sandbox, &[&db, &web, &proxy(2, "healthy")]);
    sync(&sandbox, 0, "unverified");
    sync(&sandbox, 0, "unverified");
    let at_work = sandbox.ids();
    sandbox.write("data/enough", "");
    sandbox.trigger(&at_work["web"][0], "echo >/ready");
    wait_for("web to be healthy", 300, || {
        (sandbox.container("web")["State"]["Health"]["Status"] == "healthy").then_some(())
    });
    sync(&sandbox, 0, "changed");
    sandbox.only_changed(&at_work, &["proxy"]);
    assert_eq!(sandbox.record()["release"], 2);
    sandbox.settled();
}

#[test]
fn neither_short_commands_without_data_nor_a_costly_health_check_delay_a_rollback() {
    let costly = "healthcheck: {test: [CMD-SHELL, \"i=0; while [ $$i -lt 30000 ]; do i=$$((i+1)); \
                  done; exit 1\"], interval: 1s, timeout: 20s, retries: 1}";
    for (script, more) in [(super::busy::SHORT_COMMANDS, &[CHECK][..]), (IDLE, &[DATA, costly])] {
        let web = service("web", &format!(": old; {IDLE}"), &more[..more.len() - 1]);
        let Some(sandbox) = running(&verify("5s", "0s"), &[&web]) else { return };
        push(&sandbox, &[&service("web", script, more)]);
        sync(&sandbox, 2, "rolled_back");
    }
}

#[test]
fn a_busy_replica_is_not_replaced_again() {
    let mut settings = verify("3s", "0s");
    settings["update_order"] = "one_by_one".into();
    let web = service("web", IDLE, &[DATA, "scale: 2"]);
    let Some(sandbox) = running(&settings, &[&web]) else { return };
    let script = format!("{WORK}; echo >/ready; {IDLE}");
    push(&sandbox, &[&service("web", &script, &[DATA, CHECK, "scale: 2"])]);
    sync(&sandbox, 0, "unverified");
    let at_work = sandbox.ids();
    sync(&sandbox, 0, "unverified");
    sandbox.only_changed(&at_work, &[]);
    sandbox.write("data/enough", "");
    settings["verify"]["timeout"] = "60s".into();
    (settings["name"], settings["compose_files"]) = ("app".into(), json!(["compose.yaml"]));
    sandbox.config(json!([settings]));
    sync(&sandbox, 0, "changed");
    let kept = sandbox.ids()["web"].iter().filter(|id| at_work["web"].contains(id)).count();
    assert_eq!(kept, 1);
    sandbox.settled();
}

#[test]
fn one_restart_starts_the_soak_over() {
    let Some(sandbox) = running(&verify("60s", "4s"), &[&service("web", IDLE, &[])]) else {
        return;
    };
    let once = format!("[ -e /once ] || {{ echo >/once; sleep 3; exit 1; }}; {IDLE}");
    push(&sandbox, &[&service("web", &once, &[])]);
    sync(&sandbox, 0, "changed");
    assert_eq!(restarts(&sandbox, "web"), 1);
    // This version would pass if the soak did not start over.
    let twice = "[ -e /once ] || { echo >/once; sleep 3; exit 1; }; sleep 3; exit 1";
    push(&sandbox, &[&service("web", twice, &[])]);
    sync(&sandbox, 2, "rolled_back");
}

/// `web` exits until `db` has been up for `seconds`.
pub fn late_database(version: u32, seconds: u32) -> [String; 2] {
    let db = format!(": {version}; rm -f /data/up; sleep {seconds}; echo >/data/up; {IDLE}");
    let web = format!(": {version}; [ -e /data/up ] || exit 1; {IDLE}");
    [service("db", &db, &[DATA]), service("web", &web, &[DATA, "depends_on: [db]"])]
}

#[test]
fn restarts_while_waiting_for_a_late_database_do_not_fail_the_change() {
    let [db, web] = late_database(1, 9);
    let Some(sandbox) = running(&verify("90s", "2s"), &[&db, &web]) else { return };
    let [db, web] = late_database(2, 9);
    push(&sandbox, &[&db, &web]);
    sync(&sandbox, 0, "changed");
    wait_for("web to have outlived its crashes", 300, || {
        (sandbox.renew(["sync"]).code == 0).then_some(())
    });
    assert!(script_of(&sandbox, "web").contains(": 2;"));
}

#[test]
fn a_container_gets_a_last_try_when_the_timeout_falls_between_two_restarts() {
    let [db, web] = late_database(1, 0);
    let Some(sandbox) = running(&verify("50s", "0s"), &[&db, &web]) else { return };
    // The engine restarts it some 26 and 52 seconds after the first crash.
    let [db, web] = late_database(2, 42);
    push(&sandbox, &[&db, &web]);
    sync(&sandbox, 0, "changed");
    sandbox.runs(&["db", "web"]);
}

#[test]
fn a_crash_is_rolled_back_at_once_if_no_neighbour_explains_it() {
    let job = "  job: {image: IMAGES/base:1, command: [\"true\"]}\n";
    let others = [job.to_owned(), service("db", IDLE, &[DATA]), service("off", IDLE, &[])].concat();
    let mut settings = verify("240s", "2s");
    settings["heal"] = "crashed".into();
    let Some(sandbox) = running(&settings, &[&others, &service("web", IDLE, &[])]) else { return };
    sandbox.compose(["stop", "off"]);
    let (image, network) = (sandbox.fill("IMAGES/base:1"), sandbox.fill("SANDBOX_default"));
    let looping = ["run", "-d", "--restart=always", "--network", &network, &image, "false"];
    let looping = sandbox.docker(looping);
    wait_for("a crash loop", 300, || {
        let count = sandbox.docker(["inspect", "-f", "{{.RestartCount}}", &looping]);
        (count.parse::<u32>().expect("a count") >= 3).then_some(())
    });
    push(&sandbox, &[&others, &service("web", "exit 3", &[])]);
    let began = Instant::now();
    sync(&sandbox, 2, "rolled_back");
    assert!(began.elapsed() < Duration::from_secs(180), "it waited for the timeout");
}

#[test]
fn a_new_neighbour_excuses_crashes_only_until_the_timeout() {
    let [db, web] = late_database(1, 0);
    let Some(sandbox) = running(&verify("8s", "0s"), &[&db, &web]) else { return };
    let [db, _] = late_database(2, 0);
    push(&sandbox, &[&db, &service("web", "exit 3", &[DATA, "depends_on: [db]"])]);
    assert_eq!(sync(&sandbox, 2, "rolled_back")["error"]["reason"], "restarting");
    assert!(script_of(&sandbox, "db").contains(": 1;"));
}

#[test]
fn at_the_timeout_a_check_without_a_result_spares_only_a_container_that_has_stayed_up() {
    let check = "healthcheck: {test: [CMD, \"true\"], interval: 14s, timeout: 1s, retries: 1}";
    let recovers = format!("echo >>/runs; [ $(busybox wc -l </runs) -gt 4 ] || exit 1; {IDLE}");
    for (script, code) in [("sleep 6; exit 1", 2), (recovers.as_str(), 0)] {
        let [db, web] = late_database(1, 0);
        let Some(sandbox) = running(&verify("15s", "0s"), &[&db, &web]) else { return };
        let [db, _] = late_database(2, 0);
        push(&sandbox, &[&db, &service("web", script, &[DATA, check, "depends_on: [db]"])]);
        sandbox.renew(["sync"]).expect(code);
        assert_eq!(script_of(&sandbox, "web") == script, code == 0);
    }
}

#[test]
fn a_manual_stop_during_the_soak_does_not_fail_the_change() {
    let mut settings = verify("60s", "0s");
    settings["heal"] = "crashed".into();
    let Some(sandbox) = running(&settings, &[&service("web", IDLE, &[])]) else { return };
    settings["verify"]["soak"] = "25s".into();
    (settings["name"], settings["compose_files"]) = ("app".into(), json!(["compose.yaml"]));
    sandbox.config(json!([settings]));
    let new = "trap 'exit 1' TERM; sleep 8; echo soaking; sleep 100000 & wait";
    push(&sandbox, &[&service("web", new, &[])]);
    let run = sandbox.start_renew(["sync", "--json"]);
    let name = sandbox.fill("SANDBOX-web-1");
    wait_for("the soak", 300, || {
        let is_new = sandbox.inspect("web").iter().all(|web| web["Config"]["Cmd"][2] == new);
        (is_new
            && sandbox.docker(["ps", "-q", "-f", &format!("name=^{name}$")]).len() > 1
            && sandbox.docker(["logs", &name]) == "soaking")
            .then_some(())
    });
    sandbox.docker(["stop", &name]);
    assert_eq!(run.finish().expect(0).json()["services"][0]["result"], "unverified");
    let stopped = sandbox.ids();
    sync(&sandbox, 0, "ok");
    assert_eq!(sandbox.container("web")["State"]["Status"], "exited");
    sandbox.docker(["start", &name]);
    sync(&sandbox, 0, "ok");
    sandbox.only_changed(&stopped, &[]);
}

#[test]
fn crashes_fail_the_probation_although_the_application_is_up_again() {
    let web = |version| {
        let script = format!(": {version}; until [ -e /data/down ]; do sleep 0.2; done; exit 1");
        service("web", &script, &[DATA])
    };
    let Some(sandbox) = running(&verify("60s", "0s"), &[&web(1)]) else { return };
    push(&sandbox, &[&web(2)]);
    sync(&sandbox, 0, "changed");
    let before = sandbox.ids();
    sandbox.write("data/down", "");
    wait_for("four restarts", 300, || (restarts(&sandbox, "web") >= 4).then_some(()));
    std::fs::remove_file(sandbox.root().join("data/down")).expect("the flag");
    wait_for("web to have been up for ten seconds", 300, || {
        let status = ["ps", "--format", "{{.Status}}", "-f", &format!("id={}", before["web"][0])];
        let status = sandbox.docker(status);
        let seconds = status.strip_prefix("Up ")?.strip_suffix(" seconds")?.parse::<u32>().ok()?;
        (seconds >= 10).then_some(())
    });
    sync(&sandbox, 2, "rolled_back");
}
