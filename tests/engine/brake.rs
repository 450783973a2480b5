//! A fleet of three hosts: the gap that a quorum leaves, and the slot that stops a bad version.

use std::fs;

use serde_json::{Value, json};

use crate::support::{Endpoint, EtcdCluster, HOSTS, ThreeHosts, text, wait_for};

/// Hosts with a lease, to which an image that dies was pushed.
fn with_bad_image() -> Option<(ThreeHosts, EtcdCluster)> {
    let hosts = ThreeHosts::open()?;
    let etcd = EtcdCluster::start(hosts.sandbox.root(), 1);
    hosts.configure_all(&json!({ "lease": { "url": etcd.url(), "timeout": "30s" } }));
    hosts.sandbox.publish("web:bad");
    hosts.push("bad", 0);
    Some((hosts, etcd))
}

#[track_caller]
fn attention(hosts: &ThreeHosts, host: &str, reason: &str) -> Value {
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
        let line = attention(&hosts, host, reason);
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
    hosts.sandbox.docker(["rm", "-f", &hosts.sandbox.fill("SANDBOX-b-web-1")]);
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
fn a_kept_slot_is_freed_by_hand_or_with_its_service() {
    let Some((hosts, mut etcd)) = with_bad_image() else { return };
    hosts.renew("a", &["sync"]).expect(2);
    hosts.renew("b", &["sync"]).expect(3);
    hosts.renew("b", &["unlock", "app"]).expect(0);
    assert_eq!(etcd.holders("app").len(), 1, "b had no slot");
    let line = attention(&hosts, "b", "lease_taken");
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
    attention(&hosts, "b", "lease_unreleased");
    etcd.heal();
    hosts.renew("b", &["sync"]).expect(0);
    assert_eq!((hosts.journal("b"), etcd.holders("app").len()), (None, 0));

    hosts.renew("c", &["sync"]).expect(2);
    hosts.renew("c", &["leave"]).expect(0);
    assert_eq!(etcd.holders("app").len(), 0);
}
