//! Stacks that are files, have production files, take variables from git, or move.

use serde_json::json;

use super::repository::{CREATES, JOINS, VOLUME, discovering, entry, stack};
use crate::secrets::sealed::{Tool, take_calls};
use crate::support::wait_for;

#[test]
fn a_rename_replaces_the_old_containers_once_the_new_ones_can_start() {
    let Some(sandbox) = discovering(&json!({ "on_removed": "keep" })) else { return };
    let irc = "    container_name: SANDBOX-irc\n    environment: [A=1, B=2, C=3, D=4]\n";
    sandbox.push_stacks(&[("www", "    env_file: site.env\n"), ("irc", irc), ("old", VOLUME)]);
    sandbox.host_pull();
    std::fs::write(sandbox.host.join("apps/www/site.env"), "A=1\n").expect("a file");
    sandbox.renew(["sync"]).expect(0);
    let before = sandbox.ids();
    for command in ["mv apps/www apps/site", "mv apps/irc apps/chat", "rm -r apps/old"] {
        sandbox.push_after(command);
    }
    assert_ne!(sandbox.renew(["sync"]).code, 0);
    sandbox.only_changed(&before, &["irc"]);

    std::fs::create_dir_all(sandbox.host.join("apps/site")).expect("a folder");
    std::fs::write(sandbox.host.join("apps/site/site.env"), "A=1\n").expect("a file");
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &["irc", "www"]);
    assert_eq!(sandbox.containers().len(), 3);
    sandbox.renew(["why", "old"]).expect(0).shows(&["removed", "run on"]);
}

#[test]
fn a_written_entry_that_was_corrected_deploys_its_next_bump() {
    let Some(sandbox) = discovering(&json!({})) else { return };
    let at = |folder: &str| {
        sandbox.config(
            json!([{"name": "wiki", "compose_files": [folder], "compose_project_name": "SANDBOX"}]),
        )
    };
    sandbox.push_stacks(&[("wiki", VOLUME)]);
    at("apps/wiki");
    sandbox.renew(["sync"]).expect(0);
    sandbox.push_after("mv apps/wiki wiki");
    at("wiki");
    for _ in 0..2 {
        sandbox.renew(["sync"]).expect(0);
    }
    sandbox.publish("web:2");
    sandbox
        .commit(&[("wiki/compose.yaml", &stack("wiki", VOLUME).replace("web:1", "web:2"))], "Bump");
    sandbox.plan_then_sync(0).result("wiki", "changed");
}

#[test]
fn files_come_and_go_as_folders_do() {
    let Some(sandbox) = discovering(&json!({"discover": "apps/*.yaml", "on_removed": "down"}))
    else {
        return;
    };
    sandbox.commit(
        &[
            ("apps/wiki.yaml", &stack("wiki", VOLUME)),
            ("apps/compose.irc.yaml", &stack("irc", "")),
            ("apps/config.yaml", "a: 1\n"),
        ],
        "Add",
    );
    sandbox.plan_then_sync(0).result("irc", "changed");
    sandbox.settled();
    sandbox.commit(&[("apps/wiki.yaml", "servics: {}\n")], "A typing error");
    sandbox.renew(["sync"]).expect(1);
    sandbox.runs(&["irc", "wiki"]);
    sandbox.push_after("rm apps/wiki.yaml");
    sandbox.push_after("mv apps/compose.irc.yaml apps/chat.yaml");
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(sandbox.containers().len(), 1);
    sandbox
        .renew(["why", "wiki"])
        .expect(0)
        .shows(&["taken down", &sandbox.fill("SANDBOX-wiki_data")]);
}

#[test]
fn production_files_and_variable_files_count_for_each_folder() {
    let Some(sandbox) = discovering(&json!({})) else { return };
    let Some(tool) = Tool::Age.install(&sandbox) else { return };
    let production = "services:\n  a:\n    environment:\n      ALL: $TOKEN $LEVEL $HOST\n";
    let sealed = |token: &str| tool.seal(&sandbox, &format!("TOKEN={token}\nLEVEL=shared\n"));
    sandbox
        .commit(&[("apps/a/prod.yaml", production), ("vars", &sealed("hunter2x91"))], "Variables");
    sandbox.push_stacks(&[("a", ""), ("b", "")]);
    sandbox.renew(["sync"]).expect(0);
    let before = sandbox.ids();
    std::fs::write(sandbox.host.join(".env"), "HOST=here\n").expect("a file");
    let lists = json!({"files": ["compose.yaml", "prod.yaml"], "variable_files": [".env", "vars", "{folder}/own"], "decrypt_command": tool.command()});
    sandbox.config(json!([entry(&lists)]));
    sandbox.plan_then_sync(0);
    assert!(sandbox.has_env("a", "ALL=hunter2x91 shared here"));
    for (file, text, expected) in [
        ("apps/a/own", "LEVEL=own\n".to_owned(), "hunter2x91 own"),
        ("vars", sealed("hunter3x92"), "hunter3x92 own"),
    ] {
        sandbox.commit(&[(file, &text)], "Another value");
        sandbox.renew(["sync"]).expect(0);
        assert!(sandbox.has_env("a", &format!("ALL={expected} here")));
    }
    sandbox.only_changed(&before, &["a"]);
    sandbox.renew(["compose", "a", "--", "config"]).expect(0).shows(&["hunter3x92 own here"]);
    sandbox.settled();
    sandbox.push_after("rm vars");
    sandbox.sync_error(1, &[]).says("env_file_missing", &["vars"], "variable_files");
}

#[test]
fn advice_spares_the_network_of_a_stack_that_lacks_a_file() {
    let Some(sandbox) = discovering(&json!({})) else { return };
    sandbox.commit(
        &[(
            "apps/proxy/part.yaml",
            &stack("db", "    command:\n      - --skip-name-resolve # in the directory\n"),
        )],
        "A part",
    );
    let proxy = format!("{CREATES}include: [{{path: part.yaml, env_file: .env}}]\n");
    sandbox.push_stacks(&[
        ("proxy", &proxy),
        ("wiki", JOINS),
        ("blog", "    extends: {file: common.yaml, service: a}\n"),
    ]);
    for command in ["plan", "doctor"] {
        let said = sandbox
            .renew([command, "--json"])
            .shows(&["common.yaml on this host", ".env on this host"])
            .stdout;
        assert!(
            !said.contains("network create")
                && !said.contains("***")
                && !said.contains("file in git"),
            "{said}"
        );
    }
}

#[test]
fn unset_variables_cost_few_calls_of_compose() {
    let Some(sandbox) = discovering(&json!({})) else { return };
    let lines = |line: &str| {
        (1..13)
            .map(|n| format!("      - {}\n", line.replace('#', &n.to_string())))
            .collect::<String>()
    };
    let (ports, variables) = (lines("${IP#}:${PORT#}:80#"), lines("A#=${B#}"));
    let more = format!(
        "    ports:\n{ports}    environment:\n{variables}  db:\n    image: IMAGES/web:1\n    volumes:\n      - ${{ROOT}}/db:/db\n"
    );
    sandbox.push_stacks(&[("web", &more)]);
    sandbox.forget_started();
    let plan = sandbox.renew(["plan", "--json"]).json();
    assert!(sandbox.started().iter().filter(|it| it.line.starts_with("docker")).count() <= 5);
    let actions = plan["services"][0]["actions"].as_array().expect("actions");
    let blocked: Vec<_> = actions
        .iter()
        .filter(|it| it["reason"] == "refused")
        .map(|it| &it["compose_service"])
        .collect();
    assert_eq!(blocked, ["db"], "{plan}");
}

#[test]
fn the_daemon_asks_for_secrets_only_when_it_has_to() {
    let settings = json!({"env_command": ["counted", "echo", "A={name}"], "env_check_every": "1h", "schedule": "@every 1s"});
    let Some(sandbox) = discovering(&settings) else { return };
    let Some(_) = Tool::Age.install(&sandbox) else { return };
    sandbox.push_stacks(&[("a", ""), ("b", "")]);
    let _daemon = sandbox.start_renew(["run"]);
    sandbox.come_up(&["a", "b"]);
    sandbox.wait_for_runs(3);
    assert_eq!(take_calls(&sandbox).lines().count(), 2);
    sandbox.push_stacks(&[("a", "    environment: [B=1]\n")]);
    wait_for("the change", 120, || {
        sandbox.inspect("a").into_iter().find(|it| it["Config"]["Env"].to_string().contains("B=1"))
    });
    sandbox.wait_for_runs(3);
    assert_eq!(take_calls(&sandbox), "echo A=a\n");
    sandbox.control("POST /services/b/sync", "");
    assert_eq!(
        wait_for("a call", 60, || Some(take_calls(&sandbox)).filter(|it| !it.is_empty())),
        "echo A=b\n"
    );
}
