//! Each key that renew compares, with a container of another version of compose: an equal one stays, and one
//! with another value is found.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::fixtures::subnet;
use crate::support::prerequisites::{installed_compose, newer_compose};
use crate::support::{Output, Sandbox, needs, run, text};

/// One compose service a line, in which `<a|b>` is the value of git and another. A line without these is a
/// spelling that must be no difference.
const PROCESS: &str = "
cap_add: [<net_admin|SYS_TIME>, CAP_CHOWN]
cap_drop: [<ALL|MKNOD>]
command: [sleep, <'999', '1'|'1', '999'>]
entrypoint: [sleep, '<9999|9998>']
entrypoint: [''], command: [sleep, '9999']
env_file: <a|b>
environment: {A: '<0|>', B: 'a$$b', OPEN: null}
group_add: [<0|8>]
healthcheck: {test: [CMD, echo, <a, b|b, a>], interval: 5s, start_period: 0s}
healthcheck: {test: 'true', interval: 5s, retries: <7|8>}
init: <false|true>
labels: {a: '<0|false>'}
logging: {driver: json-file, options: {max-size: <1m|2m>}}
read_only: <true|false>
restart: 'on-failure:<3|4>'
runtime: <runc|io.containerd.runc.v2>
security_opt: ['no-new-privileges:true'<|, 'label:disable'>]
security_opt: [seccomp=unconfined<, systempaths=unconfined|>]
stdin_open: <true|false>
stop_grace_period: <0s|1s>
stop_signal: <SIGKILL|SIGQUIT>
tty: <false|true>
user: '<0|>', image: 'IMAGES/user:1'
user: '<|0>', image: 'IMAGES/user:1'
userns_mode: '<host|>'
working_dir: </app/|/app/b>
working_dir: </w//b/../c/.|/>, image: 'IMAGES/user:1'
cpu_count: 1, isolation: default, attach: false
";

const LIMITS: &str = "
cgroup: <host|private>
cgroup_parent: '<|docker>'
cpu_period: <50000|60000>
cpu_quota: <-1|50000>
cpu_shares: <512|0>
cpus: <0.3|0.4>
cpuset: '<0|>'
deploy: {resources: {limits: {memory: <64M|65M>, cpus: '0.7', pids: 40}}}
deploy: {restart_policy: {condition: <any|on-failure>}}
mem_limit: <0|64m>
mem_reservation: <32m|33m>
oom_score_adj: <100|0>
pids_limit: <-1|50>
shm_size: <8m|9m>
ulimits: {core: 0, nofile: {soft: <100|101>, hard: 200}}
";

const STORAGE: &str = "
volumes: [BIND, 'data:/shared']
volumes_from: [k00], tty: <true|false>
volumes_from: [<k00|>]
configs: [{source: <text|other>, target: /etc/c}]
configs: [{source: <a|b>, target: /c}]
secrets: [{source: <a|b>, target: s}]
secrets: [{source: <word|other>, target: s}]
device_cgroup_rules: ['c 1:3 <mr|r>']
devices: ['/dev/<null|zero>:/dev/one', /dev/full]
devices: ['/dev/null:/dev/one<|:r>']
tmpfs: ['/run/:size=<1m|2m>', /tmp]
volumes: [BIND, './<a|b>:/c/../d']
volumes: [BIND, 'data:/data/<|:ro>']
volumes: [BIND, '<data|more>:/data:nocopy']
volumes: [BIND, '<backed|more>:/data']
volumes: [BIND, './b:/b:<private|rprivate>']
volumes: [BIND, {type: tmpfs, target: /t, tmpfs: {size: <1m|2m>}}]
volumes: [BIND, {type: tmpfs, target: /t, tmpfs: {mode: <0700|01777>}}]
volumes: [BIND], configs: [{source: b, target: /a}]
";

const NETWORK: &str = "
domainname: example.org
network_mode: 'service:k00'
container_name: SANDBOX-<one|two>
dns: [<127.0.0.1, '0:0::1'|'::1', 127.0.0.1>]
dns_opt: ['ndots:<2|3>']
dns_search: <a|b>.example
domainname: <a|b>.example
expose: ['80-<82|81>', 53/udp]
expose: [80<|, 81>]
extra_hosts: ['a:127.0.0.<1|2>', 'b=[::1]', 'c:host-gateway']
hostname: '<0|>'
ipc: <shareable|private>
network_mode: <bridge|none>
network_mode: <default|none>
networks: [default<|, side>]
networks: [default<, side|>]
networks: {default: {aliases: [a<|, b>]}}, hostname: one
networks: {side: {ipv4_address: SUBNET.<99|98>}}
networks: {default: {link_local_ips: [169.254.8.<8|9>]}}
pid: '<host|>'
ports: ['127.0.0.<1|2>::80-81'], networks: [default]
ports: [{target: 80, published: '0', host_ip: 127.0.0.1, protocol: <tcp|udp>}], networks: [default]
sysctls: {net.core.somaxconn: <1024|1025>}
uts: '<host|>'
";

/// Not every engine, kernel or compose acts on these. One that is discarded must be no difference.
const OF_SOME_HOSTS: &str = "
annotations: {a: <b|c>}
blkio_config: {weight: <300|400>}
blkio_config: {device_read_bps: [{path: /dev/loop0, rate: <1mb|2mb>}]}
cpu_rt_period: <1000000|900000>
cpu_rt_runtime: <0|1000>
label_file: <a|b>
mac_address: '02:42:AC:11:65:<43|44>', networks: [default]
mem_swappiness: <10|20>
memswap_limit: <-1|96m>, mem_limit: 64m
networks: {default: {mac_address: '02:42:ac:11:65:<45|46>'}}
oom_kill_disable: <true|false>, mem_limit: 64m
privileged: <false|true>
storage_opt: {size: <1G|2G>}
";

const SUBPATHS: &str = "
volumes: [BIND, {type: volume, source: data, target: /d, volume: {subpath: <prod/|test>}}]
volumes: [BIND, {type: volume, source: data, target: /d, volume: {nocopy: true<|, subpath: test>}}]
";

const GPUS: &str = "
deploy: {resources: {reservations: {devices: [{capabilities: [gpu], count: <all|1>}]}}}
gpus: [{device_ids: ['<0|1>']}]
";

const TOP: &str = "
networks: {side: {ipam: {config: [{subnet: SUBNET.0/24}]}}}
volumes: {data: {}, more: {}, backed: {driver: local, driver_opts: {type: none, o: bind, device: ROOT/backed}}}
configs: {a: {file: ./a}, b: {file: ./b}, text: {content: 'a $$b'}, other: {content: 'a $$c'}}
secrets: {a: {file: ./a}, b: {file: ./b}, word: {environment: WORD}, other: {environment: OTHER}}
";

#[derive(Clone, Copy)]
enum Side {
    Git,
    Other,
}

/// A sandbox in which a person has another compose than renew.
struct Trial {
    sandbox: Sandbox,
    of_person: PathBuf,
}

impl Trial {
    /// One in which the person has the older compose, and one with the newer.
    fn both_ways() -> impl DoubleEndedIterator<Item = Trial> {
        let pair = installed_compose().zip(newer_compose());
        let ways = pair
            .into_iter()
            .flat_map(|(older, newer)| [(older.clone(), newer.clone()), (newer, older)]);
        ways.filter_map(|(of_person, of_renew)| Trial::open(&of_person, &of_renew))
    }

    fn open(of_person: &Path, of_renew: &Path) -> Option<Trial> {
        let sandbox = Sandbox::open()?;
        sandbox.publish("web:1");
        sandbox.publish_for_user("user:1", "472", "/tmp/");
        sandbox.use_compose(of_renew);
        std::fs::create_dir(sandbox.root().join("backed")).expect("a folder");
        Some(Trial { sandbox, of_person: of_person.to_owned() })
    }

    fn stack(&self, rows: &[&str], side: Side) -> String {
        let mut stack = "services:\n".to_owned();
        for (index, row) in rows.iter().enumerate() {
            let parts: Vec<&str> = row.split(['<', '|', '>']).collect();
            let keys = match (parts.as_slice(), side) {
                ([lead, value, _, rest], Side::Git) | ([lead, _, value, rest], Side::Other) => {
                    format!("{lead}{value}{rest}")
                }
                _ => (*row).to_owned(),
            };
            let mode = if row.contains("networks:") { "" } else { ", network_mode: none" };
            let common =
                "image: 'IMAGES/web:1', restart: always, stop_grace_period: 0s, volumes: [BIND]";
            stack += &format!("  k{index:02}: {{<<: {{{common}{mode}}}, {keys}}}\n");
        }
        // The two versions hash a bind differently, so that only the comparison can tell.
        (stack + TOP)
            .replace("BIND", "'./a:/a:ro'")
            .replace("SUBNET", &subnet(&self.sandbox, 0))
            .replace("ROOT", &self.sandbox.root().to_string_lossy())
    }

    fn push(&self, rows: &[&str]) {
        let of_git = self.stack(rows, Side::Git);
        let other = self.stack(rows, Side::Other);
        let files = [
            ("compose.yaml", of_git.as_str()),
            ("other.yaml", &other),
            ("a", "A=a\n"),
            ("b", "A=b\n"),
            (".env", "WORD=word\nOTHER=other\n"),
        ];
        self.sandbox.commit(&files, "Keys");
        self.sandbox.host_pull();
    }

    fn by_hand(&self, command: &str) -> Output {
        let mut compose = Command::new(&self.of_person);
        compose.current_dir(&self.sandbox.host).args(command.split(' '));
        compose.env("DOCKER_HOST", format!("unix://{}", self.sandbox.engine_socket()));
        run(compose)
    }

    /// renew takes the containers over, and finds no difference.
    fn assert_equal(&self, rows: &[&str]) {
        let before = self.sandbox.ids();
        self.sandbox.renew(["sync"]).expect(0);
        self.sandbox.only_changed(&before, &[]);
        let status = self.sandbox.renew(["status"]).stdout;
        assert!(
            !status.contains("not as git declares"),
            "by {:?}: {status}\n{rows:#?}",
            self.of_person
        );
    }

    /// The rows whose containers renew wants to replace.
    fn found<'r>(&self, rows: &[&'r str]) -> BTreeSet<&'r str> {
        let plan = self.sandbox.renew(["plan", "--json"]).json();
        let mut found = BTreeSet::new();
        for action in plan["services"][0]["actions"].as_array().expect("actions") {
            if ["config", "refused", "blocked"].contains(&text(action, "/reason")) {
                let index: usize = text(action, "/compose_service")[1..].parse().expect("a number");
                found.insert(rows[index]);
            }
        }
        found
    }

    /// Tests one row, with the engine as the judge of whether its two values differ.
    fn compare_if_able(&self, row: &str) {
        self.by_hand("down");
        let _ = std::fs::remove_dir_all(self.sandbox.state());
        self.push(&[row]);
        if self.by_hand("-f other.yaml up -d").code != 0 {
            return needs::left_out(&format!("this host cannot run {row}"));
        }
        let other = self.settings();
        self.by_hand("up -d --force-recreate").expect(0);
        let differs = self.settings() != other;
        self.assert_equal(&[row]);
        self.by_hand("-f other.yaml up -d").expect(0);
        assert_eq!(self.found(&[row]).contains(row), differs, "by {:?}: {row}", self.of_person);
    }

    /// All that a row of [`Trial::compare_if_able`] may change in its container.
    fn settings(&self) -> Value {
        let mut container = self.sandbox.container("k00");
        for list in ["Binds", "Mounts"] {
            if let Some(mounts) = container["HostConfig"][list].as_array_mut() {
                mounts.sort_by_key(Value::to_string);
            }
        }
        let network =
            &container["NetworkSettings"]["Networks"][self.sandbox.fill("SANDBOX_default")];
        let chosen_mac = network["MacAddress"].as_str().filter(|it| it.contains(":11:65:"));
        json!([container["HostConfig"], container["Config"]["Labels"]["A"], chosen_mac])
    }
}

fn compare(table: &str) {
    let rows: Vec<&str> = table.trim().lines().collect();
    let differing: BTreeSet<&str> = rows.iter().copied().filter(|row| row.contains('|')).collect();
    for trial in Trial::both_ways() {
        trial.push(&rows);
        trial.by_hand("up -d").expect(0);
        trial.assert_equal(&rows);
        trial.by_hand("-f other.yaml up -d").expect(0);
        let misjudged = &trial.found(&rows) ^ &differing;
        assert!(misjudged.is_empty(), "by {:?}: {misjudged:#?}", trial.of_person);
    }
}

#[test]
fn the_keys_of_the_process_are_compared() {
    compare(PROCESS);
}

#[test]
fn limits_are_compared() {
    compare(LIMITS);
}

#[test]
fn mounts_and_devices_are_compared() {
    compare(STORAGE);
}

#[test]
fn networks_and_names_are_compared() {
    compare(NETWORK);
}

#[test]
fn keys_of_some_hosts_are_compared_where_they_act() {
    for trial in Trial::both_ways() {
        for row in OF_SOME_HOSTS.trim().lines() {
            trial.compare_if_able(row);
        }
    }
}

#[test]
fn subpaths_are_compared_where_they_act() {
    for trial in Trial::both_ways() {
        trial.push(&["volumes: ['data:/d']"]);
        trial.by_hand("up -d").expect(0);
        trial.sandbox.shell_in("k00", "mkdir /d/prod /d/test");
        for row in SUBPATHS.trim().lines() {
            trial.compare_if_able(row);
        }
    }
}

/// The person has the newer compose, since the older may ignore `gpus`.
#[test]
fn gpus_are_compared() {
    let Some(mut trial) = Trial::both_ways().next_back() else { return };
    trial.sandbox.on_an_engine_with(64, &json!({}));
    let engine = trial.sandbox.own_engine();
    engine.install("nvidia-container-runtime-hook", "#!/bin/sh\n");
    engine.end(Signal::TERM);
    engine.start();
    trial.sandbox.amend_config(|config| config["disk_floor"] = "0".into());
    for row in GPUS.trim().lines() {
        trial.compare_if_able(row);
    }
}

#[test]
fn a_network_that_was_joined_by_hand_is_no_difference() {
    let rows = ["networks: [default]", "networks: [default], tty: true", "networks: [side]"];
    for trial in Trial::both_ways() {
        let sandbox = &trial.sandbox;
        let side = sandbox.fill("SANDBOX_side");
        trial.push(&rows);
        // First for a takeover, then in place of containers that renew has made.
        for _ in 0..2 {
            trial.by_hand("up -d --force-recreate").expect(0);
            let ids = sandbox.ids();
            sandbox.docker(["network", "connect", &side, &ids["k00"][0]]);
            sandbox.docker(["network", "connect", "--alias", "k01", &side, &ids["k01"][0]]);
            trial.assert_equal(&rows);
            sandbox.publish("web:1");
            sandbox.renew(["sync"]).expect(0);
        }
    }
}
