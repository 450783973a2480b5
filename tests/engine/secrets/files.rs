//! Files of sops that containers get as secrets, configs and mounts.

use serde_json::{Value, json};

use crate::secrets::sealed::{Tool, encrypt, shell, take_calls, without_key};
use crate::support::Sandbox;

/// `db` exits on a bad password.
const STACK: &str = "\
services:
  auth: {image: 'IMAGES/app:1', network_mode: none, volumes: ['./key.env:/key']}
  db:
    image: IMAGES/app:1
    network_mode: none
    user: '70'
    stop_grace_period: 0s
    secrets: [pw]
    command: [sh, -c, 'case $$(cat /run/secrets/pw) in *=bad-*) cat /run/secrets/pw; exit 1; esac; sleep 999']
secrets: {pw: {file: ./pw.env}}
";

fn open(tool: Tool) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    tool.install(&sandbox)?;
    sandbox.publish("app:1");
    configure(&sandbox, tool, json!({ "decrypt_files": true }));
    Some(sandbox)
}

fn configure(sandbox: &Sandbox, tool: Tool, mut service: Value) {
    (service["name"], service["compose_files"]) = (json!("app"), json!(["compose.yaml"]));
    service["decrypt_command"] = tool.command();
    sandbox.config(json!([service]));
}

fn push(sandbox: &Sandbox, password: &str, key: &str) {
    let [password, key] = [password, key].map(|it| Tool::Age.seal(sandbox, &format!("PW={it}\n")));
    sandbox.commit(&[("compose.yaml", STACK), ("pw.env", &password), ("key.env", &key)], "Seal");
}

fn password(sandbox: &Sandbox) -> String {
    sandbox.shell_in("db", "cat /run/secrets/pw")
}

#[test]
fn sealed_files_are_opened_rotated_and_come_back_without_the_key() {
    let Some(sandbox) = open(Tool::Age) else { return };
    push(&sandbox, "hunter1", "k1");
    sandbox.host_pull();
    shell(&sandbox, "chown 70:71 SANDBOX/pw.env; chmod 640 SANDBOX/pw.env");
    sandbox.plan_then_sync(0);
    assert_eq!([password(&sandbox), sandbox.shell_in("auth", "cat /key")], ["PW=hunter1", "PW=k1"]);
    assert_eq!(sandbox.shell_in("db", "busybox stat -c '%u %g %a' /run/secrets/pw"), "70 71 640");
    shell(&sandbox, "test $(stat -c %a state/opened) = 700");
    take_calls(&sandbox);
    sandbox.settled();
    assert_eq!(take_calls(&sandbox), "");

    push(&sandbox, "hunter1", "k1");
    sandbox.plan_then_sync(0).assert_actions("auth none settled\n db none settled");
    push(&sandbox, "bad-hunter", "k1");
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    assert!(!sandbox.renew(["why", "app"]).stdout.contains("hunter"));
    push(&sandbox, "hunter2", "k2");
    sandbox.plan_then_sync(0).assert_actions("auth recreate config\n db recreate config");
    shell(&sandbox, "! grep -r bad-hunter state/opened");

    without_key(&sandbox, || {
        sandbox.renew(["rollback", "app"]).expect(0);
        sandbox.compose(["restart"]);
        assert_eq!(password(&sandbox), "PW=hunter1");
        sandbox.renew(["follow", "app"]).expect(0);
        sandbox.compose(["up", "-d", "--force-recreate", "db"]);
        sandbox.renew(["sync"]).expect(0);
        assert_eq!(password(&sandbox), "PW=hunter2", "compose by hand has mounted the ciphertext");
    });
}

#[test]
fn neither_a_takeover_nor_lost_state_restarts_a_container_with_a_sealed_file() {
    let Some(sandbox) = open(Tool::Age) else { return };
    push(&sandbox, "hunter1", "k1");
    sandbox.host_pull();
    sandbox.compose(["up", "-d"]);
    sandbox.plan_then_sync(0).assert_actions("auth none adopted\n db none adopted");
    assert!(sandbox.status_warnings().contains("db gets pw.env as it is"));
    sandbox
        .renew(["compose", "app", "--", "up", "-d", "--no-deps", "--force-recreate", "db", "auth"])
        .expect(0);
    let before = sandbox.ids();
    sandbox.plan_then_sync(0);
    shell(&sandbox, "rm -r state");
    sandbox.plan_then_sync(0);
    sandbox.only_changed(&before, &[]);
    sandbox.compose(["restart"]);
    assert_eq!([password(&sandbox), sandbox.status_warnings()], ["PW=hunter1", "[]"]);
    sandbox.renew(["status"]).shows(&["Nothing needs a human"]);
}

#[test]
fn without_the_setting_a_secret_that_turns_into_ciphertext_waits() {
    let Some(sandbox) = open(Tool::Age) else { return };
    configure(&sandbox, Tool::Age, json!({ "files_action": "none", "heal": "all" }));
    sandbox.commit(&[("compose.yaml", STACK), ("pw.env", "plain"), ("key.env", "plain")], "Plain");
    sandbox.renew(["sync"]).expect(0);
    push(&sandbox, "hunter1", "k1");
    sandbox.plan_then_sync(3).output.shows(&[
        "encrypted_value: db would get pw.env",
        "encrypted_value: auth would get key.env",
    ]);
    for harm in ["kill db", "rm -sf db"] {
        sandbox.compose(harm.split(' '));
        sandbox.renew(["sync"]);
        assert_eq!(password(&sandbox), "plain", "{harm}");
    }
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    push(&sandbox, "hunter2", "k1");
    sandbox.plan_then_sync(0).output.shows(&["db gets pw.env as it is"]);
}

#[test]
fn sops_opens_each_of_its_formats_and_init_sets_that_up() {
    let Some(sandbox) = open(Tool::Sops) else { return };
    let files = [
        ("a.txt", "binary", "hunter1"),
        ("b.yml.sops", "yaml", "pw: hunter2"),
        ("c.ini", "ini", "pw = hunter3"),
        ("d.env", "dotenv", "PW="),
    ];
    for (name, format, plain) in files {
        let script =
            format!("sops -e --age $to --input-type {format} --output-type {format} plain.env");
        sandbox.commit(&[(name, &encrypt(&sandbox, plain, &script))], name);
    }
    let stack = "services: {db: {image: 'IMAGES/app:1', configs: [a.txt, b.yml.sops], env_file: d.env, volumes: [./c.ini:/c.ini, ./d.env:/d.env]}}\n\
                 configs: {a.txt: {file: a.txt}, b.yml.sops: {file: b.yml.sops}}\n";
    sandbox.commit(&[("compose.yaml", stack)], "A stack");
    configure(&sandbox, Tool::Sops, json!({}));
    sandbox.plan_then_sync(3).assert_actions("db none refused");
    sandbox.host_pull();
    sandbox.renew_by_shell(&sandbox.fill("cd SANDBOX && git reset -q --hard && \"$1\" --config ../new.json init && cat ../new.json"), [])
        .expect(0).shows(&["\"decrypt_files\": true"]);
    configure(&sandbox, Tool::Sops, json!({ "decrypt_files": true }));
    sandbox.plan_then_sync(0);
    for (name, _, plain) in files {
        assert_eq!(sandbox.shell_in("db", &format!("cat /{name}")), plain);
    }
}

#[test]
fn a_first_start_waits_for_any_blank_secret_that_is_not_meant() {
    let Some(sandbox) = open(Tool::Age) else { return };
    let mut stack = "services:\n".to_owned();
    for (name, value) in [
        ("a", "${MASTER_KEY}"),
        ("b", "$ACCESS_TOKEN"),
        ("c", "${PIN}"),
        ("d", "${PIN:-}"),
        ("e", "${TOKEN_TTL}"),
    ] {
        stack += &format!(
            "  {name}: {{image: 'IMAGES/app:1', network_mode: none, env_file: empty.env, environment: {{A: '{value}'}}}}\n"
        );
    }
    sandbox.commit(
        &[("compose.yaml", &stack), ("empty.env", &Tool::Age.seal(&sandbox, "SMTP_PASSWORD=\n"))],
        "Blanks",
    );
    sandbox.renew(["sync"]).expect(3);
    sandbox.runs(&["d", "e"]);
}

#[test]
fn a_sealed_file_rotates_as_a_file_also_after_lost_state_and_leaves_with_its_container() {
    let Some(sandbox) = open(Tool::Age) else { return };
    configure(
        &sandbox,
        Tool::Age,
        json!({ "decrypt_files": true, "recreate_on": ["image", "files"] }),
    );
    for value in ["1", "2", "3"] {
        if value == "3" {
            shell(&sandbox, "rm -r state");
        }
        push(&sandbox, value, value);
        sandbox.plan_then_sync(0).result("app", "changed");
        let expected = format!("PW={value}");
        assert_eq!([password(&sandbox), sandbox.shell_in("auth", "cat /key")], [&*expected; 2]);
    }
    let before = sandbox.ids();
    shell(&sandbox, "rm -r state");
    sandbox.plan_then_sync(0).result("app", "ok");
    sandbox.only_changed(&before, &[]);

    let other =
        "name: SANDBOX-other\nservices: {other: {image: 'IMAGES/app:1', network_mode: none}}";
    sandbox.commit(&[("other.yaml", other)], "Another stack");
    sandbox.config(json!([{ "name": "other", "compose_files": ["other.yaml"] }]));
    for (n_files, next) in [(2, "db-1"), (1, "auth-1"), (0, "other-other-1")] {
        sandbox.renew(["sync"]).expect(0);
        shell(&sandbox, &format!("test $(ls state/opened | wc -l) = {n_files}"));
        sandbox.remove_by_force(&format!("SANDBOX-{next}"));
    }
}

#[test]
fn a_large_sealed_file_is_refused_and_a_large_plain_one_is_not() {
    let Some(sandbox) = open(Tool::Sops) else { return };
    let plain = format!("PW={}\n", "x".repeat(2_200_000));
    sandbox.commit(&[("compose.yaml", STACK), ("pw.env", "PW=1"), ("key.env", &plain)], "Plain");
    sandbox.renew(["sync"]).expect(0);
    let before = sandbox.ids();
    for (format, size) in [("dotenv", 900_000), ("json", 900_000), ("yaml", plain.len())] {
        let script = format!("sops --encrypt --output-type {format} --age $to plain.env");
        sandbox.commit(&[("pw.env", &encrypt(&sandbox, &plain[..size], &script))], "Seal");
        sandbox.renew(["sync", "--json"]).expect(1).shows(&["pw.env", "1 MiB"]);
    }
    let script = "sops --encrypt --input-type binary --output-type binary --age $to plain.env";
    let bind = encrypt(&sandbox, &plain.repeat(12), script);
    sandbox.commit(&[("pw.env", "PW=1"), ("key.env", &bind)], "Seal a large bind");
    sandbox.renew(["sync", "--json"]).expect(1).shows(&["key.env", "1 MiB"]);
    sandbox.commit(&[("pw.env", &bind), ("key.env", &plain)], "Seal a secret without the setting");
    configure(&sandbox, Tool::Sops, json!({}));
    sandbox.renew(["sync", "--json"]).expect(3).shows(&["encrypted_value"]);
    sandbox.only_changed(&before, &[]);
}
