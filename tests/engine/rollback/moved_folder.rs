//! A stack whose folder moves in git keeps its tracked files through a rollback.

use serde_json::json;

use crate::change::asking::web;
use crate::fixtures::shell;
use crate::support::Sandbox;

/// Pushes the stack in a `folder`, and names that in the configuration. It fails if the `level` is `bad`.
fn push_in(sandbox: &Sandbox, folder: &str, level: &str) {
    let more = format!(
        "    network_mode: none
    stop_grace_period: 0s
    healthcheck: {{test: [NONE]}}
    command: [sh, -c, '[ {level} != bad ] && sleep 999']
    volumes: [./config:/cfg, ./single.conf:/single.conf]
name: SANDBOX
"
    );
    let file = format!("{folder}/compose.yaml");
    sandbox.commit(&[(&file, &web("1", &more))], "Change the stack");
    sandbox.config(json!([{ "name": "app", "compose_files": [file] }]));
}

/// A sandbox in which the stack runs in `old`.
fn running() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    sandbox.draft("old/config/app.conf", "app\n");
    sandbox.draft("old/single.conf", "single\n");
    push_in(&sandbox, "old", "1");
    sandbox.renew(["sync"]).expect(0);
    Some(sandbox)
}

fn push_move(sandbox: &Sandbox, level: &str) {
    sandbox.author("mv old new");
    push_in(sandbox, "new", level);
    sandbox.renew(["sync"]).expect(3).shows(&["mount_moved"]);
    sandbox.renew(["accept", "app"]).expect(0);
}

#[track_caller]
fn assert_sees(sandbox: &Sandbox, words: &str) {
    assert_eq!(sandbox.shell_in("web", "echo $(cat /single.conf /cfg/*)"), words);
}

#[test]
fn a_failed_move_returns_to_the_old_folder() {
    let Some(sandbox) = running() else { return };
    sandbox.shell_in("web", "echo row >/cfg/data");
    push_move(&sandbox, "bad");
    sandbox.renew(["sync"]).expect(2).shows(&["rolled_back"]);
    assert_sees(&sandbox, "single app row");
}

#[test]
fn the_tracked_files_stay_beside_data_that_was_moved() {
    for level in ["bad", "2"] {
        let Some(sandbox) = running() else { return };
        sandbox.shell_in("web", "echo row >/cfg/data");
        push_move(&sandbox, level);
        shell(&sandbox, "cd SANDBOX; mkdir -p new/config; mv old/config/data new/config");
        if level == "bad" {
            sandbox.renew(["sync"]).expect(2).shows(&["rolled_back"]);
        } else {
            sandbox.renew(["sync"]).expect(0);
            sandbox.renew(["rollback", "app"]).expect(0);
        }
        assert_sees(&sandbox, "single app row");

        sandbox.remove_by_force(&sandbox.ids()["web"][0]);
        sandbox.renew(["sync"]);
        assert_sees(&sandbox, "single app row");

        sandbox.author("revert --no-commit HEAD");
        push_in(&sandbox, "old", "1");
        sandbox.renew(["sync"]);
        assert_sees(&sandbox, "single app row");
    }
}
