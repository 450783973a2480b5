//! More stacks that are made twice, by hand and by renew: in the manner of what people publish, and drawn by
//! chance from the keys of the compose specification. `SEEDS=300` plays so many of the latter, `SEED=7` one.

use serde_json::{Map, Value, json};

use crate::support::Sandbox;

/// An application with its database, a migration before it, and what they have in common said once.
const APPLICATION: &str = "\
name: SANDBOX-app
x-app: &app
  image: ${REGISTRY}/web:${TAG:-1}
  environment: &env {DATABASE_URL: 'postgres://app:${DB_PASSWORD:?set it}@db/app', TZ: '${TZ-UTC}'}
  restart: unless-stopped
services:
  db:
    image: IMAGES/web:1
    restart: unless-stopped
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/db_password}
    secrets: [db_password]
    volumes: ['db:/var/lib/postgresql/data', './initdb:/docker-entrypoint-initdb.d:ro']
    healthcheck: {test: [CMD-SHELL, 'true'], interval: 1s, timeout: 20s, retries: 10}
    shm_size: 16mb
  migrate:
    <<: *app
    command: ['true']
    restart: 'no'
    depends_on: {db: {condition: service_healthy}}
  app:
    <<: *app
    environment: {<<: *env, ROLE: web}
    ports: ['127.0.0.1::8000']
    depends_on: {db: {condition: service_healthy}, migrate: {condition: service_completed_successfully}}
  worker:
    <<: *app
    environment: {<<: *env, ROLE: worker}
    deploy: {replicas: 2}
    depends_on: [app]
volumes: {db: {}}
secrets: {db_password: {environment: DB_PASSWORD}}
";

/// A tunnel in whose network others live, and a monitor with its configuration in the compose file.
const SIDECARS: &str = "\
services:
  tunnel:
    image: IMAGES/web:1
    cap_add: [NET_ADMIN]
    devices: ['/dev/null:/dev/net/tun']
    sysctls: [net.ipv4.conf.all.src_valid_mark=1]
    ports: ['127.0.0.1::9091']
    restart: always
  client: {image: 'IMAGES/web:1', network_mode: 'service:tunnel', restart: always, depends_on: [tunnel]}
  monitor:
    image: IMAGES/web:1
    user: '65534'
    restart: always
    command: [/bin/sh, -c, \"trap 'exit 0' TERM; sleep 100000 & wait\"]
    configs: [{source: scrape, target: /etc/monitor.yml}]
    volumes: [{type: bind, source: ., target: /stack, read_only: true}, 'metrics:/metrics']
    networks: [default, inner]
    extra_hosts: ['host.docker.internal:host-gateway']
  exporter: {image: 'IMAGES/web:1', pid: host, restart: always, networks: {inner: {aliases: [node]}}}
  debug: {image: 'IMAGES/web:1', profiles: [debug], depends_on: [monitor]}
networks: {inner: {internal: true, driver_opts: {com.docker.network.bridge.enable_icc: 'true'}}}
volumes: {metrics: {name: SANDBOX-metrics}}
configs:
  scrape:
    content: |
      global: {scrape_interval: 15s}
      # $${not_a_variable}
";

/// A repository of many parts that one file brings together.
const PARTS: &str = "\
include: [parts/mail/compose.yml, {path: parts/site/compose.yml, env_file: parts/site/site.env}]
services:
  proxy:
    extends: {file: parts/base.yml, service: base}
    depends_on: [mail, site]
    volumes: ['./proxy.conf:/proxy.conf:ro']
";

#[test]
fn what_people_publish_comes_out_as_by_hand() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let part = |name: &str| {
        format!(
            "services:\n  {name}:\n    extends: {{file: ../base.yml, service: base}}\n    \
             labels: {{part: '${{PART:-none}}'}}\n    volumes: ['./data:/data']\n"
        )
    };
    let env = "REGISTRY=IMAGES\nDB_PASSWORD='pa$s \"word\"'\n";
    for (name, stack) in [("application", APPLICATION), ("sidecars", SIDECARS), ("parts", PARTS)] {
        let files = [
            ("compose.yaml", stack),
            (".env", env),
            ("initdb/10-roles.sql", "select 1;\n"),
            ("proxy.conf", "listen 80\n"),
            ("parts/base.yml", "services: {base: {image: 'IMAGES/web:1', restart: always}}\n"),
            ("parts/mail/compose.yml", &part("mail")),
            ("parts/site/compose.yml", &part("site")),
            ("parts/site/site.env", "PART=site\n"),
        ];
        sandbox.commit(&files, name);
        assert!(sandbox.is_made_alike(), "{name}");
        sandbox.starts_over();
    }
}

/// Numbers that look drawn by chance (Steele and others, SplitMix64).
struct Chance(u64);

impl Chance {
    fn below(&mut self, n: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((mixed ^ (mixed >> 31)) % n as u64).expect("small")
    }
}

/// What a service may say, each for itself.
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

/// A stack of up to five services, each with some of the keys, and some waiting for others.
fn draw(chance: &mut Chance) -> Value {
    let keys = keys();
    let keys = keys.as_array().expect("a list");
    let mut services: Map<String, Value> = Map::new();
    for index in 0..2 + chance.below(4) {
        let mut service = json!({
            "image": "IMAGES/web:1", "restart": "always", "stop_grace_period": "1s",
        });
        let own = service.as_object_mut().expect("an object");
        for _ in 0..chance.below(9) {
            let more = keys[chance.below(keys.len())].as_object().expect("an object").clone();
            own.extend(more);
        }
        // Two ways to say the same, and a network of one's own beside none.
        if own.contains_key("scale") {
            own.remove("deploy");
        }
        if own.contains_key("network_mode") {
            own.retain(|key, _| {
                !["networks", "ports", "sysctls", "dns", "extra_hosts"].contains(&key.as_str())
            });
        }
        let mut on = Map::new();
        for (other, it) in services.iter().filter(|_| chance.below(2) == 0) {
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
fn what_chance_draws_comes_out_as_by_hand() {
    let number = |name: &str| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let seeds = match number("SEED") {
        Some(one) => one..one + 1,
        None => 0..number("SEEDS").unwrap_or(2),
    };
    for seed in seeds {
        let Some(sandbox) = Sandbox::open() else { return };
        sandbox.publish("web:1");
        let mut chance = Chance(seed);
        sandbox.config(json!([{
            "name": "app", "compose_files": ["compose.yaml"], "remove_orphans": true,
        }]));
        // Some of what chance draws compose does not take from anybody.
        let mut made: Vec<String> = Vec::new();
        for change in (0..20).map(|n| format!("change {n}")) {
            let stack = draw(&mut chance).to_string();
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
            if sandbox.is_made_alike() {
                made.push(stack);
                sandbox.starts_over();
            }
            if made.len() == 2 {
                break;
            }
        }
        assert_eq!(made.len(), 2, "SEED={seed}: compose takes hardly any of it");
        // The one becomes the other.
        sandbox.commit(&[("compose.yaml", &made[0])], "From");
        sandbox.renew(["sync"]).expect(0);
        sandbox.commit(&[("compose.yaml", &made[1]), (".env", "WORD=another\n")], "To");
        sandbox.is_changed_alike();
    }
}
