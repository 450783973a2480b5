//! `image_min_age`: a moved tag waits until this host has seen one digest behind it for that long.

use super::aging_host::{defers, let_pass, running, set_level};

#[test]
fn a_moved_tag_waits_while_other_changes_go_ahead() {
    let Some(sandbox) = running() else { return };
    let withdrawn = sandbox.publish("web:1");
    assert!(defers(&sandbox).contains("web:1 waits until 2"), "it names the date");
    let_pass(&sandbox, 59);
    set_level(&sandbox, "two");
    let run = sandbox.plan_then_sync(0);
    run.assert_actions("web recreate config").result("app", "changed");
    run.output.shows(&["; image_too_new: "]);
    assert_eq!(sandbox.version("web"), "web:1 push 1");
    // Its successor begins anew.
    sandbox.publish("web:1");
    defers(&sandbox);
    let_pass(&sandbox, 59);
    defers(&sandbox);
    sandbox.renew(["status"]).expect(0).shows(&["web (deferred): image_too_new"]);
    let_pass(&sandbox, 1);
    sandbox.plan_then_sync(0).assert_actions("web recreate image");
    assert_eq!(sandbox.version("web"), "web:1 push 3");
    assert_ne!(sandbox.try_docker(["image", "inspect", &withdrawn]).code, 0, "it was never pulled");
    sandbox.settled();
    sandbox.assert_up_and_sync_change_nothing();
}
