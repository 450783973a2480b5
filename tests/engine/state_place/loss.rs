//! A tree whose `.renew` leads to no state, as after its restore from a backup.

use serde_json::json;

use super::host::{WEB, open, shell, use_default};

#[test]
fn a_version_that_was_rolled_back_waits_for_a_consent() {
    let Some(sandbox) = open() else { return };
    sandbox.publish("web:2");
    sandbox.renew(["sync"]).expect(0);
    sandbox.commit(&[("compose.yaml", &WEB.replace("web:1", "web:2"))], "Update");
    shell(&sandbox, r#""$@" sync; "$@" rollback app; rm -r $place"#);
    let before = sandbox.ids();
    sandbox.renew(["plan"]).shows(&["state_lost"]);
    // These commands make a new state, to which the link then leads.
    shell(&sandbox, r#""$@" pause app; "$@" resume app || :"#);
    for _ in 0..2 {
        sandbox.plan_then_sync(3).trouble().says("state_lost", &["web"], "renew accept app");
        sandbox.only_changed(&before, &[]);
    }
    assert_ne!(sandbox.renew(["status", "--check"]).shows(&["renew accept app"]).code, 0);
    sandbox.heal_all();
    sandbox.remove_by_force(&before["web"][0]);
    sandbox.renew(["sync"]);
    assert!(sandbox.version("web").starts_with("web:1 "), "it is healed as it was");

    sandbox.renew(["accept", "app"]).expect(0).shows(&["state_lost"]);
    sandbox.plan_then_sync(0);
    assert!(sandbox.version("web").starts_with("web:2 "));
}

#[test]
fn each_service_that_the_host_had_waits_by_itself_also_for_a_first_start() {
    let Some(sandbox) = open() else { return };
    let add = |name: &str| {
        let file = format!("SANDBOX-{name}/compose.yaml");
        sandbox.commit(&[(&file, &WEB.replace("web: ", &format!("{name}: ")))], "A stack");
    };
    sandbox.config(json!([{ "discover": "SANDBOX-*" }]));
    use_default(&sandbox);
    add("shop");
    add("wiki");
    sandbox.host_pull();
    sandbox.renew(["sync"]).expect(0);
    sandbox.ids().values().flatten().for_each(|id| sandbox.remove_by_force(id));
    shell(&sandbox, "rm -r $place");
    let running = || Vec::from_iter(sandbox.ids().into_keys());
    sandbox.renew(["sync"]).expect(3);
    assert_eq!(running(), [""; 0]);
    sandbox.renew(["accept", &sandbox.fill("SANDBOX-wiki")]).expect(0);
    add("blog");
    sandbox.renew(["sync"]).expect(3);
    assert_eq!(running(), ["blog", "wiki"]);
    shell(&sandbox, "git -C author mv SANDBOX-shop SANDBOX-store");
    sandbox.commit(&[], "Rename the shop");
    sandbox.renew(["sync"]).expect(3);
    assert_eq!(running(), ["blog", "wiki"], "a new name does not end the wait");
}
