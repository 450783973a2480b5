//! The stack of a program that rewrites its config, and what can be seen of it.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::support::{Sandbox, label};

pub const CONFIG: &str = "conf/app.yaml";

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Flaw {
    None,
    Crash,
    /// It never passes its health check.
    Sick,
    BadLevel,
    /// Git has one more file, which the program writes to and fails with.
    BadFile,
}

/// What a commit declares.
#[derive(Debug, Clone, Copy)]
pub struct Declared {
    pub version: u32,
    pub schema: u32,
    pub level: u32,
    pub flaw: Flaw,
    pub git_wins: bool,
}

impl Declared {
    pub const FIRST: Declared =
        Declared { version: 1, schema: 1, level: 1, flaw: Flaw::None, git_wins: false };

    pub fn push(&self, sandbox: &Sandbox) {
        let Declared { version, schema, level, flaw, git_wins } = *self;
        let listed = if git_wins { format!("git_wins: [{CONFIG}], ") } else { String::new() };
        // The time of a sick version ends between two unhealthy moments.
        let (word, timing, timeout) = match flaw {
            Flaw::Crash => ("crash", "interval: 1s", "2m"),
            Flaw::Sick => ("sick", "interval: 5s, timeout: 1s", "23s"),
            Flaw::None | Flaw::BadLevel | Flaw::BadFile => ("none", "interval: 1s", "2m"),
        };
        let stack = format!(
            "x-renew: {{{listed}verify: {{timeout: {timeout}}}}}
services:
  web:
    image: IMAGES/web:1
    network_mode: none
    labels: {{edition: '{version}'}}
    command: [sh, /run.sh]
    environment: [SCHEMA={schema}, FLAW={word}]
    healthcheck: {{test: 'test -s /loaded -a {word} != sick', {timing}, retries: 3}}
    volumes: [./run.sh:/run.sh:ro, ./conf:/conf, ./data:/data]
"
        );
        let level = if flaw == Flaw::BadLevel { "bad".to_owned() } else { level.to_string() };
        let config = format!("schema 1\nlevel {level}\n");
        let now = format!("{:?}", Instant::now());
        let mut files = vec![
            ("compose.yaml", &*stack),
            ("run.sh", include_str!("../../../programs/rewriter.sh")),
            (CONFIG, &config),
            ("data/db", "seed\n"),
            ("README", &now),
        ];
        let _ = fs::remove_file(sandbox.root().join("author/conf/extra"));
        files.extend((flaw == Flaw::BadFile).then_some(("conf/extra", "bad\n")));
        sandbox.commit(&files, "Change the program");
    }
}

/// The version that runs, and its settings on one line.
pub fn loaded(sandbox: &Sandbox) -> Option<(u32, String)> {
    let container = sandbox.inspect("web").pop()?;
    let script = "for try in 1 2 3 4 5; do [ -s /loaded ] || sleep 1; done; cat /loaded";
    let answer = sandbox.try_docker(["exec", container["Id"].as_str()?, "sh", "-c", script]);
    let settings = Vec::from_iter(answer.stdout.lines()).join(", ");
    (answer.code == 0).then_some((label(&container, "edition")?.parse().ok()?, settings))
}

/// Has the program store a setting and a row, as it does when somebody uses it.
pub fn type_in(sandbox: &Sandbox, word: &str) {
    let script = format!("for f in /conf/app.yaml /loaded /data/db; do echo {word} >>$f; done");
    sandbox.shell_in("web", &script);
}

/// Restarts the unhealthy containers of a sandbox during some `work`, as autoheal does.
pub fn beside_autoheal<T>(sandbox: &Sandbox, work: impl FnOnce() -> T) -> T {
    struct Ends<'a>(&'a AtomicBool);
    impl Drop for Ends<'_> {
        fn drop(&mut self) {
            self.0.store(true, Ordering::SeqCst);
        }
    }
    let script = format!(
        "docker ps -q -f health=unhealthy -f label=com.docker.compose.project={} | xargs -r docker restart -t 0",
        sandbox.id
    );
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            while !is_over.load(Ordering::SeqCst) {
                let _ = std::process::Command::new("sh").args(["-c", &script]).output();
                thread::sleep(Duration::from_millis(100));
            }
        });
        let _ends = Ends(&is_over);
        work()
    })
}
