//! Three hosts without a remote, each in a network namespace with a veth link to the operator's. They share
//! one engine. Needs root.

use std::fs;
use std::process::Command;

use serde_json::json;

use super::shell;
use crate::support::{Running, Sandbox, run, text, wait_for};

/// The container ends at once if the host's `REJECTS` names its release. It is healthy unless the
/// host's `WAIT` names a file that exists.
const STACK: &str = r#"services:
  web:
    image: IMAGES/web:1
    pull_policy: never
    network_mode: none
    stop_grace_period: 0s
    command: [sh, -c, "[ ${REJECTS} != NUMBER ] || { echo bad setting; exit 1; }; sleep 9999"]
    volumes: ["ROOT/flags:/flags:ro"]
    healthcheck: {test: [CMD, sh, -c, "[ ! -e /flags/${WAIT} ]"], interval: 1s, retries: 300}
"#;

/// A network namespace, which ends with the process that holds it.
struct Namespace(Running);

impl Namespace {
    fn create() -> Namespace {
        let mut unshare = Command::new("unshare");
        unshare.args(["--net", "sh", "-ec", "ip link set lo up; echo ready >&2; exec sleep 3600"]);
        let holder = Running::start(unshare);
        holder.wait_for_log("ready");
        Namespace(holder)
    }

    fn pid(&self) -> String {
        self.0.pid().as_raw_nonzero().to_string()
    }

    fn start(&self, command: &Command) -> Running {
        let mut inside = Command::new("nsenter");
        inside.args(["--net", "--target", &self.pid()]).arg(command.get_program());
        inside.args(command.get_args()).current_dir(command.get_current_dir().expect("a folder"));
        inside
            .env_clear()
            .envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
        Running::start(inside)
    }

    fn ip(&self, line: &str) {
        let mut ip = Command::new("nsenter");
        ip.args(["--net", "--target", &self.pid(), "ip"]).args(line.split(' '));
        run(ip).expect(0);
    }
}

struct Site {
    workstation: Namespace,
    hosts: [Namespace; 3],
    sandbox: Sandbox,
}

impl Site {
    fn as_operator(&self, line: &str) -> Running {
        self.workstation.start(&self.sandbox.operator("ann", line, &[]))
    }

    fn start_host(&self, n: usize) -> Running {
        let command = self.sandbox.renew_command(&["--config", &format!("h{n}.json"), "run"], &[]);
        let daemon = self.hosts[n].start(&command);
        daemon.wait_for_log("listening for pushes");
        daemon
    }

    fn enrol(&self, n: usize, rejects: u32) -> Running {
        let Site { workstation, hosts, sandbox } = self;
        workstation.ip(&format!("link add h{n} type veth peer name eth0 netns {}", hosts[n].pid()));
        for (side, device, last) in
            [(workstation, format!("h{n}"), 1), (&hosts[n], "eth0".to_owned(), 2)]
        {
            side.ip(&format!("address add 10.0.{n}.{last}/24 dev {device}"));
            side.ip(&format!("link set {device} up"));
        }
        let config = json!({
            "repo": { "dir": format!("{}-h{n}", sandbox.id) },
            "disk_floor": "0",
            "push": { "listen": "0.0.0.0:8766" },
            "services": [{
                "name": "app", "compose_files": ["compose.yaml"], "env_file": format!("h{n}.env"),
                "schedule": "@yearly", "verify": { "timeout": "4m", "soak": "0s" },
            }],
        });
        sandbox.write(&format!("h{n}.json"), &config.to_string());
        sandbox.write(&format!("h{n}.env"), &format!("REJECTS={rejects}\nWAIT=h{n}\n"));
        let daemon = self.start_host(n);
        let code = sandbox.invite(&["--config", &format!("h{n}.json")], &[]);
        self.as_operator(&format!("fleet add h{n} --address 10.0.{n}.2 --invitation {code}"))
            .finish()
            .expect(0);
        daemon
    }

    fn draft(&self, release: u32) {
        let stack = STACK.replace("NUMBER", &release.to_string());
        self.sandbox
            .draft("compose.yaml", &stack.replace("ROOT", &self.sandbox.root().to_string_lossy()));
    }

    /// The release in each running container, in the order of the hosts.
    fn releases(&self) -> String {
        let mut running = self.sandbox.inspect("web");
        running.retain(|one| one["State"]["Running"] == true);
        running.iter().filter_map(|one| text(one, "/Config/Cmd/2").split(' ').nth(3)).collect()
    }
}

#[test]
fn the_table_shows_a_separate_result_for_each_of_three_hosts() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    shell(&sandbox, &sandbox.fill("docker pull -q IMAGES/web:1; mkdir ../flags"));
    sandbox.as_operator("fleet init").expect(0);
    let site = Site {
        workstation: Namespace::create(),
        hosts: [(); 3].map(|()| Namespace::create()),
        sandbox,
    };
    let [_first, second, _third] = [site.enrol(0, 0), site.enrol(1, 2), site.enrol(2, 0)];

    site.draft(1);
    site.as_operator("push --all --batch 2 --json").finish().expect(0).hosts_are(&["changed"; 3]);
    site.draft(2);
    let table = site.as_operator("push --all").finish().expect(2);
    table.shows(&[
        "h0 10.0.0.2:8766 changed",
        "h1 10.0.1.2:8766 rolled_back",
        "h2 10.0.2.2:8766 skipped",
        "bad setting",
    ]);
    assert_eq!(site.releases(), "211");

    // h2 finishes while h1 waits, so they run in parallel. h1 dies, and is asked again.
    let flag = site.sandbox.root().join("flags/h1");
    fs::write(&flag, "").expect("a file");
    site.draft(3);
    let push = site.as_operator("push --all --batch 2 --json");
    wait_for("release 3 everywhere", 300, || (site.releases() == "333").then_some(()));
    second.kill_alone();
    push.wait_for_log("h1: no answer, asking again");
    fs::remove_file(&flag).expect("the file");
    let second = site.start_host(1);
    push.finish().expect(0).hosts_are(&["changed"; 3]);

    fs::write(&flag, "").expect("a file");
    site.hosts[2].ip("link set eth0 down");
    site.draft(4);
    let push = site.as_operator("push --all --batch 2 --timeout 1s");
    wait_for("release 4 on h1", 300, || (site.releases() == "443").then_some(()));
    second.kill_alone();
    let rows =
        ["h0 10.0.0.2:8766 changed", "h1 10.0.1.2:8766 unknown", "h2 10.0.2.2:8766 unreachable"];
    let table = push.finish().expect(2).shows(&rows).stdout;
    fs::remove_file(&flag).expect("the file");
    let _second = site.start_host(1);
    let advice =
        table.split('`').find_map(|quoted| quoted.strip_prefix("renew ")).expect("a command");
    site.as_operator(advice).finish().expect(0).shows(&["h1 10.0.1.2:8766 changed"]);
    site.sandbox.renew(["--config", "h0.json", "sync"]).expect(0);
}
