//! When and from where images are pulled: `pull_policy`, the engine's mirrors, and registries that hang or
//! report a digest which they cannot deliver yet.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::support::{Front, Sandbox, Turn};
use crate::{THREE, three_running};

fn answer(status: &str, headers: &str) -> Turn {
    let rest = "Content-Length: 0\r\nConnection: close\r\n\r\n";
    Turn::Answer(format!("HTTP/1.1 {status}\r\n{headers}{rest}"))
}

/// A stack whose only image comes through a proxy for the sandbox's registry. It needs no network.
fn stack_via(front: &Front, tag: &str) -> String {
    let image = format!("{}/SANDBOX/web:{tag}", front.address);
    format!("services:\n  web:\n    image: {image}\n    network_mode: none\n")
}

/// The `needs_human` entries of `status --json`.
fn needs_human(sandbox: &Sandbox) -> Vec<Value> {
    let document = sandbox.renew(["status", "--json"]).expect(0).json();
    document["needs_human"].as_array().expect("a list").clone()
}

#[test]
fn pull_policy_decides_when_images_are_pulled() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.amend_config(|config| config["defaults"]["build"] = json!(false));
    let mut stack = "services:\n".to_owned();
    for (name, policy) in [
        ("always", "pull_policy: always"),
        ("missing", "pull_policy: missing"),
        ("never", "pull_policy: never"),
        ("built", "pull_policy: build\n    build: src"),
        ("plain", "labels: {}"),
        ("shipped", "pull_policy: always\n    build: src"),
    ] {
        sandbox.publish(&format!("{name}:1"));
        stack += &format!(
            "  {name}:\n    image: IMAGES/{name}:1\n    network_mode: none\n    {policy}\n"
        );
    }
    sandbox
        .commit(&[("compose.yaml", &stack), ("src/Dockerfile", "FROM scratch\n")], "Of each kind");
    let run = sandbox.plan_then_sync(2);
    run.assert_actions(
        "
        always   start  missing
        built    none   needs_build
        missing  start  missing
        never    none   blocked
        plain    start  missing
        shipped  start  missing
    ",
    );
    let image = sandbox.fill("IMAGES/never:1");
    run.trouble().says("image_not_found", &[&image, "pull_policy is never"], "docker pull");
    assert!(sandbox.inspect("never").is_empty(), "nothing was pulled for it");
    sandbox.runs(&["always", "missing", "plain", "shipped"]);

    // Pull by hand the images that renew never pulls.
    for name in ["never", "built"] {
        sandbox.docker(["pull", "-q", &sandbox.fill(&format!("IMAGES/{name}:1"))]);
    }
    sandbox.expire_backoff();
    sandbox.plan_then_sync(0);
    sandbox.settled();
    let before = sandbox.ids();
    for name in ["always", "built", "missing", "never", "plain", "shipped"] {
        sandbox.publish(&format!("{name}:1"));
    }
    sandbox.plan_then_sync(0).assert_actions(
        "
        always   recreate  image
        built    none      settled
        missing  none      settled
        never    none      settled
        plain    recreate  image
        shipped  recreate  image
    ",
    );
    sandbox.only_changed(&before, &["always", "plain", "shipped"]);
    sandbox.settled();

    // The `develop` key does not affect the container, so it is not drift.
    let developed =
        "    image: IMAGES/plain:1\n    develop: {watch: [{path: ., action: rebuild}]}\n";
    let stack = stack.replace("    image: IMAGES/plain:1\n", developed);
    sandbox.commit(&[("compose.yaml", &stack)], "For developers");
    let before = sandbox.ids();
    sandbox.plan_then_sync(0);
    sandbox.only_changed(&before, &[]);
    sandbox.settled();
}

#[test]
fn docker_hub_images_come_from_the_engines_mirrors() {
    let Some(mut sandbox) = Sandbox::open() else { return };
    // The first has nothing, so the engine goes on to the second.
    let empty =
        Front::tcp(&sandbox.registry_address(), |line, _| match line.contains("/manifests/") {
            true => answer("404 Not Found", ""),
            false => Turn::Pass,
        });
    let full = Front::tcp(&sandbox.registry_address(), |_, _| Turn::Pass);
    let mirrors = [&empty, &full].map(|front| format!("http://{}", front.address));
    sandbox.on_an_engine_with(48, &json!({ "registry-mirrors": mirrors }));
    // The disk of this engine is smaller than the default `disk_floor`.
    let config = fs::read_to_string(sandbox.root().join("renew.json")).expect("a config");
    sandbox.write("renew.json", &config.replacen('{', "{\"disk_floor\":\"0\",", 1));
    sandbox.publish("web:1");
    let stack = "services:\n  web:\n    image: SANDBOX/web:1\n    network_mode: none\n";
    sandbox.commit(&[("compose.yaml", stack)], "web");
    sandbox.plan_then_sync(0).assert_actions("web start missing");
    sandbox.settled();
    sandbox.publish("web:1");
    sandbox.plan_then_sync(0).assert_actions("web recreate image");
    assert_eq!(sandbox.version("web"), "web:1 push 2");
    sandbox.settled();
    let asked = |front: &Front| front.asked().iter().any(|line| line.starts_with("HEAD"));
    assert!(asked(&empty) && asked(&full), "each is asked, in this order");
}

#[test]
fn a_silent_registry_is_reported_and_probed_until_it_is_back() {
    let Some(sandbox) = Sandbox::open() else { return };
    let front = Front::tcp(&sandbox.registry_address(), |_, _| Turn::Pass);
    sandbox.publish("web:1");
    sandbox.commit(&[("compose.yaml", &stack_via(&front, "1"))], "web");
    sandbox.plan_then_sync(0).assert_actions("web start missing");
    sandbox.settled();
    assert_eq!(needs_human(&sandbox), Vec::<Value>::new());
    let before = sandbox.ids();

    front.be_silent(true);
    sandbox.publish("web:1");
    let began = Instant::now();
    sandbox.renew(["sync"]).expect(0);
    // Three seconds for renew's client and thirty for the engine; the rest is for a slow machine.
    assert!(began.elapsed() < Duration::from_secs(45), "{:?}", began.elapsed());
    assert!(front.unanswered() > 0, "it was asked");
    assert_eq!(needs_human(&sandbox), Vec::<Value>::new(), "a single failure is not reported");
    let began = Instant::now();
    sandbox.renew(["sync"]).expect(0);
    assert!(began.elapsed() < Duration::from_secs(12), "only a probe: {:?}", began.elapsed());
    let told = needs_human(&sandbox);
    let image = sandbox.fill(&format!("{}/SANDBOX/web:1", front.address));
    assert_eq!(told[0]["reason"], "image_unknown", "{told:?}");
    assert!(told[0]["message"].as_str().expect("a text").contains(&image), "{told:?}");
    sandbox.writes_nothing(|| {
        (0..2).for_each(|_| drop(sandbox.renew(["sync"]).expect(0)));
    });
    assert_eq!(needs_human(&sandbox), told, "since the first time");
    sandbox.only_changed(&before, &[]);

    front.be_silent(false);
    let backoff = sandbox.state().join("silent-registries.json");
    assert!(fs::exists(&backoff).expect("the state"));
    sandbox.plan_then_sync(0).assert_actions("web recreate image");
    assert!(!backoff.exists(), "the first answer ends the back-off");
    sandbox.settled();
    assert_eq!(needs_human(&sandbox), Vec::<Value>::new());
}

#[test]
fn a_silent_registry_does_not_keep_one_replica_down() {
    let Some(sandbox) = Sandbox::open() else { return };
    let front = Front::tcp(&sandbox.registry_address(), |_, _| Turn::Pass);
    sandbox.publish("web:1");
    sandbox.commit(&[("compose.yaml", &(stack_via(&front, "1") + "    scale: 2\n"))], "web");
    sandbox.plan_then_sync(0);
    front.be_silent(true);
    sandbox.remove_by_force(&sandbox.ids()["web"][1]);
    let began = Instant::now();
    sandbox.renew(["sync"]).expect(0);
    // Three seconds for renew's client and two for the engine, which by itself waits for 25.
    assert!(began.elapsed() < Duration::from_secs(24), "{:?}", began.elapsed());
    assert_eq!(sandbox.ids()["web"].len(), 2);
}

#[test]
fn a_digest_that_a_pull_does_not_deliver_changes_nothing_and_is_pulled_once() {
    let Some(sandbox) = Sandbox::open() else { return };
    let lies = Arc::new(AtomicBool::new(false));
    let armed = lies.clone();
    // renew's request for the digest is answered with one that the registry does not serve yet.
    let front = Front::tcp(&sandbox.registry_address(), move |line, head| {
        let digest = format!("Docker-Content-Digest: sha256:{}\r\n", "a".repeat(64));
        let asks = line.starts_with("HEAD") && head.contains("user-agent: renew");
        match asks && armed.load(Ordering::SeqCst) {
            true => answer("200 OK", &digest),
            false => Turn::Pass,
        }
    });
    for tag in ["1", "2"] {
        sandbox.publish(&format!("web:{tag}"));
        sandbox.commit(&[("compose.yaml", &stack_via(&front, tag))], "web");
        sandbox.plan_then_sync(0);
        sandbox.settled();
    }
    let (before, release) = (sandbox.ids(), sandbox.record()["release"].clone());

    lies.store(true, Ordering::SeqCst);
    sandbox.plan_then_sync(0).assert_actions("web none settled").result("app", "ok");
    let pulls = || front.asked().iter().filter(|line| !line.starts_with("HEAD")).count();
    let pulled = pulls();
    (0..3).for_each(|_| sandbox.settled());
    assert_eq!(pulls(), pulled, "{:?}", front.asked());
    sandbox.only_changed(&before, &[]);
    assert_eq!(sandbox.record()["release"], release);

    // A rollback still works, and a new image is deployed once it really arrives.
    sandbox.renew(["rollback", "app"]).expect(0);
    assert_eq!(sandbox.version("web"), "web:1 push 1");
    sandbox.renew(["retry", "app"]).expect(0);
    lies.store(false, Ordering::SeqCst);
    sandbox.publish("web:2");
    sandbox.plan_then_sync(0);
    assert_eq!(sandbox.version("web"), "web:2 push 3");
    sandbox.settled();
}

#[test]
fn an_optional_env_file_with_a_variable_in_its_path_is_detected_when_it_appears() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let stack = "\
services:
  web:
    image: IMAGES/web:1
    network_mode: none
    env_file:
      - path: local.${STAGE:-prod}
        required: false
      - path: conf/${REGION}/site
        required: false
";
    fs::write(sandbox.host.join(".env"), "REGION=north\n").expect("a file of the host's own");
    sandbox.commit(&[("compose.yaml", stack)], "web");
    sandbox.plan_then_sync(0).assert_actions("web start missing");
    sandbox.settled();
    for (path, content) in [("local.prod", "LEVEL=1"), ("conf/north/site", "SITE=n")] {
        let path = sandbox.host.join(path);
        fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
        fs::write(path, content).expect("an env file");
        sandbox.plan_then_sync(0).assert_actions("web recreate config");
        assert!(sandbox.has_env("web", content));
        sandbox.settled();
    }
}

#[test]
fn a_pull_that_hangs_does_not_keep_a_stopped_service_down() {
    let Some(sandbox) = three_running() else { return };
    let hangs = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = hangs.local_addr().expect("an address").port();
    sandbox.config(json!([{
        "name": "app", "compose_files": ["compose.yaml"], "timeouts": { "pull": "2m" },
    }]));
    let far = format!("127.0.0.1:{port}/far:1");
    let stack = THREE.replace("IMAGES/web:1", &far);
    sandbox.commit(&[("compose.yaml", &stack)], "A registry that hangs");
    let before = sandbox.ids();
    sandbox.docker(["kill", &before["cache"][0]]);
    sandbox.remove_by_force(&before["db"][0]);
    let sync = sandbox.start_renew(["sync"]);
    sandbox.come_up(&["cache", "db"]);
    drop(hangs);
    sync.finish().expect(2);
    sandbox.only_changed(&before, &["db"]);
}
