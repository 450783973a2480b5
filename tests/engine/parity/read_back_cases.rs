//! Copied configs of containers that were made by hand: at a takeover, beside a commit, and where reading
//! them back tells nothing.

use serde_json::json;

use crate::support::Sandbox;

const RIGHT: &str = "t0ken-of-git";

fn push(sandbox: &Sandbox, lead: &str, keys: &str) {
    let stack = format!(
        "configs: {{token: {{content: '{lead}=${{TOKEN}}'}}}}\nservices:\n  web: {{image: 'IMAGES/web:1', \
         restart: always, network_mode: none, stop_grace_period: 0s, configs: [token], {keys}}}\n"
    );
    sandbox.commit(&[("compose.yaml", &stack)], "A config");
}

fn open(keys: &str) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    sandbox.config(
        json!([{ "name": "app", "compose_files": ["compose.yaml"], "env_file": "app.env" }]),
    );
    sandbox.write("app.env", &format!("TOKEN={RIGHT}\n"));
    push(&sandbox, "first", keys);
    sandbox.host_pull();
    Some(sandbox)
}

fn up_by_hand(sandbox: &Sandbox, token: &str) {
    sandbox.compose_with_plugins("up -d --force-recreate", &[("TOKEN", token)]).expect(0);
}

/// Syncs, and returns the log and the status. The container must stay.
#[track_caller]
fn sync_in_place(sandbox: &Sandbox) -> String {
    let before = sandbox.ids();
    let log = sandbox.plan_then_sync(0).output.stderr;
    sandbox.only_changed(&before, &[]);
    log + &sandbox.renew(["status"]).stdout
}

#[test]
fn a_takeover_names_another_config_until_it_is_mended() {
    for token in ["", "t0ken-by-hand"] {
        let Some(sandbox) = open("") else { return };
        for _ in 0..2 {
            up_by_hand(&sandbox, token);
            let said = sync_in_place(&sandbox);
            assert!(said.contains("differs in configs.token") && !said.contains("t0ken"), "{said}");
        }
        up_by_hand(&sandbox, RIGHT);
        assert!(!sync_in_place(&sandbox).contains("not as git declares"));
        sandbox.settled();
    }
}

#[test]
fn an_empty_content_is_drift_also_where_compose_has_mounted_a_folder() {
    let Some(sandbox) = open("") else { return };
    let stack = "configs: {token: {content: '${TOKEN}'}}\nservices: {web: {image: 'IMAGES/web:1', \
                 network_mode: none, stop_grace_period: 0s, configs: [token]}}";
    sandbox.commit(&[("compose.yaml", stack)], "Nothing but the token");
    sandbox.renew(["sync"]).expect(0);
    // Some versions of compose refuse an empty content.
    sandbox.compose_with_plugins("up -d --force-recreate", &[("TOKEN", "")]);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(sandbox.shell_in("web", "cat /token"), RIGHT);
}

#[test]
fn the_content_tells_which_commit_a_container_has() {
    let Some(sandbox) = open("") else { return };
    // First at a takeover, then with a record.
    for lead in ["second", "third"] {
        up_by_hand(&sandbox, RIGHT);
        push(&sandbox, lead, "");
        sandbox.plan_then_sync(0).assert_actions("web recreate config");
        assert_eq!(sandbox.shell_in("web", "cat /token"), format!("{lead}={RIGHT}"));
    }
    // This content fills two blocks of an archive exactly.
    push(&sandbox, &"x".repeat(1023 - RIGHT.len()), "");
    sandbox.host_pull();
    up_by_hand(&sandbox, RIGHT);
    sync_in_place(&sandbox);
    sandbox.settled();
}

#[test]
fn a_config_that_its_container_has_edited_is_no_difference() {
    let Some(sandbox) = open("") else { return };
    for edit in ["echo more >> /token", "rm /token; ln -s /bin /token"] {
        up_by_hand(&sandbox, RIGHT);
        sandbox.shell_in("web", edit);
        let said = sync_in_place(&sandbox);
        assert_eq!(said.matches("was written to").count(), 1, "{said}");
        assert!(!said.contains("not as git declares"), "{said}");
        sandbox.settled();
    }
}

#[test]
fn copies_below_mounts_are_no_difference() {
    let Some(sandbox) = open("") else { return };
    let stack = "configs: {a: {content: a}}\nvolumes: {data: {}}\nservices:\n  web: {image: 'IMAGES/web:1', \
                 network_mode: none, restart: always, user: '7', tmpfs: [/run], volumes: ['data:/data'], configs: \
                 [{source: a, target: /run/a}, {source: a, target: /data/a, mode: 0400}, {source: a, target: b/c}]}\n";
    sandbox.commit(&[("compose.yaml", stack)], "Below mounts");
    sandbox.renew(["sync"]).expect(0);
    up_by_hand(&sandbox, RIGHT);
    let said = sync_in_place(&sandbox);
    assert!(!said.contains("not compared"), "{said}");
}

#[test]
fn reading_back_creates_no_folder_in_place_of_a_mounted_file() {
    let Some(sandbox) = open("volumes: ['../zone:/zone:ro']") else { return };
    sandbox.write("zone", "UTC");
    up_by_hand(&sandbox, RIGHT);
    let zone = sandbox.root().join("zone");
    std::fs::remove_file(&zone).expect("a file");
    assert!(sync_in_place(&sandbox).contains("which is gone"));
    assert!(!zone.exists());
}

#[test]
fn a_blank_config_is_found_in_a_container_that_has_not_started() {
    let Some(sandbox) = open("") else { return };
    sandbox.heal_all();
    sandbox.renew(["sync"]).expect(0);
    sandbox.compose(["create", "--force-recreate"]);
    sandbox.plan_then_sync(0);
    assert_eq!(sandbox.shell_in("web", "cat /token"), format!("first={RIGHT}"));
}

#[test]
fn a_blank_config_does_not_pass_for_an_unverified_change() {
    let Some(sandbox) = open("") else { return };
    sandbox.amend_config(|config| config["services"][0]["on_failure"] = "keep".into());
    sandbox.renew(["sync"]).expect(0);
    let keys = "volumes: ['../flags:/flags:ro'], command: [sh, -c, 'cat /flags/go && sleep 9999'], \
                healthcheck: {test: 'cat /flags/go', interval: 1s}";
    std::fs::create_dir(sandbox.root().join("flags")).expect("a folder");
    push(&sandbox, "second", keys);
    sandbox.renew(["sync"]).expect(2);
    sandbox.write("flags/go", "");
    up_by_hand(&sandbox, "");
    sandbox.expire_backoff();
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(sandbox.shell_in("web", "cat /token"), format!("second={RIGHT}"));
}
