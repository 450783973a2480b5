//! What two containers that were made from the same declaration have in common: all that `inspect`
//! says, and all that the container sees, without what differs between any two.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Map, Value};

use super::Sandbox;
use super::engine::{label, text};
use super::process::{Output, run};

/// What inspect says that is another one each time, at any depth.
const EACH_TIME: &[&str] = &[
    "Created",
    "Pid",
    "StartedAt",
    "FinishedAt",
    "Log",
    "FailingStreak",
    "ResolvConfPath",
    "HostnamePath",
    "HostsPath",
    "LogPath",
    "GraphDriver",
    "ExecIDs",
    "SandboxID",
    "SandboxKey",
    "EndpointID",
    "NetworkID",
    "Gateway",
    "IPAddress",
    "com.docker.compose.replace",
    "RestartCount",
];
/// Lists whose order means something.
const IN_ORDER: &[&str] = &["Cmd", "Entrypoint", "Args", "Test", "Dns", "DnsSearch", "DnsOptions"];

const CONFIG_FILES: &str = "com.docker.compose.project.config_files";
const ENV_FILE: &str = "com.docker.compose.project.environment_file";

/// Lists what a container has below the given places, by name, mode, owner and content.
const LOOK: &str = "
skip='-path /proc -o -path /sys -o -path /dev -o -path /etc -o -path /bin -o -name .git'
busybox find / \"$@\" -xdev \\( $skip \\) -prune -o -exec busybox stat -c '%n %F %a %u %g' {} +
busybox find / \"$@\" -xdev \\( $skip \\) -prune -o -type f -exec busybox md5sum {} +
";

impl Sandbox {
    /// Every container by its name, as far as another one of the same declaration is the same.
    pub fn comparable_state(&self) -> BTreeMap<String, Value> {
        // A one-shot that nobody waits for may end between the list and the look into it.
        (0..10)
            .find_map(|_| self.comparable_state_now())
            .expect("a look into every container that runs")
    }

    fn comparable_state_now(&self) -> Option<BTreeMap<String, Value>> {
        let all = self.containers();
        let name = |one: &Value| text(one, "/Name").trim_start_matches('/').to_owned();
        let names: Vec<(String, String)> =
            all.iter().map(|one| (text(one, "/Id").to_owned(), name(one))).collect();
        let may_write_stack = all.iter().any(mounts_its_compose_file);
        let mut found = BTreeMap::new();
        for one in &all {
            let mut told = one.clone();
            let seen = match text(one, "/State/Status") {
                "running" => self.sees(one)?,
                other => other.into(),
            };
            told["Sees"] = seen;
            // Ports and addresses that docker chooses.
            forget(&mut told["NetworkSettings"], &["HostPort", "MacAddress", "IPPrefixLen"]);
            // Whether its first check was through by now.
            forget(&mut told["State"]["Health"], &["Status"]);
            let labels = &mut told["Config"]["Labels"];
            if joins_others(one) {
                // Compose takes the ids of the others into its hash.
                forget(labels, &["com.docker.compose.config-hash"]);
            }
            if may_write_stack {
                // Then compose is given what was planned, in a file of renew's.
                forget(labels, &[CONFIG_FILES, ENV_FILE]);
            }
            if let Some(on) = labels["com.docker.compose.depends_on"].as_str() {
                let mut on: Vec<String> = on.split(',').map(str::to_owned).collect();
                on.sort();
                labels["com.docker.compose.depends_on"] = on.into();
            }
            forget(&mut told, EACH_TIME);
            let mut text = told.to_string();
            for (id, name) in &names {
                text = text.replace(id, name).replace(&id[..12], name);
            }
            let mut told: Value = serde_json::from_str(&text).expect("JSON of ours");
            sort(&mut told, "");
            found.insert(name(one), told);
        }
        Some(found)
    }

    /// Makes the stack of the commit that was pushed last by hand and by renew, and compares. In the end renew's
    /// containers run, and neither finds anything to do after the other. False if compose refuses by hand.
    #[track_caller]
    pub fn assert_created_as_by_hand(&self) -> bool {
        self.host_pull();
        let done = self.tries(&["up", "-d"]);
        if done.code != 0 {
            let words: Vec<&str> = done.stderr.lines().rev().take(3).collect();
            eprintln!("compose refuses, from the last line up: {words:?}");
            self.goes_down();
            return false;
        }
        let by_hand = self.comparable_state();
        let exposes = by_hand.values().any(|one| self.is_written_by(one));
        if !self.state().exists() {
            self.would_be_adopted();
        }
        self.goes_down();
        // Folders that compose made for mounts are for renew to make again.
        self.git(&self.host, &["clean", "-ffdxq"]);
        if exposes {
            self.renew(["accept", "app"]).expect(0);
        }
        self.renew(["sync"]).expect(0);
        Sandbox::assert_parity(&by_hand, &self.comparable_state());
        self.one_leaves_the_other_alone();
        true
    }

    /// Whether a container mounts the whole checkout writable, which a person has to accept.
    fn is_written_by(&self, container: &Value) -> bool {
        let mut mounts = container["Mounts"].as_array().into_iter().flatten();
        mounts.any(|one| {
            one["RW"] == true
                && one["Type"] == "bind"
                && self.host.starts_with(text(one, "/Source"))
        })
    }

    /// Renew finds nothing to do and nothing to say about what was made by hand from the commit.
    #[track_caller]
    fn would_be_adopted(&self) {
        let plan = self.renew(["plan", "--json"]).expect(0).json();
        for action in plan["services"][0]["actions"].as_array().expect("actions") {
            let detail = text(action, "/detail");
            assert_eq!(action["action"], "none", "{action}");
            assert!(!detail.contains("not as git declares"), "{action}");
        }
    }

    /// Has renew change what runs to the commit that was pushed last, and compares with what is made by hand
    /// where nothing was. What it would not do by itself is accepted.
    #[track_caller]
    pub fn assert_changed_as_by_hand(&self) {
        let mut sync = self.renew(["sync"]);
        if sync.code == 3 {
            self.renew(["accept", "app"]).expect(0);
            sync = self.renew(["sync"]);
        }
        sync.expect(0);
        let by_renew = self.comparable_state();
        self.one_leaves_the_other_alone();
        self.goes_down();
        self.compose(["up", "-d"]);
        Sandbox::assert_parity(&self.comparable_state(), &by_renew);
    }

    /// Neither an `up` by hand nor another sync finds anything to do.
    #[track_caller]
    pub fn one_leaves_the_other_alone(&self) {
        let before = self.ids();
        self.compose(["up", "-d"]);
        self.only_changed(&before, &[]);
        self.settled();
    }

    /// Somebody takes the stack down by hand, volumes and all.
    pub fn goes_down(&self) {
        if self.tries(&["config", "--quiet"]).code != 0 {
            // Nobody could make anything of it.
            return;
        }
        // Compose gives up where a container ends with the one whose processes it shares.
        super::wait_for("the stack to be gone", 300, || {
            let done = self.tries(&["down", "-v", "-t", "0"]);
            // Under load engine 20.10 miscounts the endpoints of a network, and then keeps it for good.
            let is_down = done.code == 0 || done.stderr.contains("has active endpoints");
            (is_down && self.containers().is_empty()).then_some(())
        });
    }

    /// Whoever works by hand names these files, profiles and so on before each command of compose.
    pub fn by_hand(&self, words: &[&str]) {
        self.by_hand.replace(words.iter().map(|word| (*word).to_owned()).collect());
    }

    /// Runs the compose plugin in the checkout, as a person does; it may fail.
    pub fn tries(&self, args: &[&str]) -> Output {
        let mut compose = Command::new(&self.wrappers.compose);
        compose.current_dir(&self.host).args(&*self.by_hand.borrow()).args(args);
        compose.env("PWD", &self.host).env("HOME", self.root().join("home"));
        compose.envs(self.docker_host().map(|host| ("DOCKER_HOST", host)));
        run(compose)
    }

    /// Nothing runs, and renew knows of nothing.
    pub fn starts_over(&self) {
        self.goes_down();
        fs::remove_dir_all(self.state()).expect("a state directory");
    }

    fn sees(&self, container: &Value) -> Option<Value> {
        let mounts = container["Mounts"].as_array().expect("mounts");
        // What of the host lies elsewhere changes under everybody's hands.
        let is_own = |mount: &&Value| {
            text(mount, "/Type") != "bind"
                || Path::new(text(mount, "/Source")).starts_with(self.root())
        };
        let own = mounts.iter().filter(is_own);
        let places = own.map(|mount| text(mount, "/Destination").to_owned());
        let look = ["exec", text(container, "/Id"), "/bin/sh", "-c", LOOK, "look"];
        let seen = self.tries_docker(look.into_iter().map(str::to_owned).chain(places));
        if seen.code != 0 {
            eprintln!("{seen}");
            return None;
        }
        let mut lines: Vec<&str> = seen.stdout.lines().collect();
        lines.sort_unstable();
        lines.dedup();
        Some(lines.into())
    }

    /// Fails unless both have the same containers, and these are alike.
    #[track_caller]
    pub fn assert_parity(by_hand: &BTreeMap<String, Value>, by_renew: &BTreeMap<String, Value>) {
        let names = |all: &BTreeMap<String, Value>| all.keys().cloned().collect::<Vec<_>>();
        assert_eq!(names(by_hand), names(by_renew));
        let mut lines = Vec::new();
        for (name, one) in by_hand {
            differences(one, &by_renew[name], name, &mut lines);
        }
        assert!(lines.is_empty(), "by hand and by renew differ:\n{}", lines.join("\n"));
    }
}

/// Whether what runs in it can write the files that compose reads.
fn mounts_its_compose_file(container: &Value) -> bool {
    let folder = label(container, "com.docker.compose.project.working_dir").unwrap_or_default();
    let mut mounts = container["Mounts"].as_array().into_iter().flatten();
    mounts.any(|mount| {
        let source = Path::new(text(mount, "/Source"));
        mount["Type"] == "bind" && mount["RW"] == true && Path::new(folder).starts_with(source)
    })
}

/// Whether it has a namespace or volumes of another container.
fn joins_others(container: &Value) -> bool {
    let host = &container["HostConfig"];
    let modes = ["NetworkMode", "IpcMode", "PidMode"].into_iter();
    let joins = |key: &str| host[key].as_str().is_some_and(|mode| mode.starts_with("container:"));
    modes.into_iter().any(joins) || host["VolumesFrom"].is_array()
}

fn forget(value: &mut Value, keys: &[&str]) {
    match value {
        Value::Object(fields) => {
            fields.retain(|key, _| !keys.contains(&key.as_str()));
            fields.values_mut().for_each(|one| forget(one, keys));
        }
        Value::Array(items) => items.iter_mut().for_each(|one| forget(one, keys)),
        _ => {}
    }
}

/// Puts lists in order, and one name in the place of those that docker invents for volumes.
fn sort(value: &mut Value, key: &str) {
    match value {
        Value::Object(fields) => {
            let invented =
                |name: &str| name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit());
            if fields.get("Name").and_then(Value::as_str).is_some_and(invented) {
                fields.insert("Name".into(), "ANONYMOUS".into());
                fields.insert("Source".into(), "ANONYMOUS".into());
            }
            if fields.get("Type").is_some_and(|kind| kind == "image") {
                // Where the engine has laid it out.
                fields.remove("Source");
            }
            // One that replaces another takes its anonymous volumes over, by their names.
            let is_anonymous = fields.get("Source").and_then(Value::as_str).is_none_or(invented);
            if fields.get("Type").is_some_and(|kind| kind == "volume") && is_anonymous {
                fields.retain(|key, _| !["Source", "VolumeOptions"].contains(&key.as_str()));
            }
            fields.iter_mut().for_each(|(key, one)| sort(one, key));
        }
        Value::Array(items) => {
            items.iter_mut().for_each(|one| sort(one, ""));
            if !IN_ORDER.contains(&key) {
                items.sort_by_key(Value::to_string);
            }
        }
        _ => {}
    }
}

fn differences(one: &Value, other: &Value, path: &str, lines: &mut Vec<String>) {
    match (one, other) {
        (Value::Object(left), Value::Object(right)) => {
            let all: Map<String, Value> = left.clone().into_iter().chain(right.clone()).collect();
            for key in all.keys() {
                let [a, b] = [left, right].map(|side| side.get(key).unwrap_or(&Value::Null));
                differences(a, b, &format!("{path}.{key}"), lines);
            }
        }
        _ if one == other => {}
        _ => lines.push(format!("{path}\n  by hand  {one}\n  by renew {other}")),
    }
}
