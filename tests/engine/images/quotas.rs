//! The pulls that a registry counts, and changes while it refuses more.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::json;

use super::aging_host::stack;
use super::registries::answer;
use crate::support::{Front, Sandbox, Turn};

/// A registry that counts as Docker Hub does: each GET of a manifest is a pull, and a HEAD is free.
struct Hub {
    front: Front,
    is_used_up: Arc<AtomicBool>,
}

fn is_counted(line: &str) -> bool {
    line.to_lowercase().starts_with("get ") && line.contains("/manifests/")
}

impl Hub {
    /// Deploys `web:1` from it.
    fn deploy(sandbox: &Sandbox) -> Hub {
        let is_used_up = Arc::new(AtomicBool::new(false));
        let refuses = Arc::clone(&is_used_up);
        let front = Front::tcp(&sandbox.registry_address(), move |line, _| {
            let body = r#"{"errors":[{"code":"TOOMANYREQUESTS","message":"pull rate limit"}]}"#;
            match is_counted(line) && refuses.load(Ordering::SeqCst) {
                true => answer("429 Too Many Requests", "", body),
                false => Turn::Pass,
            }
        });
        let hub = Hub { front, is_used_up };
        sandbox.publish("web:1");
        hub.commit(sandbox, "one");
        sandbox.renew(["sync"]).expect(0);
        hub
    }

    /// Commits a level, as a variable and as a mounted file.
    fn commit(&self, sandbox: &Sandbox, level: &str) -> String {
        let stack = stack(&format!("{}/SANDBOX/web:1", self.front.address), level, 0);
        let stack = format!("{stack}    volumes: [\"./conf:/conf:ro\"]\n");
        sandbox.commit(&[("compose.yaml", &stack), ("conf/level", level)], level)
    }

    /// The pulls that a sync with this exit code costs.
    #[track_caller]
    fn cost(&self, sandbox: &Sandbox, code: i32) -> usize {
        let before = self.front.asked().len();
        sandbox.renew(["sync"]).expect(code);
        self.front.asked().iter().skip(before).filter(|line| is_counted(line)).count()
    }
}

#[test]
fn an_update_costs_one_pull_and_a_blocked_one_none_after_the_first() {
    let Some(mut sandbox) = Sandbox::open() else { return };
    sandbox.on_a_small_engine(200);
    sandbox.amend_config(|config| config["disk_floor"] = json!("20MiB"));
    let hub = Hub::deploy(&sandbox);
    sandbox.publish("web:1");
    assert_eq!(hub.cost(&sandbox, 0), 1);
    assert_eq!(sandbox.version("web"), "web:1 push 2");

    sandbox.fill_engine_disk(24 << 20);
    sandbox.publish_large("web:1", 30);
    assert!(hub.cost(&sandbox, 2) > 0);
    assert_eq!([hub.cost(&sandbox, 2), hub.cost(&sandbox, 2)], [0, 0]);
    sandbox.plan_then_sync(2).trouble().says("disk_low", &["would bring"], "disk_floor");
    sandbox.free_engine_disk();
    assert_eq!(hub.cost(&sandbox, 0), 1);
    assert_eq!(sandbox.version("web"), "web:1 push 3");
}

/// Its size is not asked for, since its predecessor fits many times.
#[test]
fn an_update_that_is_far_larger_than_expected_is_given_up() {
    let Some(mut sandbox) = Sandbox::open() else { return };
    sandbox.on_a_small_engine(200);
    sandbox.amend_config(|config| config["disk_floor"] = json!("20MiB"));
    // The large layer never arrives whole, so the pull cannot end before renew has looked.
    let front = Front::tcp(&sandbox.registry_address(), |_, _| Turn::Break(8 << 20));
    sandbox.publish("web:1");
    let stack = stack(&format!("{}/SANDBOX/web:1", front.address), "one", 0);
    sandbox.commit(&[("compose.yaml", &stack)], "web");
    sandbox.renew(["sync"]).expect(0);
    sandbox.fill_engine_disk(45 << 20);
    sandbox.publish_large("web:1", 60);
    for is_begun in [true, false] {
        let run = sandbox.renew(["sync", "--json"]).expect(2);
        assert_eq!(run.json()["services"][0]["error"]["reason"], "disk_low", "{run}");
        assert_eq!(run.stderr.contains("pulling"), is_begun, "{run}");
    }
}

#[test]
fn a_definition_goes_ahead_on_the_local_image_and_the_pull_stays_open() {
    let Some(sandbox) = Sandbox::open() else { return };
    let hub = Hub::deploy(&sandbox);
    hub.is_used_up.store(true, Ordering::SeqCst);
    sandbox.publish("web:1");
    let refusal = sandbox.plan_then_sync(2).trouble().reason.clone();
    assert_eq!(refusal, "pull_rate_limited");

    let commit = hub.commit(&sandbox, "two");
    let run = sandbox.renew(["sync", "--json"]).expect(2).json();
    assert_eq!(run["services"][0]["error"]["reason"], refusal);
    assert!(sandbox.has_env("web", "LEVEL=two"));
    assert_eq!(sandbox.docker(["exec", &sandbox.ids()["web"][0], "cat", "/conf/level"]), "two");
    assert_eq!(sandbox.version("web"), "web:1 push 1");
    assert_eq!(sandbox.record()["commit"], commit);

    sandbox.remove_by_force(&sandbox.ids()["web"][0]);
    let run = sandbox.plan_then_sync(2);
    assert_eq!(run.assert_actions("web start missing").trouble().reason, refusal);
    assert_eq!(sandbox.record()["delays"][0]["failures"], 2, "the back-off goes on");

    hub.is_used_up.store(false, Ordering::SeqCst);
    sandbox.expire_backoff();
    sandbox.plan_then_sync(0).assert_actions("web recreate image");
    assert_eq!(sandbox.version("web"), "web:1 push 2");
    sandbox.settled();
}

#[test]
fn a_definition_that_fails_on_the_local_image_is_rolled_back_once() {
    let Some(sandbox) = Sandbox::open() else { return };
    let hub = Hub::deploy(&sandbox);
    hub.is_used_up.store(true, Ordering::SeqCst);
    sandbox.publish("web:1");
    hub.commit(&sandbox, "bad");
    let run = sandbox.renew(["sync", "--json"]).expect(2);
    assert_eq!(run.json()["services"][0]["result"], "rolled_back", "{run}");
    assert!(sandbox.has_env("web", "LEVEL=one"));
    let before = sandbox.ids();
    sandbox.renew(["sync"]).expect(2);
    sandbox.expire_backoff();
    sandbox.renew(["sync"]).expect(2);
    sandbox.only_changed(&before, &[]);
    assert_eq!(sandbox.docker(["exec", &before["web"][0], "cat", "/conf/level"]), "one");
}

#[test]
fn a_new_tag_goes_ahead_on_the_image_that_the_host_has_for_it() {
    let Some(sandbox) = Sandbox::open() else { return };
    let hub = Hub::deploy(&sandbox);
    let image = sandbox.fill(&format!("{}/SANDBOX/web:2", hub.front.address));
    sandbox.publish("web:2");
    sandbox.docker(["pull", "-q", &image]);
    sandbox.publish("web:2");
    hub.is_used_up.store(true, Ordering::SeqCst);
    sandbox.commit(&[("compose.yaml", &stack(&image, "one", 0))], "web 2");
    sandbox.renew(["sync"]).expect(2);
    assert_eq!(sandbox.version("web"), "web:2 push 2");
}
