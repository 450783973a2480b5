//! `approval: major` for the client of a database, which has no data of its own.

use serde_json::json;

use super::asking::{asked, push, running};

fn stack(image: &str) -> String {
    format!(
        "services:\n  web: {{image: 'IMAGES/{image}', depends_on: [db]}}\n  \
         lone: {{image: 'IMAGES/{image}'}}\n  db: {{image: 'IMAGES/web:1', volumes: ['data:/data']}}\n\
         volumes: {{data: {{}}}}\n"
    )
}

#[test]
fn a_new_month_and_a_moved_tag_without_a_version_ask_for_a_client_alone() {
    for (old, new) in [("month:2026.11.2", "month:2026.12.0"), ("silent:latest", "silent:latest")] {
        let Some(sandbox) = running(json!({}), &stack("web:1")) else { return };
        sandbox.publish(old);
        push(&sandbox, &stack(old));
        sandbox.renew(["sync"]).expect(0);
        sandbox.amend_config(|config| config["services"][0]["approval"] = json!("major"));

        sandbox.publish(new);
        sandbox.commit(&[("compose.yaml", &stack(new)), ("README", new)], "Update");
        asked(&sandbox);
        let status = sandbox.renew(["status", "--json"]).json();
        let changes = status["services"][0]["approval"]["changes"].as_array().expect("a list");
        assert!(changes.len() == 1 && changes[0].to_string().contains("web: "), "{changes:?}");
    }
}
