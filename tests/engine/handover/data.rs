//! Handover of data: a container that takes over a volume or folder starts only after the previous one has
//! stopped. Two concurrent writers would corrupt it.

use serde_json::json;

use crate::support::{Sandbox, text};

/// Holds a lock file in its data while it runs, as databases do, and creates `two` if the lock already
/// exists.
const LOCKING_SCRIPT: &str = "trap 'rm /data/lock; exit' TERM; [ ! -e /data/lock ] || echo two >>/data/two; \
                      echo >/data/lock; while :; do sleep 0.1; done";

fn one(name: &str, volumes: &str) -> String {
    let volumes = match volumes {
        "" => String::new(),
        volumes => format!("    volumes: [\"{volumes}:/data\"]\n"),
    };
    format!(
        "  {name}:\n    image: IMAGES/db:1\n    restart: unless-stopped\n    stop_grace_period: 20s\n    \
         command: [\"/bin/sh\", \"-c\", \"mkdir -p /data; {LOCKING_SCRIPT}\"]\n{volumes}"
    )
}

fn stack(services: &[(&str, &str)]) -> String {
    let services: String = services.iter().map(|(name, volumes)| one(name, volumes)).collect();
    format!("services:\n{services}volumes: {{data: , other: }}\n")
}

/// Fails unless `service` holds the lock on its data, and no two containers ever held it at once.
#[track_caller]
fn assert_sole_writer(sandbox: &Sandbox, service: &str, what: &str) {
    let id = text(&sandbox.container(service), "/Id").to_owned();
    let said = sandbox.docker(["exec", &id, "sh", "-c", "ls /data"]);
    assert_eq!(said, "lock", "{what}: what {service} has");
}

#[test]
fn data_is_handed_over_only_after_its_writer_has_stopped() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("db:1");
    sandbox.config(json!([
        { "name": "app", "compose_files": ["compose.yaml"], "remove_orphans": true },
    ]));
    std::fs::create_dir(sandbox.root().join("folder")).expect("a folder");
    let folder = sandbox.root().join("folder").display().to_string();
    let folder = folder.as_str();
    for (what, services, who) in [
        ("begin", vec![("b", "data"), ("c", folder)], vec!["b", "c"]),
        ("another name, which comes first", vec![("a", "data"), ("c", folder)], vec!["a", "c"]),
        ("another name, which comes last", vec![("z", "data"), ("c", folder)], vec!["z", "c"]),
        ("it moves to one that is there", vec![("z", ""), ("c", "data")], vec!["c"]),
        ("they swap", vec![("z", "data"), ("c", "other")], vec!["z", "c"]),
        ("and back", vec![("z", "other"), ("c", "data")], vec!["z", "c"]),
        (
            "a new one and one that loses it",
            vec![("z", folder), ("a", "other"), ("c", "data")],
            vec!["a", "c", "z"],
        ),
    ] {
        sandbox.commit(&[("compose.yaml", &stack(&services))], what);
        sandbox.renew(["accept", "app"]).expect(0);
        let run = sandbox.renew(["sync"]).expect(0);
        for service in who {
            assert_sole_writer(&sandbox, service, &format!("{what}\n{run}"));
        }
        sandbox.settled();
    }
}

#[test]
fn data_is_handed_over_also_under_another_path() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("db:1");
    sandbox.config(json!([
        { "name": "app", "compose_files": ["compose.yaml"], "remove_orphans": true },
    ]));
    let folder = sandbox.root().join("folder").display().to_string();
    std::fs::create_dir_all(format!("{folder}/db")).expect("a folder");
    let above = stack(&[("b", &folder)]).replace("/data/", "/data/db/");
    let below = stack(&[("a", &format!("{folder}/db"))]);
    let options = format!("data: {{driver_opts: {{type: none, o: bind, device: {folder}/db}}}}");
    let backed = stack(&[("c", "data")]).replace("data: ,", &format!("{options},"));
    sandbox.commit(&[("compose.yaml", &above)], "The folder above");
    sandbox.renew(["sync"]).expect(0);
    for (text, who) in [(below, "a"), (backed, "c")] {
        sandbox.commit(&[("compose.yaml", &text)], who);
        sandbox.renew(["accept", "app"]).expect(0);
        let run = sandbox.renew(["sync"]).expect(0);
        assert_sole_writer(&sandbox, who, &run.to_string());
    }
}

#[test]
fn a_handover_of_data_is_blocked_while_its_writer_stays() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("db:1");
    sandbox.commit(&[("compose.yaml", &stack(&[("b", "data")]))], "Begin");
    sandbox.plan_then_sync(0);
    let before = sandbox.ids();
    // b becomes an orphan, and keeps running.
    sandbox.commit(&[("compose.yaml", &stack(&[("a", "data")]))], "Another name");
    let run = sandbox.plan_then_sync(2);
    run.assert_actions("a none blocked\n b none orphan");
    run.trouble().says("not_reached", &["a waits for volume", "b"], "remove_orphans");
    sandbox.only_changed(&before, &[]);
    // It is declared again, with other data: that is a change, which a person has to accept.
    sandbox.commit(&[("compose.yaml", &stack(&[("a", "data"), ("b", "other")]))], "Both");
    sandbox.plan_then_sync(2).assert_actions("a none blocked\n b none refused");
    sandbox.only_changed(&before, &[]);
    assert_sole_writer(&sandbox, "b", "as it ran");
    sandbox.docker(["rm", "-f", &before["b"][0]]);
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    // Taking the data away from a needs `renew accept`.
    sandbox
        .commit(&[("compose.yaml", &stack(&[("c", "data"), ("a", ""), ("b", "other")]))], "To c");
    let before = sandbox.ids();
    sandbox.plan_then_sync(2).assert_actions("a none refused\n b none settled\n c none blocked");
    sandbox.only_changed(&before, &[]);
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox
        .plan_then_sync(0)
        .assert_actions("a recreate config\n b none settled\n c start missing");
    // Several containers may write the same data if the target declares that.
    let shared = stack(&[("a", ""), ("b", "other"), ("c", "data"), ("d", "data")]);
    sandbox.commit(&[("compose.yaml", &shared)], "Shared");
    let run = sandbox.plan_then_sync(0);
    run.assert_actions("a none settled\n b none settled\n c none settled\n d start missing");
    sandbox.settled();
}

#[test]
fn data_is_handed_over_between_two_services() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("db:1");
    let external = |text: String| {
        text.replace("{data: , other: }", "{data: {name: SANDBOX-data, external: true}, other: }")
    };
    let entry = |name: &str| {
        let files = [format!("SANDBOX-{name}/compose.yaml")];
        json!({ "name": name, "compose_files": files })
    };
    sandbox.config(json!([entry("one"), entry("two")]));
    sandbox.docker(["volume", "create", &sandbox.fill("SANDBOX-data")]);
    let push = |one: &str, two: &str, what: &str| {
        let (one, two) = (external(stack(&[("a", one)])), external(stack(&[("b", two)])));
        let files = [("SANDBOX-one/compose.yaml", &*one), ("SANDBOX-two/compose.yaml", &*two)];
        sandbox.commit(&files, what);
    };
    push("", "data", "Begin");
    sandbox.renew(["sync"]).expect(0);
    for (one, two, who, what) in [("data", "", "a", "It moves"), ("", "data", "b", "And back")] {
        push(one, two, what);
        for name in ["one", "two"] {
            sandbox.renew(["accept", name]).expect(0);
        }
        let run = sandbox.renew(["sync"]).expect(0);
        assert_sole_writer(&sandbox, who, &format!("{what}: {run}"));
        sandbox.settled();
    }
}

/// b is an orphan that keeps running, which is no reason to leave a down.
#[test]
fn a_container_that_shares_data_with_an_orphan_is_healed() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("db:1");
    sandbox.commit(&[("compose.yaml", &stack(&[("a", "data"), ("b", "data")]))], "Shared");
    sandbox.plan_then_sync(0);
    sandbox.commit(&[("compose.yaml", &stack(&[("a", "data")]))], "b leaves");
    sandbox.plan_then_sync(0);
    sandbox.docker(["rm", "-f", &sandbox.ids()["a"][0]]);
    sandbox.plan_then_sync(0).assert_actions("a start missing\n b none orphan");
    sandbox.settled();
}

/// Containers whose image is present start before the pulls, but not on data that a running one uses.
#[test]
fn data_is_not_handed_over_early_during_a_pull() {
    let Some(sandbox) = Sandbox::open() else { return };
    for image in ["db:1", "web:1"] {
        sandbox.publish(image);
    }
    sandbox.config(json!([
        { "name": "app", "compose_files": ["compose.yaml"], "remove_orphans": true },
    ]));
    sandbox.commit(&[("compose.yaml", &stack(&[("b", "data")]))], "Begin");
    sandbox.renew(["sync"]).expect(0);
    let more =
        stack(&[("a", "data")]).replace("volumes: {", "  web: {image: IMAGES/web:1}\nvolumes: {");
    sandbox.commit(&[("compose.yaml", &more)], "Another name, and a new image");
    sandbox.renew(["accept", "app"]).expect(0);
    let run = sandbox.renew(["sync"]).expect(0);
    assert_sole_writer(&sandbox, "a", &run.to_string());
    sandbox.settled();
}
