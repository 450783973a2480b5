//! Rare cases of the first rollback after a takeover from the clone of another tool.

use std::fs;

use serde_json::{Value, json};

use super::other_clone::{
    STACK, UNCOPIED, accepted, copy_and_accept, crash, failing, is_back, run_by_tool, stays_back,
    working,
};
use crate::fixtures::shell;
use crate::support::wait_for;

#[test]
fn kills_in_the_change_and_in_its_rollback_do_not_lose_the_old_places() {
    let Some(sandbox) = accepted(STACK, &failing(STACK)) else { return };
    sandbox.kill_before_up(["sync"]);
    // The soak outlasts the test, so the kill comes before a verdict.
    let configure =
        |soak: &str| sandbox.amend_config(|it| it["services"][0]["verify"]["soak"] = soak.into());
    sandbox.commit(&[("compose.yaml", &working(STACK))], "A version that fails later");
    configure("15m");
    let renew = sandbox.start_renew(["sync"]);
    wait_for("a write", 300, || sandbox.host.join("data/starts").exists().then_some(()));
    renew.kill_with(&[]);
    configure("2s");
    // The next version is created while the new place has content.
    sandbox.commit(&[("compose.yaml", &failing(STACK))], "A version that fails at once");
    sandbox.amend_config(|it| it["services"][0]["on_failure"] = "keep".into());
    sandbox.renew(["sync"]).expect(2);
    sandbox.kill_before_up(["rollback", "app"]);
    sandbox.renew(["sync"]).expect(0);
    stays_back(&sandbox, 0, &UNCOPIED);
}

#[test]
fn a_container_that_moves_over_only_for_its_parent_goes_back_with_it() {
    let stack = STACK.replace("network_mode: none", "network_mode: 'service:vpn'")
        + "  vpn: {image: 'IMAGES/app:1', network_mode: none, restart: always, user: '0'}\n";
    let stack = stack.replace("cat /app.toml && sleep", "sleep");
    let next = stack.replace(
        "user: '0'",
        "command: [sh, -c, 'until [ -e /dead ]; do sleep 0.1; done; exit 7']",
    );
    let Some(sandbox) = accepted(&stack, &next) else { return };
    sandbox.plan_then_sync(0).assert_actions("app recreate dependent\n vpn recreate config");
    crash(&sandbox, "vpn");
    sandbox.renew(["sync"]).expect(2);
    stays_back(&sandbox, 2, &UNCOPIED);

    sandbox.commit(
        &[("compose.yaml", &stack.replace("user: '0'", "command: [sh, -c, 'sleep 1; exit 3']"))],
        "No fix",
    );
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(2);
    stays_back(&sandbox, 2, &UNCOPIED);
}

#[test]
fn a_place_that_renew_cannot_read_never_counts_as_empty() {
    let Some(sandbox) = run_by_tool(STACK) else { return };
    if !crate::support::needs::root() {
        return;
    }
    // Without these capabilities root cannot look into the private folders of another user.
    let renew = |command: &str| {
        let script =
            format!("setpriv --bounding-set -dac_override,-dac_read_search \"$@\" {command}");
        sandbox.renew_by_shell(&script, [])
    };
    shell(
        &sandbox,
        "cp -a tool/copied tool/copied.key SANDBOX; chown nobody tool SANDBOX/copied; chmod 700 tool SANDBOX/copied",
    );
    renew("sync").expect(0);
    sandbox.commit(&[("compose.yaml", &failing(STACK))], "The first change");
    renew("sync").expect(3).shows(&["tool/app.toml", "renew cannot read"]);
    renew("accept app").expect(0);
    renew("sync").expect(2);
    is_back(&sandbox, &["/app.toml", "/conf", "/data", "/site", "/spool"]);
}

#[test]
fn a_tracked_file_that_was_written_goes_back_to_its_old_place() {
    let stack = STACK.replace("./site:/site:ro", "./site/page:/page\n      - ./conf/base:/base");
    let Some(sandbox) = run_by_tool(&stack) else { return };
    shell(&sandbox, "echo Moin. >tool/site/page; echo A=2 >tool/conf/base");
    sandbox.plan_then_sync(0);
    sandbox.commit(&[("compose.yaml", &failing(&stack))], "The first change");
    copy_and_accept(&sandbox);
    sandbox.renew(["sync"]).expect(2);
    is_back(&sandbox, &["/app.toml", "/base", "/conf", "/data", "/page", "/spool"]);
}

#[test]
fn an_empty_old_folder_is_preferred_to_what_the_failed_version_wrote() {
    let Some(sandbox) = accepted(STACK, &failing(STACK)) else { return };
    shell(&sandbox, "rm tool/data/*; mkdir SANDBOX/data");
    sandbox.renew(["sync"]).expect(2);
    shell(&sandbox, "grep -q two SANDBOX/data/starts; echo kept >tool/data/row");
    is_back(&sandbox, &UNCOPIED);
}

#[test]
fn a_contained_stack_goes_back_only_to_old_places_that_it_may_mount() {
    let Some(sandbox) = accepted(STACK, &failing(STACK)) else { return };
    let allowed = format!("path:{}/tool/app.toml", sandbox.root().display());
    sandbox.amend_config(|it| it["services"][0]["contained"] = json!({ "allow": [allowed] }));
    sandbox.renew(["sync"]).expect(2).shows(&["went back: app"]);
    let mounts = sandbox.container("app")["Mounts"].to_string();
    assert!(mounts.contains("/tool/app.toml") && !mounts.contains("/tool/data"), "{mounts}");
}

#[test]
fn what_a_failed_neighbour_has_written_is_no_copy() {
    let stack = STACK.replace("  app:\n", "  app: &app\n") + "  twin: {<<: *app}\n";
    let Some(sandbox) = accepted(
        &stack,
        &stack.replace("*app}", "*app, command: [sh, -c, 'echo >/data/new; exit 3']}"),
    ) else {
        return;
    };
    sandbox.renew(["sync"]).expect(2).shows(&["went back: twin"]);
    assert!(sandbox.host.join("data/new").is_file());
    let twin = "*app, command: [sh, -c, 'echo one >>/data/starts; cat /app.toml && sleep 9999']}";
    sandbox.commit(&[("compose.yaml", &failing(&stack).replace("*app}", twin))], "The other one");
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(2).shows(&["went back: app"]);
    is_back(&sandbox, &UNCOPIED);
}

#[test]
fn a_fix_needs_no_second_consent_if_no_data_has_gone_back() {
    let Some(sandbox) = accepted(STACK, &working(STACK)) else { return };
    shell(&sandbox, "cp -a tool/data tool/spool SANDBOX");
    sandbox.plan_then_sync(0);
    sandbox.renew(["rollback", "app"]).expect(0);
    stays_back(&sandbox, 0, &["/app.toml", "/conf"]);
    sandbox.renew(["follow", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    assert!(!sandbox.container("app")["Mounts"].to_string().contains("/tool/"));
    sandbox.settled();
}

#[test]
fn data_stays_at_the_new_place_after_a_change_of_an_earlier_renew() {
    let Some(sandbox) = accepted(STACK, &working(STACK)) else { return };
    shell(&sandbox, "cd tool; cp -a app.toml conf data spool ../SANDBOX");
    sandbox.plan_then_sync(0);
    let path = sandbox.state().join("services/app.json");
    let mut record: Value =
        serde_json::from_slice(&fs::read(&path).expect("a record")).expect("JSON");
    record.as_object_mut().and_then(|it| it.remove("seal")).expect("a seal");
    record["pending"].as_object_mut().and_then(|it| it.remove("moves_over")).expect("a move");
    fs::write(path, record.to_string()).expect("a record");
    sandbox.renew(["rollback", "app"]).expect(0);
    stays_back(&sandbox, 0, &[]);
}

#[test]
fn a_snapshot_of_the_copied_data_goes_back_beside_the_old_places() {
    let next = failing(STACK).replace("echo two", "echo lost >/copied/row; echo two");
    let Some(sandbox) = accepted(STACK, &next.replace("app:1", "app:2")) else { return };
    sandbox.publish("app:2");
    sandbox.amend_config(|it| it["services"][0]["snapshot"] = json!(["./copied", "./data"]));
    sandbox.renew(["sync"]).expect(2).shows(&["went back: app"]);
    stays_back(&sandbox, 2, &UNCOPIED);
}
