//! Two stacks whose containers hang when a test says so, and a way to let minutes pass in a moment.

use std::fs;
use std::path::Path;
use std::process::Command;

use chrono::{TimeDelta, Utc};
use serde_json::{Value, json};

use crate::fixtures::shell;
use crate::support::{Front, Output, Sandbox, Turn, run, text, wait_for};

pub const STACKS: [&str; 2] = ["shop", "wiki"];
pub const TOKEN: &str = "c4nary-51d0e7a2";

pub struct SickHost {
    pub sandbox: Sandbox,
    /// A proxy of the engine, for which everything has been as it is for an hour.
    pub later: String,
}

/// A stack of `web` and `worker`, which have checks, and `db` in this `version`.
pub fn stack(name: &str, version: u32) -> Value {
    let plain = json!({
        "image": "IMAGES/web:1", "restart": "unless-stopped", "stop_grace_period": "0s",
        "network_mode": "none",
    });
    let mut services = json!({ "web": plain, "worker": plain, "db": plain });
    services["db"]["environment"] = json!({ "VERSION": version });
    for part in ["web", "worker"] {
        let test = format!(
            "test ! -e /flags/{name}-{part} || ! echo no answer for $$(cat /run/secrets/token)"
        );
        services[part]["healthcheck"] = json!({ "test": test, "interval": "1s", "retries": 1 });
        services[part]["volumes"] = json!(["../../flags:/flags:ro"]);
        services[part]["secrets"] = json!(["token"]);
    }
    let secrets = json!({ "token": { "file": "../../token" } });
    json!({ "name": format!("SANDBOX-{name}"), "services": services, "secrets": secrets })
}

impl SickHost {
    pub fn open() -> Option<SickHost> {
        let sandbox = Sandbox::open()?;
        sandbox.config(Value::from_iter(STACKS.map(|name| {
            let verify = json!({ "probation": "0s" });
            json!({ "name": name, "compose_files": [format!("{name}/compose.yaml")], "heal": "crashed", "verify": verify })
        })));
        shell(&sandbox, &format!("mkdir flags; printf {TOKEN} >token"));
        sandbox.publish("web:1");
        let socket = sandbox.root().join("later.sock");
        Front::unix(&socket, Path::new(&sandbox.engine_socket()), |line, _| an_hour_later(line));
        let host = SickHost { sandbox, later: format!("unix://{}", socket.display()) };
        for name in STACKS {
            host.push(name, &stack(name, 1));
        }
        host.sandbox.renew(["sync"]).expect(0);
        Some(host)
    }

    pub fn push(&self, name: &str, file: &Value) -> String {
        self.sandbox.commit(&[(&format!("{name}/compose.yaml"), &file.to_string())], "Change it")
    }

    /// Lets the check of a container such as `shop-web` fail or pass, and waits until docker has seen that.
    pub fn set(&self, container: &str, health: &str) {
        let verb = if health == "healthy" { "rm -f" } else { "touch" };
        shell(&self.sandbox, &format!("{verb} flags/{container}"));
        let format = "{{.State.Health.Status}}";
        wait_for(health, 120, || {
            (self.sandbox.docker(["inspect", "-f", format, &self.name(container)]) == health)
                .then_some(())
        });
    }

    pub fn name(&self, container: &str) -> String {
        self.sandbox.fill(&format!("SANDBOX-{container}-1"))
    }

    /// A sync for which all that has happened lies an hour back.
    pub fn sync_later(&self) -> Output {
        self.sandbox.renew_with(["sync"], &[("DOCKER_HOST", &self.later)])
    }

    /// Lets ten minutes pass for the services that are well again.
    pub fn age_recoveries(&self) {
        let path = self.sandbox.state().join("events-summary.json");
        let mut summary: Value =
            serde_json::from_slice(&fs::read(&path).expect("a file")).expect("JSON");
        let open = summary["open"].as_array_mut().into_iter().flatten();
        for problem in open.filter(|it| it["well_since"].is_string()) {
            problem["well_since"] = json!(Utc::now() - TimeDelta::minutes(10));
        }
        fs::write(path, summary.to_string()).expect("a file");
    }

    /// The events that begin or end a hang, as in `shop failed`.
    pub fn told(&self) -> Vec<String> {
        let lines =
            fs::read_to_string(self.sandbox.state().join("events.jsonl")).unwrap_or_default();
        let lines = lines.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let own = lines
            .filter(|it| it["reason"] == "stays_unhealthy" || it["closes"] == "stays_unhealthy");
        own.map(|it| format!("{} {}", text(&it, "/service"), text(&it, "/event"))).collect()
    }

    pub fn check(&self, name: &str) -> i32 {
        self.sandbox.renew(["status", name, "--check"]).code
    }
}

fn an_hour_later(line: &str) -> Turn {
    let path = Vec::from_iter(line.split(' ').nth(1).unwrap_or_default().split('/').skip(2));
    let before = json!(Utc::now() - TimeDelta::hours(1));
    let body = match path[..] {
        ["networks", "bridge"] => json!({ "Created": before }).to_string(),
        [events] if events.contains("unpause") => String::new(),
        ["containers", id, "json"] => {
            let mut docker = Command::new("docker");
            docker.args(["container", "inspect", id]);
            let Ok([mut seen]) = serde_json::from_str::<[Value; 1]>(&run(docker).stdout) else {
                return Turn::Pass;
            };
            let state = &mut seen["State"];
            if state["Running"] == true {
                state["StartedAt"] = before;
            }
            if state["Health"]["Status"] == "unhealthy" {
                state["Health"]["FailingStreak"] = json!(3600);
            }
            seen.to_string()
        }
        _ => return Turn::Pass,
    };
    Turn::Answer(format!("HTTP/1.0 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len()))
}
