//! A host with many stacks in one repository, each a service of its own.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::GitServer;
use crate::support::Sandbox;
use crate::{cpu, memory};

pub struct Host {
    pub server: GitServer,
    pub sandbox: Sandbox,
}

impl Host {
    /// Pushes `stacks` stacks of `each` compose services, and starts none. `None` without an engine.
    pub fn open(stacks: usize, each: usize) -> Option<Host> {
        let sandbox = memory::sandbox()?;
        sandbox.publish("web:1");
        sandbox.docker(["pull", &sandbox.fill("IMAGES/web:1")]);
        let mut text = "services:\n".to_owned();
        for n in 0..each {
            // No network for each stack: the engine has addresses for about thirty.
            text += &format!("  web{n}:\n    image: IMAGES/web:1\n    network_mode: bridge\n");
        }
        let paths: Vec<String> = (0..stacks).map(path).collect();
        let files: Vec<(&str, &str)> = paths.iter().map(|path| (&**path, &*text)).collect();
        sandbox.commit(&files, "The stacks");
        sandbox.host_pull();
        Some(Host { server: GitServer::start(&sandbox), sandbox })
    }

    /// The folder of a stack in the host's clone.
    pub fn folder(&self, n: usize) -> PathBuf {
        self.sandbox.host.join(self.sandbox.fill(&path(n))).with_file_name("")
    }

    /// Configures the first so many stacks, with these defaults.
    pub fn configure(&self, stacks: usize, defaults: &Value) {
        let service = |n| json!({ "name": format!("s{n}"), "compose_files": [path(n)] });
        let config = json!({
            "repo": { "dir": self.sandbox.id }, "state_dir": "state", "run_on_start": true,
            "defaults": defaults, "services": Value::Array((0..stacks).map(service).collect()),
        });
        self.sandbox.write("renew.json", &self.sandbox.fill(&config.to_string()));
    }
}

/// The compose file of a stack.
pub fn path(n: usize) -> String {
    format!("SANDBOX-{n}/compose.yaml")
}

/// The mean processor time of a `git fetch` that finds nothing new.
pub fn fetch_time(sandbox: &Sandbox) -> Duration {
    let refspec = "+refs/heads/main:refs/remotes/origin/main";
    let args = ["fetch", "--quiet", "--no-write-fetch-head", "--no-tags", "origin", refspec];
    cpu::mean(100, &|| run(Command::new("git").args(args).current_dir(&sandbox.host)))
}

/// Runs commands as an operator would type them, with the same compose that renew gets.
pub fn by_hand(sandbox: &Sandbox, dir: &Path, script: &str) {
    let mut shell = Command::new("sh");
    shell.env("DOCKER_CONFIG", sandbox.root().join("docker"));
    run(shell.args(["-ec", script]).current_dir(dir));
}

fn run(command: &mut Command) {
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let status = command.env("GIT_CONFIG_GLOBAL", "/dev/null").status().expect("a process");
    assert!(status.success(), "{command:?} ended with {status}");
}
