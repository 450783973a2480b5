//! With `repo.allowed_signers`, only signed fast-forward commits are deployed. A clone that another user
//! can change is not followed.

use serde_json::json;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use crate::support::Sandbox;
use crate::{THREE, three_pushed, three_running};

/// Creates a key, makes the host trust it, and returns the path of the private key.
fn trusted_key(sandbox: &Sandbox) -> String {
    let key = sandbox.root().join("key");
    #[expect(clippy::disallowed_methods, reason = "a test makes its own key")]
    let made = Command::new("ssh-keygen")
        .args(["-q", "-t", "ed25519", "-N", "", "-f"])
        .arg(&key)
        .status()
        .expect("ssh-keygen");
    assert!(made.success());
    let public = fs::read_to_string(key.with_extension("pub")).expect("the public half");
    sandbox.write("signers", &format!("author@example.org {public}"));
    let config = json!({
        "repo": { "dir": "SANDBOX", "allowed_signers": "signers" },
        "state_dir": "state",
        "defaults": { "verify": { "timeout": "20s", "soak": "0s" } },
        "services": [{ "name": "app", "compose_files": ["compose.yaml"] }],
    });
    sandbox.write("renew.json", &sandbox.fill(&config.to_string()));
    key.display().to_string()
}

fn web(tag: &str) -> String {
    THREE.replace("web:1", &format!("web:{tag}"))
}

const NOTHING: &str = "
    cache  none  settled
    db     none  settled
    web    none  settled
";

#[test]
fn only_signed_steps_forward_are_deployed() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    let key = trusted_key(&sandbox);
    let author = sandbox.root().join("author");
    for tag in ["2", "3"] {
        sandbox.publish(&format!("web:{tag}"));
    }
    sandbox.commit(&[("compose.yaml", &web("2"))], "Not signed");
    let run = sandbox.plan_then_sync(1);
    run.assert_actions(NOTHING);
    let output = sandbox.renew(["sync"]).expect(1);
    assert!(output.stderr.contains("is not signed"), "{output}");
    sandbox.docker(["kill", &before["db"][0]]);
    sandbox.renew(["sync"]).expect(1);
    sandbox.runs(&["cache", "db", "web"]);
    sandbox.only_changed(&before, &[]);

    for (name, value) in
        [("gpg.format", "ssh"), ("user.signingkey", key.as_str()), ("commit.gpgsign", "true")]
    {
        sandbox.git(&author, &["config", name, value]);
    }
    let signed = sandbox.commit(&[("compose.yaml", &web("3"))], "Signed");
    sandbox.plan_then_sync(0).assert_actions(
        "
        cache  none      settled
        db     none      settled
        web    recreate  image
    ",
    );
    sandbox.only_changed(&before, &["web"]);
    sandbox.settled();

    // An old signed commit, replayed by whoever can push, is not a fast-forward.
    let now = sandbox.ids();
    sandbox.commit(&[("notes", "more\n")], "One more");
    sandbox.plan_then_sync(0);
    sandbox.git(&author, &["reset", "--hard", &signed]);
    sandbox.git(&author, &["push", "--force", "origin", "HEAD"]);
    sandbox.plan_then_sync(1).assert_actions(NOTHING);
    sandbox.only_changed(&now, &[]);
}

#[test]
fn an_unsigned_commit_is_not_deployed_on_a_fresh_host() {
    let Some(sandbox) = three_pushed() else { return };
    trusted_key(&sandbox);
    // A commit that an operator checked out needs a signature too.
    sandbox.host_pull();
    let output = sandbox.renew(["sync"]).expect(1);
    assert!(output.stderr.contains("is not signed"), "{output}");
    assert!(sandbox.ids().is_empty(), "{:?}", sandbox.ids());
}

/// Root cloned into the folder of a user, who could put another repository there. The current release is
/// still healed.
#[test]
fn a_clone_that_somebody_else_could_change_is_read_and_not_followed() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    let nobody = 65534;
    std::os::unix::fs::chown(sandbox.host.join(".git"), Some(nobody), Some(nobody)).expect("chown");
    fs::set_permissions(sandbox.root(), fs::Permissions::from_mode(0o755)).expect("chmod");
    // The owner of the repository controls where its branch points.
    sandbox.publish("web:9");
    let more = format!("{}  more:\n    image: IMAGES/web:9\n", THREE.replace("web:1", "web:9"));
    sandbox.commit(&[("compose.yaml", &more)], "Not followed");
    for args in [&["fetch", "-q"][..], &["update-ref", "refs/heads/main", "origin/main"]] {
        sandbox.git(&sandbox.host, &[&["-c", "safe.directory=*"][..], args].concat());
    }
    sandbox.remove_by_force(&before["web"][0]);
    let run = sandbox.renew(["sync"]).expect(1);
    assert!(run.stderr.contains("with programs that others can name"), "{run}");
    sandbox.runs(&["cache", "db", "web"]);
    sandbox.only_changed(&before, &["web"]);
    assert!(sandbox.version("web").starts_with("web:1"), "{run}");
}
