//! An overlap proves the new container, whatever the old one and compose by hand do meanwhile.

use serde_json::json;

use super::web::{assert_stops_first, await_one, configure, lives, push, running, stack};
use crate::support::Sandbox;

/// Pushes a `web` whose health check runs a `probe` as well. Version 2 never listens.
fn push_checked(sandbox: &Sandbox, tag: &str, probe: &str) {
    let server = if tag == "2" { "trap" } else { "busybox httpd -p 80 -h /; trap" };
    let text = stack(tag, "").replace("trap", server).replace("[ -e /ready ]", probe);
    sandbox.commit(&[("compose.yaml", &text)], "Check it");
}

#[test]
fn a_check_that_the_old_container_answers_proves_nothing() {
    let Some(sandbox) = running("") else { return };
    push_checked(&sandbox, "1", "busybox wget -qO- http://web/VERSION");
    sandbox.host_pull();
    sandbox.renew(["validate"]).shows(&["its health check calls web"]);
    assert_stops_first(&sandbox, "its health check calls web");

    // No reader of commands sees an address in a script.
    let old = sandbox.container("web")["NetworkSettings"]["Networks"]
        [sandbox.fill("SANDBOX_default")]["IPAddress"]
        .clone();
    push_checked(
        &sandbox,
        "2",
        &format!(
            "busybox timeout 3 busybox wget -qO- http://{}/VERSION",
            old.as_str().expect("an address")
        ),
    );
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    assert!(sandbox.version("web").starts_with("web:1 "));
}

#[test]
fn a_change_that_compose_by_hand_has_disturbed_is_undone() {
    let Some(sandbox) = running("") else { return };
    sandbox.heal_all();
    for (order, command) in
        [("start_first", "up -d"), ("together", "up -d --force-recreate"), ("start_first", "down")]
    {
        configure(&sandbox, json!({}), &json!({ "update_order": order }));
        let more = format!("    labels: {{by-hand: {command}}}\n");
        sandbox.commit(&[("compose.yaml", &stack("slow", &more).replace("10m", "0s"))], command);
        let sync = sandbox.start_renew(["sync"]);
        await_one(&sandbox, "health=unhealthy");
        // Compose may fail halfway, since it renames one container while it removes the other.
        sync.suspended(|| sandbox.try_compose(&Vec::from_iter(command.split(' '))));
        sync.finish().expect(2);
        let next = sandbox.renew(["sync"]).expect(2);
        assert!(sandbox.version("web").starts_with("web:1 "), "{command}: {next}");
        sandbox.plan_then_sync(2).result("app", "quarantined");
    }
}

#[test]
fn a_proxy_that_restarts_gets_a_warning_and_stays_if_the_old_container_does() {
    let proxy = "  proxy:\n    image: IMAGES/web:1\n    depends_on: {web: {condition: service_healthy, restart: true}}\n";
    let Some(sandbox) = running(proxy) else { return };
    let (before, web) = (sandbox.ids(), lives(&sandbox));
    push(&sandbox, "bad", proxy);
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    sandbox.only_changed(&before, &[]);
    assert_eq!(lives(&sandbox), web);

    push(&sandbox, "2", proxy);
    for command in ["validate", "plan", "sync"] {
        sandbox.renew([command]).expect(0).shows(&["proxy has `restart: true` for web"]);
    }
    sandbox.only_changed(&before, &["proxy", "web"]);
}
