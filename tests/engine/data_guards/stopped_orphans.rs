//! An orphan that is kept for its anonymous volume is stopped, stays so, and comes back as it was.

use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::change::asking::{configure, events, push};
use crate::fixtures::shell;
use crate::support::{Front, Sandbox, Turn, free_address, text};

/// A compose service that restarts always, and has these further keys. The image `db` has a `VOLUME`.
fn part(image: &str, more: Value) -> Value {
    let mut part = json!({
        "image": format!("IMAGES/{image}"), "restart": "always", "stop_grace_period": "0s",
    });
    part.as_object_mut().expect("a map").extend(more.as_object().cloned().unwrap_or_default());
    part
}

fn web() -> Value {
    part("web:1", json!({}))
}

fn db() -> Value {
    part("db:1", json!({}))
}

fn commit(sandbox: &Sandbox, services: &Value) {
    push(sandbox, &json!({ "services": services }).to_string());
}

fn deploy(sandbox: &Sandbox, mut settings: Value, services: &Value) {
    for image in ["db:1", "db:2"] {
        sandbox.publish_with_volume(image, "/rows");
    }
    for image in ["web:1", "web:2"] {
        sandbox.publish(image);
    }
    settings.as_object_mut().expect("a map").entry("remove_orphans").or_insert(true.into());
    configure(sandbox, settings);
    sandbox.amend_config(|config| config["disk_floor"] = "0".into());
    commit(sandbox, services);
    sandbox.renew(["sync"]).expect(0);
    sandbox.shell_in("db", "echo order >/rows/1");
}

/// A sandbox in which these compose services run, and `db` has a row.
fn running(settings: Value, services: &Value) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    deploy(&sandbox, settings, services);
    Some(sandbox)
}

/// The state and the restart policy of a compose service, as in `running always`.
fn condition(sandbox: &Sandbox, name: &str) -> String {
    let one = sandbox.container(name);
    format!("{} {}", text(&one, "/State/Status"), text(&one, "/HostConfig/RestartPolicy/Name"))
}

#[track_caller]
fn assert_back(sandbox: &Sandbox) {
    assert_eq!(condition(sandbox, "db"), "running always");
    assert_eq!(sandbox.shell_in("db", "cat /rows/1"), "order");
}

fn notices(sandbox: &Sandbox) -> Vec<String> {
    let own = events(sandbox, "changed").into_iter().filter(|it| it["reason"] == "orphan");
    own.map(|it| text(&it, "/msg").to_owned()).collect()
}

/// The address of the engine behind a proxy that follows this script.
fn engine_with(
    sandbox: &Sandbox,
    name: &str,
    script: impl Fn(&str) -> Turn + Send + Sync + 'static,
) -> String {
    let socket = sandbox.root().join(format!("{name}.sock"));
    Front::unix(&socket, Path::new(&sandbox.engine_socket()), move |line, _| script(line));
    format!("unix://{}", socket.display())
}

/// Kills a sync once the engine has done what a request with this word asks for.
fn kill_after(sandbox: &Sandbox, name: &str, word: &'static str) {
    let (reached, has_reached) = mpsc::channel();
    let host = engine_with(sandbox, name, move |line| {
        let reached = reached.clone();
        if !line.contains(word) {
            return Turn::Pass;
        }
        Turn::Then(Box::new(move || {
            let (killed, is_killed) = mpsc::channel::<()>();
            let _ = reached.send(killed);
            let _ = is_killed.recv();
        }))
    });
    let renew = sandbox.start_by_shell(&format!("DOCKER_HOST={host} exec \"$@\""), &["sync"]);
    let _killed = has_reached.recv_timeout(Duration::from_secs(300)).expect("the request");
    renew.kill_alone();
}

#[test]
fn it_gives_its_port_to_a_new_name_and_takes_it_back_under_any_heal() {
    let served = |image| part(image, json!({ "ports": ["PORT:80"] }));
    let port = free_address().to_string();
    let stack = |name: &str, image| {
        let services = json!({ "web": web(), name: served(image) }).to_string();
        serde_json::from_str::<Value>(&services.replace("PORT", &port)).expect("JSON")
    };
    let Some(sandbox) = running(json!({ "heal": "none" }), &stack("db", "db:1")) else { return };
    let before = sandbox.container("db");
    commit(&sandbox, &stack("store", "db:2"));
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox
        .plan_then_sync(0)
        .assert_actions("db stop orphan\n store start missing\n web none settled");
    assert_eq!(condition(&sandbox, "db"), "exited no");
    sandbox.renew(["wait"]).expect(0);
    sandbox.settled();
    let [notice] = &notices(&sandbox)[..] else { panic!("{:?}", notices(&sandbox)) };
    assert!(
        notice.contains(text(&before, "/Mounts/0/Name")) && notice.contains("pruning"),
        "{notice}"
    );

    commit(&sandbox, &stack("db", "db:1"));
    sandbox
        .plan_then_sync(0)
        .assert_actions("db start missing\n store stop orphan\n web none settled");
    assert_back(&sandbox);
    assert_eq!(sandbox.container("db")["Id"], before["Id"]);
    assert_eq!(condition(&sandbox, "store"), "exited no");
    sandbox.settled();

    sandbox.renew(["rollback", "app"]).expect(0);
    assert_eq!(condition(&sandbox, "store"), "running always");
    assert_eq!(condition(&sandbox, "db"), "exited no");
    sandbox.renew(["follow", "app"]).expect(0);
    assert_back(&sandbox);
}

#[test]
fn it_does_not_start_with_the_engine_nor_while_git_fails() {
    let Some(mut sandbox) = Sandbox::open() else { return };
    sandbox.on_a_small_engine(64);
    let alone = |image, restart| part(image, json!({ "network_mode": "none", "restart": restart }));
    let all = json!({
        "web": alone("web:1", "always"), "db": alone("db:1", "always"),
        "queue": alone("db:1", "on-failure:3"),
    });
    deploy(&sandbox, json!({}), &all);
    commit(&sandbox, &json!({ "web": all["web"] }));
    sandbox.renew(["sync"]).expect(0);
    sandbox.own_engine().end(Signal::TERM);
    sandbox.own_engine().start();
    sandbox.come_up(&["web"]);
    shell(&sandbox, "mv SANDBOX/.git/config config.aside; echo '[' >SANDBOX/.git/config");
    sandbox.renew(["sync"]).expect(1);
    shell(&sandbox, "mv config.aside SANDBOX/.git/config");
    assert_eq!(["db", "queue"].map(|it| condition(&sandbox, it)), ["exited no"; 2]);
    commit(&sandbox, &all);
    sandbox.renew(["sync"]).expect(0);
    assert_back(&sandbox);
    let policy = &sandbox.container("queue")["HostConfig"]["RestartPolicy"];
    assert_eq!(policy, &json!({ "Name": "on-failure", "MaximumRetryCount": 3 }));
}

#[test]
fn a_kill_between_its_effects_is_made_good_in_either_direction() {
    let (with, without) = (json!({ "web": web(), "db": db() }), json!({ "web": web() }));
    let Some(sandbox) = running(json!({ "heal": "none" }), &with) else { return };
    // Columns: what is pushed, the request after which renew is killed, and what is pushed then.
    let trials = [
        (&without, "/stop", &without),
        (&with, "/update", &without),
        (&with, "/update", &with),
        (&without, "/stop", &with),
        (&without, "/update", &with),
        (&without, "/update", &without),
        (&with, "/start", &with),
    ];
    for (number, (first, word, then)) in trials.into_iter().enumerate() {
        commit(&sandbox, first);
        kill_after(&sandbox, &number.to_string(), word);
        if first != then {
            commit(&sandbox, then);
        }
        sandbox.renew(["sync"]).expect(0);
        match *then == with {
            true => assert_back(&sandbox),
            false => assert_eq!(condition(&sandbox, "db"), "exited no", "trial {number}"),
        }
        sandbox.settled();
    }
}

#[test]
fn one_that_was_left_running_or_stopped_by_hand_is_stopped_once_remove_orphans_is_on() {
    let job = part("db:1", json!({ "restart": "no", "command": ["true"] }));
    let all = json!({ "web": web(), "db": db(), "queue": db(), "job": job });
    let settings = json!({ "remove_orphans": false, "heal": "crashed" });
    let Some(sandbox) = running(settings, &all) else { return };
    sandbox.docker(["wait", &sandbox.ids()["job"][0]]);
    sandbox.renew(["sync"]).expect(0);
    commit(&sandbox, &json!({ "web": web() }));
    sandbox.plan_then_sync(0);
    assert_eq!(condition(&sandbox, "db"), "running always");
    sandbox.docker(["stop", &sandbox.ids()["queue"][0]]);
    sandbox.amend_config(|config| config["services"][0]["remove_orphans"] = true.into());
    sandbox
        .plan_then_sync(0)
        .assert_actions("db stop orphan\n queue stop orphan\n job none orphan\n web none settled");
    assert_eq!(["db", "queue"].map(|it| condition(&sandbox, it)), ["exited no"; 2]);
    assert_eq!(notices(&sandbox).len(), 2);
    sandbox.settled();

    let job_ran = sandbox.container("job")["State"]["StartedAt"].clone();
    commit(&sandbox, &all);
    sandbox.plan_then_sync(0);
    assert_back(&sandbox);
    assert_eq!(condition(&sandbox, "queue"), "running always");
    assert_eq!(sandbox.container("job")["State"]["StartedAt"], job_ran);
}

#[test]
fn an_engine_that_cannot_change_a_restart_policy_stops_it_all_the_same() {
    let with = json!({ "web": web(), "db": db() });
    let Some(sandbox) = running(json!({ "heal": "none" }), &with) else { return };
    let host = engine_with(&sandbox, "old", |line| match line.contains("/update") {
        true => Turn::Answer("HTTP/1.0 404 Not Found\r\nContent-Length: 0\r\n\r\n".to_owned()),
        false => Turn::Pass,
    });
    let sync = || sandbox.renew_with(["sync"], &[("DOCKER_HOST", &host)]).expect(0);
    commit(&sandbox, &json!({ "web": web() }));
    sync();
    assert_eq!(condition(&sandbox, "db"), "exited always");
    assert!(notices(&sandbox)[0].contains("may start with the host"));
    assert_eq!(sync().stdout, "");
    sandbox.docker(["start", &sandbox.ids()["db"][0]]);
    sync();
    assert_eq!(condition(&sandbox, "db"), "exited always");
    commit(&sandbox, &with);
    sync();
    assert_back(&sandbox);
}

#[test]
fn one_that_the_old_version_needs_stays_in_its_release_and_is_healed() {
    let first = json!({ "web": part("web:1", json!({ "depends_on": ["db"] })), "db": db() });
    let Some(sandbox) = running(json!({}), &first) else { return };
    commit(&sandbox, &json!({ "web": part("web:2", json!({ "command": ["false"] })) }));
    sandbox.renew(["sync"]).expect(2);
    sandbox.renew(["sync"]).expect(2);
    assert_back(&sandbox);
    sandbox.heal_all();
    sandbox.docker(["stop", &sandbox.ids()["db"][0]]);
    sandbox.renew(["sync"]).expect(2);
    assert_back(&sandbox);
    assert!(notices(&sandbox).is_empty() && !sandbox.renew(["status"]).stdout.contains("rm -sf"));
    commit(&sandbox, &json!({ "web": part("web:2", json!({})) }));
    sandbox.plan_then_sync(0);
    assert_eq!(condition(&sandbox, "db"), "exited no");
}

#[test]
fn it_excuses_no_crash_and_returns_with_the_rollback_of_a_failed_probation() {
    let client = |image| {
        let command = json!(["sh", "-c", "while [ ! -e /tmp/bad ]; do sleep 0.1; done; exit 1"]);
        part(image, json!({ "command": command, "environment": { "CACHE": "db://store:6379" } }))
    };
    let first = json!({ "web": client("web:1"), "db": db() });
    let Some(sandbox) = running(json!({ "heal": "crashed" }), &first) else { return };
    commit(&sandbox, &json!({ "web": client("web:2") }));
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(condition(&sandbox, "db"), "exited no");
    sandbox.trigger(&sandbox.ids()["web"][0], "mkdir -p /tmp; touch /tmp/bad");
    crate::support::wait_for("a crash loop", 120, || {
        (sandbox.container("web")["RestartCount"].as_u64() > Some(3)).then_some(())
    });
    sandbox.renew(["sync"]).expect(2);
    assert!(sandbox.version("web").starts_with("web:1 "));
    assert_back(&sandbox);
}

#[test]
fn a_return_is_guarded_and_keeps_the_data_if_it_fails() {
    let with = |db: Value| json!({ "web": web(), "db": db });
    let Some(sandbox) = running(json!({}), &with(db())) else { return };
    commit(&sandbox, &json!({ "web": web() }));
    sandbox.renew(["sync"]).expect(0);
    commit(&sandbox, &with(part("db:1", json!({ "volumes": ["../empty:/rows"] }))));
    sandbox.plan_then_sync(3).assert_actions("db none refused\n web none settled");
    commit(&sandbox, &with(part("db:2", json!({ "command": ["false"] }))));
    sandbox.renew(["sync"]).expect(2);
    assert_eq!(condition(&sandbox, "db"), "exited no");
    sandbox.plan_then_sync(2).assert_actions("db none quarantined\n web none settled");
    commit(&sandbox, &with(db()));
    sandbox.plan_then_sync(0);
    assert_back(&sandbox);
    sandbox.settled();
}

#[test]
fn it_blocks_neither_a_snapshot_nor_a_new_network() {
    let writer = |image| part(image, json!({ "volumes": ["../uploads:/uploads"] }));
    let first = json!({ "web": writer("web:1"), "db": writer("db:1") });
    let Some(sandbox) = running(json!({}), &first) else { return };
    let uploads = sandbox.root().join("uploads");
    sandbox.amend_config(|config| config["services"][0]["snapshot"] = json!([uploads]));
    let push_internal = |services: &Value| {
        let networks = json!({ "default": { "internal": true } });
        push(&sandbox, &json!({ "services": services, "networks": networks }).to_string());
    };
    push_internal(&json!({ "web": writer("web:1") }));
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(condition(&sandbox, "db"), "exited no");
    push_internal(&json!({ "web": writer("web:2") }));
    sandbox.plan_then_sync(0);
    assert!(sandbox.version("web").starts_with("web:2 "));
    push_internal(&json!({ "web": writer("web:2"), "db": writer("db:1") }));
    sandbox.plan_then_sync(0);
    assert_back(&sandbox);
}
