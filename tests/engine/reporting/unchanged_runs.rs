//! A run that finds the same problems as the previous one writes nothing, prints nothing, and exits with the
//! same code.

use std::fs;
use std::net::TcpListener;

use serde_json::{Value, json};

use crate::support::{Sandbox, free_address};

/// A change that does not succeed: the name of the service, its extra settings in renew.json, and its stack
/// before and after.
type Case<'c> = (&'c str, Value, String, String);

/// A health check that fails while the container keeps running.
const SICK: &str =
    "    healthcheck: {test: [CMD, cat, /nope], interval: 1s, timeout: 9s, retries: 1}";

/// One compose service without a network of its own, since the engine has few subnets for those.
fn stack(more: &str) -> String {
    format!(
        "services:\n  web:\n    image: IMAGES/web:1\n    init: true\n    network_mode: none\n    \
         volumes: [\"./conf:/conf:ro\"]\n{more}"
    )
}

/// Each way in which a change fails or waits and has to be reported, in a service of its own.
fn cases(taken: &str) -> Vec<Case<'_>> {
    let plain = || stack("    restart: unless-stopped\n");
    let with = |line: &str| plain() + line + "\n";
    let none = || json!({});
    let data = |at: &str| plain().replace(":ro\"]", &format!(":ro\", \"./{at}:/data\"]"));
    let port = with("    ports: [\"PORT:80\"]").replace("PORT", taken);
    vec![
        ("undone", none(), plain(), with("    command: [sh, -c, exit 3]")),
        ("blocked", none(), plain(), port.replace("    network_mode: none\n", "")),
        ("lost", none(), plain(), plain().replace("web:1", "web:9")),
        ("unset", none(), plain(), with("    environment: {A: \"${NOPE}\"}")),
        ("refused", none(), data("one"), data("two")),
        ("observed", json!({ "mode": "observe" }), plain(), with("    labels: {a: b}")),
        ("held", none(), plain(), with("    labels: {a: b}")),
        // Unhealthy instead of crashing: restarts would make two runs differ.
        ("kept", json!({ "on_failure": "keep" }), plain(), with(SICK)),
    ]
}

/// Pushes the stacks of all cases, before or after the change. The change also adds a file and removes one.
fn push(sandbox: &Sandbox, cases: &[Case<'_>], after: bool) {
    let mut files = Vec::new();
    for (name, _, was, is) in cases {
        files.push((format!("{name}/compose.yaml"), if after { is } else { was }.clone()));
        files.push((format!("{name}/conf/rc"), format!("after: {after}\n")));
        files.push((format!("{name}/conf/{}", if after { "new" } else { "old" }), "\n".into()));
        if after {
            let old = sandbox.root().join("author").join(name).join("conf/old");
            fs::remove_file(old).expect("to remove a file");
        }
    }
    let files: Vec<(&str, &str)> =
        files.iter().map(|(path, text)| (path.as_str(), text.as_str())).collect();
    sandbox.commit(&files, "All of them");
}

#[test]
fn a_run_with_unchanged_problems_writes_and_prints_nothing() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let address = free_address();
    let _taken = TcpListener::bind(address).expect("a port");
    let taken = address.to_string();
    let cases = cases(&taken);
    let service = |(name, more, ..): &Case<'_>| {
        let mut one = json!({ "name": name, "compose_files": [format!("{name}/compose.yaml")],
            "compose_project_name": format!("SANDBOX-{name}") });
        let more = more.as_object().expect("an object").clone();
        one.as_object_mut().expect("an object").extend(more);
        one
    };
    sandbox.config(cases.iter().map(service).collect());
    push(&sandbox, &cases, false);
    sandbox.renew(["sync"]).expect(0);
    push(&sandbox, &cases, true);
    let first = sandbox.renew(["sync", "--json"]).expect(2);
    eprintln!("{first}");
    sandbox.renew(["rollback", "held"]).expect(0);
    // The rolled-back target is now quarantined, and the missing image gets a back-off.
    sandbox.renew(["sync", "--json"]).expect(2);
    let told = sandbox.renew(["sync"]).expect(2);
    for (name, ..) in cases.iter().filter(|(name, ..)| !["held", "observed"].contains(name)) {
        assert!(told.stderr.contains(name) || told.stdout.contains(name), "{name}\n{told}");
    }
    let mut silent = None;
    sandbox.writes_nothing(|| {
        silent = Some(sandbox.renew_with(["sync"], &[("RUST_LOG", "info")]).expect(2));
    });
    let silent = silent.expect("an answer");
    assert!(
        silent.stdout.is_empty() && silent.stderr.is_empty(),
        "nothing new to report\n{silent}"
    );
    // A terminal gets the full report, and a plan agrees with it.
    let typed = "script -qec \"$*\" /dev/null </dev/null";
    let typed = sandbox.renew_by_shell(typed, ["sync"]).expect(2);
    typed.shows(&["restarts over and over"]);
    let run = sandbox.plan_then_sync(2);
    let mut done = Vec::new();
    for service in &run.sync.services {
        let [web] = &service.actions[..] else { panic!("{service:#?}") };
        done.push(format!("{}: {} {}", service.name, web.action, web.reason));
    }
    assert_eq!(
        done,
        [
            "undone: none quarantined",
            "blocked: none blocked",
            "lost: none blocked",
            "unset: none blocked",
            "refused: none refused",
            "observed: none observed",
            "held: none held",
            "kept: none settled",
        ],
        "{}",
        run.output
    );
    let plan = sandbox.renew(["plan", "--exit-code"]).expect(0);
    assert!(plan.stdout.contains("0 recreate, 0 start, 0 remove. Nothing changed."), "{plan}");
}
