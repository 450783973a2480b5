//! The host of one cell: a discovered stack with a database and a neighbour, and the ledger in which the
//! database notes its starts.

use std::cell::RefCell;
use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use super::ledger::Ledger;
use super::table::{Cell, Change, Event, State};
use crate::fixtures::shell;
use crate::secrets::sealed::Tool;
use crate::support::{Endpoint, Output, Sandbox, run, text, wait_for};

/// The stand-in. It notes version, variable, file and secrets, and exits if they match `/ledger/fails`.
/// The third image that a cell pushes is the new one.
const PROGRAM: &str = r#"trap 'exit 0' TERM
case $(cat /VERSION) in *'push 3'* | new) image='<new>' ;; *) image='<old>' ;; esac
line="$(busybox hostname) $image $VARIABLE $(cat /conf) $SECRET $(busybox head -n1 /run/secrets/pw 2>&-)"
echo "$line" >>/data/log; echo "$line" >>/ledger/starts
case $line in $(cat /ledger/fails)) exit 1 ;; esac
sleep 9999 & wait"#;

/// The values that the stand-in may see.
pub const OLD: &str = "<old>";
pub const NEW: &str = "<new>";

pub struct Host {
    pub sandbox: Sandbox,
    pub cell: Cell,
    /// The compose file of the next push.
    pub stack: Value,
    /// The name of the stack's folder, and so of the service.
    pub folder: &'static str,
    /// The name of the stand-in's compose service.
    pub db: &'static str,
    /// The peer, or the server of the lease.
    pub server: Endpoint,
    /// The lock of a download that is under way.
    pub download: Option<fs::File>,
    /// [`OLD`] or [`NEW`], as last pushed.
    target: &'static str,
    ledger: Ledger,
    /// The commands so far with their output, for the report of a failure.
    transcript: RefCell<String>,
}

impl Host {
    /// A host on which renew has deployed the old version.
    pub fn open(cell: Cell) -> Host {
        let sandbox = Sandbox::open().expect("a sandbox");
        shell(&sandbox, "mkdir ledger; mkfifo ledger/starts; touch ledger/fails");
        sandbox.publish("side:1");
        sandbox.config(json!([{
            "discover": "apps/*", "on_removed": "down", "remove_orphans": true, "snapshot": ["data"],
            "schedule": "@every 2s", "env_restart": "changed", "verify": { "timeout": "2m" },
        }]));
        let mut host = Host {
            stack: stack(&sandbox, cell),
            ledger: Ledger::open(&sandbox.root().join("ledger/starts")),
            sandbox,
            cell,
            folder: "shop",
            db: "db",
            download: None,
            target: OLD,
            server: Endpoint::at("127.0.0.2"),
            transcript: RefCell::default(),
        };
        host.prepare_change();
        host.push_version(OLD);
        host.add_own_file();
        host.renew("sync").expect(0);
        host
    }

    /// Sets up what the kind of change needs.
    fn prepare_change(&mut self) {
        self.write_in_git("conf", OLD);
        match self.cell.change {
            Change::Build | Change::StatelessBuild => {
                self.set("build", true);
                self.stack["services"]["db"]["build"] = json!("../../source");
                self.stack["services"]["db"]["image"] = json!("SANDBOX-built");
            }
            Change::Secret => {
                self.set("env_command", json!(["cat", self.sandbox.root().join("secret.env")]));
                self.set("env_check_every", "1h");
                self.stack["services"]["db"]["environment"]["SECRET"] = json!("${SECRET:-}");
            }
            Change::Sealed => {
                self.set(
                    "decrypt_command",
                    Tool::Age.install(&self.sandbox).expect("age").command(),
                );
                self.set("decrypt_files", true);
                self.stack["services"]["db"]["secrets"] = json!(["pw"]);
                self.stack["secrets"] = json!({ "pw": { "file": "../../password" } });
            }
            Change::AllData => self.set("snapshot", true),
            Change::Overridden => self.stack["services"]["db"]["entrypoint"] = json!(["false"]),
            Change::GitTag | Change::MovedTag | Change::Variable | Change::File => {}
        }
        if self.cell.state == State::SharedFile {
            let script = PROGRAM.replace(">>/data/log", "").replace(">>/ledger/starts", "");
            let mut reader = compose_service(&script);
            reader["volumes"] = json!(["../../conf:/conf:ro", "../../../ledger/other:/ledger:ro"]);
            let stack = json!({ "name": "SANDBOX-other", "services": { "reader": reader } });
            shell(
                &self.sandbox,
                &format!("mkdir ledger/other; echo '*{NEW}*' >ledger/other/fails"),
            );
            self.write_in_git("apps/other/compose.yaml", &stack.to_string());
        }
    }

    /// Gives the host an untracked file without which the stand-in does not work, if the change has one.
    fn add_own_file(&self) {
        if self.cell.change == Change::Overridden {
            self.sandbox.host_pull();
            let file = self.sandbox.host.join("apps/shop/compose.override.yaml");
            fs::write(file, "services: {db: {entrypoint: [busybox, env]}}").expect("a file");
            self.compose("up -d");
        }
    }

    /// Makes [`OLD`] or [`NEW`] the target. A new image is a major version.
    pub fn push_version(&mut self, value: &'static str) {
        self.target = value;
        let major = if value == OLD { "1.0" } else { "2.0" };
        let db = &mut self.stack["services"][self.db];
        match self.cell.change {
            Change::GitTag | Change::MovedTag | Change::AllData => {
                let tag = if self.cell.change == Change::MovedTag { "latest" } else { major };
                self.sandbox.publish_version(&format!("db:{tag}"), major);
                db["image"] = json!(format!("IMAGES/db:{tag}"));
            }
            Change::Build | Change::StatelessBuild => {
                let label = format!("LABEL org.opencontainers.image.version={major}");
                let dockerfile = format!("FROM IMAGES/side:1\nCOPY VERSION /\n{label}\n");
                self.write_in_git("source/Dockerfile", &dockerfile);
                self.write_in_git("source/VERSION", value.trim_matches(['<', '>']));
            }
            Change::Variable | Change::Overridden => db["environment"]["VARIABLE"] = json!(value),
            Change::File => self.write_in_git("conf", value),
            Change::Secret => self.sandbox.write("secret.env", &format!("SECRET='{value}'\n")),
            Change::Sealed => {
                let sealed = Tool::Age.seal(&self.sandbox, &format!("PW={value}\n"));
                self.write_in_git("password", &sealed);
            }
        }
        self.write_in_git("README", value);
        self.push();
    }

    pub fn push(&self) {
        let path = format!("apps/{}/compose.yaml", self.folder);
        self.sandbox.commit(&[(&path, &format!("{:#}", self.stack))], "Change the stack");
    }

    pub fn write_in_git(&self, path: &str, content: &str) {
        let path = self.sandbox.root().join("author").join(path);
        fs::create_dir_all(path.parent().expect("a parent")).expect("a folder");
        fs::write(path, self.sandbox.fill(content)).expect("a file");
    }

    /// Sets a field of the entry in renew.json.
    pub fn set(&self, field: &str, value: impl Into<Value>) {
        self.sandbox.amend_config(|config| config["services"][0][field] = value.into());
    }

    /// Types a command. If that ends a run with `ok` or `changed`, the stand-in must have the target.
    pub fn renew(&self, line: &str) -> Output {
        let words: Vec<&str> = line.split_whitespace().collect();
        let output = self.typed(&format!("renew {line}"), self.sandbox.renew_command(&words, &[]));
        let says = |result| output.stdout.contains(&format!("{}: {result}", self.folder));
        let is_in_order = match words[0] {
            "status" => self.is_ok(),
            // From a script, a run prints nothing unless it has news.
            "sync" | "retry" | "follow" if output.stdout.is_empty() && !self.has_daemon() => {
                self.is_ok()
            }
            _ => says("ok") || says("changed"),
        };
        // `image_min_age` exempts the image, so a run that has done other work is `changed`.
        let is_exempt = self.cell.state == State::TooNew && self.answer() == Some(OLD);
        // A commit that has not arrived is no target yet.
        let is_exempt = is_exempt || self.download.is_some() && self.answer() == Some(OLD);
        self.check(
            !is_in_order || is_exempt || self.answer() == Some(self.target),
            "`ok` must mean that the target runs",
        );
        output
    }

    fn is_ok(&self) -> bool {
        let status = self.sandbox.renew(["status", self.folder, "--json"]).json();
        status["services"][0]["state"] == "ok"
    }

    /// A typed sync may find its service busy then, and the status is that of an earlier run.
    fn has_daemon(&self) -> bool {
        self.sandbox.state().join("renew.sock").exists()
    }

    /// Asks the stand-in for its version. `None` unless it has what it was started with, and no ciphertext.
    fn answer(&self) -> Option<&'static str> {
        let version = self.version()?;
        let script = "echo $VARIABLE $SECRET $(cat /conf /run/secrets/pw)";
        let seen = self.sandbox.try_docker(["exec", self.running().first()?, "sh", "-c", script]);
        let has_new_value = version == NEW && !self.cell.change.is_image();
        let is_whole = seen.stdout.contains(NEW) == has_new_value && !seen.stdout.contains("ENC[");
        is_whole.then_some(version)
    }

    /// Returns true if each container of the stand-in sees something in its mounted file.
    pub fn has_whole_file(&self) -> bool {
        let sees = |id: &String| self.sandbox.try_docker(["exec", id, "sh", "-c", "[ -s /conf ]"]);
        self.cell.event != Event::TornFile || self.running().iter().all(|id| sees(id).code == 0)
    }

    /// Runs compose in the stack's folder, as a backup script would.
    pub fn compose(&self, line: &str) {
        self.compose_with(self.sandbox.real_compose(), line);
    }

    pub fn compose_with(&self, plugin: &Path, line: &str) {
        let mut compose = Command::new(plugin);
        let mut folders =
            [self.folder, "shop"].map(|name| self.sandbox.host.join("apps").join(name));
        folders.sort_by_key(|folder| !folder.join("compose.yaml").exists());
        compose.current_dir(&folders[0]).args(line.split(' '));
        let output = self.typed(&format!("docker compose {line}"), compose);
        // That commit fails at a clean checkout too.
        let lacks_volume =
            self.cell.state == State::Preflight && output.stderr.contains("external volume");
        self.check(output.code == 0 || lacks_volume, "compose by hand must succeed");
    }

    fn typed(&self, line: &str, command: Command) -> Output {
        let output = run(command);
        let Output { code, stdout, stderr, .. } = &output;
        *self.transcript.borrow_mut() += &format!("$ {line}\n{stderr}{stdout}(exit code {code})\n");
        output
    }

    /// The ids of the stand-in's containers that run, under either name.
    pub fn running(&self) -> Vec<String> {
        let mut containers = self.sandbox.containers();
        containers.retain(|one| one["Config"]["Labels"]["stand-in"].is_string());
        containers.retain(|one| one["State"]["Running"] == true);
        containers.iter().map(|one| text(one, "/Id")[..12].to_owned()).collect()
    }

    /// The lines of the ledger, once each running container has written its own.
    pub fn starts(&self) -> Vec<String> {
        wait_for("the stand-in to note its start", 120, || {
            let running = self.running();
            let ledger = self.ledger.text();
            let is_whole = running.iter().all(|id| ledger.contains(id));
            is_whole.then(|| ledger.lines().map(str::to_owned).collect())
        })
    }

    /// [`OLD`] or [`NEW`], if exactly one container of the stand-in runs.
    pub fn version(&self) -> Option<&'static str> {
        let [id] = &self.running()[..] else { return None };
        let line = self.starts().into_iter().rfind(|line| line.starts_with(id))?;
        Some(if line.contains(NEW) { NEW } else { OLD })
    }

    /// Returns true if the disk has a copy of the data that only the old version has written.
    pub fn has_snapshot(&self) -> bool {
        let status = self.sandbox.renew(["status", self.folder, "--json"]).json();
        let mut copies = status["services"][0]["data"].as_array().into_iter().flatten();
        copies.any(|copy| {
            let log = fs::read_to_string(format!("{}/log", text(copy, "/path")));
            log.is_ok_and(|log| !log.contains(NEW))
        })
    }

    #[track_caller]
    pub fn check(&self, holds: bool, promise: &str) {
        assert!(
            holds,
            "{}: {promise}\n{}{:#?}",
            self.cell,
            self.transcript.borrow(),
            self.starts()
        );
    }
}

fn stack(sandbox: &Sandbox, Cell { state, change, .. }: Cell) -> Value {
    let database =
        if state == State::Unmounted { r"printf 'SQLite format 3\0' >/own.db; " } else { "" };
    let mut db = compose_service(&format!("{database}{PROGRAM}"));
    let ledger = format!("{}/ledger:/ledger:ro", sandbox.root().display());
    let mode = if change == Change::StatelessBuild { "ro" } else { "rw" };
    let [cache, data] = ["cache", "data"].map(|name| format!("{name}:/{name}:{mode}"));
    db["volumes"] = json!([cache, data, "../../conf:/conf:ro", ledger]);
    db["environment"] = json!({ "VARIABLE": OLD });
    let has_backup = (state == State::Backup).to_string();
    db["labels"] = json!({ "stand-in": "", "docker-volume-backup.stop-during-backup": has_backup });
    let mut services = json!({ "db": db, "side": compose_service("exec sleep 9999") });
    if state == State::Job {
        services["job"] = compose_service("while [ -e /ledger/busy ]; do sleep 0.3; done");
        services["job"]["volumes"] = json!(["data:/data", ledger]);
        services["job"]["healthcheck"] = json!({ "disable": true });
    }
    json!({ "name": "SANDBOX", "services": services, "volumes": { "data": {}, "cache": {} } })
}

pub fn compose_service(script: &str) -> Value {
    json!({
        "image": "IMAGES/side:1",
        "network_mode": "none",
        // With a health check it is no one-shot, and this one costs nothing.
        "healthcheck": { "test": ["NONE"] },
        "stop_grace_period": "0s",
        "command": ["sh", "-c", script.replace('$', "$$")],
    })
}
