//! Random histories of ordinary commits, on a host that `init` has taken over.
//!
//! A seed draws the commits that are pushed before `init`, those after it, the runs that are killed,
//! and the moments at which the server ends with 0. A second project follows the commits by
//! `docker compose up -d --build --remove-orphans`, and renew's containers must have the same.

use std::collections::BTreeMap;

use serde_json::json;

use crate::fixtures::shell;
use crate::support::{Random, Sandbox, label, text};

/// It ends with 0 at TERM, as servers do.
const SERVER: &str = "trap 'exit 0' TERM; busybox httpd -p 80 -h /; sleep 100000 & wait";
/// The commits of a history after its first approval.
const N_STEPS: usize = 4;
/// Together these have every edit before `init` and after it, with kills and ends of the server.
const SEEDS: [u64; 3] = [1, 8, 13];

/// What an ordinary commit changes.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Edit {
    /// The sources of the server, which is built.
    Code,
    /// A variable of the server, in an override.
    Override,
    /// A variable of the job.
    Job,
    /// `admin` leaves or comes back.
    Admin,
    /// The profile of `tool` is set or taken away.
    Profile,
}

const EDITS: [Edit; 5] = [Edit::Code, Edit::Override, Edit::Job, Edit::Admin, Edit::Profile];

/// The edits that git has, the oldest first.
#[derive(Debug, Default)]
struct History(Vec<Edit>);

impl History {
    fn count(&self, edit: Edit) -> usize {
        self.0.iter().filter(|it| **it == edit).count()
    }

    fn has_tool(&self) -> bool {
        self.count(Edit::Profile).is_multiple_of(2)
    }

    fn push(&self, sandbox: &Sandbox) {
        let plain = json!({ "image": "IMAGES/base:1", "network_mode": "none" });
        let mut services = json!({
            "server": { "build": "./code", "command": ["sh", "-c", SERVER] },
            "job": plain,
            "tool": plain,
        });
        services["job"]["command"] = json!(["true"]);
        services["job"]["restart"] = json!("no");
        services["job"]["environment"] = json!([format!("LEVEL={}", self.count(Edit::Job))]);
        if self.count(Edit::Admin).is_multiple_of(2) {
            services["admin"] = plain;
        }
        if !self.has_tool() {
            services["tool"]["profiles"] = json!(["off"]);
        }
        let stack = format!("{:#}", json!({ "services": services }));
        let (code, level) = (self.count(Edit::Code).to_string(), self.count(Edit::Override));
        let more = format!("services: {{server: {{environment: [LEVEL={level}]}}}}\n");
        let mut files = vec![
            ("compose.yaml", stack.as_str()),
            ("code/Dockerfile", "FROM IMAGES/base:1\nCOPY version /\n"),
            ("code/version", &code),
        ];
        files.extend((level > 0).then_some(("compose.override.yaml", more.as_str())));
        sandbox.commit(&files, &format!("{:?}", self.0.last()));
    }

    /// Fails unless the host is green, and as compose leaves it. Only a profile that is off differs,
    /// since compose leaves its container.
    fn assert_deployed(&self, sandbox: &Sandbox) {
        let by_hand =
            "-p SANDBOX-hand --project-directory ../author up -d --build --remove-orphans";
        sandbox.compose_with_plugins(&sandbox.fill(by_hand), &[]);
        sandbox.docker(["wait", &sandbox.fill("SANDBOX-hand-job-1")]);
        let mut expected = described(sandbox, "SANDBOX-hand");
        expected.retain(|name, _| name != "tool" || self.has_tool());
        assert_eq!(described(sandbox, "SANDBOX"), expected, "{self:?}");
        sandbox.renew(["wait", "--timeout", "5s"]).expect(0);
    }
}

/// The state, the variable and the code of each compose service of a project.
fn described(sandbox: &Sandbox, project: &str) -> BTreeMap<String, String> {
    let (project, mut found) = (sandbox.fill(project), BTreeMap::new());
    for one in sandbox.containers() {
        if label(&one, "com.docker.compose.project") != Some(&project) {
            continue;
        }
        let name = label(&one, "com.docker.compose.service").expect("a name").to_owned();
        let variables = one["Config"]["Env"].as_array().into_iter().flatten();
        let level = variables.filter_map(|it| it.as_str()).find(|it| it.starts_with("LEVEL="));
        let state = text(&one, "/State/Status");
        let code = (name == "server" && state == "running")
            .then(|| sandbox.docker(["exec", text(&one, "/Id"), "cat", "/version"]));
        found.insert(name, format!("{state} {level:?} {code:?}"));
    }
    found
}

fn start_of_job(sandbox: &Sandbox) -> String {
    sandbox.docker(["inspect", "-f", "{{.State.StartedAt}}", &sandbox.fill("SANDBOX-job-1")])
}

fn run_history(seed: u64) {
    let Some(sandbox) = Sandbox::open() else { return };
    let (mut random, mut history) = (Random(seed), History::default());
    sandbox.publish("base:1");
    history.push(&sandbox);
    sandbox.host_pull();
    sandbox.compose_with_plugins("up -d --build", &[]);
    sandbox.docker(["wait", &sandbox.fill("SANDBOX-job-1")]);

    // No edit comes twice, since the second could undo the first.
    let mut edits = EDITS.to_vec();
    for _ in 0..=random.below(3) {
        history.0.push(edits.swap_remove(random.below(edits.len())));
        history.push(&sandbox);
    }
    eprintln!("seed {seed}: before init, {history:?}");
    let before = described(&sandbox, "SANDBOX");
    shell(&sandbox, "rm renew.json; cd SANDBOX; \"$@\" init -c ../renew.json");
    sandbox.amend_config(|config| config["defaults"]["verify"] = json!({ "soak": "2s" }));
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(described(&sandbox, "SANDBOX"), before, "nothing changes before the approval");
    assert_ne!(sandbox.renew(["wait", "--timeout", "1s"]).code, 0, "what waits is not green");
    sandbox.renew(["approve", &sandbox.id]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    history.assert_deployed(&sandbox);

    for _ in 0..N_STEPS {
        let edit = random.of(&EDITS);
        let (is_killed, does_server_end) = (random.below(3) == 0, random.below(3) == 0);
        eprintln!("seed {seed}: {edit:?}, killed: {is_killed}, server ends: {does_server_end}");
        let job = start_of_job(&sandbox);
        if does_server_end {
            let server = sandbox.fill("SANDBOX-server-1");
            sandbox.try_docker(["exec", &server, "sh", "-c", "kill 1"]);
            assert_eq!(sandbox.docker(["wait", &server]), "0");
        }
        history.0.push(edit);
        history.push(&sandbox);
        // A mere removal has no `up`.
        let is_toggle = matches!(edit, Edit::Admin | Edit::Profile);
        if is_killed && (!is_toggle || history.count(edit).is_multiple_of(2)) {
            sandbox.kill_before_up(["sync"]);
        }
        sandbox.renew(["sync"]).expect(0);
        history.assert_deployed(&sandbox);
        let has_run = start_of_job(&sandbox) != job;
        assert_eq!(has_run, edit == Edit::Job, "a job runs once for each of its versions");
    }
}

#[test]
fn after_one_approval_every_commit_runs_as_with_compose_by_hand() {
    let number = |name| std::env::var(name).ok()?.parse::<u64>().ok();
    match (number("SEED"), number("SEEDS")) {
        (None, None) => SEEDS.into_iter().for_each(run_history),
        (first, count) => {
            let first = first.unwrap_or(1);
            (first..first + count.unwrap_or(1)).for_each(run_history);
        }
    }
}
