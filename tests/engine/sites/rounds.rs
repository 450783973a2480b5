//! A host on which Traefik and its apps change in one round. Each stack is a discovered folder with
//! an image of its own, which is good or bad.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

use super::host::{Host, Routes, app, behind, login, router, with};
use crate::support::{Program, Running, needs, text};

/// The `verify.timeout` of a version that is to stay. No round may take that long.
pub const PATIENCE: Duration = Duration::from_secs(280);
/// The key of the proxy among the stacks, and the name of its compose service.
pub const PROXY: &str = "proxy";
/// The app that is the login of all others, if a host has it.
pub const LOGIN: &str = "auth";

/// Who starts the runs.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Runner {
    Sync,
    Daemon,
}

/// Who creates the network that the proxy shares with the apps.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Network {
    ByHand,
    ByProxy,
}

/// What git declares for one stack.
#[derive(Clone)]
pub struct Stack {
    pub folder: String,
    pub tag: u16,
    /// The name of the entrypoint for https.
    pub entrypoint: String,
    /// The value of a variable without effect.
    pub mark: u16,
    pub settings: Value,
}

pub struct Rounds {
    daemon: Option<Running>,
    pub host: Host,
    pub stacks: BTreeMap<&'static str, Stack>,
    network: Network,
}

/// The `x-renew` of a version that is to fail.
pub fn doomed() -> Value {
    json!({ "verify": { "timeout": "25s" } })
}

impl Rounds {
    /// A host on which these apps answer through Traefik.
    pub fn open(apps: &[&'static str], runner: Runner, network: Network) -> Option<Rounds> {
        needs::has("Traefik: make setup", Program::traefik().is_some()).then_some(())?;
        let host = Host { routes: Routes::ByLabels, ..Host::open(&[])? };
        host.sandbox.amend_config(|config| {
            config["services"] = json!([{ "discover": "*", "on_removed": "down" }]);
            config["defaults"]["verify"]["timeout"] = json!(format!("{}s", PATIENCE.as_secs()));
            config["defaults"]["schedule"] = json!("@every 3s");
            config["defaults"]["image_check_every"] = json!("0s");
        });
        if network == Network::ByProxy {
            host.sandbox.docker(["network", "rm", &host.sandbox.fill("SANDBOX-edge")]);
        }
        let first = |name: &str| Stack {
            folder: name.to_owned(),
            tag: 1,
            entrypoint: "https".to_owned(),
            mark: 0,
            settings: Value::Null,
        };
        let stacks = apps.iter().chain([&PROXY]).map(|name| (*name, first(name))).collect();
        let mut rounds = Rounds { daemon: None, host, stacks, network };
        rounds.stacks.keys().for_each(|name| rounds.publish_good(name));
        rounds.push();
        rounds.host.first_sync();
        apps.iter().for_each(|name| rounds.host.serves(name, 200));
        if runner == Runner::Daemon {
            rounds.daemon = Some(rounds.host.sandbox.start_renew(["run"]));
        }
        Some(rounds)
    }

    pub fn stack(&mut self, name: &str) -> &mut Stack {
        self.stacks.get_mut(name).expect("a stack")
    }

    pub fn apps(&self) -> Vec<&'static str> {
        self.stacks.keys().copied().filter(|name| *name != PROXY).collect()
    }

    /// Gives the tag of a stack a new image that works.
    pub fn publish_good(&self, name: &str) {
        let image = format!("{name}:{}", self.stacks[name].tag);
        self.host.sandbox.publish_program(Program::Web, &[&image]);
    }

    /// Gives it one that runs, but with which Traefik loses its socket, an app answers 500, or the
    /// login lets nobody through.
    pub fn publish_bad(&self, name: &str) {
        let image = format!("{name}:{}", self.stacks[name].tag);
        self.host.sandbox.publish_bad_program(Program::Web, &image);
    }

    /// The id of the image that the container of a stack has.
    pub fn image_of(&self, name: &str) -> String {
        text(&self.host.sandbox.container(name), "/Image").to_owned()
    }

    /// Moves the proxy to another folder, and so to another service and project.
    pub fn move_proxy(&mut self, folder: &str) {
        let old = std::mem::replace(&mut self.stack(PROXY).folder, folder.to_owned());
        let author = self.host.sandbox.root().join("author");
        std::fs::remove_dir_all(author.join(old)).expect("the old folder");
    }

    /// Commits and pushes all stacks, if any has changed.
    pub fn push(&self) {
        for (name, stack) in &self.stacks {
            let mut service =
                if *name == PROXY { self.proxy(stack) } else { self.app(name, stack) };
            service["image"] = json!(format!("IMAGES/{name}:{}", stack.tag));
            service["environment"]["MARK"] = json!(stack.mark.to_string());
            let is_external = *name != PROXY || self.network == Network::ByHand;
            let mut file = json!({
                "name": format!("SANDBOX-{}", stack.folder),
                "services": { *name: service },
                "networks": { "edge": { "name": "SANDBOX-edge", "external": is_external } },
            });
            if !stack.settings.is_null() {
                file["x-renew"] = stack.settings.clone();
            }
            self.host.write_file(&format!("{}/compose.yaml", stack.folder), &format!("{file:#}"));
        }
        let sandbox = &self.host.sandbox;
        if !sandbox.git(&sandbox.root().join("author"), &["status", "--porcelain"]).is_empty() {
            self.host.push();
        }
    }

    fn app(&self, name: &str, stack: &Stack) -> Value {
        let script = "if is-bad; then export STATUS=500; fi; exec web";
        let app = match with(&app(name, 200), "/entrypoint", json!(["sh", "-c", script])) {
            _ if name == LOGIN => login("return 200;"),
            app if self.stacks.contains_key(LOGIN) => behind(&app, name, "sso@docker"),
            app => app,
        };
        with(&app, &format!("/labels/{}", router(name, "entrypoints")), &*stack.entrypoint)
    }

    fn proxy(&self, stack: &Stack) -> Value {
        let proxy = self.host.traefik(&[]).to_string();
        let proxy = proxy
            .replace("entrypoints.https", &format!("entrypoints.{}", stack.entrypoint))
            .replace("to=https", &format!("to={}", stack.entrypoint));
        let mut proxy: Value = serde_json::from_str(&proxy).expect("JSON");
        let script = "if is-bad; then lost=--providers.docker.endpoint=unix:///wrong.sock; fi; \
                      exec \"$$0\" \"$$@\" $$lost";
        let command = proxy["entrypoint"].as_array_mut().expect("a command");
        command.splice(0..0, [json!("sh"), json!("-c"), json!(script)]);
        proxy
    }

    /// Starts a sync in the background, unless the daemon runs.
    pub fn begin(&self) -> Option<Running> {
        self.daemon.is_none().then(|| self.host.sandbox.start_renew(["sync", "--json"]))
    }

    /// Waits until the `sync` has ended, or the daemon has nothing left to do.
    pub fn finish(&self, sync: Option<Running>) {
        match sync {
            Some(sync) => drop(sync.finish()),
            None => {
                self.host.sandbox.wait_for_runs(3);
                // A site that still has time to answer is neither green nor red.
                for name in self.apps() {
                    let waited = self.host.sandbox.renew(["wait", name, "--timeout", "4m"]);
                    assert!([0, 2].contains(&waited.code), "{waited}");
                }
            }
        }
    }

    /// Pushes, and lets renew work until all is quiet.
    pub fn deploy(&self) {
        self.push();
        self.finish(self.begin());
    }

    /// The apps whose site does not answer a real request.
    pub fn dead(&self) -> Vec<&'static str> {
        let is_dead = |name: &&str| self.host.status_of(&format!("https://{name}.test/")) != 200;
        self.apps().into_iter().filter(is_dead).collect()
    }

    /// The services that need a human, by `status`.
    pub fn red(&self) -> Vec<String> {
        let status = self.host.sandbox.renew(["status", "--json"]).json();
        let all = status["needs_human"].as_array().expect("a list").iter();
        let mut names = Vec::from_iter(all.map(|it| text(it, "/service").to_owned()));
        names.dedup();
        names
    }
}
