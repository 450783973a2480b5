//! `update_order: "start_first"`: a good change and a bad one.

use serde_json::json;

use super::web::{
    assert_stops_first, configure, lives, order_of_sync, push, running, stack, starts_and_exits,
};
use crate::support::{label, text};

#[test]
fn a_named_container_serves_until_its_successor_is_good() {
    let named = "    container_name: SANDBOX-shop\n";
    let Some(sandbox) = running(named) else { return };
    push(&sandbox, "2", named);
    sandbox.renew(["plan"]).shows(&["web starts first"]);
    assert_eq!(order_of_sync(&sandbox, 0), "start die");
    let web = sandbox.container("web");
    assert_eq!(text(&web, "/Name"), sandbox.fill("/SANDBOX-shop"));
    assert_eq!(label(&web, "com.docker.compose.container-number"), Some("1"));
    assert!(sandbox.version("web").starts_with("web:2 "));
    sandbox.assert_up_and_sync_change_nothing();
    sandbox.renew(["history", "app"]).shows(&["started first"]);

    let before = lives(&sandbox);
    push(&sandbox, "bad", named);
    let order = starts_and_exits(&sandbox, || {
        sandbox.plan_then_sync(2).result("app", "rolled_back");
    });
    assert_eq!((order.as_str(), lives(&sandbox)), ("start die", before.clone()));
    sandbox.renew(["why", "app"]).shows(&["cannot start"]);
    sandbox.plan_then_sync(2).result("app", "quarantined");
    assert_eq!(lives(&sandbox), before);
}

#[test]
fn a_writable_volume_stops_first_unless_it_may_be_shared() {
    let data = "    volumes: [data:/data]\nvolumes: { data: {} }\n";
    let Some(sandbox) = running(data) else { return };
    sandbox
        .renew(["validate"])
        .expect(0)
        .shows(&["web stops first: it has a writable mount at /data"]);
    push(&sandbox, "2", data);
    assert_stops_first(&sandbox, "it has a writable mount at /data");

    configure(&sandbox, json!({}), &json!({ "share_data": true }));
    let validated = sandbox.renew(["validate"]).expect(0);
    assert!(!validated.stdout.contains("stops first"), "{validated}");
    push(&sandbox, "1", data);
    assert_eq!(order_of_sync(&sandbox, 0), "start die");
    let before = sandbox.ids();
    push(&sandbox, "bad", data);
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    sandbox.only_changed(&before, &[]);
}

#[test]
fn the_old_container_stays_until_the_new_one_has_soaked() {
    let Some(sandbox) = running("") else { return };
    configure(&sandbox, json!({ "verify": { "timeout": "3m", "soak": "20s" } }), &json!({}));
    let before = lives(&sandbox);
    let brief = stack("2", "").replace("sleep 100000 & wait", "sleep 8; exit 1");
    sandbox.commit(&[("compose.yaml", &brief)], "Healthy for a while");
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    assert_eq!(lives(&sandbox), before);
}
