//! Handover of data: a container that takes over a volume or folder starts only after the previous one has
//! stopped. Two concurrent writers would corrupt it.

use serde_json::json;

use super::writers::{assert_sole_writer, stack};
use crate::support::Sandbox;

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
    sandbox.amend_config(|config| config["defaults"]["remove_orphans"] = json!(false));
    sandbox.publish("db:1");
    sandbox.commit(&[("compose.yaml", &stack(&[("b", "data")]))], "Begin");
    sandbox.plan_then_sync(0);
    let before = sandbox.ids();
    // b becomes an orphan, and keeps running.
    sandbox.commit(&[("compose.yaml", &stack(&[("a", "data")]))], "Another name");
    let run = sandbox.plan_then_sync(2);
    run.assert_actions("a none blocked\n b none orphan");
    run.trouble().says("not_reached", &["a waits for volume", "b"], "rm -sf b");
    sandbox.only_changed(&before, &[]);
    // It is declared again, with other data: that is a change, which a person has to accept.
    sandbox.commit(&[("compose.yaml", &stack(&[("a", "data"), ("b", "other")]))], "Both");
    sandbox.plan_then_sync(2).assert_actions("a none blocked\n b none refused");
    sandbox.only_changed(&before, &[]);
    assert_sole_writer(&sandbox, "b", "as it ran");
    sandbox.remove_by_force(&before["b"][0]);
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
    sandbox.amend_config(|config| config["defaults"]["remove_orphans"] = json!(false));
    sandbox.publish("db:1");
    sandbox.commit(&[("compose.yaml", &stack(&[("a", "data"), ("b", "data")]))], "Shared");
    sandbox.plan_then_sync(0);
    sandbox.commit(&[("compose.yaml", &stack(&[("a", "data")]))], "b leaves");
    sandbox.plan_then_sync(0);
    sandbox.remove_by_force(&sandbox.ids()["a"][0]);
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
