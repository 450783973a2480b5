//! `update_order: "one_by_one"`, with a real quorum database: three replicas of etcd in one stack.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::{Sandbox, text, wait_for};

/// The replicas run the host's etcd. Each learns its name from docker's DNS and keeps its data in
/// an anonymous volume, so the cluster survives only if a replica keeps both.
const DATABASE: &str = r#"services:
  base:
    image: IMAGES/db:1
  db:
    image: IMAGES/db:TAG
    depends_on: [base]
    deploy: { replicas: 3 }
    restart: "no"
    volumes: [/data, "/usr:/usr:ro", "/lib:/lib:ro", LOADER]
    environment: { ROUND: "NUMBER", ETCD_UNSUPPORTED_ARCH: arm64 }
    healthcheck:
      test: [CMD, busybox, wget, -qO-, "http://127.0.0.1:2379/health"]
      interval: 1s
      retries: 120
    command:
      - sh
      - -c
      - |
        case $$(cat /VERSION) in *bad*) exit 1 ;; esac
        me=$$(busybox nslookup $$(busybox hostname -i) | busybox grep -o 'SANDBOX-db-[0-9]*')
        for n in 1 2 3; do all=$$all,SANDBOX-db-$$n=http://SANDBOX-db-$$n:2380; done
        exec /usr/bin/etcd --name $$me --data-dir /data/etcd --initial-cluster $${all#,} \
          --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls http://$$me:2380 \
          --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://$$me:2379
"#;

fn push_database(sandbox: &Sandbox, tag: &str, round: &str) {
    let loader = if std::path::Path::new("/lib64").exists() { "\"/lib64:/lib64:ro\"" } else { "" };
    let stack = DATABASE.replace("TAG", tag).replace("NUMBER", round).replace("LOADER", loader);
    sandbox.commit(&[("compose.yaml", &stack)], "The database");
}

fn configure(sandbox: &Sandbox, policy: Value) {
    let per_service = json!({ "db": policy });
    sandbox.config(
        json!([{ "name": "app", "compose_files": ["compose.yaml"], "per_service": per_service }]),
    );
}

/// One value of each replica, in the order of their names.
fn of_replicas(sandbox: &Sandbox, read: impl Fn(&Value) -> String) -> Vec<String> {
    sandbox.inspect("db").iter().map(read).collect()
}

fn ids(sandbox: &Sandbox) -> Vec<String> {
    of_replicas(sandbox, |one| text(one, "/Id").to_owned())
}

fn names_and_volumes(sandbox: &Sandbox) -> Vec<String> {
    of_replicas(sandbox, |one| {
        let mut mounts = one["Mounts"].as_array().expect("mounts").iter();
        let data = mounts.find(|mount| mount["Destination"] == "/data").expect("a volume");
        format!("{} {}", one["Name"], data["Name"])
    })
}

fn answers(address: &str) -> std::io::Result<()> {
    let address = format!("{address}:2379").parse().map_err(std::io::Error::other)?;
    let mut stream = TcpStream::connect_timeout(&address, Duration::from_secs(1))?;
    stream.set_read_timeout(Some(Duration::from_secs(5)))?;
    stream.write_all(b"GET /version HTTP/1.0\r\n\r\n")?;
    stream.read_exact(&mut [0; 8])
}

/// Counts the replicas that answer this host.
fn count_up(sandbox: &Sandbox) -> usize {
    let pointer = sandbox.fill("/NetworkSettings/Networks/SANDBOX_default/IPAddress");
    sandbox.labelled("containers").iter().filter(|one| answers(text(one, &pointer)).is_ok()).count()
}

/// Syncs, and returns the smallest number of replicas that answered meanwhile.
fn fewest_up_during_sync(sandbox: &Sandbox, code: i32) -> usize {
    let sync = sandbox.start_renew(["sync"]);
    let sync = std::thread::spawn(move || sync.finish());
    let mut fewest = usize::MAX;
    wait_for("the sync", 400, || {
        // A count takes time, so a slow one can meet two replicas that are down in turn.
        fewest = fewest.min(count_up(sandbox).max(count_up(sandbox)));
        sync.is_finished().then_some(())
    });
    sync.join().expect("its output").expect(code);
    fewest
}

#[test]
fn a_quorum_database_keeps_two_of_three_up_through_a_change_and_a_rollback() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("db:1");
    sandbox.publish("db:bad");
    configure(&sandbox, json!({ "update_order": "one_by_one" }));
    push_database(&sandbox, "1", "0");
    sandbox.renew(["sync"]).expect(0);
    let (first, places) = (ids(&sandbox), names_and_volumes(&sandbox));

    push_database(&sandbox, "1", "1");
    assert!(fewest_up_during_sync(&sandbox, 0) >= 2);
    let second = ids(&sandbox);
    assert!(second.iter().all(|id| !first.contains(id)));
    sandbox.compose(["up", "-d"]);
    assert_eq!(ids(&sandbox), second, "compose by hand finds nothing to do");
    sandbox.settled();

    push_database(&sandbox, "bad", "1");
    assert_eq!(fewest_up_during_sync(&sandbox, 2), 2);
    let undone = ids(&sandbox);
    assert_eq!(undone[1..], second[1..], "the bad image reached one replica");
    assert_eq!((count_up(&sandbox), names_and_volumes(&sandbox)), (3, places));
    sandbox.renew(["sync"]).expect(2);
    assert_eq!(ids(&sandbox), undone);

    configure(&sandbox, json!({}));
    push_database(&sandbox, "bad", "2");
    assert!(fewest_up_during_sync(&sandbox, 2) < 2, "by default all are replaced at once");
}

#[test]
fn a_stopped_replica_goes_first_and_a_killed_rollout_is_finished() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("db:1");
    configure(&sandbox, json!({ "update_order": "one_by_one" }));
    let push = |replicas: usize, round: usize| {
        let stack = format!(
            "services:\n  db:\n    image: IMAGES/db:1\n    restart: always\n    scale: {replicas}\n    \
             volumes: [/data]\n    environment: [ROUND={round}]\n"
        );
        sandbox.commit(&[("compose.yaml", &stack)], "Replicas");
    };
    push(3, 0);
    sandbox.renew(["sync"]).expect(0);
    let (first, places) = (ids(&sandbox), names_and_volumes(&sandbox));
    sandbox.heal_all();
    sandbox.docker(["stop", &first[2]]);
    push(3, 1);
    let sync = sandbox.start_renew(["sync"]);
    let now = wait_for("a replica to go", 240, || {
        Some(ids(&sandbox)).filter(|now| first.iter().any(|id| !now.contains(id)))
    });
    sync.kill_alone();
    assert!(!now.contains(&first[2]));

    for (replicas, round) in [(3, 1), (2, 2), (3, 3)] {
        if round > 1 {
            push(replicas, round);
        }
        sandbox.renew(["sync"]).expect(0);
        let found =
            of_replicas(&sandbox, |one| format!("{}{}", one["State"], one["Config"]["Env"]));
        let setting = format!("ROUND={round}");
        assert!(found.iter().all(|one| one.contains(&setting) && one.contains("\"running\"")));
        assert_eq!(found.len(), replicas);
        assert_eq!(names_and_volumes(&sandbox)[..2], places[..2]);
        sandbox.settled();
    }
}

#[test]
fn a_replica_that_dies_in_its_soak_is_the_only_one_replaced() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("db:1");
    let stack = "services:\n  db:\n    image: IMAGES/db:1\n    scale: 2\n";
    sandbox.commit(&[("compose.yaml", stack)], "Replicas");
    sandbox.renew(["sync"]).expect(0);
    let first = ids(&sandbox);
    sandbox.config(json!([{
        "name": "app", "compose_files": ["compose.yaml"], "update_order": "one_by_one",
        "on_failure": "keep", "verify": { "soak": "4m" },
    }]));
    let late = format!("{stack}    command: [sh, -c, 'sleep 4; exit 1']\n");
    sandbox.commit(&[("compose.yaml", &late)], "A late crash");
    sandbox.renew(["sync"]).expect(2);
    let now = ids(&sandbox);
    assert!(now[0] != first[0] && now[1] == first[1]);
}

#[test]
fn no_replica_is_replaced_once_another_service_of_the_change_has_failed() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("db:1");
    configure(&sandbox, json!({ "update_order": "one_by_one" }));
    let push = |round: usize, web: &str| {
        let stack = format!(
            "services:\n  db: {{ image: 'IMAGES/db:1', scale: 2, environment: [ROUND={round}] }}\n  \
             web: {{ image: 'IMAGES/db:1'{web} }}\n"
        );
        sandbox.commit(&[("compose.yaml", &stack)], "Both");
    };
    push(0, "");
    sandbox.renew(["sync"]).expect(0);
    let first = ids(&sandbox);
    push(1, ", healthcheck: { test: 'exit 1', interval: 1s, retries: 1 }");
    let report = sandbox.renew(["sync", "--json"]).expect(2).json();
    assert_eq!(
        (text(&report, "/services/0/result"), ids(&sandbox)),
        ("rolled_back", first.clone())
    );
    push(1, "");
    sandbox.renew(["sync"]).expect(0);
    assert!(ids(&sandbox).iter().all(|id| !first.contains(id)));
}

#[test]
fn after_a_kill_the_replica_that_was_never_verified_goes_first() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("db:1");
    configure(&sandbox, json!({ "update_order": "one_by_one" }));
    let stack = "services:\n  db:\n    image: IMAGES/db:1\n    scale: 3\n    network_mode: none\n";
    sandbox.commit(&[("compose.yaml", stack)], "Replicas");
    sandbox.renew(["sync"]).expect(0);
    let check = "    healthcheck: { test: '[ -e /ready ]', interval: 1s, retries: 999 }\n";
    sandbox.commit(&[("compose.yaml", &format!("{stack}{check}"))], "A health check");

    let sync = sandbox.start_renew(["sync"]);
    let first = starting_replica(&sandbox);
    make_ready(&sandbox, &first);
    let second = starting_replica(&sandbox);
    sync.kill_alone();
    make_ready(&sandbox, &second);

    let sync = sandbox.start_renew(["sync"]);
    for expected in [second, first, sandbox.fill("SANDBOX-db-3")] {
        assert_eq!(starting_replica(&sandbox), expected);
        make_ready(&sandbox, &expected);
    }
    sync.finish().expect(0);
}

/// Names the replicas in this state of health, one on each line.
fn with_health(sandbox: &Sandbox, health: &str) -> String {
    let (name, health) = (sandbox.fill("name=SANDBOX-db"), format!("health={health}"));
    sandbox.docker(["ps", "-f", &name, "-f", &health, "--format", "{{.Names}}"]).trim().to_owned()
}

fn starting_replica(sandbox: &Sandbox) -> String {
    wait_for("a replica to start", 240, || {
        Some(with_health(sandbox, "starting")).filter(|names| !names.is_empty())
    })
}

fn make_ready(sandbox: &Sandbox, name: &str) {
    sandbox.trigger(name, ": >/ready");
    wait_for("its health", 120, || with_health(sandbox, "healthy").contains(name).then_some(()));
}
