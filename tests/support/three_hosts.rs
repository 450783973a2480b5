//! Three instances of renew in one sandbox, each with its own checkout, project and state. Their
//! containers note every start and stop in one file, which gives the exact order across hosts.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

use serde_json::{Value, json};

use super::{Output, Running, Sandbox, wait_for};

/// The names of the hosts.
pub const HOSTS: [&str; 3] = ["a", "b", "c"];

/// An image with `bad` in its version dies at once, any other on USR1. While `slow` exists, a
/// container does not finish stopping.
const STACK: &str = r#"services:
  web:
    image: IMAGES/web:TAG
    network_mode: none
    stop_grace_period: 5m
    volumes: ["SHARED:/shared"]
    environment: { HOST: "${COMPOSE_PROJECT_NAME}", ROUND: "NUMBER" }
    command:
      - sh
      - -c
      - |
        note() { echo "$$1 $${HOST##*-}" >>/shared/log; }
        case $$(cat /VERSION) in *bad*) note died; exit 1 ;; esac
        trap 'note down; while [ -e /shared/slow ]; do sleep 0.1; done; exit 0' TERM
        trap 'note died; exit 1' USR1
        note up
        sleep 100000 & wait
"#;

/// The hosts, on which the service `app` runs `web:1`.
pub struct ThreeHosts {
    /// The sandbox with the remote and the registry.
    pub sandbox: Sandbox,
}

impl ThreeHosts {
    /// Deploys the stack on all hosts, without a lease.
    pub fn open() -> Option<ThreeHosts> {
        let hosts = ThreeHosts { sandbox: Sandbox::open()? };
        let sandbox = &hosts.sandbox;
        fs::create_dir(hosts.shared("")).expect("a folder");
        sandbox.publish("web:1");
        hosts.push("1", 0);
        for host in HOSTS {
            // On one engine, a clone of the same address would be a second copy of the stack.
            let remote = format!("remote-{host}.git");
            symlink("remote.git", sandbox.root().join(&remote)).expect("a link");
            sandbox.git(sandbox.root(), &["clone", "-q", &remote, &format!("{host}/tree")]);
            hosts.configure(host, &json!({}));
        }
        hosts.converge();
        wait_for("three containers", 120, || (hosts.log().len() == 3).then_some(()));
        hosts.clear_log();
        Some(hosts)
    }

    /// Writes the configuration of a host, with more `settings` for `app`.
    pub fn configure(&self, host: &str, settings: &Value) {
        let mut service = json!({
            "name": "app",
            "compose_files": ["compose.yaml"],
            "compose_project_name": format!("{}-{host}", self.sandbox.id),
            "verify": { "timeout": "60s", "soak": "0s" },
            // The hosts share one engine, so each would remove the images of the others.
            "prune_images": false,
        });
        for (key, value) in settings.as_object().expect("an object") {
            service[key] = value.clone();
        }
        let config =
            json!({ "repo": { "dir": "tree" }, "state_dir": "state", "services": [service] });
        self.sandbox.write(&format!("{host}/renew.json"), &config.to_string());
    }

    /// Gives all hosts the same `settings`.
    pub fn configure_all(&self, settings: &Value) {
        HOSTS.iter().for_each(|host| self.configure(host, settings));
    }

    /// Pushes the stack with this image tag. Another `round` is another definition.
    pub fn push(&self, tag: &str, round: usize) {
        let stack = STACK.replace("TAG", tag).replace("NUMBER", &round.to_string());
        self.commit("compose.yaml", &stack);
    }

    /// Pushes a file, in which `SHARED` stands for the folder that all hosts share.
    pub fn commit(&self, path: &str, content: &str) {
        let content = content.replace("SHARED", &self.shared("").display().to_string());
        self.sandbox.commit(&[(path, &content)], "A change");
    }

    /// Starts renew on a host.
    pub fn start(&self, host: &str, args: &[&str]) -> Running {
        let mut command = self.sandbox.renew_command(args, &[]);
        command.current_dir(self.sandbox.root().join(host));
        Running::start(command)
    }

    /// Runs renew on a host.
    pub fn renew(&self, host: &str, args: &[&str]) -> Output {
        self.start(host, args).finish()
    }

    /// Syncs all hosts at the same moment.
    pub fn sync_all(&self) -> [Output; 3] {
        HOSTS.map(|host| self.start(host, &["sync", "--json"])).map(Running::finish)
    }

    /// Syncs all hosts until none is refused or has a slot. No sync may fail.
    pub fn converge(&self) {
        wait_for("all hosts to follow git", 600, || {
            let outputs = self.sync_all();
            for output in &outputs {
                assert!([0, 3].contains(&output.code), "{output}");
            }
            let has_slot = HOSTS.iter().any(|host| self.journal(host).is_some());
            (!has_slot && outputs.iter().all(|output| output.code == 0)).then_some(())
        });
    }

    /// The lease journal of a host.
    pub fn journal(&self, host: &str) -> Option<Value> {
        let path = self.sandbox.root().join(host).join("state/leases/app.json");
        Some(serde_json::from_slice(&fs::read(path).ok()?).expect("JSON"))
    }

    /// The path of a file that all containers and scripts see.
    pub fn shared(&self, name: &str) -> PathBuf {
        self.sandbox.root().join("shared").join(name)
    }

    /// The lines `up HOST`, `down HOST` and `died HOST` so far.
    pub fn log(&self) -> Vec<String> {
        let text = fs::read_to_string(self.shared("log")).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    /// Empties the log.
    pub fn clear_log(&self) {
        fs::write(self.shared("log"), "").expect("a file");
    }

    /// The largest number of hosts that the log shows down at once.
    pub fn most_down(&self) -> usize {
        let (mut down, mut most) = (BTreeSet::new(), 0);
        for line in self.log() {
            match line.split_once(' ').expect("two words") {
                ("up", host) => down.remove(host),
                (_, host) => down.insert(host.to_owned()),
            };
            most = most.max(down.len());
        }
        most
    }
}

/// The number of trials: `TRIALS` in the environment, or else `sample`.
pub fn trials(sample: usize) -> usize {
    std::env::var("TRIALS").map_or(sample, |count| count.parse().expect("a number in TRIALS"))
}
