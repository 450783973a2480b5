//! A host with `image_min_age`, for tests that let the time pass without waiting.

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};

use crate::support::Sandbox;

/// One compose service, which exits at once at the level `bad` and with the image of a `bad_push`.
pub fn stack(image: &str, level: &str, bad_push: u32) -> String {
    format!(
        r#"services:
  web:
    image: {image}
    stop_grace_period: 1s
    environment: {{ LEVEL: {level} }}
    command: ["/bin/sh", "-c", "test {level} != bad && ! grep -q 'push {bad_push}$$' /VERSION && exec sleep 999"]
    healthcheck: {{ test: ["CMD", "/bin/sh", "-c", "sleep 0.5"], interval: 200ms }}
"#
    )
}

/// Commits the stack at this level. No push of its image is bad.
pub fn set_level(sandbox: &Sandbox, level: &str) {
    sandbox.commit(&[("compose.yaml", &stack("IMAGES/web:1", level, 0))], level);
}

/// A host that runs the first push of `web:1`, with a minimum age of one hour.
pub fn running() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.config(
        json!([{ "name": "app", "compose_files": ["compose.yaml"], "image_min_age": "1h" }]),
    );
    sandbox.publish("web:1");
    set_level(&sandbox, "one");
    sandbox.plan_then_sync(0).assert_actions("web start missing");
    Some(sandbox)
}

/// Moves the host's observations of tags into the past.
pub fn let_pass(sandbox: &Sandbox, minutes: i64) {
    let mut record = sandbox.record();
    for seen in record["images"]["tags"].as_object_mut().expect("tags").values_mut() {
        for time in seen.as_object_mut().expect("an object").values_mut() {
            if let Ok(at) = serde_json::from_value::<DateTime<Utc>>(time.clone()) {
                *time = json!(at - TimeDelta::minutes(minutes));
            }
        }
    }
    sandbox.store_record(&record);
}

/// Fails unless a sync only defers the new image, and returns the detail of that.
#[track_caller]
pub fn defers(sandbox: &Sandbox) -> String {
    let before = sandbox.ids();
    let run = sandbox.plan_then_sync(0);
    run.assert_actions("web none deferred").result("app", "deferred");
    sandbox.only_changed(&before, &[]);
    let document: Value = run.output.json();
    let detail = document["services"][0]["actions"][0]["detail"].as_str().expect("a detail");
    assert!(detail.starts_with("image_too_new: "), "{detail}");
    detail.to_owned()
}
