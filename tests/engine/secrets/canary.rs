//! The fixture and tables for the tests in `redaction.rs` and `redaction_errors.rs`. Stacks contain canary
//! secrets, which must not appear in renew's output, in its state, or in the arguments of a program that it
//! starts.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::secrets::sealed::Tool;
use crate::support::{Output, Sandbox};

/// A substring of every secret: plain, and in base64 at each of the three alignments.
const MARKS: [&str; 4] = ["c4n4ry", "YzRuNHJ5", "M0bjRye", "jNG40cn"];

/// The values of the secrets. `A` is a plain word, and `B` has the characters that need escaping.
const ENV_FILE: &str = "A=c4n4rya\n";
const DOT_ENV: &str = "B=\"one\\nc4n4ryb: 'two' \\\"three\\\" \\\\c4n4ryd\\$four/+ü\"\n";
/// The value of `B` after compose has parsed it.
const READ: &str = "one\nc4n4ryb: 'two' \"three\" \\c4n4ryd$four/+ü";

/// One way for a secret to end up in an error: the name of the case, the expected reason, extra lines for
/// `web`, and extra top-level lines of the compose file.
pub type Case = (&'static str, &'static str, &'static str, &'static str);

/// Stacks that compose rejects.
pub const REFUSED: &[Case] = &[
    ("port", "compose_config", "ports: ['${A}${B}:80']", ""),
    ("grace", "compose_config", "stop_grace_period: '${B}'", ""),
    ("memory", "compose_config", "mem_limit: '${A}'", ""),
    ("switch", "compose_config", "privileged: '${B}'", ""),
    ("interval", "compose_config", "healthcheck: {test: 'true', interval: '${A}'}", ""),
    ("depends", "compose_config", "depends_on: ['${A}']", ""),
    ("volume", "compose_config", "volumes: ['${A}:/data']", ""),
    ("network", "compose_config", "networks: ['${A}']", ""),
    ("secret", "compose_config", "secrets: ['${A}']", ""),
    ("shared", "compose_config", "ipc: 'service:${A}'", ""),
    ("file", "compose_env_file", "env_file: ['${A}.env']", ""),
];

/// Stacks that are blocked, cannot start, or fail after their start.
pub const BAD: &[Case] = &[
    ("image", "image_not_found", "image: 'IMAGES/${A}:1'", ""),
    ("reference", "image_reference", "image: '${A}::${A}'", ""),
    (
        "mount",
        "mount_missing",
        "volumes: [{type: bind, source: '/no/${A}', target: /x, bind: {create_host_path: false}}]",
        "",
    ),
    ("device", "device_missing", "devices: ['/dev/${A}:/dev/x']", ""),
    ("runtime", "runtime_missing", "runtime: '${A}'", ""),
    (
        "external",
        "volume_missing",
        "volumes: ['data:/data']",
        "volumes: {data: {name: 'SANDBOX-${A}', external: true}}",
    ),
    (
        "outside",
        "network_missing",
        "networks: [back]",
        "networks: {back: {name: 'SANDBOX-${A}', external: true}}",
    ),
    ("command", "cannot_start", "command: ['/${A}', '${B}']", ""),
    ("user", "cannot_start", "user: '${A}'", ""),
    // Prints its secrets in several encodings, and exits.
    (
        "dies",
        "exited",
        "command: [sh, -c, 'echo $$A; echo $$B; echo \"$$B\" | busybox base64; cat /run/secrets/*; exit 3']\n    \
         environment: {A: '${A}', B: '${B}'}\n    secrets: [f, e]",
        "secrets: {f: {file: ./secret.txt}, e: {environment: B}}",
    ),
    (
        "sick",
        "unhealthy",
        "healthcheck: {test: 'echo $$A; exit 1', interval: 1s, retries: 1}\n    environment: {A: '${A}'}",
        "",
    ),
];

/// A working stack with a secret wherever compose accepts one. `MOUNT` is a folder of the repository.
pub const GOOD: &str = "\
services:
  web:
    image: 'IMAGES/${A}/web:1'
    container_name: 'SANDBOX-${A}'
    hostname: '${A}'
    working_dir: '/${A}'
    env_file: [web.env]
    environment: {A: '${A}', B: '${B}', PORT: '8080'}
    labels: {a: '${A}', b: '${B}'}
    entrypoint: [sh, -c, 'trap \"exit 0\" TERM; sleep 100000 & wait', '${A}', '${B}']
    command: ['${A}', '${B}']
    healthcheck: {test: [CMD, 'true', '${A}', '${B}'], interval: 1s}
    volumes: ['./MOUNT${A}:/data']
    extra_hosts: ['${A}:127.0.0.1']
    networks: {default: {aliases: ['${A}']}}
    secrets: [f, e]
    configs: [c]
secrets: {f: {file: ./secret.txt}, e: {environment: B}}
configs: {c: {content: 'port: 8080 ${B}'}}
";

/// A sandbox, and all output that renew has printed in it.
pub struct Fixture {
    /// The host.
    pub sandbox: Sandbox,
    outputs: Vec<(String, String)>,
    gits: std::path::PathBuf,
    /// The program with which the variables are encrypted in git, if they are.
    tool: Option<Tool>,
}

impl Fixture {
    /// A sandbox with the env file and an image.
    pub fn open() -> Option<Fixture> {
        let sandbox = Sandbox::open()?;
        sandbox.publish("web:1");
        sandbox.write("app.env", ENV_FILE);
        let gits = sandbox.records_git_calls();
        Some(Fixture { sandbox, outputs: Vec::new(), gits, tool: None })
    }

    /// Moves all variables for [`Fixture::run_cases`] into an `encrypted_env`.
    pub fn encrypt_with(&mut self, tool: Tool) {
        self.sandbox.write("app.env", "");
        self.tool = Some(tool);
    }

    /// Pushes the compose file of the service `name`, with the files that hold its secrets.
    pub fn push(&self, name: &str, stack: &str) {
        let path = |file: &str| format!("{name}/{file}");
        let sealed = self.tool.map(|tool| tool.seal(&self.sandbox, &[ENV_FILE, DOT_ENV].concat()));
        let files = [
            (path("compose.yaml"), stack),
            sealed.as_deref().map_or((path(".env"), DOT_ENV), |text| (path(".env.sops"), text)),
            (path("web.env"), "C=c4n4ryc\n"),
            (path("secret.txt"), "c4n4rys\nand another c4n4ryt\n"),
        ];
        let files: Vec<(&str, &str)> =
            files.iter().map(|(path, text)| (path.as_str(), *text)).collect();
        self.sandbox.commit(&files, name);
    }

    /// Runs renew with debug logging, and records its output.
    #[track_caller]
    pub fn run<const N: usize>(&mut self, args: [&str; N]) -> Output {
        let output = self.sandbox.renew_with(args, &[("RUST_LOG", "debug")]);
        self.outputs.push((args.join(" "), format!("{}{}", output.stdout, output.stderr)));
        output
    }

    /// Plans and syncs.
    #[track_caller]
    pub fn plan_and_sync(&mut self) -> Value {
        self.run(["plan", "--json"]);
        self.run(["sync", "--json"]).json()
    }

    /// Runs every reporting command.
    #[track_caller]
    pub fn run_reports(&mut self, names: &[&str]) {
        self.run(["validate"]);
        self.run(["plan"]);
        self.run(["status"]);
        self.run(["status", "--json"]);
        self.run(["history"]);
        self.run(["history", "--json"]);
        for name in names {
            self.run(["why", name]);
        }
    }

    /// Deploys a stack for each case, and checks the reason of its error.
    #[track_caller]
    pub fn run_cases(&mut self, cases: &[Case]) {
        let names: Vec<&str> = cases.iter().map(|(name, ..)| *name).collect();
        let more = self.tool.map_or(
            json!({}),
            |tool| json!({ "decrypt_command": tool.command(), "encrypted_env": ".env.sops" }),
        );
        self.sandbox.config(names.iter().map(|name| service(name, &more)).collect());
        for (name, _, lines, more) in cases {
            let image = if lines.starts_with("image:") { "" } else { "image: IMAGES/web:1\n    " };
            let alone = if lines.contains("networks:") { "" } else { "\n    network_mode: none" };
            self.push(name, &format!("services:\n  web:\n    {image}{lines}{alone}\n{more}\n"));
        }
        let document = self.plan_and_sync();
        self.run_reports(&names);
        for (index, (name, reason, ..)) in cases.iter().enumerate() {
            let error = &document["services"][index]["error"];
            assert_eq!(error["reason"], *reason, "{name}: {error:#}");
        }
        // Once more in plain text, as if the errors were new.
        self.sandbox.forget_reported();
        let plain = self.run(["sync"]);
        assert_ne!(plain.code, 0, "{plain}");
    }

    /// Fails if a secret is in the output, in a state file that holds no models, or in a program's arguments.
    #[track_caller]
    pub fn assert_nothing_leaked(&self) {
        let mut all = self.outputs.clone();
        collect(&self.sandbox.state(), &mut all);
        all.push(("an argument".to_owned(), format!("{:?}", self.sandbox.started())));
        all.push(("an argument of git".to_owned(), fs::read_to_string(&self.gits).expect("a log")));
        let found: Vec<String> = all.iter().flat_map(|(what, text)| leaks(what, text)).collect();
        assert!(found.is_empty(), "{}", found.join("\n"));
        assert!(
            all.len() > 10 && all.iter().any(|(what, _)| what.contains("history/")),
            "no state"
        );
    }
}

/// A service of `renew.json` whose stack is in a folder of its name.
pub fn service(name: &str, more: &Value) -> Value {
    let mut service = json!({
        "name": name,
        "compose_files": [format!("{name}/compose.yaml")],
        "compose_project_name": format!("SANDBOX-{name}"),
        "env_file": "app.env",
    });
    for (key, value) in more.as_object().into_iter().flatten() {
        service[key] = value.clone();
    }
    service
}

/// The parts of the state that are documented to hold resolved models, secrets included. The rest is
/// searched.
const MODELS: [&str; 4] = ["models", "cache", "releases", "last-good-config.json"];

/// Collects the texts of the state directory. Records hold the deployed definitions, so only their
/// user-visible fields are taken.
fn collect(place: &Path, all: &mut Vec<(String, String)>) {
    for entry in fs::read_dir(place).expect("a folder").flatten() {
        let (path, name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
        if MODELS.contains(&name.as_str()) {
            continue;
        }
        if path.is_dir() {
            collect(&path, all);
            continue;
        }
        let text = fs::read_to_string(&path).expect("a text");
        let shown = path.display().to_string();
        match shown.contains("/services/") {
            true => collect_messages(&serde_json::from_str(&text).expect("a record"), &shown, all),
            false => all.push((shown, text)),
        }
    }
}

fn collect_messages(record: &Value, path: &str, all: &mut Vec<(String, String)>) {
    for (key, value) in record.as_object().into_iter().flatten() {
        let is_shown =
            ["message", "resolution", "how", "local_url_answered"].contains(&key.as_str());
        if let (true, Some(text)) = (is_shown, value.as_str()) {
            all.push((format!("{key} in {path}"), text.to_owned()));
        }
        // Skips the definitions and the secrets that belong to them.
        if !["definition", "secrets"].contains(&key.as_str()) {
            value
                .as_array()
                .into_iter()
                .flatten()
                .chain([value])
                .for_each(|one| collect_messages(one, path, all));
        }
    }
}

/// Excerpts of a text around each secret in it.
fn leaks(what: &str, text: &str) -> Vec<String> {
    let around = |at: usize| {
        let from = (0..=at.saturating_sub(80)).rev().find(|at| text.is_char_boundary(*at));
        text[from.unwrap_or(0)..].chars().take(200).collect::<String>()
    };
    let marks = MARKS.iter().filter_map(|mark| text.find(mark));
    marks.map(|at| format!("--- {what}\n{}", around(at))).collect()
}

/// Whether the secrets reached the container. If they did not, a test would prove nothing.
pub fn has_secrets(container: &Value) -> bool {
    let env = container["Config"]["Env"].to_string();
    let read = Value::from(format!("B={READ}")).to_string();
    env.contains("A=c4n4rya") && env.contains("C=c4n4ryc") && env.contains(read.trim_matches('"'))
}
