//! `decrypt_command` and `encrypted_env`: every way to name a file, takeovers, failures and leaks.

use std::fs;

use serde_json::{Value, json};

use crate::secrets::canary::{BAD, Fixture, REFUSED};
use crate::secrets::sealed::{Tool, encrypt, shell, take_calls, without_key};
use crate::support::Sandbox;
use crate::takeover::leave::run_printed_up;

/// An env file for the key of another host.
const FOREIGN: &str = "ALL=ENC[AES256_GCM,data:eA==,type:str]\nsops_version=3.9.0\n";

fn open(tool: Tool) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    tool.install(&sandbox)?;
    sandbox.publish("app:1");
    sandbox.config(json!([app(tool)]));
    Some(sandbox)
}

fn app(tool: Tool) -> Value {
    json!({
        "name": "app", "compose_files": ["app/compose.yaml"], "compose_project_name": "SANDBOX",
        "decrypt_command": tool.command(), "encrypted_env": ".env.sops",
    })
}

/// A compose file with these compose services and their keys.
fn stack(services: &[(&str, &str)]) -> String {
    let lines = services.iter().map(|(name, keys)| {
        format!("  {name}: {{image: 'IMAGES/app:1', network_mode: none, {keys}}}\n")
    });
    format!("services:\n{}", lines.collect::<Vec<_>>().concat())
}

/// Pushes a compose file, and an encrypted `app/db.env` with this password.
fn push_db(sandbox: &Sandbox, compose: &str, password: &str) {
    let sealed = Tool::Age.seal(sandbox, &format!("PASSWORD={password}\n"));
    sandbox.commit(&[("app/compose.yaml", compose), ("app/db.env", &sealed)], "Seal");
}

#[test]
fn every_env_file_that_compose_reads_is_decrypted_and_no_other() {
    let Some(sandbox) = open(Tool::Age) else { return };
    let own = stack(&[
        ("dotenv", "environment: {V: '${V}${STALE:-}'}"),
        ("absolute", "env_file: '${PWD}/.env'"),
        ("extended", "extends: {file: ../base/common.yaml, service: base}"),
        ("linked", "env_file: link"),
        ("shared", "env_file: ../shared/.env"),
        ("named", "env_file: [{path: '${V}.txt', required: false}]"),
        ("off", "env_file: foreign.env, profiles: [elsewhere]"),
    ]);
    let part = stack(&[("included", "env_file: '${FILE}'")]);
    let compose = format!("include: [../part/compose.yaml]\n{own}");
    let base = stack(&[("base", "env_file: base.env")]);
    let mut files = vec![
        ("app/compose.yaml", compose),
        ("part/compose.yaml", part),
        ("base/common.yaml", base),
        ("app/foreign.env", FOREIGN.to_owned()),
        ("app/unused.env", FOREIGN.to_owned()),
        ("part/.env.sops", Tool::Age.seal(&sandbox, "FILE=inner\n")),
    ];
    let sealed = [
        ("app/.env.sops", "own", &["dotenv", "absolute"][..]),
        ("base/base.env", "base", &["extended"]),
        ("vault/real", "real", &["linked"]),
        ("shared/.env.sops", "common", &["shared"]),
        ("app/own.txt", "text", &["named"]),
        ("part/inner", "inner", &["included"]),
    ];
    files.extend(sealed.map(|(path, v, _)| (path, Tool::Age.seal(&sandbox, &format!("V={v}\n")))));
    shell(&sandbox, "mkdir author/app SANDBOX/app; ln -s ../vault/real author/app/link");
    // The tool that came before has left its plain text.
    sandbox.write(&sandbox.fill("SANDBOX/app/.env"), "V=stale\nSTALE=stale\n");
    sandbox.commit(&Vec::from_iter(files.iter().map(|(path, text)| (*path, &**text))), "Seal");
    sandbox.host_pull();
    sandbox.plan_then_sync(0);
    for (path, value, services) in sealed {
        for service in services {
            assert!(sandbox.has_env(service, &format!("V={value}")), "{service} from {path}");
        }
    }
    assert!(!take_calls(&sandbox).contains("unused.env"));
    shell(&sandbox, "grep -q stale SANDBOX/app/.env; test ! -e SANDBOX/part/.env");
    sandbox.settled();

    let before = sandbox.ids();
    sandbox.commit(&[("vault/real", &Tool::Age.seal(&sandbox, "V=next\n"))], "Rotate");
    sandbox.plan_then_sync(0);
    sandbox.only_changed(&before, &["linked"]);
    sandbox.commit(&[("part/.env.sops", FOREIGN)], "Another key");
    sandbox.plan_then_sync(1).trouble().says("decrypt_command", &["part/.env.sops"], "run it");
}

#[test]
fn each_format_of_sops_is_read_whatever_the_name() {
    let Some(sandbox) = open(Tool::Sops) else { return };
    let (mut services, mut files) = (Vec::new(), Vec::new());
    for (name, file, plain, format) in [
        ("dotenv", ".env.prod", "V=dotenv\n", "dotenv"),
        ("binary", "secrets.sops", "# all as one value\nV=binary\n", "binary"),
        ("yaml", "secrets.yaml", "V: yaml\n", "yaml"),
    ] {
        let types = format!("--input-type {format} --output-type {format}");
        let sealed = encrypt(&sandbox, plain, &format!("sops -e --age $to {types} plain.env"));
        services.push((name, format!("env_file: {file}")));
        files.push((format!("app/{file}"), sealed));
    }
    let compose = stack(&Vec::from_iter(services.iter().map(|(name, keys)| (*name, &**keys))));
    files.push(("app/compose.yaml".to_owned(), compose));
    sandbox.commit(&Vec::from_iter(files.iter().map(|(path, text)| (&**path, &**text))), "Seal");
    sandbox.plan_then_sync(0);
    for (name, _) in services {
        assert!(sandbox.has_env(name, &format!("V={name}")), "{name}");
    }
}

#[test]
fn encrypted_env_needs_no_marks_and_may_appear_and_go() {
    let Some(sandbox) = open(Tool::Age) else { return };
    let mut app = app(Tool::Age);
    app["decrypt_command"] = json!(["sh", "open.sh"]);
    let script = "age -d -i ~/.config/sops/age/keys.txt \"$1\"";
    let compose = stack(&[("web", "env_file: .env")]);
    let sealed = encrypt(&sandbox, "V=sealed\n", "age --armor -r $to plain.env");
    sandbox.commit(&[("app/compose.yaml", &compose), ("open.sh", script)], "No secrets");
    sandbox.config(json!([app]));
    sandbox.plan_then_sync(1).trouble().says("compose_env_file", &["app/.env"], "encrypted_env");
    for (file, text, value) in [
        ("app/.env", "V=plain\n", "V=plain"),
        ("app/.env.sops", &*sealed, "V=sealed"),
        ("open.sh", &*format!("{script} | sed s/sealed/edited/"), "V=edited"),
    ] {
        sandbox.commit(&[(file, text)], file);
        sandbox.plan_then_sync(0);
        assert!(sandbox.has_env("web", value), "{file}");
    }
    shell(&sandbox, "rm author/app/.env.sops");
    sandbox.commit(&[], "Plain again");
    sandbox.plan_then_sync(0);
    assert!(sandbox.has_env("web", "V=plain"));
}

#[test]
fn containers_that_another_tool_made_from_plain_values_are_adopted() {
    // The setting is there from the start, or comes after the first sync.
    for is_late in [false, true] {
        let Some(sandbox) = open(Tool::Age) else { return };
        let compose = stack(&[("db", "env_file: db.env")]);
        push_db(&sandbox, &compose, "first");
        sandbox.host_pull();
        fs::write(sandbox.host.join("app/db.env"), "PASSWORD=first\n").expect("an env file");
        sandbox.compose(["-p", &sandbox.id, "-f", "app/compose.yaml", "up", "-d"]);
        sandbox.git(&sandbox.host, &["checkout", "app/db.env"]);
        let before = sandbox.ids();
        if is_late {
            let mut plain = app(Tool::Age);
            plain.as_object_mut().expect("a service").retain(|key, _| !key.contains("crypt"));
            sandbox.config(json!([plain]));
            sandbox.renew(["sync"]).expect(0);
            sandbox.config(json!([app(Tool::Age)]));
            sandbox.plan_then_sync(0).assert_actions("db none settled");
        } else {
            sandbox.plan_then_sync(0).assert_actions("db none adopted");
            // The commit that the containers come from is decrypted too.
            fs::remove_dir_all(sandbox.state()).expect("to lose the state");
        }
        sandbox.only_changed(&before, &[]);
        push_db(&sandbox, &compose, "second");
        sandbox.plan_then_sync(0).assert_actions("db recreate config");
        assert!(sandbox.has_env("db", "PASSWORD=second"));
    }
}

#[test]
fn other_services_and_scripts_get_no_plain_text() {
    let Some(sandbox) = open(Tool::Age) else { return };
    let other = stack(&[("other", "env_file: ../app/db.env")]);
    let script = "#!/bin/sh\ngrep -q sops_mac \"$(dirname \"$0\")/app/db.env\"\n";
    sandbox.commit(&[("other/compose.yaml", &other), ("check.sh", script)], "A neighbour");
    push_db(&sandbox, &stack(&[("db", "env_file: db.env")]), "first");
    let mut app = app(Tool::Age);
    app["pre_script"] = json!("check.sh");
    let mut other = json!({
        "name": "other", "compose_files": ["other/compose.yaml"],
        "compose_project_name": "SANDBOX-other",
    });
    sandbox.config(json!([app, other]));
    let run = sandbox.plan_then_sync(1);
    run.result("app", "changed").trouble().says("encrypted_value", &["db.env"], "decrypt_command");

    other["decrypt_command"] = Tool::Age.command();
    other["contained"] = json!({ "allow": [] });
    sandbox.config(json!([app, other]));
    sandbox.plan_then_sync(1).trouble().says("not_allowed", &["app/db.env"], "scripts");
    assert!(!sandbox.ids().contains_key("other"));
    other["contained"] = json!({ "allow": ["scripts"] });
    sandbox.config(json!([app, other]));
    sandbox.plan_then_sync(0);
    assert!(sandbox.has_env("other", "PASSWORD=first"));
    sandbox.renew(["validate"]).expect(0).shows(&["0 warnings"]);
}

#[test]
fn a_failure_to_decrypt_changes_nothing_and_healing_goes_on() {
    let Some(sandbox) = open(Tool::Age) else { return };
    push_db(&sandbox, &stack(&[("db", "env_file: db.env")]), "hunter2first");
    sandbox.host_pull();
    sandbox.plan_then_sync(0);
    without_key(&sandbox, || {
        sandbox.settled();
        sandbox.renew(["doctor", "--json"]).expect(1).shows(&["decrypt_command", "app/db.env"]);
    });
    let before = sandbox.ids();
    let mut app = app(Tool::Age);
    for (command, expected) in [
        (json!(["cat"]), "still encrypted"),
        (json!(["true"]), "printed no variable"),
        (json!(["no-such-program"]), "is not installed"),
        (json!(["env", "A=1", "no-such-program"]), "is not installed"),
        (json!(["sh", "-c", "unseal $0; unseal $0 >&2; exit 4"]), "exited with code 4"),
    ] {
        app["decrypt_command"] = command;
        sandbox.config(json!([app]));
        sandbox.heal_all();
        sandbox.docker(["stop", &before["db"][0]]);
        let run = sandbox.plan_then_sync(1);
        run.trouble().says("decrypt_command", &["app/db.env", expected], "until then");
        assert!(!run.output.to_string().contains("hunter"), "{}", run.output);
        sandbox.runs(&["db"]);
        sandbox.expire_backoff();
    }
    sandbox.only_changed(&before, &[]);
}

#[test]
fn advice_names_the_encrypted_file_and_concerns_the_target() {
    let Some(sandbox) = open(Tool::Age) else { return };
    let compose = stack(&[("db", "environment: {DB_PASSWORD: '${PASSWORD}'}"), ("web", "")]);
    sandbox.commit(&[("app/compose.yaml", &compose), ("app/.env.sops", FOREIGN)], "Seal");
    sandbox.host_pull();
    let mut plain = app(Tool::Age);
    plain.as_object_mut().expect("a service").remove("encrypted_env");
    sandbox.config(json!([plain]));
    let hint = "app/.env.sops stands for `.env` only if encrypted_env";
    sandbox.renew(["sync", "--json"]).expect(3).shows(&["renew accept", hint]);

    sandbox.config(json!([app(Tool::Age)]));
    for command in ["plan", "sync"] {
        let said = sandbox.renew([command, "--json"]).shows(&["cannot decrypt"]).to_string();
        assert!(!said.contains("renew accept") && !said.contains("nothing sets"), "{said}");
    }
    assert_eq!(Vec::from_iter(sandbox.ids().into_keys()), ["web"]);

    sandbox.commit(&[("app/.env.sops", &Tool::Age.seal(&sandbox, "A=1\nB='open\n"))], "A typo");
    sandbox.renew(["sync", "--json"]).expect(1).shows(&["/app/.env.sops: "]);
}

#[test]
fn a_file_that_sops_has_not_encrypted_is_called_so() {
    let Some(sandbox) = open(Tool::Sops) else { return };
    let compose = stack(&[("web", "env_file: .env")]);
    sandbox.commit(&[("app/compose.yaml", &compose), ("app/.env.sops", "V=plain\n")], "Forgot");
    let run = sandbox.plan_then_sync(1);
    run.trouble().says("decrypt_command", &["app/.env.sops", "is not encrypted"], "encrypt it");
}

#[test]
fn doctor_says_when_nothing_reads_an_encrypted_env_file() {
    let Some(sandbox) = open(Tool::Sops) else { return };
    let sealed = encrypt(&sandbox, "V=1\n", "sops -e --age $to plain.env");
    for (keys, is_named) in [("restart: always", true), ("env_file: .env", false)] {
        let compose = stack(&[("web", keys)]);
        sandbox.commit(&[("app/compose.yaml", &compose), ("app/.env.sops", &sealed)], keys);
        sandbox.renew(["sync"]).expect(0);
        let said = sandbox.renew(["doctor"]);
        assert_eq!(
            said.stdout.contains("nothing reads the values of app/.env.sops"),
            is_named,
            "{said}"
        );
    }
}

#[test]
fn compose_by_hand_gets_plain_values_local_edits_and_all_profiles() {
    let Some(sandbox) = open(Tool::Age) else { return };
    let compose = stack(&[
        ("db", "env_file: db.env, environment: {LEVEL: info}"),
        ("tool", "env_file: db.env, profiles: [tools]"),
    ]);
    push_db(&sandbox, &compose, "first");
    sandbox.plan_then_sync(0);
    shell(&sandbox, "sed -i s/info/debug/ SANDBOX/app/compose.yaml");
    sandbox.renew(["compose", "app", "--", "up", "-d"]).expect(0);
    assert!(sandbox.has_env("db", "LEVEL=debug") && sandbox.has_env("db", "PASSWORD=first"));
    assert!(!sandbox.ids().contains_key("tool"));
    let tool = ["compose", "app", "--", "run", "--rm", "-T", "tool", "sh", "-c", "echo $PASSWORD"];
    sandbox.renew(tool).expect(0).shows(&["first"]);

    let before = sandbox.ids();
    push_db(&sandbox, &compose.replace("info", "debug"), "first");
    sandbox.plan_then_sync(0);
    sandbox.only_changed(&before, &[]);
    push_db(&sandbox, &compose, "second");
    sandbox.plan_then_sync(0);
    without_key(&sandbox, || {
        let left = sandbox.renew(["leave"]).expect(0).shows(&["app/db.env"]);
        assert_eq!(run_printed_up(&sandbox, &left).len(), 2, "{left}");
    });
}

#[test]
fn errors_are_reported_without_the_decrypted_secret() {
    for cases in [REFUSED, BAD] {
        let Some(mut fixture) = Fixture::open() else { return };
        let Some(tool) = Tool::Age.install(&fixture.sandbox) else { return };
        fixture.encrypt_with(tool);
        fixture.run_cases(cases);
        fixture.assert_nothing_leaked();
        let calls = take_calls(&fixture.sandbox);
        assert!(calls.contains(".env.sops") && !calls.contains("c4n4ry"), "{calls}");
        shell(&fixture.sandbox, "! grep -rl --exclude=secret.txt --exclude=web.env c4n4ry SANDBOX");
    }
}
