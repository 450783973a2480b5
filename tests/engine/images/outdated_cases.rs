//! `renew outdated` with a scripted registry: long lists, stale tags, rate limits, and Docker Hub's ration.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::change::asking::events;
use crate::support::far_registry::{FarRegistry, stack_of};
use crate::support::{Sandbox, image, needs, wait_for};

/// It serves until the test ends. The name of a repository says what it does.
struct Scripted {
    address: String,
    paths: Arc<Mutex<Vec<String>>>,
}

impl Scripted {
    fn start() -> Scripted {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        let paths = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&paths);
        std::thread::spawn(move || listener.incoming().flatten().for_each(|it| serve(it, &log)));
        Scripted { address, paths }
    }

    /// The number of requests with these `words` since the last call.
    fn take_count(&self, words: &str) -> usize {
        self.paths.lock().expect("the log").drain(..).filter(|it| it.contains(words)).count()
    }
}

fn serve(stream: TcpStream, log: &Mutex<Vec<String>>) {
    let mut reader = BufReader::new(&stream);
    // A client tries TLS first.
    if !reader.fill_buf().is_ok_and(|it| it.starts_with(b"GET") || it.starts_with(b"HEAD")) {
        let _ = (&stream).write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n");
        return;
    }
    let head = Vec::from_iter(reader.lines().map_while(Result::ok).take_while(|it| !it.is_empty()));
    let path = head[0].split(' ').nth(1).expect("a path");
    log.lock().expect("the log").push(path.to_owned());
    let (status, header, body) = reply(path);
    let (body, close) = (body.to_string(), "Connection: close\r\n\r\n");
    let length = body.len();
    let _ =
        write!(&stream, "HTTP/1.1 {status} X\r\n{header}Content-Length: {length}\r\n{close}{body}");
}

/// The configuration of each tag. `20.04.1` is stale, `6.0.0` has a zero date, and `7.0.0` is for others.
fn configs() -> Vec<(&'static str, Value)> {
    let here = image::Machine::Here.architecture();
    let all = [
        ("5.0.0", "2023-06-01", here),
        ("5.1.0", "2023-01-01", here),
        ("6.0.0", "1970-01-01", here),
        ("7.0.0", "2024-01-01", "s390x"),
        ("20.04.1", "2021-01-01", here),
    ];
    let config = |day, machine| json!({ "created": format!("{day}T00:00:00Z"), "os": "linux", "architecture": machine });
    all.map(|(tag, day, machine)| (tag, config(day, machine))).into()
}

fn reply(path: &str) -> (u16, String, Value) {
    let (last, none) = (path.rsplit('/').next().unwrap_or_default(), String::new());
    let digest = |config: &Value| image::digest(config.to_string().as_bytes());
    if path.contains("/0broken/") {
        return (500, none, Value::Null);
    }
    if path.contains("/limited/") {
        return (429, "Retry-After: 3600\r\n".to_owned(), Value::Null);
    }
    if path.contains("/manifests/") {
        let (_, config) =
            configs().into_iter().find(|it| it.0 == last).unwrap_or(configs().remove(2));
        return (
            200,
            none,
            json!({ "config": { "digest": digest(&config), "size": 1 }, "layers": [] }),
        );
    }
    if let Some((_, config)) = configs().into_iter().find(|it| digest(&it.1) == last) {
        return (200, none, config);
    }
    let tag = |n: usize| format!("1.{}.{}", n / 1000, n % 1000);
    if path.contains("/paged/") {
        let page: usize = path.split_once("page=").map_or(0, |it| it.1.parse().expect("a number"));
        let link = format!("Link: </v2/paged/tags/list?page={}>; rel=\"next\"\r\n", page + 1);
        let tags = Vec::from_iter((page * 800..(page + 1) * 800).map(tag));
        return (200, if page < 249 { link } else { none }, json!({ "tags": tags }));
    }
    let tags = match () {
        () if path.contains("/whole/") => (0..200_000).map(tag).collect(),
        () if path.contains("/empty/") => Vec::new(),
        () if path.contains("/library/") => vec!["1.0.0".to_owned(), "6.0.0".to_owned()],
        () => configs().into_iter().map(|it| it.0.to_owned()).collect(),
    };
    (200, none, json!({ "tags": tags }))
}

fn push(sandbox: &Sandbox, images: &[String]) {
    let line = |(index, image)| format!("  s{index}: {{image: '{image}'}}\n");
    let stack = format!("services:\n{}", String::from_iter(images.iter().enumerate().map(line)));
    sandbox.commit(&[("compose.yaml", &stack)], "Other images");
}

#[test]
fn a_stale_tag_and_one_for_others_give_way_to_the_next() {
    let (Some(sandbox), registry) = (Sandbox::open(), Scripted::start()) else { return };
    let pinned = format!("5.0.0@{}", image::digest(b""));
    push(
        &sandbox,
        &["5.0.0", &pinned, "6.0.0", "30.0.0"].map(|it| format!("{}/a:{it}", registry.address)),
    );
    let report = sandbox.renew(["outdated", "--json"]).expect(0).json();
    let keys = ["state", "newest_same_major", "newest"];
    let found =
        |index: usize| Value::from_iter(keys.map(|key| report["images"][index][key].clone()));
    assert_eq!(found(0), json!(["outdated", "5.1.0", "6.0.0"]), "{report}");
    assert_eq!(found(1)[1], "5.1.0", "a tag with a digest is compared by its tag");
    assert_eq!(found(2), json!(["outdated", null, "20.04.1"]), "a zero date drops nothing");
    assert_eq!(found(3), json!(["unknown", null, null]), "the list lacks this tag");
    assert_eq!(registry.take_count("tags/list"), 1);
}

#[test]
fn a_pushed_folder_counts_and_one_broken_list_hides_no_other() {
    let (Some(sandbox), registry) = (Sandbox::open(), Scripted::start()) else { return };
    sandbox.config(json!([{ "discover": "apps/*" }]));
    let stack = format!(
        "services: {{x: {{image: '{0}/0broken:1'}}, y: {{image: '{0}/a:5.0.0'}}}}",
        registry.address
    );
    sandbox.commit(&[("apps/new/compose.yaml", &stack)], "A new stack");
    let said = ["new/x is unknown", "apps/new/compose.yaml", "1 outdated"];
    sandbox.renew(["outdated", "new"]).expect(0).shows(&said);
}

#[test]
fn a_long_list_takes_little_memory() {
    let (Some(sandbox), registry) = (Sandbox::open(), Scripted::start()) else { return };
    let peak = |repository: &str| {
        push(&sandbox, &[format!("{}/{repository}:1.0.0", registry.address)]);
        let check = sandbox.start_renew(["outdated"]);
        let (status, mut kibibytes) = (format!("/proc/{}/status", check.pid().as_raw_nonzero()), 0);
        while let Some((_, rest)) =
            std::fs::read_to_string(&status).expect("a process").split_once("VmHWM:")
        {
            kibibytes =
                rest.split_whitespace().next().and_then(|it| it.parse().ok()).expect("a number");
            std::thread::sleep(std::time::Duration::from_millis(2));
        }
        (kibibytes, check.finish().stdout)
    };
    let (empty, _): (u64, _) = peak("empty");
    for repository in ["paged", "whole"] {
        let (kibibytes, said) = peak(repository);
        assert!(said.contains("1.199.999"), "{said}");
        assert!(
            kibibytes < empty + 30_000_000 / 1024,
            "{repository}: {kibibytes} KiB against {empty}"
        );
    }
}

#[test]
fn retry_after_holds_for_the_next_check_and_for_no_deployment() {
    let (Some(sandbox), registry) = (Sandbox::open(), Scripted::start()) else { return };
    push(&sandbox, &["limited:1", "more:1"].map(|it| format!("{}/{it}", registry.address)));
    for n_requests in [1, 0] {
        sandbox.renew(["outdated"]).expect(0).shows(&["asks to wait", "0 current", "2 unknown"]);
        assert_eq!(registry.take_count("/v2/"), n_requests);
    }
    sandbox.renew(["sync"]);
    assert!(registry.take_count("/v2/") > 0);
}

#[test]
fn docker_hub_is_asked_for_ten_manifests_and_the_next_check_goes_on() {
    let (Some(mut sandbox), true) = (Sandbox::open(), needs::root()) else { return };
    let mirror = Scripted::start();
    sandbox.on_an_engine_with(
        64,
        &json!({ "registry-mirrors": [format!("http://{}", mirror.address)] }),
    );
    push(&sandbox, &Vec::from_iter((0..13).map(|n| format!("app{n}:1.0.0"))));
    for (n_manifests, n_unconfirmed) in [(10, 3), (3, 0), (0, 0)] {
        // The proxy is dead, so no request leaves this host.
        let env = [("HTTPS_PROXY", "http://127.0.0.1:1"), ("NO_PROXY", "127.0.0.1")];
        let said = sandbox.renew_with(["outdated"], &env).expect(0).shows(&["13 outdated"]).stdout;
        assert_eq!(said.matches("is unconfirmed").count(), n_unconfirmed, "{said}");
        assert_eq!(mirror.take_count("/manifests/"), n_manifests);
    }
}

#[test]
fn a_registry_gets_four_requests_at_a_time_and_one_challenge_serves_all() {
    let Some(sandbox) = Sandbox::open() else { return };
    let registries = [(); 2].map(|()| FarRegistry::start(Duration::from_millis(300), |_| None));
    sandbox.commit(&[("compose.yaml", &stack_of(&registries, 24))], "Many images");
    let said = sandbox.renew(["outdated"]).expect(0).shows(&["12 current, 12 outdated"]).stdout;
    assert!(!said.contains("unconfirmed"), "{said}");
    let found = registries.map(|it| (it.most_open(), it.log.lines().len()));
    assert_eq!(found, [(4, 1 + 12 * 2), (4, 1 + 12 * 5)]);
}

#[test]
fn a_refusal_that_passes_hides_no_image() {
    let Some(sandbox) = Sandbox::open() else { return };
    let once = |words: &'static str, status| {
        let has_failed = AtomicBool::new(false);
        let is_due =
            move |line: &str| line.contains(words) && !has_failed.swap(true, Ordering::SeqCst);
        FarRegistry::start(Duration::ZERO, move |line| is_due(line).then_some(status))
    };
    let last = Mutex::new(None::<Instant>);
    let one_a_second = FarRegistry::start(Duration::ZERO, move |line| {
        let mut last = last.lock().expect("the time");
        line.contains("/manifests/").then_some(())?;
        if last.is_some_and(|it| it.elapsed() < Duration::from_secs(1)) {
            return Some(429);
        }
        *last = Some(Instant::now());
        None
    });
    let registries = [once("/tags/", 429), once("/manifests/", 502), one_a_second];
    sandbox.commit(&[("compose.yaml", &stack_of(&registries, 18))], "Many images");
    let said = sandbox.renew(["outdated"]).expect(0).shows(&["9 current, 9 outdated"]).stdout;
    assert!(!said.contains("unconfirmed"), "{said}");
}

#[test]
fn the_daemon_asks_again_only_for_the_images_of_a_registry_that_was_down() {
    let Some(sandbox) = Sandbox::open() else { return };
    let far = [FarRegistry::start(Duration::ZERO, |_| None)];
    for image in ["web:1", "web:2"] {
        sandbox.publish(image);
    }
    let stack = stack_of(&far, 2) + "  web: {image: 'IMAGES/web:1'}\n";
    sandbox.commit(&[("compose.yaml", &stack)], "Two registries");
    let check_until = |schedule: &str, n_unknown: usize| {
        sandbox.amend_config(|all| all["outdated"] = json!({ "schedule": schedule }));
        let _daemon = sandbox.start_listening();
        wait_for("a check", 300, || {
            let status = sandbox.renew(["status", "--json"]).json();
            (status["outdated"]["counts"]["unknown"] == n_unknown).then_some(())
        });
    };
    sandbox.registry_down();
    check_until("@every 2s", 1);
    sandbox.registry_up();
    let text = std::fs::read(sandbox.state().join("outdated.json")).expect("the last check");
    let mut last: Value = serde_json::from_slice(&text).expect("JSON");
    last["report"]["checked_at"] = json!(chrono::Utc::now() - chrono::TimeDelta::minutes(61));
    sandbox.write("state/outdated.json", &last.to_string());
    let n_requests = far[0].log.lines().len();
    check_until("@every 7d", 0);
    assert_eq!(far[0].log.lines().len(), n_requests);
    let notices = events(&sandbox, "changed").into_iter().filter(|it| it["reason"] == "newer_tags");
    let expected = [
        "app/s1 1.0.0 -> 1.1.0. 1 image is unknown. `renew outdated` lists all",
        "app/web 1 -> 2. `renew outdated` lists all",
    ];
    assert_eq!(Value::from_iter(notices.map(|mut it| it["msg"].take())), json!(expected));
}

#[test]
fn an_offer_names_its_place_and_its_failure_skips_a_beta_and_ends_with_its_deployment() {
    let Some(sandbox) = Sandbox::open() else { return };
    for (tag, label) in [("2.9", "2.9.0"), ("2.10", "2.10.0"), ("2.11", "v2.11.0-beta.1")] {
        sandbox.publish_version(&format!("web:{tag}"), label);
    }
    let stack = "services:\n  web: {image: 'IMAGES/web:${TAG:-2.1}', network_mode: none, \
                 command: [sh, -c, 'trap exit TERM; sleep ${FOR} & wait $$!']}\n";
    sandbox.commit(&[("compose.yaml", stack)], "A tag from the host");
    let deploy = |tag: &str, seconds: &str, code| {
        sandbox.write(&sandbox.fill("SANDBOX/.env"), &format!("TAG={tag}\nFOR={seconds}\n"));
        sandbox.renew(["sync"]).expect(code);
    };
    sandbox.amend_config(|all| all["defaults"]["verify"]["soak"] = json!("2s"));
    deploy("2.9", "9999", 0);
    deploy("2.10", "never", 2);
    deploy("2.9", "9999", 0);
    let said =
        sandbox.renew(["outdated"]).expect(0).shows(&["app/web: 2.10 failed here on 20"]).stdout;
    let row = Vec::from_iter(said.lines().nth(1).expect("a row").split_whitespace());
    assert_eq!(row, ["app/web", "2.9", "2.10", "2.10", ".env", "(TAG)"], "{said}");

    sandbox.amend_config(|all| all["outdated"] = json!({ "schedule": "@every 2s" }));
    let state =
        || sandbox.renew(["status", "--json"]).json()["outdated"]["images"][0]["state"].clone();
    let daemon = sandbox.start_listening();
    wait_for("a check", 300, || (state() == "outdated").then_some(()));
    drop(daemon);
    deploy("2.10", "9999", 0);
    assert_eq!(state(), "current");
}
