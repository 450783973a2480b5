//! `decrypt_command` and `encrypted_env`: the life of a stack whose env files are encrypted in git.

use serde_json::json;

use crate::secrets::sealed::{Tool, shell, take_calls, without_key};
use crate::support::Sandbox;

/// `web` takes a variable from `.env`, and `dns` the whole file, which git has only as `.env.sops`.
const STACK: &str = "\
services:
  db: {image: 'IMAGES/app:1', network_mode: none, env_file: db.enc.env}
  dns: {image: 'IMAGES/app:1', network_mode: none, env_file: .env}
  web: {image: 'IMAGES/app:1', network_mode: none, environment: {URL: 'x://${TOKEN}'}}
";

const SETTLED: &str = "db none settled\n dns none settled\n web none settled";

fn deploys_rotates_and_survives_a_lost_key(tool: Tool) {
    let Some(sandbox) = Sandbox::open() else { return };
    let Some(tool) = tool.install(&sandbox) else { return };
    sandbox.publish("app:1");
    sandbox.config(json!([{
        "name": "app", "compose_files": ["compose.yaml"],
        "decrypt_command": tool.command(), "encrypted_env": ".env.sops",
    }]));
    let push = |password: &str, zone: &str| {
        let db = tool.seal(&sandbox, &format!("PASSWORD='{password}'\n"));
        let dotenv = tool.seal(&sandbox, &format!("TOKEN=hunter1token\nZONE={zone}\n"));
        sandbox.commit(
            &[("compose.yaml", STACK), ("db.enc.env", &db), (".env.sops", &dotenv)],
            "Seal",
        );
    };
    push("hunter2$first", "a");
    sandbox.host_pull();
    sandbox.plan_then_sync(0);
    assert!(sandbox.has_env("db", "PASSWORD=hunter2$first"));
    assert!(sandbox.has_env("dns", "ZONE=a") && sandbox.has_env("web", "URL=x://hunter1token"));
    assert!(take_calls(&sandbox).contains("/db.enc.env\n"));
    sandbox.settled();
    assert_eq!(take_calls(&sandbox), "", "a settled run decrypts nothing");

    push("hunter2$first", "a");
    sandbox.plan_then_sync(0).assert_actions(SETTLED);
    push("hunter3second", "b");
    let run = sandbox.plan_then_sync(0);
    run.assert_actions("db recreate config\n dns recreate config\n web none settled");
    let before = sandbox.ids();
    sandbox.renew(["compose", "app", "--", "up", "-d"]).expect(0);
    sandbox.renew(["compose", "app", "--", "config"]).expect(0).shows(&["hunter3second"]);
    sandbox.only_changed(&before, &[]);

    push("hunter4third", "b");
    without_key(&sandbox, || {
        sandbox.remove_by_force(&before["db"][0]);
        let run = sandbox.plan_then_sync(1);
        run.trouble().says("decrypt_command", &[".env.sops", "has no key"], "put the key");
        assert!(sandbox.has_env("db", "PASSWORD=hunter3second"), "healed as it ran");
        // The exit code is for the commit that still waits.
        sandbox.renew(["rollback", "app"]).expect(1);
        assert!(
            sandbox.has_env("db", "PASSWORD=hunter2$first") && sandbox.has_env("dns", "ZONE=a")
        );
    });
    sandbox.renew(["follow", "app"]).expect(0);
    let output = sandbox.renew_with(["sync"], &[("RUST_LOG", "debug")]).expect(0);
    assert!(sandbox.has_env("db", "PASSWORD=hunter4third"));
    sandbox.only_changed(&before, &["db", "dns"]);
    assert!(!output.to_string().contains("hunter"), "{output}");
    let open = "find . -type f \\( -perm /077 -o ! -path './state/*' -o -path './state/tmp/*' \\)";
    shell(&sandbox, &format!("test ! -e SANDBOX/.env; ! {open} | xargs grep -l hunter | grep ."));
    sandbox.settled();
}

#[test]
fn files_that_age_decrypts_are_deployed_rotated_and_survive_a_lost_key() {
    deploys_rotates_and_survives_a_lost_key(Tool::Age);
}

#[test]
fn files_that_sops_decrypts_are_deployed_rotated_and_survive_a_lost_key() {
    deploys_rotates_and_survives_a_lost_key(Tool::Sops);
}
