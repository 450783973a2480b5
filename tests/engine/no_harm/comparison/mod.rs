//! Applies the same events to two hosts, one managed by hand with compose and one by renew. Compares which
//! programs answer in the end and which rows exist, without relying on what renew reports.

pub mod generator;
pub mod notes;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddrV4, TcpStream};
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::support::{Output, Running, Sandbox, text};

/// How long a host may take to reach an expected state. Docker waits up to a minute before it restarts a
/// container.
const TIMEOUT: Duration = Duration::from_secs(150);

/// How commits are deployed on a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operator {
    /// `git pull` and `docker compose up -d`.
    Hand,
    /// `renew sync`.
    Renew,
}

/// The state of a host as its users see it.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Outcome {
    /// The compose services that answer, each with its version.
    pub answers: BTreeMap<String, String>,
    pub rows: BTreeSet<String>,
}

impl Outcome {
    pub fn of(answers: &[(&str, &str)], rows: &[&str]) -> Outcome {
        Outcome {
            answers: answers.iter().map(|&(name, tag)| (name.into(), tag.into())).collect(),
            rows: rows.iter().map(|&row| row.into()).collect(),
        }
    }

    /// Whether everything that answers by hand answers here too, in any version, and no row is missing.
    pub fn is_no_worse_than(&self, by_hand: &Outcome) -> bool {
        by_hand.answers.keys().all(|name| self.answers.contains_key(name))
            && self.rows.is_superset(&by_hand.rows)
    }
}

/// The outcomes of the same events by hand and by renew. `None` without an engine.
pub fn twice(events: impl Fn(&Host) -> Outcome) -> Option<(Outcome, Outcome)> {
    let by_hand = events(&Host::open(Operator::Hand)?);
    let by_renew = events(&Host::open(Operator::Renew)?);
    Some((by_hand, by_renew))
}

/// A sandbox and its operator. A service NAME of `renew.json` has its stack in `NAME.yaml`.
pub struct Host {
    pub sandbox: Sandbox,
    pub operator: Operator,
}

impl Host {
    /// A host with the service `app`, and the network `SANDBOX-net` for all stacks.
    pub fn open(operator: Operator) -> Option<Host> {
        let host = Host { sandbox: Sandbox::open()?, operator };
        fs::create_dir(host.sandbox.root().join("gates")).expect("a folder");
        host.sandbox.docker(["network", "create", &host.network()]);
        host.sandbox.config(json!([{ "name": "app", "compose_files": ["app.yaml"] }]));
        host.verify_timeout("4m");
        Some(host)
    }

    pub fn network(&self) -> String {
        self.sandbox.fill("SANDBOX-net")
    }

    pub fn verify_timeout(&self, timeout: &str) {
        self.sandbox.amend_config(|config| {
            config["defaults"]["verify"] = json!({ "timeout": timeout, "soak": "4s" });
        });
    }

    /// Makes a program wait at `/gates/NAME`, so that no test depends on timing.
    pub fn close_gate(&self, name: &str) {
        self.sandbox.write(&format!("gates/{name}"), "");
    }

    pub fn open_gate(&self, name: &str) {
        fs::remove_file(self.sandbox.root().join("gates").join(name)).expect("a closed gate");
    }

    /// A compose service with a restart policy and the gates mounted, which uses only docker's name server.
    pub fn compose_service(&self, image: &str, command: &str) -> Value {
        json!({
            "image": format!("IMAGES/{image}"),
            "command": command,
            "restart": "unless-stopped",
            "dns": ["127.0.0.1"],
            "volumes": [format!("{}/gates:/gates:ro", self.sandbox.root().display())],
        })
    }

    /// Pushes the stack of a service. Each of its compose services may mount a volume of its own name.
    pub fn push(&self, name: &str, services: &Value) {
        let names = services.as_object().expect("compose services").keys();
        let volumes =
            names.map(|name| (name.clone(), json!({ "name": format!("SANDBOX-{name}") })));
        let stack = json!({
            "name": format!("SANDBOX-{name}"),
            "services": services,
            "volumes": Value::Object(volumes.collect()),
            "networks": { "default": { "external": true, "name": self.network() } },
        });
        self.sandbox.commit(&[(&format!("{name}.yaml"), &format!("{stack:#}"))], "Change a stack");
    }

    /// Begins to deploy what was pushed for a service.
    pub fn begin(&self, name: &str) -> Running {
        if self.operator == Operator::Renew {
            return self.sandbox.start_renew(["sync", name]);
        }
        self.sandbox.host_pull();
        let mut compose = Command::new(self.sandbox.real_compose());
        compose.current_dir(&self.sandbox.host).env("HOME", self.sandbox.root().join("home"));
        compose.args(["-f", &format!("{name}.yaml"), "up", "-d"]);
        Running::start(compose)
    }

    /// Waits for a command to end, and prints renew's output in case the test fails.
    pub fn finish(&self, running: Running) -> Output {
        let output = running.finish();
        if self.operator == Operator::Renew {
            let thread = std::thread::current();
            let Output { code, stdout, stderr, .. } = &output;
            eprintln!("{}: exit code {code}\n{stdout}{stderr}", thread.name().unwrap_or_default());
        }
        output
    }

    pub fn deploy(&self, name: &str, services: &Value) -> Output {
        self.push(name, services);
        self.finish(self.begin(name))
    }

    /// Runs renew again, as a timer would. Does nothing on the host managed by hand.
    pub fn next_run(&self) {
        if self.operator == Operator::Renew {
            self.finish(self.sandbox.start_renew(["sync"]));
        }
    }

    /// `docker inspect` of the container of a compose service, if it has this version.
    pub fn container(&self, service: &str, version: &str) -> Option<Value> {
        let tag = format!(":{version}");
        self.sandbox.inspect(service).into_iter().find(|one| {
            let label = text(one, "/Config/Labels/version");
            label.split(' ').next().is_some_and(|image| image.ends_with(&tag))
        })
    }

    /// Waits until docker reports this health for this version of a compose service.
    pub fn wait_for_health(&self, service: &str, version: &str, health: &str) {
        let reached = eventually(|| {
            let found = self.container(service, version);
            found.is_some_and(|one| one["State"]["Health"]["Status"] == health)
        });
        assert!(
            reached,
            "{:?}: {service} {version} is not {health}\n{}",
            self.operator,
            self.logs()
        );
    }

    /// The state and the last lines of every container.
    pub fn logs(&self) -> String {
        let tell = |one: &Value| {
            let logs = self.sandbox.try_docker(["logs", "--tail", "4", text(one, "/Id")]);
            let (image, state) = (text(one, "/Config/Labels/version"), text(one, "/State/Status"));
            format!("{image}: {state}\n{}{}", logs.stdout, logs.stderr)
        };
        self.sandbox.containers().iter().map(tell).collect()
    }
}

/// Mounts the volume of the compose service `name` at `/data`.
pub fn with_data(mut service: Value, name: &str) -> Value {
    service["volumes"].as_array_mut().expect("mounts").push(format!("{name}:/data").into());
    service
}

/// A health check that docker gives up on after a few seconds.
pub fn health_check(test: &str) -> Value {
    json!({ "test": test, "interval": "2s", "timeout": "60s", "retries": 2 })
}

/// Whether the condition comes true within [`TIMEOUT`].
pub fn eventually(mut holds: impl FnMut() -> bool) -> bool {
    let end = Instant::now() + TIMEOUT;
    while !holds() {
        if Instant::now() > end {
            return false;
        }
        std::thread::sleep(Duration::from_millis(250));
    }
    true
}

/// The body of an answer with status 200.
pub fn get(address: SocketAddrV4, path: &str) -> Option<String> {
    let mut stream = TcpStream::connect(address).ok()?;
    stream.set_read_timeout(Some(Duration::from_secs(60))).ok()?;
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    let (head, body) = answer.split_once("\r\n\r\n")?;
    (head.split(' ').nth(1) == Some("200")).then(|| body.trim().to_owned())
}

/// The servers that answer now, each with its version.
pub fn answers<'a>(
    servers: impl IntoIterator<Item = (&'a str, SocketAddrV4)>,
) -> BTreeMap<String, String> {
    let ask = |(name, address): (&str, _)| Some((name.to_owned(), get(address, "/version")?));
    servers.into_iter().filter_map(ask).collect()
}
