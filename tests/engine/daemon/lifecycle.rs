//! The daemon on a real engine: it follows git on its schedule, reloads its configuration, and stops
//! cleanly.

use serde_json::{Value, json};

use crate::support::{Running, Sandbox, wait_for};
use crate::{SLOW, THREE, slow_running, three_pushed};

/// Configures one service that is due every second. `more` adds or replaces top-level keys.
fn every_second(sandbox: &Sandbox, more: &Value) {
    let mut config = json!({
        "repo": { "dir": "SANDBOX" }, "state_dir": "state", "run_on_start": true,
        "defaults": { "verify": { "soak": "0s", "timeout": "20s" } },
        "services": [{ "name": "app", "compose_files": ["compose.yaml"], "schedule": "@every 1s" }],
    });
    for (key, value) in more.as_object().into_iter().flatten() {
        config[key] = value.clone();
    }
    sandbox.write("renew.json", &sandbox.fill(&config.to_string()));
}

fn stop_and_read_log(daemon: Running) -> String {
    daemon.terminate();
    let output = daemon.finish().expect(0);
    assert!(output.stderr.trim_end().ends_with("stopped"), "{output}");
    output.stderr
}

#[test]
fn the_daemon_follows_git_heals_and_logs_each_action_once() {
    let Some(sandbox) = three_pushed() else { return };
    sandbox.publish("web:2");
    every_second(&sandbox, &json!({}));
    let daemon = sandbox.start_renew(["run"]);
    sandbox.come_up(&["cache", "db", "web"]);
    let before = sandbox.ids();
    sandbox.commit(&[("compose.yaml", &THREE.replace("web:1", "web:2"))], "web 2");
    sandbox.comes_up_as("web", "web:2");
    sandbox.only_changed(&before, &["web"]);
    sandbox.remove_by_force(&sandbox.ids()["db"][0]);
    sandbox.come_up(&["db"]);
    // A concurrent sync does no harm: it waits, or names the holder of the lock.
    let beside = sandbox.renew(["sync", "--json"]);
    assert!([0, 1].contains(&beside.code), "{beside}");
    sandbox.wait_for_runs(3);
    let said = stop_and_read_log(daemon);
    let lines: Vec<&str> = said.lines().filter(|line| line.contains("app: ")).collect();
    let told = |what: &str| lines.iter().filter(|line| line.contains(what)).count();
    assert_eq!((told("start web"), told("recreate web"), told("start db")), (1, 1, 2), "{said}");
    sandbox.renew(["sync"]).expect(0);
    sandbox.settled();
}

#[test]
fn a_changed_configuration_is_loaded_and_a_broken_one_is_not() {
    let Some(sandbox) = three_pushed() else { return };
    every_second(&sandbox, &json!({}));
    let daemon = sandbox.start_renew(["run"]);
    sandbox.come_up(&["cache", "db", "web"]);
    // A broken file is reported once, and the last valid one stays in use.
    sandbox.write("renew.json", "{ \"services\": [");
    daemon.wait_for_log("does not load");
    sandbox.wait_for_runs(10);
    sandbox.remove_by_force(&sandbox.ids()["db"][0]);
    sandbox.come_up(&["db"]);
    // A valid file again, with one more service.
    sandbox
        .commit(&[("side/compose.yaml", "services: {extra: {image: IMAGES/cache:1}}\n")], "Side");
    every_second(
        &sandbox,
        &json!({ "services": [
            { "name": "app", "compose_files": ["compose.yaml"], "schedule": "@every 1s" },
            { "name": "side", "compose_files": ["side/compose.yaml"], "schedule": "@every 1s",
              "compose_project_name": "SANDBOX" },
        ] }),
    );
    sandbox.come_up(&["extra"]);
    let said = stop_and_read_log(daemon);
    assert_eq!(said.matches("does not load").count(), 1, "{said}");
    assert!(said.contains("is loaded: 2 services"), "{said}");
}

/// A renew.json to commit, with these services of one compose service each.
fn config_with(sandbox: &Sandbox, names: &[&str]) -> String {
    let service = |name: &&str| {
        json!({
            "name": name, "compose_files": [format!("{name}/compose.yaml")],
            "compose_project_name": sandbox.id, "schedule": "@every 1s",
        })
    };
    let config = json!({
        "repo": { "dir": sandbox.host }, "state_dir": sandbox.root().join("state"),
        "run_on_start": true, "defaults": { "verify": { "soak": "0s", "timeout": "20s" } },
        "services": names.iter().map(service).collect::<Vec<_>>(),
    });
    config.to_string()
}

/// Makes `renew.json` a link to the one in the repository.
fn use_repository_config(sandbox: &Sandbox) {
    sandbox.host_pull();
    let here = sandbox.root().join("renew.json");
    let _ = std::fs::remove_file(&here);
    std::os::unix::fs::symlink(sandbox.host.join("renew.json"), here).expect("a link");
}

#[test]
fn a_commit_that_changes_the_configuration_is_handled_under_the_new_one_by_all_services() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let names = ["four", "one", "three", "two"];
    let push = |level: &str, config: &str| {
        let stack = |name: &str| {
            let own = format!("{{image: IMAGES/web:1, environment: {{LEVEL: {level}}}}}");
            (format!("{name}/compose.yaml"), format!("services: {{{name}: {own}}}\n"))
        };
        let mut files: Vec<_> = names.map(stack).into();
        files.push(("renew.json".to_owned(), config.to_owned()));
        let files: Vec<_> = files.iter().map(|(a, b)| (a.as_str(), b.as_str())).collect();
        sandbox.commit(&files, level);
    };
    let applies = config_with(&sandbox, &names).replacen('{', "{\"workers\":4,", 1);
    let observes = applies.replace("\"schedule\"", "\"mode\":\"observe\",\"schedule\"");
    push("a", &applies);
    use_repository_config(&sandbox);
    let daemon = sandbox.start_renew(["run"]);
    sandbox.come_up(&names);
    let before = sandbox.ids();
    push("b", &observes);
    wait_for("the other configuration", 300, || {
        let text = std::fs::read_to_string(sandbox.host.join("renew.json"));
        text.is_ok_and(|text| text == observes).then_some(())
    });
    sandbox.wait_for_runs(4);
    sandbox.only_changed(&before, &[]);
    stop_and_read_log(daemon);
}

#[test]
fn a_configuration_in_the_repository_follows_its_commits() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let stack = |name: &str| {
        (format!("{name}/compose.yaml"), format!("services: {{{name}: {{image: IMAGES/web:1}}}}\n"))
    };
    let push = |names: &[&str], config: &str| {
        let mut files: Vec<_> = names.iter().map(|name| stack(name)).collect();
        files.push(("renew.json".to_owned(), config.to_owned()));
        let files: Vec<_> = files.iter().map(|(a, b)| (a.as_str(), b.as_str())).collect();
        sandbox.commit(&files, "Another configuration");
    };
    push(&["one"], &config_with(&sandbox, &["one"]));
    use_repository_config(&sandbox);
    let daemon = sandbox.start_renew(["run"]);
    sandbox.come_up(&["one"]);
    push(&["one", "two"], &config_with(&sandbox, &["one", "two"]));
    sandbox.come_up(&["one", "two"]);
    // With a broken file the previous configuration stays in use, and the next push can fix it.
    let broken = config_with(&sandbox, &["one", "two"]).replace("[{", "[,{");
    push(&[], &broken);
    wait_for("the broken file", 300, || {
        let text = std::fs::read_to_string(sandbox.host.join("renew.json"));
        text.is_ok_and(|text| text == broken).then_some(())
    });
    daemon.wait_for_log("does not load");
    sandbox.remove_by_force(&sandbox.ids()["two"][0]);
    sandbox.come_up(&["one", "two"]);
    let said = stop_and_read_log(daemon);
    assert!(said.contains("does not load"), "{said}");
    // The daemon starts while the file is broken.
    sandbox.remove_by_force(&sandbox.ids()["one"][0]);
    let daemon = sandbox.start_renew(["run"]);
    sandbox.come_up(&["one", "two"]);
    push(&["three"], &config_with(&sandbox, &["one", "two", "three"]));
    sandbox.come_up(&["one", "two", "three"]);
    let said = stop_and_read_log(daemon);
    assert!(said.contains("working from a copy"), "{said}");
    assert!(said.contains("is loaded: 3 services"), "{said}");
}

/// Pushes a stack for each of these compose services.
fn push_each(sandbox: &Sandbox, names: &[&str]) {
    let stack = |name: &&str| {
        let text = format!("services: {{{name}: {{image: IMAGES/{name}:1}}}}\n");
        (format!("{name}/compose.yaml"), text)
    };
    let stacks: Vec<_> = names.iter().map(stack).collect();
    let files: Vec<_> = stacks.iter().map(|(a, b)| (a.as_str(), b.as_str())).collect();
    sandbox.commit(&files, "A stack each");
}

/// The `services` for the stacks of [`push_each`].
fn services_for(names: &[&str], schedule: &str) -> Value {
    let service = |name: &&str| {
        json!({
            "name": name, "compose_files": [format!("{name}/compose.yaml")],
            "compose_project_name": "SANDBOX", "schedule": schedule,
        })
    };
    json!({ "services": names.iter().map(service).collect::<Vec<_>>() })
}

#[test]
fn a_remote_that_hangs_keeps_no_service_down() {
    let Some(sandbox) = three_pushed() else { return };
    let names = ["cache", "db", "web"];
    push_each(&sandbox, &names);
    let mut config = services_for(&names, "@every 5s");
    config["workers"] = json!(3);
    every_second(&sandbox, &config);
    sandbox.renew(["sync"]).expect(0);
    let before = sandbox.ids();
    for service in config["services"].as_array_mut().expect("services") {
        service["timeouts"] = json!({ "git": "3s" });
    }
    every_second(&sandbox, &config);
    let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}/x.git", silent.local_addr().expect("an address"));
    sandbox.git(&sandbox.host, &["remote", "set-url", "origin", &url]);
    for name in names {
        sandbox.docker(["kill", &before[name][0]]);
    }
    let daemon = sandbox.start_renew(["run"]);
    sandbox.come_up(&names);
    sandbox.only_changed(&before, &[]);
    let status = sandbox.renew(["status", "--json"]).expect(0).json();
    let told = status["daemon"]["services"].as_array().expect("services").iter();
    let reasons: Vec<&Value> = told.map(|one| &one["last"]["error"]["reason"]).collect();
    assert!(reasons.iter().all(|reason| **reason != "git_lock"), "{reasons:?}");
    stop_and_read_log(daemon);
}

#[test]
fn on_a_fresh_host_one_run_clones_and_the_others_find_it() {
    let Some(sandbox) = three_pushed() else { return };
    let names = ["cache", "db", "web"];
    push_each(&sandbox, &names);
    let remote = sandbox.git(&sandbox.host, &["remote", "get-url", "origin"]);
    std::fs::remove_dir_all(&sandbox.host).expect("a fresh host");
    let mut config = services_for(&names, "@yearly");
    config["repo"] = json!({ "dir": "SANDBOX", "url": format!("file://{remote}") });
    config["workers"] = json!(3);
    every_second(&sandbox, &config);
    let daemon = sandbox.start_renew(["run"]);
    // With a yearly schedule, only the runs at the start can have done this.
    sandbox.come_up(&names);
    let said = stop_and_read_log(daemon);
    assert_eq!(said.matches("cloning ").count(), 1, "{said}");
    assert!(!said.contains("WARN"), "{said}");
}

#[test]
fn a_pull_that_hangs_keeps_no_other_service_waiting() {
    let Some(sandbox) = three_pushed() else { return };
    // Deploy first, so that only one start has to happen before the pull times out.
    sandbox.renew(["sync"]).expect(0);
    sandbox.docker(["kill", &sandbox.ids()["db"][0]]);
    let hangs = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let far = format!("{}/far:1", hangs.local_addr().expect("an address"));
    sandbox.commit(
        &[("far/compose.yaml", &format!("services: {{far: {{image: \"{far}\"}}}}\n"))],
        "A registry that hangs",
    );
    every_second(
        &sandbox,
        &json!({ "workers": 2, "services": [
            { "name": "far", "compose_files": ["far/compose.yaml"], "schedule": "@every 1s",
              "compose_project_name": "SANDBOX", "timeouts": { "pull": "10s" } },
            { "name": "app", "compose_files": ["compose.yaml"], "schedule": "@every 1s" },
        ] }),
    );
    let daemon = sandbox.start_renew(["run"]);
    sandbox.come_up(&["cache", "db", "web"]);
    let status = sandbox.renew(["status", "--json"]).expect(0).json();
    let far = &status["daemon"]["services"][0];
    assert!(far["running"].is_object() && far["last"].is_null(), "far hangs: {status:#}");
    // The timeout of the pull frees the worker, and the failure is reported.
    wait_for("the end of the run that hangs", 300, || {
        let status = sandbox.renew(["status", "--json"]).expect(0).json();
        (status["daemon"]["services"][0]["last"]["result"] == "failed").then_some(())
    });
    let said = stop_and_read_log(daemon);
    assert!(said.contains("runs skipped: 1"), "{said}");
    drop(hangs);
}

#[test]
fn the_first_sigterm_lets_a_change_finish_and_the_second_does_not() {
    let Some(sandbox) = slow_running() else { return };
    every_second(&sandbox, &json!({}));
    sandbox.commit(&[("compose.yaml", &SLOW.replace("web:1", "web:2"))], "web 2");
    let daemon = sandbox.start_renew(["run"]);
    sandbox.wait_for_recreate("web");
    let said = stop_and_read_log(daemon);
    assert!(said.contains("waiting for app"), "{said}");
    assert!(sandbox.version("web").starts_with("web:2 "), "the change was finished");
    sandbox.runs(&["db", "web"]);
    sandbox.settled();

    sandbox.commit(&[("compose.yaml", SLOW)], "web 1");
    let daemon = sandbox.start_renew(["run"]);
    sandbox.wait_for_recreate("web");
    daemon.terminate();
    daemon.wait_for_log("waiting for app");
    stop_and_read_log(daemon);
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.version("web").starts_with("web:1 "));
    sandbox.settled();
}

#[test]
fn syncs_beside_a_daemon_wait_for_its_first_clone() {
    let Some(sandbox) = three_pushed() else { return };
    let remote = sandbox.git(&sandbox.host, &["remote", "get-url", "origin"]);
    let repo = json!({ "dir": "SANDBOX", "url": format!("file://{remote}") });
    // With the second `state_dir`, the folder of the repository exists before the clone.
    for state_dir in ["state", "SANDBOX/.renew"] {
        std::fs::remove_dir_all(&sandbox.host).expect("a fresh host");
        let more =
            json!({ "repo": repo, "state_dir": state_dir, "defaults": { "mode": "observe" } });
        every_second(&sandbox, &more);
        let daemon = sandbox.start_renew(["run"]);
        daemon.wait_for_log("runs: 1 service");
        let syncs = [(); 3].map(|()| sandbox.start_renew(["sync"]));
        let said =
            syncs.map(|sync| sync.finish().expect(0).stderr).concat() + &stop_and_read_log(daemon);
        assert_eq!(said.matches("cloning ").count(), 1, "{said}");
        assert_eq!(sandbox.git(&sandbox.host, &["status", "--porcelain"]), "");
    }
}
