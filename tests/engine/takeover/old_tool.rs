//! Moving from another deploy tool: from the clone that it uses too, and from one of its own.

use serde_json::json;

use crate::support::{Output, Sandbox};

fn stack(name: &str, keys: &str) -> String {
    format!("services:\n  {name}: {{image: 'IMAGES/web:1', network_mode: none, {keys}}}\n")
}

#[track_caller]
fn shell(sandbox: &Sandbox, script: &str) -> Output {
    sandbox.renew_by_shell(&sandbox.fill(&format!("set -e; {script}")), []).expect(0)
}

#[test]
fn running_folders_become_a_pattern_that_touches_nothing_and_takes_a_pushed_folder() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let push = |name: &str| {
        let file = sandbox.fill(&format!("apps/SANDBOX-{name}/compose.yaml"));
        sandbox.commit(&[(&file, &stack(name, ""))], name);
    };
    ["a", "b", "idle", "watchtower"].into_iter().for_each(push);
    sandbox.host_pull();
    shell(
        &sandbox,
        "for it in a b watchtower; do (cd SANDBOX/apps/SANDBOX-$it; docker compose up -d); done",
    );
    let before = sandbox.ids();
    let said = shell(&sandbox, "rm renew.json; cd SANDBOX; \"$@\" init -c ../renew.json");
    let mut config = shell(&sandbox, "cat renew.json").json();
    let exclude = ["SANDBOX-idle", "SANDBOX-watchtower"].map(|name| sandbox.fill(name));
    assert_eq!(config["services"], json!([{ "discover": "apps/*", "exclude": exclude }]), "{said}");
    config["defaults"] = json!({ "verify": { "soak": "0s" } });
    sandbox.write("renew.json", &config.to_string());
    sandbox.plan_then_sync(0).assert_actions("a none adopted\n b none adopted");
    push("c");
    sandbox.plan_then_sync(0).assert_actions("a none settled\n b none settled\n c start missing");
    sandbox.only_changed(&before, &["c"]);
}

#[test]
fn containers_of_another_clone_get_valid_advice_and_are_healed_with_their_data() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let both = stack("db", "volumes: ['./data:/data']") + &stack("web", "")["services:\n".len()..];
    sandbox.commit(&[("compose.yaml", &both), ("extra.yaml", "services: {}\n")], "A stack");
    sandbox.host_pull();
    let overrides = |files: &str| {
        shell(
            &sandbox,
            &format!("cd tool; docker compose -p SANDBOX {files} up -d --force-recreate"),
        );
        let report = sandbox.renew(["doctor", "--json"]).json();
        let mut checks = report["checks"].as_array().expect("checks").iter();
        checks.find(|check| check["name"] == "overrides").map(|it| it["resolution"].to_string())
    };
    shell(&sandbox, "git clone -q remote.git tool");
    let advice = overrides("-f compose.yaml -f extra.yaml");
    assert!(advice.as_ref().is_some_and(|it| it.contains("add extra.yaml to")), "{advice:?}");
    assert_eq!(overrides(""), None);

    sandbox.docker(["exec", &sandbox.ids()["db"][0], "sh", "-c", "echo kept >/data/file"]);
    sandbox.plan_then_sync(0).assert_actions("db none adopted\n web none adopted");
    sandbox.remove_by_force(&sandbox.ids()["db"][0]);
    sandbox.plan_then_sync(0).assert_actions("db start missing\n web none settled");
    assert_eq!(sandbox.docker(["exec", &sandbox.ids()["db"][0], "cat", "/data/file"]), "kept");
    sandbox.settled();
    // Healing has not accepted the move.
    sandbox.commit(&[("compose.yaml", &both.replace("none, }", "none, user: '1'}"))], "A change");
    sandbox.plan_then_sync(3).assert_actions("db none settled\n web none refused");
}
