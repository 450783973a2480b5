//! `renew wait` on hosts that cannot fetch, follow no branch, have lost a run, or have nothing to deploy.

use serde_json::json;

use super::shop_and_blog::{in_verification, push, running};
use crate::fixtures::shell;

#[test]
fn a_fetch_that_only_a_person_can_mend_ends_the_wait() {
    let Some(sandbox) = running(json!({})) else { return };
    let commit = push(&sandbox, "shop", 2);
    let wait = || sandbox.renew(["wait", "--commit", &commit, "--timeout", "0s"]);
    sandbox.git(&sandbox.host, &["remote", "set-url", "origin", "http://127.0.0.1:1/stacks.git"]);
    sandbox.renew(["sync"]).expect(1);
    wait().expect(4);

    sandbox.git(&sandbox.host, &["switch", "-c", "experiment"]);
    sandbox.renew(["sync"]).expect(1);
    wait().expect(3).shows(&["has experiment checked out"]);
}

#[test]
fn without_a_branch_the_commit_of_the_clone_is_awaited() {
    let Some(sandbox) = running(json!({})) else { return };
    sandbox.amend_config(|config| config["push"] = json!({ "follow": "push" }));
    sandbox.git(&sandbox.host, &["commit", "--allow-empty", "-m", "On the host"]);
    sandbox.renew(["wait", "--timeout", "0s"]).expect(4);
    sandbox.renew(["sync"]).expect(0);
    sandbox.renew(["wait", "--timeout", "0s"]).expect(0);
}

#[test]
fn a_host_without_services_has_an_answer() {
    let Some(sandbox) = running(json!({ "on_removed": "keep" })) else { return };
    shell(&sandbox, "rm -r author/shop author/blog");
    sandbox.commit(&[("README", "1")], "Close both");
    sandbox.renew(["sync"]);
    sandbox.renew(["wait", "--timeout", "0s"]).expect(0).shows(&["nothing to deploy"]);
}

#[test]
fn a_command_in_the_progress_works_as_it_is_shown() {
    let Some(sandbox) = running(json!({})) else { return };
    push(&sandbox, "shop", 2);
    let sync = sandbox.start_renew(["sync"]);
    in_verification(&sandbox);
    sync.kill_alone();

    let elsewhere = r#"cd /; exec "$1" --config "$OLDPWD/renew.json" wait"#;
    let waiting = sandbox.start_by_shell(elsewhere, &[]);
    waiting.wait_for_log("a run to verify it");
    waiting.terminate();
    let command = format!("`renew sync shop --config {}/renew.json`", sandbox.root().display());
    waiting.finish().expect(143).logs(&[&command]);
}
