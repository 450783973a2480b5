//! When compose or the engine refuses one compose service, the error names that one, and the others are
//! changed in the same run. Also covers the handover of ports, names and addresses within a stack.

use crate::fixtures::subnet;
use crate::handover::ports::{stack, who_has};
use crate::support::{Sandbox, free_address, text as text_at};

/// Three independent compose services. `b` is one extra line for the second.
fn three(level: usize, b: &str) -> String {
    let one = |name: &str, more: &str| {
        format!(
            "  {name}:\n    image: IMAGES/web:1\n    restart: unless-stopped\n    \
             environment: {{LEVEL: \"{level}\"}}\n{more}"
        )
    };
    let line = if b.is_empty() { String::new() } else { format!("    {b}\n") };
    format!("services:\n{}{}{}", one("a", ""), one("b", &line), one("c", ""))
}

/// Settings that compose or the engine refuses, each with a word expected in the error.
const REFUSED: [(&str, &str); 9] = [
    ("command: [/nope]", "/nope"),
    ("user: nobody-here", "nobody-here"),
    ("runtime: no-such", "no-such"),
    ("cpus: 4000", "CPU"),
    ("mem_limit: 1m", "memory"),
    ("cap_add: [NO_SUCH]", "NO_SUCH"),
    ("sysctls: {net.core.no_such: \"1\"}", "no_such"),
    ("working_dir: here", "here"),
    ("network_mode: \"container:no-such\"", "no-such"),
];

#[test]
fn a_refused_compose_service_does_not_hold_back_the_others() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    sandbox.commit(&[("compose.yaml", &three(0, ""))], "Three");
    sandbox.plan_then_sync(0);
    let mut was = sandbox.restorable_state("b");
    for (number, (line, word)) in REFUSED.iter().enumerate() {
        let level = number + 1;
        sandbox.commit(&[("compose.yaml", &three(level, line))], line);
        let run = sandbox.renew(["sync", "--json"]).expect(2);
        let told = format!("{line}\n{run}");
        for name in ["a", "c"] {
            assert!(sandbox.has_env(name, &format!("LEVEL={level}")), "{name}, {told}");
        }
        assert_eq!(sandbox.restorable_state("b"), was, "{told}");
        let error = &run.json()["services"][0]["error"];
        let message = error["message"].as_str().unwrap_or_default();
        assert!(message.starts_with("b ") && message.contains(word), "{told}");
        // The next run touches nothing, and `b` waits for another target.
        let after = sandbox.ids();
        let next = sandbox.renew(["sync"]).expect(2);
        sandbox.only_changed(&after, &[]);
        assert!(!next.stderr.contains("a,") && !next.stderr.contains("c waits"), "{next}");
        sandbox.commit(&[("compose.yaml", &three(level, ""))], "Without it");
        sandbox.renew(["sync"]).expect(0);
        sandbox.only_changed(&after, &["b"]);
        was = sandbox.restorable_state("b");
    }
    sandbox.settled();
}

/// Compose creates all networks and volumes of a file before it creates any container.
#[test]
fn a_network_or_volume_that_cannot_be_created_fails_only_its_users() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    sandbox.commit(&[("compose.yaml", &three(0, ""))], "Three");
    sandbox.plan_then_sync(0);
    let was = sandbox.restorable_state("b");
    for (level, section, line) in
        [(1, "networks", "networks: [extra]"), (2, "volumes", "volumes: ['extra:/extra']")]
    {
        let stack = format!("{}{section}:\n  extra: {{driver: no-such}}\n", three(level, line));
        sandbox.commit(&[("compose.yaml", &stack)], line);
        let run = sandbox.renew(["sync", "--json"]).expect(2);
        for name in ["a", "c"] {
            assert!(sandbox.has_env(name, &format!("LEVEL={level}")), "{name}, {line}\n{run}");
        }
        assert_eq!(sandbox.restorable_state("b"), was, "{line}\n{run}");
        let message = run.json()["services"][0]["error"]["message"].to_string();
        assert!(message.contains("b ") && message.contains("no-such"), "{line}\n{run}");
    }
}

#[test]
fn a_refused_compose_service_does_not_stop_the_others_on_a_first_deployment() {
    for (line, word) in [REFUSED[0], REFUSED[2]] {
        let Some(sandbox) = Sandbox::open() else { return };
        sandbox.publish("web:1");
        sandbox.commit(&[("compose.yaml", &three(1, line))], line);
        let run = sandbox.renew(["sync", "--json"]).expect(2);
        for name in ["a", "c"] {
            assert_eq!(sandbox.container(name)["State"]["Status"], "running", "{name}\n{run}");
        }
        let message = run.json()["services"][0]["error"]["message"].to_string();
        assert!(message.contains("b ") && message.contains(word), "{run}");
        let before = sandbox.ids();
        sandbox.commit(&[("compose.yaml", &three(1, ""))], "Without it");
        sandbox.renew(["sync"]).expect(0);
        sandbox.only_changed(&before, &["b"]);
    }
}

#[test]
fn ports_and_names_are_handed_over_in_one_run() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let [one, two, three] = [(), (), ()].map(|()| free_address().to_string());
    let (one, two, three) = (one.as_str(), two.as_str(), three.as_str());
    let steps = [
        ("begin", vec![("web", one, "x", ""), ("side", two, "y", "")], "web side -"),
        ("they swap", vec![("web", two, "x", ""), ("side", one, "y", "")], "side web -"),
        ("names too", vec![("web", one, "y", ""), ("side", two, "x", "")], "web side -"),
        (
            "a new one takes it",
            vec![("web", "", "y", ""), ("side", two, "x", ""), ("a", one, "", "")],
            "a side -",
        ),
        (
            "the old holder depends on the new one",
            vec![
                ("web", one, "y", ""),
                ("side", two, "x", ""),
                ("a", three, "", "depends_on: [web]"),
            ],
            "web side a",
        ),
        (
            "a ring",
            vec![
                ("web", two, "y", ""),
                ("side", three, "x", ""),
                ("a", one, "", "depends_on: [web]"),
            ],
            "a web side",
        ),
    ];
    for (what, services, expected) in &steps {
        sandbox.commit(&[("compose.yaml", &stack(services))], what);
        let run = sandbox.plan_then_sync(0);
        let has = |port| match who_has(&sandbox, port) {
            nobody if nobody.is_empty() => "-".to_owned(),
            who => who,
        };
        let found = [one, two, three].map(has).join(" ");
        assert_eq!(found, *expected, "{what}\n{}", run.output);
        for (name, _, container, _) in services.iter().filter(|one| !one.2.is_empty()) {
            let is = sandbox.container(name)["Name"].as_str().unwrap_or_default().to_owned();
            assert_eq!(is, sandbox.fill(&format!("/SANDBOX-{container}")), "{what}");
        }
        sandbox.settled();
    }

    // A port is not released for a compose service that cannot be created.
    let before = sandbox.ids();
    let missing = "pull_policy: missing".to_owned();
    let next = stack(&[
        ("web", "", "y", ""),
        ("side", three, "x", ""),
        ("a", one, "", "depends_on: [web]"),
        ("new", two, "", &missing),
    ]);
    let next =
        next.replace("  new:\n    image: IMAGES/web:1", "  new:\n    image: IMAGES/nowhere:1");
    sandbox.commit(&[("compose.yaml", &next)], "A taker without an image");
    sandbox.renew(["sync"]).expect(2);
    sandbox.only_changed(&before, &[]);
    assert_eq!(who_has(&sandbox, two), "web");

    // A swap of which one half fails is rolled back as a whole.
    let was = ["web", "side"].map(|name| sandbox.restorable_state(name));
    let bad =
        [("web", three, "y", ""), ("side", two, "x", ""), ("a", one, "", "depends_on: [web]")];
    let bad = stack(&bad).replace("while :; do echo side", "exit 3; while :; do echo side");
    sandbox.commit(&[("compose.yaml", &bad)], "A swap with a bad half");
    let run = sandbox.renew(["sync", "--json"]).expect(2);
    assert_eq!(run.json()["services"][0]["result"], "rolled_back", "{run}");
    assert_eq!(["web", "side"].map(|name| sandbox.restorable_state(name)), was, "{run}");
    assert_eq!([one, two, three].map(|port| who_has(&sandbox, port)).join(" "), "a web side");
}

#[test]
fn fixed_addresses_are_handed_over_in_one_run() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let net = subnet(&sandbox, 3);
    let end = |last: &str| match last {
        "" => "default: {}".to_owned(),
        last => format!("default: {{ipv4_address: {net}.{last}}}"),
    };
    for (what, [web, side, new], n_new) in [
        ("begin", ["5", "6", ""], 0),
        ("they swap", ["6", "5", ""], 0),
        ("a new one takes it", ["6", "7", "5"], 1),
        ("the old holder gets a dynamic address", ["", "7", "6"], 1),
        ("all are fixed again", ["5", "6", "7"], 1),
    ] {
        let of = |name: &str, last: &str| {
            format!(
                "  {name}:\n    image: IMAGES/web:1\n    restart: always\n    networks: {{{}}}\n",
                end(last)
            )
        };
        let new_one = if n_new == 1 { of("new", new) } else { String::new() };
        let text = format!(
            "services:\n{}{}{new_one}networks:\n  default: {{ipam: {{config: [{{subnet: {net}.0/24}}]}}}}\n",
            of("web", web),
            of("side", side),
        );
        sandbox.commit(&[("compose.yaml", &text)], what);
        let run = sandbox.plan_then_sync(0);
        for (name, last) in [("web", web), ("side", side), ("new", new)] {
            if last.is_empty() {
                continue;
            }
            let path = sandbox.fill("/NetworkSettings/Networks/SANDBOX_default/IPAddress");
            let found = sandbox.container(name);
            let is = text_at(&found, &path);
            assert_eq!(is, format!("{net}.{last}"), "{what}: {name}\n{}", run.output);
        }
        sandbox.settled();
    }
}
