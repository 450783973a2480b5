//! A consent to move data ends when the old container starts again, since a copy lacks what it writes then.

use serde_json::json;

use crate::fixtures::shell;
use crate::support::{Sandbox, text};

/// `db` with a mount at `/data`, and more keys.
fn stack(source: &str, more: &str) -> String {
    format!(
        "services:\n  db:\n    image: IMAGES/db:1\n    network_mode: none\n    stop_grace_period: 0s\n    \
         volumes: ['{source}:/data']\n{more}volumes: {{old: {{}}, new: {{}}}}\n"
    )
}

fn running() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("db:1");
    sandbox.commit(&[("compose.yaml", &stack("old", ""))], "Begin");
    sandbox.renew(["sync"]).expect(0);
    Some(sandbox)
}

/// A stack moves to another folder, and its owner forgets at first to copy the untracked `.env`.
#[test]
fn a_start_in_place_of_a_blocked_move_ends_its_consent() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("db:1");
    let stack = stack("./data", "    environment: {PASSWORD: '${PASSWORD}'}\n");
    let entry = |folder: &str| json!([{ "name": "app", "compose_files": [format!("SANDBOX-{folder}/compose.yaml")] }]);
    sandbox.config(entry("a"));
    sandbox.commit(&[("SANDBOX-a/compose.yaml", &stack)], "Begin");
    sandbox.host_pull();
    shell(&sandbox, "echo PASSWORD=swordfish9 >SANDBOX/SANDBOX-a/.env");
    sandbox.renew(["sync"]).expect(0);
    let old = sandbox.ids()["db"][0].clone();
    shell(&sandbox, "rm -r author/SANDBOX-a");
    sandbox.commit(&[("SANDBOX-b/compose.yaml", &format!("name: SANDBOX-a\n{stack}"))], "Rename");
    sandbox.config(entry("b"));
    sandbox.docker(["stop", &old]);
    let copy = "mkdir -p SANDBOX/SANDBOX-b; cp -a SANDBOX/SANDBOX-a/data SANDBOX/SANDBOX-b/";
    shell(&sandbox, copy);
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["start", "app"]).logs(&["the consent to move the data of db has ended"]);
    sandbox.shell_in("db", "echo order >/data/row");

    shell(&sandbox, "cp SANDBOX/SANDBOX-a/.env SANDBOX/SANDBOX-b/");
    sandbox.plan_then_sync(3);
    assert_eq!(sandbox.ids()["db"], std::slice::from_ref(&old));
    sandbox.docker(["stop", &old]);
    shell(&sandbox, copy);
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["start", "app"]).expect(0);
    assert_ne!(sandbox.ids()["db"], [old]);
    assert_eq!(sandbox.shell_in("db", "cat /data/row"), "order");
}

#[test]
fn a_start_by_hand_ends_the_consent_to_a_mount_or_to_a_new_project() {
    for next in [stack("new", ""), format!("name: SANDBOX-new\n{}", stack("old", ""))] {
        let Some(sandbox) = running() else { return };
        let before = sandbox.ids();
        sandbox.commit(&[("compose.yaml", &next)], "Move");
        sandbox.docker(["stop", &before["db"][0]]);
        sandbox.renew(["accept", "app"]).expect(0);
        sandbox.docker(["start", &before["db"][0]]);
        sandbox.plan_then_sync(3);
        sandbox.only_changed(&before, &[]);
        sandbox.renew(["accept", "app"]).expect(0);
        sandbox.plan_then_sync(0);
        assert_ne!(sandbox.ids(), before, "{next}");
    }
}

#[test]
fn a_line_in_git_accepts_nothing_once_the_old_container_has_started() {
    let Some(sandbox) = running() else { return };
    let blocked = stack("new", "    secrets: [key]\n") + "secrets: {key: {file: ../key}}\n";
    sandbox.commit(&[("compose.yaml", &blocked)], "Move");
    sandbox.renew(["sync"]).expect(3);
    let id = text(&sandbox.record(), "/pending/consent/request/id").to_owned();
    let accepted = format!("{blocked}x-renew: {{accepted: ['{id}']}}\n");
    sandbox.commit(&[("compose.yaml", &accepted)], "Accept");
    let before = sandbox.ids();
    sandbox.docker(["stop", &before["db"][0]]);
    sandbox.renew(["start", "app"]).expect(2);
    sandbox.runs(&["db"]);
    sandbox.write("key", "");
    sandbox.plan_then_sync(3);
    sandbox.only_changed(&before, &[]);
}
