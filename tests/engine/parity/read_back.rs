//! Compose by hand without renew's env file makes containers with the right hash and the wrong configs.

use serde_json::json;

use crate::support::Sandbox;

const STACK: &str = "\
x-common: &common {image: 'IMAGES/web:1', restart: always, network_mode: none, stop_grace_period: 0s}
services:
  blank: {<<: *common, configs: [token]}
  same: {<<: *common, configs: [{source: fixed, target: '/etc/ä b'}]}
  secret: {<<: *common, secrets: [key]}
  file: {<<: *common, secrets: [file]}
configs:
  token: {content: 'token=${TOKEN}'}
  fixed: {content: \"costs $$5\\r\\n\"}
secrets:
  key: {environment: KEY}
  file: {file: './${STAGE:-test}'}
";

#[test]
fn configs_and_secrets_of_a_container_made_by_hand_are_read_back() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    sandbox.config(
        json!([{ "name": "app", "compose_files": ["compose.yaml"], "env_file": "app.env" }]),
    );
    sandbox.write("app.env", "TOKEN=t0ken-of-git\nKEY=k3y-of-git\nSTAGE=prod\n");
    sandbox.commit(&[("compose.yaml", STACK), ("prod", "prod"), ("test", "test")], "Copies");
    sandbox.renew(["sync"]).expect(0);

    sandbox.compose_with_plugins("up -d --force-recreate", &[("KEY", "k3y-by-hand")]).expect(0);
    let by_hand = sandbox.ids();
    let run = sandbox.plan_then_sync(0);
    sandbox.only_changed(&by_hand, &["blank", "file", "secret"]);
    assert!(!run.output.to_string().contains("k3y"), "{}", run.output);
    assert_eq!(sandbox.shell_in("blank", "cat /token"), "token=t0ken-of-git");
    assert_eq!(sandbox.shell_in("secret", "cat /run/secrets/key"), "k3y-of-git");

    // A container on record is not read again.
    sandbox.shell_in("same", "rm '/etc/ä b'");
    sandbox.settled();
}
