//! The brake in a fleet of three hosts: a host keeps its lease slot after a failed change, which stops a
//! bad version from reaching the others. A quorum alone does not even keep hosts from changing at once.

use std::fs;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::support::{Endpoint, EtcdCluster, HOSTS, ThreeHosts, text, wait_for};

/// Hosts with a lease and more `settings`.
fn with_lease(mut settings: Value) -> Option<(ThreeHosts, EtcdCluster)> {
    let hosts = ThreeHosts::open()?;
    let etcd = EtcdCluster::start(hosts.sandbox.root(), 1);
    settings["lease"] = json!({ "url": etcd.url(), "timeout": "30s" });
    hosts.configure_all(&settings);
    Some((hosts, etcd))
}

/// Hosts with a lease, and a pushed change to an image that crashes.
fn with_bad_image() -> Option<(ThreeHosts, EtcdCluster)> {
    let (hosts, etcd) = with_lease(json!({}))?;
    hosts.sandbox.publish("web:bad");
    hosts.push("bad", 0);
    Some((hosts, etcd))
}

#[track_caller]
fn needs_human(hosts: &ThreeHosts, host: &str, reason: &str) -> Value {
    let status = hosts.renew(host, &["status", "--json"]).json();
    let mut all = status["needs_human"].as_array().into_iter().flatten();
    all.find(|one| one["reason"] == reason).unwrap_or_else(|| panic!("{status:#}")).clone()
}

#[test]
fn with_a_quorum_alone_two_hosts_restart_at_once() {
    let Some(hosts) = ThreeHosts::open() else { return };
    let peers = ["127.0.0.2", "127.0.0.3"].map(|ip| Endpoint::at(ip).url());
    let health = json!({ "peer_urls": peers, "peers_required": 2, "timeout": "30s" });
    hosts.configure_all(&json!({ "health": health, "pre_script": "meet.sh" }));
    // Both hosts pass the gate before either stops, so the peers' answers are true.
    let meet =
        "#!/bin/sh\necho >>SHARED/met\nuntil [ $(wc -l <SHARED/met) = 2 ]; do sleep 0.1; done\n";
    hosts.commit("meet.sh", meet);
    hosts.push("1", 1);
    fs::write(hosts.shared("slow"), "").expect("a file");
    let runs = ["a", "b"].map(|host| hosts.start(host, &["sync", "--json"]));
    wait_for("two hosts to be down", 240, || (hosts.most_down() == 2).then_some(()));
    fs::remove_file(hosts.shared("slow")).expect("the file");
    for run in runs {
        assert_eq!(run.finish().expect(0).json()["services"][0]["gate"], "open");
    }
}

#[test]
fn a_bad_image_is_tried_once_in_the_fleet_and_its_fix_reaches_all() {
    let Some((hosts, etcd)) = with_bad_image() else { return };
    let codes = hosts.sync_all().map(|output| output.code);
    let first = HOSTS[codes.iter().position(|code| *code == 2).expect("a host that failed")];
    assert_eq!(codes, HOSTS.map(|host| if host == first { 2 } else { 3 }));
    let revision = etcd.etcdctl(&["get", "renew/lease/app", "-w", "json"]).json()["kvs"].clone();
    for commit in 0..50 {
        hosts.commit("README", &commit.to_string());
        assert_eq!(hosts.sync_all().map(|output| output.code), codes);
    }
    assert_eq!(hosts.log(), ["down", "died", "up"].map(|word| format!("{word} {first}")));
    assert_eq!(etcd.etcdctl(&["get", "renew/lease/app", "-w", "json"]).json()["kvs"], revision);

    let id = etcd.holders("app").concat();
    for host in HOSTS {
        let reason = if host == first { "lease_kept" } else { "lease_taken" };
        let line = needs_human(&hosts, host, reason);
        let message = text(&line, "/message");
        assert!(message.contains(&id) && message.contains("change of web failed"), "{line}");
        assert!(line["since"].is_string() && (host == first || message.contains(" since 20")));
        assert!(text(&line, "/resolution").contains("`renew unlock app"), "{line}");
        let doctor = hosts.renew(host, &["doctor", "--json"]);
        assert!(doctor.stdout.contains(&format!("renew unlock app --holder {id}")), "{doctor}");
    }

    hosts.clear_log();
    hosts.sandbox.publish("web:2");
    hosts.push("2", 0);
    hosts.converge();
    assert_eq!((hosts.log().len(), hosts.most_down()), (6, 1), "{:?}", hosts.log());
    assert_eq!(etcd.holders("app").len(), 0);
}

#[test]
fn a_braked_host_heals_with_the_good_version_and_a_revert_frees_the_slot() {
    let Some((hosts, etcd)) = with_bad_image() else { return };
    hosts.renew("a", &["sync"]).expect(2);
    hosts.clear_log();
    hosts.sandbox.remove_by_force("SANDBOX-b-web-1");
    hosts.sandbox.docker(["kill", &hosts.sandbox.fill("SANDBOX-c-web-1")]);
    hosts.renew("b", &["sync"]).expect(3);
    hosts.renew("c", &["sync"]).expect(3);
    assert_eq!(hosts.log(), ["up b", "up c"]);

    hosts.commit("compose.yaml", "services: [");
    hosts.renew("a", &["sync"]);
    assert_eq!(etcd.holders("app").len(), 1, "a commit that does not resolve is no fix");
    hosts.push("1", 0);
    hosts.converge();
    assert_eq!((etcd.holders("app").len(), hosts.log().len()), (0, 2));
}

#[test]
fn a_fix_that_is_stopped_in_its_checks_lifts_no_brake() {
    let Some((hosts, etcd)) = with_lease(json!({ "pre_script": "pre.sh" })) else { return };
    hosts.commit("pre.sh", "#!/bin/sh\n");
    hosts.sandbox.publish("web:bad");
    hosts.push("bad", 0);
    hosts.renew("a", &["sync"]).expect(2);
    hosts.commit("pre.sh", "#!/bin/sh\necho >SHARED/asked\nsleep 600\n");
    hosts.push("1", 1);
    let fix = hosts.start("a", &["sync"]);
    wait_for("the script", 240, || hosts.shared("asked").exists().then_some(()));
    fix.terminate();
    fix.finish().expect(143);
    assert_eq!(etcd.holders("app").len(), 1);
}

#[test]
fn a_damaged_journal_lifts_no_brake() {
    let Some((hosts, etcd)) = with_bad_image() else { return };
    hosts.renew("a", &["sync"]).expect(2);
    hosts.sandbox.write("a/state/leases/app.json", "{");
    for _ in 0..2 {
        hosts.renew("a", &["sync"]).expect(2);
        assert_eq!(etcd.holders("app").len(), 1);
    }
}

#[test]
fn a_version_that_is_down_keeps_the_slot_of_a_killed_run() {
    let verify = json!({ "soak": "0s", "probation": "0s" });
    let settings = json!({ "heal": "none", "clean_script": "die.sh", "verify": verify });
    let Some((hosts, etcd)) = with_lease(settings) else { return };
    hosts.commit("die.sh", "#!/bin/sh\nkill -9 $PPID\n");
    hosts.push("1", 1);
    hosts.start("a", &["sync"]).may_end_by(&[Signal::KILL]).finish().expect(137);
    let web = hosts.sandbox.fill("SANDBOX-a-web-1");
    hosts.sandbox.docker(["kill", &web]);
    hosts.renew("a", &["sync"]);
    assert_eq!(etcd.holders("app").len(), 1);
    hosts.sandbox.docker(["start", &web]);
    hosts.renew("a", &["sync"]).expect(0);
    assert_eq!(etcd.holders("app").len(), 0);
}

#[test]
fn a_kept_slot_is_freed_by_hand_or_with_its_service() {
    let Some((hosts, mut etcd)) = with_bad_image() else { return };
    hosts.renew("a", &["sync"]).expect(2);
    hosts.renew("b", &["sync"]).expect(3);
    hosts.renew("b", &["unlock", "app"]).expect(0);
    assert_eq!(etcd.holders("app").len(), 1, "b had no slot");
    let line = needs_human(&hosts, "b", "lease_taken");
    let command = text(&line, "/resolution").split('`').nth(1).expect("a command");
    hosts.renew("b", &command.split(' ').skip(1).collect::<Vec<_>>()).expect(0);

    // Without a rollback there is no quarantine, and the slot is kept all the same.
    hosts.configure("b", &json!({ "lease": { "url": etcd.url() }, "on_failure": "keep" }));
    for _ in 0..2 {
        hosts.renew("b", &["sync"]).expect(2);
    }
    hosts.renew("a", &["unlock", "app"]).expect(0);
    assert_eq!((hosts.journal("a"), etcd.holders("app").len()), (None, 1));

    etcd.kill(0);
    hosts.commit("other.yaml", "services:\n  other:\n    image: IMAGES/web:1\n");
    let other = json!({ "name": "other", "compose_files": ["other.yaml"], "mode": "observe" });
    hosts.configure("b", &other);
    hosts.renew("b", &["sync"]).expect(0);
    needs_human(&hosts, "b", "lease_unreleased");
    etcd.heal();
    hosts.renew("b", &["sync"]).expect(0);
    assert_eq!((hosts.journal("b"), etcd.holders("app").len()), (None, 0));

    hosts.renew("c", &["sync"]).expect(2);
    hosts.renew("c", &["leave"]).expect(0);
    assert_eq!(etcd.holders("app").len(), 0);
}

#[test]
fn daemons_try_a_bad_image_behind_the_same_tag_once_and_heal_with_the_old_one() {
    let settings = json!({ "schedule": "@every 3s", "image_check_every": "1s" });
    let Some((hosts, etcd)) = with_lease(settings) else { return };
    let _daemons = HOSTS.map(|host| hosts.start(host, &["run"]));
    hosts.sandbox.publish_for_two("web:1", "bad", "other");
    let first = wait_for("a host to keep its slot", 300, || {
        HOSTS.into_iter().find(|host| hosts.journal(host).unwrap_or_default()["kept"].is_string())
    });
    let mut expected = ["down", "died", "up"].map(|word| format!("{word} {first}")).to_vec();
    for host in HOSTS {
        hosts.commit("README", host);
        hosts.sandbox.docker(["rm", "-f", &format!("{}-{host}-web-1", hosts.sandbox.id)]);
        expected.push(format!("up {host}"));
        wait_for("the healing", 300, || (hosts.log().len() >= expected.len()).then_some(()));
        assert_eq!(hosts.log(), expected);
    }

    hosts.clear_log();
    hosts.sandbox.publish("web:1");
    wait_for("the fix on all hosts", 600, || {
        (hosts.log().len() >= 6 && etcd.holders("app").is_empty()).then_some(())
    });
    assert_eq!((hosts.log().len(), hosts.most_down()), (6, 1), "{:?}", hosts.log());
}

#[test]
fn a_version_that_exits_in_its_probation_stops_the_hosts_that_do_not_have_it_yet() {
    let Some((hosts, etcd)) = with_lease(json!({})) else { return };
    hosts.push("1", 1);
    hosts.renew("a", &["sync"]).expect(0);
    assert_eq!(etcd.holders("app").len(), 0);
    let web = hosts.sandbox.fill("SANDBOX-a-web-1");
    hosts.sandbox.trigger(&web, "kill -USR1 1");
    hosts.sandbox.docker(["wait", &web]);
    hosts.renew("a", &["sync"]).expect(2);
    needs_human(&hosts, "a", "lease_kept");
    hosts.renew("b", &["sync"]).expect(3);
    assert_eq!(hosts.log(), ["down a", "up a", "died a", "up a"]);
}

/// Pushes a stack whose `web` turns unhealthy once it has the file `/ill`, with `more` below it.
fn push_checked(hosts: &ThreeHosts, more: &str) {
    let stack = "services:\n  web:\n    image: IMAGES/web:1\n    network_mode: none\n    \
                 volumes: ['SHARED:/shared']\n    \
                 healthcheck: { test: '[ ! -e /ill ]', interval: 1s, retries: 1 }\n";
    hosts.commit("compose.yaml", &format!("{stack}{more}"));
}

fn make_unhealthy(hosts: &ThreeHosts) {
    let web = hosts.sandbox.fill("SANDBOX-a-web-1");
    hosts.sandbox.trigger(&web, ": >/ill");
    wait_for("the health check to fail", 120, || {
        let health = hosts.sandbox.docker(["inspect", "-f", "{{.State.Health.Status}}", &web]);
        health.contains("unhealthy").then_some(())
    });
}

#[test]
fn an_unhealthy_host_keeps_no_slot_for_a_change_that_it_did_not_make() {
    let Some((hosts, etcd)) = with_lease(json!({
        "pre_script": "pre.sh",
        "recreate_on": ["image", "config", "unhealthy"],
        "verify": { "soak": "0s", "probation": "0s" },
    })) else {
        return;
    };
    hosts.commit("pre.sh", "#!/bin/sh\n[ ! -e SHARED/object ]\n");
    push_checked(&hosts, "");
    hosts.renew("a", &["sync"]).expect(0);
    make_unhealthy(&hosts);
    fs::write(hosts.shared("object"), "").expect("a file");
    push_checked(&hosts, "    command: [sh, -c, 'exit 1']\n");
    hosts.renew("a", &["sync"]).expect(3);
    assert_eq!(etcd.holders("app").len(), 0, "pre_script has objected");

    fs::remove_file(hosts.shared("object")).expect("the file");
    hosts.renew("a", &["sync"]).expect(2);
    assert_eq!(etcd.holders("app").len(), 1);
    hosts.renew("a", &["unlock", "app"]).expect(0);
    make_unhealthy(&hosts);
    let healed = hosts.renew("a", &["sync", "--json"]).expect(2).json();
    assert_eq!(healed["services"][0]["actions"][0]["action"], "recreate");
    assert_eq!(etcd.holders("app").len(), 0, "healing does not bring the brake back");
}

#[test]
fn a_braked_host_creates_no_new_compose_service_while_it_pulls() {
    let Some((hosts, _etcd)) = with_bad_image() else { return };
    hosts.renew("a", &["sync"]).expect(2);
    hosts.sandbox.publish("web:2");
    let stack = "services:\n  web: { image: 'IMAGES/web:2', volumes: ['SHARED:/shared'] }\n  \
                 new: { image: 'IMAGES/web:1', network_mode: none }\n";
    hosts.commit("compose.yaml", stack);
    hosts.renew("b", &["sync"]).expect(3);
    needs_human(&hosts, "b", "lease_taken");
    assert_eq!(hosts.sandbox.inspect("new").len(), 0);
}

#[test]
fn a_braked_host_pulls_the_good_image_again_after_a_prune() {
    let Some((hosts, _etcd)) = with_bad_image() else { return };
    hosts.renew("a", &["sync"]).expect(2);
    for host in HOSTS {
        hosts.sandbox.docker(["rm", "-f", &format!("{}-{host}-web-1", hosts.sandbox.id)]);
    }
    hosts.sandbox.docker(["rmi", &hosts.sandbox.fill("IMAGES/web:1")]);
    hosts.clear_log();
    hosts.renew("b", &["sync"]).expect(3);
    assert_eq!(hosts.log(), ["up b"]);
}

/// The types of the events of a host since its first deployment.
fn events(hosts: &ThreeHosts, host: &str) -> Vec<String> {
    let stream = fs::read_to_string(hosts.sandbox.root().join(host).join("state/events.jsonl"));
    let lines: Vec<Value> = stream.expect("a stream").lines().flat_map(str::parse).collect();
    lines.iter().skip(1).map(|line| text(line, "/event").to_owned()).collect()
}

#[test]
fn waiting_for_a_holder_is_no_problem_until_it_is_overdue_or_fails() {
    let Some((hosts, etcd)) = with_lease(json!({})) else { return };
    hosts.push("1", 1);
    for (id, minutes, kept, check, expected) in [
        ("x", 1, None, 0, &["deferred"][..]),
        ("y", 29, None, 0, &["deferred"]),
        ("y", 31, None, 2, &["deferred", "refused"]),
        ("y", 31, Some("web failed"), 2, &["deferred", "refused", "refused"]),
    ] {
        let since = chrono::Utc::now() - chrono::TimeDelta::minutes(minutes);
        let holder = json!({ "id": id, "host": id, "since": since, "kept": kept });
        etcd.etcdctl(&[
            "put",
            "renew/lease/app",
            &json!({ "format": 1, "holders": [holder] }).to_string(),
        ]);
        let cron = hosts.renew("a", &["sync"]).expect(3);
        assert_eq!(cron.stderr.is_empty(), check == 0, "{cron}");
        let again = hosts.renew("a", &["sync", "--json"]).expect(3).json();
        assert_eq!(again["services"][0]["error"]["reason"], "lease_taken");
        hosts.renew("a", &["status", "--check"]).expect(check).shows(&[&format!("taken by {id}")]);
        assert_eq!(events(&hosts, "a"), expected);
    }
}
