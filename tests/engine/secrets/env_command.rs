//! `env_command`: secrets that are encrypted in git, with the real age, and the real sops if it is installed.

use serde_json::{Value, json};

use crate::fixtures::{ONE, one_pulled, shell};
use crate::support::{Sandbox, text};
use crate::takeover::leave::run_printed_up;

/// The place of the key, where sops looks for it.
const KEY: &str = "home/.config/sops/age/keys.txt";

/// Stands in for sops, which Debian lacks, with the same key location, error message and exit code.
const SOPS: &str = r#"#!/bin/sh
for file; do :; done
[ "$1" != --encrypt ] || exec age -r "$3" "$file"
age -d -i ~/.config/sops/age/keys.txt "$file" 2>/dev/null && exit
echo 'Failed to get the data key required to decrypt the SOPS file.' >&2
exit 128
"#;

fn service(command: &[&str]) -> Value {
    json!({ "name": "app", "compose_files": ["compose.yaml"], "env_command": command })
}

/// Runs a sync that logs everything and must show no secret. Returns its error.
#[track_caller]
fn sync(sandbox: &Sandbox, code: i32) -> Value {
    let output = sandbox.renew_with(["sync", "--json"], &[("RUST_LOG", "debug")]).expect(code);
    assert!(!output.to_string().contains("hunter"), "{output}");
    output.json()["services"][0]["error"].clone()
}

/// `encrypt` is a command that takes a recipient and a file.
fn rotates_and_survives_a_lost_key(sandbox: &Sandbox, encrypt: &str, decrypt: &[&str]) {
    shell(sandbox, &format!("mkdir -p $(dirname {KEY}); age-keygen -o {KEY}"));
    let push = |token: &str| {
        sandbox.write("plain.env", &format!("TOKEN={token}\nUNUSED=hunter0unused\n"));
        shell(
            sandbox,
            &format!(
                "{encrypt} $(age-keygen -y {KEY}) plain.env >author/secrets.env; rm plain.env"
            ),
        );
        sandbox.commit(
            &[("compose.yaml", &ONE.replace("none", "none, environment: [TOKEN]"))],
            "Secrets",
        );
    };
    sandbox.config(json!([service(decrypt)]));
    push("hunter2first");
    sync(sandbox, 0);
    assert!(sandbox.has_env("web", "TOKEN=hunter2first"));
    push("hunter2first");
    sandbox.plan_then_sync(0).assert_actions("web none settled");
    sandbox.settled();
    push("hunter3second");
    sandbox.plan_then_sync(0).assert_actions("web recreate env");
    assert!(sandbox.has_env("web", "TOKEN=hunter3second"));

    let before = sandbox.ids();
    sandbox.heal_all();
    sandbox.compose(["stop"]);
    for damage in [format!("mv {KEY} saved.key"), format!("age-keygen -o {KEY}")] {
        shell(sandbox, &damage);
        let error = sync(sandbox, 1);
        assert!(text(&error, "/message").contains("has no key"), "{error}");
        sandbox.runs(&["web"]);
    }
    shell(sandbox, &format!("mv saved.key {KEY}"));
    sync(sandbox, 0);
    sandbox.renew(["compose", "app", "--", "up", "-d"]).expect(0);
    sandbox.only_changed(&before, &[]);

    // The command's whole output is stored nowhere. A value in use is only in private files of the state.
    shell(sandbox, "! grep -rl hunter0unused .");
    let open =
        "find . -type f \\( -perm /077 -o ! -path './state/*' \\) | xargs grep -l 'hunter[23]'";
    shell(sandbox, &format!("! {open} | grep ."));
    let left = sandbox.renew(["leave"]).expect(0);
    assert_eq!(run_printed_up(sandbox, &left).len(), 1, "{left}");
    shell(sandbox, "! grep -rl 'hunter[23]' .");
}

#[test]
fn secrets_with_age_rotate_and_survive_a_lost_key() {
    let Some(sandbox) = one_pulled() else { return };
    let key = sandbox.root().join(KEY).display().to_string();
    rotates_and_survives_a_lost_key(&sandbox, "age -r", &["age", "-d", "-i", &key, "secrets.env"]);
}

#[test]
fn secrets_with_sops_rotate_and_survive_a_lost_key() {
    let Some(sandbox) = one_pulled() else { return };
    sandbox.write("sops", SOPS);
    shell(&sandbox, "command -v sops || install sops bin/");
    rotates_and_survives_a_lost_key(
        &sandbox,
        "sops --encrypt --age",
        &["sops", "-d", "secrets.env"],
    );
}

#[test]
fn a_command_that_prints_no_valid_env_file_deploys_nothing() {
    let Some(sandbox) = one_pulled() else { return };
    shell(&sandbox, "install /dev/null author/env.sh; install /bin/true SANDBOX/untracked");
    let mut config = service(&["./env.sh"]);
    config["timeouts"] = json!({ "script": "5s" });
    sandbox.config(json!([config]));
    for (script, expected) in [
        ("", "printed no variable"),
        ("echo null", "printed no variable"),
        ("echo TOKEN=$(false)", "printed no variable"),
        ("echo 'A=ENC[AES256_GCM,data:eA==,type:str]'", "still encrypted"),
        ("echo '# A=1'", "printed no variable"),
        ("echo A=hunter2x9; echo hunter3x9 >&2; exit 4", "exited with code 4"),
        ("echo A=1; kill -9 $$", "was killed"),
        ("echo A=1; sleep 600", "timeouts.script"),
        ("yes A=1 | head -c 2000000", "more than 1 MiB"),
        ("echo COMPOSE_FILE=other.yaml", "sets COMPOSE_FILE"),
        ("echo B=1; echo 'A=\"hunter2x9'", "output of env_command"),
    ] {
        sandbox.commit(&[("env.sh", &format!("#!/bin/sh\n{script}\n"))], "A script");
        let error = sync(&sandbox, 1);
        assert!(text(&error, "/message").contains(expected), "{script}: {error}");
    }
    for (key, value, expected) in [
        ("env_command", json!(["no-such-program"]), "is not installed"),
        ("env_command", json!(["sops -d file"]), "there is no shell"),
        ("env_command", json!(["env", "A=1", "false"]), "`false` exited with code 1"),
        ("env_command", json!(["./untracked"]), "not an executable file of the commit"),
        ("contained", json!({ "allow": [] }), "`contained` does not allow"),
        ("env_file", json!("app.env"), "cannot be combined"),
        ("env_command", json!([]), "is empty"),
    ] {
        config[key] = value;
        sandbox.config(json!([config]));
        let output = sandbox.renew(["sync", "--json"]).expect(1);
        assert!(output.stdout.contains(expected), "{output}");
    }
    assert!(sandbox.ids().is_empty());
}
