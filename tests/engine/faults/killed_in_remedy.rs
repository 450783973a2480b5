//! The kill matrix for the remedies that an ordinary change never needs: going forward again,
//! restarting a dependent, and the last try. Each point gets a host of its own, so only every
//! eighth is run; `make chaos` runs all with `STRIDE=1`.

use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::json;

use crate::chaos::{Call, Moment, Point, Route, Source, Traps, Victim};
use crate::rollback::extent::push_a_migration_with_a_bad_dependent;
use crate::support::{Sandbox, free_address, text};
use crate::verify::broken_check::{start_unhealthy, web};
use crate::verify::local_url::push_a_new_address_behind_a_proxy;
use crate::verify::slow_start::{IDLE, host, late_database, push, script_of, service, sync};

/// The points of one source that run side by side.
const LANES: usize = 3;

/// A change that needs a remedy.
struct Scenario<'a> {
    /// Deploys the old version, and pushes the new one.
    prepare: fn(&Sandbox),
    /// The exit code of a run once all is over.
    code: i32,
    /// The compose services that run in the end, with their versions.
    versions: &'static [(&'static str, u32)],
    /// Looks for the effect of the remedy, given the output of the runs.
    examine: &'a (dyn Fn(&Sandbox, &str) + Sync),
}

/// Has a run killed after each of its requests to the engine, and before each file that it stores.
/// `survives` returns false if the run has fewer effects.
pub fn at_each_point(survives: &(dyn Fn(Point) -> bool + Sync)) {
    let rows = [
        (Source::Engine, Moment::After, Victim::All),
        (Source::Call(Call::Rename), Moment::Before, Victim::Renew),
    ];
    let stride = std::env::var("STRIDE").map_or(8, |text| text.parse().expect("a number"));
    for (source, moment, victim) in rows {
        let lane = |number| {
            let point = |nth| Point { route: Route::Rollback, source, nth, moment, victim };
            (1..).step_by(stride).skip(number).step_by(LANES).find(|nth| !survives(point(*nth)));
        };
        std::thread::scope(|threads| {
            (0..LANES).for_each(|number| drop(threads.spawn(move || lane(number))));
        });
    }
}

impl Scenario<'_> {
    fn survives_each_kill(&self) {
        at_each_point(&|point| self.survives(point));
    }

    fn survives(&self, point: Point) -> bool {
        let Some(sandbox) = host(&json!({})) else { return false };
        let traps = Traps::install(&sandbox, None);
        sandbox.amend_config(|config| config["docker"] = json!({ "host": traps.engine() }));
        (self.prepare)(&sandbox);
        let killed = traps.sync_with_fault(&sandbox, point);
        assert!(killed.reached || point.nth > 1, "{point}: nothing was killed\n{}", killed.output);
        let [first, second] = [(); 2].map(|()| sandbox.renew(["sync"]));
        let log = format!("{point}\n{}\n{first}\n{second}", killed.output);
        assert_eq!(second.code, self.code, "{log}");
        for (name, version) in self.versions {
            assert_eq!(sandbox.container(name)["State"]["Status"], "running", "{name}: {log}");
            let script = script_of(&sandbox, name);
            assert!(script.starts_with(&format!(": {version};")), "{name} runs {script}: {log}");
        }
        assert_eq!(sandbox.containers().len(), self.versions.len(), "{log}");
        (self.examine)(&sandbox, &log);
        let before = sandbox.ids();
        sandbox.renew(["sync"]).expect(self.code);
        sandbox.only_changed(&before, &[]);
        killed.reached
    }
}

fn set_timeout(sandbox: &Sandbox, timeout: &str) {
    sandbox.amend_config(|config| config["defaults"]["verify"]["timeout"] = timeout.into());
}

#[test]
fn a_migrated_service_goes_forward_again_after_any_kill() {
    let prepare = |sandbox: &Sandbox| {
        set_timeout(sandbox, "6s");
        push_a_migration_with_a_bad_dependent(sandbox);
    };
    let versions = &[("exporter", 1), ("web", 2)];
    Scenario { prepare, code: 2, versions, examine: &|_, _| () }.survives_each_kill();
}

#[test]
fn a_proxy_with_an_old_address_is_restarted_after_any_kill() {
    let prepare = |sandbox: &Sandbox| {
        let address = free_address();
        sandbox.amend_config(|config| {
            config["services"][0]["health"] = json!({ "local_url": format!("http://{address}/") });
        });
        push_a_new_address_behind_a_proxy(sandbox, &format!("ports: [\"{address}:80\"]"));
    };
    let examine = &|sandbox: &Sandbox, log: &str| {
        let address = sandbox.docker(["port", text(&sandbox.container("proxy"), "/Id"), "80"]);
        let url = format!("http://{}/", address.trim());
        let answer =
            Command::new("curl").args(["-sf", "-m", "30", "--noproxy", "*", &url]).output();
        assert_eq!(answer.expect("curl").stdout, b"hi\n", "the proxy is silent: {log}");
    };
    let versions = &[("api", 2), ("proxy", 1)];
    Scenario { prepare, code: 0, versions, examine }.survives_each_kill();
}

#[test]
fn a_container_that_waited_for_its_database_stays_after_any_kill() {
    let prepare = |sandbox: &Sandbox| {
        set_timeout(sandbox, "51s");
        push(sandbox, &[&late_database(1, 0).concat()]);
        sync(sandbox, 0, "changed");
        // The engine's ninth start comes after 26 s of back-off, its tenth after 51 s. Neither falls
        // between the database and the timeout, even if each start takes two seconds.
        push(sandbox, &[&late_database(2, 46).concat()]);
    };
    let n_last_tries = AtomicUsize::new(0);
    // Only a start by renew resets the count. After a kill the engine may come first.
    let examine = &|sandbox: &Sandbox, _: &str| {
        let had_last_try = sandbox.container("web")["RestartCount"] == 0;
        n_last_tries.fetch_add(usize::from(had_last_try), Ordering::SeqCst);
    };
    let versions = &[("db", 2), ("web", 2)];
    Scenario { prepare, code: 0, versions, examine }.survives_each_kill();
    let is_left_out = host(&json!({})).is_none();
    assert!(n_last_tries.into_inner() > 0 || is_left_out, "no run came to the last try");
}

#[test]
fn a_crash_beside_a_worker_is_undone_after_any_kill() {
    let prepare = |sandbox: &Sandbox| {
        // A run that has forgotten that the worker never listens would outlast the test.
        set_timeout(sandbox, "1h");
        let worker =
            |version| service("worker", &format!(": {version}; {IDLE}"), &["expose: [80]"]);
        push(sandbox, &[&service("web", &format!(": 1; {IDLE}"), &[]), &worker(1)]);
        sync(sandbox, 0, "changed");
        push(sandbox, &[&service("web", ": 2; exit 1", &[]), &worker(2)]);
    };
    let versions = &[("web", 1), ("worker", 1)];
    Scenario { prepare, code: 2, versions, examine: &|_, _| () }.survives_each_kill();
}

#[test]
fn a_check_that_failed_at_the_takeover_is_waived_after_any_kill() {
    let prepare = |sandbox: &Sandbox| {
        start_unhealthy(sandbox, &[&web(1, ":")]);
        push(sandbox, &[&web(2, ":")]);
    };
    Scenario { prepare, code: 0, versions: &[("web", 2)], examine: &|_, _| () }
        .survives_each_kill();
}
