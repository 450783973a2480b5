//! `validate`, `plan` and `doctor` on a host with many stacks, and the warnings that its owner has
//! acknowledged.

use serde_json::{Value, json};

use crate::support::{Output, Sandbox};

/// Longer than any column of a table that fits a terminal.
const STACK: &str = "a-stack-whose-name-is-far-too-long-for-any-column";

fn web(more: &str) -> String {
    format!("services:\n  web: {{image: 'IMAGES/web:1', {more}}}\n")
}

/// Both streams, wherever their lines are broken between words.
fn flat(output: &Output) -> String {
    let words = output.stdout.split_whitespace().chain(output.stderr.split_whitespace());
    words.collect::<Vec<_>>().join(" ")
}

#[test]
fn each_cause_is_told_once_and_a_plan_lists_what_changes() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let names: Vec<String> = (0..11).map(|n| format!("{STACK}-{n:02}")).collect();
    let file = |n: usize, name: &str| format!("SANDBOX-{}/{name}", names[n]);
    let networks = "networks: {proxy: {external: true, name: SANDBOX_proxy}}\n";
    let mut files: Vec<(String, String)> = Vec::new();
    for n in 0..11 {
        let text = match n {
            0..6 => web("networks: [proxy]") + networks,
            _ => web("network_mode: none, env_file: app.env"),
        };
        files.push((file(n, "compose.yaml"), text));
    }
    let commit = |files: &[(String, String)]| {
        sandbox.commit(&Vec::from_iter(files.iter().map(|(a, b)| (&**a, &**b))), "Stacks");
    };
    commit(&files);
    sandbox.host_pull();
    let service = |n: usize| json!({"name": names[n], "compose_files": [file(n, "compose.yaml")]});
    sandbox.config((0..11).map(service).collect());

    let validated = sandbox.renew(["validate"]).expect(0);
    assert!(validated.stdout.lines().count() <= 22, "a row each, and one schedule: {validated}");
    let plan = sandbox.renew(["plan"]).expect(1).shows(&["6 blocked, no plan for 5 of 11"]);
    let doctor = sandbox.renew(["doctor"]).expect(1).shows(&["fail external", "network_missing"]);
    for output in [&validated, &plan, &doctor] {
        assert!(names.iter().all(|name| flat(output).contains(name)), "whole names: {output}");
    }
    for output in [&plan, &doctor] {
        for remedy in [&sandbox.fill("docker network create SANDBOX_proxy"), "required: false"] {
            assert_eq!(flat(output).matches(remedy).count(), 1, "{remedy}: {output}");
        }
    }
    let verbose = sandbox.renew(["doctor", "--verbose"]).expect(1);
    assert_eq!(flat(&verbose).matches("required: false").count(), 5, "{verbose}");

    let mut mended: Vec<_> = (6..11).map(|n| (file(n, "app.env"), String::new())).collect();
    mended.push((file(0, "compose.yaml"), files[0].1.replace("external: true, ", "")));
    commit(&mended);
    sandbox.renew(["doctor"]).expect(0).shows(&["ok external"]);
    sandbox.renew(["sync"]).expect(0);
    commit(&[(file(7, "app.env"), "LEVEL=2".to_owned())]);
    let plan = sandbox.renew(["plan"]).expect(0);
    let row = plan.stdout.lines().find(|line| line.starts_with(&names[7]));
    assert!(row.is_some_and(|row| row.ends_with("changed: environment")), "one line: {plan}");
    assert_eq!(plan.stdout.lines().count(), 5, "{plan}");
    plan.shows(&["--verbose: 10 settled", "1 recreate, 0 start, 0 remove. Nothing changed."]);
    let verbose = sandbox.renew(["plan", "--verbose"]).expect(0);
    assert_eq!(verbose.stdout.matches("settled").count(), 10, "{verbose}");
}

#[test]
fn an_acknowledged_warning_is_silent_for_its_service_and_a_refusal_stays() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let stack =
        |access: &str| web(&format!("network_mode: none, volumes: ['../..:/host{access}']"));
    let read_only = stack(":ro");
    let files = ["SANDBOX-1/compose.yaml", "SANDBOX-2/compose.yaml"];
    sandbox.commit(&files.map(|file| (file, read_only.as_str())), "Two exporters");
    let config = |first: Value, second: Value| {
        sandbox.config(json!([
            { "name": "first", "compose_files": [files[0]], "acknowledge": first },
            { "name": "second", "compose_files": [files[1]], "acknowledge": second },
        ]));
    };
    let keys = json!(["exposes_repository", "state_mounted", "unchecked", "unit_missing"]);
    config(keys.clone(), json!([]));
    sandbox.renew(["sync"]).expect(0);
    for command in ["validate", "plan", "doctor", "status"] {
        let said = sandbox.renew([command]).expect(0).shows(&["second: ", "exposes_repository"]);
        for line in said.stdout.lines().filter(|line| !line.starts_with("ok ")) {
            assert!(!line.contains("first:") && !line.contains("first,"), "{said}");
        }
        assert!(!said.stdout.contains("unit_missing"), "it concerns the host: {said}");
    }

    config(keys.clone(), keys);
    for command in ["validate", "plan", "doctor", "status"] {
        let said = sandbox.renew([command, "--json"]).expect(0).stdout;
        assert!(!said.contains("exposes_repository") && !said.contains("state_mounted"), "{said}");
    }
    sandbox.commit(&[(files[0], &stack(""))], "Writable");
    sandbox.renew(["plan"]).expect(0).shows(&["exposes_repository", "1 refused"]);
    sandbox.plan_then_sync(3).result("first", "refused");
}
