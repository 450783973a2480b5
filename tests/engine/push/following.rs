//! Pushes to a host that also follows a remote branch, and the rules on signatures and fast-forwards.

use serde_json::{Value, json};

use super::{restart, running, shell, stack};
use crate::support::{Sandbox, text};

#[track_caller]
fn push(sandbox: &Sandbox, release: &str, expected: &str) -> Value {
    sandbox.draft("compose.yaml", &stack(release));
    sandbox.as_operator("push web1 --json").hosts_are(&[expected])
}

/// Checks the release and the status after another tick.
#[track_caller]
fn after_a_tick(sandbox: &Sandbox, code: i32, release: &str, pushed: Option<&str>) {
    sandbox.renew(["sync"]).expect(code);
    assert!(sandbox.has_env("web", &format!("RELEASE={release}")));
    let status = sandbox.renew(["status", "--json"]).json();
    assert_eq!(status["pushed"]["message"].as_str(), pushed);
    assert_eq!(status["put_aside"], json!([]), "a push is not local work");
}

const AHEAD: Option<&str> = Some("pushed by ann, not in main");

#[test]
fn a_push_remains_until_the_branch_contains_it_or_moves_on() {
    let Some((sandbox, daemon)) = running() else { return };
    // The branch has a commit that neither the host nor the operator has seen.
    sandbox.commit(&[("README", "unseen")], "Unseen");
    sandbox.author("reset --hard HEAD~");
    push(&sandbox, "b", "changed");
    after_a_tick(&sandbox, 0, "b", AHEAD);
    sandbox.renew(["status"]).shows(&["pushed by ann, not in main"]);
    sandbox.renew(["plan", "--exit-code"]).expect(0);

    sandbox.author("reset --hard origin/main");
    sandbox.commit(&[("README", "later")], "Move on");
    after_a_tick(&sandbox, 0, "a", None);

    sandbox.author("commit --allow-empty -m First");
    sandbox.draft("compose.yaml", &stack("c"));
    sandbox.author("commit -am Second");
    push(&sandbox, "c", "changed");
    sandbox.author("push origin HEAD~:main");
    after_a_tick(&sandbox, 0, "c", AHEAD);
    sandbox.author("push origin HEAD:main");
    after_a_tick(&sandbox, 0, "c", None);

    sandbox.as_operator("push web1 --commit HEAD~").expect(0);
    after_a_tick(&sandbox, 0, "a", Some("pushed by ann, behind main"));

    let daemon = restart(&sandbox, daemon, |config| config["push"]["follow"] = json!("push"));
    push(&sandbox, "a", "ok");
    sandbox.commit(&[("compose.yaml", &stack("d"))], "Not followed");
    after_a_tick(&sandbox, 0, "a", Some("pushed by ann"));

    sandbox.remote_down();
    let _daemon = restart(&sandbox, daemon, |config| {
        config["push"]["follow"] = json!("both");
        config["defaults"]["schedule"] = json!("@every 1s");
    });
    push(&sandbox, "e", "changed");
    sandbox.wait_for_runs(2);
    assert!(sandbox.has_env("web", "RELEASE=e"));
}

#[test]
fn signature_and_fast_forward_rules_apply_to_pushes() {
    let Some((sandbox, daemon)) = running() else { return };
    shell(
        &sandbox,
        "ssh-keygen -q -t ed25519 -N '' -f ../key; echo \"* $(cat ../key.pub)\" >../signers
         git config gpg.format ssh; git config user.signingKey \"$PWD/../key\"
         git config user.name Ann; git config user.email ann@example.org",
    );
    let _daemon =
        restart(&sandbox, daemon, |config| config["repo"]["allowed_signers"] = json!("signers"));
    push(&sandbox, "b", "refused unsigned");
    sandbox.author("config commit.gpgSign true");
    let earlier = [("GIT_COMMITTER_DATE", "2020-01-01T00:00:00Z")];
    let first = crate::support::run(sandbox.operator("ann", "push web1 --json", &earlier))
        .hosts_are(&["changed"]);
    let signed = push(&sandbox, "c", "changed");
    let later = [("GIT_COMMITTER_DATE", "2090-01-01T00:00:00Z")];
    let again = crate::support::run(sandbox.operator("ann", "push web1 --json", &later));
    assert_eq!(again.hosts_are(&["ok"])["commit"], signed["commit"]);
    let replay = format!("push web1 --json --commit {}", text(&first, "/commit"));
    sandbox.as_operator(&replay).hosts_are(&["refused not_fast_forward"]);
    let unrelated = sandbox.author("commit-tree -S -m Unrelated HEAD^{tree}");
    sandbox
        .as_operator(&format!("push web1 --json --commit {unrelated}"))
        .hosts_are(&["refused not_fast_forward"]);

    sandbox.author("commit --no-gpg-sign --allow-empty -m Unsigned");
    sandbox.author("push origin HEAD:main");
    after_a_tick(&sandbox, 1, "c", AHEAD);
    sandbox.commit(&[("compose.yaml", &stack("d"))], "Signed");
    after_a_tick(&sandbox, 0, "d", None);
}

#[test]
fn a_push_can_change_the_configuration() {
    let Some((sandbox, daemon)) = running() else { return };
    drop(daemon);
    let mut config = Value::Null;
    sandbox.amend_config(|stored| config = stored.clone());
    (config["repo"], config["state_dir"]) = (json!({}), json!("../state"));
    sandbox.commit(&[("renew.json", &config.to_string())], "Keep the configuration in git");
    sandbox.host_pull();
    let daemon = sandbox.start_renew(["--config", &sandbox.fill("SANDBOX/renew.json"), "run"]);
    daemon.wait_for_log("listening for pushes");

    sandbox.draft("renew.json", "{");
    sandbox.as_operator("push web1 --json").hosts_are(&["refused config"]);
    let mut without_listener = config.clone();
    without_listener["push"] = json!({});
    sandbox.draft("renew.json", &without_listener.to_string());
    sandbox.as_operator("push web1").expect(3).shows(&["lacks push.listen"]);
    let side = json!({ "name": "side", "compose_files": ["side.yaml"], "compose_project_name": "SANDBOX-side" });
    config["services"].as_array_mut().expect("services").push(side);
    sandbox.draft("renew.json", &config.to_string());
    sandbox.draft("side.yaml", &stack("a").replace("  web:", "  cache:"));
    sandbox.as_operator("push web1 --plan").expect(0).shows(&["web1: side: start cache"]);
    sandbox.as_operator("push web1 --json").hosts_are(&["changed"]);
    assert!(sandbox.has_env("cache", "RELEASE=a"));
}

#[test]
fn a_shallow_clone_pushes_to_a_host_that_is_behind_the_branch() {
    let Some((sandbox, _daemon)) = running() else { return };
    for release in ["b", "c"] {
        sandbox.commit(&[("compose.yaml", &stack(release))], "Unseen");
    }
    shell(
        &sandbox,
        "cd ..; rm -rf author; git clone -q --depth 1 -b main file://$PWD/remote.git author",
    );
    push(&sandbox, "d", "changed");
    after_a_tick(&sandbox, 0, "d", AHEAD);
}
