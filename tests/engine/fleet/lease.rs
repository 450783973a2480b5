//! The lease against a real etcd: lost members, lost answers, killed runs and TLS. Debian has no
//! FleetLock server, so one test uses a scripted one.

use std::sync::{Arc, Mutex};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::fixtures::shell;
use crate::support::{
    EtcdCluster, Front, HOSTS, Running, ThreeHosts, Turn, certificates, free_address, text, trials,
    wait_for,
};

/// A `pre_script`, which runs while its host holds the slot. It logs that and then refuses the change, so
/// that every run needs the slot again. If it finds `../die`, it kills renew.
const INSIDE: &str = "#!/bin/sh
host=$(basename \"$(dirname \"$PWD\")\")
echo down $host >>SHARED/log
if [ -e ../die ]; then rm ../die; kill -9 $PPID; exit 1; fi
sleep 0.1
echo up $host >>SHARED/log
exit 1
";
/// The `reason` of a run that got the slot.
const GRANTED: &str = "pre_script";

fn with_pending_change(members: usize) -> Option<(ThreeHosts, EtcdCluster)> {
    let hosts = ThreeHosts::open()?;
    let etcd = EtcdCluster::start(hosts.sandbox.root(), members);
    hosts.commit("inside.sh", INSIDE);
    hosts.push("1", 1);
    for host in HOSTS {
        set_lease(&hosts, host, &json!({ "url": etcd.url(), "timeout": "10s" }));
    }
    Some((hosts, etcd))
}

fn set_lease(hosts: &ThreeHosts, host: &str, lease: &Value) {
    hosts.configure(host, &json!({ "lease": lease, "pre_script": "inside.sh" }));
}

/// Syncs a host, and checks the reason of its refusal. Returns the message.
#[track_caller]
fn refused(hosts: &ThreeHosts, host: &str, reason: &str) -> String {
    let output = hosts.renew(host, &["sync", "--json"]).expect(3);
    assert_eq!(output.json()["services"][0]["error"]["reason"], reason, "{output}");
    text(&output.json(), "/services/0/error/message").to_owned()
}

fn die_with_slot(hosts: &ThreeHosts, host: &str) {
    hosts.sandbox.write(&format!("{host}/die"), "");
    hosts.start(host, &["sync"]).may_end_by(&[Signal::KILL]).finish().expect(137);
}

/// The process to kill, and the number of moments to let pass first. Each request has two: before
/// etcd gets it, and before renew gets the answer.
type Trap = Arc<Mutex<Option<(Pid, usize)>>>;

fn moment(trap: &Trap) -> bool {
    let mut trap = trap.lock().expect("the trap");
    match trap.take() {
        Some((pid, 0)) => return kill_process(pid, Signal::KILL).is_ok(),
        Some((pid, left)) => *trap = Some((pid, left - 1)),
        None => {}
    }
    false
}

fn trapped(member: &str, trap: Trap) -> Front {
    Front::tcp(member, move |_, _| {
        if moment(&trap) {
            return Turn::Answer(String::new());
        }
        let trap = trap.clone();
        Turn::Then(Box::new(move || _ = moment(&trap)))
    })
}

/// A run reads and writes the key to take the slot, and again to give it back. Its journal is
/// written in between, so these eight moments and `pre_script` separate all of its effects.
#[test]
fn no_slot_is_held_twice_wherever_a_run_is_killed() {
    let Some((hosts, mut etcd)) = with_pending_change(3) else { return };
    let trap = Trap::default();
    let fronts = etcd.addresses.iter().map(|at| trapped(&at.to_string(), trap.clone()).address);
    let url = format!("etcd://{}", fronts.collect::<Vec<_>>().join(","));
    set_lease(&hosts, "a", &json!({ "url": url, "timeout": "30s" }));
    for trial in 0..trials(9) {
        if trial % 9 == 8 {
            die_with_slot(&hosts, "a");
        } else {
            let mut armed = trap.lock().expect("the trap");
            let victim = hosts.start("a", &["sync"]).may_end_by(&[Signal::KILL]);
            *armed = Some((victim.pid(), trial % 9));
            drop(armed);
            victim.finish().expect(137);
        }
        assert!(hosts.journal("a").is_some(), "trial {trial}: the intent comes first");
        let (held, leader) = (etcd.holders("app"), etcd.leader());
        eprintln!("trial {trial}: killed with {} slots taken", held.len());
        let inside = hosts.log().len();
        let rivals = ["b", "c"].map(|host| hosts.start(host, &["sync", "--json"]));
        match trial % 10 {
            1 => etcd.kill(leader),
            3 => etcd.suspend(leader),
            5 => etcd.kill((leader + 1) % 3),
            7 => etcd.suspend((leader + 1) % 3),
            _ => {}
        }
        for output in rivals.map(Running::finish) {
            let reason = output.expect(3).json()["services"][0]["error"]["reason"].clone();
            assert!(reason == GRANTED || reason == "lease_taken", "trial {trial}: {reason}");
        }
        assert!(
            held.is_empty() || hosts.log().len() == inside,
            "trial {trial}: {held:?} lost its slot"
        );
        etcd.heal();
        wait_for("every slot to be given back", 240, || {
            hosts.sync_all();
            HOSTS.iter().all(|host| hosts.journal(host).is_none()).then_some(())
        });
        assert_eq!((hosts.most_down(), etcd.holders("app").len()), (1, 0), "trial {trial}");
    }
}

#[test]
fn one_lost_member_is_survived_and_two_stop_only_changes_of_working_services() {
    let Some((hosts, mut etcd)) = with_pending_change(3) else { return };
    etcd.suspend(etcd.leader());
    refused(&hosts, "a", GRANTED);
    etcd.heal();
    die_with_slot(&hosts, "a");
    let id = etcd.holders("app").concat();
    etcd.kill(0);
    assert!(refused(&hosts, "b", "lease_taken").contains(&id));

    // The last member knows the holder, and a read that is not linearizable would show it.
    etcd.kill(1);
    refused(&hosts, "b", "lease_unreachable");
    etcd.kill(2);
    hosts.sandbox.docker(["kill", &hosts.sandbox.fill("SANDBOX-b-web-1")]);
    let healed = hosts.renew("b", &["sync", "--json"]).expect(0).json();
    assert_eq!(healed["services"][0]["actions"][0]["action"], "recreate");
}

#[test]
fn a_member_lost_during_a_request_neither_fails_the_run_nor_leaks_a_slot() {
    let Some((hosts, etcd)) = with_pending_change(3) else { return };
    // The first member answers the read. It then either never gets the write, or applies it and never
    // answers.
    for is_written in [false, true] {
        let first = Front::tcp(&etcd.addresses[0].to_string(), move |line, _| {
            match (line.ends_with("/txn"), is_written) {
                (false, _) => Turn::Pass,
                (true, false) => Turn::Answer(String::new()),
                (true, true) => Turn::Break(0),
            }
        });
        let url = format!("etcd://{},{},{}", first.address, etcd.addresses[1], etcd.addresses[2]);
        set_lease(&hosts, "a", &json!({ "url": url, "timeout": "30s" }));
        die_with_slot(&hosts, "a");
        assert!(first.asked().iter().any(|line| line.ends_with("/txn")));
        assert_eq!(etcd.holders("app").len(), 1);
        refused(&hosts, "a", GRANTED);
        assert_eq!((hosts.journal("a"), etcd.holders("app").len()), (None, 0));
    }
}

#[test]
fn slots_are_counted_and_a_lost_or_late_write_leaks_none() {
    let Some((hosts, etcd)) = with_pending_change(1) else { return };
    let member = etcd.addresses[0].to_string();
    let delay = Arc::new(Mutex::new(()));
    let (delayed, (arrived, arrivals)) = (delay.clone(), std::sync::mpsc::channel());
    let front = Front::tcp(&member, move |line, _| {
        if !line.ends_with("/txn") || delayed.try_lock().is_ok() {
            return Turn::Pass;
        }
        drop(delayed.lock());
        let arrived = arrived.clone();
        Turn::Then(Box::new(move || _ = arrived.send(())))
    });
    let lossy = Front::tcp(&member, |line, _| match line.ends_with("/txn") {
        true => Turn::Break(0),
        false => Turn::Pass,
    });
    set_lease(&hosts, "a", &json!({ "url": format!("etcd://{}", lossy.address) }));
    refused(&hosts, "a", "lease_unreachable");
    assert!(hosts.journal("a").is_some() && etcd.holders("app").len() == 1, "it may be held");

    for host in ["b", "c"] {
        set_lease(&hosts, host, &json!({ "url": etcd.url(), "slots": 2 }));
    }
    die_with_slot(&hosts, "b");
    let message = refused(&hosts, "c", "lease_taken");
    assert_eq!(etcd.holders("app").iter().filter(|id| message.contains(*id)).count(), 2);

    // The write of c reaches etcd only after c has given up the slot.
    let waiting = delay.lock().expect("the delay");
    let late = json!({ "url": format!("etcd://{}", front.address), "group": "late", "id": "c" });
    set_lease(&hosts, "c", &late);
    refused(&hosts, "c", "lease_unreachable");
    set_lease(&hosts, "a", &json!({ "url": etcd.url(), "group": "late" }));
    hosts.renew("a", &["unlock", "app", "--holder", "c"]).expect(0);
    drop(waiting);
    wait_for("the late write", 120, || arrivals.try_recv().ok());
    assert_eq!(etcd.holders("late").len(), 0);

    // A plan sends no request. A reverted change frees its slot, and after that no host sends any.
    let asked = front.asked().len();
    hosts.renew("c", &["plan"]).expect(0);
    hosts.push("1", 0);
    for _ in 0..2 {
        // One after the other: a gets no answer to its write, and so could not repeat a lost race.
        for host in HOSTS {
            hosts.renew(host, &["sync"]).expect(0);
        }
        assert_eq!((front.asked().len(), etcd.holders("app").len()), (asked + 2, 0));
    }
}

#[test]
fn tls_takes_a_private_authority_and_a_client_certificate() {
    let Some((hosts, mut etcd)) = with_pending_change(1) else { return };
    let (address, root) = (free_address(), hosts.sandbox.root());
    certificates(root, &address.ip().to_string());
    etcd.add_tls(address);
    let good = json!({
        "url": format!("etcds://{address}"),
        "ca_file": "../ca.crt", "cert_file": "../cert.pem", "key_file": "../key.pem",
    });
    set_lease(&hosts, "a", &good);
    refused(&hosts, "a", GRANTED);
    for (key, value, message) in [
        ("ca_file", "/etc/ssl/certs/ca-certificates.crt", "UnknownIssuer"),
        ("ca_file", "../missing.pem", "missing.pem"),
        ("key_file", "../ca.key", "does not fit"),
        // As a FleetLock server, etcd completes the handshake and knows no such path.
        ("url", &format!("https://{address}"), "status 404"),
    ] {
        let mut lease = good.clone();
        lease[key] = value.into();
        set_lease(&hosts, "a", &lease);
        let found = refused(&hosts, "a", "lease_misconfigured");
        assert!(found.contains(message), "{found}");
    }
    hosts.clear_log();
    set_lease(&hosts, "a", &json!({ "url": good["url"], "ca_file": good["ca_file"] }));
    hosts.renew("a", &["sync"]).expect(3);
    assert_eq!((hosts.log().len(), hosts.journal("a")), (0, None), "etcd wants a certificate");
}

#[test]
fn home_made_certificates_are_refused_with_their_remedy() {
    let Some((hosts, mut etcd)) = with_pending_change(1) else { return };
    let (address, root) = (free_address(), hosts.sandbox.root());
    certificates(root, &address.ip().to_string());
    // The server shows the self-signed certificate that its clients trust.
    shell(
        &hosts.sandbox,
        "mv key.pem client.key; mv cert.pem client.pem; cp ca.key key.pem; cp ca.crt cert.pem",
    );
    etcd.add_tls(address);
    // Made by `openssl x509 -req` of OpenSSL 3.0, without extensions.
    hosts.sandbox.write("version-1.pem", include_str!("version-1.pem"));
    for (certificate, remedy) in [("../client.pem", "CA:FALSE"), ("../version-1.pem", "-extfile")] {
        let lease = json!({
            "url": format!("etcds://{address}"),
            "ca_file": "../ca.crt", "cert_file": certificate, "key_file": "../client.key",
        });
        set_lease(&hosts, "a", &lease);
        let found = refused(&hosts, "a", "lease_misconfigured");
        assert!(found.contains(remedy), "{found}");
    }
}

#[test]
fn an_etcd_without_its_gateway_or_with_users_is_named_as_the_cause() {
    let Some((hosts, mut etcd)) = with_pending_change(1) else { return };
    etcd.restart_with("--enable-grpc-gateway=false");
    let found = refused(&hosts, "a", "lease_misconfigured");
    assert!(found.contains("enable-grpc-gateway: true"), "{found}");

    etcd.restart_with("");
    etcd.etcdctl(&["user", "add", "root:secret"]);
    etcd.etcdctl(&["auth", "enable"]);
    let found = refused(&hosts, "a", "lease_misconfigured");
    assert!(found.contains("does not support the users"), "{found}");
}

/// A FleetLock server with one slot, which identifies a host by the base path of its URL. Like one of the
/// real servers, it lets any host free the slot.
fn careless_fleetlock() -> Front {
    let holder = Mutex::new(None);
    Front::tcp("", move |line, _| {
        let (host, call) = line.split_once("/v1/").expect("a call of the protocol");
        let mut holder = holder.lock().expect("the holder");
        let status = if call == "steady-state" {
            *holder = None;
            "200 OK"
        } else if holder.get_or_insert(host.to_owned()) == host {
            "200 OK"
        } else {
            "423 Locked"
        };
        Turn::Answer(format!("HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"))
    })
}

#[test]
fn a_fleetlock_server_stops_a_bad_version_and_hears_nothing_from_settled_hosts() {
    let Some(hosts) = ThreeHosts::open() else { return };
    let server = careless_fleetlock();
    for host in HOSTS {
        let url = format!("http://{}/{host}", server.address);
        hosts.configure(host, &json!({ "lease": { "url": url, "timeout": "30s" } }));
    }
    hosts.converge();
    assert_eq!(server.asked().len(), 0);

    hosts.sandbox.publish("web:bad");
    hosts.push("bad", 0);
    hosts.renew("a", &["sync"]).expect(2);
    hosts.renew("b", &["unlock", "app"]).expect(0);
    assert_eq!(hosts.sync_all().map(|output| output.code), [2, 3, 3]);
    assert_eq!(hosts.log(), ["down a", "died a", "up a"]);

    hosts.push("1", 1);
    hosts.converge();
    assert_eq!((hosts.log().len(), hosts.most_down()), (9, 1), "{:?}", hosts.log());
}
