//! `x-renew`: a folder with its compose file is all that a stack needs.

use serde_json::json;

use super::repository::{VOLUME, discovering};
use crate::start_first::web;
use crate::support::Sandbox;

fn push(sandbox: &Sandbox, tag: &str, more: &str) {
    sandbox.commit(&[("apps/shop/compose.yaml", &web::stack(tag, more))], "Change the shop");
}

fn running(more: &str) -> Option<Sandbox> {
    let sandbox = discovering(&json!({"compose_project_name": "SANDBOX"}))?;
    for image in ["web:2", "web:bad"] {
        sandbox.publish(image);
    }
    push(&sandbox, "1", more);
    sandbox.renew(["sync"]).expect(0);
    Some(sandbox)
}

#[test]
fn a_snapshot_from_git_outlasts_the_commit_that_drops_it() {
    let Some(sandbox) = running(VOLUME) else { return };
    let before = sandbox.ids();
    push(&sandbox, "1", &format!("{VOLUME}x-renew:\n  snapshot: [data]\n"));
    sandbox.plan_then_sync(0).result("shop", "ok");
    sandbox.only_changed(&before, &[]);
    sandbox.renew(["validate", "--verbose"]).expect(0).shows(&[
        "[data]",
        "apps/shop/compose.yaml:",
        "defaults",
    ]);

    sandbox.shell_in("web", "echo old >/data/row");
    push(&sandbox, "2", VOLUME);
    sandbox.renew(["sync"]).expect(0);
    sandbox.shell_in("web", "echo new >/data/row");
    sandbox.renew(["rollback", "shop", "--with-data"]).expect(0);
    assert_eq!(sandbox.shell_in("web", "cat /data/row").trim(), "old");

    sandbox.renew(["follow", "shop"]).expect(0);
    push(&sandbox, "1", VOLUME);
    sandbox.renew(["plan"]).expect(0).shows(&["nothing will stop for it"]);
}

#[test]
fn a_bad_key_blocks_the_change_and_healing_goes_on() {
    let Some(sandbox) = running("") else { return };
    let (before, line) = (sandbox.ids(), web::stack("2", "").lines().count() + 3);
    push(&sandbox, "2", "x-renew:\n  heal: none\n  pre_script: run.sh\n");
    sandbox.docker(["kill", &before["web"][0]]);
    let place = format!("apps/shop/compose.yaml:{line}");
    sandbox.sync_error(1, &[]).says("stack_settings", &[&place, "pre_script"], "renew.json");
    sandbox.runs(&["web"]);
    sandbox.only_changed(&before, &[]);

    push(
        &sandbox,
        "2",
        "    x-renew: {heal: none}\nx-renew:\n  update_order: start_first\n  drain: 0s\n",
    );
    assert_eq!(web::order_of_sync(&sandbox, 0), "start die");
    assert!(sandbox.status_warnings().contains("has no effect in this place"));

    // The stack does not resolve here, and its block is checked all the same.
    let edited = web::stack("2", "    env_file: absent.env\nx-renew:\n  mode: observe\n");
    std::fs::write(sandbox.host.join("apps/shop/compose.yaml"), edited).expect("a file");
    sandbox.renew(["validate"]).expect(1).shows(&[&place, "may not set"]);
}
