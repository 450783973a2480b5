//! A `COMPOSE_FILE` in git, and stacks in unusual YAML.

use serde_json::{Value, json};

use super::repository::{discovering, level, stack, with_wiki};
use crate::support::Sandbox;

const ENV: &str = "apps/wiki/.env";

#[test]
fn each_spelling_means_what_it_means_to_compose() {
    let Some(sandbox) = with_wiki(&json!({})) else { return };
    let other_main = stack("wiki", "    environment: ['LEVEL=${N}']\n");
    sandbox.commit(
        &[
            ("apps/wiki/compose.override.yaml", &level(1)),
            ("apps/wiki/a.yaml", &level(2)),
            ("apps/shared.yaml", &level(3)),
            ("apps/wiki/docker/main.yaml", &other_main),
        ],
        "Files",
    );
    for env in [
        "\u{feff}export COMPOSE_FILE=\"./compose.yaml;a.yaml\" # why\r\nCOMPOSE_PATH_SEPARATOR=;\r\n",
        "# COMPOSE_FILE=a.yaml\n",
        "S=a\nCOMPOSE_FILE=compose.yaml:${S}.yaml${GPU:+:gpu.yaml}\nS=b\n",
        "COMPOSE_FILE=compose.yaml:a.yaml\nCOMPOSE_FILE=$COMPOSE_FILE:../${S:-shared}.yaml\n",
        &format!("COMPOSE_FILE=compose.yaml:{}/apps/wiki/a.yaml\n", sandbox.host.display()),
        "N=4\nCOMPOSE_FILE=docker/main.yaml\n",
    ] {
        sandbox.commit(&[(ENV, env)], "Another list");
        sandbox.plan_then_sync(0);
        let model: Value = sandbox.wiki_by_hand("config --format json").parse().expect("a model");
        let expected = model["services"]["wiki"]["environment"]["LEVEL"].as_str().expect("a level");
        assert!(sandbox.has_env("wiki", &format!("LEVEL={expected}")), "{env}");
        sandbox.settled();
    }
}

#[test]
fn a_list_that_cannot_be_followed_blocks_changes_and_not_healing() {
    let Some(sandbox) = discovering(&json!({})) else { return };
    sandbox.commit(
        &[
            (ENV, "COMPOSE_FILE=base.yaml:a.yaml\n"),
            ("apps/wiki/base.yaml", &stack("wiki", "")),
            ("apps/wiki/a.yaml", &level(2)),
            ("apps/wiki/broken.yaml", "services: ["),
        ],
        "A stack without a usual name",
    );
    sandbox.plan_then_sync(0);
    for (item, words) in [
        ("typo.yaml", "names typo.yaml"),
        ("${STAGE}.yaml", "has a variable"),
        ("../../../a.yaml", "outside repo.dir"),
        ("broken.yaml", "did not find expected"),
    ] {
        sandbox.commit(&[(ENV, &format!("COMPOSE_FILE=base.yaml:{item}\n"))], "A mistake");
        sandbox.renew(["sync", "--json"]).expect(1).shows(&[words]);
    }
    sandbox.remove_by_force("SANDBOX-wiki-wiki-1");
    sandbox.renew(["sync"]).expect(1);
    assert!(sandbox.has_env("wiki", "LEVEL=2"));
}

/// A stack whose `COMPOSE_FILE` an earlier renew has ignored, and a folder that was no stack for it.
fn before_upgrade() -> Option<Sandbox> {
    let sandbox = with_wiki(&json!({ "files": ["compose.yaml"] }))?;
    sandbox.commit(
        &[
            (ENV, "COMPOSE_FILE=compose.yaml:a.yaml\n"),
            ("apps/wiki/a.yaml", &level(2)),
            ("apps/idle/.env", "COMPOSE_FILE=base.yaml\n"),
            ("apps/idle/base.yaml", &stack("idle", "")),
        ],
        "Lists",
    );
    sandbox.renew(["sync"]).expect(0);
    sandbox.config(json!([super::repository::entry(&json!({}))]));
    let file = sandbox.state().join("folders.json");
    let mut text = std::fs::read_to_string(&file).expect("a catalogue");
    for key in ["\"selection\"", "\"choice_of_files\""] {
        text = text.replace(key, "\"unknown\"");
    }
    std::fs::write(file, text).expect("a catalogue");
    Some(sandbox)
}

#[test]
fn a_list_that_is_unused_at_the_upgrade_waits_for_its_change() {
    let Some(sandbox) = before_upgrade() else { return };
    sandbox.plan_then_sync(0).assert_actions("wiki none settled");
    sandbox.commit(&[(ENV, "A=1\nCOMPOSE_FILE=compose.yaml:a.yaml\n")], "Another variable");
    sandbox.plan_then_sync(0).assert_actions("wiki none settled");
    sandbox.all_warn("the COMPOSE_FILE of apps/wiki/.env is not used");
    sandbox.push_after("mv apps/wiki apps/docs");
    sandbox.renew(["sync"]).expect(0);
    assert!(!sandbox.has_env("wiki", "LEVEL=2"));
    sandbox.commit(&[("apps/docs/.env", "COMPOSE_FILE=compose.yaml:./a.yaml\n")], "Use it");
    sandbox.plan_then_sync(0);
    assert!(sandbox.has_env("wiki", "LEVEL=2"));
}

#[test]
fn the_first_pass_after_the_upgrade_may_bring_that_change() {
    let Some(sandbox) = before_upgrade() else { return };
    sandbox.commit(&[(ENV, "COMPOSE_FILE=compose.yaml:./a.yaml\n")], "Use it");
    sandbox.plan_then_sync(0);
    assert!(sandbox.has_env("wiki", "LEVEL=2"));
}

#[test]
fn a_matched_file_is_a_stack_or_is_named() {
    let Some(sandbox) = discovering(&json!({ "discover": "stacks/*.yaml" })) else { return };
    sandbox.commit(
        &[
            ("stacks/a.yaml", "x-all: &all\n  image: IMAGES/web:1\nservices:\n  a: *all\n"),
            ("stacks/b.yaml", "services:\n  b:\n    image: >-\n      IMAGES/web:1\n"),
            ("stacks/c.yaml", "? services\n: c: {image: IMAGES/web:1}\n"),
            ("stacks/d.yaml", "services:\n  d: {user: nobody}\n"),
            ("stacks/routes.yaml", "http:\n  services: {}\n"),
        ],
        "Stacks",
    );
    sandbox.plan_then_sync(0).assert_actions("a start missing\n b start missing\n c start missing");
    sandbox.all_warn("stacks/d.yaml is not deployed");
    assert!(!sandbox.status_warnings().contains("routes"));
}
