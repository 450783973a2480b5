//! A service whose change window is open or closed.

use serde_json::{Value, json};

use crate::support::Sandbox;

/// Configures the service `app` with an open or a closed window, and the settings in `more`.
pub fn app(sandbox: &Sandbox, open: bool, more: &Value) {
    let mut service =
        json!({ "name": "app", "compose_files": ["compose.yaml"], "windows": window(open) });
    for (key, value) in more.as_object().into_iter().flatten() {
        service[key] = value.clone();
    }
    sandbox.config(json!([service]));
}

/// A value for `windows` in UTC, the time zone that renew has here. The open one lasts from yesterday to
/// tomorrow, and the closed one opens in three days, so neither changes during a test.
fn window(open: bool) -> Value {
    let days = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"];
    let seconds = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    let today = seconds.map_or(0, |since| since.as_secs() / 86_400 + 4) as usize % 7;
    let name = |from_today: usize| days[(today + from_today) % 7];
    match open {
        true => json!([format!("{}-{} 00:00-24:00", name(6), name(1))]),
        false => json!([format!("{} 02:00-03:00", name(3))]),
    }
}
