//! renew asks only if something is at stake, and nobody waits without having heard of it.

use serde_json::json;

use crate::change::asking::{asked, closed_window, configure, events, push, running, web};
use crate::fixtures::shell;
use crate::support::{Sandbox, text};

fn with_volume(key: &str, definition: &str) -> String {
    web("1", &format!("    volumes: ['{key}:/data']\nvolumes: {{{key}: {{{definition}}}}}\n"))
}

fn files(sandbox: &Sandbox) -> String {
    shell(sandbox, "docker exec SANDBOX-web-1 sh -c 'echo /data/*'").stdout.trim().to_owned()
}

/// Counts the notices about a wait that have these `words`.
fn n_notices(sandbox: &Sandbox, words: &str) -> usize {
    events(sandbox, "deferred").iter().filter(|it| text(it, "/msg").contains(words)).count()
}

#[test]
fn a_volume_under_another_key_needs_consent_only_with_other_options() {
    let Some(sandbox) = running(json!({}), &with_volume("db", "")) else { return };
    shell(&sandbox, "docker exec SANDBOX-web-1 sh -c '>/data/row'");
    for (key, definition, code) in [
        ("pgdata", "", 3),
        ("pgdata", "name: SANDBOX_db", 0),
        ("pgdata", "name: SANDBOX_other", 3),
        ("pgdata", "name: SANDBOX_db", 0),
        ("store", "name: SANDBOX_db", 0),
        ("fast", "name: SANDBOX_db, driver_opts: {type: tmpfs, device: tmpfs}", 3),
    ] {
        push(&sandbox, &with_volume(key, definition));
        sandbox.renew(["sync"]).expect(code);
        assert_eq!(files(&sandbox), "/data/row");
    }
    sandbox.renew(["accept", "app"]).expect(0);
    for settings in [json!({ "windows": closed_window() }), json!({})] {
        configure(&sandbox, settings);
        sandbox.renew(["sync"]).expect(0);
    }
}

#[test]
fn the_advice_for_a_changed_share_leads_to_the_new_one() {
    let Some(sandbox) = running(json!({}), &web("1", "")) else { return };
    shell(&sandbox, "mkdir old new; touch new/row");
    let sync_with = |key, folder| {
        let device = sandbox.root().join(folder);
        let options =
            format!("driver_opts: {{type: none, o: bind, device: '{}'}}", device.display());
        push(&sandbox, &with_volume(key, &options));
        sandbox.renew(["sync", "--json"])
    };
    sync_with("share", "old").expect(0);
    sync_with("share", "new").expect(3).shows(&["give the volume another key"]);
    sync_with("share-2", "new").expect(3);
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(files(&sandbox), "/data/row");
}

#[test]
fn a_change_that_joins_a_wait_is_announced_once() {
    let stack = |db: &str, tag| {
        web(tag, &format!("    depends_on: [db]\n  db: {{image: 'IMAGES/web:{db}'}}\n"))
    };
    let Some(sandbox) = running(json!({ "approval": "major" }), &stack("1", "1")) else { return };
    push(&sandbox, &stack("2", "1"));
    let id = asked(&sandbox);
    push(&sandbox, &stack("2", "1.1"));
    assert_eq!([asked(&sandbox), asked(&sandbox)], [&*id, &*id]);
    assert_eq!(n_notices(&sandbox, "web:1.1) waits too"), 1);

    sandbox.renew(["approve", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    sandbox.renew(["rollback", "app"]).expect(0);
    push(&sandbox, &stack("2", "3"));
    for _ in 0..2 {
        sandbox.renew(["sync"]).expect(0);
    }
    assert_eq!([n_notices(&sandbox, "web:3) waits too"), n_notices(&sandbox, "waits too")], [1, 2]);
}

#[test]
fn an_id_that_matches_nothing_is_announced_unless_it_may_be_for_another_host() {
    let stack =
        |tag, ids: &str| web(tag, &format!("x-renew: {{approval: major, approved: [{ids}]}}\n"));
    let Some(sandbox) = running(json!({}), &stack("1", "")) else { return };
    let n_after = |tag, ids: &str| {
        push(&sandbox, &stack(tag, ids));
        for _ in 0..2 {
            sandbox.renew(["sync"]).expect(0);
        }
        n_notices(&sandbox, "matches nothing")
    };
    assert_eq!(n_after("1", "aaaaaaaaaa"), 0, "nothing waits");
    assert_eq!(n_after("2", "aaaaaaaaaa"), 0, "it is not new");
    assert_eq!(n_after("2", "bbbbbbbbbb"), 1);
    let id = asked(&sandbox);
    assert!(text(&events(&sandbox, "deferred").pop().expect("one"), "/resolution").contains(&id));
    assert_eq!(n_after("2", &format!("cccccccccc, '{id}'")), 1, "another one matches");
}
