//! A compose service that fails beside a known failure.

use serde_json::json;

use crate::change::asking::{events, push, running, web};
use crate::support::text;

fn stack(web_tag: &str, worker_tag: &str) -> String {
    web(web_tag, &format!("  worker:\n    image: IMAGES/web:{worker_tag}\n"))
}

#[test]
fn a_second_compose_service_that_fails_is_reported_once() {
    let Some(sandbox) = running(json!({}), &stack("1", "1")) else { return };
    push(&sandbox, &stack("404", "1"));
    sandbox.renew(["sync"]).expect(2);
    assert_eq!(events(&sandbox, "failed").len(), 1);

    // The error of the run is still about web.
    push(&sandbox, &stack("404", "405"));
    sandbox.renew(["sync"]).expect(2).shows(&["worker fails too"]);
    let failed = events(&sandbox, "failed");
    assert_eq!(failed.len(), 2, "{failed:#?}");
    assert!(text(&failed[1], "/msg").starts_with("worker fails too"), "{failed:#?}");
    assert_eq!(sandbox.renew(["sync"]).expect(2).stdout, "");

    push(&sandbox, &stack("1", "405"));
    assert_eq!(sandbox.renew(["sync"]).expect(2).stdout, "");
    assert_eq!(events(&sandbox, "failed"), failed);

    push(&sandbox, &stack("1", "1"));
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(events(&sandbox, "recovered").len(), 1);
}
