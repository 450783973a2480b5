//! Without `state_dir`, no secret of renew's lies in the working tree.

use serde_json::json;

use super::host::{WEB, as_before, assert_in_tree, assert_outside, open, shell, use_default};
use crate::secrets::sealed::Tool;
use crate::support::wait_for;

#[test]
fn a_container_that_mounts_the_tree_sees_no_state_and_a_clean_loses_none() {
    let Some(sandbox) = open() else { return };
    let stack = "services:\n  web: {image: 'IMAGES/web:1', network_mode: none, \
                 volumes: ['.:/srv:ro'], environment: {PASSWORD: '${PASSWORD}'}}\n";
    sandbox.commit(&[("compose.yaml", stack)], "Serve the tree");
    shell(&sandbox, "umask 77; echo PASSWORD=swordfish9 >app.env");
    let env_file = sandbox.root().join("app.env");
    sandbox.amend_config(|config| config["services"][0]["env_file"] = json!(env_file));
    shell(&sandbox, r#""$@" plan; "$@" status || :; test ! -e $place; test ! -L SANDBOX/.renew"#);
    sandbox.renew(["sync"]).expect(0);
    assert_outside(&sandbox);
    shell(&sandbox, "grep -q swordfish9 state/services/app.json");
    let seen = "busybox grep -rl swordfish9 /srv /srv/.renew/ 2>/dev/null; busybox ls /srv";
    assert_eq!(sandbox.shell_in("web", seen), "README\ncompose.yaml");

    let ids = sandbox.ids();
    shell(&sandbox, r#""$@" pause app --reason lunch; git -C SANDBOX clean -qdxf"#);
    shell(&sandbox, r#""$@" status | grep lunch; test ! -L SANDBOX/.renew"#);
    shell(&sandbox, r#"env -u HOME "$@" sync; "$@" resume app"#);
    assert_outside(&sandbox);
    assert_eq!(sandbox.ids(), ids);
}

#[test]
fn old_state_moves_once_nobody_uses_it_and_nothing_restarts() {
    let Some(sandbox) = open() else { return };
    let Some(tool) = Tool::Age.install(&sandbox) else { return };
    sandbox.config(json!([{
        "name": "app", "compose_files": ["compose.yaml"], "schedule": "@every 1s",
        "decrypt_files": true, "decrypt_command": tool.command(),
    }]));
    use_default(&sandbox);
    let stack = WEB.replace("none", "none, stop_grace_period: 0s, volumes: ['./pw.env:/pw:ro']");
    sandbox
        .commit(&[("compose.yaml", &stack), ("pw.env", &tool.seal(&sandbox, "PW=one\n"))], "Seal");
    as_before(&sandbox, r#""$@" sync"#);
    let ids = sandbox.ids();

    shell(&sandbox, r#""$@" status; "$@" plan; flock state/renew.sock.lock "$@" sync"#);
    assert_in_tree(&sandbox);
    let daemon = sandbox.start_renew(["run"]);
    daemon.wait_for_log("moved ");
    sandbox.wait_for_runs(1);
    assert_outside(&sandbox);
    shell(&sandbox, "git -C SANDBOX clean -qdxf");
    wait_for("the link", 60, || sandbox.host.join(".renew").exists().then_some(()));
    daemon.terminate();
    daemon.finish().expect(0);
    shell(&sandbox, r#"rm -r state/cache; "$@" sync"#);
    assert_eq!(sandbox.ids(), ids, "the decrypted file keeps its path");
    sandbox.compose(["stop"]);
    sandbox.compose(["start"]);
    assert_eq!(sandbox.shell_in("web", "cat /pw"), "PW=one");

    sandbox.commit(&[("pw.env", &tool.seal(&sandbox, "PW=two\n"))], "Rotate");
    sandbox.renew(["sync"]).expect(0);
    let source = sandbox.container("web")["Mounts"][0]["Source"].to_string();
    assert!(source.contains("/var/lib/renew-"), "a new one needs no link: {source}");
    sandbox.renew(["rollback", "app"]).expect(0);
    assert_eq!(sandbox.shell_in("web", "cat /pw"), "PW=one");
}

#[test]
fn a_saved_edit_of_a_closed_file_is_in_no_object_of_git() {
    let Some(sandbox) = open() else { return };
    sandbox.commit(&[(".env", "PW=changeme\n"), ("keys/one", "none\n")], "Placeholders");
    sandbox.host_pull();
    let edits = "cd SANDBOX; chmod 600 .env; echo PW=swordfish9 >.env; echo open words >README; \
                 chmod 700 keys; echo swordfish8 >keys/one";
    shell(&sandbox, edits);
    sandbox.renew(["sync"]).expect(0);
    let objects = "git -C SANDBOX repack -qd; git -C SANDBOX cat-file --batch-all-objects --batch";
    shell(
        &sandbox,
        &format!("{objects} | grep -a swordfish && exit 1; ! grep -r swordfish SANDBOX"),
    );
    assert_eq!(shell(&sandbox, "find $place/saved -perm /77").stdout, "");
    let show = || {
        let status = sandbox.renew(["status"]).stdout;
        let command = status.split('`').find(|part| part.contains(" diff ")).expect("a command");
        shell(&sandbox, command)
    };
    show().shows(&["+open words", "/.env:PW=swordfish9", "/keys/one:swordfish8"]);

    // The only edit, and a list that is lost.
    shell(&sandbox, r#"echo swordfish7 >SANDBOX/keys/one; "$@" sync; rm state/put-aside.json"#);
    sandbox.commit(&[("README", "More")], "More");
    sandbox.renew(["sync"]).expect(0);
    show().shows(&["/keys/one:swordfish7"]);
    let delete = "git -C SANDBOX for-each-ref --format='delete %(refname)' refs/renew/saved | \
                  git -C SANDBOX update-ref --stdin";
    shell(&sandbox, delete);
    sandbox.commit(&[("README", "Yet more")], "Yet more");
    assert_eq!(shell(&sandbox, r#""$@" sync >&2; ls $place/saved"#).stdout, "");
}
