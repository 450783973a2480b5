//! A compose service among others: what happens to it for want of another, or by a person's hand, is no
//! judgement on it.

use serde_json::json;

use crate::rollback::failure_isolation::{stack, who_has};
use crate::support::{Sandbox, free_address, wait_for};

fn host(images: &[&str], stack: &str) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    for image in images {
        sandbox.publish(image);
    }
    sandbox.commit(&[("compose.yaml", stack)], "Begin");
    sandbox.plan_then_sync(0);
    Some(sandbox)
}

/// Comes up the first two times, then at its fifth try; ends with 1 when it is told to.
const NEEDY: &str = "\
services:
  db:
    image: IMAGES/db:1
    stop_grace_period: 1s
  web:
    image: IMAGES/web:1
    restart: always
    stop_grace_period: 5s
    command:
      - /bin/sh
      - -c
      - >-
        trap 'exit 1' TERM; echo >>/starts; n=$$(wc -l </starts);
        [ $$n -le 2 ] || [ $$n -gt 6 ] || exit 1; sleep 100000 & wait
";

#[test]
fn a_person_may_stop_and_restart_what_has_just_changed() {
    let Some(sandbox) = host(&["db:1", "web:1", "web:2"], NEEDY) else { return };
    sandbox.commit(&[("compose.yaml", &NEEDY.replace("web:1", "web:2"))], "A good release");
    sandbox.plan_then_sync(0);
    let before = sandbox.ids();
    sandbox.compose(["stop", "web"]);
    assert_eq!(sandbox.the("web")["State"]["ExitCode"], 1);
    let run = sandbox.renew(["sync", "--json"]);
    assert!(!run.stdout.contains("rolled_back"), "{run}");
    sandbox.only_changed(&before, &[]);
    sandbox.compose(["restart", "db", "web"]);
    wait_for("web to have found its feet", 300, || {
        let web = sandbox.the("web");
        let restarts = web["RestartCount"].as_u64().is_some_and(|count| count >= 4);
        (restarts && web["State"]["Status"] == "running").then_some(())
    });
    let run = sandbox.renew(["sync", "--json"]);
    assert!(!run.stdout.contains("rolled_back"), "{run}");
    sandbox.only_changed(&before, &[]);
}

const MIGRATED: &str = "\
services:
  migrate:
    image: IMAGES/tool:1
    command: [\"true\"]
  web:
    image: IMAGES/web:1
    depends_on: {migrate: {condition: service_completed_successfully}}
";

/// The second push changes only web, and the schema is still the old one.
#[test]
fn nothing_goes_on_without_a_migration_that_failed_before() {
    let Some(sandbox) = host(&["tool:1", "web:1", "web:2"], MIGRATED) else { return };
    let before = sandbox.ids();
    let next = MIGRATED.replace("\"true\"", "\"false\"").replace("web:1", "web:2");
    for (what, more) in [("It fails", ""), ("One line more", "    environment: {MORE: \"1\"}\n")] {
        sandbox.commit(&[("compose.yaml", &format!("{next}{more}"))], what);
        let run = sandbox.renew(["sync"]).expect(2);
        assert_eq!(sandbox.ids()["web"], before["web"], "{what}\n{run}");
    }
    let good = next.replace("\"false\"", "\"true\", \"again\"");
    sandbox.commit(&[("compose.yaml", &good)], "It is mended");
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.version("web").starts_with("web:2"));
}

const SHARED: &str = "\
services:
  a-client:
    image: IMAGES/web:1
    network_mode: service:vpn
    restart: always
  vpn:
    image: IMAGES/db:1
    restart: always
";

#[test]
fn who_fails_with_its_parent_gets_its_change_once_that_is_mended() {
    let Some(sandbox) = host(&["db:1", "web:1", "web:2"], SHARED) else { return };
    let next = SHARED.replace("web:1", "web:2");
    sandbox.commit(&[("compose.yaml", &format!("{next}    command: [\"false\"]\n"))], "It dies");
    let run = sandbox.renew(["sync", "--json"]).expect(2);
    let message = run.json()["services"][0]["error"]["message"].to_string();
    assert!(message.starts_with("\"vpn "), "{run}");
    assert!(sandbox.version("a-client").starts_with("web:1"), "{run}");
    let mended = format!("{next}    environment: {{MENDED: \"1\"}}\n");
    sandbox.commit(&[("compose.yaml", &mended)], "It is mended");
    let run = sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.version("a-client").starts_with("web:2"), "{run}");
    // On a host without an earlier release nothing goes back, and the same one is named.
    sandbox.compose(["down", "-t", "0"]);
    std::fs::remove_dir_all(sandbox.state()).expect("the state");
    sandbox
        .commit(&[("compose.yaml", &format!("{next}    command: [\"/nope\"]\n"))], "From nothing");
    sandbox.config(json!([{ "name": "app", "compose_files": ["compose.yaml"] }]));
    let run = sandbox.renew(["sync", "--json"]).expect(2);
    let message = run.json()["services"][0]["error"]["message"].to_string();
    assert!(message.starts_with("\"vpn "), "{run}");
}

/// Started by hand, from a tag that has moved to an image that dies.
#[test]
fn the_first_sync_can_go_back_to_what_ran_before_it() {
    let main = "read v </VERSION; case $$v in *3) exit 3;; esac; sleep 100000";
    let stack = format!(
        "services:\n  db:\n    image: IMAGES/db:1\n  web:\n    image: IMAGES/web:1\n    command: [\"/bin/sh\", \"-c\", \"{main}\"]\n"
    );
    for db in ["db:1", "db:2"] {
        let Some(sandbox) = Sandbox::open() else { return };
        sandbox.publish("db:1");
        sandbox.publish("web:1");
        sandbox.commit(&[("compose.yaml", &stack)], "Begin");
        sandbox.host_pull();
        sandbox.compose(["up", "-d"]);
        sandbox.publish("web:1");
        sandbox.publish("db:2");
        let next = format!("{}# Next\n", stack.replace("db:1", db));
        sandbox.commit(&[("compose.yaml", &next)], "Next");
        let run = sandbox.renew(["sync"]).expect(2);
        assert_eq!(sandbox.version("web"), "web:1 push 2", "{run}");
        assert!(sandbox.version("db").starts_with("db:1"), "{run}");
        let after = sandbox.ids();
        sandbox.renew(["sync"]).expect(2);
        sandbox.only_changed(&after, &[]);
        sandbox.publish("web:1");
        sandbox.renew(["sync"]).expect(0);
        assert_eq!(sandbox.version("web"), "web:1 push 5");
        // All that ran is part of the first release: nobody goes with it.
        if db == "db:1" {
            let before = sandbox.ids();
            sandbox.renew(["rollback", "app"]).expect(0);
            sandbox.renew(["sync"]).expect(0);
            assert_eq!(sandbox.version("web"), "web:1 push 2");
            sandbox.only_changed(&before, &["web"]);
        }
    }
}

/// web is in quarantine, and something else of the push that gave it the port changes.
#[test]
fn a_port_stays_while_its_taker_is_in_quarantine() {
    let port = free_address().to_string();
    let a = |port: &str, more: &str| stack(&[("a", port, "", more)]);
    let with = |a: &str, more: &str| {
        format!("{a}  c:\n    image: IMAGES/web:1\n    environment: {{C: \"{more}\"}}\n")
    };
    let Some(sandbox) = host(&["web:1"], &with(&a(&port, ""), "1")) else { return };
    let web = format!("  web:\n    image: IMAGES/web:1\n    ports: [\"{port}:80\"]\n");
    let bad = format!("{web}    command: [\"false\"]\n");
    for (what, a, c) in
        [("It moves", a("", ""), "1"), ("More", a("", "environment: {A: \"1\"}"), "2")]
    {
        sandbox.commit(&[("compose.yaml", &format!("{}{bad}", with(&a, c)))], what);
        let run = sandbox.renew(["sync"]).expect(2);
        assert_eq!(who_has(&sandbox, &port), "a", "{what}\n{run}");
        assert!(sandbox.has_env("c", &format!("C={c}")), "{what}\n{run}");
    }
    sandbox.commit(&[("compose.yaml", &format!("{}{web}", with(&a("", ""), "2")))], "Mended");
    let run = sandbox.renew(["sync"]).expect(0);
    assert_eq!(who_has(&sandbox, &port), "web", "{run}");
}

/// Its definition changes in the same commit, and nothing is made anew only to go.
#[test]
fn who_is_scaled_to_nothing_goes_whatever_else_changes() {
    let stack = "services:\n  db: {image: IMAGES/db:1}\n  web: {image: IMAGES/web:1}\n";
    let Some(sandbox) = host(&["db:1", "web:1"], stack) else { return };
    let none = stack.replace("web:1}", "web:1, scale: 0, environment: {A: \"1\"}}");
    sandbox.commit(&[("compose.yaml", &none)], "None of it");
    sandbox.plan_then_sync(0);
    sandbox.runs(&["db"]);
    sandbox.settled();
    // The first one of it is bad: there were none before.
    let bad = none.replace("scale: 0", "scale: 1, command: [\"false\"]");
    sandbox.commit(&[("compose.yaml", &bad)], "A bad one");
    let run = sandbox.renew(["sync", "--json"]).expect(2);
    assert!(run.stdout.contains("rolled_back"), "{run}");
    sandbox.runs(&["db"]);
}

/// web is sick while db is down, and a person took that down.
#[test]
fn a_release_is_not_undone_while_what_it_needs_is_down() {
    let check = "healthcheck: {test: [CMD-SHELL, \"[ ! -e /flag/down ]\"], interval: 1s, timeout: 10s, retries: 2}";
    let Some(sandbox) = Sandbox::open() else { return };
    for image in ["db:1", "web:1", "web:2"] {
        sandbox.publish(image);
    }
    std::fs::create_dir(sandbox.root().join("flag")).expect("a folder");
    let flag = sandbox.root().join("flag").display().to_string();
    let stack = format!(
        "services:\n  db: {{image: IMAGES/db:1}}\n  web:\n    image: IMAGES/web:1\n    {check}\n    volumes: [\"{flag}:/flag\"]\n"
    );
    for image in ["web:1", "web:2"] {
        sandbox.commit(&[("compose.yaml", &stack.replace("web:1", image))], image);
        sandbox.plan_then_sync(0);
    }
    let before = sandbox.ids();
    sandbox.compose(["stop", "db"]);
    sandbox.write("flag/down", "");
    wait_for("a sick web", 300, || {
        (sandbox.the("web")["State"]["Health"]["Status"] == "unhealthy").then_some(())
    });
    let run = sandbox.renew(["sync"]);
    assert!(!run.stderr.contains("rolling back") && !run.stderr.contains("probation"), "{run}");
    sandbox.only_changed(&before, &[]);
    sandbox.runs(&["db", "web"]);
}

/// web needs db, worker needs web. A release of web goes out and web falls sick. Who is to blame follows from
/// what else happened meanwhile.
#[test]
fn who_falls_sick_for_want_of_another_stays_and_who_drags_others_down_does_not() {
    let Some(sandbox) = Sandbox::open() else { return };
    for image in ["db:1", "web:1", "worker:1"] {
        sandbox.publish(image);
    }
    std::fs::create_dir(sandbox.root().join("flag")).expect("a folder");
    let stack = |release: usize, of_db: usize| {
        let check =
            "{test: [CMD-SHELL, \"[ ! -e /flag/down ]\"], interval: 1s, timeout: 10s, retries: 2}";
        let flag = sandbox.root().join("flag").display().to_string();
        format!(
            "services:\n  db:\n    image: IMAGES/db:1\n    labels: {{release: \"{of_db}\"}}\n  web:\n    \
             image: IMAGES/web:1\n    depends_on: [db]\n    healthcheck: {check}\n    volumes: [\"{flag}:/flag\"]\n    \
             labels: {{release: \"{release}\"}}\n  worker:\n    image: IMAGES/worker:1\n    depends_on: [web]\n    \
             command: [\"/bin/sh\", \"-c\", \"trap 'exit 1' USR1; sleep 100000 & wait\"]\n"
        )
    };
    sandbox.commit(&[("compose.yaml", &stack(0, 0))], "Begin");
    sandbox.plan_then_sync(0);
    let ways: [(&[&str], bool, bool); 5] = [
        (&["stop", "db"], false, false),
        (&["pause", "db"], false, false),
        (&["rm", "--stop", "--force", "db"], false, false),
        // db came with the same push.
        (&["restart", "db"], true, false),
        (&["kill", "--signal", "USR1", "worker"], false, true),
    ];
    for (at, (command, with_db, is_undone)) in ways.into_iter().enumerate() {
        let (release, before) = (at + 1, at);
        let of_db = if with_db { release } else { 0 };
        sandbox.commit(&[("compose.yaml", &stack(release, of_db))], "Another release");
        sandbox.renew(["sync"]).expect(0);
        sandbox.compose(command);
        sandbox.write("flag/down", "");
        wait_for("a sick web", 300, || {
            (sandbox.the("web")["State"]["Health"]["Status"] == "unhealthy").then_some(())
        });
        std::fs::remove_file(sandbox.root().join("flag/down")).expect("the flag");
        let run = sandbox.renew(["sync"]);
        let is = sandbox.the("web")["Config"]["Labels"]["release"].clone();
        let expected = if is_undone { before } else { release };
        assert_eq!(is, expected.to_string(), "{command:?}\n{run}");
        if command[0] == "pause" {
            sandbox.compose(["unpause", "db"]);
        }
        sandbox.renew(["sync"]);
    }
}
