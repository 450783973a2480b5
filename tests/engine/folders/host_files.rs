//! Overrides and `COMPOSE_FILE` that only the host has.

use serde_json::{Value, json};

use super::repository::{level, with_wiki};
use crate::support::Sandbox;

const OVERRIDE: &str = "compose.override.yaml";
const LIST: &str = "COMPOSE_FILE=compose.yaml:prod.yaml";

/// A stack that a person has given an override, and a sync after that.
fn overridden(settings: &Value) -> Option<Sandbox> {
    let sandbox = with_wiki(settings)?;
    sandbox.write_beside_wiki(OVERRIDE, &level(2));
    sandbox.wiki_by_hand("up -d");
    sandbox.plan_then_sync(0);
    Some(sandbox)
}

/// A stack that runs with the `COMPOSE_FILE` of a tracked `.env`.
fn listed_in_git() -> Option<Sandbox> {
    let sandbox = with_wiki(&json!({}))?;
    sandbox.commit(&[("apps/wiki/.env", LIST), ("apps/wiki/prod.yaml", &level(2))], "Production");
    sandbox.renew(["sync"]).expect(0);
    Some(sandbox)
}

fn cede_env(sandbox: &Sandbox) {
    sandbox.draft(".gitignore", ".env");
    sandbox.push_after("rm apps/wiki/.env");
}

#[test]
fn an_override_outlasts_a_rollback_a_revert_and_the_catalogue() {
    let Some(sandbox) = overridden(&json!({})) else { return };
    let crash = "services:\n  wiki:\n    entrypoint: [/missing]\n";
    let env = ("apps/wiki/.env", "COMPOSE_FILE=compose.yaml:bad.yaml\n");
    sandbox.commit(&[env, ("apps/wiki/bad.yaml", crash)], "Break it");
    sandbox.renew(["sync"]).expect(2).shows(&["rolled_back"]);
    assert!(sandbox.has_env("wiki", "LEVEL=2"));
    sandbox.push_after("rm apps/wiki/.env");
    sandbox.plan_then_sync(0);
    assert!(sandbox.has_env("wiki", "LEVEL=2"));

    std::fs::remove_file(sandbox.state().join("folders.json")).expect("a catalogue");
    sandbox.write_beside_wiki(OVERRIDE, &level(3));
    sandbox.plan_then_sync(0);
    assert!(sandbox.has_env("wiki", "LEVEL=3"));
    sandbox.settled();
    let before = sandbox.snapshot();
    sandbox.renew(["sync"]).expect(0);
    assert!(!before.difference(&sandbox.snapshot()).contains("folders.json"));

    std::fs::remove_file(sandbox.host.join("apps/wiki").join(OVERRIDE)).expect("an override");
    sandbox.plan_then_sync(0);
    assert!(!sandbox.has_env("wiki", "LEVEL=3"));
}

#[test]
fn the_daemon_keeps_an_override() {
    let Some(sandbox) = with_wiki(&json!({ "schedule": "@every 1s" })) else { return };
    sandbox.push_stacks(&[("blog", "")]);
    let daemon = sandbox.start_renew(["run"]);
    sandbox.come_up(&["blog", "wiki"]);
    sandbox.wait_for_runs(1);
    sandbox.write_beside_wiki(OVERRIDE, &level(2));
    daemon.suspended(|| sandbox.wiki_by_hand("up -d"));
    sandbox.publish("web:2");
    let update = "services:\n  wiki:\n    image: IMAGES/web:2\n";
    sandbox.commit(&[("apps/wiki/compose.yaml", update)], "Update");
    sandbox.comes_up_as("wiki", "web:2");
    assert!(sandbox.has_env("wiki", "LEVEL=2"));
}

#[test]
fn an_override_that_any_container_can_write_does_not_count() {
    let bound = "    volumes: ['all:/all']\nvolumes:\n  all:\n    driver_opts: {type: none, o: bind, device: '${PWD}/..'}\n";
    for mount in ["    volumes: ['../wiki:/all']\n", bound] {
        let Some(sandbox) = overridden(&json!({})) else { return };
        sandbox.push_stacks(&[("reader", "    volumes: ['../wiki:/all:ro']\n")]);
        sandbox.renew(["sync"]).expect(0);
        sandbox.settled();
        assert!(sandbox.has_env("wiki", "LEVEL=2"));
        sandbox.push_stacks(&[("editor", mount)]);
        sandbox.renew(["sync"]).expect(0);
        sandbox.write_beside_wiki(OVERRIDE, &level(3));
        sandbox.remove_by_force(&sandbox.ids()["wiki"][0]);
        sandbox.plan_then_sync(1);
        assert!(sandbox.has_env("wiki", "LEVEL=2"), "{mount}");
        assert!(sandbox.status_warnings().contains("a container can write it"));

        sandbox.push_stacks(&[("editor", "")]);
        sandbox.renew(["accept", "editor"]);
        for _ in 0..2 {
            sandbox.renew(["sync"]).expect(1);
        }
        assert!(
            sandbox.has_env("wiki", "LEVEL=2"),
            "it may have been written before the mount went"
        );
        std::fs::remove_file(sandbox.host.join("apps/wiki").join(OVERRIDE)).expect("the file");
        sandbox.plan_then_sync(0);
        assert!(!sandbox.has_env("wiki", "LEVEL=2"));
    }
}

#[test]
fn a_backup_that_mounts_the_tree_recreates_nothing_even_if_the_catalogue_is_lost() {
    for (name, text) in [(OVERRIDE, &*level(2)), (".env", LIST)] {
        let Some(sandbox) = with_wiki(&json!({})) else { return };
        sandbox.commit(&[("apps/wiki/prod.yaml", &level(2))], "Production");
        sandbox.host_pull();
        sandbox.write_beside_wiki(name, text);
        sandbox.wiki_by_hand("up -d");
        sandbox.renew(["sync"]).expect(0);
        let before = sandbox.ids();
        let backup = sandbox.fill("SANDBOX-backup");
        let mount = format!("{}:/all", sandbox.host.display());
        sandbox.docker(["create", "--name", &backup, "-v", &mount, &sandbox.fill("IMAGES/web:1")]);
        sandbox.renew(["sync", "--json"]).expect(1).shows(&["a container can write it"]);

        std::fs::remove_file(sandbox.state().join("folders.json")).expect("a catalogue");
        sandbox.renew(["sync", "--json"]).expect(1).shows(&["the stack runs with it"]);
        sandbox.renew(["doctor", "--json"]).shows(&[&format!("(mounted by {backup})")]);
        sandbox.docker(["rm", &backup]);
        sandbox.plan_then_sync(0);
        sandbox.only_changed(&before, &[]);
        sandbox.settled();
    }
}

#[test]
fn an_override_does_not_count_under_contained() {
    let Some(sandbox) = overridden(&json!({ "contained": { "allow": [] } })) else { return };
    assert!(!sandbox.has_env("wiki", "LEVEL=2"));
    sandbox.all_warn("the service is contained");
}

#[test]
fn an_override_does_not_count_under_signatures() {
    let Some(sandbox) = overridden(&json!({})) else { return };
    sandbox.write("signers", "");
    sandbox.amend_config(|config| config["repo"]["allowed_signers"] = "signers".into());
    sandbox.renew(["sync"]);
    assert!(!sandbox.has_env("wiki", "LEVEL=2"));
    sandbox.all_warn("commits must be signed");
}

#[test]
fn an_override_that_git_removes_does_not_pass_for_the_hosts() {
    let Some(sandbox) = with_wiki(&json!({})) else { return };
    sandbox.commit(&[("apps/wiki/compose.override.yaml", &level(2))], "Override");
    sandbox.renew(["sync"]).expect(0);
    sandbox.push_after("rm apps/wiki/compose.override.yaml");
    sandbox.plan_then_sync(0);
    assert!(!sandbox.has_env("wiki", "LEVEL=2"));
    sandbox.write_beside_wiki(OVERRIDE, &level(2));
    sandbox.settled();
    sandbox.all_warn("compose.override.yaml is not used");
}

#[test]
fn each_value_of_compose_file_needs_containers_made_with_it() {
    let Some(sandbox) = with_wiki(&json!({})) else { return };
    for value in [2, 3] {
        sandbox.write_beside_wiki(&format!("{value}.yaml"), &level(value));
        sandbox.write_beside_wiki(".env", &format!("COMPOSE_FILE=compose.yaml:{value}.yaml\n"));
        sandbox.plan_then_sync(0).assert_actions("wiki none settled");
        sandbox.all_warn("the COMPOSE_FILE of apps/wiki/.env is not used");
        sandbox.wiki_by_hand("up -d");
        sandbox.plan_then_sync(0);
        sandbox.heal_all();
        sandbox.wiki_by_hand("down");
        sandbox.plan_then_sync(0);
        assert!(sandbox.has_env("wiki", &format!("LEVEL={value}")));
    }
    sandbox.settled();
}

#[test]
fn a_compose_file_goes_on_counting_when_its_env_is_taken_out_of_git() {
    let Some(sandbox) = listed_in_git() else { return };
    cede_env(&sandbox);
    sandbox.plan_then_sync(0).assert_actions("wiki none settled");
    sandbox.commit(&[("apps/wiki/prod.yaml", &level(3))], "A change");
    sandbox.plan_then_sync(0);
    assert!(sandbox.has_env("wiki", "LEVEL=3"));
    sandbox.settled();
}

#[test]
fn a_link_of_the_host_is_an_override_also_in_a_tracked_compose_file() {
    let Some(sandbox) = with_wiki(&json!({})) else { return };
    std::os::unix::fs::symlink("north.yaml", sandbox.host.join("apps/wiki/here.yaml"))
        .expect("a link");
    sandbox.commit(&[("apps/wiki/north.yaml", &level(2))], "A site");
    sandbox.renew(["sync"]).expect(0);
    sandbox.commit(&[("apps/wiki/.env", "COMPOSE_FILE=compose.yaml:here.yaml\n")], "List");
    sandbox.plan_then_sync(0).assert_actions("wiki none settled");
    sandbox.all_warn("apps/wiki/here.yaml is not used");
    sandbox.wiki_by_hand("up -d");
    sandbox.plan_then_sync(0);
    assert!(sandbox.has_env("wiki", "LEVEL=2"));
}

#[test]
fn a_renamed_folder_waits_for_the_override_that_it_has_left_behind() {
    let Some(sandbox) = overridden(&json!({ "on_removed": "down" })) else { return };
    let before = sandbox.ids();
    sandbox.push_after("mv apps/wiki apps/docs");
    for _ in 0..2 {
        sandbox
            .renew(["sync", "--json"])
            .shows(&["is still in apps/wiki", "move its file to apps/docs"]);
        sandbox.only_changed(&before, &[]);
    }
    let [old, new] = ["apps/wiki", "apps/docs"].map(|folder| sandbox.host.join(folder));
    std::fs::create_dir_all(&new).expect("the folder");
    std::fs::rename(old.join(OVERRIDE), new.join(OVERRIDE)).expect("the file");
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.has_env("wiki", "LEVEL=2"));
}

#[test]
fn a_compose_file_that_leaves_git_where_it_cannot_count_takes_no_file_away() {
    let Some(sandbox) = listed_in_git() else { return };
    sandbox.push_stacks(&[("editor", "    volumes: ['../wiki:/all']\n")]);
    sandbox.renew(["sync"]).expect(0);
    cede_env(&sandbox);
    for _ in 0..2 {
        sandbox.renew(["sync", "--json"]).expect(1).shows(&["the stack runs with it"]);
        assert!(sandbox.has_env("wiki", "LEVEL=2"));
    }
    sandbox.renew(["doctor"]).shows(&["make every mount around it read-only"]);
}
