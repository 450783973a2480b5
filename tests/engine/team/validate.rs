//! `renew validate --compose` in a clone, with the real compose and no engine.

use serde_json::{Value, json};

use super::guide::as_author;
use crate::support::Sandbox;

const WEB: &str = "services:\n  web:\n    image: web\n";
const A: &str = "a/compose.yaml";
const B: &str = "b/compose.yaml";
const SECRET: &str = "hunter2hunter2";

/// Files, in which a leading `+` stands for [`WEB`]; the places of the errors; the keys of the warnings.
type Row<'a> = (&'a [(&'a str, &'a str)], &'a str, &'a str);

/// Checks each row as uncommitted files, from a subfolder.
fn check(rows: &[Row<'_>]) {
    let Some(sandbox) = Sandbox::open() else { return };
    let mut failures = Vec::new();
    for (files, errors, warnings) in rows {
        as_author(&sandbox, "git clean -qfdx; mkdir -p a b below hosts/one/a hosts/two/a")
            .expect(0);
        for (name, text) in *files {
            let text = text.strip_prefix('+').map_or(text.to_string(), |it| format!("{WEB}{it}\n"));
            sandbox.write(&format!("author/{name}"), &text);
        }
        let listing = || as_author(&sandbox, "find . -printf '%p %T@\n'").stdout;
        let before = listing();
        let script = "cd below; DOCKER_HOST=unix://$PWD/none renew validate --compose --json";
        let output = as_author(&sandbox, script);
        let report = output.json();
        let list = |key: &str, word: fn(&Value) -> String| {
            let all = report[key].as_array().expect("a list").iter().map(word);
            Vec::from_iter(all).join(" ").replace('"', "")
        };
        let place = |it: &Value| match it["file"].as_str().is_some_and(|it| it.starts_with('/')) {
            true => it["reason"].to_string(),
            false => format!("{}:{}", it["file"], it["line"]),
        };
        if list("errors", place) != *errors
            || list("warnings", |it| it["reason"].to_string()) != *warnings
        {
            failures.push(format!("{files:?}\n  {}\n  {}", report["errors"], report["warnings"]));
            continue;
        }
        assert!(!output.stdout.contains(SECRET), "a secret is printed: {report}");
        assert_eq!(before, listing(), "nothing is written into the clone");
        output.expect(i32::from(!errors.is_empty()));
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
#[rustfmt::skip] // A table.
fn a_broken_file_is_an_error_with_its_line() {
    check(&[
        (&[(A, "+")], "", ""),
        (&[], "no_stacks", ""),
        (&[(A, "+<<<<<<< HEAD\n    user: a\n=======\n    user: b\n>>>>>>> topic")], "a/compose.yaml:4", ""),
        (&[(A, "+\tuser: a")], "a/compose.yaml:4", ""),
        (&[(A, "some words")], "a/compose.yaml:1", ""),
        (&[(A, "")], "a/compose.yaml:1", ""),
        (&[(A, "+    image: twice")], "a/compose.yaml:4", ""),
        (&[(A, "\u{feff}services:\r\n  web:\r\n    image: web\r\n    prots: []\r\n")], "a/compose.yaml:4", ""),
        (&[(A, "+    depends_on: [db]")], "a/compose.yaml:4", ""),
        (&[(A, "+    profiles: [spare]\n    networks: [none-such]")], "a/compose.yaml:5", ""),
        (&[(A, "include: [part.yaml]"), ("a/part.yaml", "+    user: a: b")], "a/part.yaml:4", ""),
        (&[(A, "+"), ("a/compose.override.yaml", "+    user: a: b")], "a/compose.override.yaml:4", ""),
        (&[(A, "+include: [gone.yaml]")], "a/compose.yaml:4", ""),
        (&[(A, "include: ['oci://127.0.0.1:1/part']")], "a/compose.yaml:1", ""),
        (&[("a/one.yaml", "+"), ("a/two.yaml", "some words"), ("a/settings.yaml", "level: 1")], "a/two.yaml:1", ""),
        (&[("a/one.yaml", "+"), ("a/two.yaml", "services:\n  web:\n    imgae: web")], "a/two.yaml:3", ""),
        (&[(A, "+x-renew:\n  snapshots: all")], "a/compose.yaml:5", ""),
        (&[(A, "+x-renew:\n  per_service:\n    wbe: {heal: crashed}")], "a/compose.yaml:6", ""),
        (&[(A, "+"), ("a/.env", &"# A comment.\n".repeat(90_000))], "a/compose.yaml:1", ""),
        (&[(A, &format!("+{}", "# A comment.\n".repeat(90_000)))], "a/compose.yaml:1", ""),
        (&[(A, "+    ports: ['${KEY}:80']"), ("a/.env", "KEY=hunter2hunter2")], "a/compose.yaml:1", ""),
    ]);
}

#[test]
#[rustfmt::skip] // A table.
fn what_only_a_host_has_neither_fails_nor_hides_an_error() {
    let sealed = "PORT=ENC[AES256_GCM,data:YQ==,type:str]\nsops_version=3.9.0\n";
    let needs = "+    ports: ['${IP}:${PORT:?}:80/${PROTOCOL}', '80${N}:81']\n    volumes: ['${DATA:?}:/data']
    privileged: ${SWITCH}\n    stop_grace_period: ${TIME}\n    pull_policy: ${PULL}\n    mem_limit: ${SIZE}
    networks: ['${NET}']\n    env_file: [gone.env, /none-such/a.env, '${DIR}/b.env']";
    check(&[
        (&[(A, needs), (B, needs), ("a/.env", sealed)], "", "unset_variable unset_variable"),
        (&[(A, &format!("{needs}\n    depends_on: [db]"))], "a/compose.yaml:12", "unset_variable"),
        (&[(A, "+    ports: ['${PORT:?}:80x']")], "a/compose.yaml:4", "unset_variable"),
        (&[(A, "+    ports: ${PORT}:80")], "a/compose.yaml:4", "unset_variable"),
        (&[(A, "+    enviroment: ['TOKEN=${TOKEN}']")], "a/compose.yaml:4", "unset_variable"),
        (&[(A, "+    secrets: ['${NAME}']")], "", "compose_config unset_variable"),
        (&[(A, "+x-renew:\n  heal: ${HEAL}\n  snapshots: ${ALL}")], "a/compose.yaml:6", "unset_variable stack_settings"),
        (&[(A, "+    env_file: a.env"), ("a/a.env", "A=${B:?}\nKEY=a$hunter2hunter2")], "", ""),
        (&[(A, "include: [{path: part.yaml, env_file: gone.env}]"), ("a/part.yaml", "+")], "", "unset_variable"),
        (&[(A, "+    depends_on: [db]\ninclude: [own.yaml]"), (".gitignore", "own.yaml")], "", "compose_config unset_variable"),
        (&[(A, "+    prots: []\ninclude: [own.yaml]"), (".gitignore", "own.yaml")], "a/compose.yaml:4", "unset_variable"),
        (&[("compose.yaml", "+"), (A, "services:\n  a: {image: a, depends_on: [web]}")], "", "compose_config"),
        (&[("compose.yaml", "+"), (A, "services:\n  a: {image: a, depends_on: [wbe]}")], "a/compose.yaml:2", ""),
    ]);
}

#[test]
#[rustfmt::skip] // A table.
fn two_stacks_of_one_host_must_not_claim_the_same() {
    let port = "+    ports: ['127.0.0.1:80:80']";
    check(&[
        (&[(A, port), (B, "+    ports: ['79-81:79-81']")], "", "port_taken"),
        (&[(A, "+    ports: ['70-90:70-90']"), (B, "+    ports: ['79-81:79-81']")], "", "port_taken"),
        (&[(A, port), (B, "+    ports: ['127.0.0.2:80:80', '80:80/udp', '80']")], "", ""),
        (&[(A, port), (B, "+    ports: ['80:80']\n    profiles: [spare]")], "", ""),
        (&[("hosts/one/a/compose.yaml", port), ("hosts/two/a/compose.yaml", port)], "", ""),
        (&[(A, "+    container_name: web"), (B, "+    container_name: web")], "", "name_taken"),
    ]);
}

#[test]
#[rustfmt::skip] // A table.
fn the_configuration_of_a_host_chooses_the_stacks() {
    let config = |dir, entry| json!({ "repo": { "dir": dir }, "services": [entry] }).to_string();
    let by_host = config("/none-such/hosts", json!({ "discover": "{host}/*" }));
    let by_file = config("/none-such/a", json!({ "discover": "a/*.yaml", "hosts": ["other"] }));
    let everywhere = config("/none-such", json!({ "discover": "hosts/*/*" }));
    let (one, two) = ("hosts/one/a/compose.yaml", "hosts/two/a/compose.yaml");
    let written = config("/none-such", json!({ "name": "a", "compose_files": ["a"], "env_command": ["false"] }));
    check(&[
        (&[("renew.json", &by_host), ("hosts/two/a/compose.yaml", "+    prots: []")], "hosts/two/a/compose.yaml:4", ""),
        (&[("renew.json", &by_file), ("a/one.yaml", "+"), ("a/two.yaml", "some words")], "a/two.yaml:1", ""),
        (&[("renew.json", &written), ("a/docker-compose.yml", "+"), (B, "some words")], "", ""),
        (&[("renew.json", &by_host), (A, "+")], "no_stacks", ""),
        (&[("renew.json", &by_host), (one, "+"), (two, "+")], "", ""),
        (&[("renew.json", &everywhere), (one, "+"), (two, "+")], "", "folder_name"),
        (&[("renew.json", &everywhere), (one, "+"), ("hosts/two/a/compose.prod.yaml", "+")], "", "no_effect"),
    ]);
}

#[test]
fn stand_ins_are_one_line_and_no_warning() {
    let Some(sandbox) = Sandbox::open() else { return };
    as_author(&sandbox, "mkdir a b").expect(0);
    for (file, name) in [(A, "ONE"), (B, "TWO")] {
        sandbox.write(&format!("author/{file}"), &format!("{WEB}    user: ${{{name}}}\n"));
    }
    as_author(&sandbox, "renew validate --compose")
        .expect(0)
        .shows(&["supply: ONE, TWO", "0 warnings"]);
}

#[test]
fn nothing_of_the_clone_runs_and_nothing_passes_unread() {
    let Some(sandbox) = Sandbox::open() else { return };
    let (mark, program) = (sandbox.root().join("ran"), "cli-plugins/docker-compose");
    let service = json!({ "name": "a", "compose_files": [A], "pre_script": program, "env_command": ["touch", mark] });
    let config = json!({ "docker": { "config_dir": "." }, "services": [service] }).to_string();
    let script = format!("#!/bin/sh\ntouch {}\n", mark.display());
    sandbox.commit(
        &[
            (A, WEB),
            (program, &script),
            ("renew.json", &config),
            (".gitattributes", "* filter=own"),
        ],
        "Programs",
    );
    let script = format!(
        "chmod +x {program}
        for key in core.fsmonitor filter.own.clean filter.own.smudge; do git config $key $PWD/{program}; done
        renew validate --compose; renew validate"
    );
    as_author(&sandbox, &script).expect(0).shows(&["read by compose", "compose has not read"]);
    assert!(!mark.exists(), "a program of the repository has run");
    sandbox.compose_claims_version("1.29.2");
    as_author(&sandbox, "renew validate --compose").expect(1).shows(&["compose_too_old"]);
}
