//! Which compose service a failure is attributed to. A failure caused by a dependency or by an operator does
//! not count against the change.

use serde_json::json;

use crate::handover::ports::{stack, who_has};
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

/// `web` starts twice, crashes on the next four starts, and then stays up. It exits with 1 on SIGTERM.
const FLAKY: &str = "\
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
fn a_manual_stop_or_restart_in_probation_causes_no_rollback() {
    let Some(sandbox) = host(&["db:1", "web:1", "web:2"], FLAKY) else { return };
    sandbox.commit(&[("compose.yaml", &FLAKY.replace("web:1", "web:2"))], "A good release");
    sandbox.plan_then_sync(0);
    let before = sandbox.ids();
    sandbox.heal_all();
    sandbox.compose(["stop", "web"]);
    assert_eq!(sandbox.container("web")["State"]["ExitCode"], 1);
    let run = sandbox.renew(["sync", "--json"]).expect(0);
    assert_eq!(run.json()["services"][0]["result"], "changed", "web is healed\n{run}");
    sandbox.only_changed(&before, &[]);
    sandbox.compose(["restart", "db", "web"]);
    wait_for("web to stay up", 300, || {
        let web = sandbox.container("web");
        let restarts = web["RestartCount"].as_u64().is_some_and(|count| count >= 4);
        (restarts && web["State"]["Status"] == "running").then_some(())
    });
    // It counts as a crash loop until it has clearly outlived its last run.
    std::thread::sleep(std::time::Duration::from_secs(5));
    let run = sandbox.renew(["sync", "--json"]).expect(0);
    assert_eq!(run.json()["services"][0]["result"], "ok", "{run}");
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

/// The second push changes only `web`, and the schema is still the old one.
#[test]
fn a_dependent_is_not_changed_until_its_failed_migration_is_fixed() {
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
fn a_service_that_fails_with_its_network_parent_is_changed_once_the_parent_is_fixed() {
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
    // Without an earlier release there is no rollback, and the error still names the parent.
    sandbox.compose(["down", "-t", "0"]);
    std::fs::remove_dir_all(sandbox.state()).expect("the state");
    sandbox
        .commit(&[("compose.yaml", &format!("{next}    command: [\"/nope\"]\n"))], "From nothing");
    sandbox.config(json!([{ "name": "app", "compose_files": ["compose.yaml"] }]));
    let run = sandbox.renew(["sync", "--json"]).expect(2);
    let message = run.json()["services"][0]["error"]["message"].to_string();
    assert!(message.starts_with("\"vpn "), "{run}");
}

/// The stack is started by hand, and its tag then moves to an image that crashes.
#[test]
fn the_first_sync_can_roll_back_to_the_containers_that_ran_before_it() {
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
        // The first release has every container that ran, so a rollback to it removes none.
        if db == "db:1" {
            let before = sandbox.ids();
            sandbox.renew(["rollback", "app"]).expect(0);
            sandbox.renew(["sync"]).expect(0);
            assert_eq!(sandbox.version("web"), "web:1 push 2");
            sandbox.only_changed(&before, &["web"]);
        }
    }
}

/// A commit moves a port from `a` to `web`, which is quarantined. The next commit changes the others again.
#[test]
fn a_port_is_not_handed_over_to_a_quarantined_service() {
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

/// The definition changes in the same commit. The container is not recreated just to be removed.
#[test]
fn a_service_scaled_to_zero_is_removed_even_if_its_definition_changes() {
    let stack = "services:\n  db: {image: IMAGES/db:1}\n  web: {image: IMAGES/web:1}\n";
    let Some(sandbox) = host(&["db:1", "web:1"], stack) else { return };
    let none = stack.replace("web:1}", "web:1, scale: 0, environment: {A: \"1\"}}");
    sandbox.commit(&[("compose.yaml", &none)], "None of it");
    sandbox.plan_then_sync(0);
    sandbox.runs(&["db"]);
    sandbox.settled();
    // A bad first replica is rolled back to none.
    let bad = none.replace("scale: 0", "scale: 1, command: [\"false\"]");
    sandbox.commit(&[("compose.yaml", &bad)], "A bad one");
    let run = sandbox.renew(["sync", "--json"]).expect(2);
    assert!(run.stdout.contains("rolled_back"), "{run}");
    sandbox.runs(&["db"]);
}

/// `web` is unhealthy while `db` is down, and an operator stopped `db`.
#[test]
fn a_release_is_not_rolled_back_while_its_dependency_is_stopped() {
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
    sandbox.heal_all();
    sandbox.compose(["stop", "db"]);
    sandbox.write("flag/down", "");
    wait_for("an unhealthy web", 300, || {
        (sandbox.container("web")["State"]["Health"]["Status"] == "unhealthy").then_some(())
    });
    let run = sandbox.renew(["sync"]);
    assert!(!run.stderr.contains("rolling back") && !run.stderr.contains("probation"), "{run}");
    sandbox.only_changed(&before, &[]);
    sandbox.runs(&["db", "web"]);
}

/// `web` depends on `db`, and `worker` on `web`. A new release of `web` turns unhealthy. Whether it is rolled
/// back depends on what happened to the others meanwhile.
#[test]
fn an_unhealthy_release_is_excused_by_a_stopped_dependency_but_not_by_a_crashed_dependent() {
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
    sandbox.heal_all();
    let ways: [(&[&str], bool, bool); 5] = [
        (&["stop", "db"], false, false),
        (&["pause", "db"], false, false),
        (&["rm", "--stop", "--force", "db"], false, false),
        // `db` changed in the same commit.
        (&["restart", "db"], true, false),
        (&["kill", "--signal", "USR1", "worker"], false, true),
    ];
    for (at, (command, with_db, is_rolled_back)) in ways.into_iter().enumerate() {
        let (release, before) = (at + 1, at);
        let of_db = if with_db { release } else { 0 };
        sandbox.commit(&[("compose.yaml", &stack(release, of_db))], "Another release");
        sandbox.renew(["sync"]).expect(0);
        sandbox.compose(command);
        sandbox.write("flag/down", "");
        wait_for("an unhealthy web", 300, || {
            (sandbox.container("web")["State"]["Health"]["Status"] == "unhealthy").then_some(())
        });
        std::fs::remove_file(sandbox.root().join("flag/down")).expect("the flag");
        let run = sandbox.renew(["sync"]);
        let is = sandbox.container("web")["Config"]["Labels"]["release"].clone();
        let expected = if is_rolled_back { before } else { release };
        assert_eq!(is, expected.to_string(), "{command:?}\n{run}");
        if command[0] == "pause" {
            sandbox.compose(["unpause", "db"]);
        }
        sandbox.renew(["sync"]);
    }
}
