//! A run that finds what the one before found: it writes nothing, says nothing, and ends with the same
//! code.

use std::fs;
use std::net::TcpListener;

use serde_json::{Value, json};

use crate::support::{Sandbox, free_address};

/// How a change comes to nothing: the service, what its configuration has more, its compose service before
/// and after.
type Case<'c> = (&'c str, Value, String, String);

/// What runs on and is not well.
const SICK: &str =
    "    healthcheck: {test: [CMD, cat, /nope], interval: 1s, timeout: 9s, retries: 1}";

/// One compose service without a network of its own: there are few addresses for those.
fn stack(more: &str) -> String {
    format!(
        "services:\n  web:\n    image: IMAGES/web:1\n    init: true\n    network_mode: none\n    \
         volumes: [\"./conf:/conf:ro\"]\n{more}"
    )
}

/// All the ways for a change to wait that a person has to know of, each in a service of its own.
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
        // Not one that ends: its restarts would be changes between two looks at it.
        ("kept", json!({ "on_failure": "keep" }), plain(), with(SICK)),
    ]
}

/// Somebody pushes all services, as they are before or after; with that a file comes, and one goes.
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
fn the_same_trouble_again_writes_nothing() {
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
    // What was undone waits now, and what was not to be had is asked for less often.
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
    assert!(silent.stdout.is_empty() && silent.stderr.is_empty(), "all was said\n{silent}");
    // A person gets the whole answer, and a plan says the same.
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
