//! A change to any file that compose reads or a container gets shows in the plan, however its path is
//! written.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;

use serde_json::json;

use crate::support::{Sandbox, label};

/// Fills in `TREE` (the checkout) and `ROOT` (the folder above it).
fn fill(sandbox: &Sandbox, text: &str) -> String {
    let [tree, root] = [&*sandbox.host, sandbox.root()].map(|path| path.display().to_string());
    text.replace("TREE", &tree).replace("ROOT", &root)
}

/// A stack with a service for each line of keys.
fn stack(sandbox: &Sandbox, keys: &[&str], rest: &str) -> String {
    let mut text = "services:\n".to_owned();
    for (n, keys) in keys.iter().enumerate() {
        text += &format!(
            "  s{n}: {{image: 'IMAGES/web:1', restart: always, network_mode: none, {keys}}}\n"
        );
    }
    fill(sandbox, &(text + rest))
}

/// The plan in which the service with this number, and no other, is recreated.
fn recreates(count: usize, changed: usize, reason: &str) -> String {
    let line = |n| match n == changed {
        true => format!("s{n} recreate {reason}\n"),
        false => format!("s{n} none settled\n"),
    };
    (0..count).map(line).collect()
}

#[test]
fn a_file_of_the_host_is_noticed_however_its_path_is_written() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let table = [
        ("env_file: ~/0.cfg", "home/0.cfg"),
        ("env_file: '${HOME}/1.cfg'", "home/1.cfg"),
        ("env_file: '${PWD}/../2.cfg'", "2.cfg"),
        ("env_file: 'ROOT/my 3.cfg'", "my 3.cfg"),
        ("env_file: 'ROOT/a$$4.cfg'", "a$4.cfg"),
        ("env_file: &shared ROOT/5.cfg", "5.cfg"),
        ("env_file: [{path: '${DIR}/6.cfg', required: false}]", "6.cfg"),
        ("extends: {file: ROOT/base.yml, service: base}", "7.cfg"),
    ];
    sandbox.write("base.yml", "services: {base: {env_file: 7.cfg}}\n");
    table.iter().for_each(|(_, file)| sandbox.write(file, "LEVEL=1\n"));
    let text = stack(&sandbox, &table.map(|(keys, _)| keys), "");
    let dotenv = fill(&sandbox, "BASE=ROOT\nDIR=${BASE}\n");
    sandbox.commit(&[("compose.yaml", &text), (".env", &dotenv)], "Many spellings");
    sandbox.renew(["sync"]).expect(0);
    for (n, (keys, file)) in table.iter().enumerate() {
        sandbox.write(file, "LEVEL=22\n");
        eprintln!("{keys}");
        sandbox.plan_then_sync(0).assert_actions(&recreates(table.len(), n, "config"));
    }
    sandbox.settled();
}

#[test]
fn a_tracked_file_with_an_absolute_path_is_read_from_the_commit() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let keys = [
        "env_file: '${PWD}/0.cfg', labels: {dir: '${PWD}', top: '${TOP}', home: '${HOME}'}",
        "env_file: TREE/1.cfg",
        "env_file: '${TOP}2.cfg'",
        "env_file: '${DERIVED}'",
        "env_file: '~/SANDBOX/4.cfg'",
        "extends: {file: '${HOME}/SANDBOX/base.yml', service: base}",
        "env_file: ROOT/beside/6.cfg, labels: {alias: ROOT/beside/6.cfg}",
        "env_file: ../relative/7.cfg",
        "env_file: ['${OPT}/deep/app/8.cfg', '${OPT}/deep/host.cfg']",
        "env_file: ROOT/opt/deep/file.cfg",
        "env_file: '~/opt/above/SANDBOX/10.cfg'",
    ];
    fs::create_dir_all(sandbox.root().join("opt/deep")).expect("a folder");
    sandbox.write("opt/deep/host.cfg", "B=1\n");
    for (link, target) in [
        ("beside", "TREE"),
        ("relative", "beside"),
        ("opt/deep/app", "../../beside"),
        ("opt/deep/file.cfg", "TREE/9.cfg"),
        ("opt/above", "ROOT"),
    ] {
        symlink(fill(&sandbox, target), sandbox.root().join(link)).expect("a link");
    }
    let text = stack(&sandbox, &keys, "");
    let base = "services: {base: {env_file: '${LATER}/5.cfg'}}\n";
    sandbox.commit(&[("compose.yaml", &text), ("base.yml", base)], "Absolute");
    for n in 0..keys.len() {
        sandbox.commit(&[(&format!("{n}.cfg"), "A=1\n")], "A value");
    }
    let dotenv = fill(&sandbox, "TOP=TREE/\nDERIVED=${TOP}3.cfg\nLATER=TREE\nOPT=ROOT/opt\n");
    fs::write(sandbox.host.join(".env"), dotenv).expect("a file");
    let home = sandbox.root().to_str().expect("a plain name");
    let renew = |verb| sandbox.renew_with([verb, "--json"], &[("HOME", home)]).expect(0).json();
    renew("sync");
    for (n, key) in keys.iter().enumerate() {
        sandbox.commit(&[(&format!("{n}.cfg"), "A=2\n")], "Another value");
        sandbox.git(&sandbox.host, &["fetch", "--quiet"]);
        let plan = renew("plan");
        let actions = plan["services"][0]["actions"].as_array().expect("a list");
        let own = actions.iter().find(|action| action["compose_service"] == format!("s{n}"));
        assert_eq!(own.expect("an action")["action"], "recreate", "{key}: {plan}");
        let before = sandbox.ids();
        renew("sync");
        sandbox.only_changed(&before, &[&format!("s{n}")]);
        assert!(sandbox.has_env(&format!("s{n}"), "A=2"));
    }
    for (name, value) in [("dir", "TREE"), ("top", "TREE/"), ("home", "ROOT")] {
        assert_eq!(label(&sandbox.container("s0"), name), Some(&*fill(&sandbox, value)));
    }
    assert_eq!(
        label(&sandbox.container("s6"), "alias"),
        Some(&*fill(&sandbox, "ROOT/beside/6.cfg"))
    );
    assert!(sandbox.has_env("s8", "B=1"));
    assert_eq!(
        fs::read_link(sandbox.root().join("opt/deep/app")).ok(),
        Some("../../beside".into())
    );
    let before = sandbox.ids();
    let mut by_hand = Command::new(sandbox.real_compose());
    by_hand.args(["up", "-d"]).current_dir(&sandbox.host).env("PWD", &sandbox.host);
    assert!(by_hand.env("HOME", home).output().expect("compose").status.success());
    sandbox.only_changed(&before, &[]);
}

#[test]
fn an_untracked_env_file_is_still_read_after_a_commit_removes_its_folder() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let keys = ["env_file: a/host.env", "env_file: [{path: b/deep/host.env, required: false}]"];
    let text = stack(&sandbox, &keys, "");
    let files = [("compose.yaml", &*text), ("a/example", ""), ("b/deep/example", "")];
    sandbox.commit(&files, "Examples");
    sandbox.host_pull();
    for file in ["a/host.env", "b/deep/host.env"] {
        fs::write(sandbox.host.join(file), "A=1\n").expect("a file");
    }
    sandbox.renew(["sync"]).expect(0);
    sandbox.git(&sandbox.root().join("author"), &["rm", "-rq", "a", "b"]);
    sandbox.commit(&[("compose.yaml", &format!("{text}# Resolved anew\n"))], "No examples");
    sandbox.plan_then_sync(0).assert_actions("s0 none settled\ns1 none settled");
    fs::write(sandbox.host.join("b/deep/host.env"), "A=22\n").expect("a file");
    sandbox.plan_then_sync(0).assert_actions(&recreates(keys.len(), 1, "config"));
    sandbox.assert_up_and_sync_change_nothing();
}

#[test]
fn files_that_reach_a_container_indirectly_are_drift() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    symlink(&sandbox.host, sandbox.root().join("app")).expect("a link");
    let profile = |more: &str| format!(r#"{{"defaultAction": "SCMP_ACT_ALLOW"{more}}}"#);
    let keys = [
        "volumes: ['folder:/in:ro']",
        "volumes: ['ROOT/app/1:/in:ro']",
        "security_opt: ['seccomp=./2/a']",
    ];
    let rest = "volumes: {folder: {driver_opts: {type: none, o: bind, device: '${PWD}/0'}}}\n";
    let (text, first) = (stack(&sandbox, &keys, rest), profile(""));
    let files = [("compose.yaml", &*text), ("0/a", "1"), ("1/a", "1"), ("2/a", &first)];
    sandbox.commit(&files, "Indirect");
    sandbox.plan_then_sync(0);
    for n in 0..keys.len() {
        sandbox.commit(&[(&format!("{n}/a"), &profile(r#", "syscalls": []"#))], "Other content");
        sandbox.plan_then_sync(0).assert_actions(&recreates(keys.len(), n, "files"));
    }
    sandbox.assert_up_and_sync_change_nothing();
}

#[test]
fn an_input_that_cannot_be_supplied_is_refused_by_name() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    sandbox.commit(&[("compose.yaml", &stack(&sandbox, &[""], ""))], "A stack");
    sandbox.renew(["sync"]).expect(0);
    let before = sandbox.ids();
    sandbox.git(&sandbox.host, &["sparse-checkout", "set", "conf"]);
    let settings = [("process", ""), ("smudge", ""), ("required", "false")];
    for (key, value) in settings {
        sandbox.git(&sandbox.host, &["config", &format!("filter.lfs.{key}"), value]);
    }
    let large = "# Padding\n".repeat(110_000);
    let pointer = "version https://git-lfs.github.com/spec/v1\noid sha256:4d7a\nsize 12345\n";
    let files = [("large.cfg", &*large), ("away/a", "A=1\n"), ("conf/logo.png", pointer)];
    sandbox.commit(&files, "Nobody uses them");
    sandbox.plan_then_sync(0);
    for (keys, reason, words) in [
        ("env_file: [{path: large.cfg, required: false}]", "input_too_large", "large.cfg"),
        ("env_file: away/a", "outside_sparse_checkout", "away/a"),
        ("volumes: ['./away:/in']", "outside_sparse_checkout", "away"),
        ("volumes: ['./away/a/below:/in']", "outside_sparse_checkout", "away/a"),
        ("volumes: ['.:/in:ro']", "unsupported_lfs", "conf/logo.png"),
    ] {
        sandbox.commit(&[("compose.yaml", &stack(&sandbox, &[keys], ""))], keys);
        sandbox.plan_then_sync(1).trouble().says(reason, &[words], "last");
        sandbox.only_changed(&before, &[]);
    }
    sandbox.commit(&[("compose.yaml", &stack(&sandbox, &["env_file: away/a"], ""))], "Again");
    sandbox.git(&sandbox.host, &["sparse-checkout", "add", "away"]);
    sandbox.plan_then_sync(0).assert_actions("s0 recreate config");
    sandbox.assert_up_and_sync_change_nothing();
}

#[test]
fn an_input_passes_its_git_filter_and_a_hanging_filter_elsewhere_is_not_run() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let timeouts = json!({ "git": "5s" });
    sandbox.config(
        json!([{ "name": "app", "compose_files": ["compose.yaml"], "timeouts": timeouts }]),
    );
    for (setting, command) in [("case.smudge", "tr a-z A-Z"), ("case.clean", "tr A-Z a-z")] {
        sandbox.git(&sandbox.host, &["config", &format!("filter.{setting}"), command]);
    }
    let text = stack(&sandbox, &["env_file: ['keys/${STAGE}.secret', 'keys/${STAGE}.wide']"], "");
    let attributes =
        "*.secret filter=case\n*.wide working-tree-encoding=ISO-8859-1\nother.env filter=stuck\n";
    let files = [
        ("compose.yaml", &*text),
        (".env", "STAGE=prod\n"),
        (".gitattributes", attributes),
        ("keys/prod.secret", "word=plain\n"),
        ("keys/prod.wide", "A=1\n"),
        ("other.env", "B=1\n"),
    ];
    sandbox.commit(&files, "Filtered");
    sandbox.host_pull();
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.has_env("s0", "WORD=PLAIN"));
    sandbox.assert_up_and_sync_change_nothing();

    sandbox.git(&sandbox.host, &["config", "filter.stuck.smudge", "sleep 600"]);
    sandbox.commit(&[("keys/prod.secret", "word=second\n")], "Another word");
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.has_env("s0", "WORD=SECOND"));
    assert_eq!(fs::read_to_string(sandbox.host.join("other.env")).expect("a file"), "B=1\n");
}
