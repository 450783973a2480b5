//! `approval`, and versions in place of ids.

use serde_json::json;

use super::asking::{asked, events, push, running, web};

#[test]
fn a_major_waits_with_its_client_and_is_healed_meanwhile() {
    let stack = |db: &str, others: &str| {
        web(
            others,
            &format!(
                "    depends_on: [db]\n  db:\n    image: IMAGES/web:{db}\n  other:\n    image: IMAGES/web:1\n    environment: [A={others}]\n"
            ),
        )
    };
    let Some(sandbox) = running(json!({"approval": "major"}), &stack("1", "1")) else { return };
    let before = sandbox.ids();
    push(&sandbox, &stack("2", "1.1"));
    let plan = sandbox.renew(["plan", "--json"]).expect(0).stdout;
    let id = asked(&sandbox);
    assert!(plan.contains(&format!("renew approve app {id}")), "{plan}");
    sandbox.only_changed(&before, &["other"]);

    sandbox.remove_by_force(&before["db"][0]);
    sandbox.commit(&[("README", "unrelated")], "Unrelated");
    assert_eq!([asked(&sandbox), asked(&sandbox)], [&*id; 2]);
    assert!(sandbox.version("db").contains("web:1"));
    // Cron mails the request once.
    sandbox.renew(["sync"]).expect(0).shows(&[&id]);
    assert_eq!(sandbox.renew(["sync"]).expect(0).stdout, "");
    assert_eq!(events(&sandbox, "deferred").len(), 1);
    sandbox.renew(["status", "--check"]).expect(0).shows(&["needs approval"]);

    sandbox.renew(["pause", "app"]).expect(0);
    sandbox.renew(["approve", "app", &id]).expect(0).shows(&["web:2"]);
    sandbox.renew(["resume", "app"]).expect(0);
    sandbox.plan_then_sync(0).result("app", "changed");
    assert!(sandbox.version("db").contains("web:2") && sandbox.version("web").contains("web:1.1"));
    sandbox.renew(["history", "app"]).shows(&["approved by"]);
    sandbox.settled();
}

#[test]
fn a_moved_tag_goes_by_its_labels_and_an_approval_by_its_image() {
    let Some(sandbox) = running(json!({"approval": "major"}), &web("latest", "")) else { return };
    sandbox.publish_version("web:latest", "1.5");
    sandbox.renew(["sync"]).expect(0);
    for command in ["status", "why", "history"] {
        sandbox.renew([command, "app"]).shows(&["1.4 -> 1.5"]);
    }
    sandbox.renew(["why", "app"]).shows(&["https://github.com/example/web/releases"]);

    let before = sandbox.ids();
    sandbox.publish_version("web:latest", "2.0");
    let first = asked(&sandbox);
    sandbox.renew(["plan", "--json"]).shows(&["1.5 -> 2.0", &first]);
    sandbox.renew(["approve", "app"]).expect(0);
    sandbox.publish_version("web:latest", "2.1");
    assert_ne!(asked(&sandbox), first);
    sandbox.renew(["approve", "app", &first]).expect(1);
    sandbox.only_changed(&before, &[]);
    sandbox.renew(["approve", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    sandbox.renew(["status"]).shows(&["1.5 -> 2.1"]);
}
