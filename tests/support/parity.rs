//! Parity of containers that renew creates with those of a manual `docker compose up`. It compares
//! `inspect` and the files that a container sees, without values that always differ.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Map, Value};

use super::Sandbox;
use super::engine::{label, text};
use super::process::{Output, run};

/// Keys of `inspect` that differ for every container, at any depth.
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
/// Lists whose order is significant.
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
    /// The normalised state of every container, by name.
    pub fn comparable_state(&self) -> BTreeMap<String, Value> {
        // A one-shot may exit between being listed and being inspected.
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
            // Depends on whether the first health check has run yet.
            forget(&mut told["State"]["Health"], &["Status"]);
            let labels = &mut told["Config"]["Labels"];
            if joins_others(one) {
                // Compose includes the ids of other containers in its hash.
                forget(labels, &["com.docker.compose.config-hash"]);
            }
            if may_write_stack {
                // In this case compose gets the planned model from a file that renew writes.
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

    /// Creates the stack of the latest commit by hand and by renew, and compares the two.
    /// Afterwards renew's containers run, and neither finds anything to do. Returns false if
    /// compose refuses the stack.
    #[track_caller]
    pub fn assert_created_as_by_hand(&self) -> bool {
        self.host_pull();
        let done = self.try_compose(&["up", "-d"]);
        if done.code != 0 {
            let words: Vec<&str> = done.stderr.lines().rev().take(3).collect();
            eprintln!("compose refuses, from the last line up: {words:?}");
            self.compose_down();
            return false;
        }
        let by_hand = self.comparable_state();
        let exposes = by_hand.values().any(|one| self.is_written_by(one));
        if !self.state().exists() {
            self.would_be_adopted();
        }
        self.compose_down();
        // Remove the mount folders that compose created, so that renew has to create them again.
        self.git(&self.host, &["clean", "-ffdxq"]);
        if exposes {
            self.renew(["accept", "app"]).expect(0);
        }
        self.renew(["sync"]).expect(0);
        Sandbox::assert_parity(&by_hand, &self.comparable_state());
        self.assert_up_and_sync_change_nothing();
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

    /// Asserts that renew takes over the manually created stack without a change or a message.
    #[track_caller]
    fn would_be_adopted(&self) {
        let plan = self.renew(["plan", "--json"]).expect(0).json();
        for action in plan["services"][0]["actions"].as_array().expect("actions") {
            let detail = text(action, "/detail");
            assert_eq!(action["action"], "none", "{action}");
            assert!(!detail.contains("not as git declares"), "{action}");
        }
    }

    /// Lets renew update the running stack to the latest commit, and compares the result with a
    /// fresh manual `up`. A change that renew refuses is accepted first.
    #[track_caller]
    pub fn assert_changed_as_by_hand(&self) {
        let mut sync = self.renew(["sync"]);
        if sync.code == 3 {
            self.renew(["accept", "app"]).expect(0);
            sync = self.renew(["sync"]);
        }
        sync.expect(0);
        let by_renew = self.comparable_state();
        self.assert_up_and_sync_change_nothing();
        self.compose_down();
        self.compose(["up", "-d"]);
        Sandbox::assert_parity(&self.comparable_state(), &by_renew);
    }

    /// Neither an `up` by hand nor another sync finds anything to do.
    #[track_caller]
    pub fn assert_up_and_sync_change_nothing(&self) {
        let before = self.ids();
        self.compose(["up", "-d"]);
        self.only_changed(&before, &[]);
        self.settled();
    }

    /// Takes the stack down by hand, with its volumes. The next sync brings it up again.
    pub fn compose_down(&self) {
        self.heal_all();
        if self.try_compose(&["config", "--quiet"]).code != 0 {
            // Compose could not read the stack either.
            return;
        }
        // Compose fails if a container exits along with the one whose pid namespace it shares.
        super::wait_for("the stack to be gone", 300, || {
            let done = self.try_compose(&["down", "-v", "-t", "0"]);
            // Under load engine 20.10 miscounts the endpoints of a network, and then keeps it for good.
            let is_down = done.code == 0 || done.stderr.contains("has active endpoints");
            (is_down && self.containers().is_empty()).then_some(())
        });
    }

    /// Sets the files, profiles and other arguments of every manual compose command.
    pub fn set_compose_args(&self, words: &[&str]) {
        self.by_hand.replace(words.iter().map(|word| (*word).to_owned()).collect());
    }

    /// Runs the compose plugin in the checkout, without checking its exit code.
    pub fn try_compose(&self, args: &[&str]) -> Output {
        let mut compose = Command::new(&self.wrappers.compose);
        compose.current_dir(&self.host).args(&*self.by_hand.borrow()).args(args);
        compose.env("PWD", &self.host).env("HOME", self.root().join("home"));
        compose.envs(self.docker_host().map(|host| ("DOCKER_HOST", host)));
        run(compose)
    }

    /// Removes the containers and renew's state.
    pub fn reset(&self) {
        self.compose_down();
        fs::remove_dir_all(self.state()).expect("a state directory");
    }

    fn sees(&self, container: &Value) -> Option<Value> {
        let mounts = container["Mounts"].as_array().expect("mounts");
        // Host paths outside the sandbox change all the time.
        let is_own = |mount: &&Value| {
            text(mount, "/Type") != "bind"
                || Path::new(text(mount, "/Source")).starts_with(self.root())
        };
        let own = mounts.iter().filter(is_own);
        let places = own.map(|mount| text(mount, "/Destination").to_owned());
        let look = ["exec", text(container, "/Id"), "/bin/sh", "-c", LOOK, "look"];
        let seen = self.try_docker(look.into_iter().map(str::to_owned).chain(places));
        if seen.code != 0 {
            eprintln!("{seen}");
            return None;
        }
        let mut lines: Vec<&str> = seen.stdout.lines().collect();
        lines.sort_unstable();
        lines.dedup();
        Some(lines.into())
    }

    /// Fails unless both have the same containers with equal state.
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

/// Whether the container can write the files that compose reads.
fn mounts_its_compose_file(container: &Value) -> bool {
    let folder = label(container, "com.docker.compose.project.working_dir").unwrap_or_default();
    let mut mounts = container["Mounts"].as_array().into_iter().flatten();
    mounts.any(|mount| {
        let source = Path::new(text(mount, "/Source"));
        mount["Type"] == "bind" && mount["RW"] == true && Path::new(folder).starts_with(source)
    })
}

/// Whether the container shares a namespace or volumes of another.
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

/// Sorts lists, and replaces the generated names of anonymous volumes with a fixed one.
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
                // The volume's path in the engine's storage.
                fields.remove("Source");
            }
            // A recreated container inherits anonymous volumes by name.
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
