//! Three hosts with one lease slot change in turn, wherever the holder is killed. `TRIALS` sets
//! the number of changes.

use std::time::Duration;

use serde_json::json;

use crate::support::{EtcdCluster, HOSTS, ThreeHosts, needs, trials, wait_for};

#[test]
fn two_hosts_are_never_down_at_once() {
    let Some(hosts) = ThreeHosts::open() else { return };
    if !needs::programs(&["etcd", "etcdctl"]) {
        return;
    }
    let etcd = EtcdCluster::start(hosts.sandbox.root(), 3);
    hosts.configure_all(&json!({ "lease": { "url": etcd.url(), "timeout": "30s" } }));
    for trial in 1..=trials(1) {
        hosts.clear_log();
        hosts.push("1", trial);
        let runs = HOSTS.map(|host| (host, hosts.start(host, &["sync"])));
        let holder = wait_for("a holder", 300, || {
            // Odd trials count from the stop of the container, even ones from the grant.
            HOSTS.into_iter().find(|host| {
                let journal = hosts.journal(host).unwrap_or_default();
                hosts.log().contains(&format!("down {host}"))
                    || trial % 2 == 0 && journal["slots"][0]["granted"] == true
            })
        });
        // This spreads the kills over the change. The test holds for any delay.
        std::thread::sleep(Duration::from_millis((trial as u64 - 1) * 137 % 1500));
        let (killed, others): (Vec<_>, Vec<_>) = runs.into_iter().partition(|run| run.0 == holder);
        killed.into_iter().for_each(|(_, run)| run.kill_alone());
        others.into_iter().for_each(|(_, run)| drop(run.finish()));
        let had_slot = hosts.journal(holder).is_some();
        eprintln!("trial {trial}: killed {holder}, with its slot: {had_slot}, {:?}", hosts.log());

        hosts.converge();
        assert_eq!(hosts.most_down(), 1, "trial {trial}: {:?}", hosts.log());
        assert_eq!(etcd.holders("app").len(), 0, "trial {trial}");
        let round = format!("\"ROUND={trial}\"");
        let containers = hosts.sandbox.containers();
        let new = containers.iter().filter(|one| one["Config"]["Env"].to_string().contains(&round));
        assert_eq!(new.filter(|one| one["State"]["Running"] == true).count(), 3, "trial {trial}");
    }
}
