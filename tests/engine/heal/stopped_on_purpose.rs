//! Containers that were stopped on purpose, and one-shots that somebody else started again.

use std::path::Path;

use chrono::{TimeDelta, Utc};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::support::{Front, Sandbox, Turn, wait_for};

const BACKUP: &str = "labels: [docker-volume-backup.stop-during-backup=nightly]";
const SABLIER: &str = "labels: [sablier.enable=true]";
/// Runs until the file /end holds a command, and then runs that.
const RUNS_END_FILE: &str = "command: [sh, -c, 'trap \"exit 143\" TERM; until [ -s /end ]; do sleep 0.1; \
                     done; c=$$(cat /end); rm /end; eval \"$$c\"']";

/// A compose file of these compose services, each with further keys.
fn stack(services: &[(&str, &str)]) -> String {
    let lines = services
        .iter()
        .map(|(name, keys)| format!("  {name}: {{image: 'IMAGES/web:1', {keys}}}\n"));
    format!("services:\n{}", lines.collect::<String>())
}

/// Deploys a stack under this `heal`, which is unwritten if it is empty.
fn deploy(sandbox: &Sandbox, heal: &str, stack: &str) {
    sandbox.publish("web:1");
    let heal = Some(heal).filter(|it| !it.is_empty());
    sandbox.config(json!([{ "name": "app", "compose_files": ["compose.yaml"], "heal": heal }]));
    sandbox.commit(&[("compose.yaml", stack)], "A stack");
    sandbox.renew(["sync"]).expect(0);
}

fn docker_on(sandbox: &Sandbox, command: &str, names: &[&str]) {
    let ids = sandbox.ids();
    sandbox.docker([command].into_iter().chain(names.iter().map(|name| ids[*name][0].as_str())));
}

fn wait_until_exited(sandbox: &Sandbox, name: &str) {
    wait_for("an exit", 60, || {
        (sandbox.container(name)["State"]["Status"] == "exited").then_some(())
    });
}

/// Has a container with [`RUNS_END_FILE`] run a last command.
fn end_with(sandbox: &Sandbox, name: &str, command: &str) {
    sandbox.trigger(&sandbox.ids()[name][0], &format!("echo '{command}' >/e; mv /e /end"));
}

/// The compose services whose containers do not run.
fn down(sandbox: &Sandbox) -> Vec<String> {
    let mut names: Vec<String> = sandbox.ids().into_keys().collect();
    names.retain(|name| sandbox.container(name)["State"]["Status"] != "running");
    names
}

/// The address of a proxy for the engine that answers requests containing `part` with `body`.
fn engine_with(sandbox: &Sandbox, part: String, body: String) -> String {
    let socket = sandbox.root().join(format!("front{}.sock", body.len()));
    Front::unix(&socket, Path::new(&sandbox.engine_socket()), move |line, _| {
        if !line.contains(&part) {
            return Turn::Pass;
        }
        Turn::Answer(format!("HTTP/1.0 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len()))
    });
    format!("unix://{}", socket.display())
}

fn reasons(list: &Value) -> Vec<&str> {
    list.as_array().expect("a list").iter().filter_map(|part| part["reason"].as_str()).collect()
}

#[test]
fn a_stop_is_distinguished_from_a_crash_without_the_engines_events() {
    let Some(sandbox) = Sandbox::open() else { return };
    let obeying = |keys: &str| format!("{RUNS_END_FILE}, {keys}");
    let services = stack(&[
        ("always", "restart: always"),
        ("unless", "restart: unless-stopped"),
        ("retrying", &obeying("restart: 'on-failure:3'")),
        ("labelled", &obeying(SABLIER)),
        ("crashed", &obeying(BACKUP)),
        ("exhausted", &obeying("restart: 'on-failure:1'")),
        ("starved", &obeying(&format!("{BACKUP}, mem_limit: 8m, memswap_limit: 8m"))),
        ("unstartable", &obeying("restart: always, volumes: ['./file:/etc/file']")),
    ]);
    sandbox.commit(&[("file", "")], "A file");
    deploy(&sandbox, "crashed", &services);
    docker_on(&sandbox, "stop", &["always", "unless", "retrying", "labelled"]);
    end_with(&sandbox, "crashed", "exit 3");
    end_with(&sandbox, "starved", "exec tail /dev/zero");
    end_with(&sandbox, "exhausted", "exit 3");
    wait_for("a restart", 60, || {
        (sandbox.container("exhausted")["RestartCount"] == 1).then_some(())
    });
    sandbox.come_up(&["exhausted"]);
    end_with(&sandbox, "exhausted", "exit 3");
    // The engine cannot mount a folder on a file.
    let file = sandbox.host.join("file");
    std::fs::remove_file(&file).and_then(|()| std::fs::create_dir(&file)).expect("a folder");
    end_with(&sandbox, "unstartable", "exit 3");
    for name in ["crashed", "starved", "exhausted", "unstartable"] {
        wait_until_exited(&sandbox, name);
    }
    std::fs::remove_dir(&file).and_then(|()| std::fs::write(&file, "")).expect("a file");

    let forgetful = engine_with(&sandbox, "/events?".into(), String::new());
    sandbox.renew_with(["sync"], &[("DOCKER_HOST", &forgetful)]).expect(0);
    assert_eq!(down(&sandbox), ["always", "labelled", "retrying", "unless"]);
}

#[test]
fn an_engine_restart_neither_counts_as_a_stop_nor_cancels_one() {
    let Some(mut sandbox) = Sandbox::open() else { return };
    sandbox.on_a_small_engine(512);
    let services = stack(&[
        ("stopped", "network_mode: none, restart: unless-stopped"),
        ("running", &format!("network_mode: none, {RUNS_END_FILE}, {BACKUP}")),
    ]);
    sandbox.publish("web:1");
    let config = json!({
        "repo": { "dir": "SANDBOX" }, "state_dir": "state", "disk_floor": "0",
        "defaults": { "heal": "crashed", "verify": { "soak": "0s" } },
        "services": [{ "name": "app", "compose_files": ["compose.yaml"] }],
    });
    sandbox.write("renew.json", &sandbox.fill(&config.to_string()));
    sandbox.commit(&[("compose.yaml", &services)], "A stack");
    sandbox.renew(["sync"]).expect(0);
    docker_on(&sandbox, "stop", &["stopped"]);
    sandbox.own_engine().end(Signal::TERM);
    sandbox.own_engine().start();
    assert_eq!(down(&sandbox), ["running", "stopped"]);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(down(&sandbox), ["stopped"]);
}

#[test]
fn the_daemon_heals_everything_but_the_stop_of_a_labelled_container() {
    let Some(sandbox) = Sandbox::open() else { return };
    let services = stack(&[
        ("db", &format!("restart: always, {BACKUP}")),
        ("killed", &format!("restart: always, {BACKUP}")),
        ("off", "restart: always, labels: [docker-volume-backup.stop-during-backup=false]"),
    ]);
    deploy(&sandbox, "all", &services);
    sandbox.amend_config(|config| config["run_on_start"] = json!(true));
    let daemon = sandbox.start_renew(["run"]);
    wait_for("its first run", 120, || sandbox.last_runs().filter(|runs| !runs[0].is_null()));
    docker_on(&sandbox, "stop", &["db"]);
    docker_on(&sandbox, "kill", &["killed"]);
    docker_on(&sandbox, "stop", &["off"]);
    sandbox.come_up(&["killed", "off"]);
    daemon.terminate();
    let log = daemon.finish().expect(0).stderr;
    assert_eq!(down(&sandbox), ["db"], "{log}");
    assert!(log.contains("db is stopped until docker-volume-backup starts it"), "{log}");

    // A run that cannot read the record does not start it either.
    let mut record = sandbox.record();
    record["format"] = json!(99);
    sandbox.store_record(&record);
    docker_on(&sandbox, "kill", &["off"]);
    sandbox.renew(["sync"]).expect(1);
    assert_eq!(down(&sandbox), ["db"]);
}

#[test]
fn status_shows_a_sleeping_container_and_its_waiting_update() {
    let Some(sandbox) = Sandbox::open() else { return };
    let services = stack(&[("blog", &format!("restart: unless-stopped, {SABLIER}"))]);
    deploy(&sandbox, "all", &services);
    docker_on(&sandbox, "stop", &["blog"]);
    let sleeps = || {
        let text = sandbox.renew(["status"]).expect(0).stdout;
        assert!(text.contains("blog sleeps until sablier wakes it"), "{text}");
        assert!(!text.contains("RUNNING") && !text.contains("is down"), "{text}");
        text
    };
    assert!(!sleeps().contains("Pending"));
    sandbox.publish("web:1");
    sandbox.plan_then_sync(0).assert_actions("blog none stopped");
    assert!(sleeps().contains("wanted: recreate (image)"));
    let status = sandbox.renew(["status", "--json"]).json();
    assert_eq!(status["services"][0]["left_down"][0]["stopped_by"], "sablier");
    assert_eq!(reasons(&status["services"][0]["waits"]), ["stopped"]);

    docker_on(&sandbox, "start", &["blog"]);
    assert!(!sandbox.renew(["status"]).stdout.contains("sleeps"));
    sandbox.plan_then_sync(0).assert_actions("blog recreate image");
    sandbox.settled();
}

#[test]
fn the_change_of_a_dependent_neither_wakes_nor_replaces_a_sleeping_container() {
    let Some(sandbox) = Sandbox::open() else { return };
    let services = stack(&[("blog", SABLIER), ("proxy", "depends_on: [blog]")]);
    deploy(&sandbox, "all", &services);
    let before = sandbox.ids();
    docker_on(&sandbox, "stop", &["blog"]);
    sandbox
        .commit(&[("compose.yaml", &services.replace("1', ", "1', user: '1', "))], "Change both");
    sandbox.plan_then_sync(0).assert_actions("blog none stopped\nproxy recreate config");
    sandbox.only_changed(&before, &["proxy"]);
    assert_eq!(down(&sandbox), ["blog"]);
}

#[test]
fn a_backup_of_more_than_six_hours_needs_a_human() {
    let Some(sandbox) = Sandbox::open() else { return };
    let lasting = |label: &str| format!("restart: always, {label}");
    deploy(&sandbox, "all", &stack(&[("db", &lasting(BACKUP)), ("blog", &lasting(SABLIER))]));
    docker_on(&sandbox, "stop", &["db", "blog"]);
    for (index, (name, minutes, expected)) in
        [("db", 359, &[][..]), ("blog", 3000, &[]), ("db", 361, &["backup_overdue"])]
            .into_iter()
            .enumerate()
    {
        let mut container = sandbox.container(name);
        container["State"]["FinishedAt"] = json!(Utc::now() - TimeDelta::minutes(minutes));
        let path = format!("/containers/{}/json", sandbox.ids()[name][0]);
        let host = engine_with(&sandbox, path, container.to_string() + &" ".repeat(index * 99));
        let env = [("DOCKER_HOST", host.as_str())];
        sandbox.renew_with(["sync"], &env).expect(0);
        let status = sandbox.renew_with(["status", "--json"], &env).json();
        assert_eq!(reasons(&status["needs_human"]), expected, "{name} after {minutes} minutes");
    }
    assert_eq!(down(&sandbox), ["blog", "db"]);
    let metrics = sandbox.renew(["metrics"]).stdout;
    assert!(
        metrics.lines().any(|it| it.starts_with("renew_needs_human") && it.ends_with(" 1")),
        "{metrics}"
    );
    docker_on(&sandbox, "start", &["db"]);
    assert_eq!(sandbox.renew(["status", "--json"]).json()["needs_human"], json!([]));
}

#[test]
fn a_backup_that_begins_during_a_change_is_not_cut_off() {
    let Some(sandbox) = Sandbox::open() else { return };
    let services = |version: u8| {
        let health = "healthcheck: {test: 'test -e /ok', interval: 1s, retries: 99}";
        let first = if version == 1 { "restart: always" } else { health };
        let db =
            format!("{BACKUP}, restart: always, depends_on: [first], environment: [V={version}]");
        stack(&[("first", first), ("db", &db)])
    };
    deploy(&sandbox, "all", &services(1));
    let before = sandbox.ids();
    sandbox.commit(&[("compose.yaml", &services(2))], "Change both");
    let sync = sandbox.start_renew(["sync"]);
    let first = wait_for("the first wave", 120, || {
        let new = sandbox.inspect("first").into_iter().find(|it| it["State"]["Health"].is_object());
        Some(new?["Id"].as_str()?.to_owned())
    });
    sandbox.docker(["stop", &before["db"][0]]);
    sandbox.docker(["exec", &first, "sh", "-c", ": >/ok"]);
    let output = sync.finish();
    assert_eq!(down(&sandbox), ["db"], "{output}");
    sandbox.plan_then_sync(0).assert_actions("db none stopped\nfirst none settled");
    sandbox.only_changed(&before, &["first"]);
    docker_on(&sandbox, "start", &["db"]);
    sandbox.plan_then_sync(0).assert_actions("db recreate config\nfirst none settled");
}

#[test]
fn a_completed_one_shot_that_fails_when_restarted_by_hand_is_reported_and_not_repeated() {
    let Some(sandbox) = Sandbox::open() else { return };
    let job = "command: [sh, -c, 'if [ -e /ran ]; then until [ -e /end ]; do sleep 0.1; done; \
               exit 7; fi; : >/ran']";
    deploy(&sandbox, "all", &stack(&[("job", job)]));
    wait_until_exited(&sandbox, "job");
    sandbox.renew(["sync"]).expect(0);
    docker_on(&sandbox, "start", &["job"]);
    // A run that sees it running must not forget that it had completed.
    sandbox.renew(["sync"]).expect(0);
    sandbox.trigger(&sandbox.ids()["job"][0], ": >/end");
    wait_until_exited(&sandbox, "job");
    let started = sandbox.container("job")["State"]["StartedAt"].take();
    let said = sandbox.renew(["sync"]).expect(0).stderr;
    assert!(said.contains("exited with code 7"), "{said}");
    sandbox.plan_then_sync(0).assert_actions("job none stopped");
    assert_eq!(sandbox.container("job")["State"]["StartedAt"], started);
    let warnings = || sandbox.renew(["status", "--json"]).json()["warnings"].take();
    assert_eq!(reasons(&warnings()), ["rerun_failed"]);

    sandbox.publish("web:1");
    sandbox.plan_then_sync(0).assert_actions("job recreate image");
    assert_eq!(warnings(), json!([]));
}

/// The compose services that have a running container.
fn running(sandbox: &Sandbox) -> Vec<String> {
    let (mut names, down) = (Vec::from_iter(sandbox.ids().into_keys()), down(sandbox));
    names.retain(|name| !down.contains(name));
    names
}

/// Syncs as after a reboot, of which renew learns from the kernel.
fn sync_in_another_boot(sandbox: &Sandbox) {
    sandbox.write("boot_id", "another\n");
    sandbox.write("uptime", "0.00 0.00\n");
    let mounts = "mount --bind $0/boot_id /proc/sys/kernel/random/boot_id; mount --bind $0/uptime /proc/uptime";
    let script =
        format!("unshare -m sh -ec '{mounts}; exec \"$@\"' {} \"$@\"", sandbox.root().display());
    sandbox.renew_by_shell(&script, ["sync"]).expect(0);
}

#[test]
fn a_stop_outlasts_the_engines_events_and_its_restart_but_no_reboot_and_no_wipe() {
    let Some(mut sandbox) = Sandbox::open() else { return };
    sandbox.on_a_small_engine(512);
    let keys = format!("network_mode: none, {RUNS_END_FILE}");
    sandbox.publish("web:1");
    sandbox.config(json!([{ "name": "app", "compose_files": ["compose.yaml"] }]));
    sandbox.amend_config(|config| config["disk_floor"] = json!("0"));
    let services = stack(&["crashed", "gone", "plain", "stopped"].map(|name| (name, &*keys)));
    sandbox.commit(&[("compose.yaml", &services)], "A stack");
    sandbox.renew(["sync"]).expect(0);
    let take_down = |name| {
        docker_on(&sandbox, "stop", &[name]);
        docker_on(&sandbox, "rm", &[name]);
    };
    take_down("gone");
    docker_on(&sandbox, "stop", &["stopped"]);
    end_with(&sandbox, "crashed", "exit 3");
    wait_until_exited(&sandbox, "crashed");
    let forgetful = engine_with(&sandbox, "/events?".into(), String::new());
    sandbox.renew_with(["sync"], &[("DOCKER_HOST", &forgetful)]).expect(0);
    assert_eq!(running(&sandbox), ["crashed", "plain"]);

    // An engine stops containers too: when it shuts down, or when it starts after a kill.
    let engine = sandbox.own_engine();
    for signal in [Signal::TERM, Signal::KILL] {
        engine.end(signal);
        engine.start();
        sandbox.renew(["sync"]).expect(0);
        assert_eq!(running(&sandbox), ["crashed", "plain"], "{signal:?}");
    }

    // A removal that no run has seen before the boot is healed too.
    take_down("plain");
    sync_in_another_boot(&sandbox);
    assert_eq!(running(&sandbox).len(), 4);

    sandbox.renew(["sync"]).expect(0);
    take_down("gone");
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(running(&sandbox).len(), 3);
    engine.end(Signal::TERM);
    sandbox.renew_by_shell(&format!("rm -rf {}/engine/data/*", sandbox.root().display()), []);
    engine.start();
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(running(&sandbox).len(), 4);
}

#[test]
fn a_prune_heals_what_had_crashed_or_slept_and_not_what_a_person_had_stopped() {
    let Some(sandbox) = Sandbox::open() else { return };
    let services = stack(&[
        ("asleep", SABLIER),
        ("crashed", RUNS_END_FILE),
        ("dozing", SABLIER),
        ("forced", "restart: always"),
        ("job", "command: [sh, -c, ':']"),
        ("stopped", "restart: always"),
    ]);
    deploy(&sandbox, "", &services);
    wait_until_exited(&sandbox, "job");
    docker_on(&sandbox, "stop", &["asleep"]);
    sandbox.renew(["sync"]).expect(0);
    end_with(&sandbox, "crashed", "exit 3");
    docker_on(&sandbox, "stop", &["dozing", "stopped"]);
    wait_until_exited(&sandbox, "crashed");
    sandbox.docker(["rm", "-f", &sandbox.ids()["forced"][0]]);
    let own = format!("label=com.docker.compose.project={}", sandbox.id);
    sandbox.docker(["container", "prune", "-f", "--filter", &own]);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(
        Vec::from_iter(sandbox.ids().into_keys()),
        ["asleep", "crashed", "dozing", "forced"]
    );
    assert!(down(&sandbox).is_empty());
}

#[test]
fn a_commit_starts_only_a_container_that_was_failing_when_it_was_stopped() {
    let Some(sandbox) = Sandbox::open() else { return };
    let check = "healthcheck: {test: 'test ! -e /sick', interval: 1s, retries: 1}";
    let services = |level: usize| {
        let keys = format!("restart: always, {check}, environment: [LEVEL={level}]");
        stack(&[("sick", &keys), ("well", &keys)])
    };
    deploy(&sandbox, "", &services(0));
    sandbox.amend_config(|config| config["defaults"]["verify"]["probation"] = json!("0s"));
    for (level, command) in [(2, "stop"), (4, "down")] {
        sandbox.commit(&[("compose.yaml", &services(level - 1))], "No probation");
        sandbox.renew(["start", "app"]).expect(0);
        sandbox.trigger(&sandbox.ids()["sick"][0], ": >/sick");
        wait_for("a failed check", 60, || {
            (sandbox.container("sick")["State"]["Health"]["Status"] == "unhealthy").then_some(())
        });
        sandbox.compose([command]);
        // A moved tag is nobody's fix.
        sandbox.publish("web:1");
        sandbox.renew(["sync"]).expect(0);
        assert!(running(&sandbox).is_empty(), "{command}");
        sandbox.commit(&[("compose.yaml", &services(level))], "A fix");
        sandbox.renew(["sync"]).expect(0);
        assert_eq!(running(&sandbox), ["sick"], "{command}");
    }
}

#[test]
fn a_stop_of_an_hour_needs_a_human_and_is_told_once() {
    let Some(sandbox) = Sandbox::open() else { return };
    deploy(&sandbox, "", &stack(&[("db", "restart: always"), ("web", "restart: always")]));
    sandbox.compose(["down"]);
    sandbox.renew(["sync"]).expect(0);
    let told = |key: &str| {
        let events = std::fs::read_to_string(sandbox.state().join("events.jsonl")).expect("events");
        events.matches(&format!(r#""{key}":"stop_overdue""#)).count()
    };
    for (minutes, code, n_notices) in [(59, 0, 0), (61, 2, 1), (200, 2, 1)] {
        let mut record = sandbox.record();
        for stop in record["look"]["stops"].as_array_mut().expect("stops") {
            stop["since"] = json!(Utc::now() - TimeDelta::minutes(minutes));
        }
        sandbox.store_record(&record);
        sandbox.renew(["sync"]).expect(0);
        sandbox.renew(["status", "--check"]).expect(code).shows(&["`renew start app`"]);
        assert_eq!(told("reason"), n_notices, "after {minutes} minutes");
    }
    assert!(sandbox.ids().is_empty());
    sandbox.renew(["start", "app"]).expect(0);
    sandbox.renew(["status", "--check"]).expect(0).shows(&["Nothing needs a human"]);
    assert_eq!(told("closes"), 1);
}

#[test]
fn the_stop_of_a_killed_run_is_no_stop_by_a_person() {
    let Some(sandbox) = Sandbox::open() else { return };
    let services = |level: u8| {
        let changing = format!("restart: always, environment: [LEVEL={level}]");
        stack(&[("removed", &changing), ("resting", "restart: always"), ("stopped", &changing)])
    };
    deploy(&sandbox, "", &services(1));
    sandbox.commit(&[("compose.yaml", &services(2))], "A change");
    sandbox.kill_before_up(["sync"]);
    // The killed compose has got this far with the first two.
    docker_on(&sandbox, "stop", &["removed", "stopped", "resting"]);
    docker_on(&sandbox, "rm", &["removed"]);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(running(&sandbox), ["removed", "stopped"]);
}
