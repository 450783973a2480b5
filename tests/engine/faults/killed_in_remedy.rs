//! The kill matrix for the remedies that an ordinary change never needs: going forward again,
//! restarting a dependent, and the last try. Each point gets a host of its own, so only every
//! eighth is run; `make chaos` runs all with `STRIDE=1`.

use serde_json::json;

use crate::chaos::{Call, Moment, Point, Route, Source, Traps, Victim};
use crate::support::{Sandbox, free_address, wait_for};
use crate::verify::local_url::{PROXY, SERVE};
use crate::verify::slow_start::{IDLE, host, push, script_of, service, sync};

const DATA: &str = "volumes: [\"../data:/data\"]";
/// The points of one source that run side by side.
const LANES: usize = 3;

/// A change that needs a remedy.
struct Scenario {
    /// Deploys the old version, and pushes the new one.
    prepare: fn(&Sandbox),
    /// The exit code of a run once all is over.
    code: i32,
    /// The compose services that run in the end, with their versions.
    versions: &'static [(&'static str, u32)],
}

impl Scenario {
    /// Kills the run after each of its requests to the engine, and before each file that it stores.
    fn survives_each_kill(&self) {
        let rows = [
            (Source::Engine, Moment::After, Victim::All),
            (Source::Call(Call::Rename), Moment::Before, Victim::Renew),
        ];
        let stride = std::env::var("STRIDE").map_or(8, |text| text.parse().expect("a number"));
        for (source, moment, victim) in rows {
            let lane = |number| {
                let point = |nth| Point { route: Route::Rollback, source, nth, moment, victim };
                (1..)
                    .step_by(stride)
                    .skip(number)
                    .step_by(LANES)
                    .find(|nth| !self.survives(point(*nth)));
            };
            std::thread::scope(|threads| {
                (0..LANES).for_each(|number| drop(threads.spawn(move || lane(number))));
            });
        }
    }

    /// Returns false if the run has fewer effects.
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
        let web =
            |version, first| service("web", &format!(": {version}; {first}; {IDLE}"), &[DATA]);
        let exporter = |script: &str| service("exporter", script, &["depends_on: [web]"]);
        set_timeout(sandbox, "6s");
        push(
            sandbox,
            &[&web(1, "[ ! -e /data/new ] || exit 9"), &exporter(&format!(": 1; {IDLE}"))],
        );
        sync(sandbox, 0, "changed");
        push(sandbox, &[&web(2, "echo >/data/new"), &exporter("exit 2")]);
    };
    Scenario { prepare, code: 2, versions: &[("exporter", 1), ("web", 2)] }.survives_each_kill();
}

#[test]
fn a_proxy_with_an_old_address_is_restarted_after_any_kill() {
    let prepare = |sandbox: &Sandbox| {
        let address = free_address();
        sandbox.amend_config(|config| {
            config["services"][0]["health"] = json!({ "local_url": format!("http://{address}/") });
        });
        let ports = format!("ports: [\"{address}:80\"]");
        let proxy = service("proxy", &format!(": 1; {PROXY}"), &[&ports, "depends_on: [api]"]);
        let api = |version, more| service("api", &format!(": {version}; {SERVE}; {IDLE}"), &[more]);
        push(sandbox, &[&service("first", IDLE, &[]), &api(1, "depends_on: [first]"), &proxy]);
        sync(sandbox, 0, "changed");
        wait_for("an answer", 300, || sandbox.record()["local_url_answered"].as_str().map(drop));
        // The lowest address becomes free.
        push(sandbox, &[&api(2, "init: false"), &proxy]);
        sandbox.compose(["rm", "-sf", "first"]);
    };
    Scenario { prepare, code: 0, versions: &[("api", 2), ("proxy", 1)] }.survives_each_kill();
}

#[test]
fn a_container_that_waited_for_its_database_stays_after_any_kill() {
    let prepare = |sandbox: &Sandbox| {
        let stack = |version, seconds| {
            let db =
                format!(": {version}; rm -f /data/up; sleep {seconds}; echo >/data/up; {IDLE}");
            let web = format!(": {version}; [ -e /data/up ] || exit 1; {IDLE}");
            [service("db", &db, &[DATA]), service("web", &web, &[DATA, "depends_on: [db]"])]
                .concat()
        };
        set_timeout(sandbox, "26s");
        push(sandbox, &[&stack(1, 0)]);
        sync(sandbox, 0, "changed");
        // The engine restarts it some 16 and 30 seconds after the first crash.
        push(sandbox, &[&stack(2, 20)]);
    };
    Scenario { prepare, code: 0, versions: &[("db", 2), ("web", 2)] }.survives_each_kill();
}
