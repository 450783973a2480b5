//! `update_order: "start_first"`: a good change and a bad one.

use super::web::{lives, order_of_sync, push, running, starts_and_exits};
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
