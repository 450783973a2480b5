//! Which exits count against a change. Most tests have an engine of their own, and so decide when the
//! events are lost.

use std::fs;
use std::iter::repeat_n;

use serde_json::json;

use super::slow_start::{CHECK, IDLE, host, push, restarts, script_of, service, sync, verify};
use crate::support::{Running, Sandbox, needs, wait_for};

/// Takes the first line out of `/jobs`, and exits with that code.
const WORKS: &str = "trap 'exit 1' TERM; until [ -s /jobs ]; do sleep 0.1; done; \
    read code </jobs; busybox sed -i 1d /jobs; exit $code";
const NO_NETWORK: &str = "network_mode: none";

fn worker(name: &str, version: u32) -> String {
    service(name, &format!(": {version}; {WORKS}"), &[NO_NETWORK])
}

struct Host(Sandbox);

impl Host {
    /// Runs version 1 of `worker` and `twin`, beside a `db`.
    fn open() -> Option<Host> {
        let mut sandbox = host(&verify("60s", "2s")).filter(|_| needs::root())?;
        sandbox.on_a_small_engine(64);
        sandbox.amend_config(|config| config["disk_floor"] = "1MB".into());
        let host = Host(sandbox);
        host.deploy(1);
        Some(host)
    }

    fn on_probation() -> Option<Host> {
        Host::open().inspect(|host| host.deploy(2))
    }

    fn deploy(&self, version: u32) {
        let db = service("db", IDLE, &[NO_NETWORK]);
        push(&self.0, &[&worker("worker", version), &worker("twin", version), &db]);
        sync(&self.0, 0, "changed");
    }

    fn run_in(&self, name: &str, script: &str) {
        let container = self.0.fill(&format!("SANDBOX-{name}-1"));
        wait_for(script, 120, || {
            (self.0.try_docker(["exec", &container, "sh", "-c", script]).code == 0).then_some(())
        });
    }

    /// Gives a worker `jobs` that end it with `code`, and waits until it has done the `awaited` ones.
    fn give_jobs(&self, name: &str, code: u8, jobs: u64, awaited: u64) {
        let goal = restarts(&self.0, name) + awaited;
        let script = format!("busybox yes {code} | busybox head -n {jobs} >/jobs");
        self.0.trigger(&self.0.ids()[name][0], &script);
        wait_for("restarts", 120, || (restarts(&self.0, name) >= goal).then_some(()));
    }

    /// Has a worker exit so many `times`: with 0 each time after its soak, and else in one burst.
    fn exit(&self, name: &str, code: u8, times: u64) {
        let (bursts, jobs) = if code == 0 { (times, 1) } else { (1, times) };
        for _ in 0..bursts {
            self.run_in(name, "sleep 3");
            self.give_jobs(name, code, jobs, jobs);
        }
        self.run_in(name, "true");
    }

    /// Waits until the short runs before are no present crash loop.
    fn recover(&self, name: &str) {
        self.run_in(name, "sleep 12");
    }

    fn lose_events(&self) {
        let db = self.0.fill("SANDBOX-db-1");
        self.0
            .docker(["update", "--restart=unless-stopped"].into_iter().chain(repeat_n(&*db, 260)));
    }
}

#[test]
fn the_third_failed_exit_counts_although_runs_and_planned_exits_lie_between() {
    let Some(host) = Host::on_probation() else { return };
    host.exit("worker", 1, 2);
    host.exit("worker", 0, 1);
    sync(&host.0, 0, "ok");
    host.lose_events();
    host.exit("worker", 1, 1);
    host.exit("worker", 0, 1);
    sync(&host.0, 2, "rolled_back");
}

#[test]
fn lost_exits_count_unless_the_last_seen_was_clean() {
    let Some(host) = Host::on_probation() else { return };
    host.exit("twin", 0, 1);
    sync(&host.0, 0, "ok");
    host.exit("twin", 0, 3);
    host.lose_events();
    sync(&host.0, 0, "ok");
    host.exit("worker", 1, 3);
    host.recover("worker");
    host.lose_events();
    sync(&host.0, 2, "rolled_back");
}

#[test]
fn neither_a_planned_exit_nor_the_same_fault_of_a_neighbour_excuses_crashes() {
    let Some(host) = Host::open() else { return };
    for (version, code_of_twin) in [(2, 0), (3, 1)] {
        host.deploy(version);
        host.exit("worker", 1, 3);
        host.exit("twin", code_of_twin, 3);
        host.recover("twin");
        sync(&host.0, 2, "rolled_back");
    }
}

#[test]
fn a_dependency_that_exits_by_design_excuses_no_crashes() {
    let Some(host) = Host::open() else { return };
    let needy = worker("worker", 2) + "    depends_on: [twin]\n";
    push(&host.0, &[&needy, &worker("twin", 1)]);
    sync(&host.0, 0, "changed");
    host.exit("twin", 0, 2);
    host.exit("worker", 1, 3);
    sync(&host.0, 2, "rolled_back");
}

#[test]
fn restarts_by_hand_and_crashes_without_the_database_do_not_count() {
    let Some(host) = Host::on_probation() else { return };
    for _ in 0..3 {
        host.0.compose(["restart", "worker"]);
    }
    host.exit("worker", 1, 1);
    sync(&host.0, 0, "ok");
    host.0.compose(["stop", "db"]);
    host.exit("worker", 1, 3);
    host.0.compose(["start", "db"]);
    host.recover("worker");
    sync(&host.0, 0, "ok");
}

#[test]
fn a_restart_by_hand_does_not_wipe_the_crashes_before_it() {
    let Some(host) = Host::on_probation() else { return };
    host.exit("worker", 1, 3);
    host.0.compose(["stop", "worker"]);
    host.0.compose(["start", "worker"]);
    sync(&host.0, 2, "rolled_back");
}

#[test]
fn an_old_version_that_crashed_as_often_excuses_all_but_a_loop() {
    let Some(host) = Host::open() else { return };
    host.exit("worker", 1, 5);
    host.recover("worker");
    host.deploy(2);
    host.exit("worker", 1, 3);
    host.recover("worker");
    sync(&host.0, 0, "ok");
    host.give_jobs("worker", 0, 1000, 6);
    sync(&host.0, 2, "rolled_back");
}

#[test]
fn a_crashing_version_that_is_kept_fails_beyond_its_probation_until_a_retry() {
    let Some(host) = Host::on_probation() else { return };
    host.0.amend_config(|config| config["services"][0]["on_failure"] = "keep".into());
    host.exit("worker", 1, 3);
    host.recover("worker");
    let error = sync(&host.0, 2, "failed")["error"].clone();
    let mut record = host.0.record();
    record["probation"] = json!(null);
    host.0.store_record(&record);
    assert_eq!(sync(&host.0, 2, "failed")["error"], error);
    host.0.renew(["retry", "app"]).expect(0);
    host.0.settled();
}

#[test]
fn workers_that_exit_by_design_in_turn_end_their_soak() {
    let Some(sandbox) = host(&verify("60s", "6s")) else { return };
    let workers = [7, 8, 9, 11, 13]
        .map(|limit| service(&format!("w{limit}"), &format!("sleep {limit}"), &[]));
    let slow = service("slow", &format!("sleep 25; : >/ready; {IDLE}"), &[CHECK]);
    push(&sandbox, &[&workers.concat(), &slow]);
    sync(&sandbox, 0, "changed");
    sync(&sandbox, 0, "ok");
}

/// Serves as `env_command`, which a run calls after its review of the probation. It holds the run for
/// as long as the file `hold` exists.
const HOLDS: &str = r#"cd "$0"; while [ -e hold ]; do : >held; sleep 0.1; done; echo A=1"#;

impl Host {
    /// Has version 2 on probation, and `HOLDS`.
    fn with_held_runs() -> Option<Host> {
        let host = Host(host(&verify("60s", "2s"))?);
        let command = json!(["sh", "-c", HOLDS, host.0.root()]);
        host.0.amend_config(|config| config["services"][0]["env_command"] = command);
        host.deploy(1);
        host.deploy(2);
        Some(host)
    }

    /// Starts a sync, and has `worker` go into a crash loop after its review.
    fn loop_during_sync(&self) -> Running {
        self.0.write("hold", "");
        let run = Running::start(self.0.renew_command(&["sync", "--json"], &[]));
        wait_for("the run to be held", 120, || self.0.root().join("held").exists().then_some(()));
        self.give_jobs("worker", 1, 1000, 4);
        fs::remove_file(self.0.root().join("hold")).expect("the file");
        run
    }
}

#[test]
fn a_loop_that_forms_during_a_run_is_rolled_back_by_that_run() {
    let Some(host) = Host::with_held_runs() else { return };
    host.0.commit(&[("README", "No stack reads this.")], "A change");
    let run = host.loop_during_sync().finish().expect(2);
    assert_eq!(run.json()["services"][0]["result"], "rolled_back", "{run}");
    assert!(script_of(&host.0, "worker").starts_with(": 1;"));
    sync(&host.0, 2, "quarantined");
}

#[test]
fn a_run_that_is_killed_after_its_second_review_leaves_the_rollback_to_the_next() {
    let Some(host) = Host::with_held_runs() else { return };
    let run = host.loop_during_sync();
    wait_for("the end of the probation", 120, || {
        host.0.record()["probation"].is_null().then_some(())
    });
    run.kill_alone();
    host.0.renew(["sync"]).expect(2).shows(&["worker restarted"]);
    assert!(script_of(&host.0, "worker").starts_with(": 1;"));
}
