//! Counts what renew starts and asks in one round over all stacks.

use std::collections::BTreeMap;
use std::net::SocketAddrV4;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::{fmt, fs};

use serde_json::{Value, json};

pub use crate::sites::rounds::Runner;
use crate::support::http::{ask, signature};
use crate::support::{Front, Running, Sandbox, Turn, wait_for};

pub struct Counter<'a> {
    sandbox: &'a Sandbox,
    runner: Runner,
    daemon: Option<(Running, SocketAddrV4)>,
    n_rounds: usize,
    git_log: PathBuf,
    /// Those of renew itself, without those of compose.
    engine_requests: Arc<Mutex<Vec<String>>>,
}

/// What one round has cost, by kind.
pub struct Counts {
    n_stacks: usize,
    compose_runs: BTreeMap<String, usize>,
    git_runs: BTreeMap<String, usize>,
    engine_requests: BTreeMap<String, usize>,
}

impl Counter<'_> {
    pub fn new(sandbox: &Sandbox, runner: Runner) -> Counter<'_> {
        let engine_requests = Arc::<Mutex<Vec<String>>>::default();
        let (socket, noted) = (sandbox.root().join("engine.sock"), engine_requests.clone());
        Front::unix(&socket, sandbox.engine_socket().as_ref(), move |line, head| {
            if head.contains("user-agent: renew/") {
                noted.lock().expect("the requests").push(line.to_owned());
            }
            Turn::Pass
        });
        sandbox.amend_config(|config| {
            config["docker"] = json!({ "host": format!("unix://{}", socket.display()) });
            config["run_on_start"] = json!(true);
        });
        let git_log = sandbox.records_git_calls();
        Counter { sandbox, runner, daemon: None, n_rounds: 0, git_log, engine_requests }
    }

    /// Runs `sync`, or starts the daemon, or sends its webhook. Returns when the history of each stack
    /// `has_arrived`. The daemon is not asked for its status, since it would poll the engine for that.
    pub fn count_round(&mut self, n_stacks: usize, has_arrived: impl Fn(&Value) -> bool) -> Counts {
        self.sandbox.forget_started();
        fs::write(&self.git_log, "").expect("an empty log");
        self.engine_requests.lock().expect("the requests").clear();
        self.n_rounds += 1;
        match (self.runner, &self.daemon) {
            (Runner::Sync, _) => drop(self.sandbox.start_renew(["sync"]).finish()),
            (Runner::Daemon, None) => self.daemon = Some(self.sandbox.start_listening()),
            (Runner::Daemon, Some((_, listener))) => {
                let body = self.n_rounds.to_string();
                assert_eq!(ask(*listener, "POST /hook", &signature(&body), &body).status, 202);
            }
        }
        let limit_s = if self.runner == Runner::Sync { 0 } else { 900 };
        wait_for("the result of every stack", limit_s, || {
            (self.histories().iter().filter(|it| has_arrived(it)).count() == n_stacks).then_some(())
        });
        let compose_runs = self.sandbox.started().into_iter().map(|it| compose_kind(&it.line));
        let git_log = fs::read_to_string(&self.git_log).expect("the calls");
        let requests = self.engine_requests.lock().expect("the requests");
        Counts {
            n_stacks,
            compose_runs: tally(compose_runs),
            git_runs: tally(git_log.lines().map(git_kind)),
            engine_requests: tally(requests.iter().map(|line| request_kind(line))),
        }
    }

    fn histories(&self) -> Vec<Value> {
        let files = fs::read_dir(self.sandbox.state().join("history")).into_iter().flatten();
        let paths = files.flatten().map(|file| file.path());
        let texts = paths.filter(|path| path.extension() == Some("json".as_ref())).map(fs::read);
        texts.flatten().filter_map(|text| serde_json::from_slice(&text).ok()).collect()
    }
}

impl Counts {
    pub fn per_stack(&self) -> [(&'static str, f64); 3] {
        let mean = |n: usize| n as f64 / self.n_stacks as f64;
        self.by_kind().map(|(what, kinds)| (what, mean(kinds.values().sum())))
    }

    /// The runs of `compose config` for each stack.
    pub fn reads_per_stack(&self) -> f64 {
        self.compose_runs["config"] as f64 / self.n_stacks as f64
    }

    fn by_kind(&self) -> [(&'static str, &BTreeMap<String, usize>); 3] {
        [
            ("runs of compose", &self.compose_runs),
            ("runs of git", &self.git_runs),
            ("requests to the engine", &self.engine_requests),
        ]
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{} stacks:", self.n_stacks)?;
        for ((what, mean), (_, kinds)) in self.per_stack().into_iter().zip(self.by_kind()) {
            writeln!(f, "  {mean:.1} {what} for each; in all {kinds:?}")?;
        }
        Ok(())
    }
}

fn tally(kinds: impl Iterator<Item = String>) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for kind in kinds {
        *counts.entry(kind).or_default() += 1;
    }
    counts
}

fn compose_kind(line: &str) -> String {
    let command = line.split(' ').find(|word| ["config", "up", "version"].contains(word));
    command.unwrap_or("other").to_owned()
}

/// The subcommand: the first word that is neither an option nor the value of one.
fn git_kind(line: &str) -> String {
    let is_command = |word: &&str| !word.starts_with('-') && !word.contains(['=', '/']);
    line.split(' ').find(is_command).unwrap_or_default().to_owned()
}

/// The method, the first and the last part of the path, and whether a filter narrows the answer.
fn request_kind(line: &str) -> String {
    let (method, target) = line.split_once(' ').expect("a request");
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let is_word = |part: &&str| !part.is_empty() && part.chars().all(|it| it.is_ascii_lowercase());
    let words = Vec::from_iter(path.split('/').filter(is_word));
    let object = if path.split('/').count() > words.len() + 2 { " of one" } else { "" };
    let filter =
        if query.contains("%3D") || query.contains("%22volume") { ", filtered" } else { "" };
    format!("{method} {}{object}{filter}", words.join("/"))
}
