//! Two discovered stacks, whose new versions stay in their verification until the test gives a verdict.

use serde_json::{Value, json};

use crate::fixtures::shell;
use crate::support::{Sandbox, text, wait_for};

/// Deploys version 1 of both, with these further `settings`.
pub fn running(settings: Value) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    let mut entry = json!({ "discover": "*", "verify": { "timeout": "10m" } });
    entry.as_object_mut()?.extend(settings.as_object()?.clone());
    sandbox.config(json!([entry]));
    shell(&sandbox, "mkdir verdicts");
    sandbox.publish("web:latest");
    for name in ["shop", "blog"] {
        pass(&sandbox, name, 1);
        push(&sandbox, name, 1);
    }
    sandbox.renew(["sync"]).expect(0);
    Some(sandbox)
}

/// The compose file of a stack, whose one compose service has the same `name`.
pub fn stack(name: &str, version: u32) -> Value {
    let verdict = format!("/verdicts/{name}-{version}");
    let service = json!({
        "image": "IMAGES/web:latest",
        "network_mode": "none",
        "restart": "always",
        "stop_grace_period": "0s",
        "volumes": ["../../verdicts:/verdicts:ro"],
        "command": ["sh", "-c", format!("until test -e {verdict}.bad; do sleep 0.3; done; exit 1")],
        "healthcheck": {
            "test": ["CMD", "sh", "-c", format!("test -e {verdict}.good")],
            "interval": "1s", "retries": 1, "start_period": "10m",
        },
    });
    json!({ "name": format!("SANDBOX-{name}"), "services": { name: service } })
}

/// Returns the id of the commit.
pub fn push(sandbox: &Sandbox, name: &str, version: u32) -> String {
    push_file(sandbox, name, &stack(name, version))
}

pub fn push_file(sandbox: &Sandbox, name: &str, file: &Value) -> String {
    sandbox.commit(
        &[(&format!("{name}/compose.yaml"), &file.to_string())],
        &format!("Update the {name}"),
    )
}

/// Lets a version turn healthy.
pub fn pass(sandbox: &Sandbox, name: &str, version: u32) {
    sandbox.write(&format!("verdicts/{name}-{version}.good"), "");
}

/// Lets a version crash.
pub fn crash(sandbox: &Sandbox, name: &str, version: u32) {
    sandbox.write(&format!("verdicts/{name}-{version}.bad"), "");
}

/// Sums a status up, as in `pending: blog matches healthy, shop deploying starting`.
pub fn answers(status: &Value) -> String {
    let services = status["services"].as_array().into_iter().flatten();
    let words = services.map(|it| ["/name", "/git", "/health"].map(|key| text(it, key)).join(" "));
    format!("{}: {}", text(status, "/result"), Vec::from_iter(words).join(", "))
}

pub fn status(sandbox: &Sandbox) -> Value {
    sandbox.renew(["status", "--json"]).expect(0).json()
}

/// Waits for a status whose sum has these `words`.
pub fn status_with(sandbox: &Sandbox, words: &str) -> Value {
    wait_for(words, 300, || Some(status(sandbox)).filter(|status| answers(status).contains(words)))
}

/// Waits until a run waits for the health check of `shop`.
pub fn in_verification(sandbox: &Sandbox) -> Value {
    wait_for("the verification", 300, || {
        let status = status_with(sandbox, "shop deploying starting");
        status
            .to_string()
            .contains("verifying shop: waiting for its health check")
            .then_some(status)
    })
}
