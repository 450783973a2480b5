//! Stacks that the versions of compose treat differently, and the upgrade from one to another.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use crate::builds::shop::inside;
use crate::support::Sandbox;

const STACK: &str = "services:
  db: {image: 'IMAGES/db:1', restart: always}
  web: {image: 'IMAGES/web:1', restart: always, depends_on: [db]}
";

/// Answers what compose asks `docker model`.
const MODEL_PLUGIN: &str = r#"#!/bin/sh
case $1 in
    docker-cli-plugin-metadata) echo '{"SchemaVersion": "0.1.0", "Vendor": "a", "Version": "v1.0.6"}' ;;
    status) echo '{"endpoint": "http://127.0.0.1:9/"}' ;;
    ls) echo '[]' ;;
esac
"#;

fn with_images(compose: (u32, u32)) -> Option<Sandbox> {
    let sandbox = Sandbox::with_compose(compose)?;
    for image in ["db:1", "web:1", "web:2"] {
        sandbox.publish(image);
    }
    Some(sandbox)
}

fn commit(sandbox: &Sandbox, stack: &str) {
    sandbox.commit(&[("compose.yaml", stack)], "A stack");
}

fn with_crash(stack: &str) -> String {
    stack.replace("web: {", "web: {command: ['false'], ")
}

/// Fails unless `web` is in this network alone, and finds `db` there.
#[track_caller]
fn assert_connected(sandbox: &Sandbox, network: &str) {
    let web = sandbox.container("web");
    let joined = web["NetworkSettings"]["Networks"].as_object().expect("networks");
    assert_eq!(Vec::from_iter(joined.keys()), [&sandbox.fill(network)]);
    inside(sandbox, "web", "busybox nslookup -type=a db.");
}

#[test]
fn models_are_taken_over_changed_and_rolled_back() {
    let Some(sandbox) = with_images((2, 40)) else { return };
    let plugin = sandbox.root().join("docker/cli-plugins/docker-model");
    fs::write(&plugin, MODEL_PLUGIN).expect("a plugin");
    fs::set_permissions(&plugin, fs::Permissions::from_mode(0o755)).expect("a mode");
    let stack = STACK.replace("db: {", "db: {models: [llm], ")
        + "models: {llm: {model: 'ai/${SIZE:-small}', context_size: 512}}\n";
    commit(&sandbox, &stack);
    sandbox.host_pull();
    sandbox.compose_with_plugins("up -d", &[]);
    sandbox.plan_then_sync(0).assert_actions("db none adopted\nweb none adopted");

    let (before, stack) = (sandbox.ids(), stack.replace("small", "large"));
    commit(&sandbox, &stack);
    sandbox.plan_then_sync(0);
    sandbox.only_changed(&before, &["db"]);
    assert!(sandbox.has_env("db", "LLM_MODEL=ai/large"));
    sandbox.settled();

    for bad in [
        with_crash(&stack),
        stack.replace("db: {", "db: {command: ['false'], ").replace("large", "bad"),
    ] {
        commit(&sandbox, &bad);
        sandbox.plan_then_sync(2).result("app", "rolled_back");
        sandbox.runs(&["db", "web"]);
        assert!(sandbox.has_env("db", "LLM_MODEL=ai/large"));
    }
}

#[test]
fn a_network_is_renamed_under_several_waves_and_back_if_that_fails() {
    let Some(sandbox) = with_images((2, 0)) else { return };
    commit(&sandbox, STACK);
    sandbox.plan_then_sync(0);
    for (stack, name, code) in [(STACK.to_owned(), "good", 0), (with_crash(STACK), "bad", 2)] {
        commit(&sandbox, &format!("{stack}networks: {{default: {{name: SANDBOX-{name}}}}}\n"));
        sandbox.renew(["accept", "app"]).expect(0);
        sandbox.plan_then_sync(code);
        assert_connected(&sandbox, "SANDBOX-good");
    }
}

#[test]
fn a_network_made_by_hand_is_used_wherever_compose_uses_it() {
    let Some(sandbox) = with_images((2, 0)) else { return };
    sandbox.docker(["network", "create", &sandbox.fill("SANDBOX-own")]);
    let stack = format!("{STACK}networks: {{default: {{name: SANDBOX-own}}}}\n");
    commit(&sandbox, &stack);
    sandbox.host_pull();
    if sandbox.try_compose(&["up", "-d"]).code != 0 {
        return sandbox.plan_then_sync(2).trouble().says("network_foreign", &[], "external");
    }
    sandbox.plan_then_sync(0).assert_actions("db none adopted\nweb none adopted");
    sandbox.remove_by_force(&sandbox.ids()["db"][0]);
    commit(&sandbox, &stack.replace("web:1", "web:2"));
    sandbox.plan_then_sync(0).assert_actions("db start missing\nweb recreate image");
    assert_connected(&sandbox, "SANDBOX-own");
    sandbox.settled();
}

#[test]
fn an_upgrade_of_compose_together_with_a_commit_changes_only_what_git_changed() {
    let Some(sandbox) = with_images((5, 0)) else { return };
    let spelled = "{volumes: ['./a:/a:ro', {type: bind, source: ./a, target: /b}, \
                   {type: bind, source: ./a, target: /c, bind: {create_host_path: false}}], \
                   extra_hosts: ['x:127.0.0.2'], mem_limit: 64m, environment: {A: 'a$$b'}, \
                   configs: [{source: a, target: /d, mode: 0440}], expose: [80], ulimits: {nofile: 1024}, image";
    let stack = STACK.replace("{image", spelled) + "configs: {a: {content: a}}\n";
    sandbox.commit(&[("a", "a"), ("compose.yaml", &stack)], "Keys with several spellings");
    sandbox.with_installed_compose(|| drop(sandbox.plan_then_sync(0)));
    let (db, web) = stack.split_once("web:").expect("two services");
    commit(&sandbox, &format!("{db}web:{}", web.replace("/a:ro", "/a")));
    sandbox.plan_then_sync(0).assert_actions("db none settled\nweb recreate config");
    sandbox.settled();
}

#[test]
fn an_upgrade_of_compose_lifts_no_quarantine() {
    let Some(sandbox) = with_images((5, 0)) else { return };
    let stack = STACK.replace("{image", "{volumes: ['./README.md:/a:ro'], image");
    sandbox.with_installed_compose(|| {
        for (stack, code) in [(stack.clone(), 0), (with_crash(&stack), 2)] {
            commit(&sandbox, &stack);
            sandbox.plan_then_sync(code);
        }
    });
    commit(&sandbox, &(with_crash(&stack) + "# A comment\n"));
    sandbox.plan_then_sync(2).assert_actions("db none settled\nweb none quarantined");
}
