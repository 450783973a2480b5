//! Inspection of a sandbox's containers, and manual docker commands that bypass the wrappers.
//! Objects of other sandboxes are never included.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::process::Command;

use rustix::process::Signal;
use serde_json::{Value, json};

use super::image::LABEL;
use super::process::{Output, Running, run};
use super::wrappers::Started;
use super::{Sandbox, wait_for};

const PROJECT: &str = "com.docker.compose.project";
const SERVICE: &str = "com.docker.compose.service";
const HOOK: &str = "com.docker.compose.hook";
const HOLDER: &str = "renew.holder";

impl Sandbox {
    /// Runs docker, as an operator would, and returns its trimmed output.
    #[track_caller]
    pub fn docker<S: AsRef<OsStr>>(&self, args: impl IntoIterator<Item = S>) -> String {
        self.try_docker(args).expect(0).stdout.trim().to_owned()
    }

    /// Runs docker without checking its exit code.
    #[track_caller]
    pub fn try_docker<S: AsRef<OsStr>>(&self, args: impl IntoIterator<Item = S>) -> Output {
        let mut docker = Command::new(&self.wrappers.docker);
        docker
            .current_dir(self.root())
            .args(args)
            .envs(self.docker_host().map(|host| ("DOCKER_HOST", host)));
        // A command of `docker exec` is killed when its container ends.
        Running::start(docker).may_end_by(&[Signal::KILL]).finish()
    }

    /// Runs a script in a container that may die of it. The exit code of `docker exec` is then a matter
    /// of chance, so the caller has to wait for the script's effect.
    #[track_caller]
    pub fn trigger(&self, container: &str, script: &str) {
        let output = self.try_docker(["exec", "-d", container, "sh", "-c", script]);
        if output.code != 0 {
            eprintln!("{output}");
        }
    }

    /// Runs docker compose in the host's checkout, as an operator would.
    #[track_caller]
    pub fn compose<S: AsRef<OsStr>>(&self, args: impl IntoIterator<Item = S>) -> String {
        let mut compose = Command::new(&self.wrappers.compose);
        compose
            .current_dir(&self.host)
            .args(&*self.by_hand.borrow())
            .args(args)
            .env("PWD", &self.host)
            .env("HOME", self.root().join("home"))
            .envs(self.docker_host().map(|host| ("DOCKER_HOST", host)));
        run(compose).expect(0).stdout.trim().to_owned()
    }

    /// Runs the words of `command` with compose in the checkout, with the plugins that renew has.
    #[track_caller]
    pub fn compose_with_plugins(&self, command: &str, env: &[(&str, &str)]) -> Output {
        let mut compose = Command::new(&self.wrappers.compose);
        compose.current_dir(&self.host).args(command.split(' ')).envs(env.iter().copied());
        compose.env("DOCKER_CONFIG", &self.wrappers.docker_config);
        run(compose).expect(0)
    }

    /// `docker inspect` of every container of this sandbox's images, except those that only retain
    /// an image or run a hook.
    #[track_caller]
    pub fn containers(&self) -> Vec<Value> {
        let mut all = self.containers_and_holders();
        all.retain(|one| label(one, HOLDER).or(label(one, HOOK)).is_none());
        all
    }

    /// `docker inspect` of the containers of `pre_start` hooks.
    #[track_caller]
    pub fn hooks(&self) -> Vec<Value> {
        let mut all = self.containers_and_holders();
        all.retain(|one| label(one, HOOK).is_some());
        all
    }

    /// Returns true if the engine keeps its images in the containerd store.
    pub fn has_containerd_store(&self) -> bool {
        self.docker(["info", "-f", "{{.DriverStatus}}"]).contains("io.containerd.snapshotter")
    }

    /// Returns true if compose is older than this major and minor version. A `dev` build is not.
    pub fn compose_is_before(&self, version: (u32, u32)) -> bool {
        let own = self.compose(["version", "--short"]);
        let mut numbers = own.trim_start_matches('v').split('.').map_while(|it| it.parse().ok());
        numbers.next().zip(numbers.next()).is_some_and(|own| own < version)
    }

    /// `docker inspect` of the containers that only retain an image.
    #[track_caller]
    pub fn holders(&self) -> Vec<Value> {
        let mut all = self.containers_and_holders();
        all.retain(|one| label(one, HOLDER).is_some());
        all
    }

    #[track_caller]
    fn containers_and_holders(&self) -> Vec<Value> {
        let listed = self.labelled("containers");
        // A container that is being replaced may be gone by now; the others are still printed.
        let inspect = |one: &Value| self.ask(&format!("/containers/{}/json", text(one, "/Id")));
        listed.iter().filter_map(inspect).collect()
    }

    /// Lists the engine's objects of one kind that carry this sandbox's label.
    #[track_caller]
    pub fn labelled(&self, kind: &str) -> Vec<Value> {
        // `{"label":["NAME=VALUE"]}`, as a part of a URL.
        let filter = format!("%7B%22label%22%3A%5B%22{LABEL}%3D{}%22%5D%7D", self.id);
        match self.ask(&format!("/{kind}/json?all=1&filters={filter}")) {
            Some(Value::Array(list)) => list,
            other => panic!("the engine gives a list of {kind}, not {other:?}"),
        }
    }

    /// The networks and volumes that have this sandbox in their names: kind, and id or name.
    #[track_caller]
    pub fn networks_and_volumes(&self) -> Vec<(&'static str, String)> {
        let named = format!("filters=%7B%22name%22%3A%5B%22{}%22%5D%7D", self.id);
        let networks = self.ask(&format!("/networks?{named}")).unwrap_or_default();
        let volumes = self.ask(&format!("/volumes?{named}")).unwrap_or_default();
        let volumes = volumes["Volumes"].as_array().into_iter().flatten();
        let volumes = volumes.map(|one| ("volume", text(one, "/Name").to_owned()));
        let networks = networks.as_array().into_iter().flatten();
        networks.map(|one| ("network", text(one, "/Id").to_owned())).chain(volumes).collect()
    }

    /// The path of the engine's socket.
    pub fn engine_socket(&self) -> String {
        let host = self.docker_host().and_then(|host| host.into_string().ok());
        let socket = host.as_deref().and_then(|host| host.strip_prefix("unix://"));
        socket.unwrap_or("/var/run/docker.sock").to_owned()
    }

    /// Sends a GET to the engine; `None` if the object does not exist. The docker command would
    /// take a hundred times as long.
    #[track_caller]
    fn ask(&self, path: &str) -> Option<Value> {
        let (status, body) = self
            .tell_engine("GET", path)
            .unwrap_or_else(|cause| panic!("no engine to ask for {path}: {cause}"));
        match status {
            200 => Some(serde_json::from_str(&body).expect("JSON")),
            404 => None,
            _ => panic!("{path}: {status} {body}"),
        }
    }

    /// Sends a request to the engine, and returns the status and body.
    pub(super) fn tell_engine(&self, method: &str, path: &str) -> std::io::Result<(u16, String)> {
        let mut engine = UnixStream::connect(self.engine_socket())?;
        // With HTTP/1.0 the response is not chunked, and ends with the connection.
        engine.write_all(format!("{method} {path} HTTP/1.0\r\n\r\n").as_bytes())?;
        let mut answer = String::new();
        engine.read_to_string(&mut answer)?;
        let (head, body) = answer.split_once("\r\n\r\n").unwrap_or((&answer, ""));
        let status = head.split(' ').nth(1).and_then(|status| status.parse().ok());
        Ok((status.unwrap_or_default(), body.to_owned()))
    }

    /// `docker inspect` of the containers of one compose service, in the order of their numbers.
    #[track_caller]
    pub fn inspect(&self, service: &str) -> Vec<Value> {
        let mut found: Vec<Value> = self.containers();
        found.retain(|one| label(one, SERVICE) == Some(service));
        found.sort_by_key(|one| text(one, "/Name").to_owned());
        found
    }

    /// The one container of a compose service.
    #[track_caller]
    pub fn container(&self, service: &str) -> Value {
        let found = self.inspect(service);
        assert!(found.len() == 1, "{service} has {} containers: {found:#?}", found.len());
        found.into_iter().next().expect("one")
    }

    /// The sorted container ids of each compose service, running or not.
    #[track_caller]
    pub fn ids(&self) -> BTreeMap<String, Vec<String>> {
        let mut ids: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for one in self.containers() {
            let (Some(service), Some(_)) = (label(&one, SERVICE), label(&one, PROJECT)) else {
                continue;
            };
            ids.entry(service.to_owned()).or_default().push(text(&one, "/Id").to_owned());
        }
        ids.values_mut().for_each(|list| list.sort());
        ids
    }

    /// Fails unless exactly these compose services changed their containers since `before`.
    #[track_caller]
    pub fn only_changed(&self, before: &BTreeMap<String, Vec<String>>, expected: &[&str]) {
        let after = self.ids();
        let mut changed: Vec<&str> = before
            .keys()
            .chain(after.keys())
            .filter(|service| before.get(*service) != after.get(*service))
            .map(String::as_str)
            .collect();
        changed.sort_unstable();
        changed.dedup();
        assert!(
            changed == expected,
            "expected other containers for {expected:?} only, got them for {changed:?}\n\
             before: {before:#?}\nafter: {after:#?}"
        );
    }

    /// Fails unless each of these compose services has exactly one container, running, under the
    /// name compose gives the first one.
    #[track_caller]
    pub fn runs(&self, services: &[&str]) {
        for service in services {
            let one = self.container(service);
            assert_eq!(text(&one, "/State/Status"), "running", "{service}: {one:#}");
            let project = label(&one, PROJECT).unwrap_or_default();
            assert_eq!(text(&one, "/Name"), format!("/{project}-{service}-1"));
        }
    }

    /// Waits until each of these compose services has one container, which runs.
    #[track_caller]
    pub fn come_up(&self, services: &[&str]) {
        super::wait_for(&format!("{services:?} to run"), 300, || {
            services.iter().all(|service| self.up(service).is_some()).then_some(())
        });
    }

    /// Waits until a compose service runs the given image version.
    #[track_caller]
    pub fn comes_up_as(&self, service: &str, name_and_tag: &str) {
        super::wait_for(&format!("{service} to run {name_and_tag}"), 300, || {
            let found = self.up(service)?;
            let version = label(&found, "version").unwrap_or_default();
            version.starts_with(&format!("{name_and_tag} ")).then_some(())
        });
    }

    /// The one container of a compose service, if it runs.
    fn up(&self, service: &str) -> Option<Value> {
        let mut found = self.inspect(service);
        let one = found.pop().filter(|_| found.is_empty())?;
        (text(&one, "/State/Status") == "running").then_some(one)
    }

    /// The image version of a compose service's only container, as given to [`Sandbox::publish`].
    #[track_caller]
    pub fn version(&self, service: &str) -> String {
        label(&self.container(service), "version").expect("a test image").to_owned()
    }

    /// Whether an environment setting (`KEY=value`) is in the one container of a compose service.
    #[track_caller]
    pub fn has_env(&self, service: &str, setting: &str) -> bool {
        let one = self.container(service);
        let env = one.pointer("/Config/Env").and_then(Value::as_array).expect("an environment");
        env.iter().any(|each| each == setting)
    }

    /// Waits until compose has made a second container for a service: the old one is being stopped.
    #[track_caller]
    pub fn wait_for_recreate(&self, service: &str) {
        wait_for("compose to be in the middle of a recreate", 300, || {
            let all = self.labelled("containers");
            let of = |one: &&Value| {
                one["Labels"][SERVICE] == service && one["Labels"][PROJECT] == *self.id
            };
            (all.iter().filter(of).count() > 1).then_some(())
        });
    }

    /// Starts renew, and kills it and its first `compose up` before that has done anything.
    pub fn kill_before_up<const N: usize>(&self, args: [&str; N]) {
        self.kill_before_next_up(|| self.start_renew(args));
    }

    /// The same for the renew that `begin` returns, which may have run for a while.
    pub fn kill_before_next_up(&self, begin: impl FnOnce() -> super::Running) {
        self.forget_started();
        std::fs::write(&self.wrappers.block_up, "").expect("a file");
        let renew = begin();
        let up = wait_for("compose up", 300, || {
            self.started().into_iter().find(|one| one.line.contains(" up "))
        });
        renew.kill_with(&[up.pid]);
        std::fs::remove_file(&self.wrappers.block_up).expect("to remove it");
    }

    /// The arguments of each git process that renew starts between `begin` and its next `compose up`.
    pub fn git_calls_before_up(&self, begin: impl FnOnce()) -> Vec<String> {
        let log = self.records_git_calls();
        self.forget_started();
        std::fs::write(&log, "").expect("a file");
        std::fs::write(&self.wrappers.block_up, "").expect("a file");
        begin();
        let is_up = |one: &Started| one.line.contains(" up ");
        wait_for("compose up", 300, || self.started().into_iter().find(is_up));
        let calls = std::fs::read_to_string(&log).expect("the log");
        std::fs::remove_file(&self.wrappers.block_up).expect("to remove it");
        std::fs::remove_file(self.wrappers.bin_dir.join("git")).expect("to remove it");
        calls.lines().map(str::to_owned).collect()
    }

    /// The properties of a compose service that a rollback must restore.
    pub fn restorable_state(&self, service: &str) -> Value {
        let one = self.container(service);
        let sorted = |pointer: &str| {
            let list = one.pointer(pointer).and_then(Value::as_array).cloned().unwrap_or_default();
            let mut list: Vec<String> = list.iter().map(Value::to_string).collect();
            list.sort();
            list
        };
        let networks = one.pointer("/NetworkSettings/Networks").and_then(Value::as_object);
        let networks: Vec<&String> = networks.into_iter().flat_map(|all| all.keys()).collect();
        json!({
            "name": text(&one, "/Name"),
            "image": text(&one, "/Image"),
            "status": text(&one, "/State/Status"),
            "env": sorted("/Config/Env"),
            "cmd": one.pointer("/Config/Cmd"),
            "mounts": sorted("/Mounts"),
            "memory": one.pointer("/HostConfig/Memory"),
            "restart": one.pointer("/HostConfig/RestartPolicy"),
            "networks": networks,
        })
    }
}

/// A label of an inspected container.
pub fn label<'a>(container: &'a Value, name: &str) -> Option<&'a str> {
    container.pointer("/Config/Labels")?.get(name)?.as_str()
}

/// The string at a JSON pointer in an inspected container; empty if it is missing.
pub fn text<'a>(value: &'a Value, pointer: &str) -> &'a str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}
