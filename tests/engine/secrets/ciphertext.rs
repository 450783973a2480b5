//! Values encrypted with sops never reach a new container, and the error names the file that has them.

use std::fs;

use serde_json::json;

use crate::support::Sandbox;

/// An env file in the format of sops.
const ENCRYPTED: &str = "\
DB_PASSWORD=ENC[AES256_GCM,data:c2VzYW1l,iv:aXY=,tag:dGFn,type:str]
sops_lastmodified=2026-01-01T00:00:00Z
sops_mac=ENC[AES256_GCM,data:bWFj,iv:aXYy,tag:dGFnMg==,type:str]
sops_version=3.9.0
";

fn stack(tag: u32, values: &str) -> String {
    format!(
        "services:\n  db: {{image: 'IMAGES/app:{tag}', restart: always, {values}}}\n  \
         web: {{image: 'IMAGES/app:1', restart: always}}\n"
    )
}

fn published() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("app:1");
    sandbox.publish("app:2");
    Some(sandbox)
}

/// Fails unless `db` is not created, and plan, sync and doctor name the file.
#[track_caller]
fn is_blocked_by(sandbox: &Sandbox, file: &str) {
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.plan_then_sync(1).trouble().says("encrypted_value", &["db", file], "decrypt_command");
    assert!(!sandbox.ids().contains_key("db"));
    for command in ["plan", "doctor"] {
        let said = sandbox.renew([command, "--json"]).stdout;
        assert!(said.contains("encrypted_value") && said.contains(file), "{said}");
    }
}

#[test]
fn ciphertext_blocks_a_first_start() {
    let Some(sandbox) = published() else { return };
    let by_file = stack(1, "env_file: secrets.enc.env");
    sandbox.commit(&[("compose.yaml", &by_file), ("secrets.enc.env", ENCRYPTED)], "By file");
    is_blocked_by(&sandbox, "secrets.enc.env");
    sandbox.runs(&["web"]);

    let by_name = stack(1, "environment: {URL: 'db://u:${DB_PASSWORD}@db'}");
    sandbox.commit(&[("compose.yaml", &by_name)], "By name");
    sandbox.write("host.env", ENCRYPTED);
    let files = ["compose.yaml"];
    sandbox.config(json!([{ "name": "app", "compose_files": files, "env_file": "host.env" }]));
    is_blocked_by(&sandbox, "host.env");

    sandbox.config(json!([{ "name": "app", "compose_files": files }]));
    let in_command = stack(1, "command: [sleep, '${DB_PASSWORD}']");
    sandbox.commit(&[("compose.yaml", &in_command), (".env", ENCRYPTED)], "In a command");
    is_blocked_by(&sandbox, "/.env");
    sandbox.commit(&[("compose.yaml", &stack(1, "ports: ['${DB_PASSWORD}:80']"))], "As a port");
    sandbox.plan_then_sync(1).trouble().says("encrypted_value", &["/.env"], "decrypt_command");

    sandbox.commit(&[("compose.yaml", &by_name), (".env", "DB_PASSWORD=sesame\n")], "Plain");
    sandbox.plan_then_sync(0);
    assert!(sandbox.has_env("db", "URL=db://u:sesame@db"));
}

#[test]
fn a_container_that_was_taken_over_keeps_its_plain_values() {
    let Some(sandbox) = published() else { return };
    let files = [("compose.yaml", &*stack(1, "env_file: db.env")), ("db.env", ENCRYPTED)];
    sandbox.commit(&files, "Begin");
    sandbox.host_pull();
    // Another tool decrypts the file only while it runs `up`.
    fs::write(sandbox.host.join("db.env"), "DB_PASSWORD='ses$ame'\n").expect("an env file");
    sandbox.compose(["up", "-d"]);
    fs::write(sandbox.host.join("db.env"), ENCRYPTED).expect("an env file");
    let (_, said) = crate::takeover::init::init(&sandbox);
    assert!(said.contains("db.env") && said.contains("sops"), "{said}");
    sandbox.config(json!([{ "name": "app", "compose_files": ["compose.yaml"] }]));
    let plan = sandbox.renew(["plan"]).expect(0);
    assert!(plan.stdout.contains("db.env"), "{plan}");
    sandbox.renew(["sync"]).expect(0);
    sandbox.heal_all();
    sandbox.docker(["stop", &sandbox.ids()["db"][0]]);
    sandbox.plan_then_sync(0).assert_actions("db start stopped\n web none settled");
    let heals = |down: &[&str]| {
        sandbox.docker([down, &[&sandbox.ids()["db"][0]]].concat());
        sandbox.plan_then_sync(1).trouble().says("encrypted_value", &["db.env"], "decrypt_command");
        sandbox.runs(&["db", "web"]);
        assert!(sandbox.has_env("db", "DB_PASSWORD=ses$ame"));
        assert!(!sandbox.container("db").to_string().contains("ENC["));
    };
    heals(&["rm", "-f"]);

    let before = sandbox.ids();
    sandbox.commit(&[("compose.yaml", &stack(2, "env_file: db.env"))], "Update");
    sandbox.plan_then_sync(3).assert_actions("db none refused\n web none settled");
    assert!(sandbox.renew(["accept", "app"]).expect(0).stderr.contains("db.env"));
    sandbox.plan_then_sync(1).assert_actions("db none blocked\n web none settled");
    sandbox.only_changed(&before, &[]);
    heals(&["stop"]);
    heals(&["rm", "-f"]);
    assert!(sandbox.version("db").starts_with("app:1 "));
}

#[test]
fn a_container_that_ran_with_ciphertext_is_healed_and_not_changed() {
    let Some(sandbox) = published() else { return };
    let files = [("compose.yaml", &*stack(1, "env_file: db.env")), ("db.env", ENCRYPTED)];
    sandbox.commit(&files, "Begin");
    sandbox.host_pull();
    sandbox.compose(["up", "-d"]);
    sandbox.renew(["sync"]).expect(0);
    sandbox.remove_by_force(&sandbox.ids()["db"][0]);
    sandbox.plan_then_sync(0).assert_actions("db start missing\n web none settled");
    sandbox.commit(&[("compose.yaml", &stack(2, "env_file: db.env"))], "Update");
    sandbox.plan_then_sync(1).assert_actions("db none blocked\n web none settled");
}

#[test]
fn init_from_an_address_names_the_encrypted_files() {
    let Some(sandbox) = Sandbox::open() else { return };
    let stack = stack(1, "env_file: sealed");
    let files = [("a/compose.yaml", &*stack), ("a/sealed", ENCRYPTED), ("a/.env", ENCRYPTED)];
    sandbox.commit(&files, "Begin");
    fs::remove_file(sandbox.root().join("renew.json")).expect("to delete it");
    let said = sandbox.renew(["init", "remote.git", "--dir", "clone"]).expect(0).stdout;
    assert!(said.contains("encrypted with sops: a/.env, a/sealed"), "{said}");
}
