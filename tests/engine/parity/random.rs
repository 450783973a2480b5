//! Random stacks built from the keys of the compose specification, each deployed by hand and by renew. A seed
//! gives two stacks. `SEEDS=1500` runs 1500 seeds and `SEED=7` one; together they run 1500 from seed 7 on.

use std::io::Write;
use std::sync::Mutex;

use serde_json::{Map, Value, json};

use crate::support::{Random, Sandbox};

/// The number of seeds, unless more are asked for.
const SEEDS: u64 = 6;
/// The number of seeds that run in parallel.
const AT_ONCE: usize = 6;

/// The settings that a compose service may get, each chosen independently.
fn keys() -> Value {
    // Too long for `json!`.
    serde_json::from_str(
        r#"[
        { "cap_add": ["NET_ADMIN"] }, { "cap_drop": ["MKNOD", "CHOWN"] },
        { "cpu_shares": 256 }, { "cpus": 0.5 }, { "mem_limit": "64m" }, { "memswap_limit": "-1" },
        { "shm_size": "8m" }, { "pids_limit": 64 }, { "oom_score_adj": 50 },
        { "ulimits": { "nofile": { "soft": 64, "hard": 128 } } }, { "init": true },
        { "hostname": "one" }, { "domainname": "example.org" }, { "dns": ["127.0.0.1"] },
        { "dns_search": "example.org" }, { "extra_hosts": { "other": "10.0.0.9" } },
        { "tmpfs": "/run:size=1m" }, { "labels": ["a=b", "c=$$d"] }, { "labels": { "n": 1.5 } },
        { "environment": ["A=1", "WORD"] }, { "environment": { "B": "${WORD}-$$", "C": null } },
        { "env_file": "app.env" }, { "working_dir": "/work" }, { "stop_signal": "SIGTERM" },
        { "tty": true }, { "stdin_open": true }, { "user": "1000:8" }, { "group_add": [8] },
        { "logging": { "driver": "none" } }, { "logging": { "options": { "max-file": "2" } } },
        { "sysctls": { "net.core.somaxconn": 256 } }, { "security_opt": ["no-new-privileges:true"] },
        { "devices": ["/dev/null:/dev/x:rw"] }, { "expose": [80, "81/udp"] },
        { "ports": ["127.0.0.1::80"] }, { "ports": [{ "target": 81, "host_ip": "127.0.0.1" }] },
        { "configs": ["text"] }, { "configs": [{ "source": "variable", "target": "/v" }] },
        { "secrets": ["file", { "source": "variable", "target": "v" }] },
        { "volumes": ["./conf:/conf:ro", "data:/data"] }, { "volumes": ["/anonymous", "./new:/new"] },
        { "volumes": [{ "type": "tmpfs", "target": "/quick" }] }, { "read_only": false },
        { "networks": { "side": { "aliases": ["x"] }, "default": null } }, { "networks": ["side"] },
        { "network_mode": "none" }, { "ipc": "private" }, { "deploy": { "replicas": 2 } }, { "scale": 2 },
        { "deploy": { "restart_policy": { "condition": "any" }, "labels": { "x": "y" } } },
        { "healthcheck": { "test": "true", "interval": "1s", "retries": 9 } },
        { "healthcheck": { "disable": true } }, { "pull_policy": "missing" }, { "profiles": ["off"] },
        { "x-note": "nothing" }, { "annotations": {} }, { "restart": "on-failure:2" }
]"#,
    )
    .expect("JSON")
}

/// A stack of up to five compose services, each with some of the keys and some dependencies.
fn random_stack(random: &mut Random) -> Value {
    let keys = keys();
    let keys = keys.as_array().expect("a list");
    let mut services: Map<String, Value> = Map::new();
    for index in 0..2 + random.below(4) {
        let mut service = json!({
            "image": "IMAGES/web:1", "restart": "always", "stop_grace_period": "1s",
        });
        let own = service.as_object_mut().expect("an object");
        for _ in 0..random.below(9) {
            let more = keys[random.below(keys.len())].as_object().expect("an object").clone();
            own.extend(more);
        }
        // Removes keys that conflict with `scale` or `network_mode`.
        if own.contains_key("scale") {
            own.remove("deploy");
        }
        if own.contains_key("network_mode") {
            own.retain(|key, _| {
                !["networks", "ports", "sysctls", "dns", "extra_hosts"].contains(&key.as_str())
            });
        }
        let mut on = Map::new();
        for (other, it) in services.iter().filter(|_| random.below(2) == 0) {
            let healthy = it["healthcheck"]["test"].is_string();
            let condition = if healthy { "service_healthy" } else { "service_started" };
            let how = json!({ "condition": condition, "required": it["profiles"].is_null() });
            on.insert(other.clone(), how);
        }
        if !on.is_empty() {
            own.insert("depends_on".to_owned(), on.into());
        }
        if index == 0 {
            own.remove("profiles");
        }
        services.insert(format!("s{index}"), service);
    }
    json!({
        "services": services,
        "networks": { "side": {} },
        "volumes": { "data": {} },
        "configs": { "text": { "content": "a ${WORD}" }, "variable": { "environment": "WORD" } },
        "secrets": { "file": { "file": "./key" }, "variable": { "environment": "WORD" } },
    })
}

#[test]
fn stacks_of_randomly_chosen_keys_have_parity_with_compose() {
    let number = |name: &str| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    if Sandbox::open().is_none() {
        return;
    }
    let first = number("SEED");
    let count = number("SEEDS").unwrap_or(if first.is_some() { 1 } else { SEEDS });
    let seeds = Mutex::new(first.unwrap_or(0)..first.unwrap_or(0) + count);
    let failed = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for _ in 0..AT_ONCE {
            scope.spawn(|| {
                while let Some(seed) = seeds.lock().ok().and_then(|mut seeds| seeds.next()) {
                    let is_alike = std::panic::catch_unwind(|| check_seed(seed)).is_ok();
                    failed.lock().expect("the list").extend((!is_alike).then_some(seed));
                    // Each seed is reported at once, since a long run takes hours.
                    let verdict = if is_alike { "ok" } else { "FAILED" };
                    let _ = writeln!(
                        std::io::stdout(),
                        "test parity::random::SEED={seed} ... {verdict}"
                    );
                }
            });
        }
    });
    assert_eq!(failed.into_inner().expect("the list"), [0_u64; 0], "these seeds failed");
}

/// Deploys two stacks both ways, then changes the first into the second.
fn check_seed(seed: u64) {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let mut random = Random(seed);
    sandbox.config(json!([{
        "name": "app", "compose_files": ["compose.yaml"], "remove_orphans": true,
    }]));
    // Compose itself rejects some random stacks.
    let mut made: Vec<Value> = Vec::new();
    for change in (0..20).map(|n| format!("change {n}")) {
        let generated = random_stack(&mut random);
        let stack = generated.to_string();
        eprintln!("SEED={seed}, {change}: {stack}");
        let word = format!("WORD={change}\n");
        let files = [
            ("compose.yaml", stack.as_str()),
            (".env", &word),
            ("app.env", "X=1\n"),
            ("conf/a", &change),
            ("key", "key"),
        ];
        sandbox.commit(&files, &change);
        if sandbox.assert_created_as_by_hand() {
            made.push(generated);
            sandbox.reset();
        }
        if made.len() == 2 {
            break;
        }
    }
    assert_eq!(made.len(), 2, "SEED={seed}: compose rejects nearly every stack");
    // Changes the first stack into the second.
    let [before, after] = comparable(made[0].clone(), made[1].clone()).map(|it| it.to_string());
    sandbox.commit(&[("compose.yaml", &before)], "From");
    sandbox.renew(["sync"]).expect(0);
    sandbox.commit(&[("compose.yaml", &after), (".env", "WORD=another\n")], "To");
    sandbox.assert_changed_as_by_hand();
}

/// Removes the changes whose result depends on what ran before, and so differs from a fresh deployment.
/// docs/rules/drift.md lists those that also differ from the same change by hand.
fn comparable(mut before: Value, mut after: Value) -> [Value; 2] {
    for old in before["services"].as_object_mut().expect("services").values_mut() {
        let old = old.as_object_mut().expect("a service");
        // After scaling down, compose may keep the second container.
        old.retain(|key, value| key != "scale" && value.get("replicas").is_none());
        // Removing a mount is refused, and the rest would be deployed beside a refused dependency.
        old.remove("volumes");
    }
    for (name, new) in after["services"].as_object_mut().expect("services") {
        let new = new.as_object_mut().expect("a service");
        // A container whose profile is switched off keeps running, as by hand.
        new.remove("profiles");
        // `depends_on` alone is no drift.
        if new.get("depends_on") != before["services"][name].get("depends_on") {
            new.insert("stop_grace_period".to_owned(), "2s".into());
        }
    }
    [before, after]
}
