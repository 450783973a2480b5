//! Keys of the compose specification that not every host or version supports, each in a compose service of
//! its own. For every key that compose accepts here, renew creates the same container.

use crate::fixtures::subnet;
use crate::support::{Sandbox, label};

/// One compose service a line; top-level keys follow ` --- `. `all_keys.rs` has the rest of the
/// specification.
const KEYS: &str = "\
annotations: {org.example.a: b}
blkio_config: {weight: 300}
blkio_config: {weight_device: [{path: /dev/null, weight: 400}], device_write_iops: [{path: /dev/null, rate: 30}]}
blkio_config: {device_write_bps: [{path: /dev/null, rate: 1mb}], device_read_iops: [{path: /dev/null, rate: 30}]}
build: {context: ./conf, args: {A: b}}
build: {context: ., dockerfile_inline: 'FROM scratch', target: x, labels: [a=b], shm_size: 8m, tags: [t], no_cache: true}
build: {context: ., dockerfile: conf/a, network: none, pull: true, platforms: [linux/amd64], ssh: [default]}
build: {context: ., additional_contexts: {more: ./conf}, cache_from: [a], cache_to: ['type=local,dest=cache']}
build: {context: ., entitlements: [network.host], provenance: false, sbom: false}
cgroup: host
cgroup_parent: SANDBOX
configs: [{source: text, target: /t, uid: '7', gid: '8', mode: 0400}]
configs: [template] --- configs: {template: {file: ./conf/a, template_driver: golang}}
cpu_count: 1
cpu_percent: 50
cpu_period: 50000
cpu_quota: 50000
cpu_rt_period: 1000000
cpu_rt_runtime: 1000
credential_spec: {file: app.env}
credential_spec: {registry: none}
deploy: {mode: replicated, replicas: 2, endpoint_mode: vip, update_config: {order: start-first}}
deploy: {resources: {limits: {pids: 50}, reservations: {cpus: '0.1'}}, placement: {constraints: [a==b]}}
deploy: {restart_policy: {condition: on-failure, max_attempts: 3, window: 9s}, rollback_config: {parallelism: 1}}
deploy: {placement: {preferences: [{spread: a}]}, resources: {reservations: {generic_resources: [{discrete_resource_spec: {kind: a, value: 1}}]}}}
deploy: {placement: {max_replicas_per_node: 1}, update_config: {failure_action: pause, max_failure_ratio: 0.5}}
deploy: {rollback_config: {failure_action: pause, max_failure_ratio: 0.5}}
deploy: {resources: {reservations: {devices: [{capabilities: [gpu], count: 1}, {capabilities: [gpu], device_ids: ['0']}]}}}
develop: {watch: [{path: ./conf, action: rebuild}]}
develop: {watch: [{path: ./conf, action: sync+exec, target: /c, ignore: [b], initial_sync: true, exec: {command: 'true'}}]}
devices: [{source: /dev/null, target: /dev/y, permissions: rw}]
device_cgroup_rules: ['c 1:3 mr']
env_file: [{path: app.env, format: raw}]
environment: {A: '${WORD:+set}', B: '${WORD:-none}', C: '${NONE-x$$y}', D: 1.50, E: true, F: '0x1F', G: 1_000}
external_links: ['SANDBOX-k0-1:first']
gpus: all
gpus: [{capabilities: [gpu], count: 1}, {device_ids: ['0']}]
healthcheck: {test: [CMD, 'true'], interval: 5s, start_interval: 1s, start_period: 9s}
healthcheck: {test: [NONE]}
healthcheck: {disable: true}
isolation: default
label_file: app.env
labels: {a.b: 'two words', c: null, d: 'ünï', e: '#5', f: \"a\\tb\"}
logging: {driver: local}
labels: !reset null
labels: !override {a: b}
labels: [old=yes] --- version: '3.9'
labels: [includes=yes] --- include: [{path: part/more.yaml, project_directory: .}]
mem_swappiness: 10
models: {ai: {endpoint_var: URL, model_var: AI}} --- models: {ai: {model: none, context_size: 1, runtime_flags: [-v]}}
networks: {six: {ipv6_address: 'SIX::9'}} --- networks: {six: {enable_ipv6: true, ipam: {config: [{subnet: 'SIX::/64'}]}}}
networks: [four] --- networks: {four: {enable_ipv4: true}}
networks: {default: {driver_opts: {a: b}, link_local_ips: [169.254.8.8]}}
networks: {default: {gw_priority: 1, interface_name: eth7}}
networks: {fixed: {ipv4_address: SUBNET.9}}
network_mode: bridge
network_mode: host
oom_kill_disable: true
pid: host
platform: linux/amd64
ports: ['127.0.0.1::80-81', {target: 82, host_ip: 127.0.0.1, name: web, app_protocol: http, mode: host}]
ports: [{target: 83, published: '0', host_ip: 127.0.0.1}]
post_start: [{command: ['true']}]
pre_stop: [{command: ['true']}]
privileged: true
pull_policy: always
pull_policy: if_not_present
pull_policy: daily
pull_refresh_after: 1d
runtime: runc
secrets: [{source: file, target: /s, mode: 0440}]
secrets: [template] --- secrets: {template: {file: ./conf/a, template_driver: golang}}
security_opt: ['seccomp=unconfined', 'label=disable']
storage_opt: {size: 1G}
tmpfs: ['/a:size=1m,mode=700', '/b:noexec']
use_api_socket: true
uts: host
volumes: ['./conf:/a:ro,z', './conf/../conf/a:/b:ro', '~/.SANDBOX-none:/c', '${PWD}/conf:/e']
volumes: [{type: bind, source: ./conf, target: /s, bind: {propagation: rshared}}]
volumes: [{type: tmpfs, target: /x, tmpfs: {size: 4096, mode: 0700}}]
volumes: [{type: volume, source: data, target: /y, volume: {subpath: .}}, 'quick:/z:nocopy']
volumes: [{type: image, source: 'IMAGES/web:1', target: /i}]
volumes: [{type: bind, source: ./conf, target: /n, bind: {recursive: disabled}}]
volumes: [{type: bind, source: ./conf, target: /c, consistency: cached, bind: {selinux: z, create_host_path: false}}]
";

const REST: &str = "\
networks: {default: {}, fixed: {attachable: true, ipam: {config: [
  {subnet: SUBNET.0/24, ip_range: SUBNET.128/25, gateway: SUBNET.2, aux_addresses: {host: SUBNET.3}}]}}}
volumes: {data: {}, quick: {driver_opts: {type: tmpfs, device: tmpfs, o: size=1m}}}
configs: {text: {content: 'a $${b}'}}
secrets: {file: {file: ./conf/a}}
";

fn stack(sandbox: &Sandbox, keys: &[&str]) -> String {
    let (mut text, mut rest) = ("services:\n".to_owned(), REST.to_owned());
    for key in keys {
        let n = KEYS.lines().position(|line| line == *key).expect("a line of the table");
        let (key, top_level) = key.split_once(" --- ").unwrap_or((key, ""));
        if !top_level.is_empty() {
            rest += &format!("---\n{top_level}\n");
        }
        text += &format!(
            "  k{n}:\n    image: IMAGES/web:1\n    restart: always\n    stop_grace_period: 1s\n    {key}\n"
        );
    }
    let six = format!("fd00:{}", subnet(sandbox, 0).replace('.', ":"));
    (text + &rest).replace("SUBNET", &subnet(sandbox, 0)).replace("SIX", &six)
}

/// The keys that compose and the engine accept by hand, found by bisection.
fn accepted<'k>(sandbox: &Sandbox, keys: &[&'k str]) -> Vec<&'k str> {
    sandbox.commit(&[("compose.yaml", &stack(sandbox, keys))], "To be tried");
    sandbox.host_pull();
    let done = sandbox.try_compose(&["up", "-d"]);
    sandbox.compose_down();
    match (done.code, keys) {
        (0, _) => keys.to_vec(),
        (_, [one]) => {
            eprintln!("not here: {one}\n{}", done.stderr.lines().last().unwrap_or_default());
            Vec::new()
        }
        _ => {
            let (some, others) = keys.split_at(keys.len() / 2);
            [accepted(sandbox, some), accepted(sandbox, others)].concat()
        }
    }
}

#[test]
fn every_key_that_compose_accepts_has_parity() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let more = "services: {more: {image: 'IMAGES/web:1', restart: always, env_file: app.env}}\n";
    let files = [
        (".env", "WORD=hello\n"),
        ("app.env", "X='1'\n"),
        ("conf/a", "a"),
        ("part/more.yaml", more),
    ];
    sandbox.commit(&files, "What is mounted");
    let all: Vec<&str> = KEYS.lines().collect();
    let accepted = accepted(&sandbox, &all);
    assert!(3 * accepted.len() > 2 * all.len(), "hardly any of them: {accepted:?}");
    sandbox.commit(&[("compose.yaml", &stack(&sandbox, &accepted))], "All that is known here");
    assert!(sandbox.assert_created_as_by_hand());
}

/// Compose 2.26 does not know the key, 2.40 leaves it out of the model, and 5 prints it.
#[test]
fn a_rollback_does_not_read_the_label_file_again() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let stack = "services:\n  web:\n    image: IMAGES/web:1\n    restart: always\n    label_file: ../labels\n";
    sandbox.write("labels", "old=1\n");
    sandbox.commit(&[("compose.yaml", stack)], "Labels");
    if !sandbox.assert_created_as_by_hand() {
        return crate::support::needs::left_out("this compose has no `label_file`");
    }
    sandbox.write("labels", "new=1\n");
    let bad = format!("{stack}    command: [/bin/sh, -c, 'exit 1']\n");
    sandbox.commit(&[("compose.yaml", &bad)], "Bad");
    let sync = sandbox.renew(["sync", "--json"]).expect(2);
    assert_eq!(sync.json()["services"][0]["result"], "rolled_back", "{sync}");
    let web = sandbox.container("web");
    assert_eq!([label(&web, "old"), label(&web, "new")], [Some("1"), None]);
}

/// A takeover and a rollback give compose the model that it printed, in which it cannot read some values.
#[test]
fn zero_and_unlimited_limits_survive_a_takeover_and_a_rollback() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    // The first has no container: not every host has such a device.
    let stack = "\
services:
  disk: {image: IMAGES/web:1, scale: 0, blkio_config: {device_read_bps: [{path: /dev/null, rate: 1mb}]}}
  web:
    image: IMAGES/web:1
    restart: always
    build: {context: ., ulimits: {core: 0}}
    ulimits: {core: 0, msgqueue: {soft: 0, hard: 5}}
    mem_limit: 64m
    memswap_limit: -1
";
    sandbox.commit(&[("compose.yaml", stack)], "Zero and unlimited");
    assert!(sandbox.assert_created_as_by_hand());
    let limits = || {
        sandbox
            .comparable_state()
            .into_values()
            .map(|one| one["HostConfig"].clone())
            .collect::<Vec<_>>()
    };
    let before = limits();
    let bad = format!(
        "{stack}    command: [/bin/sh, -c, 'exit 1']\n    healthcheck: {{test: 'exit 1', interval: 1s}}\n"
    );
    sandbox.commit(&[("compose.yaml", &bad)], "Bad");
    let sync = sandbox.renew(["sync", "--json"]).expect(2);
    assert_eq!(sync.json()["services"][0]["result"], "rolled_back", "{sync}");
    assert_eq!(limits(), before);
}
