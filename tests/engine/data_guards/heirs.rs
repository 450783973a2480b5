//! A compose service that takes the place of one whose data lies in an anonymous volume.

use serde_json::{Value, json};

use crate::support::Sandbox;

const QUIET: &str = "network_mode: none, healthcheck: {test: [NONE]}, stop_grace_period: 0s";

/// A stack of the compose services `(name, image, more)`.
fn stack(project: &str, members: &[(&str, &str, &str)]) -> String {
    let line = |(name, image, more): &(&str, &str, &str)| {
        format!("  {name}: {{image: 'IMAGES/{image}', {QUIET}, {more}}}\n")
    };
    format!("name: SANDBOX-{project}\nservices:\n{}", String::from_iter(members.iter().map(line)))
}

fn push(sandbox: &Sandbox, one: &str, two: &str) {
    sandbox.commit(&[("one/compose.yaml", one), ("two/compose.yaml", two)], "Change the stacks");
}

const SIDE: (&str, &str, &str) = ("side", "web:1", "");

/// Two services, of which `one` has `db` and its client `web`.
fn running(settings: Value) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    for image in ["db:1", "db:2", "other/db:1"] {
        sandbox.publish_with_volume(image, "/data");
    }
    let mut entries = json!([settings, settings]);
    for (index, name) in ["one", "two"].into_iter().enumerate() {
        entries[index]["name"] = name.into();
        entries[index]["compose_files"] = json!([format!("{name}/compose.yaml")]);
        entries[index]["remove_orphans"] = true.into();
    }
    sandbox.config(entries);
    let one = stack("one", &[("db", "db:1", ""), ("web", "web:1", "depends_on: [db]")]);
    push(&sandbox, &one, &stack("two", &[SIDE]));
    sandbox.renew(["sync"]).expect(0);
    Some(sandbox)
}

/// The containers that run, each as `stack-name`.
fn running_now(sandbox: &Sandbox) -> Vec<String> {
    let names =
        sandbox.docker(["ps", "-f", &format!("name={}", sandbox.id), "--format", "{{.Names}}"]);
    let short = names.lines().filter_map(|it| it.split_once('-')?.1.strip_suffix("-1"));
    let mut all = Vec::from_iter(short.map(str::to_owned));
    all.sort();
    all
}

fn renamed(image: &str) -> String {
    stack(
        "one",
        &[
            ("postgres", image, ""),
            ("web", "web:1", "depends_on: [postgres], environment: [DB=postgres]"),
        ],
    )
}

#[test]
fn a_rename_waits_with_its_client_until_a_commit_accepts_it() {
    let Some(sandbox) = running(json!({})) else { return };
    sandbox.shell_in("db", "echo row >/data/rows");
    let before = sandbox.ids();
    push(&sandbox, &renamed("db:2"), &stack("two", &[SIDE]));
    for _ in 0..2 {
        sandbox.plan_then_sync(3).output.shows(&[
            "mount_moved",
            "anonymous volume",
            "renew accept one",
        ]);
        assert_eq!(sandbox.ids(), before);
        assert_eq!(running_now(&sandbox), ["one-db", "one-web", "two-side"]);
    }
    sandbox.heal_all();
    sandbox.docker(["stop", &before["db"][0]]);
    sandbox.renew(["sync"]).expect(3);
    assert_eq!(sandbox.ids(), before);
    assert_ne!(sandbox.renew(["wait", "--timeout", "0"]).code, 0);

    let status = sandbox.renew(["status", "--json"]).json();
    let id = status["services"][0]["acceptance"]["id"].as_str().expect("an ID");
    let accepting = format!("x-renew: {{accepted: ['{id}']}}\n{}", renamed("db:2"));
    push(&sandbox, &accepting, &stack("two", &[SIDE]));
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(running_now(&sandbox), ["one-postgres", "one-web", "two-side"]);
    sandbox.settled();
}

#[test]
fn a_move_to_another_stack_waits_in_both_and_a_revert_ends_that() {
    let Some(sandbox) = running(json!({})) else { return };
    sandbox.shell_in("db", "echo row >/data/rows");
    let before = sandbox.ids();
    let (one, two) =
        (stack("one", &[("web", "web:1", "")]), stack("two", &[SIDE, ("db", "db:1", "")]));
    push(&sandbox, &one, &two);
    for _ in 0..2 {
        sandbox.renew(["sync", "--json"]).expect(3).shows(&["mount_moved", "renew accept two"]);
        assert_eq!(sandbox.ids(), before);
        assert_eq!(running_now(&sandbox), ["one-db", "one-web", "two-side"]);
    }
    sandbox.author("revert --no-edit HEAD");
    sandbox.author("push -q origin HEAD:main");
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(sandbox.ids(), before);
    assert_eq!(running_now(&sandbox), ["one-db", "one-web", "two-side"]);

    push(&sandbox, &one, &two);
    sandbox.renew(["accept", "two"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(running_now(&sandbox), ["one-web", "two-db", "two-side"]);
    sandbox.settled();
}

#[test]
fn an_empty_volume_another_repository_and_a_mere_drop_need_nobody() {
    let dropped = stack("one", &[("web", "web:1", "")]);
    for (script, next) in [
        ("mkdir /data/empty", renamed("db:1")),
        ("echo row >/data/rows", renamed("other/db:1")),
        ("echo row >/data/rows", dropped),
    ] {
        let Some(sandbox) = running(json!({})) else { return };
        sandbox.shell_in("db", script);
        push(&sandbox, &next, &stack("two", &[SIDE]));
        sandbox.plan_then_sync(0).result("one", "changed");
        assert!(!running_now(&sandbox).contains(&"one-db".to_owned()));
    }
}
